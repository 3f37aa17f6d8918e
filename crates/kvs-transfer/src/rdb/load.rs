//! The second pass of an import, which writes the keys.
//!
//! Each key is first built in a scratch store, and its rows are then loaded like those of a backup. So a key appears at
//! once and with its TTL, however large it is, and one request carries a thousand small keys. Keys of one part are built
//! in memory, and larger ones in a temporary directory.

use std::collections::{BTreeMap, VecDeque};
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::pin::{Pin, pin};
use std::slice;

use futures_util::future::{Either, select};
use futures_util::{FutureExt, TryStreamExt};
use kvs::entities::Executor;
use kvs::env::spawn;
use kvs::{CallOptions, Database, DbaError, Durability, Expiry, Kvs, Options};
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::message::one_line;
use kvs_macros::boxed;
use tempfile::TempDir;
use tokio::task::JoinHandle;

use super::plan::{Existing, Plan, Route, existing_types};
use super::record::{Key, Part, Record};
use super::source::Source;
use super::ttl;
use super::write::write;
use crate::progress::Progress;

/// The number of batches of small keys that are written concurrently.
const BATCHES_MAX: usize = 4;
/// The size of the temporary store's cache, and of its write buffer.
const SCRATCH_MEMORY_BYTES: usize = 16 << 20;

/// Writes the keys of a file that has been [checked](super::check::check), and returns their number.
///
/// # Errors
/// [`Failure::Incomplete`], also if `stop` completes first. Each key is then either complete or not readable at all.
pub(super) async fn load(
    source: &Source,
    plan: &Plan,
    (kvs, store): (&Kvs, &Executor),
    progress: &Progress,
    stop: impl Future<Output = Failure> + Send,
) -> Result<u64> {
    let stop = pin!(stop);
    let mut loader =
        Loader { kvs, store, plan, stop, running: VecDeque::new(), scratch: None, written: 0 };
    let mut loaded = loader.run(source, progress).await;
    while !loader.running.is_empty() {
        loaded = loaded.and(loader.finish_batch().await);
    }
    if let Some(scratch) = &loader.scratch {
        scratch.kvs.shutdown().await;
    }
    loaded.map(|()| loader.written).map_err(|failure| {
        if plan.is_live {
            return failure;
        }
        // Resuming would keep the old keys that haven't been replaced yet.
        let option = match plan.options.existing {
            Existing::Replace => plan.names.replace,
            Existing::Keep | Existing::Refuse => plan.names.keep,
        };
        let what =
            format!("the import stopped after {} keys; run it again with {option}", loader.written);
        match failure {
            Failure::Store(error) => Failure::Incomplete { what, source: Some(Box::new(error)) },
            failure => Failure::Incomplete {
                what: format!("{}; {what}", one_line(&failure)),
                source: None,
            },
        }
    })
}

type Stop<'a> = Pin<&'a mut (dyn Future<Output = Failure> + Send + 'a)>;

fn check(stop: &mut Stop<'_>) -> Result {
    stop.now_or_never().map_or(Ok(()), Err)
}

struct Loader<'a> {
    kvs: &'a Kvs,
    /// The entities of `kvs`, perhaps with a fence.
    store: &'a Executor,
    plan: &'a Plan,
    /// Polled between steps. A cancelled step could still write to the temporary directory after its removal.
    stop: Stop<'a>,
    /// The batches in flight. Each returns the number of keys that it wrote.
    running: VecDeque<JoinHandle<Result<u64, DbaError>>>,
    scratch: Option<Scratch>,
    written: u64,
}

