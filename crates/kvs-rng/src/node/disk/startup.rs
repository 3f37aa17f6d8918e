//! Prepares a store that may have lost writes, before the node uses it.
//!
//! The node's identity, write counter, votes and layout are vital rows, which the store keeps twice. After a loss, the node restores
//! them from the second copy, so it never contradicts what it has told other nodes. Records and entities are put in doubt when they
//! are opened. Without an intact second copy, the node can't prove its votes, and refuses to start.

use std::path::Path;
use std::time::Duration;

use kvs_core::internal::disk::{Loss, Spans, VitalCopy};
use kvs_core::{RowKind, Store};
use tokio::time::sleep;

use super::repair::{self, INSTALL_PAUSE};
use crate::consensus;
use crate::layout::Layout;
use crate::log::Logs;
use crate::node::identity::{self, Identity};
use crate::node::{NodeError, checkpoints, idle_sync};
use crate::replica::Replica;

/// How often one start may [`rebuild`] the store. A bad disk can damage the new store too.
pub(in crate::node) const REBUILDS_MAX: usize = 5;
/// How often one start may try again to bind its sockets after a rebuild.
pub(in crate::node) const REBINDS_MAX: usize = 20;
/// The pause before each of those attempts.
pub(in crate::node) const REBIND_PAUSE: Duration = Duration::from_millis(250);

/// Returns whether the ring keeps more than one copy of its data.
pub(super) fn has_replicas(layout: &Layout) -> bool {
    layout.quorum().n > 1 && layout.members().len() > 1
}

/// Returns whether the data directory of a stopped node belongs to a ring with other replicas. It doesn't open the store.
#[doc(hidden)]
pub async fn is_replicated(dir: &Path) -> bool {
    let Some(copy) = VitalCopy::read(dir) else { return false };
    let Ok(store) = copy.to_store().await else { return false };
    layout_in(&store).await.is_some_and(|layout| has_replicas(&layout))
}

async fn layout_in(store: &Store) -> Option<Layout> {
    consensus::held_layout(store).await.ok().flatten()
}

fn vital_rows() -> Spans {
    let mut spans = Spans::of_kinds(&[RowKind::Meta]);
    spans.add(&consensus::stored_entries());
    spans
}

/// Makes the node's own state trustworthy, and has the store keep a second copy of it. It writes only after a loss or damage.
pub(in crate::node) async fn open(store: &Store) -> Result<(), NodeError> {
    let (disk, loss) = (store.disk(), store.disk().loss());
    let trust_engine = async || disk.keep_vital(vital_rows(), None, Spans::default()).await;
    if loss == Loss::None && !disk.needs_restore().await {
        match trust_engine().await {
            Err(error) if error.is_damage() => {}
            trusted => return Ok(trusted?),
        }
    }
    let older = layout_in(store).await;
    let (copy, layout) = current_copy(store).await.unzip();
    let layout = layout.flatten();
    if loss >= Loss::Tail && layout.as_ref().or(older.as_ref()).is_some_and(|it| !has_replicas(it))
    {
        return Err(NodeError::LostAlone);
    }
    match copy {
        None if loss >= Loss::Tail => return Err(NodeError::LostIdentity),
        None => trust_engine().await?,
        copy => {
            let outdated = layout.map(|layout| outdated(loss, older.as_ref(), &layout));
            disk.keep_vital(vital_rows(), copy, outdated.unwrap_or_default()).await?;
        }
    }
    if loss > Loss::None {
        Logs::lose_promises(store).await?;
    }
    Ok(())
}

/// Returns the second copy and its layout, unless the engine shows that it is outdated.
async fn current_copy(store: &Store) -> Option<(VitalCopy, Option<Layout>)> {
    let mut copy = store.disk().vital_copy()?;
    copy.remove(&idle_sync::key());
    copy.remove(&checkpoints::key());
    let copied = copy.to_store().await.ok()?;
    let starts =
        |read: Result<Option<Identity>, _>| read.ok().flatten().map_or(0, |it| it.incarnation.0);
    // A release that keeps no copy may have run since.
    let missed_starts =
        starts(Identity::read(store).await).saturating_sub(starts(Identity::read(&copied).await));
    let is_outdated = match copy.lag(store).await {
        // A crash or a full disk can keep the last write from the copy. That write was not acknowledged, and may be a new incarnation.
        Some((1, key)) if key == identity::key() => missed_starts > 1,
        Some((0 | 1, _)) => missed_starts > 0,
        lag => lag.is_some(),
    };
    if is_outdated {
        return None;
    }
    Some((copy, layout_in(&copied).await))
}

/// Returns the rows that the usual recovery can't repair, in an engine that has gone back from `layout` to an `older` one.
fn outdated(loss: Loss, older: Option<&Layout>, layout: &Layout) -> Spans {
    if loss == Loss::Everything {
        let data = [RowKind::Entity, RowKind::Log, RowKind::Replica, RowKind::Digest];
        return Spans::of_kinds(&data).without(&vital_rows());
    }
    if loss == Loss::None || !has_replicas(layout) {
        return Spans::default();
    }
    // These buckets may have deleted records again, whose tombstones the other replicas have collected. After a gap, the age of
    // the layout says nothing about the age of the records.
    let older = older.filter(|_| loss != Loss::Gap);
    let buckets = layout.buckets();
    let collected =
        buckets.filter(|it| layout.collected(*it) > older.map_or(0, |older| older.collected(*it)));
    collected.flat_map(Replica::stored_ranges).collect()
}

/// Does the part of a repair that the node's components need before they can open.
pub(in crate::node) async fn prepare(
    store: &Store,
    identity: &Identity,
    layout: Option<&Layout>,
) -> Result<(), NodeError> {
    store.disk().watch();
    if let Some(layout) = layout {
        repair::drop_unneeded(store, None, layout, identity.node).await?;
    }
    if store.has_gap() {
        tracing::error!(
            "writes are missing from the middle of the log; all entities are fetched again from other replicas"
        );
        Logs::discard_entries(store).await?;
        Replica::rebuild_digests(store).await?;
    }
    Ok(())
}

/// Rebuilds a store whose damage has kept the node from starting, if the ring has other replicas. Returns whether it did.
///
/// The node can't ask them yet. But lost rows stay unreadable, and the old files stay on disk, until it has.
pub(in crate::node) async fn rebuild(store: &Store) -> Result<bool, NodeError> {
    let disk = store.disk();
    if disk.damage().cause.is_none()
        || !disk.keeps_vital()
        || !layout_in(store).await.is_some_and(|it| has_replicas(&it))
    {
        return Ok(false);
    }
    tracing::error!(
        "damaged data keeps the node from starting, so it first copies what is readable into a new store"
    );
    let rebuild = disk.rebuild(&repair::skipped(store)).await?;
    while !rebuild.try_install().await? {
        sleep(INSTALL_PAUSE).await;
    }
    Ok(true)
}
