//! Entities on a ring: commands in the order of their bucket's log.

mod change_log;
mod cross_bucket;
mod flush;
mod gc_scan;
mod names;
mod single_replica;
mod snapshot;
mod tail;
mod view;

use std::collections::BTreeSet;
use std::future::ready;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::BoxFuture;
use kvs_core::entity::operation::Since;
use kvs_core::entity::{
    Begun, Changes, Gone, Held, KeyCount, Locks, Names, Place, Survey, Turn, View, Watches, history,
};
use kvs_core::limits::{check_partition, check_transaction};
use kvs_core::{
    Batch, CallOptions, CommandId, Dba, DbaError, EntityStore, Outcome, Result, Session,
};
use tokio::sync::oneshot;
use tokio::task::coop::{consume_budget, unconstrained};
use tokio::time::{Instant, timeout_at};
use xxhash_rust::xxh3::xxh3_64;

use crate::layout::Level;
use crate::log::bucket::{Answer, BucketLog, State};
use crate::log::core::Event;
use crate::log::disk::writes::Writes;
use crate::log::driver::{Driver, MAJORITY_TIMEOUT};
use crate::log::entry::{Epoch, Payload};
use crate::log::error;
use change_log::Ledgers;
use cross_bucket::Beside;
use single_replica::Group;
use snapshot::MomentRows;
use tail::TailRows;

/// How long a command may take if the call has no deadline.
pub const COMMAND_TIMEOUT: Duration = Duration::from_secs(3);
/// Most commands that wait at one bucket, for their turn or their outcome.
pub const COMMANDS_MAX: usize = 8_192;
/// Most bytes of writes of one bucket that wait for their outcome.
pub const UNCOMMITTED_BYTES_MAX: usize = 64 << 20;

/// [`EntityStore`] at one node of a ring, over the logs of its buckets.
///
/// A command runs at the bucket's owner only. This node takes a bucket over when a command comes and no
/// other owner is there; else it refuses, naming the owner ([`DbaError::NotOwner`]).
#[derive(Clone)]
pub struct Entities {
    driver: Arc<Driver>,
    locks: Arc<Locks>,
    watches: Arc<Watches>,
    ledgers: Arc<Ledgers>,
    group: Arc<Group>,
    /// Whether the store syncs each write.
    syncs: bool,
}

/// The outcome of a command that was handed over.
type Committing = BoxFuture<'static, Result<()>>;

/// What is held for a turn.
struct Hold {
    bucket: Arc<BucketLog>,
    epoch: Epoch,
    /// The last entry that was among the rows when the turn began.
    applied: u64,
    until: Instant,
    session: Option<Session>,
    _counted: Counted,
    held: Held,
    /// Those of further entities.
    others: Vec<Held>,
    /// Further buckets that they are in.
    beside: Vec<Beside>,
    /// Whether commands queue up for the entity.
    is_contended: bool,
}

impl Hold {
    /// What is held for one entity.
    fn new(
        (bucket, epoch): (Arc<BucketLog>, Epoch),
        counted: Counted,
        held: Held,
        until: Instant,
        options: &CallOptions,
    ) -> Self {
        Self {
            applied: bucket.now().applied,
            bucket,
            epoch,
            until,
            session: options.session.clone(),
            _counted: counted,
            held,
            others: Vec::new(),
            beside: Vec::new(),
            is_contended: false,
        }
    }
}

/// A command that is counted at its bucket.
struct Counted(Arc<BucketLog>);

impl Counted {
    fn new(bucket: &Arc<BucketLog>) -> Result<Self> {
        let counted = Self(bucket.clone());
        if bucket.commands.fetch_add(1, Ordering::Relaxed) < COMMANDS_MAX {
            Ok(counted)
        } else {
            Err(error::busy("too many commands wait there"))
        }
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        let commands: &AtomicUsize = &self.0.commands;
        commands.fetch_sub(1, Ordering::Relaxed);
    }
}

fn late() -> DbaError {
    DbaError::Deadline { operation: "command" }
}

