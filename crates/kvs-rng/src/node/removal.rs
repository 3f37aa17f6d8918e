//! Members that are gone for good, and don't leave in good order.
//!
//! Who leaves hands over what it has, and until then its answers are needed. Who is gone can't: without it too few may be
//! left to write, or to agree on anything. So it is taken out of all buckets at once, and what is left of these counts
//! instead. That is safe if the other replicas have all that was ever acknowledged.

use std::collections::BTreeSet;

use futures_util::future::join_all;
use tokio::time::timeout;

use super::admission::{ASK_TIMEOUT, Gate};
use super::methods::{self, faults};
use super::service::{Inbox, part};
use crate::consensus::Denial;
use crate::identity::NodeId;
use crate::layout::{Layout, Member};
use crate::transport::{CallError, Channel, Fault};

/// Whether this node has all that it ever acknowledged, as far as it can tell.
pub(super) fn is_whole(inbox: &Inbox) -> Result<bool, Fault> {
    Ok(part(&inbox.bucket_stores)?.iter().all(|bucket_store| bucket_store.is_whole()))
}

impl Gate {
    /// Refuses to give up a member that answers, and one that may hold what others lack unless that is accepted.
    pub(super) async fn check_removal(
        &self,
        layout: &Layout,
        node: NodeId,
        accepts_loss: bool,
    ) -> Result<(), Denial> {
        // The layout says so if there is no such member.
        let Some(gone) = layout.member(node) else { return Ok(()) };
        // On a new connection: after one that failed, nobody is asked for a while.
        let address = self.line.address(node).unwrap_or(gone.address);
        let answers = node == self.node
            || timeout(ASK_TIMEOUT, self.line.transport.look(address))
                .await
                .is_ok_and(|peer| peer.is_ok_and(|peer| peer.node == node));
        if answers {
            return Err(Denial::Refused(format!(
                "{} answers, so it isn't gone: let it leave instead, with all that it holds",
                gone.name
            )));
        }
        let others: Vec<&Member> =
            layout.members().values().filter(|member| member.id != node).collect();
        let asked = join_all(others.iter().map(|member| self.ask_whole(member))).await;
        let (mut whole, mut lacking) = (BTreeSet::new(), Vec::new());
        for (Member { id, name, .. }, answer) in others.into_iter().zip(asked) {
            match answer {
                Ok(true) => {
                    whole.insert(*id);
                }
                Err(CallError::Fault { fault, .. }) if fault.code == faults::NO_METHOD => {
                    return Err(Denial::Refused(format!(
                        "{name} runs an older release, which can't do without a member like this: update it first"
                    )));
                }
                _ => lacking.push(name.as_str()),
            }
        }
        let is_lost = |bucket: &_| layout.is_lost_with(*bucket, node, |it| whole.contains(&it));
        let lost = layout.buckets().filter(is_lost).count();
        if lost == 0 || accepts_loss {
            if lost > 0 {
                tracing::warn!(%node, name = gone.name, buckets = lost, "what only this member held is given up");
            }
            return Ok(());
        }
        let why = if lacking.is_empty() {
            String::new()
        } else {
            format!(" ({} can't be asked, or may have lost something, too)", lacking.join(", "))
        };
        Err(Denial::Refused(format!(
            "of {lost} buckets {} may hold writes that too few other members have{why}: bring it back, or accept that they \
             are lost (`kvs ring remove --accept-loss`)",
            gone.name
        )))
    }

    async fn ask_whole(&self, member: &Member) -> Result<bool, CallError> {
        if member.id == self.node {
            return Ok(self.inbox.upgrade().is_some_and(|inbox| is_whole(&inbox).unwrap_or(false)));
        }
        let how = (Channel::Control, methods::WHOLE);
        let call = self.line.call(member.id, member.address, how, Vec::new(), ASK_TIMEOUT);
        Ok(methods::decode(&call.await?).unwrap_or(false))
    }
}
