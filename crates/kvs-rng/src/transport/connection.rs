//! Reading frames from one connection, and detecting dead peers.

use std::sync::Arc;
use std::time::Duration;

use kvs_core::env::net::BoxByteStream;
use tokio::io::{AsyncRead, AsyncReadExt, ReadHalf, WriteHalf};
use tokio::time::{Interval, MissedTickBehavior, interval};

use super::counters::Traffic;
use super::frame::{Decoder, FRAME_MAX, Frame, FrameError, HANDSHAKE_FRAME_MAX, Kind};
use crate::scheduling::SchedulingDelay;

/// The size of the read buffer.
const READ_BYTES: usize = 32 << 10;
/// Ticks per keep-alive period. A ping is due after one idle tick, and a peer is dead after a silent period.
const TICKS: u32 = 4;

/// Reads frames from a stream.
#[derive(Debug)]
pub(super) struct FrameReader<R> {
    stream: R,
    decoder: Decoder,
    buffer: Box<[u8]>,
    /// The part of `buffer` that is not decoded yet.
    start: usize,
    end: usize,
    /// Whether any bytes have arrived since the flag was last cleared.
    heard: bool,
    traffic: Option<Arc<Traffic>>,
    /// Stretches the time for which the peer may be silent.
    delay: SchedulingDelay,
}

impl<R: AsyncRead + Unpin> FrameReader<R> {
    /// Creates a reader for the handshake, which accepts only small frames.
    pub(super) fn new(stream: R) -> Self {
        Self {
            stream,
            decoder: Decoder::new(HANDSHAKE_FRAME_MAX),
            buffer: vec![0; READ_BYTES].into(),
            start: 0,
            end: 0,
            heard: false,
            traffic: None,
            delay: SchedulingDelay::default(),
        }
    }

    /// Raises the frame size limit and starts counting traffic, once the handshake is done.
    pub(super) fn established(&mut self, traffic: Arc<Traffic>, delay: SchedulingDelay) {
        self.decoder.set_limit(FRAME_MAX);
        self.traffic = Some(traffic);
        self.delay = delay;
    }

    /// Returns the next frame, or `None` at the end of the stream. Cancel-safe.
    pub(super) async fn next(&mut self) -> Result<Option<Frame>, FrameError> {
        loop {
            let mut rest = self.buffer.get(self.start..self.end).unwrap_or_default();
            let taken = self.decoder.take(&mut rest)?;
            self.start = self.end - rest.len();
            if let Some(frame) = taken {
                if let Some(traffic) = &self.traffic {
                    traffic.received(frame.wire_len());
                }
                return Ok(Some(frame));
            }
            let read = self.stream.read(&mut self.buffer).await?;
            (self.start, self.end) = (0, read);
            if read == 0 {
                let whole = self.decoder.is_between_frames();
                return if whole { Ok(None) } else { Err(FrameError::Truncated) };
            }
            self.heard = true;
        }
    }
}

/// A frame reader with a keep-alive timeout.
#[derive(Debug)]
pub(super) struct Listening<R> {
    reader: FrameReader<R>,
    tick: Interval,
    silent: u32,
    keep_alive: Duration,
}

impl<R: AsyncRead + Unpin> Listening<R> {
    pub(super) fn new(reader: FrameReader<R>, keep_alive: Duration) -> Self {
        Self { reader, tick: ticks(keep_alive), silent: 0, keep_alive }
    }

    /// Like [`FrameReader::next`], but skips pings and fails if the peer is silent for the keep-alive time. Only time
    /// spent in this call counts.
    pub(super) async fn next(&mut self) -> Result<Option<Frame>, FrameError> {
        loop {
            tokio::select! {
                biased;
                frame = self.reader.next() => match frame {
                    Ok(Some(frame)) if frame.kind == Kind::Ping => {}
                    other => return other,
                },
                _ = self.tick.tick() => self.ticked()?,
            }
        }
    }

    fn ticked(&mut self) -> Result<(), FrameError> {
        if std::mem::take(&mut self.reader.heard) {
            self.silent = 0;
            return Ok(());
        }
        self.silent += 1;
        let factor = self.reader.delay.factor();
        if self.silent > TICKS * factor {
            return Err(FrameError::Silent((self.keep_alive * factor).as_millis()));
        }
        Ok(())
    }
}

/// Returns the timer that pings and the detection of dead peers use.
pub(super) fn ticks(keep_alive: Duration) -> Interval {
    let mut tick = interval(keep_alive / TICKS);
    // A paused process must not count the pause as the peer's silence.
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    tick
}

/// A connection whose handshake is done.
pub(super) struct Established {
    pub(super) reader: FrameReader<ReadHalf<BoxByteStream>>,
    pub(super) writer: WriteHalf<BoxByteStream>,
}
