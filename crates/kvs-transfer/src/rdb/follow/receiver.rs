//! The replica's side of `PSYNC`.
//!
//! Redis drops a replica whose output buffer grows. So a task of its own saves all that arrives to unnamed temporary files,
//! however slow the target is, and reconnects while the source's backlog still covers the gap.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::time::Duration;
use std::{io, mem};

use kvs::env::{Background, Backoff, Env, blocking};
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::message::one_line;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};

use super::endpoint::{Endpoint, Link, LinkError, SILENCE_MAX, not_redis};
use super::status::{Monitor, OUTAGE_MAX};
use crate::rdb::source::Source;

/// The stream is saved in files of this size. Each is freed once it has been read.
const SEGMENT_BYTES: u64 = 64 << 20;
/// The most files and chunks that may wait: 16 GiB, or three hours of small chunks.
const FILES_MAX: usize = 256;
const CHUNKS_MAX: usize = 1 << 21;
/// After a read of less than this size, the task lets more bytes gather.
const SMALL_CHUNK_BYTES: usize = 8 << 10;
const GATHER_TIME: Duration = Duration::from_millis(5);
const ACK_PERIOD: Duration = Duration::from_millis(100);
const BACKOFF: Backoff = Backoff::from_millis(20, 1_000);
const SNAPSHOT_ATTEMPTS: u32 = 4;
/// The latest release of Valkey whose snapshots kvs reads.
const VALKEY_VERSION: &str = "9.0.0";

/// Where to continue a stream.
pub(super) struct Resume {
    pub(super) id: String,
    pub(super) offset: u64,
    /// The target may have writes up to this offset, so a new primary must share the stream that far.
    pub(super) sent: u64,
}

pub(super) enum Event {
    /// The stream starts again, after this snapshot.
    Snapshot {
        id: String,
        offset: u64,
        source: Box<Source>,
    },
    /// The stream continues, under this replication id.
    Continued(String),
    Chunk(Chunk),
}

/// The next bytes of the stream.
pub(super) struct Chunk {
    segment: Arc<Segment>,
    start: u64,
    length: usize,
    pub(super) arrived: Instant,
    pub(super) arrived_ms: u64,
}

struct Segment {
    file: Arc<File>,
    /// Counts the files that are open.
    _count: Arc<()>,
}

impl Chunk {
    pub(super) async fn read(&self) -> Result<Vec<u8>> {
        let (file, start, mut bytes) =
            (self.segment.file.clone(), self.start, vec![0; self.length]);
        let read = blocking(move || file.read_exact_at(&mut bytes, start).map(|()| bytes)).await;
        read.map_err(|error| Failure::input("cannot read a temporary file", error))
    }
}

/// The events of a source, in order. Dropping it disconnects.
pub(super) struct Receiver {
    events: mpsc::Receiver<Result<Event, Box<Failure>>>,
    _task: Background,
}

impl Receiver {
    pub(super) fn start(endpoint: &Endpoint, resume: Option<Resume>, monitor: &Monitor) -> Self {
        let (sender, events) = mpsc::channel(CHUNKS_MAX);
        let offset = resume.as_ref().map_or(0, |resume| resume.offset);
        monitor.update(|it| (it.is_connected, it.received, it.applied) = (false, offset, offset));
        let (endpoint, monitor) = (endpoint.clone(), monitor.clone());
        let task = Task {
            endpoint,
            resume,
            monitor,
            sender,
            files: Arc::new(()),
            has_warned: false,
            failed_snapshots: 0,
        };
        Self { events, _task: Background::run(task.run()) }
    }

    /// Waits for the next event. Cancelling it loses none.
    pub(super) async fn event(&mut self) -> Result<Event> {
        let stopped = || Failure::Refused("the task that reads the source has stopped".to_owned());
        self.events.recv().await.ok_or_else(stopped)?.map_err(|failure| *failure)
    }

    pub(super) fn is_idle(&self) -> bool {
        self.events.is_empty()
    }
}

struct Task {
    endpoint: Endpoint,
    resume: Option<Resume>,
    monitor: Monitor,
    sender: mpsc::Sender<Result<Event, Box<Failure>>>,
    files: Arc<()>,
    /// Whether the user knows that the source is a replica.
    has_warned: bool,
    /// The number of snapshots in a row that the source has not completed.
    failed_snapshots: u32,
}

