//! Routing on a node of a cluster.
//!
//! A query takes the first of these paths that applies:
//!
//! 1. If it accepts a maximum age, the node's cache answers it (`cached_reads.rs`).
//! 2. If the local replica is fresh enough for the query's consistency, the query reads that replica without a lock.
//! 3. If it needn't be linearizable, it goes to a replica in this node's zone (`nearby.rs`).
//! 4. If two identical queries are already running, it shares a call with any further ones (`cached_reads.rs`).
//! 5. It runs at the owner, as a write does: directly if that is this node, and otherwise through the region
//!    (`region.rs`). If the entity is cold, the owner reads it without a lock, and then confirms its ownership (`execute/view.rs`).
//!
//! Paths 1, 3 and 4 are only for the queries that `registry/shareable.rs` lists.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use async_trait::async_trait;
use futures_util::future::{join, join_all};
use futures_util::stream::{BoxStream, StreamExt};
use kvs_core::codec::Bytes;
use kvs_core::entity::capability::Usage;
use kvs_core::entity::{Changes, KeyCount, Names, Place};
use kvs_core::env::{Background, Env};
use kvs_core::internal::staging::FenceWait;
use kvs_core::{CallOptions, Database, DbaError, EntityStore, Outcome, Result};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout_at};

use super::cached_reads::{CachedReads, QUERY_BYTES_MAX, Share};
use super::cross_bucket::CrossBucket;
use super::entities::Entities;
use super::nearby::NearbyReplicas;
use super::region::{EntityRegion, reason_of};
use super::throttle::ReadThrottle;
use crate::execute;
use crate::gc;
use crate::outbox::Courier;
use crate::protocol::ReplyCommand;
use crate::protocol::batch::{BYTES_MAX, COMMANDS_MAX, CONCURRENCY, Several};
use crate::protocol::lease::LeaseCommand;
use crate::protocol::transaction::Unchanged;
use crate::registry::{Command, Failure, NO_PART};
use crate::reply::Answer;
use crate::transaction::{self, OpenTransaction};
use crate::waves::in_waves;

/// The maximum number of lease requests that a node has in flight. Well below the calls that it may have in flight to
/// another node, so that waiting transactions leave capacity for the ones that they wait for.
const ACQUIRING_MAX: usize = 32;
/// The maximum number of reads that waiters have in flight, well below the limits per entity and per peer.
const WAITER_READS_MAX: u16 = 32;

/// Routes commands from one node of a cluster to their owners.
///
/// If this node is the owner, a command runs directly, without being encoded. A query is served from the local replica
/// without a lock, even if another node is the owner, provided that the replica is fresh enough for the query's
/// [`Consistency`](kvs_core::Consistency).
pub struct NodeEntities {
    region: EntityRegion,
    pub(super) store: Arc<dyn EntityStore>,
    env: Env,
    acquiring: Semaphore,
    waiter_reads: ReadThrottle,
    pub(super) nearby: Option<Box<dyn NearbyReplicas>>,
    cross_bucket: Option<Arc<CrossBucket>>,
    cached: CachedReads,
    _gc: [Background; 4],
}

impl NodeEntities {
    /// Creates the router for the node with this `region` and local `store`, and starts the store's garbage collector.
    pub fn new(region: EntityRegion, store: Arc<dyn EntityStore>, env: Env) -> Self {
        let pause = |pause| async move {
            sleep(pause).await;
            Ok(())
        };
        let owners: Arc<dyn Entities> = Arc::new(region.clone());
        let gc = gc::start(&store, Courier::new(owners), &env, pause);
        let acquiring = Semaphore::new(ACQUIRING_MAX);
        Self {
            region,
            store,
            env,
            acquiring,
            waiter_reads: ReadThrottle::new(WAITER_READS_MAX),
            nearby: None,
            cross_bucket: None,
            cached: CachedReads::default(),
            _gc: gc,
        }
    }

