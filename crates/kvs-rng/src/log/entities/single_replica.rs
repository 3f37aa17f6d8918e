//! Commands of buckets that have no other replica.
//!
//! Nobody else gets their entries, and what is on this disk is committed. So their writes go among the rows without an
//! entry, those of many commands in one write. That goes as long as nothing else of a bucket is on its way to the disk,
//! and the store has neither to sync nor to wait. Else a command is appended to the log, as all others are.
//!
//! Here a command keeps its turn until it is written, so those of one entity can't share a write. In the log they can: an
//! entity goes there when commands queue up for it.

use std::cell::Cell;
use std::mem;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use kvs_core::engine::WriteSet;
use kvs_core::entity::header;
use kvs_core::env::spawn;
use kvs_core::{Batch, Outcome};
use tokio::sync::oneshot;
use tokio::task::yield_now;

use super::{Committing, Entities, Hold, view};
use crate::log::bucket::State;
use crate::log::disk::rows;
use crate::log::error;

/// So many commands don't wait for more, unless others are being written: the thread would only wait for these.
const COMMANDS_ENOUGH: usize = 32;
/// So many don't wait in any case: others want their buckets.
const COMMANDS_MAX: usize = 96;
/// Longer writes would hold up the others, and have limits that the log knows.
const BYTES_MAX: usize = 16 << 10;

/// Commands whose writes go to the disk next.
#[derive(Default)]
pub(super) struct Group(Mutex<Gathered>);

#[derive(Default)]
struct Gathered {
    commands: Vec<Waiting>,
    /// Whether a task is about to write them.
    is_scheduled: bool,
    /// How many groups before them are being written.
    writing: usize,
    /// The entity that the last write was for, if that had no other command.
    sole: Option<Arc<[u8]>>,
}

impl Gathered {
    /// Whether the commands are written without waiting for others.
    fn is_complete(&self) -> bool {
        match &self.commands[..] {
            // Somebody sends one command after the other to this entity, and nobody came the last time.
            [only] => self.sole.as_ref() == Some(&only.name),
            all => all.len() >= if self.writing == 0 { COMMANDS_ENOUGH } else { COMMANDS_MAX },
        }
    }
}

struct Waiting {
    name: Arc<[u8]>,
    hold: Box<Hold>,
    writes: Batch,
    is_written: Cell<bool>,
    /// Gets what takes the writes through the log, if they were not written.
    done: oneshot::Sender<Option<Committing>>,
}

impl Group {
    fn lock(&self) -> MutexGuard<'_, Gathered> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The task that is about to write the group. If it ends with its runtime, the next command has another one come.
struct Scheduled(Arc<Group>);

impl Drop for Scheduled {
    fn drop(&mut self) {
        self.0.lock().is_scheduled = false;
    }
}

impl Entities {
    /// Whether what a command wants written may go past the log.
    pub(super) fn writes_alone(&self, hold: &Hold, writes: &Batch) -> bool {
        let is_short = !writes.is_empty() && writes.bytes() <= BYTES_MAX;
        !self.syncs && is_short && !hold.is_contended && hold.bucket.seems_at_rest()
    }

    /// Writes what a command wants written to the entity `name`, and ends its turn. If that fails, the writes are
    /// [logged](Self::logged), whether they are there by now or not.
    pub(super) fn write_alone(
        &self,
        name: Arc<[u8]>,
        hold: Box<Hold>,
        writes: Batch,
    ) -> Committing {
        let (done, outcome) = oneshot::channel();
        let mut group = self.group.lock();
        group.commands.push(Waiting { name, hold, writes, is_written: Cell::new(false), done });
        if group.is_complete() {
            self.write_group(group);
        } else if !mem::replace(&mut group.is_scheduled, true) {
            drop(group);
            let (entities, scheduled) = (self.clone(), Scheduled(self.group.clone()));
            spawn(async move {
                // Who is about to add something does so first.
                yield_now().await;
                drop(scheduled);
                entities.write_group(entities.group.lock());
            });
        }
        Box::pin(async move {
            match outcome.await.map_err(|_closed| error::lost(Outcome::Unknown))? {
                Some(logged) => logged.await,
                None => Ok(()),
            }
        })
    }