impl Task {
    async fn run(mut self) {
        let (mut outage, mut backoff) = (None::<Instant>, BACKOFF);
        loop {
            let Err(error) = self.connect().await else { return };
            if self.monitor.status().is_connected {
                (outage, backoff) = (None, BACKOFF);
            }
            self.monitor.update(|status| status.is_connected = false);
            let is_fatal = matches!(error, LinkError::Fatal(_));
            let failure = self.endpoint.failure(error);
            if !is_fatal && outage.is_none() {
                self.monitor.note(&format!("{}; reconnecting", one_line(&failure)));
            }
            let start = *outage.get_or_insert_with(Instant::now);
            if is_fatal || !backoff.wait_within(start, OUTAGE_MAX).await {
                // The receiver may be gone.
                let _ = self.sender.send(Err(Box::new(failure))).await;
                return;
            }
        }
    }

    /// Runs one connection until it fails.
    async fn connect(&mut self) -> Result<(), LinkError> {
        let (mut link, info) = self.endpoint.open().await?;
        link.ask("REPLCONF", &["capa", "eof", "capa", "psync2"]).await?;
        // Valkey sends its newer formats only to a replica that names its version, and otherwise fails the snapshot.
        if info.field("valkey_version").and_then(|it| it.split('.').next()?.parse().ok())
            >= Some(9_u32)
        {
            link.ask("REPLCONF", &["version", VALKEY_VERSION]).await?;
        }
        if info.field("role") == Some("slave") && !mem::replace(&mut self.has_warned, true) {
            self.monitor.note("the source is a replica, and may lag; before the cutover, check that it has its primary's offset");
        }
        let resume = self.resume.as_ref().filter(|resume| {
            info.field("master_replid") == Some(resume.id.as_str())
                || info.number("second_repl_offset") > Some(resume.sent)
        });
        let (id, next) = match resume {
            Some(resume) => (resume.id.clone(), (resume.offset + 1).to_string()),
            None => ("?".to_owned(), "-1".to_owned()),
        };
        let reply = link.ask("PSYNC", &[&id, &next]).await?;
        let words: Vec<&str> = reply.split(' ').collect();
        let (id, offset) = match (words.as_slice(), resume.map(|resume| resume.offset)) {
            (["+CONTINUE", new @ ..], Some(offset)) => {
                let id = new.first().map_or(id, |new| (*new).to_owned());
                self.emit(Event::Continued(id.clone()))?;
                (id, offset)
            }
            (["+FULLRESYNC", id, offset], _) => {
                let offset = offset.parse::<i64>().ok().ok_or_else(not_redis)?.unsigned_abs();
                // At most one snapshot waits on disk, so earlier events must be taken first.
                while self.sender.capacity() < CHUNKS_MAX {
                    sleep(ACK_PERIOD).await;
                }
                let source = match self.download(&mut link).await {
                    Err(LinkError::Broken(error)) => return Err(self.snapshot_failed(error).await),
                    downloaded => Box::new(downloaded?),
                };
                self.failed_snapshots = 0;
                self.emit(Event::Snapshot { id: (*id).to_owned(), offset, source })?;
                self.resume = None;
                ((*id).to_owned(), offset)
            }
            _ => return Err(not_redis()),
        };
        let sent = self.resume.as_ref().map_or(offset, |resume| resume.sent);
        self.resume = Some(Resume { id, offset, sent });
        self.monitor.update(|status| (status.is_connected, status.received) = (true, offset));
        self.stream(&mut link).await
    }

    /// Pauses before the next snapshot, or gives up, because each one forks the source.
    async fn snapshot_failed(&mut self, error: io::Error) -> LinkError {
        self.failed_snapshots += 1;
        let problem =
            format!("the source has not completed its snapshot ({error}); its log says why");
        if self.failed_snapshots == SNAPSHOT_ATTEMPTS {
            return LinkError::Fatal(Failure::Refused(problem));
        }
        self.monitor.note(&problem);
        sleep(Duration::from_secs(1 << self.failed_snapshots)).await;
        error.into()
    }

