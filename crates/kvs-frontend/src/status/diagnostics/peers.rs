//! Asks every member of the ring for its diagnostics.
//!
//! Questions and replies are JSON, so that a later release can add fields. An empty reply means that the node doesn't know
//! the question. A node without a server has no handler at all.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use kvs::Kvs;
use kvs::cluster::{Node, NodeId, OwnerCallError};
use kvs::internal::Service;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::Diagnostics;
use crate::status::top::NodeState;

/// A node that misses the timeout counts as down.
const SERVICE: Service = Service { region: "server/diagnostics", timeout: Duration::from_secs(1) };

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
            SERVICE.serve_weak(&*node.owners(), &service, |service, question| async move {
                Some(service.diagnostics.reply(&service.kvs, decode(&question).ok()?))
            });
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
        if let Some(layout) = kvs.node().and_then(Node::layout) {
            let calls = SERVICE.call_all(kvs.node(), &encode(&question));
            for (id, reply) in calls.collect::<BTreeMap<_, _>>().await {
                let Some(member) = layout.member(id) else { continue };
                let value = match reply {
                    Ok(reply) => decode(&reply),
                    Err(OwnerCallError::NoRegion { .. }) => Err(NodeState::Unsupported),
                    Err(_) => Err(NodeState::Down),
                };
                replies.push(NodeReply { id: Some(id), name: member.name.clone(), value });
            }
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
