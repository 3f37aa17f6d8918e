//! The in-memory state of one bucket's log: its state machine, and its in-flight writes and requests.

mod checkpoint;
mod counts;
mod intents;
mod mirror;
mod open_batch;
mod overlay;
mod retained;
mod spare;
mod ticket;
mod timer;
mod unlogged;
mod usage;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use kvs_core::Outcome;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::log::core::{Core, Voters};
use crate::log::disk::Changes;
use crate::log::disk::format::Head;
use crate::log::disk::writes::Writes;
use crate::log::entry::Epoch;
use crate::watch_cell::WatchCell;
use counts::OwnerCounts;

pub(crate) use checkpoint::Checkpoint;
pub(crate) use intents::IntentTable;
pub(crate) use mirror::Mirror;
pub(crate) use open_batch::OpenBatch;
pub(crate) use overlay::Overlay;
pub(crate) use retained::{Retained, Segments};
pub(crate) use spare::Spare;
pub(crate) use ticket::{Completion, Ticket};
pub(crate) use timer::Timer;
pub(crate) use unlogged::Unlogged;
pub use usage::HELD_BYTES_MAX;
pub(crate) use usage::{LogUsage, NodeUsage};

/// The log of a bucket that has been used since the node started.
pub(crate) struct BucketLog {
    pub(crate) id: Bucket,
    state: Mutex<State>,
    /// A lock-free copy of whether the role is [`Role::Dead`].
    is_dead: AtomicBool,
    pub(crate) progress: WatchCell<Progress>,
    /// Whether this node is the serving owner and a majority on its own. Commands read it without the lock, which a
    /// disk write may hold.
    is_majority: AtomicBool,
    counts: OwnerCounts,
    /// The number of commands that are waiting for a lock or an outcome.
    pub(crate) commands: AtomicUsize,
    /// Each open transaction holds a clone.
    pub(crate) transactions: Arc<()>,
    /// So does each flush that waits for intents.
    pub(crate) flushes: Arc<()>,
    /// The counter of the epoch in which the bucket has no intent and no uncommitted finish, or 0. It spares commands the lock.
    pub(crate) no_intents_in: AtomicU64,
    /// Wakes the commands that wait for an intent.
    pub(crate) finished: Notify,
    /// The last ownership probe: the node that was asked, the highest epoch then seen, the time, and the reply.
    pub(crate) last_probe: tokio::sync::Mutex<Option<(NodeId, Epoch, Instant, bool)>>,
}

/// The state changes that other tasks wait for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Progress {
    pub(crate) role: Role,
    /// The number of the core's last change that is on disk.
    pub(crate) persisted: u64,
    /// The last entry that is applied to the stored rows.
    pub(crate) applied: u64,
    /// The generation of the rows.
    pub(crate) generation: u8,
    /// Whether new commands have to wait, because this node is handing the bucket over.
    pub(crate) is_draining: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// Another node owns the bucket, or none does.
    Replica {
        /// The epoch that last rejected this node.
        refused_by: Option<Epoch>,
    },
    /// A take-over is in progress.
    Trying,
    /// This node owns the bucket. Its rows are up to date once the entry `ready` is applied.
    Serving { epoch: Epoch, ready: u64 },
    /// A disk write failed, so the log must be reloaded.
    Dead,
}

/// The state that the bucket's lock protects.
pub(crate) struct State {
    pub(crate) core: Core<Writes>,
    pub(crate) voters: Voters,
    /// The head as it will be on disk once all issued changes are written.
    pub(crate) head: Head,
    /// The last entry on disk at that point.
    pub(crate) last: u64,
    /// The uncommitted entries and their writes.
    pub(crate) pending: VecDeque<(u64, Option<Writes>)>,
    pub(crate) overlay: Overlay,
    /// Exists while this replica serves local reads.
    pub(crate) mirror: Option<Box<Mirror>>,
    /// The commands that follow the last entry. **Invariant:** this node is the serving owner in the batch's epoch.
    pub(crate) batch: Option<OpenBatch>,
    pub(crate) intents: IntentTable,
    /// Whether the bucket was last recorded as being in doubt.
    pub(crate) is_in_doubt: bool,
    pub(crate) checkpoint: Checkpoint,
    /// During a cross-bucket transaction, collects the changes that must share a write with those of the other buckets.
    pub(crate) deferred: Option<Vec<Changes>>,
    /// The number of the core's last change that was passed to the writer.
    pub(crate) issued: u64,
    pub(crate) next_ticket: u64,
    pub(crate) waiting: BTreeMap<u64, Waiting>,
    /// The total size of the writes that are waiting for an outcome.
    pub(crate) bytes: usize,
    pub(crate) usage: LogUsage,
    pub(crate) retained: Retained,
    pub(crate) spare: Spare,
    /// When this node last got entries from an owner.
    pub(crate) appended: Option<Instant>,
    /// The last floor that this node, as the owner, announced to all replicas.
    pub(crate) announced_floor: u64,
    pub(crate) unlogged: Unlogged,
    /// The nodes with an outstanding request, and when it was sent.
    pub(crate) asked: BTreeMap<NodeId, Instant>,
    /// The highest first page of a snapshot that the writer was asked to start.
    pub(crate) newest_transfer: u64,
    /// The usual round trip of the replicas that were last asked to confirm a read.
    pub(crate) round_trip: Duration,
    /// Set while the node's sweep visits the bucket.
    pub(crate) timer: Option<Timer>,
    /// The replica to defer to while this node is too far behind to own the bucket, or is handing it over. Cleared when
    /// another node tries to take over.
    pub(crate) holder: Option<NodeId>,
    /// When this node took the bucket from a slow owner.
    pub(crate) taken: Option<Instant>,
}