    /// Lets queries that needn't be linearizable go to `replicas`.
    #[doc(hidden)]
    pub fn with_nearby(self, replicas: impl NearbyReplicas) -> Self {
        Self { nearby: Some(Box::new(replicas)), ..self }
    }

    /// Lets transactions span buckets, if the node has a part in such transactions. That type is internal to kvs.
    ///
    /// ```
    /// # use kvs_consistency::NodeEntities;
    /// fn within_one_bucket(router: NodeEntities) -> NodeEntities {
    ///     router.with_cross_bucket(None)
    /// }
    /// ```
    pub fn with_cross_bucket(self, cross_bucket: Option<Arc<CrossBucket>>) -> Self {
        Self { cross_bucket, ..self }
    }

    /// Fails if the cluster blocks writes. Only the owner checks the writes of a restore.
    fn check_writable(&self, options: &CallOptions) -> Result<()> {
        if options.restore.is_some() { Ok(()) } else { self.store.check_writable() }
    }

    /// Serves a query from the local replica. Returns `None` if it must go to the owner.
    pub(super) async fn query(
        &self,
        name: &[u8],
        query: &Command,
        options: &CallOptions,
    ) -> Result<Option<Answer>> {
        // The replica doesn't show a pipeline's uncommitted writes.
        let is_behind = || options.pending.as_ref().is_some_and(|it| it.is_behind());
        if !query.is_query() || !query.is_rows_only() || is_behind() {
            return Ok(None);
        }
        if query.is_header_only() {
            let header = match self.store.try_header(name, options) {
                None => self.store.snapshots().header(name, options).await?,
                kept => kept,
            };
            if let Some(header) = header {
                let applied = query.apply_to_header(name, header.as_deref(), &self.env);
                return Ok(Some(applied.map_or_else(Answer::from, |(answer, _)| answer)));
            }
            // Only a sole replica can serve such a read, and it would have returned the header.
            if options.consistency.is_linearizable() {
                return Ok(None);
            }
        }
        // Boxed to keep this future small.
        Box::pin(execute::query_replica(&*self.store, name, query, options, &self.env)).await
    }

    /// Sends the commands at `indexes` to their common owner in one batch. Returns each reply with its index.
    async fn send_batch(
        &self,
        commands: &[(Arc<[u8]>, Command)],
        indexes: Vec<usize>,
        options: &CallOptions,
    ) -> Vec<(usize, Option<Answer>)> {
        let mut batch = Several { is_query: true, commands: Vec::new() };
        let (mut sent, mut bytes) = (Vec::new(), 0);
        for index in indexes {
            let Some((name, command)) = commands.get(index) else { continue };
            // An invalid command reports its error when it is run individually.
            let Ok(encoded) = command.to_bytes() else {
                continue;
            };
            bytes += name.len() + encoded.len();
            if bytes > BYTES_MAX || sent.len() == COMMANDS_MAX {
                break;
            }
            batch.is_query &= command.is_query();
            batch.commands.push((Bytes(name.to_vec()), Bytes(encoded)));
            sent.push(index);
        }
        // Each command is then refused individually.
        if !batch.is_query && self.check_writable(options).is_err() {
            return Vec::new();
        }
        let Some((Bytes(first), _)) = batch.commands.first() else { return Vec::new() };
        let (first, is_query) = (first.as_slice().into(), batch.is_query);
        let ran = self.region.run(&first, Command::Several(batch), options).await;
        let ran = ran.map_err(Failure::from).and_then(Answer::take::<Vec<Option<Bytes>>>);
        match ran {
            Ok(answers) => {
                let answers =
                    answers.into_iter().map(|it| it.map(|Bytes(it)| Answer::from_bytes(it)));
                sent.into_iter().zip(answers).collect()
            }
            // The commands may have been applied, so they must not be retried.
            Err(Failure::Dba(error)) if !is_query && error.outcome() == Outcome::Unknown => {
                let failed = Answer::failed(&Failure::Dba(error));
                sent.into_iter().map(|index| (index, Some(failed.clone()))).collect()
            }
            Err(_) => Vec::new(),
        }
    }

