//! Protection against cross-site requests.
//!
//! A browser lets any page send requests to any address, and attaches a cached password. To prevent CSRF, a request with
//! an `Origin` must show that it comes from this server's own pages. Any of these shows it:
//!
//! - `Origin` matches `Host`. That fails behind a reverse proxy that rewrites `Host`, as nginx does by default.
//! - `Sec-Fetch-Site` is `same-origin`. Browsers send that header only over HTTPS and to localhost.
//! - The request has [`CONSOLE_HEADER`]. Another site can add it only if a CORS preflight allows it, and none does.
//!
//! With DNS rebinding, a foreign page has the server's origin, but not its password. So a server without a password also
//! refuses a public domain name in `Host` or `Origin`.

use std::net::IpAddr;

use axum::http::StatusCode;
use axum::http::request::Parts;

use super::console;
use super::response::ApiError;

/// The header that the console adds to its requests.
pub(super) const CONSOLE_HEADER: &str = "kvs-console";

/// Refuses a request that another site may have caused.
pub(super) fn check(head: &Parts, has_password: bool) -> Result<(), ApiError> {
    let text = |name: &str| head.headers.get(name).map(|value| value.to_str().unwrap_or("?"));
    let refused = |why| Err(ApiError::new(StatusCode::FORBIDDEN, why));
    let host = text("host").unwrap_or_default();
    // A browser loads a script with an `Origin` and without the console's header. The files hold no data.
    let origin = text("origin").filter(|_| !console::is_file(head.uri.path()));
    let site = origin.map(|origin| origin.split_once("://").map_or(origin, |(_, site)| site));
    let is_own_page = match text("sec-fetch-site") {
        Some(relation) => relation == "same-origin",
        None => text(CONSOLE_HEADER).is_some(),
    };
    if site.is_some_and(|site| site != host) && !is_own_page {
        return refused("cross-origin requests are not allowed; nothing was done");
    }
    let is_local = is_local_host(host) && site.is_none_or(is_local_host);
    if !has_password && !is_local {
        return refused(
            "a server without a password must be addressed as localhost or by IP address, not by domain name",
        );
    }
    Ok(())
}

/// Returns whether `host` is safe from DNS rebinding: an IP address, or a name without a dot such as `localhost`.
fn is_local_host(host: &str) -> bool {
    let name = match host.rsplit_once(':') {
        Some((name, port)) if port.bytes().all(|digit| digit.is_ascii_digit()) => name,
        _ => host,
    };
    let name = name.trim_start_matches('[').trim_end_matches(']');
    !name.contains('.') || name.parse::<IpAddr>().is_ok()
}

#[cfg(test)]
mod tests {
    use axum::http::Request;

    use super::*;

    /// Returns whether a request is allowed with a password, and without one.
    fn allows(path: &str, host: &str, headers: &[(&str, &str)]) -> (bool, bool) {
        let request = Request::builder().uri(path).header("host", host);
        let request = headers.iter().fold(request, |it, (name, value)| it.header(*name, *value));
        let (head, ()) = request.body(()).unwrap().into_parts();
        (check(&head, true).is_ok(), check(&head, false).is_ok())
    }

    #[test]
    fn cross_site_requests_are_rejected() {
        for host in ["127.0.0.1:8343", "localhost:8343", "[::1]:8343", "::1", "node1", "10.0.0.1"] {
            let from = |origin: &str| allows("/v1/ring", host, &[("origin", origin)]);
            assert_eq!(allows("/v1/ring", host, &[]), (true, true), "{host}");
            assert_eq!(from(&format!("http://{host}")), (true, true), "{host}");
            assert_eq!(from("http://example.org"), (false, false), "{host}");
            assert_eq!(from("null"), (false, false), "{host}");
        }
        // A public domain name is accepted only if a password is set.
        assert_eq!(allows("/v1/ring", "example.org:8343", &[]), (true, false));
    }

    #[test]
    fn own_pages_work_behind_a_proxy_that_rewrites_the_host() {
        let (domain, address) = (("origin", "http://example.org"), ("origin", "http://10.0.0.1"));
        let (site, console) = (|relation| ("sec-fetch-site", relation), (CONSOLE_HEADER, "1"));
        for (path, headers, expected) in [
            ("/console/main.js", &[domain][..], (true, true)),
            ("/v1/commands", &[domain, site("same-origin")], (true, false)),
            ("/v1/commands", &[domain, console], (true, false)),
            ("/v1/commands", &[address, console], (true, true)),
            ("/v1/commands", &[address], (false, false)),
            ("/v1/commands", &[address, site("same-site")], (false, false)),
            ("/v1/commands", &[address, site("cross-site"), console], (false, false)),
            ("/console/../v1/commands", &[address], (false, false)),
        ] {
            assert_eq!(allows(path, "127.0.0.1:8343", headers), expected, "{path} {headers:?}");
        }
    }
}
