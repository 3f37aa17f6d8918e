//! Duplication of log replication requests.

use std::collections::VecDeque;
use std::task::{Context, Poll, ready};
use std::{io, pin::Pin};

use kvs_rng::log::REQUEST;
use kvs_rng::transport::frame::{Decoder, FRAME_MAX, Frame, Kind};
use tokio::io::{AsyncRead, ReadBuf};

use super::Noise;
use crate::random::Draw;

const READ_BYTES: usize = 16 << 10;

/// Splits incoming bytes into frames, and repeats some requests after the next frame, as if their sender had missed the
/// response.
pub(super) struct Duplicator {
    noise: Noise,
    draw: Draw,
    decoder: Decoder,
    late: Option<Frame>,
    /// The bytes waiting to be read.
    bytes: VecDeque<u8>,
}

impl Duplicator {
    pub(super) fn new(noise: Noise, draw: Draw) -> Self {
        let decoder = Decoder::new(FRAME_MAX);
        Self { noise, draw, decoder, late: None, bytes: VecDeque::new() }
    }

    /// Reads from `stream`, including the duplicates.
    pub(super) fn poll_read(
        &mut self,
        mut stream: Pin<&mut impl AsyncRead>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        while self.bytes.is_empty() {
            let mut bytes = [0; READ_BYTES];
            let mut read = ReadBuf::new(&mut bytes);
            ready!(stream.as_mut().poll_read(cx, &mut read))?;
            if read.filled().is_empty() {
                return Poll::Ready(Ok(()));
            }
            self.take(read.filled())?;
        }
        let (first, _) = self.bytes.as_slices();
        let first = first.get(..buffer.remaining()).unwrap_or(first);
        buffer.put_slice(first);
        let read = first.len();
        self.bytes.drain(..read);
        Poll::Ready(Ok(()))
    }

    fn take(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        while let Some(frame) = self.decoder.take(&mut bytes).map_err(io::Error::other)? {
            let mut encoded = Vec::with_capacity(frame.wire_len());
            frame.encode(&mut encoded);
            if let Some(late) = self.late.take() {
                late.encode(&mut encoded);
            }
            self.bytes.extend(encoded);
            let is_log_request = frame.kind == Kind::Request && frame.code == REQUEST;
            self.late = (is_log_request && self.draw.chance(self.noise.percent())).then_some(frame);
        }
        Ok(())
    }
}
