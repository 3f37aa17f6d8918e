//! Who may ask, and what: by the password, and by where the request comes from.
//!
//! A browser sends requests of any page to any address, with the password if it knows it. So a request that comes from a
//! page of another site is refused (`Origin`), and without a password also one to a name that anybody could have made
//! lead here (`Host`).

use std::net::SocketAddr;
use std::time::Duration;

use axum::extract::{ConnectInfo, Request, State};
use axum::http::header::{AUTHORIZATION, HOST, HeaderMap, HeaderValue, ORIGIN, WWW_AUTHENTICATE};
use axum::http::{Method, StatusCode, Uri};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use base64::Engine;
use base64::engine::general_purpose::STANDARD_PAD_INDIFFERENT;
use tokio::time::sleep;

use super::response::Refused;
use crate::frontend::auth::{Access, Passwords, report_wrong_password};

/// Delay of the response to a wrong password, to slow down guessing.
const WRONG_PAUSE: Duration = Duration::from_millis(500);
/// Characters of a user name that are logged.
const USER_CHARS_MAX: usize = 128;

/// Lets a request through that may be answered, and notes in the log who changes something.
pub(super) async fn check(
    State(passwords): State<Passwords>,
    ConnectInfo(from): ConnectInfo<SocketAddr>,
    request: Request,
    next: Next,
) -> Response {
    let headers = request.headers();
    if let Err(refused) = check_site(headers, passwords.are_needed()) {
        return refused.into_response();
    }
    let given = headers.get(AUTHORIZATION).and_then(|header| given(header.as_bytes()));
    let password = given.as_ref().map(|(_, password)| &password[..]);
    let Some(access) = passwords.access(password.unwrap_or_default()) else {
        if password.is_some() {
            report_wrong_password("http", from);
            sleep(WRONG_PAUSE).await;
        }
        let refused = Refused::new(StatusCode::UNAUTHORIZED, "the password is missing or wrong");
        let mut refused = refused.into_response();
        let basic = HeaderValue::from_static("Basic realm=\"kvs\"");
        refused.headers_mut().insert(WWW_AUTHENTICATE, basic);
        return refused;
    };
    if matches!(*request.method(), Method::GET | Method::HEAD) {
        return next.run(request).await;
    }
    let user = given.iter().flat_map(|(user, _)| user.chars()).take(USER_CHARS_MAX).collect();
    let (method, uri) = (request.method().clone(), request.uri().clone());
    let mut audit = Audit { user, from, method, uri, status: None };
    let response = if access == Access::Reading {
        let refused = "this password may only read; nothing was done";
        Refused::new(StatusCode::FORBIDDEN, refused).into_response()
    } else {
        next.run(request).await
    };
    audit.answered(response.status());
    response
}

/// The log line of a change. It is written on drop, because hyper drops the handler of a client that disconnects, and
/// the change may be applied all the same.
struct Audit {
    user: String,
    from: SocketAddr,
    method: Method,
    uri: Uri,
    status: Option<StatusCode>,
}

impl Audit {
    fn answered(&mut self, status: StatusCode) {
        self.status = Some(status);
    }
}

impl Drop for Audit {
    fn drop(&mut self) {
        tracing::info!(
            // A string is quoted, so it can't imitate other fields.
            user = self.user.as_str(),
            from = %self.from,
            method = %self.method,
            path = %self.uri.path(),
            query = self.uri.query(),
            status = self.status.map(|status| status.as_u16()),
            outcome = self.status.is_none().then_some("unknown: the connection closed first"),
            "asked to change something",
        );
    }
}

/// Refuses what a page of another site has a browser ask for.
fn check_site(headers: &HeaderMap, has_password: bool) -> Result<(), Refused> {
    let text = |name| headers.get(name).map(|value: &HeaderValue| value.to_str().unwrap_or("?"));
    let refused = |why| Err(Refused::new(StatusCode::FORBIDDEN, why));
    let host = text(HOST).unwrap_or_default();
    let site = text(ORIGIN).map(|origin| origin.split_once("://").map_or(origin, |(_, site)| site));
    if site.is_some_and(|site| site != host) {
        return refused("a page of another site asks for this; nothing was done");
    }
    if !has_password && !is_own(host) {
        return refused("without a password, ask for localhost or an address, not for a name");
    }
    Ok(())
}

/// Whether nobody else can have made this name lead here: an address, `localhost`, or a name without a dot.
fn is_own(host: &str) -> bool {
    let name = match host.rsplit_once(':') {
        Some((name, port)) if port.bytes().all(|digit| digit.is_ascii_digit()) => name,
        _ => host,
    };
    let name = name.trim_start_matches('[').trim_end_matches(']');
    !name.contains('.') || name.parse::<std::net::IpAddr>().is_ok()
}

/// User and password in an `Authorization` header.
fn given(header: &[u8]) -> Option<(String, Vec<u8>)> {
    let space = header.iter().position(|byte| *byte == b' ')?;
    let (scheme, rest) = header.split_at(space);
    let credentials = rest.trim_ascii();
    if scheme.eq_ignore_ascii_case(b"Bearer") {
        Some((String::new(), credentials.to_vec()))
    } else if scheme.eq_ignore_ascii_case(b"Basic") {
        let pair = STANDARD_PAD_INDIFFERENT.decode(credentials).ok()?;
        let colon = pair.iter().position(|byte| *byte == b':')?;
        let (user, password) = pair.split_at(colon);
        Some((String::from_utf8_lossy(user).into_owned(), password.get(1..)?.to_vec()))
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_are_found_in_headers() {
        let cases = [
            ("Bearer secret", Some("secret")),
            ("bearer  secret ", Some("secret")),
            ("Basic YWRtaW46c2VjcmV0", Some("secret")),
            ("Basic YWRtaW46c2VjcmV0cw==", Some("secrets")),
            ("Basic YTpiOmM=", Some("b:c")),
            ("Basic OnM=", Some("s")),
            ("Basic c2VjcmV0", None),
            ("Basic !", None),
            ("Digest secret", None),
            ("secret", None),
            ("", None),
        ];
        for (header, expected) in cases {
            let found = given(header.as_bytes()).map(|(_, password)| password);
            assert_eq!(found.as_deref(), expected.map(str::as_bytes), "{header}");
        }
        assert_eq!(given(b"Basic YWRtaW46c2VjcmV0").unwrap().0, "admin");
    }

    #[test]
    fn other_sites_are_refused() {
        let check = |host: &str, origin: Option<&str>, has_password| {
            let mut headers = HeaderMap::new();
            headers.insert(HOST, host.parse().unwrap());
            headers.extend(origin.map(|origin| (ORIGIN, origin.parse().unwrap())));
            check_site(&headers, has_password).is_ok()
        };
        for host in ["127.0.0.1:8343", "localhost:8343", "[::1]:8343", "::1", "node1", "10.0.0.1"] {
            assert!(check(host, None, false), "{host}");
            assert!(check(host, Some(&format!("http://{host}")), false), "{host}");
            assert!(!check(host, Some("http://example.org"), true), "{host}");
            assert!(!check(host, Some("null"), true), "{host}");
        }
        // A name that anybody can make lead here, as long as a password doesn't keep them out.
        assert!(!check("example.org:8343", None, false) && check("example.org:8343", None, true));
    }
}
