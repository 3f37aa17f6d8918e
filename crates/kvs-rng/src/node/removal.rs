//! Forced removal of a permanently lost member.
//!
//! A member that leaves normally hands over its data, and counts towards quorums until it is done. A lost member can't,
//! and the remaining replicas may be too few for a quorum. So it is removed from all buckets at once, and quorums are
//! computed from the remaining replicas. That is safe if they have every acknowledged write.

use std::collections::BTreeSet;

use futures_util::future::join_all;
use tokio::time::timeout;

use super::admission::AdmissionControl;
use super::dispatcher::{Dispatcher, started};
use super::methods::{self, ASK_TIMEOUT};
use crate::consensus::Denial;
use crate::identity::NodeId;
use crate::layout::{Layout, Member};
use crate::transport::{CallError, Channel, Fault};

/// Returns whether this node, as far as it knows, still has every write that it acknowledged.
pub(super) fn is_whole(dispatcher: &Dispatcher) -> Result<bool, Fault> {
    let mut bucket_stores = started(&dispatcher.bucket_stores)?.iter();
    Ok(!started(&dispatcher.disk)?.is_damaged() && bucket_stores.all(|it| it.is_whole()))
}

impl AdmissionControl {
    /// Rejects the removal if the member is reachable, or if writes could be lost and `accepts_loss` is false.
    pub(super) async fn check_removal(
        &self,
        layout: &Layout,
        node: NodeId,
        accepts_loss: bool,
    ) -> Result<(), Denial> {
        // Applying the change reports an unknown member.
        let Some(gone) = layout.member(node) else { return Ok(()) };
        // Use a new connection, since the pool backs off after a failure.
        let address = self.client.address(node).unwrap_or(gone.address);
        let answers = node == self.node
            || timeout(ASK_TIMEOUT, self.client.transport.look(address))
                .await
                .is_ok_and(|peer| peer.is_ok_and(|peer| peer.node == node));
        if answers {
            return Err(Denial::Refused(format!(
                "{} is still reachable: use `kvs ring leave`, which moves its data first",
                gone.name
            )));
        }
        let others: Vec<&Member> =
            layout.members().values().filter(|member| member.id != node).collect();
        let asked = join_all(others.iter().map(|member| self.ask_is_intact(member))).await;
        let (mut intact, mut lacking) = (BTreeSet::new(), Vec::new());
        for (Member { id, name, .. }, answer) in others.into_iter().zip(asked) {
            match answer {
                Ok(true) => {
                    intact.insert(*id);
                }
                _ => lacking.push(name.as_str()),
            }
        }
        let is_lost = |bucket: &_| layout.is_lost_with(*bucket, node, |it| intact.contains(&it));
        let lost = layout.buckets().filter(is_lost).count();
        if lost == 0 || accepts_loss {
            if lost > 0 {
                tracing::warn!(%node, name = gone.name, buckets = lost, "removing the member; writes that only it had are lost");
            }
            return Ok(());
        }
        let why = if lacking.is_empty() {
            String::new()
        } else {
            format!(" ({} did not answer, or may have lost writes too)", lacking.join(", "))
        };
        Err(Denial::Refused(format!(
            "in {lost} buckets, {} may hold writes that too few other members have{why}: restart it, or accept \
             the loss (`kvs ring remove --accept-loss`)",
            gone.name
        )))
    }

    async fn ask_is_intact(&self, member: &Member) -> Result<bool, CallError> {
        if member.id == self.node {
            return Ok(self
                .dispatcher
                .upgrade()
                .is_some_and(|dispatcher| is_whole(&dispatcher).unwrap_or(false)));
        }
        let how = (Channel::Control, methods::WHOLE);
        let call = self.client.call(member.id, member.address, how, Vec::new(), ASK_TIMEOUT);
        Ok(methods::decode(&call.await?).unwrap_or(false))
    }
}
