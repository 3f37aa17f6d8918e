//! A minimal subscriber, for both server-sent events and Redis channels. It only counts the messages that it receives.

use std::net::SocketAddr;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::WAIT_MAX;
use crate::Result;

/// A message. Its [`MARKER`] appears in neither protocol.
pub(super) const MESSAGE: &str =
    "~ 67' Goal! Leicester City 1, Southampton 0. Header from the centre of the box.";
const MARKER: u8 = b'~';

/// A connection that is subscribed.
pub(super) struct Reader {
    stream: TcpStream,
    received: usize,
}

impl Reader {
    /// Subscribes to a feed on the HTTP port of a node.
    pub(super) async fn of_feed(address: SocketAddr, feed: &str) -> Result<Self> {
        let request = format!("GET /v1/events?feed={feed} HTTP/1.1\r\nHost: {address}\r\n\r\n");
        Self::open(address, &request, "\nid:").await
    }

    /// Subscribes to a channel of a Redis server.
    pub(super) async fn of_channel(address: SocketAddr, channel: &str) -> Result<Self> {
        Self::open(address, &format!("SUBSCRIBE {channel}\r\n"), ":1\r\n").await
    }

    /// Sends `request`, and waits for a response that contains `confirmation`.
    async fn open(address: SocketAddr, request: &str, confirmation: &str) -> Result<Self> {
        let mut stream = TcpStream::connect(address).await?;
        stream.write_all(request.as_bytes()).await?;
        let mut response = Vec::new();
        while !String::from_utf8_lossy(&response).contains(confirmation) {
            if !matches!(timeout(WAIT_MAX, stream.read_buf(&mut response)).await, Ok(Ok(1..))) {
                return Err(format!("cannot subscribe: {}", response.escape_ascii()).into());
            }
        }
        Ok(Self { stream, received: 0 })
    }

    /// Waits until `count` messages have arrived in total.
    pub(super) async fn receive(&mut self, count: usize) -> Result {
        let mut buffer = [0; 1024];
        while self.received < count {
            let read = timeout(WAIT_MAX, self.stream.read(&mut buffer)).await??;
            if read == 0 {
                return Err("the server disconnected a reader".into());
            }
            self.received += buffer.iter().take(read).filter(|byte| **byte == MARKER).count();
        }
        Ok(())
    }
}
