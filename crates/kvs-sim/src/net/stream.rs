//! Streams that can stall and be reset.

use std::io;
use std::net::IpAddr;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};
use turmoil::net::TcpStream;

use super::SimNetwork;
use super::duplicates::Duplicator;
use super::links::{Links, Ticket};

/// The bytes that a bandwidth-limited link delivers at once.
const BURST_BYTES: u64 = 32 << 10;

/// A stream between two nodes. Nothing arrives while the inbound direction is cut, and it fails once the link's streams
/// are reset.
pub(super) struct Stream {
    inner: TcpStream,
    links: Links,
    here: IpAddr,
    there: IpAddr,
    /// The link's reset count when the stream was opened.
    breaks: u64,
    reader: Ticket,
    writer: Ticket,
    duplicator: Duplicator,
    /// With limited bandwidth: the bytes read since the last pause, and the pause that simulates their transfer time.
    unpaid: u64,
    pause: Option<Pin<Box<Sleep>>>,
}

impl Stream {
    pub(super) fn new(inner: TcpStream, network: &SimNetwork, there: IpAddr) -> Self {
        let SimNetwork { here, links, noise, draw, .. } = network.clone();
        Self {
            inner,
            unpaid: 0,
            pause: None,
            duplicator: Duplicator::new(noise, draw),
            breaks: links.breaks(here, there),
            reader: Ticket::new(links.clone()),
            writer: Ticket::new(links.clone()),
            links,
            here,
            there,
        }
    }

    /// Pauses reading for as long as `bytes` take on a limited link.
    fn pay(&mut self, bytes: usize) {
        let Some(bandwidth) = self.links.bandwidth(self.here) else { return };
        self.unpaid += bytes as u64;
        if self.unpaid >= BURST_BYTES {
            let micros = std::mem::take(&mut self.unpaid) * 1_000_000 / bandwidth.max(1);
            self.pause = Some(Box::pin(sleep(Duration::from_micros(micros))));
        }
    }

    fn check(&self) -> io::Result<()> {
        if self.links.breaks(self.here, self.there) == self.breaks {
            return Ok(());
        }
        Err(io::Error::new(io::ErrorKind::ConnectionReset, "the simulation broke the stream"))
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.check()?;
        self.reader.wait(cx.waker());
        if self.links.is_cut(self.there, self.here) {
            return Poll::Pending;
        }
        if let Some(pause) = &mut self.pause {
            ready!(pause.as_mut().poll(cx));
            self.pause = None;
        }
        let before = buffer.filled().len();
        let Self { inner, duplicator, .. } = &mut *self;
        ready!(duplicator.poll_read(Pin::new(inner), cx, buffer))?;
        self.pay(buffer.filled().len() - before);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.check()?;
        self.writer.wait(cx.waker());
        Pin::new(&mut self.inner).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.check()?;
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_shutdown(cx)
    }
}
