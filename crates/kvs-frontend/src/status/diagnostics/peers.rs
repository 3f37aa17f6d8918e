//! Asks every member of the ring for its diagnostics.
//!
//! Questions and replies are JSON, so that a later release can add fields. An empty reply means that the node doesn't know
//! the question. A node of an earlier release has no handler at all.

use std::sync::{Arc, Weak};
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::join_all;
use kvs::Kvs;
use kvs::cluster::{Node, NodeId, OwnerCallError, RegionHandler};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::Diagnostics;
use crate::status::top::NodeState;

/// The name under which servers register their handler.
const REGION: &str = "server/diagnostics";
/// A node that takes longer to reply counts as down.
const TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Question {
    Stats,
    HotKeys,
    History,
    SlowLog { limit: usize },
}

/// One member's reply, or the reason why there is none.
pub(super) struct NodeReply<T> {
    /// `None` for a store without a ring.
    pub(super) id: Option<NodeId>,
    pub(super) name: String,
    pub(super) value: Result<T, NodeState>,
}

impl Diagnostics {
    /// Replies to the other nodes until the result is dropped.
    pub fn serve_peers(self: &Arc<Self>, kvs: &Kvs) -> Arc<PeerService> {
        let service = Arc::new(PeerService { diagnostics: self.clone(), kvs: kvs.clone() });
        if let Some(node) = kvs.node() {
            node.owners().on_call(REGION, Arc::new(Handler(Arc::downgrade(&service))));
        }
        service
    }

    /// Asks all members concurrently, and returns their replies sorted by name.
    pub(super) async fn ask_all<T: DeserializeOwned>(
        &self,
        kvs: &Kvs,
        question: Question,
    ) -> Vec<NodeReply<T>> {
        let own = decode(&self.reply(kvs, question));
        let mut replies =
            vec![NodeReply { id: kvs.node().map(Node::id), name: name(kvs), value: own }];
        if let Some((node, layout)) = kvs.node().and_then(|node| Some((node, node.layout()?))) {
            let mut calls = Vec::new();
            for (&id, member) in layout.members().iter().filter(|(id, _)| **id != node.id()) {
                let name = member.name.clone();
                calls.push(async move {
                    NodeReply { id: Some(id), name, value: ask(node, id, question).await }
                });
            }
            replies.extend(join_all(calls).await);
        }
        replies.sort_by(|one, other| one.name.cmp(&other.name));
        replies
    }

    /// Returns the replies of all members, and the names of those without one.
    pub(super) async fn collect<T: DeserializeOwned>(
        &self,
        kvs: &Kvs,
        question: Question,
    ) -> (Vec<T>, Vec<String>) {
        let (mut values, mut missing) = (Vec::new(), Vec::new());
        for reply in self.ask_all(kvs, question).await {
            match reply.value {
                Ok(value) => values.push(value),
                Err(_) => missing.push(reply.name),
            }
        }
        (values, missing)
    }

    fn reply(&self, kvs: &Kvs, question: Question) -> Vec<u8> {
        match question {
            Question::Stats => encode(&self.load.stats(kvs)),
            Question::History => encode(&self.history.intervals()),
            Question::HotKeys => encode(&self.key_sampler.rates()),
            Question::SlowLog { limit } => encode(&self.slow_log.report(&name(kvs), limit)),
        }
    }
}

/// Returns the name of this node, which is empty without a ring.
fn name(kvs: &Kvs) -> String {
    let name = kvs.node().and_then(|node| Some(node.layout()?.member(node.id())?.name.clone()));
    name.unwrap_or_default()
}

async fn ask<T: DeserializeOwned>(
    node: &Node,
    peer: NodeId,
    question: Question,
) -> Result<T, NodeState> {
    match node.owners().call(peer, REGION, encode(&question), TIMEOUT).await {
        Ok(reply) => decode(&reply),
        Err(OwnerCallError::NoRegion { .. }) => Err(NodeState::Unsupported),
        Err(_) => Err(NodeState::Down),
    }
}

fn encode(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).unwrap_or_default()
}

fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, NodeState> {
    serde_json::from_slice(bytes).or(Err(NodeState::Unsupported))
}

/// What a node needs to reply to the others.
pub struct PeerService {
    diagnostics: Arc<Diagnostics>,
    kvs: Kvs,
}

/// The node owns its handler, so a strong reference would keep the store open forever.
struct Handler(Weak<PeerService>);

#[async_trait]
impl RegionHandler for Handler {
    async fn call(&self, _from: NodeId, body: Vec<u8>) -> Vec<u8> {
        match (self.0.upgrade(), decode(&body)) {
            (Some(service), Ok(question)) => service.diagnostics.reply(&service.kvs, question),
            _ => Vec::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_encoding_of_questions_is_stable() {
        let questions = [Question::Stats, Question::HotKeys, Question::SlowLog { limit: 3 }];
        assert_eq!(encode(&questions), br#"["stats","hot_keys",{"slow_log":{"limit":3}}]"#);
        assert_eq!(encode(&Question::History), br#""history""#);
    }
}