    /// If all commands are queries, serves the [first](first_replies) of those whose entities this node owns.
    async fn query_local(
        &self,
        commands: &[(Arc<[u8]>, Command)],
        options: &CallOptions,
    ) -> Vec<(usize, Option<Answer>)> {
        if !commands.iter().all(|(_, command)| command.is_query()) {
            return Vec::new();
        }
        let own = commands.iter().enumerate().filter(|(_, (name, _))| self.region.is_here(name));
        let (indexes, queries): (Vec<_>, Vec<_>) =
            own.map(|(index, it)| (index, it.clone())).unzip();
        let running = in_waves(queries, CONCURRENCY, move |(name, query)| async move {
            let ran = self.run(&name, query, options).await;
            ran.unwrap_or_else(|error| Failure::from(error).into())
        });
        let answers = first_replies(running).await;
        indexes.into_iter().zip(answers.into_iter().map(Some)).collect()
    }

    /// Sends a listing of a database other than 0 to the owner of its only bucket, which contains `name`.
    async fn list_database(
        &self,
        name: &Arc<[u8]>,
        mut command: Command,
        options: &CallOptions,
    ) -> Result<Answer> {
        if let Command::Names { place, .. } | Command::Count { place } = &mut command {
            place.part = self.store.cluster().part_of(name).unwrap_or_default();
        }
        self.forward(name, command, options, false).await
    }

    /// Returns the next bucket of a listing. No owner sees the empty ones, which a restore may be about to fill.
    async fn next_part(
        &self,
        prefix: &[u8],
        place: &Place,
        options: &CallOptions,
    ) -> Result<Option<(u32, Vec<u8>)>> {
        let next = self.store.cluster().part(place.part).await?;
        // `StoredReplies::of` asks for a part that no store has, also before it repeats an interrupted restore.
        if options.restore.is_none() && place.part != NO_PART {
            self.store.cluster().admit(prefix, Usage::List, None)?;
        }
        Ok(next)
    }

    /// Fetches a page of names from the owner of the next non-empty bucket.
    async fn names(
        &self,
        prefix: Bytes,
        place: Place,
        listing: impl FnOnce(Bytes, Place) -> Command + Send,
        options: &CallOptions,
    ) -> Result<Answer> {
        let Some((part, name)) = self.next_part(&prefix.0, &place, options).await? else {
            return Ok(Answer::value(Names::default()));
        };
        let place = if part == place.part { place } else { Place::part(part) };
        let command = listing(prefix, place);
        let answer = self.forward(&name.into(), command, options, false).await?;
        Ok(match answer.take::<Names>() {
            Ok(mut names) => {
                names.next.get_or_insert(Place::part(part.saturating_add(1)));
                Answer::value(names)
            }
            Err(failure) => failure.into(),
        })
    }

    /// Like [`names`](Self::names), but counts them.
    async fn count(&self, place: Place, options: &CallOptions) -> Result<Answer> {
        let Some((part, name)) = self.next_part(b"", &place, options).await? else {
            return Ok(Answer::value(KeyCount::default()));
        };
        let place = if part == place.part { place } else { Place::part(part) };
        let answer = self.region.run(&name.into(), Command::Count { place }, options).await?;
        let mut count: KeyCount = answer.take()?;
        count.next.get_or_insert(Place::part(part.saturating_add(1)));
        Ok(Answer::value(count))
    }

