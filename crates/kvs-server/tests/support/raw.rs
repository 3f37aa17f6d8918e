//! A bare connection, for tests that close it at a chosen time or wait for the node to close it.

use std::io::{BufRead, BufReader, ErrorKind, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};

use kvs_testkit::blocking::TIMEOUT;

pub(crate) struct Raw(BufReader<TcpStream>);

impl Raw {
    /// Connects, and sends exactly `input`.
    pub(crate) fn open(address: SocketAddr, input: &str) -> Self {
        let mut stream = TcpStream::connect(address).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        stream.write_all(input.as_bytes()).unwrap();
        Self(BufReader::new(stream))
    }

    /// Connects, and sends `requests` and a line break.
    pub(crate) fn send(address: SocketAddr, requests: &str) -> Self {
        Self::open(address, &format!("{requests}\r\n"))
    }

    /// Sends `requests` and a line break.
    pub(crate) fn write(&mut self, requests: &str) {
        self.0.get_mut().write_all(format!("{requests}\r\n").as_bytes()).unwrap();
    }

    /// Returns the replies to `requests`.
    pub(crate) fn ask(address: SocketAddr, requests: &str) -> String {
        let replies = Self::send(address, &format!("{requests}\r\nQUIT")).rest();
        replies.strip_suffix("+OK\r\n").unwrap().to_owned()
    }

    pub(crate) fn line(&mut self) -> String {
        let mut line = String::new();
        self.0.read_line(&mut line).unwrap();
        line
    }

    /// Reads up to and including the line `last`.
    #[track_caller]
    pub(crate) fn skip_through(&mut self, last: &str) {
        let mut lines = self.0.by_ref().lines();
        assert!(lines.any(|line| line.unwrap() == last), "the connection closed before {last:?}");
    }

    pub(crate) fn half_close(&self) {
        self.0.get_ref().shutdown(Shutdown::Write).unwrap();
    }

    /// Returns what arrives until the node closes the connection. Keep-alive comments don't extend the timeout.
    #[track_caller]
    pub(crate) fn rest(mut self) -> String {
        let (mut rest, started) = (Vec::new(), std::time::Instant::now());
        let mut buffer = [0; 4_096];
        loop {
            assert!(started.elapsed() < TIMEOUT, "the connection stays open");
            match self.0.read(&mut buffer) {
                Ok(0) => break,
                Ok(length) => rest.extend(&buffer[..length]),
                Err(error) if error.kind() == ErrorKind::ConnectionReset => break,
                Err(error) => panic!("the connection stays open: {error}"),
            }
        }
        String::from_utf8(rest).unwrap()
    }
}