/// A ticket without an outcome.
pub(crate) struct Waiting {
    ticket: Arc<Ticket>,
    /// The number of commands that write, and the size of their writes.
    commands: usize,
    bytes: usize,
    since: Instant,
}

impl Progress {
    /// Returns the epoch if this node owns the bucket and its rows are up to date.
    pub(crate) fn serving(&self) -> Option<Epoch> {
        match self.role {
            Role::Serving { epoch, ready } if self.applied >= ready => Some(epoch),
            _ => None,
        }
    }

    /// Like [`serving`](Self::serving), if new commands may start.
    pub(crate) fn accepting(&self) -> Option<Epoch> {
        self.serving().filter(|_| !self.is_draining)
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
            mirror: None,
            batch: None,
            intents: IntentTable::default(),
            is_in_doubt: head.doubt.is_some(),
            checkpoint: Checkpoint::default(),
            deferred: None,
            issued: 0,
            next_ticket: 1,
            waiting: BTreeMap::new(),
            bytes: 0,
            usage: LogUsage::default(),
            retained: Retained::default(),
            spare: Spare::Staged(0),
            appended: None,
            announced_floor: 0,
            unlogged: Unlogged::default(),
            asked: BTreeMap::new(),
            newest_transfer: 0,
            round_trip: Duration::ZERO,
            timer: None,
            holder: None,
            taken: None,
        };
        let progress = Progress {
            role: Role::Replica { refused_by: None },
            persisted: 0,
            applied: head.commit,
            generation: head.generation,
            is_draining: false,
        };
        Self {
            id,
            state: Mutex::new(state),
            is_dead: AtomicBool::new(false),
            progress: WatchCell::new(progress),
            is_majority: AtomicBool::new(false),
            counts: OwnerCounts::default(),
            commands: AtomicUsize::new(0),
            transactions: Arc::default(),
            flushes: Arc::default(),
            no_intents_in: AtomicU64::new(0),
            finished: Notify::new(),
            last_probe: tokio::sync::Mutex::default(),
        }
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    pub(crate) fn now(&self) -> Progress {
        self.progress.get()
    }

    pub(crate) fn has_transactions(&self) -> bool {
        Arc::strong_count(&self.transactions) > 1
    }

    pub(crate) fn has_waiting_flush(&self) -> bool {
        Arc::strong_count(&self.flushes) > 1
    }

    pub(crate) fn is_dead(&self) -> bool {
        self.is_dead.load(Ordering::SeqCst)
    }

    /// Returns whether this node owns the bucket and is its only voter.
    pub(crate) fn serves_alone(&self) -> bool {
        self.is_majority.load(Ordering::SeqCst) && matches!(self.now().role, Role::Serving { .. })
    }

    /// Updates the lock-free flag. Call it after each event, before executing the core's actions.
    pub(crate) fn stepped(&self, state: &State) {
        self.is_majority.store(state.core.confirms_alone(0), Ordering::SeqCst);
    }

    pub(crate) fn set_role(&self, role: Role) {
        self.progress.update(|progress| {
            progress.role = role;
            self.is_dead.store(role == Role::Dead, Ordering::SeqCst);
        });
        self.counts.clear();
    }
}

impl State {
    /// Allocates a ticket for a read, or for a command that writes `bytes`. Returns it with its number.
    pub(crate) fn wait(&mut self, bytes: usize) -> (u64, Arc<Ticket>) {
        let (number, ticket) = (self.next_ticket, Arc::<Ticket>::default());
        self.next_ticket += 1;
        self.bytes += bytes;
        let (commands, since) = (usize::from(bytes > 0), Instant::now());
        self.waiting.insert(number, Waiting { ticket: ticket.clone(), commands, bytes, since });
        (number, ticket)
    }

    /// Adds a command that writes `bytes` to a ticket.
    fn add_command(&mut self, number: u64, bytes: usize) {
        let Some(waiting) = self.waiting.get_mut(&number) else { return };
        waiting.commands += 1;
        waiting.bytes += bytes;
        self.bytes += bytes;
    }

    /// Resolves a ticket, and returns the number of its commands that write.
    pub(crate) fn answer(&mut self, number: u64, outcome: Result<Completion, Outcome>) -> usize {
        let Some(waiting) = self.waiting.remove(&number) else { return 0 };
        self.bytes = self.bytes.saturating_sub(waiting.bytes);
        waiting.ticket.resolve(outcome);
        waiting.commands
    }

    /// Returns how long the oldest command or read has been waiting for a majority.
    pub(crate) fn longest_wait(&self) -> Duration {
        self.waiting.values().next().map_or(Duration::ZERO, |oldest| oldest.since.elapsed())
    }

    /// Fails all waiting callers. The outcome of those that were submitted is unknown.
    pub(crate) fn lose_all(&mut self) {
        self.drop_batch();
        while let Some((ticket, _)) = self.waiting.first_key_value() {
            let ticket = *ticket;
            self.answer(ticket, Err(Outcome::Unknown));
        }
        self.overlay.clear();
    }

    /// Rebuilds the overlay from the uncommitted entries.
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