    /// Sends a lease command through the region, whose handler has the leases, even if the owner is this node.
    async fn lease(
        &self,
        name: &Arc<[u8]>,
        command: LeaseCommand,
        options: &CallOptions,
    ) -> Result<Answer> {
        let until = Instant::now() + self.region.deadline(options);
        let _permit = if command.holds_locks() {
            None
        } else {
            let permit = timeout_at(until, self.acquiring.acquire()).await;
            Some(permit.map_err(|_elapsed| DbaError::Deadline { operation: "transaction" })?)
        };
        let options = options.clone().deadline(until.saturating_duration_since(Instant::now()));
        self.region.run(name, Command::Lease(command), &options).await
    }

    /// Forwards a command whose attempt on this node has failed with the outcome `first`. The region finds the current owner,
    /// and retries while that is safe.
    async fn retry(
        &self,
        name: &Arc<[u8]>,
        command: Command,
        first: Outcome,
        options: CallOptions,
        until: Instant,
        waits_for_fences: bool,
    ) -> Result<Answer> {
        let options = options.deadline(until.saturating_duration_since(Instant::now()));
        let is_unchanged = command.is_query() || first == Outcome::NotApplied;
        let forwarded = self.forward(name, command, &options, waits_for_fences).await;
        if is_unchanged {
            return forwarded;
        }
        forwarded
            .and_then(|answer| answer.rejection().map_or(Ok(answer), Err))
            .map_err(outcome_unknown)
    }

    /// Sends a command to the owner through the region. If it `waits_for_fences`, that time doesn't count toward its deadline.
    async fn forward(
        &self,
        name: &Arc<[u8]>,
        command: Command,
        options: &CallOptions,
        waits_for_fences: bool,
    ) -> Result<Answer> {
        let mut fence = FenceWait::default();
        loop {
            match self.region.execute(name, command.to_bytes()?, options).await {
                Err(DbaError::Fenced) if waits_for_fences && fence.pause().await => {}
                result => return result,
            }
        }
    }
}

#[async_trait]
impl Entities for NodeEntities {
    async fn execute(
        &self,
        name: &Arc<[u8]>,
        command: Vec<u8>,
        options: &CallOptions,
    ) -> Result<Answer> {
        if Command::is_listing(&command) || Command::is_lease(&command) {
            return self.run(name, Command::from_bytes(&command)?, options).await;
        }
        if !options.consistency.is_linearizable()
            && let Some(answer) = self.query(name, &Command::from_bytes(&command)?, options).await?
        {
            return Ok(answer);
        }
        if command.len() <= QUERY_BYTES_MAX
            && let Some(query) = Command::from_bytes(&command).ok().filter(Command::is_shareable)
        {
            return self.run(name, query, options).await;
        }
        if let Err(blocked) = self.check_writable(options) {
            let command = Command::from_bytes(&command)?;
            if command.is_tried_on_standby(&*self.store) {
                return self.run(name, command, options).await;
            }
            if !command.is_query() {
                return Err(blocked);
            }
        }
        self.region.execute(name, command, options).await
    }

