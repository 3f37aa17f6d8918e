//! Writing frames to one connection.
//!
//! The connection's task writes queued frames in batches, and pings while idle. A small frame on a connection that is
//! otherwise idle has nothing to share a write with, so its sender writes it [directly](DirectWriter) and wakes no task.

use std::io;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::FutureExt;
use kvs_core::env::net::BoxByteStream;
use tokio::io::{AsyncWriteExt, WriteHalf};
use tokio::sync::{Mutex, Notify, mpsc};
use tokio::task::yield_now;
use tokio::time::timeout;

use super::connection::ticks;
use super::counters::Traffic;
use super::frame::{Frame, Kind};

/// The approximate size of one batched write.
const WRITE_BYTES: usize = 64 << 10;
/// Larger bodies are written without being copied, and only by the connection's task.
const COPIED_BODY_MAX: usize = 16 << 10;
/// The maximum number of frames dequeued at once.
const BATCH_FRAMES: usize = 128;
/// The timeout for one write, after which the connection is closed.
const WRITE_STALL_MAX: Duration = Duration::from_secs(60);

/// An entry in a connection's write queue.
pub(super) trait Outgoing: Send {
    /// Returns the frame to write, or `None` if it was cancelled.
    fn frame(&mut self) -> Option<Frame>;
}

/// The writing half of a connection. Dropping it releases the stream.
pub(super) struct FrameWriter(Arc<Shared>);

/// Lets other tasks write to a connection while its own task isn't writing.
#[derive(Clone, Debug)]
pub(super) struct DirectWriter(Weak<Shared>);

struct Shared {
    output: Mutex<Output>,
    /// Tells the connection's task to finish a direct write.
    unfinished: Notify,
}

struct Output {
    stream: WriteHalf<BoxByteStream>,
    /// The encoded frames, and how many of their bytes the stream has accepted.
    buffer: Vec<u8>,
    accepted: usize,
    /// Why the stream can't take another frame, such as the error of a direct write. The connection's task reports it.
    failure: Option<io::Error>,
    /// Whether a frame was written since the last tick.
    has_written: bool,
    traffic: Arc<Traffic>,
}

impl FrameWriter {
    pub(super) fn new(stream: WriteHalf<BoxByteStream>, traffic: Arc<Traffic>) -> Self {
        let buffer = Vec::new();
        let output =
            Output { stream, buffer, accepted: 0, failure: None, has_written: true, traffic };
        Self(Arc::new(Shared { output: Mutex::new(output), unfinished: Notify::new() }))
    }

    pub(super) fn direct(&self) -> DirectWriter {
        DirectWriter(Arc::downgrade(&self.0))
    }

    /// Writes the frames from `queue` until all its senders are dropped, then closes the stream.
    pub(super) async fn run<T: Outgoing>(
        &self,
        queue: &mut mpsc::Receiver<T>,
        keep_alive: Duration,
    ) -> io::Result<()> {
        let Shared { output, unfinished } = &*self.0;
        let mut tick = ticks(keep_alive);
        let mut batch = Vec::with_capacity(BATCH_FRAMES);
        loop {
            tokio::select! {
                biased;
                count = queue.recv_many(&mut batch, BATCH_FRAMES) => {
                    if count == 0 {
                        return output.lock().await.stream.shutdown().await;
                    }
                    // Let other ready tasks add their frames to this write.
                    yield_now().await;
                    while batch.len() < BATCH_FRAMES
                        && let Ok(item) = queue.try_recv()
                    {
                        batch.push(item);
                    }
                    let frames = batch.drain(..).filter_map(|mut item| item.frame());
                    output.lock().await.write(frames).await?;
                }
                () = unfinished.notified() => output.lock().await.write([]).await?,
                _ = tick.tick() => {
                    let mut output = output.lock().await;
                    if !output.has_written {
                        output.write([Frame::bare(Kind::Ping)]).await?;
                    }
                    output.has_written = false;
                }
            }
        }
    }
}

impl DirectWriter {
    /// Writes an item with a body of `bytes` without waiting. Returns `false` if the caller has to queue it instead.
    ///
    /// If the stream is full or broken, the connection's task finishes the write or closes the connection.
    pub(super) fn try_write(&self, item: &mut impl Outgoing, bytes: usize) -> bool {
        let Some(shared) = self.0.upgrade() else { return false };
        let Ok(mut output) = shared.output.try_lock() else { return false };
        if bytes > COPIED_BODY_MAX || !output.buffer.is_empty() || output.failure.is_some() {
            return false;
        }
        let Some(frame) = item.frame() else { return true };
        output.add_header(&frame);
        output.buffer.extend_from_slice(&frame.body);
        match output.flush().now_or_never() {
            Some(Ok(())) => return true,
            Some(Err(error)) => output.failure = Some(error),
            None => {}
        }
        shared.unfinished.notify_one();
        true
    }
}

