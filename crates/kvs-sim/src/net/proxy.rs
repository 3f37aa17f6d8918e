//! A fault-injecting proxy in front of a node.
//!
//! While clients run, it delays or drops some replica writes. It can also disable a [rule](Requests).

use std::io;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use kvs_core::env;
use kvs_core::env::net::BoxByteStream;
use kvs_rng::coordinator::message::STORE;
use kvs_rng::node::COLLECTION;
use kvs_rng::transport::frame::{Decoder, FRAME_MAX, Frame, Kind};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, DuplexStream, duplex, split};
use tokio::time::sleep;

use super::stream::Stream;
use crate::random::Draw;
use crate::rules::{MARK, Requests};
use crate::world::{Phase, World};

/// The size of the buffer between node and proxy, large enough that neither ever blocks on the other.
const BUFFER_BYTES: usize = 4 * FRAME_MAX;
/// The percentage of replica writes and GC watermark requests that are delayed.
const LATE_PERCENT: u64 = 50;
/// The range of that delay, in milliseconds.
const LATE_MS: (u64, u64) = (100, 3_000);
/// The percentage of delayed replica writes that are dropped.
const LOST_PERCENT: u64 = 50;

/// The proxy of one node.
#[derive(Clone, Debug)]
pub struct Proxy {
    /// The simulation's state.
    pub world: World,
    /// The node's index.
    pub node: usize,
    /// The random source.
    pub draw: Draw,
}

impl Proxy {
    /// Wraps an incoming stream, and returns the node's end.
    pub(super) fn over(&self, stream: Stream) -> BoxByteStream {
        let (node, ours) = duplex(BUFFER_BYTES);
        let this = self.clone();
        env::spawn(async move {
            // Both ends notice a failure through the closed stream.
            let _ = this.pass(stream, ours).await;
        });
        Box::new(node)
    }

    /// Forwards frames until either end closes the stream.
    async fn pass(self, peer: Stream, node: DuplexStream) -> io::Result<()> {
        let (from_peer, mut to_peer) = split(peer);
        let (from_node, mut to_node) = split(node);
        let (mut from_peer, mut from_node) = (Frames::new(from_peer), Frames::new(from_node));
        let mut requests = Requests::new(self.world.clone(), self.node);
        let mut late = FuturesUnordered::new();
        loop {
            let (frame, is_for_peer) = tokio::select! {
                biased;
                frame = from_peer.next() => {
                    let Some(frame) = frame? else { return Ok(()) };
                    let next = requests.asked(frame);
                    let is_for_peer = next.kind == Kind::Answer;
                    (next, is_for_peer)
                }
                frame = from_node.next() => {
                    let Some(frame) = frame? else { return Ok(()) };
                    let next = requests.answered(frame);
                    let is_for_peer = next.kind != Kind::Request;
                    (next, is_for_peer)
                }
                Some(frame) = late.next() => {
                    write(&mut to_node, &frame).await?;
                    continue;
                }
            };
            if is_for_peer {
                write(&mut to_peer, &frame).await?;
            } else if !self.is_late(&frame) {
                write(&mut to_node, &frame).await?;
            } else if frame.code != STORE || !self.draw.chance(LOST_PERCENT) {
                let (least, most) = LATE_MS;
                let time = Duration::from_millis(self.draw.between(least, most));
                late.push(async move {
                    sleep(time).await;
                    frame
                });
            }
        }
    }

    fn is_late(&self, request: &Frame) -> bool {
        let is_mark = request.code == COLLECTION && request.body == MARK;
        self.world.scenario.late_stores
            && (request.code == STORE || is_mark)
            && !Requests::is_injected(request)
            && self.world.phase() == Phase::Working
            && self.draw.chance(LATE_PERCENT)
    }
}

async fn write(to: &mut (impl AsyncWrite + Unpin), frame: &Frame) -> io::Result<()> {
    let mut bytes = Vec::with_capacity(frame.wire_len());
    frame.encode(&mut bytes);
    to.write_all(&bytes).await?;
    to.flush().await
}

/// Splits a stream into frames.
struct Frames<R> {
    stream: R,
    decoder: Decoder,
    bytes: Vec<u8>,
}

impl<R: AsyncRead + Unpin> Frames<R> {
    fn new(stream: R) -> Self {
        Self { stream, decoder: Decoder::new(FRAME_MAX), bytes: Vec::new() }
    }

    /// Returns the next frame, or `None` at the end of the stream. Cancel-safe.
    async fn next(&mut self) -> io::Result<Option<Frame>> {
        loop {
            let mut rest = self.bytes.as_slice();
            let taken = self.decoder.take(&mut rest).map_err(io::Error::other)?;
            let left = rest.len();
            self.bytes.drain(..self.bytes.len() - left);
            if taken.is_some() {
                return Ok(taken);
            }
            if self.stream.read_buf(&mut self.bytes).await? == 0 {
                return Ok(None);
            }
        }
    }
}