    async fn run(
        &self,
        name: &Arc<[u8]>,
        command: Command,
        options: &CallOptions,
    ) -> Result<Answer> {
        // The rare paths are boxed to keep this future small, because thousands are in flight.
        command.check()?;
        match command {
            _ if options.command.is_some() && command.is_tried_on_standby(&*self.store) => {
                let mut options = Box::new(options.clone());
                options.command = None;
                return self.run(name, command, &options).await;
            }
            Command::Names { .. } | Command::Count { .. } if Database::is_reserved(name) => {
                return Box::pin(self.list_database(name, command, options)).await;
            }
            // `check_listing` ends a listing with this request.
            Command::Names { prefix, place: Place { part: NO_PART, after }, .. } => {
                let usage = Usage::Listed { is_empty: after.is_empty() };
                return Ok(match self.store.cluster().admit(&prefix.0, usage, None) {
                    Err(error) if options.restore.is_none() => Failure::from(error).into(),
                    _ => Answer::value(Names::default()),
                });
            }
            Command::Names { prefix, place, limit } => {
                let listing = move |prefix, place| Command::Names { prefix, place, limit };
                return Box::pin(self.names(prefix, place, listing, options)).await;
            }
            Command::Replies(ReplyCommand::Names { prefix, place }) => {
                let listing =
                    |prefix, place| Command::Replies(ReplyCommand::Names { prefix, place });
                return Box::pin(self.names(prefix, place, listing, options)).await;
            }
            Command::Remnants { place } => {
                let listing = |_, place| Command::Remnants { place };
                return Box::pin(self.names(Bytes(Vec::new()), place, listing, options)).await;
            }
            Command::Count { place } => return Box::pin(self.count(place, options)).await,
            Command::Lease(command) => return Box::pin(self.lease(name, command, options)).await,
            _ if options.max_age.is_some() => {
                return Box::pin(self.cached.run(self, name, command, options)).await;
            }
            _ => {}
        }
        if let Some(answer) = self.query(name, &command, options).await? {
            return Ok(answer);
        }
        let (deadline, waits_for_fences) =
            (self.region.deadline(options), options.deadline.is_none());
        let (mut options, until) = (options.clone().deadline(deadline), Instant::now() + deadline);
        options.fails_if_fenced |= waits_for_fences;
        if !options.consistency.is_linearizable() && command.is_shareable() {
            let nearby = Box::pin(timeout_at(
                until - deadline / 2,
                self.query_nearby(name, &command, &options),
            ));
            if let Ok(Some(answer)) = nearby.await {
                return Ok(answer);
            }
            options.deadline = Some(until.saturating_duration_since(Instant::now()));
        }
        let share = self.cached.enter(name, &command, &options);
        if matches!(share, Some(Share::Cache)) {
            let shared =
                Box::pin(timeout_at(until, self.cached.share(&self.region, name, &command)));
            if let Ok(Some(answer)) = shared.await {
                return Ok(answer);
            }
            options.deadline = Some(until.saturating_duration_since(Instant::now()));
        }
        let (store, env) = (&*self.store, &self.env);
        let turn = execute::try_lock(store, name, &command, &options).await;
        if turn.is_none() && !self.region.is_here(name) {
            // A write that the owner would refuse needs no round trip.
            if !command.is_query() && !command.is_tried_on_standby(store) {
                self.check_writable(&options)?;
            }
            return Box::pin(self.forward(name, command, &options, waits_for_fences)).await;
        }
        // The command is kept for a retry.
        let running = execute::run_with(store, name, Cow::Borrowed(&command), turn, &options, env);
        let first = match running.await {
            Err(Failure::Dba(it)) if is_safe_to_retry(&it, &command, &options) => it.outcome(),
            ran => return Ok(ran.unwrap_or_else(Answer::from)),
        };
        Box::pin(self.retry(name, command, first, options, until, waits_for_fences)).await
    }

    async fn run_elsewhere(
        &self,
        commands: &[(Arc<[u8]>, Command)],
        options: &CallOptions,
    ) -> Vec<Option<Answer>> {
        let mut nodes = BTreeMap::<_, Vec<usize>>::new();
        for (index, (name, _)) in commands.iter().enumerate() {
            if let Some(node) = self.region.other_owner(name) {
                nodes.entry(node).or_default().push(index);
            }
        }
        nodes.retain(|_, indexes| indexes.len() > 1);
        if nodes.is_empty() {
            return Vec::new();
        }
        let asked = nodes.into_values().map(|indexes| self.send_batch(commands, indexes, options));
        // Query locally while the other owners work, so that the majority round trips overlap.
        let (elsewhere, here) = join(join_all(asked), self.query_local(commands, options)).await;
        let mut answers = vec![None; commands.len()];
        for (index, answer) in elsewhere.into_iter().flatten().chain(here) {
            if let Some(slot) = answers.get_mut(index) {
                *slot = answer;
            }
        }
        answers
    }

