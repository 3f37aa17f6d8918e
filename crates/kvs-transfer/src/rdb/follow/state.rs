//! The state of a ring's import, and the lease that keeps a second importer out.
//!
//! The state is one register, which its holder rewrites every second by compare-and-set. An importer that takes it over starts
//! a new epoch, so the buckets refuse whatever its predecessor still sends.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::{StreamExt, TryStreamExt};
use kvs::entities::Bytes;
use kvs::env::Env;
use kvs::internal::IMPORT_PREFIX;
use kvs::internal::jobs::heartbeat;
use kvs::{Database, DbaError, Kvs, Raw, Register, Value};
use kvs_frontend::error::{Failure, Result};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use super::protocol::{Action, Checkpoints, Refusal, Reply, Request, Write};
use super::target::Target;

const RENEWAL_PERIOD: Duration = Duration::from_secs(1);
/// A lease has lapsed if the state stays the same for this many polls, which take five seconds.
const POLLS: usize = 20;
const POLL_PERIOD: Duration = Duration::from_millis(250);
/// The number of keys in one request of a sweep.
const SWEEP_KEYS: usize = 2_048;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct State {
    /// The random id of the running importer.
    holder: Option<u64>,
    revision: u64,
    epoch: u64,
    /// The source's address and replication id.
    pub(super) address: String,
    pub(super) id: String,
    /// `--source-db`, `--db`, and where the Redis port serves database 0.
    pub(super) mapping: (Option<u64>, Option<Database>, Database),
    /// The databases that the import fills, each with its number in the source.
    pub(super) databases: BTreeMap<Database, u64>,
    /// Everything before this is applied. `None` if a snapshot is needed.
    pub(super) cursor: Option<Cursor>,
    /// Nothing after this offset is applied.
    pub(super) sent: u64,
    /// Whether some TTLs may be running again, so that the stream can't be resumed.
    pub(super) is_finishing: bool,
}

/// A point between two commands of the stream.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Cursor {
    pub(super) offset: u64,
    /// The database that the stream has selected.
    pub(super) database: u64,
}

fn register(kvs: &Kvs) -> Register<Raw> {
    kvs.register([IMPORT_PREFIX, b"state"].concat())
}

/// Returns whether an unfinished import is in `epoch`. `kvs` must be in database 0.
pub async fn is_current(kvs: &Kvs, epoch: u64) -> Result<bool, DbaError> {
    Ok(stored(kvs).await?.is_some_and(|state| state.epoch == epoch))
}

/// Returns whether an unfinished import may write to database 0, to where that is served, or to `other`. `kvs` must be in
/// database 0.
pub async fn uses_database_0_or(kvs: &Kvs, other: Database) -> Result<bool, DbaError> {
    let is_used = |database: Database| database.is_zero() || database == other;
    Ok(stored(kvs).await?.is_some_and(|state| state.mapping.1.is_none_or(is_used)))
}

/// Returns the databases that an unfinished import fills. `kvs` must be in database 0.
pub async fn destinations(kvs: &Kvs) -> Result<Vec<Database>, DbaError> {
    Ok(stored(kvs).await?.unwrap_or_default().databases.into_keys().collect())
}

/// Returns whether an import has left its source, and only restores the TTLs. `kvs` must be in database 0.
pub async fn is_finishing(kvs: &Kvs) -> Result<bool, DbaError> {
    Ok(stored(kvs).await?.is_some_and(|state| state.is_finishing))
}

async fn stored(kvs: &Kvs) -> Result<Option<State>, DbaError> {
    register(kvs).get().await?.map(|Raw(bytes)| State::from_bytes(&bytes)).transpose()
}

impl State {
    pub(super) async fn read(target: &Target) -> Result<Option<Self>> {
        target.retry(async || Ok(stored(&target.kvs).await?)).await
    }