    /// Saves a snapshot. A diskless one has no length, but ends with a marker, and the source then waits for an `ACK`.
    async fn download(&self, link: &mut Link) -> Result<Source, LinkError> {
        let header = link.reply("PSYNC").await?;
        let marker = header.strip_prefix("$EOF:").unwrap_or_default().as_bytes();
        let mut length = match marker {
            [] => header.strip_prefix('$').and_then(|it| it.parse().ok()).ok_or_else(not_redis)?,
            _ => u64::MAX,
        };
        let (file, mut saved, mut tail) = (temporary()?, 0, Vec::new());
        while saved < length {
            let bytes = link.read(length - saved).await?;
            tail.extend_from_slice(&bytes);
            tail.drain(..tail.len().saturating_sub(marker.len()));
            saved = append(&file, saved, bytes).await?;
            self.monitor.update(|status| status.snapshot_bytes = saved);
            if !marker.is_empty() && tail == marker {
                length = saved - marker.len() as u64;
            }
        }
        file.set_len(length).map_err(cannot_save)?;
        Ok(Source::of_file(format!("the snapshot of {}", self.endpoint.address), length, file))
    }

    async fn stream(&mut self, link: &mut Link) -> Result<(), LinkError> {
        let (mut segment, mut start, clock) = (self.segment()?, 0, Env::system().clock);
        let (mut arrived, mut next_ack) = (Instant::now(), Instant::now());
        loop {
            if Instant::now() >= next_ack {
                // `WAIT` on the source therefore counts only what kvs has stored. `FAILOVER` promotes the first replica whose
                // offset equals the source's, and no command ends one byte after another.
                let status = self.monitor.status();
                let applied = if status.applied <= status.received { status.applied } else { 0 };
                link.send("REPLCONF", &["ACK", &(applied + 1).to_string()]).await?;
                next_ack = Instant::now() + ACK_PERIOD;
            }
            let bytes = match timeout(ACK_PERIOD, link.read(u64::MAX)).await {
                Ok(bytes) => bytes?,
                Err(_) if arrived.elapsed() < SILENCE_MAX => continue,
                Err(_) => return Err(io::Error::from(io::ErrorKind::TimedOut).into()),
            };
            if start >= SEGMENT_BYTES {
                (segment, start) = (self.segment()?, 0);
            }
            arrived = Instant::now();
            let (length, arrived_ms) = (bytes.len(), clock.now_ms());
            let chunk = Chunk { segment: segment.clone(), start, length, arrived, arrived_ms };
            start = append(&segment.file, start, bytes).await?;
            self.monitor.update(|status| status.received += length as u64);
            self.emit(Event::Chunk(chunk))?;
            if let Some(resume) = &mut self.resume {
                resume.offset += length as u64;
            }
            if length < SMALL_CHUNK_BYTES {
                sleep(GATHER_TIME).await;
            }
        }
    }

    fn segment(&self) -> Result<Arc<Segment>, LinkError> {
        if Arc::strong_count(&self.files) > FILES_MAX {
            return Err(overflow());
        }
        Ok(Arc::new(Segment { file: temporary()?, _count: self.files.clone() }))
    }

    fn emit(&self, event: Event) -> Result<(), LinkError> {
        self.sender.try_send(Ok(event)).ok().ok_or_else(overflow)
    }
}

fn temporary() -> Result<Arc<File>, LinkError> {
    tempfile::tempfile().map(Arc::new).map_err(cannot_save)
}

/// Writes `bytes` at the file's `end`, and returns its new end.
async fn append(file: &Arc<File>, end: u64, bytes: Vec<u8>) -> Result<u64, LinkError> {
    let (file, length) = (file.clone(), bytes.len() as u64);
    blocking(move || file.write_all_at(&bytes, end)).await.map_err(cannot_save)?;
    Ok(end + length)
}

fn cannot_save(error: io::Error) -> LinkError {
    LinkError::Fatal(Failure::input("cannot save the source's data in TMPDIR", error))
}

fn overflow() -> LinkError {
    let problem = "the import has fallen too far behind: the source writes faster than kvs applies";
    LinkError::Fatal(Failure::Refused(problem.to_owned()))
}
