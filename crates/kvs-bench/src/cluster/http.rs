//! Encodes the HTTP requests of the TypeScript client, and skips over the responses.

use std::net::SocketAddr;

use crate::Result;

/// The headers that Node's `fetch` adds to each request of the client.
const FETCH_HEADERS: &str = "accept: */*\r\naccept-language: *\r\nsec-fetch-mode: cors\r\nuser-agent: node\r\n\
                             pragma: no-cache\r\ncache-control: no-cache\r\naccept-encoding: gzip, deflate\r\n";

/// Encodes `call`, which is a method, a path and an optional body, separated by spaces.
///
/// A call with a body is a write, and gets `id` as its idempotency key.
pub(super) fn encode(call: &str, host: SocketAddr, database: u8, id: u128) -> Vec<u8> {
    let (method, rest) = call.split_once(' ').unwrap_or_default();
    let (path, body) = rest.split_once(' ').unwrap_or((rest, ""));
    let mut head = format!("{method} {}", path.replace(':', "%3A"));
    if database > 0 {
        head += &format!("{}db={database}", if path.contains('?') { '&' } else { '?' });
    }
    head += &format!(" HTTP/1.1\r\nhost: {host}\r\nconnection: keep-alive\r\n{FETCH_HEADERS}");
    if !body.is_empty() {
        head += &format!("idempotency-key: \"{id:032x}\"\r\ncontent-length: {}\r\n", body.len());
    }
    if body.starts_with('{') {
        head += "content-type: application/json\r\n";
    }
    format!("{head}\r\n{body}").into_bytes()
}

/// Skips one response if it is complete, and returns its length. Fails unless its status is 2xx.
pub(super) fn take(responses: &[u8], missing: &mut u64) -> Result<usize> {
    let Some(end) = responses.windows(4).position(|bytes| bytes == b"\r\n\r\n") else {
        return Ok(0);
    };
    let (head, rest) = responses.split_at(end + 4);
    let head = str::from_utf8(head)?;
    let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
    let length = length.ok_or_else(|| format!("a response has no content-length: {head}"))?;
    let Some(body) = rest.get(..length.parse::<usize>()?) else { return Ok(0) };
    if !head.starts_with("HTTP/1.1 2") {
        let status = head.lines().next().unwrap_or_default();
        return Err(format!("{status}: {}", String::from_utf8_lossy(body)).into());
    }
    *missing -= 1;
    Ok(head.len() + body.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encoded(call: &str, database: u8) -> String {
        let request = encode(call, SocketAddr::from(([127, 0, 0, 1], 80)), database, 0xAB);
        String::from_utf8(request).unwrap().replace(FETCH_HEADERS, "").replace("\r\n", "|")
    }

    #[test]
    fn only_writes_have_an_idempotency_key() {
        assert_eq!(
            encoded("GET /top?limit=10", 1),
            "GET /top?limit=10&db=1 HTTP/1.1|host: 127.0.0.1:80|connection: keep-alive||"
        );
        assert_eq!(
            encoded(r#"POST /key:7 {"a":1}"#, 0),
            "POST /key%3A7 HTTP/1.1|host: 127.0.0.1:80|connection: keep-alive|\
             idempotency-key: \"000000000000000000000000000000ab\"|content-length: 7|\
             content-type: application/json||{\"a\":1}"
        );
    }

    #[test]
    fn a_response_counts_once_it_is_complete() {
        let response = b"HTTP/1.1 201 Created\r\ncontent-length: 2\r\n\r\n{}";
        let mut missing = 1;
        for cut in 0..response.len() {
            assert_eq!(take(&response[..cut], &mut missing).unwrap(), 0, "cut at {cut}");
        }
        assert_eq!((take(response, &mut missing).unwrap(), missing), (response.len(), 0));
    }

    #[test]
    fn a_refusal_is_an_error() {
        let response = b"HTTP/1.1 503 Service Unavailable\r\ncontent-length: 4\r\n\r\nbusy";
        let error = take(response, &mut 1).unwrap_err();
        assert_eq!(error.to_string(), "HTTP/1.1 503 Service Unavailable: busy");
    }
}