impl Loader<'_> {
    #[boxed]
    async fn run(&mut self, source: &Source, progress: &Progress) -> Result {
        let mut batches = source.batches(self.plan.now_ms, progress);
        while let Some(batch) = batches.next().await? {
            check(&mut self.stop)?;
            let mut small = BTreeMap::<Database, Vec<Part>>::new();
            for record in batch {
                let Record::Part(mut part) = record else { continue };
                if self.plan.is_live {
                    part.key.expires_at_ms = part.key.expires_at_ms.map(ttl::suspended);
                }
                match self.plan.route(&part) {
                    Route::Into(database) if part.is_first && part.is_last => {
                        small.entry(database).or_default().push(part);
                    }
                    Route::Into(database) => self.add_large(database, part).await?,
                    _ => {}
                }
            }
            for (database, parts) in small {
                if self.running.len() >= BATCHES_MAX {
                    self.finish_batch().await?;
                }
                let batch =
                    load_small(self.store.database(database), parts, self.plan.options.existing);
                let kvs = self.kvs.clone();
                self.running.push_back(spawn(async move { kvs.sync_once(batch).await }));
            }
        }
        Ok(())
    }

    /// Waits for the oldest batch in flight.
    async fn finish_batch(&mut self) -> Result {
        if let Some(batch) = self.running.pop_front() {
            let written = batch.await;
            self.written += written.map_err(|error| Failure::Refused(error.to_string()))??;
        }
        Ok(())
    }

    /// Adds a part of a large key to the scratch store. After the last part, copies the key to `database`.
    async fn add_large(&mut self, database: Database, part: Part) -> Result {
        let scratch = match &mut self.scratch {
            Some(scratch) => scratch,
            empty => empty.insert(Scratch::open().await?),
        };
        let (target, built) = (self.store.database(database), scratch.kvs.entities());
        if part.is_first {
            // The previous key remains if it was dropped halfway.
            built.remove(scratch.keys.to_string(), &CallOptions::default()).await?;
            scratch.keys += 1;
            scratch.is_kept = self.plan.options.existing != Existing::Replace
                && existing_types(&target, slice::from_ref(&part))
                    .await?
                    .iter()
                    .any(Option::is_some);
        }
        if scratch.is_kept {
            return Ok(());
        }
        let name = scratch.keys.to_string();
        let expiry = if part.is_last { expiry(&part.key) } else { Expiry::Never };
        write(built, name.as_bytes(), part.elements, expiry).await?;
        if part.is_last {
            let copying = pin!(target.replace_rows(part.key.name, built.rows_of(name)));
            // Cancelling is safe here, because the copy only reads the temporary store.
            match select(copying, &mut self.stop).await {
                Either::Left((copied, _)) => copied?,
                Either::Right((stopped, _)) => return Err(stopped),
            }
            self.written += 1;
        }
        Ok(())
    }
}

/// The temporary store for large keys. It holds one at a time.
struct Scratch {
    kvs: Kvs,
    /// The number of keys so far, which is also the name of the current one.
    keys: u64,
    /// Whether the current key exists in the destination, and is left alone.
    is_kept: bool,
    _directory: TempDir,
}

impl Scratch {
    async fn open() -> Result<Self> {
        let directory = tempfile::Builder::new()
            .prefix("kvs-import-")
            .permissions(Permissions::from_mode(0o700))
            .tempdir();
        let directory = directory
            .map_err(|error| Failure::input("cannot create a temporary directory", error))?;
        let options = Options::new().durability(Durability::Os);
        let options =
            options.cache_bytes(SCRATCH_MEMORY_BYTES).write_buffer_bytes(SCRATCH_MEMORY_BYTES);
        Ok(Self {
            kvs: options.open(directory.path()).await?,
            keys: 0,
            is_kept: false,
            _directory: directory,
        })
    }
}

/// Writes keys that consist of one part each, and returns their number.
async fn load_small(
    target: Executor,
    parts: Vec<Part>,
    existing: Existing,
) -> Result<u64, DbaError> {
    let kinds = match existing {
        Existing::Replace => vec![None; parts.len()],
        // With `Refuse`, this keeps what another client has written since the check.
        Existing::Keep | Existing::Refuse => existing_types(&target, &parts).await?,
    };
    let (scratch, mut keys) = (Kvs::memory(), Vec::new());
    for (Part { key, elements, .. }, kind) in parts.into_iter().zip(kinds) {
        if kind.is_none() {
            let name = keys.len().to_string();
            write(scratch.entities(), name.as_bytes(), elements, expiry(&key)).await?;
            keys.push((key.name, scratch.entities().rows_of(name).try_concat().await?));
        }
    }
    let count = keys.len() as u64;
    target.load_all(keys).await?;
    Ok(count)
}

fn expiry(key: &Key) -> Expiry {
    key.expires_at_ms.map_or(Expiry::Never, Expiry::AtMs)
}