    /// Whether nothing of a bucket is on its way, and its only owner and replica is who holds it here.
    fn is_at_rest(&self, hold: &Hold, state: &State) -> bool {
        let (now, commit) = (hold.bucket.now(), state.core.log().commit);
        state.core.commits_by_writing()
            && now.serving() == Some(hold.epoch)
            && !hold.bucket.is_flushed_after(hold.applied)
            && [now.applied, state.head.commit] == [commit; 2]
            // Who reads the rows as of one moment has the writer keep what is replaced.
            && !self.driver.writer.snapshots.is_running(hold.bucket.id)
    }

    /// Writes what the commands of the group want written, and tells them.
    fn write_group(&self, mut group: MutexGuard<'_, Gathered>) {
        let room = Vec::with_capacity(group.commands.len());
        let mut commands = mem::replace(&mut group.commands, room);
        group.sole = if let [only] = &commands[..] { Some(only.name.clone()) } else { None };
        group.writing += 1;
        drop(group);
        // As everywhere, buckets are locked in the order of their numbers. One that was given up may be here beside the
        // one in its place.
        commands.sort_by_cached_key(|it| (it.hold.bucket.id, Arc::as_ptr(&it.hold.bucket)));
        self.write_at_rest(&commands);
        self.group.lock().writing -= 1;
        for Waiting { name, hold, writes, is_written, done } in commands {
            let logged =
                move || -> Committing { Box::pin(self.clone().logged(name, hold, writes)) };
            // Who no longer waits needs no answer.
            let _ = done.send((!is_written.get()).then(logged));
        }
    }

    /// Writes for those of the commands whose buckets are at rest, for all or for none.
    fn write_at_rest(&self, sorted: &[Waiting]) {
        let by_bucket =
            sorted.chunk_by(|one, next| Arc::ptr_eq(&one.hold.bucket, &next.hold.bucket));
        let mut buckets = Vec::with_capacity(sorted.len());
        buckets.extend(by_bucket.filter_map(|its| {
            let state = its.first()?.hold.bucket.lock();
            its.iter().all(|it| self.is_at_rest(&it.hold, &state)).then_some((state, its))
        }));
        let commands = buckets.iter().flat_map(|(_, its)| *its);
        let is_written = !buckets.is_empty()
            && self.driver.check_writes().is_ok()
            && !self.driver.participation.is_closed()
            && self.driver.rows.try_write(&write_set(commands.clone()));
        if !is_written {
            return;
        }
        self.driver.counters.committed(commands.count());
        self.driver.writer.wrote_beside();
        self.driver.participation.failing.written();
        for (mut state, its) in buckets {
            its.iter().for_each(|it| self.wrote(it, &mut state));
        }
    }

    /// What a command wanted written is among the rows.
    fn wrote(&self, Waiting { name, hold, writes, is_written, .. }: &Waiting, state: &mut State) {
        is_written.set(true);
        let (position, buckets) = (state.core.wrote(), &self.driver.buckets);
        (state.head.floor, state.head.commit, state.last) = (position, position.seq, position.seq);
        state.held.trim(&buckets.held, position.seq);
        state.unlogged.add(position.seq, name);
        for header in writes.ops().iter().filter(|op| *op.clustering() == header::CLUSTERING) {
            buckets.headers.keep(name, header.value());
        }
        hold.bucket.progress.update(|progress| progress.applied = position.seq);
        self.watches.changed(name);
        self.driver.notifier.committed(name);
        if let Some(session) = &hold.session {
            view::advance(session, hold.bucket.id, position.seq);
        }
    }
}

/// What the commands want written, in one.
fn write_set<'a>(mut commands: impl Iterator<Item = &'a Waiting> + Clone) -> WriteSet {
    let rows = commands.clone().map(|it| it.writes.len()).sum();
    let bytes =
        commands.clone().map(|it| it.writes.bytes() + it.writes.len() * (it.name.len() + 16));
    let mut all = WriteSet::with_capacity(rows, bytes.sum());
    for Waiting { name, hold, writes, .. } in commands.clone() {
        let generation = hold.bucket.now().generation;
        for op in writes.ops() {
            rows::write(&mut all, hold.bucket.id, generation, name, op.clustering(), op.value());
        }
    }
    if commands.all(|it| it.writes.makes_room()) { all.making_room() } else { all }
}