impl Entities {
    pub(crate) fn new(driver: Arc<Driver>, syncs: bool) -> Self {
        // Other owners give numbers for the same entities.
        let watches = Arc::new(Watches::starting_at(driver.env.random.next_u64()));
        let (locks, ledgers, group) = Default::default();
        Self { driver, locks, watches, ledgers, group, syncs }
    }

    fn tail(&self) -> TailRows {
        TailRows { driver: self.driver.clone(), bucket: None }
    }

    /// Hands a command with an id over, and its result with it.
    async fn recorded(
        self,
        name: Arc<[u8]>,
        id: CommandId,
        hold: Box<Hold>,
        mut writes: Batch,
        result: Vec<u8>,
    ) -> Result<()> {
        history::record(&self.tail(), &name, id, result, &mut writes).await?;
        self.hand_over(name, hold, writes).await
    }

    /// Hands a command over. Its turn ends while the future is polled, which gives the outcome; the session has seen that.
    fn hand_over(&self, name: Arc<[u8]>, hold: Box<Hold>, writes: Batch) -> Committing {
        match self.writes_alone(&hold, &writes) {
            true => self.write_alone(name, hold, writes),
            false => Box::pin(self.clone().logged(name, hold, writes)),
        }
    }

    /// The same by way of the log.
    async fn logged(self, name: Arc<[u8]>, hold: Box<Hold>, writes: Batch) -> Result<()> {
        let payload = if writes.is_empty() { None } else { Some(Writes::new(&name, &writes)?) };
        drop(writes);
        self.appended(hold, payload).await
    }

    /// The same for a command on several entities.
    async fn all_submitted(
        self,
        turn: Turn,
        mut writes: Vec<(Arc<[u8]>, Batch)>,
        result: Vec<u8>,
    ) -> Result<()> {
        let (name, command, hold) = held(turn)?;
        if let Some(id) = command {
            history::record_among(&self.tail(), &name, id, result, &mut writes).await?;
        }
        writes.retain(|(_, batch)| !batch.is_empty());
        check_transaction(&writes)?;
        if !hold.beside.is_empty() {
            return self.appended_apart(*hold, &writes).await;
        }
        let payload = match &writes[..] {
            [] => None,
            [(name, batch)] => Some(Writes::new(name, batch)?),
            writes => {
                let replicas = hold.bucket.lock().voters.replicas();
                self.driver.check_group_readers(replicas).await?;
                Some(Writes::group(writes)?)
            }
        };
        drop(writes);
        if Instant::now() >= hold.until {
            return Err(late());
        }
        self.appended(hold, payload).await
    }

    /// Refuses a write of `size` bytes to a bucket if too much waits before it.
    fn check_room(&self, state: &State, size: usize) -> Result<()> {
        if state.bytes > 0 && state.bytes + size > UNCOMMITTED_BYTES_MAX || !state.core.has_room() {
            return Err(error::busy("too many bytes wait for a majority there"));
        }
        // A certain refusal is more useful than a write that times out and is applied later.
        if state.longest_wait() > MAJORITY_TIMEOUT {
            return Err(error::busy("earlier commands still wait for replicas to catch up"));
        }
        if self.driver.writer.is_full() {
            return Err(error::busy("too many bytes wait for the disk there"));
        }
        Ok(())
    }