    async fn begin(
        &self,
        names: &BTreeSet<Arc<[u8]>>,
        unchanged: &Unchanged,
        options: &CallOptions,
    ) -> Result<Option<Arc<dyn OpenTransaction>>> {
        let cross_bucket =
            self.cross_bucket.as_ref().filter(|it| it.is_needed(names.iter().map(|name| &**name)));
        let checked = if cross_bucket.is_some() { names.len() } else { 1 };
        if !names.is_empty() && names.iter().take(checked).all(|name| self.region.is_here(name)) {
            // The only replica of all the buckets needs no two-phase commit.
            let (store, env) = (self.store.clone(), self.env.clone());
            match transaction::begin(store, env, names.clone(), unchanged, options).await {
                // The other paths find the current owners.
                Err(DbaError::NotOwner { .. }) => {}
                Err(DbaError::Apart { .. }) if cross_bucket.is_some() => {}
                begun => return begun.map(Some),
            }
        }
        let Some(cross_bucket) = cross_bucket else { return Ok(None) };
        if options.has_fallback {
            let text = |name: Option<&Arc<[u8]>>| {
                name.map(|it| it.escape_ascii().to_string()).unwrap_or_default()
            };
            return Err(DbaError::Apart { name: text(names.first()), other: text(names.last()) });
        }
        Box::pin(cross_bucket.begin(names, unchanged, options)).await.map(Some)
    }

    fn cross_bucket(&self) -> Option<&Arc<CrossBucket>> {
        self.cross_bucket.as_ref()
    }

    fn read_throttle(&self) -> Option<&ReadThrottle> {
        Some(&self.waiter_reads)
    }

    fn changes(&self) -> Option<Arc<Changes>> {
        self.store.changes()
    }

    fn env(&self) -> Option<&Env> {
        Some(&self.env)
    }

    fn ledgers(&self) -> Vec<Arc<[u8]>> {
        self.store.change_logs().logs()
    }

    fn ledger(&self, name: &[u8]) -> Option<Arc<[u8]>> {
        self.store.change_logs().log_of(name)
    }
}

/// Collects replies up to the size limit of a batch, or up to the first failure, because the following commands might
/// take as long to fail.
async fn first_replies(mut running: BoxStream<'_, Answer>) -> Vec<Answer> {
    let (mut answers, mut bytes) = (Vec::new(), 0);
    while let Some(answer) = running.next().await {
        bytes += answer.bytes().len();
        let is_last = bytes > BYTES_MAX || answer.failure().is_some_and(|it| !it.is_refusal());
        answers.push(answer);
        if is_last {
            break;
        }
    }
    answers
}

/// Returns whether a command that failed on this node can be retried, here or on another node.
fn is_safe_to_retry(error: &DbaError, command: &Command, options: &CallOptions) -> bool {
    match kvs_sharding::Failure::of_store(error) {
        None => false,
        Some(kvs_sharding::Failure::Unknown { .. }) => {
            options.command.is_some() || command.is_idempotent()
        }
        Some(_) => true,
    }
}

/// Reports an unknown outcome: an earlier attempt may have been applied, whatever the last one returned.
pub fn outcome_unknown(last: DbaError) -> DbaError {
    let last = reason_of(last);
    DbaError::Ring {
        operation: "command",
        reason: format!("several attempts failed; the last error was: {last}"),
        outcome: Outcome::Unknown,
        is_retryable: true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn replies_are_collected_until_the_size_limit_or_a_failure() {
        let value = |length| Answer::value(Bytes(vec![7; length]));
        let late = Answer::from(Failure::from(DbaError::Deadline { operation: "command" }));
        for (second, taken) in [(value(1), 3), (value(BYTES_MAX / 2), 2), (late, 2)] {
            let answers = futures_util::stream::iter([value(BYTES_MAX / 2), second, value(1)]);
            assert_eq!(first_replies(answers.boxed()).await.len(), taken);
        }
    }
}
