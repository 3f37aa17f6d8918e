//! A minimal subscriber, for both server-sent events and Redis channels. It only counts the messages that it receives.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::{StreamExt, TryStreamExt, stream};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::Result;

/// A message. Its [`MARKER`] appears in neither protocol.
pub(super) const MESSAGE: &str =
    "~ 67' Goal! Leicester City 1, Southampton 0. Header from the centre of the box.";
/// The name of a board, which puts one [`MARKER`] in each of its events.
pub(super) const BOARD: &str = "~cup";
const MARKER: u8 = b'~';
/// The number of readers that connect concurrently.
const CONNECTING_MAX: usize = 64;
/// The longest wait for an event.
const WAIT_MAX: Duration = Duration::from_secs(30);

/// Opens the readers with the numbers below `count`.
pub(super) async fn subscribe<F>(count: u32, open: impl Fn(u32) -> F) -> Result<Vec<Reader>>
where
    F: Future<Output = Result<Reader>>,
{
    stream::iter(0..count).map(open).buffer_unordered(CONNECTING_MAX).try_collect().await
}

/// A connection that is subscribed.
pub(super) struct Reader {
    stream: TcpStream,
    received: usize,
}

impl Reader {
    /// Subscribes to a feed on the HTTP port of a node.
    pub(super) async fn of_feed(address: SocketAddr, feed: &str) -> Result<Self> {
        Self::of_events(address, &format!("feed={feed}")).await
    }

    /// Subscribes to a member's neighbourhood on [`BOARD`]. The first event is not counted.
    pub(super) async fn around(address: SocketAddr, member: String) -> Result<Self> {
        Self::of_events(address, &format!("around={BOARD}&member={member}")).await
    }

    async fn of_events(address: SocketAddr, query: &str) -> Result<Self> {
        let request = format!("GET /v1/events?{query} HTTP/1.1\r\nHost: {address}\r\n\r\n");
        Self::open(address, &request, "\nid:").await
    }

    /// Subscribes to a channel of a Redis server.
    pub(super) async fn of_channel(address: SocketAddr, channel: &str) -> Result<Self> {
        Self::open(address, &format!("SUBSCRIBE {channel}\r\n"), ":1\r\n").await
    }

    /// Sends `request`, and waits for a response that contains `confirmation`.
    async fn open(address: SocketAddr, request: &str, confirmation: &str) -> Result<Self> {
        let mut stream = TcpStream::connect(address).await?;
        // Thousands of closed readers would otherwise hold their ports in TIME_WAIT.
        stream.set_zero_linger()?;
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
            self.count(&buffer, read)?;
        }
        Ok(())
    }

    /// Empties the socket's buffer without waiting, and returns the number of messages that it held.
    pub(super) fn drain(&mut self) -> Result<usize> {
        let (mut buffer, before) = ([0; 4096], self.received);
        loop {
            match self.stream.try_read(&mut buffer) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    return Ok(self.received - before);
                }
                read => self.count(&buffer, read?)?,
            }
        }
    }

    /// Counts the messages in the first `read` bytes of `buffer`.
    fn count(&mut self, buffer: &[u8], read: usize) -> Result {
        if read == 0 {
            return Err("the server disconnected a reader".into());
        }
        self.received += buffer.iter().take(read).filter(|byte| **byte == MARKER).count();
        Ok(())
    }
}
