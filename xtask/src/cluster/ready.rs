//! Waits for nodes to become ready.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::thread::sleep;
use std::time::{Duration, Instant};

use super::plan::Node;
use super::process;
use crate::sh::{self, Error};

/// The polling interval.
const PAUSE: Duration = Duration::from_millis(50);
/// The timeout of one HTTP request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// The maximum size of an HTTP response.
const RESPONSE_BYTES_MAX: u64 = 64 << 10;

/// Polls until `holds` returns true or the timeout passes. Returns whether it did.
#[expect(
    clippy::disallowed_methods,
    reason = "xtask is never simulated, so it uses the real clock"
)]
pub(super) fn until(timeout: Duration, mut holds: impl FnMut() -> bool) -> bool {
    let start = Instant::now();
    loop {
        if holds() {
            return true;
        }
        if start.elapsed() >= timeout {
            return false;
        }
        sleep(PAUSE);
    }
}

/// Waits until a node responds to `path` with status 200.
///
/// # Errors
/// Fails if the node exits or the timeout passes. The error includes its last response and the end of its log.
pub(super) fn wait(node: &Node, path: &str, timeout: Duration) -> sh::Result {
    let mut last = Err("no response yet".to_owned());
    let mut is_running = true;
    until(timeout, || {
        // Check the process first, so that a last response before it exits isn't missed.
        is_running = process::running(node).is_some();
        last = get(node.http, path);
        matches!(last, Ok((200, _))) || !is_running
    });
    let problem = match last {
        Ok((200, _)) => return Ok(()),
        _ if !is_running => "exited".to_owned(),
        Ok((status, body)) => {
            format!("isn't ready after {} s: {status} {}", timeout.as_secs(), body.trim_end())
        }
        Err(error) => format!("doesn't respond after {} s: {error}", timeout.as_secs()),
    };
    let log = node.log.display();
    Err(Error::Message(format!(
        "{} {problem}; {log} ends with:\n{}",
        node.name,
        process::tail(node)
    )))
}

/// Sends an HTTP GET, and returns the status and body.
pub(super) fn get(port: u16, path: &str) -> Result<(u16, String), String> {
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    let exchange = || -> std::io::Result<String> {
        let mut stream = TcpStream::connect_timeout(&address, REQUEST_TIMEOUT)?;
        stream.set_read_timeout(Some(REQUEST_TIMEOUT))?;
        stream.set_write_timeout(Some(REQUEST_TIMEOUT))?;
        let request =
            format!("GET {path} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n");
        stream.write_all(request.as_bytes())?;
        let mut response = String::new();
        stream.take(RESPONSE_BYTES_MAX).read_to_string(&mut response)?;
        Ok(response)
    };
    let response = exchange().map_err(|error| format!("{address}: {error}"))?;
    let parsed = || {
        let (head, body) = response.split_once("\r\n\r\n")?;
        let status = head.strip_prefix("HTTP/1.1 ")?.get(..3)?.parse().ok()?;
        Some((status, body.to_owned()))
    };
    parsed().ok_or_else(|| format!("{address} doesn't speak HTTP"))
}

/// Checks that a node's ports are free.
pub(super) fn check_ports(node: &Node) -> sh::Result {
    let taken = |port: u16, error: std::io::Error| {
        let name = &node.name;
        Error::Message(format!("{name}: 127.0.0.1:{port} is in use (see --base-port): {error}"))
    };
    for port in [node.rpc, node.resp, node.http] {
        TcpListener::bind((Ipv4Addr::LOCALHOST, port)).map_err(|error| taken(port, error))?;
    }
    UdpSocket::bind((Ipv4Addr::LOCALHOST, node.rpc)).map_err(|error| taken(node.rpc, error))?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::thread;

    use super::*;

    #[test]
    fn http_responses_are_parsed() {
        for (response, expected) in [
            ("HTTP/1.1 200 OK\r\nA: b\r\n\r\nready\n", Ok((200, "ready\n".to_owned()))),
            ("HTTP/1.1 503 x\r\n\r\n{}", Ok((503, "{}".to_owned()))),
            ("-ERR\r\n", Err(())),
            ("", Err(())),
        ] {
            let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
            let port = listener.local_addr().unwrap().port();
            let server = thread::spawn(move || {
                let (mut stream, _) = listener.accept().unwrap();
                let mut request = [0; 4];
                stream.read_exact(&mut request).unwrap();
                stream.write_all(response.as_bytes()).unwrap();
                stream.shutdown(std::net::Shutdown::Write).unwrap();
                let mut rest = Vec::new();
                let _ = stream.read_to_end(&mut rest);
                request
            });
            assert_eq!(get(port, "/readyz").map_err(|_problem| ()), expected);
            assert_eq!(&server.join().unwrap(), b"GET ");
        }
    }
}
