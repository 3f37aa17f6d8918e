//! The fast path for buckets with a single replica.
//!
//! Such a bucket replicates nothing, and whatever is on its disk is committed. So commands write directly to the rows
//! without a log entry, and many share one write. This needs a bucket with no other write in flight, and a store that
//! neither syncs nor blocks. Otherwise the command goes through the log, where a `SET` takes twice the CPU time.
//!
//! On this path a command holds its entity's lock until it is written, so two commands on one entity can't share a
//! write. In the log they can, so a contended entity uses the log.

use std::cell::Cell;
use std::mem;
use std::sync::Arc;

use kvs_core::engine::WriteSet;
use kvs_core::entity::header;
use kvs_core::env::spawn;
use kvs_core::{Batch, Outcome};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::oneshot;
use tokio::task::yield_now;

use super::{CommandGuard, Committing, Entities, view};
use crate::log::bucket::State;
use crate::log::disk::rows;
use crate::log::error;

/// A group of this size is written immediately, unless another group is being written, which would only block the
/// thread.
const COMMANDS_ENOUGH: usize = 32;
/// A group of this size is always written immediately, since other commands need its buckets.
const COMMANDS_MAX: usize = 96;
/// Larger writes use the log: they would delay the group, and the log enforces their size limits.
const BYTES_MAX: usize = 16 << 10;

/// The commands that share the next direct write.
#[derive(Default)]
pub(super) struct WriteGroup(Mutex<GroupState>);

#[derive(Default)]
struct GroupState {
    commands: Vec<QueuedCommand>,
    /// Whether a task is scheduled to write the group.
    is_scheduled: bool,
    /// The number of earlier groups that are being written.
    writing: usize,
    /// The entity of the last write, if that write had only one command.
    sole: Option<Arc<[u8]>>,
}

impl GroupState {
    /// Returns whether to write the group without waiting for more commands.
    fn is_complete(&self) -> bool {
        match &self.commands[..] {
            // A single client is sending sequential commands to this entity, so waiting won't help.
            [only] => self.sole.as_ref() == Some(&only.name),
            all => all.len() >= if self.writing == 0 { COMMANDS_ENOUGH } else { COMMANDS_MAX },
        }
    }
}

struct QueuedCommand {
    name: Arc<[u8]>,
    guard: Box<CommandGuard>,
    writes: Batch,
    is_written: Cell<bool>,
    /// Receives `None` after a direct write, or else a future that submits the writes through the log.
    done: oneshot::Sender<Option<Committing>>,
}

/// Clears `is_scheduled` on drop, so that the next command schedules a new task even if this one is dropped with its
/// runtime.
struct Scheduled(Arc<WriteGroup>);

impl Drop for Scheduled {
    fn drop(&mut self) {
        self.0.0.lock().is_scheduled = false;
    }
}

impl Entities {
    /// Returns whether a command's writes may bypass the log.
    pub(super) fn can_bypass_log(&self, guard: &CommandGuard, writes: &Batch) -> bool {
        let is_short = !writes.is_empty() && writes.bytes() <= BYTES_MAX;
        !self.syncs && is_short && !guard.is_contended && guard.bucket.seems_idle()
    }

    /// Writes a command's changes to the entity `name`, and releases its lock. If the write fails, the changes are
    /// [logged](Self::submit_logged), whether or not they reached the store.
    pub(super) fn submit_direct(
        &self,
        name: Arc<[u8]>,
        guard: Box<CommandGuard>,
        writes: Batch,
    ) -> Committing {
        let (done, outcome) = oneshot::channel();
        let mut group = self.group.0.lock();
        group.commands.push(QueuedCommand {
            name,
            guard,
            writes,
            is_written: Cell::new(false),
            done,
        });
        if group.is_complete() {
            self.write_group(group);
        } else if !mem::replace(&mut group.is_scheduled, true) {
            drop(group);
            let (entities, scheduled) = (self.clone(), Scheduled(self.group.clone()));
            spawn(async move {
                // Let other ready tasks add their commands first.
                yield_now().await;
                drop(scheduled);
                entities.write_group(entities.group.0.lock());
            });
        }
        Box::pin(async move {
            match outcome.await.map_err(|_closed| error::lost(Outcome::Unknown))? {
                Some(submit_logged) => submit_logged.await,
                None => Ok(()),
            }
        })
    }

