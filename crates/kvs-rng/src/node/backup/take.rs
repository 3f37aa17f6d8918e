//! The coordinator's side of taking a snapshot: probe, pause, resume.

use futures_util::future::join;
use kvs_core::{DbaError, Result};

use super::message::Request;
use super::{Snapshots, members, unavailable};
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::layout::Layout;
use crate::log::shipping::Step;
use crate::log::tails::is_majority;
use crate::peers::Layouts;

impl Snapshots {
    /// See [`Node::take_snapshot`](crate::node::Node::take_snapshot).
    ///
    /// The buckets of a standby apply each round separately, so a snapshot during one could have half of a transaction.
    pub(super) async fn take_between_rounds(&self) -> Result<Option<u64>> {
        let before = self.applied_round().await?;
        let Some(id) = self.take().await? else { return Ok(None) };
        let after = self.applied_round().await;
        if after.as_ref().is_ok_and(|after| *after == before) {
            return Ok(Some(id));
        }
        self.broadcast(&Request::Release { id }).await;
        after.and(Err(in_round()))
    }

    /// Returns the number of the standby's base and that of its last segment, or `None` for a primary. Fails during a round.
    async fn applied_round(&self) -> Result<Option<(u64, u64)>> {
        let layout = self.layouts.current();
        let layout = layout.filter(|it| !it.is_stopped_primary());
        let Some(writer) = layout.and_then(|it| it.shipping().standby_writer) else {
            return Ok(None);
        };
        // The position of the first bucket is the ring's checkpoint, and an empty step only reads it.
        let reached = self.logs.apply_shipped(writer, Bucket(0), Step::default()).await?;
        reached.round().map(Some).ok_or_else(in_round)
    }

    async fn take(&self) -> Result<Option<u64>> {
        let Some(layout) = self.layouts.current() else { return Ok(None) };
        layout.check_served("backup")?;
        let (id, version) = (self.env.random.next_u64(), layout.version());
        let (all, problems) = (members(&layout), &mut Vec::new());

        let probe = Request::Probe { layout: version };
        let ready = nodes(self.ask_all::<()>(&layout, &all, &probe, problems).await);
        check_quorums(&layout, &ready, problems)?;

        let pause = Request::Pause { id, layout: version };
        let paused = self.ask_all::<bool>(&layout, &ready, &pause, problems).await;
        if paused.iter().any(|(_, has_snapshots)| !has_snapshots) {
            self.broadcast(&Request::Release { id }).await;
            return Ok(None);
        }

        // A member that paused too late may hold writes from after the others resumed.
        let paused = nodes(paused);
        let late: Vec<NodeId> = ready.into_iter().filter(|node| !paused.contains(node)).collect();
        let (resumed, _) = join(
            self.ask_all::<()>(&layout, &paused, &Request::Resume { id }, problems),
            self.ask_all::<()>(&layout, &late, &Request::Release { id }, &mut Vec::new()),
        )
        .await;
        if let Err(error) = check_quorums(&layout, &nodes(resumed), problems) {
            self.broadcast(&Request::Release { id }).await;
            return Err(error);
        }
        tracing::info!(node = %self.node, absent = ?problems, "took a snapshot of the ring");
        Ok(Some(id))
    }
}

fn in_round() -> DbaError {
    let advice = "try again once `kvs dump status` shows that it has caught up".to_owned();
    unavailable("the standby has applied only a part of the primary's latest writes", &[advice])
}

fn nodes<T>(replies: Vec<(NodeId, T)>) -> Vec<NodeId> {
    replies.into_iter().map(|(node, _)| node).collect()
}

/// Fails unless the records and entities of every bucket can be read from these nodes.
fn check_quorums(layout: &Layout, nodes: &[NodeId], problems: &[String]) -> Result<()> {
    let has = |node| nodes.contains(&node);
    let is_readable =
        |bucket| layout.needed_to_read(bucket).are_met(has) && is_majority(layout, bucket, has);
    if layout.buckets().all(is_readable) {
        return Ok(());
    }
    Err(unavailable("too few nodes can take a snapshot", problems))
}
