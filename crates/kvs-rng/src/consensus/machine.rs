//! The Raft state machine, whose state is the layout.
//!
//! ```text
//! Meta "consensus/state"   → version, last entry applied, membership, layout
//! Meta "consensus/newest"  → version, a newer layout that another node has told of
//! ```
//!
//! The layout is small and rarely changes, so the whole state is written and synced whenever entries are applied. A
//! snapshot is simply the encoded state.

use futures_util::{Stream, TryStreamExt};
use kvs_core::Store;
use kvs_core::store::StoredRows;
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend, RaftSnapshotBuilder};
use serde::{Deserialize, Serialize};

use super::config::{
    Decision, Entry, LogId, Proposal, Snapshot, SnapshotMeta, StorageError, StoredMembership, Types,
};
use super::disk::Disk;
use super::error::ConsensusError;
use super::format::{self, FormatError};
use super::log::{self, LogStore};
use super::published::Published;
use crate::layout::Layout;

const STATE: &[u8] = b"consensus/state";
const NEWEST: &[u8] = b"consensus/newest";

/// The state after the entries applied so far.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct State {
    pub(crate) applied: Option<LogId>,
    pub(crate) membership: StoredMembership,
    pub(crate) layout: Option<Layout>,
}

impl State {
    /// Loads the stored state, or an empty one if there is none.
    pub(crate) async fn load(raw: &StoredRows) -> Result<Self, StorageError> {
        let state = log::read(raw, "layout state", STATE).await;
        state.map(Option::unwrap_or_default)
    }

    /// Stores the state.
    pub(super) async fn save(&self, disk: &Disk) -> Result<(), StorageError> {
        log::write(disk, "layout state", STATE, self).await
    }

    /// Decodes a snapshot.
    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, FormatError> {
        format::decode("layout snapshot", bytes)
    }

    /// Applies one entry. The result is deterministic across nodes.
    pub(super) fn apply(&mut self, entry: Entry) -> Decision {
        self.applied = Some(entry.log_id);
        match entry.payload {
            EntryPayload::Blank => Decision::Nothing,
            EntryPayload::Membership(membership) => {
                self.membership = StoredMembership::new(Some(entry.log_id), membership);
                Decision::Nothing
            }
            EntryPayload::Normal(proposal) => self.decide(proposal),
        }
    }

    fn decide(&mut self, proposal: Proposal) -> Decision {
        let next = proposal.next;
        let fits = match &self.layout {
            None => proposal.base.is_none(),
            Some(layout) => {
                proposal.base == Some(layout.version())
                    && next.cluster() == layout.cluster()
                    && next.version() > layout.version()
            }
        };
        if !fits {
            return Decision::Stale;
        }
        self.layout = Some(*next);
        Decision::Applied
    }

    fn snapshot(&self) -> Result<Snapshot, StorageError> {
        let bytes = format::encode("layout snapshot", self).map_err(StorageError::other)?;
        let meta =
            SnapshotMeta { last_log_id: self.applied, last_membership: self.membership.clone() };
        Ok(Snapshot { meta, snapshot: bytes })
    }
}

/// Returns the layout that the store's node starts with, or `None` if it has none yet.
///
/// # Errors
/// The store failed or is corrupt.
pub async fn held_layout(store: &Store) -> Result<Option<Layout>, ConsensusError> {
    let raw = store.raw();
    let held = State::load(&raw).await.map_err(ConsensusError::stopped)?.layout;
    Ok(newer(held, newest(&raw).await.map_err(ConsensusError::stopped)?))
}

/// Stores a layout that was fetched from another node.
pub(crate) async fn keep_newest(disk: &Disk, layout: &Layout) -> Result<(), StorageError> {
    log::write(disk, "newest layout", NEWEST, layout).await
}

pub(super) async fn newest(raw: &StoredRows) -> Result<Option<Layout>, StorageError> {
    log::read(raw, "newest layout", NEWEST).await
}

/// Returns the newer of two layouts of one cluster.
pub(super) fn newer(held: Option<Layout>, told: Option<Layout>) -> Option<Layout> {
    match (held, told) {
        (Some(held), Some(told))
            if told.cluster() == held.cluster() && told.version() > held.version() =>
        {
            Some(told)
        }
        (held, _) => held,
    }
}

/// Applies entries and persists the result.
pub(crate) struct Machine {
    disk: Disk,
    state: State,
    published: Published,
}

impl Machine {
    /// Loads the state from `disk` and publishes its layout.
    pub(crate) async fn open(disk: &Disk, published: Published) -> Result<Self, StorageError> {
        let state = State::load(disk.raw()).await?;
        if let Some(layout) = &state.layout {
            published.agree(layout);
            if let Some(newest) = newest(disk.raw()).await? {
                published.show(&newest);
            }
        }
        Ok(Self { disk: disk.clone(), state, published })
    }

    /// Fails if `log` lacks entries that this state needs. Releases up to 0.1.2 could purge those before they had stored a snapshot.
    pub(crate) async fn check_log(&self, log: &LogStore) -> Result<(), ConsensusError> {
        let purged = log.state().await.map_err(ConsensusError::stopped)?.last_purged_log_id;
        if purged.map(|it| it.index) <= self.state.applied.map(|it| it.index) {
            return Ok(());
        }
        Err(ConsensusError::stopped(
            "an earlier release crashed while it stored a snapshot of the layout; replace this node",
        ))
    }

    /// Persists `state`, then makes it current.
    async fn keep(&mut self, state: State) -> Result<(), StorageError> {
        state.save(&self.disk).await?;
        self.state = state;
        if let Some(layout) = &self.state.layout {
            self.published.agree(layout);
        }
        Ok(())
    }
}

impl RaftStateMachine<Types> for Machine {
    type SnapshotData = Vec<u8>;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), StorageError> {
        Ok((self.state.applied, self.state.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> Result<(), StorageError>
    where
        S: Stream<Item = Result<EntryResponder<Types>, StorageError>> + Unpin + OptionalSend,
    {
        let (mut state, mut replies) = (self.state.clone(), Vec::new());
        while let Some((entry, responder)) = entries.try_next().await? {
            let decision = state.apply(entry);
            replies.extend(responder.map(|responder| (responder, decision)));
        }
        // A proposer must find its layout stored and published.
        self.keep(state).await?;
        replies.into_iter().for_each(|(responder, decision)| responder.send(decision));
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        Builder(self.state.clone())
    }

    async fn install_snapshot(
        &mut self,
        _meta: &SnapshotMeta,
        snapshot: Vec<u8>,
    ) -> Result<(), StorageError> {
        let state = State::decode(&snapshot).map_err(StorageError::other)?;
        self.keep(state).await
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, StorageError> {
        self.state.applied.map(|_| self.state.snapshot()).transpose()
    }
}

/// Builds a snapshot from a copy of the state.
pub(crate) struct Builder(State);

impl RaftSnapshotBuilder<Types> for Builder {
    type SnapshotData = Vec<u8>;

    async fn build_snapshot(&mut self) -> Result<Snapshot, StorageError> {
        self.0.snapshot()
    }
}