    /// Returns whether the bucket has no write in flight, and this node is still its owner and only replica.
    fn is_idle(&self, guard: &CommandGuard, state: &State) -> bool {
        let (now, commit) = (guard.bucket.now(), state.core.log().commit);
        state.core.commits_by_writing()
            && now.serving() == Some(guard.epoch)
            && !guard.bucket.is_flushed_after(guard.applied)
            && [now.applied, state.head.commit] == [commit; 2]
            // A copy-on-write snapshot needs the writer to save overwritten rows.
            && !self.driver.writer.snapshots.is_running(guard.bucket.id)
    }

    /// Writes the group, and notifies its commands.
    fn write_group(&self, mut group: MutexGuard<'_, GroupState>) {
        let next = Vec::with_capacity(group.commands.len());
        let mut commands = mem::replace(&mut group.commands, next);
        group.sole = if let [only] = &commands[..] { Some(only.name.clone()) } else { None };
        group.writing += 1;
        drop(group);
        // Buckets are always locked in id order. A discarded log and its replacement may both be here.
        commands.sort_by_cached_key(|it| (it.guard.bucket.id, Arc::as_ptr(&it.guard.bucket)));
        self.write_idle_buckets(&commands);
        self.group.0.lock().writing -= 1;
        for QueuedCommand { name, guard, writes, is_written, done } in commands {
            let submit_logged =
                move || -> Committing { Box::pin(self.clone().submit_logged(name, guard, writes)) };
            // The caller may have stopped waiting.
            let _ = done.send((!is_written.get()).then(submit_logged));
        }
    }

    /// Atomically writes the commands whose buckets are idle.
    fn write_idle_buckets(&self, sorted: &[QueuedCommand]) {
        let by_bucket =
            sorted.chunk_by(|one, next| Arc::ptr_eq(&one.guard.bucket, &next.guard.bucket));
        let mut buckets = Vec::with_capacity(sorted.len());
        buckets.extend(by_bucket.filter_map(|same_bucket| {
            let state = same_bucket.first()?.guard.bucket.lock();
            same_bucket
                .iter()
                .all(|it| self.is_idle(&it.guard, &state))
                .then_some((state, same_bucket))
        }));
        let commands = buckets.iter().flat_map(|(_, same_bucket)| *same_bucket);
        let is_written = !buckets.is_empty()
            && self.driver.check_writes().is_ok()
            && commands.clone().all(|it| it.guard.restore.is_none())
            && !self.driver.participation.is_closed()
            && self.driver.rows.try_write(&write_set(commands.clone()));
        if !is_written {
            return;
        }
        self.driver.counters.committed(commands.count());
        self.driver.writer.count_direct_write();
        self.driver.participation.failing.written();
        for (mut state, same_bucket) in buckets {
            same_bucket.iter().for_each(|it| self.wrote(it, &mut state));
        }
    }

    /// Updates the bucket's state after a command's direct write.
    fn wrote(
        &self,
        QueuedCommand { name, guard, writes, is_written, .. }: &QueuedCommand,
        state: &mut State,
    ) {
        is_written.set(true);
        let (position, buckets) = (state.core.wrote(), &self.driver.buckets);
        (state.head.floor, state.head.commit, state.last) = (position, position.seq, position.seq);
        state.usage.trim(&buckets.usage, position.seq);
        state.unlogged.add(position.seq, name);
        for header in writes.ops().iter().filter(|op| *op.clustering() == header::CLUSTERING) {
            buckets.headers.keep(name, header.value());
        }
        guard.counts.apply();
        guard.bucket.progress.update(|progress| progress.applied = position.seq);
        self.watches.changed(name);
        self.driver.notifier.committed(name);
        if let Some(session) = &guard.session {
            view::advance(session, guard.bucket.id, position.seq);
        }
    }
}

/// Combines the commands' writes into one batch.
fn write_set<'a>(mut commands: impl Iterator<Item = &'a QueuedCommand> + Clone) -> WriteSet {
    let rows = commands.clone().map(|it| it.writes.len()).sum();
    let bytes =
        commands.clone().map(|it| it.writes.bytes() + it.writes.len() * (it.name.len() + 16));
    let mut all = WriteSet::with_capacity(rows, bytes.sum());
    for QueuedCommand { name, guard, writes, .. } in commands.clone() {
        let generation = guard.bucket.now().generation;
        for op in writes.ops() {
            rows::write(&mut all, guard.bucket.id, generation, name, op.clustering(), op.value());
        }
    }
    if commands.all(|it| it.writes.makes_room()) { all.making_room() } else { all }
}
