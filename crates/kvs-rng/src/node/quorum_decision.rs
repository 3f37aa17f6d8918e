//! Applies the members' `quorum` settings to a ring whose quorum isn't fixed.
//!
//! A member that is started with the ring's current quorum fixes it. A ring that a release before 0.2.0 stored with one
//! copy gets an automatic quorum, but only once every member has answered that it has no such setting.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::sleep;

use super::layouts::LayoutManager;
use super::link::PeerClient;
use super::methods::{self, ASK_TIMEOUT};
use crate::consensus::Consensus;
use crate::identity::NodeId;
use crate::layout::{Change, Layout, Member, Quorum, QuorumRule};

/// The pause between attempts.
const PAUSE: Duration = Duration::from_millis(500);
/// The timeout for the layout change.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(10);

/// One node's part in the decision.
pub(super) struct QuorumDecision {
    pub(super) id: NodeId,
    /// This node's setting.
    pub(super) configured: Option<Quorum>,
    pub(super) client: PeerClient,
    pub(super) consensus: Arc<Consensus>,
    pub(super) layouts: Arc<LayoutManager>,
}

impl QuorumDecision {
    /// Runs until there is nothing left to decide.
    pub(super) async fn run(self) {
        while let Some(layout) = self.layouts.newest().filter(|it| self.is_pending(it)) {
            let is_automatic = self.configured.is_none();
            if !is_automatic || self.is_unset_everywhere(&layout).await {
                // The version keeps this from overriding a change that an operator has made since.
                let change = Change::DecideQuorum { of: layout.version(), is_automatic };
                match self.consensus.propose(&change, CHANGE_TIMEOUT).await {
                    Ok(next) => {
                        tracing::info!(node = %self.id, quorum = %next.quorum(), is_automatic, "applied the members' quorum settings");
                        return;
                    }
                    Err(error) => {
                        tracing::debug!(node = %self.id, %error, "could not apply the members' quorum settings; retrying");
                    }
                }
            }
            sleep(PAUSE).await;
        }
    }

    fn is_pending(&self, layout: &Layout) -> bool {
        match self.configured {
            Some(quorum) => layout.quorum() == quorum && layout.quorum_rule() != QuorumRule::Fixed,
            None => layout.quorum_rule() == QuorumRule::Undecided,
        }
    }

    /// Returns whether no other member has a setting. Only the leader asks, and only while the ring serves and isn't rebalancing.
    async fn is_unset_everywhere(&self, layout: &Layout) -> bool {
        let is_leader = self.consensus.status().leader == Some(self.id);
        if !is_leader || !layout.is_served() || layout.progress().is_some() {
            return false;
        }
        let others = layout.members().values().filter(|member| member.id != self.id);
        !join_all(others.map(|member| self.is_unset_on(member))).await.contains(&false)
    }

    async fn is_unset_on(&self, member: &Member) -> bool {
        let reply = self.client.ask(member, methods::QUORUM, Vec::new(), ASK_TIMEOUT).await;
        reply.is_ok_and(|reply| matches!(methods::decode::<Option<Quorum>>(&reply), Ok(None)))
    }
}

#[cfg(test)]
mod tests {
    use kvs_core::{Dba, Key, Store};
    use kvs_testkit::until;

    use super::*;
    use crate::hash::Hashing;
    use crate::layout::QuorumSetting;
    use crate::node::{Node, NodeConfig};

    /// Starts two nodes with one copy of a record, as an older release stored them. The second has `setting`.
    async fn undecided_ring(setting: Option<Quorum>) -> [Node; 2] {
        let mut config = NodeConfig::new("ada", "127.0.0.1:0".parse().unwrap());
        (config.hashing, config.quorum) = (Hashing::new(32, 8).ok(), Some(Quorum::default()));
        let first = Node::start(&Store::memory(), config).await.unwrap();
        let mut config = NodeConfig::new("bob", "127.0.0.1:0".parse().unwrap());
        (config.join, config.quorum) = (vec![first.address().to_string()], setting);
        let second = Node::start(&Store::memory(), config).await.unwrap();
        let key = Key::from("greeting");
        until("it is written", async || first.ring().put(&key, b"hello".to_vec()).await.is_ok())
            .await;
        let layout = first.layouts.newest().unwrap();
        let next = layout.apply(&Change::Renew { of: layout.version() }).unwrap();
        first.consensus.impose(next.bootstrapped(QuorumRule::Undecided)).await;
        for node in [&first, &second] {
            node.layouts.reach(layout.version() + 1).await;
        }
        [first, second]
    }

    fn decision(node: &Node, configured: Option<Quorum>) -> QuorumDecision {
        QuorumDecision {
            id: node.id,
            configured,
            client: PeerClient::new(&node.transport, &node.membership),
            consensus: node.consensus.clone(),
            layouts: node.layouts.clone(),
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_stored_ring_with_one_copy_grows() {
        let nodes = undecided_ring(None).await;
        decision(&nodes[0], None).run().await;
        let key = Key::from("greeting");
        for node in &nodes {
            let has_grown = |it: Arc<Layout>| it.copies() == 2 && it.progress().is_none();
            until("it has grown", async || node.layout().is_some_and(has_grown)).await;
            let layout = node.layout().unwrap();
            assert_eq!(layout.quorum_setting(), QuorumSetting::Automatic);
            let stored = node.replica.get(layout.bucket_of(key.partition()), &key).await.unwrap();
            assert_eq!(stored.siblings().len(), 1);
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn the_setting_of_any_member_keeps_one_copy() {
        let one = Quorum::default();
        let [leader, other] = undecided_ring(Some(one)).await;
        assert!(!decision(&leader, None).is_unset_everywhere(&leader.layout().unwrap()).await);
        decision(&other, Some(one)).run().await;
        decision(&leader, None).run().await;
        let layout = leader.layouts.newest().unwrap();
        assert_eq!((layout.quorum(), layout.quorum_rule()), (one, QuorumRule::Fixed));
    }
}
