//! One bucket's log at this node: its core, and what is on its way around it.

mod checkpoint;
mod overlay;
mod unlogged;
mod usage;

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use kvs_core::Outcome;
use tokio::sync::{Notify, oneshot};
use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64;

use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::log::core::{Core, Voters};
use crate::log::disk::Changes;
use crate::log::disk::format::Head;
use crate::log::disk::writes::Writes;
use crate::log::entry::{Epoch, Position};
use crate::watch_cell::WatchCell;

pub(crate) use checkpoint::Checkpoint;
pub(crate) use overlay::Overlay;
pub(crate) use unlogged::Unlogged;
pub use usage::HELD_BYTES_MAX;
pub(crate) use usage::{HeldByAll, HeldByOne};

/// A bucket that has been used since the node started.
pub(crate) struct BucketLog {
    pub(crate) id: Bucket,
    state: Mutex<State>,
    pub(crate) progress: WatchCell<Progress>,
    /// Whether the core serves, and is a majority by itself. Commands ask without the lock, which a write to disk may hold.
    is_majority: AtomicBool,
    /// Whether the core [commits by writing](Core::commits_by_writing), for the same.
    is_at_rest: AtomicBool,
    /// The hash of the last entity whose turn a command found taken.
    contended: AtomicU64,
    /// Commands that wait here for their turn or their outcome.
    pub(crate) commands: AtomicUsize,
    /// Who was asked last whether it owns the bucket, when, and what it said.
    pub(crate) said: tokio::sync::Mutex<Option<(NodeId, Instant, bool)>>,
    /// Ends a long pause between ticks.
    pub(crate) wake: Notify,
}

/// What others wait for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Progress {
    pub(crate) role: Role,
    /// The last changes of the core that are on disk.
    pub(crate) persisted: u64,
    /// The last entry that is among the rows on disk.
    pub(crate) applied: u64,
    /// The generation of the rows.
    pub(crate) generation: u8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// Somebody else owns it, or nobody.
    Replica {
        /// Under this epoch this node was last refused.
        refused_by: Option<Epoch>,
    },
    /// A take-over has begun.
    Trying,
    /// This node owns it. Its rows are up to date once the entry `ready` is among them.
    Serving { epoch: Epoch, ready: u64 },
    /// A write of it failed: what is on disk has to be read again.
    Dead,
}

/// Behind the lock.
pub(crate) struct State {
    pub(crate) core: Core<Writes>,
    pub(crate) voters: Voters,
    /// As it is on disk once everything issued is.
    pub(crate) head: Head,
    /// The last entry that is on disk then.
    pub(crate) last: u64,
    /// Entries that aren't committed, with what they are to write.
    pub(crate) pending: VecDeque<(u64, Option<Writes>)>,
    pub(crate) overlay: Overlay,
    /// What was noted last of whether something may have been lost.
    pub(crate) is_in_doubt: bool,
    pub(crate) checkpoint: Checkpoint,
    /// While it takes part in a transaction with other buckets: what is to be written together with them.
    pub(crate) aside: Option<Vec<Changes>>,
    /// The last changes of the core that were issued.
    pub(crate) issued: u64,
    pub(crate) next_ticket: u64,
    pub(crate) waiting: BTreeMap<u64, Waiting>,
    /// Bytes of the writes that are waited for.
    pub(crate) bytes: usize,
    pub(crate) held: HeldByOne,
    /// The last floor that this node, as the owner, made sure to send to all replicas.
    pub(crate) announced_floor: u64,
    pub(crate) unlogged: Unlogged,
    /// Who was asked something and has not answered yet, and when.
    pub(crate) asked: BTreeMap<NodeId, Instant>,
    /// A task ticks.
    pub(crate) ticking: bool,
    /// It is in a long pause.
    pub(crate) is_resting: bool,
    /// Who can own the bucket, when this node can't, as long as no other one has tried since.
    pub(crate) holder: Option<NodeId>,
    /// When this node took it from an owner that was slow.
    pub(crate) taken: Option<Instant>,
}

/// Somebody waits for an outcome.
pub(crate) struct Waiting {
    pub(crate) answer: oneshot::Sender<Result<Answer, Outcome>>,
    pub(crate) bytes: usize,
    pub(crate) since: Instant,
}

/// What came of a ticket.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Answer {
    /// It is committed here.
    Done(Position),
    /// What was read may be answered.
    Confirmed,
}

impl Progress {
    /// Under which epoch this node owns the bucket, if it does and its rows are up to date.
    pub(crate) fn serving(&self) -> Option<Epoch> {
        match self.role {
            Role::Serving { epoch, ready } if self.applied >= ready => Some(epoch),
            _ => None,
        }
    }
}