    async fn appended(&self, hold: Box<Hold>, payload: Option<Writes>) -> Result<()> {
        let Hold { bucket, epoch, applied, until, session, _counted, held, others, .. } = *hold;
        let (read, outcome) = {
            let mut state = bucket.lock();
            if !bucket.is_valid(&state, epoch, applied) {
                return Err(error::lost(Outcome::NotApplied));
            }
            if payload.is_some() {
                self.driver.check_writes()?;
            }
            if payload.is_none() && state.core.confirms_alone(state.last) {
                self.driver.counters.confirmed();
                if let Some(session) = session {
                    view::advance(&session, bucket.id, state.last);
                }
                return Ok(());
            }
            let size = payload.as_ref().map_or(0, Payload::size);
            if payload.is_some() {
                self.check_room(&state, size)?;
            }
            let (ticket, outcome) = state.wait(size);
            let event = match payload.clone() {
                Some(payload) => Event::Submit { ticket, payloads: vec![payload] },
                // What the command read must last, and must have been the last there was.
                None => Event::Confirm { ticket, upto: state.last },
            };
            let read = state.last;
            self.driver.step_locked(&bucket, &mut state, event, Vec::new());
            (read, outcome)
        };
        let changed = payload.iter().flat_map(Writes::parts).filter_map(|part| part.entity().ok());
        changed.for_each(|name| self.watches.changed(name));
        drop((payload, held, others));
        let seen = match answered(&bucket, outcome, until).await? {
            Answer::Done(position) => position.seq,
            Answer::Confirmed => {
                self.driver.counters.confirmed();
                read
            }
        };
        if let Some(session) = session {
            view::advance(&session, bucket.id, seen);
        }
        Ok(())
    }

    /// The turn of who holds the locks, unless the command was applied before.
    async fn begun(&self, name: Arc<[u8]>, hold: Hold, options: &CallOptions) -> Result<Begun> {
        if let Some(id) = options.command {
            if let Some(result) = history::find(&self.tail(), &name, id).await? {
                // It may not be committed yet, and counts once it is.
                let turn = Turn::new(name, None, hold);
                let confirmed = self.submit(turn, Batch::new(), Vec::new()).await;
                return match confirmed {
                    Ok(()) => Ok(Begun::Done(result)),
                    Err(error) if error.outcome() == Outcome::Unknown => Err(error),
                    // The next owner may still commit it.
                    Err(_) => Err(error::lost(Outcome::Unknown)),
                };
            }
            history::check_time(&name, id, self.driver.env.clock.now_ms())?;
        }
        Ok(Begun::Turn(Turn::new(name, options.command, hold)))
    }

    /// Changes with the bucket's owner, so that no number outlasts one.
    fn era(&self, name: &[u8]) -> Option<u64> {
        let bucket = self.driver.layouts.current()?.bucket_of(name);
        let epoch = self.driver.buckets.get(bucket)?.lock().core.serving()?;
        Some(xxh3_64(&epoch.counter.to_be_bytes()))
    }
}

/// What came of something that was submitted to a bucket.
async fn answered(
    bucket: &BucketLog,
    outcome: oneshot::Receiver<Result<Answer, Outcome>>,
    until: Instant,
) -> Result<Answer> {
    match timeout_at(until, outcome).await {
        Ok(Ok(answer)) => answer.map_err(error::lost),
        Ok(Err(_closed)) => Err(error::lost(Outcome::Unknown)),
        Err(_elapsed) => {
            let voters = bucket.lock().voters.all().len();
            Err(error::no_majority(voters, "command", Outcome::Unknown))
        }
    }
}

/// What is held for a turn, with the entity's name and the command's id.
type TurnParts = (Arc<[u8]>, Option<CommandId>, Box<Hold>);

fn held(turn: Turn) -> Result<TurnParts> {
    let (name, command, hold) = turn.into_parts();
    match hold.downcast::<Hold>() {
        Ok(hold) => Ok((name, command, hold)),
        Err(_) => Err(DbaError::encode("turn", "it was given by another store")),
    }
}

#[async_trait]
impl EntityStore for Entities {
    async fn begin(&self, name: Arc<[u8]>, options: &CallOptions) -> Result<Begun> {
        check_partition(&name)?;
        let until = until(options)?;
        let mut bucket = self.driver.bucket_of(&name).await?;
        let counted = Counted::new(&bucket)?;
        // A loop of commands that never wait lets other tasks run all the same.
        consume_budget().await;
        let free = self.locks.try_lock(&name);
        let is_contended = free.is_none() && bucket.contend(&name);
        let held = match free {
            Some(held) => held,
            None => timeout_at(until, unconstrained(self.locks.lock(&name)))
                .await
                .map_err(|_elapsed| late())?,
        };
        let epoch = self.driver.own(&mut bucket, &name, until).await?;
        let hold =
            Hold { is_contended, ..Hold::new((bucket, epoch), counted, held, until, options) };
        match options.command {
            Some(_) => Box::pin(self.begun(name, hold, options)).await,
            None => Ok(Begun::Turn(Turn::new(name, None, hold))),
        }
    }