impl Output {
    /// Writes the rest of the buffer, and then `frames`.
    async fn write(&mut self, frames: impl IntoIterator<Item = Frame>) -> io::Result<()> {
        if let Some(error) = self.failure.take() {
            return Err(error);
        }
        for frame in frames {
            self.add_header(&frame);
            if frame.body.len() <= COPIED_BODY_MAX {
                self.buffer.extend_from_slice(&frame.body);
                if self.buffer.len() >= WRITE_BYTES {
                    unstalled(self.write_buffer()).await?;
                }
                continue;
            }
            // If this future is dropped halfway, no direct write may follow.
            self.failure = Some(io::ErrorKind::Interrupted.into());
            unstalled(self.write_buffer()).await?;
            // Write in chunks, so that a slow peer isn't mistaken for a stalled one.
            for piece in frame.body.chunks(WRITE_BYTES) {
                unstalled(self.stream.write_all(piece)).await?;
            }
            self.failure = None;
        }
        unstalled(self.flush()).await
    }

    fn add_header(&mut self, frame: &Frame) {
        self.has_written = true;
        self.traffic.sent(1, frame.wire_len());
        frame.encode_header(&mut self.buffer);
    }

    /// Writes the buffer, and flushes the stream. Cancel-safe.
    async fn flush(&mut self) -> io::Result<()> {
        self.write_buffer().await?;
        self.stream.flush().await
    }

    async fn write_buffer(&mut self) -> io::Result<()> {
        while let Some(rest) = self.buffer.get(self.accepted..).filter(|rest| !rest.is_empty()) {
            match self.stream.write(rest).await? {
                0 => return Err(io::ErrorKind::WriteZero.into()),
                written => self.accepted += written,
            }
        }
        self.buffer.clear();
        self.accepted = 0;
        Ok(())
    }
}

async fn unstalled(write: impl Future<Output = io::Result<()>>) -> io::Result<()> {
    match timeout(WRITE_STALL_MAX, write).await {
        Ok(done) => done,
        Err(_) => {
            let problem = format!("the peer accepted no data for {WRITE_STALL_MAX:?}");
            Err(io::Error::new(io::ErrorKind::TimedOut, problem))
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{DuplexStream, duplex, split};

    use super::*;
    use crate::transport::connection::FrameReader;

    const KEEP_ALIVE: Duration = Duration::from_secs(3_600);

    impl Outgoing for Option<Frame> {
        fn frame(&mut self) -> Option<Frame> {
            self.take()
        }
    }

    fn request(id: u64) -> Option<Frame> {
        Some(Frame { kind: Kind::Request, id, code: 1, body: vec![7; 100] })
    }

    /// Returns a writer whose stream buffers `capacity` bytes, and the other end.
    fn connection(capacity: usize) -> (FrameWriter, FrameReader<DuplexStream>) {
        let (near, far) = duplex(capacity);
        let (_, stream) = split(Box::new(near) as BoxByteStream);
        (FrameWriter::new(stream, Arc::default()), FrameReader::new(far))
    }

    #[tokio::test]
    async fn a_direct_write_needs_no_task() {
        let (writer, mut reader) = connection(1_000);
        let direct = writer.direct();
        assert!(direct.try_write(&mut request(1), 100));
        assert_eq!(reader.next().await.unwrap(), request(1));
        assert!(!direct.try_write(&mut request(2), COPIED_BODY_MAX + 1));
        drop(writer);
        assert!(!direct.try_write(&mut request(3), 100));
        assert_eq!(reader.next().await.unwrap(), None, "the stream is closed");
    }

    #[tokio::test]
    async fn the_task_finishes_a_direct_write_that_fills_the_stream() {
        let (writer, mut reader) = connection(10);
        let (sender, mut queue) = mpsc::channel(1);
        assert!(writer.direct().try_write(&mut request(1), 100));
        assert!(!writer.direct().try_write(&mut request(2), 100), "the first is unfinished");
        let read = async {
            assert_eq!(reader.next().await.unwrap(), request(1));
            sender.send(request(2)).await.unwrap();
            assert_eq!(reader.next().await.unwrap(), request(2));
            drop(sender);
        };
        tokio::join!(writer.run(&mut queue, KEEP_ALIVE), read).0.unwrap();
    }

    #[tokio::test]
    async fn no_frame_follows_half_of_a_large_one() {
        let (writer, _reader) = connection(1_000);
        let large = Frame { body: vec![0; COPIED_BODY_MAX + 1], ..Frame::bare(Kind::Request) };
        assert!(writer.0.output.lock().await.write([large]).now_or_never().is_none());
        assert!(!writer.direct().try_write(&mut request(1), 100));
    }

    #[tokio::test]
    async fn a_failed_direct_write_closes_the_connection() {
        let (writer, _) = connection(1_000);
        let (_sender, mut queue) = mpsc::channel::<Option<Frame>>(1);
        assert!(writer.direct().try_write(&mut request(1), 100));
        let error = writer.run(&mut queue, KEEP_ALIVE).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::BrokenPipe);
    }
}