    /// Waits until the stored state changes or the lease lapses, and returns whether an importer is running.
    pub(super) async fn is_renewed(&self, target: &Target) -> Result<bool> {
        if self.holder.is_none() {
            return Ok(false);
        }
        for _ in 0..POLLS {
            sleep(POLL_PERIOD).await;
            if Self::read(target).await?.as_ref() != Some(self) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// The right to write the state and to send requests.
pub(super) struct Lease<'a> {
    pub(super) target: &'a Target,
    holder: u64,
    state: Mutex<State>,
    /// The state as it was last stored. The lock orders the saves.
    stored: tokio::sync::Mutex<Option<State>>,
}

impl<'a> Lease<'a> {
    /// Takes over the `stored` state, unless its importer is running.
    pub(super) async fn acquire(target: &'a Target, mut stored: Option<State>) -> Result<Self> {
        // The first change may be the last write of an importer that was killed.
        let mut changes = 0;
        while let Some(state) = &stored
            && state.is_renewed(target).await?
        {
            (stored, changes) = (State::read(target).await?, changes + 1);
            if changes > 1 {
                let problem =
                    "another import is running on this ring; stop it first. Nothing was changed";
                return Err(Failure::Refused(problem.to_owned()));
            }
        }
        let holder = Env::system().random.next_u64();
        let state = State { holder: Some(holder), ..stored.clone().unwrap_or_default() };
        let lease = Self { target, holder, state: Mutex::new(state), stored: stored.into() };
        lease.save(|_| {}).await?;
        Ok(lease)
    }

    pub(super) fn state(&self) -> State {
        self.state.lock().clone()
    }

    /// Changes the state. The next save or renewal stores it.
    pub(super) fn update(&self, change: impl FnOnce(&mut State)) {
        change(&mut self.state.lock());
    }

    pub(super) async fn save(&self, change: impl FnOnce(&mut State)) -> Result {
        let mut stored = self.stored.lock().await;
        self.update(change);
        self.update(|state| state.revision += 1);
        self.replace(&mut stored, Some(self.state())).await
    }

    async fn replace(&self, stored: &mut Option<State>, new: Option<State>) -> Result {
        let encode =
            |state: &Option<State>| state.as_ref().map(|it| it.to_bytes().map(Raw)).transpose();
        let register = register(&self.target.kvs);
        while *stored != new {
            let (from, to) = (encode(stored)?, encode(&new)?);
            let swapped = self
                .target
                .retry(async || Ok(register.compare_and_set(from.as_ref(), to.as_ref()).await?));
            // A swap also fails if an earlier one was applied, but its reply was lost.
            let found = if swapped.await? { new.clone() } else { State::read(self.target).await? };
            if found != new && found.as_ref().and_then(|it| it.holder) != Some(self.holder) {
                return Err(superseded());
            }
            *stored = found;
        }
        Ok(())
    }

    /// Runs `work`, and renews the lease until it is done.
    pub(super) async fn during<T>(&self, work: impl Future<Output = Result<T>>) -> Result<T> {
        let renewals =
            heartbeat(RENEWAL_PERIOD, move || async move { self.save(|_| {}).await.err() });
        tokio::select! {
            result = work => result,
            failure = renewals => Err(failure),
        }
    }

    /// Returns whether the import may have changed any key.
    pub(super) fn has_begun(&self) -> bool {
        self.state.lock().epoch > 0
    }

    /// Lets the next importer start at once.
    pub(super) async fn release(&self) -> Result {
        if self.has_begun() {
            self.save(|state| state.holder = None).await
        } else {
            self.delete().await
        }
    }

    pub(super) async fn delete(&self) -> Result {
        let mut stored = self.stored.lock().await;
        self.replace(&mut stored, None).await
    }

    pub(super) fn request(&self, action: Action) -> Request {
        Request { epoch: self.state.lock().epoch, action }
    }

    /// Applies transactions in order, and never splits one. Returns the writes that were skipped, or `None` if a bucket has lost
    /// its position.
    pub(super) async fn apply(
        &self,
        transactions: &[Vec<Write>],
        skips: bool,
    ) -> Result<Option<Vec<Refusal>>> {
        let (mut rest, mut size, mut skipped) = (transactions, transactions.len(), Vec::new());
        while !rest.is_empty() {
            let send = async |size: usize| {
                let writes = rest.get(..size).unwrap_or(rest).concat();
                self.target.send_once(&self.request(Action::Apply { writes, skips })).await
            };
            let reply = self.target.retry_halving(&mut size, send).await?;
            let Some(refusals) = skipped_writes(reply)? else { return Ok(None) };
            skipped.extend(refusals);
            rest = rest.get(size..).unwrap_or_default();
            size = rest.len().min(size * 2);
        }
        Ok(Some(skipped))
    }

    /// Starts a new epoch, after which no earlier request is applied. Returns `false` if a bucket has lost its position.
    pub(super) async fn fence(&self, checkpoints: Checkpoints) -> Result<bool> {
        // The time keeps epochs rising from one import to the next.
        let now_ms = self.target.kvs.now_ms();
        self.save(|state| state.epoch = now_ms.max(state.epoch + 1)).await?;
        // An importer may have died after it fenced the buckets of database 0, and before it recorded that.
        let all_buckets = matches!(checkpoints, Checkpoints::Delete)
            || self.state.lock().databases.contains_key(&Database::ZERO);
        self.send_fence(checkpoints, all_buckets).await
    }

    /// Extends the current epoch to the buckets that only database 0 uses.
    pub(super) async fn fence_remaining_buckets(&self) -> Result {
        self.send_fence(Checkpoints::Reset, true).await.map(drop)
    }

    async fn send_fence(&self, checkpoints: Checkpoints, all_buckets: bool) -> Result<bool> {
        let request = self.request(Action::Fence { checkpoints, all_buckets });
        Ok(skipped_writes(self.target.send(&request).await?)?.is_some())
    }

    /// Applies the command `name` to each key of `database` that has one of Redis' types.
    pub(super) async fn sweep(&self, database: Database, name: &str) -> Result {
        self.target.retry(async || self.sweep_once(database, name).await).await
    }

    async fn sweep_once(&self, database: Database, name: &str) -> Result {
        let write =
            |key| Write { position: None, database, words: vec![Bytes(name.into()), Bytes(key)] };
        let mut pages =
            self.target.keys(database).map_ok(|key| vec![write(key)]).chunks(SWEEP_KEYS);
        while let Some(page) = pages.next().await {
            let writes = page.into_iter().collect::<Result<Vec<_>, DbaError>>()?;
            self.apply(&writes, false).await?.ok_or_else(superseded)?;
        }
        Ok(())
    }
}

/// Returns the writes that were skipped, or `None` if a bucket has lost its position.
fn skipped_writes(reply: Reply) -> Result<Option<Vec<Refusal>>> {
    match reply {
        Reply::Done(skipped) => Ok(Some(skipped)),
        Reply::Loaded(_) => Ok(Some(Vec::new())),
        Reply::PositionLost => Ok(None),
        Reply::Refused(refusal) => Err(refused(&refusal)),
        Reply::Superseded => Err(superseded()),
    }
}

pub(super) fn superseded() -> Failure {
    Failure::Refused(
        "another import has taken over, or a flush has deleted this one's state".to_owned(),
    )
}

pub(super) fn refused(Refusal { command, argument, reason }: &Refusal) -> Failure {
    Failure::Refused(format!(
        "cannot apply {command} \"{argument}\": {reason}. With --skip-unsupported, the import continues without such writes"
    ))
}