    fn try_begin(&self, name: &Arc<[u8]>, options: &CallOptions) -> Option<Turn> {
        if options.command.is_some() || check_partition(name).is_err() {
            return None;
        }
        // An owner that is deposed from here on refuses what is submitted under this epoch.
        let (bucket, epoch) = self.driver.owned(name)?;
        let (until, counted) = (until(options).ok()?, Counted::new(&bucket).ok()?);
        let held = self.locks.try_lock(name)?;
        let hold = Hold::new((bucket, epoch), counted, held, until, options);
        Some(Turn::new(name.clone(), None, hold))
    }

    async fn begin_all(&self, names: BTreeSet<Arc<[u8]>>, options: &CallOptions) -> Result<Begun> {
        let until = until(options)?;
        let Some(name) = names.first().cloned() else {
            return Err(DbaError::encode("transaction", "it names no entity"));
        };
        names.iter().try_for_each(|name| check_partition(name))?;
        let mut bucket = self.driver.bucket_of(&name).await?;
        let apart = self.apart(&bucket, &names)?;
        let counted = Counted::new(&bucket)?;
        let locked = timeout_at(until, self.locks.lock_all(&names)).await;
        let mut others = locked.map_err(|_elapsed| late())?;
        let Some(held) = others.pop() else { return Err(late()) };
        let epoch = self.driver.own(&mut bucket, &name, until).await?;
        let beside = self.beside(apart, until).await?;
        let hold =
            Hold { others, beside, ..Hold::new((bucket, epoch), counted, held, until, options) };
        self.begun(name, hold, options).await
    }