impl BucketLog {
    pub(crate) fn new(id: Bucket, core: Core<Writes>, voters: Voters, head: Head) -> Self {
        let log = core.log();
        let pending = log.entries_from(head.commit.saturating_add(1));
        let pending = pending.map(|it| (it.position.seq, it.payload.clone())).collect();
        let last = log.tail().seq;
        let state = State {
            core,
            voters,
            head,
            last,
            pending,
            overlay: Overlay::default(),
            is_in_doubt: head.doubt.is_some(),
            checkpoint: Checkpoint::default(),
            aside: None,
            issued: 0,
            next_ticket: 1,
            waiting: BTreeMap::new(),
            bytes: 0,
            held: HeldByOne::default(),
            announced_floor: 0,
            unlogged: Unlogged::default(),
            asked: BTreeMap::new(),
            ticking: false,
            is_resting: false,
            holder: None,
            taken: None,
        };
        let progress = Progress {
            role: Role::Replica { refused_by: None },
            persisted: 0,
            applied: head.commit,
            generation: head.generation,
        };
        Self {
            id,
            state: Mutex::new(state),
            progress: WatchCell::new(progress),
            is_majority: AtomicBool::new(false),
            is_at_rest: AtomicBool::new(false),
            contended: AtomicU64::new(0),
            commands: AtomicUsize::new(0),
            said: tokio::sync::Mutex::default(),
            wake: Notify::new(),
        }
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn now(&self) -> Progress {
        self.progress.get()
    }

    pub(crate) fn is_dead(&self) -> bool {
        self.now().role == Role::Dead
    }

    /// Whether this node owns the bucket, and nobody else votes on it.
    pub(crate) fn serves_alone(&self) -> bool {
        self.is_majority.load(Ordering::SeqCst) && matches!(self.now().role, Role::Serving { .. })
    }

    /// Whether writes can go past the log, as far as that is known without the lock.
    pub(crate) fn seems_at_rest(&self) -> bool {
        self.is_at_rest.load(Ordering::Relaxed)
    }

    /// Notes that a command has found the turn of `entity` taken, and tells whether the last one here that did so was of the
    /// same entity. Once may be chance.
    pub(crate) fn contend(&self, entity: &[u8]) -> bool {
        let entity = xxh3_64(entity);
        self.contended.swap(entity, Ordering::Relaxed) == entity
    }

    /// To be called after each event of the core, before anything is done that it asks for.
    pub(crate) fn stepped(&self, state: &State) {
        self.is_majority.store(state.core.confirms_alone(0), Ordering::SeqCst);
        self.is_at_rest.store(state.core.commits_by_writing(), Ordering::Relaxed);
    }

    pub(crate) fn set_role(&self, role: Role) {
        self.progress.update(|progress| progress.role = role);
    }
}

impl State {
    /// Names an outcome to wait for.
    pub(crate) fn wait(
        &mut self,
        bytes: usize,
    ) -> (u64, oneshot::Receiver<Result<Answer, Outcome>>) {
        let ticket = self.next_ticket;
        self.next_ticket += 1;
        let (answer, outcome) = oneshot::channel();
        self.bytes += bytes;
        self.waiting.insert(ticket, Waiting { answer, bytes, since: Instant::now() });
        (ticket, outcome)
    }

    pub(crate) fn answer(&mut self, ticket: u64, answer: Result<Answer, Outcome>) {
        let Some(waiting) = self.waiting.remove(&ticket) else { return };
        self.bytes = self.bytes.saturating_sub(waiting.bytes);
        // Who no longer waits needs no answer.
        let _ = waiting.answer.send(answer);
    }

    /// How long the oldest command or read has been waiting for a majority.
    pub(crate) fn longest_wait(&self) -> Duration {
        self.waiting.values().next().map_or(Duration::ZERO, |oldest| oldest.since.elapsed())
    }

    /// The outcome of everything that is waited for can't be known.
    pub(crate) fn lose_all(&mut self) {
        while let Some((ticket, _)) = self.waiting.first_key_value() {
            let ticket = *ticket;
            self.answer(ticket, Err(Outcome::Unknown));
        }
        self.overlay.clear();
    }

    /// Lays over the rows what isn't among them yet, from the log.
    pub(crate) fn fill_overlay(&mut self) -> kvs_core::Result<()> {
        self.overlay.clear();
        for (seq, writes) in &self.pending {
            if let Some(writes) = writes {
                self.overlay.add(*seq, writes)?;
            }
        }
        Ok(())
    }
}