    fn submit_all(
        &self,
        turn: Turn,
        writes: Vec<(Arc<[u8]>, Batch)>,
        result: Vec<u8>,
    ) -> BoxFuture<'static, Result<()>> {
        Box::pin(self.clone().all_submitted(turn, writes, result))
    }

    async fn resume(&self, turn: Turn, options: &CallOptions) -> Result<Begun> {
        let (name, _, hold) = held(turn)?;
        let hold = Hold { until: until(options)?, session: options.session.clone(), ..*hold };
        self.begun(name, hold, options).await
    }

    fn neighbour(&self, name: &[u8]) -> Option<Vec<u8>> {
        let hashing = self.driver.layouts.current()?.hashing();
        Some(names::name_in(hashing.bucket(name), hashing))
    }

    fn is_upgraded(&self) -> bool {
        self.driver.layouts.current().is_some_and(|layout| layout.level() >= Level::V2)
    }

    fn supports(&self, name: &[u8], since: Since) -> bool {
        /// The protocol version of the second release.
        const SECOND_RELEASE: u16 = 5;
        let owner_protocol = || {
            let bucket = self.driver.layouts.current()?.bucket_of(name);
            self.driver.peers.protocol(self.driver.likely_owner(bucket)?)
        };
        match since {
            Since::FirstRelease => true,
            Since::SecondRelease => {
                owner_protocol().is_none_or(|version| version >= SECOND_RELEASE)
            }
            _ => self.is_upgraded(),
        }
    }

    fn watch(&self, name: &Arc<[u8]>) -> Option<u64> {
        Some(self.watches.watch(name) ^ self.era(name)?)
    }

    fn is_unchanged(&self, name: &[u8], number: u64) -> bool {
        self.era(name).is_some_and(|era| self.watches.is_unchanged(name, number ^ era))
    }

    fn submit(&self, turn: Turn, writes: Batch, result: Vec<u8>) -> BoxFuture<'static, Result<()>> {
        match held(turn) {
            Ok((name, None, hold)) => self.hand_over(name, hold, writes),
            Ok((name, Some(id), hold)) => {
                Box::pin(self.clone().recorded(name, id, hold, writes, result))
            }
            Err(error) => Box::pin(ready(Err(error))),
        }
    }

    fn changes(&self) -> Option<Arc<Changes>> {
        self.driver.notifier.changes()
    }

    fn check_writable(&self) -> Result<()> {
        self.driver.check_writes()
    }

    fn confirms_reads(&self) -> bool {
        true
    }

    async fn view(&self, name: &[u8], options: &CallOptions) -> Result<Option<View>> {
        check_partition(name)?;
        let view = view::begin(&self.driver, name, options).await?;
        if view.is_some() {
            self.driver.counters.viewed();
        }
        Ok(view)
    }

    async fn header(&self, name: &[u8], options: &CallOptions) -> Result<Option<Option<Vec<u8>>>> {
        check_partition(name)?;
        let header = view::header(&self.driver, name, options).await?;
        if header.is_some() {
            self.driver.counters.viewed();
        }
        Ok(header)
    }

    fn try_header(&self, name: &[u8], options: &CallOptions) -> Option<Option<Vec<u8>>> {
        view::try_header(&self.driver, name, options).inspect(|_| self.driver.counters.viewed())
    }

    async fn hold(&self, name: Arc<[u8]>, options: &CallOptions) -> Result<u64> {
        let mut options = options.clone();
        options.command = None;
        // A command that does nothing: what was answered before it is committed, and this is the owner.
        if let Begun::Turn(turn) = self.begin(name.clone(), &options).await? {
            self.submit(turn, Batch::new(), Vec::new()).await?;
        }
        snapshot::begin(&self.driver, &name).await
    }

    async fn names(
        &self,
        prefix: &[u8],
        place: &Place,
        limit: usize,
        options: &CallOptions,
    ) -> Result<Names> {
        self.driver.names(prefix, place, limit, until(options)?).await
    }

    async fn count(&self, place: &Place, limit: usize, options: &CallOptions) -> Result<KeyCount> {
        self.driver.count_keys(place, limit, until(options)?).await
    }

    async fn part(&self, from: u32) -> Result<Option<(u32, Vec<u8>)>> {
        self.driver.first_used(from).await
    }

    async fn gone(&self, place: &Place, limit: usize) -> Result<Gone> {
        self.survey(place, limit).await.map(|survey| (survey.gone, survey.next))
    }

    async fn survey(&self, place: &Place, limit: usize) -> Result<Survey> {
        self.driver.survey(place, limit).await
    }

    async fn flush(&self, name: &[u8], options: &CallOptions) -> Result<()> {
        self.flush_bucket(name, options).await
    }

    fn held(&self, moment: u64) -> Arc<dyn Dba> {
        Arc::new(MomentRows { driver: self.driver.clone(), reader: moment })
    }

    fn ledger(&self, name: &[u8]) -> Option<Arc<[u8]>> {
        self.ledgers.beside(name, self.driver.layouts.current()?.hashing())
    }

    fn ledgers(&self) -> Vec<Arc<[u8]>> {
        let layout = self.driver.layouts.current();
        layout.map(|layout| self.ledgers.all(layout.hashing()).to_vec()).unwrap_or_default()
    }

    async fn settled(&self) {
        self.locks.settled().await;
    }

    fn rows(&self) -> Arc<dyn Dba> {
        Arc::new(self.tail())
    }

    fn rows_of(&self, turn: &Turn) -> Arc<dyn Dba> {
        let hold = turn.hold().downcast_ref::<Hold>().filter(|hold| hold.beside.is_empty());
        let bucket = hold.map(|hold| hold.bucket.clone());
        Arc::new(TailRows { bucket, ..self.tail() })
    }

    fn header_of(&self, turn: &Turn) -> Option<Option<Vec<u8>>> {
        let hold = turn.hold().downcast_ref::<Hold>()?;
        tail::header(&self.driver, &hold.bucket, turn.name())
    }
}

/// Until when a call that begins now may take.
fn until(options: &CallOptions) -> Result<Instant> {
    let wait = options.deadline.unwrap_or(COMMAND_TIMEOUT);
    if wait.is_zero() {
        return Err(late());
    }
    Ok(Instant::now() + wait.min(Duration::from_secs(24 * 3600)))
}
