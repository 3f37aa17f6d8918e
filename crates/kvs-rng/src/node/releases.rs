//! Finds out which release each member runs.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use kvs_macros::boxed;
use parking_lot::Mutex;

use super::Node;
use super::link::PeerClient;
use super::methods::{self, ASK_TIMEOUT};
use crate::identity::{Incarnation, NodeId};
use crate::layout::Member;
use crate::transport::Channel;

/// Caches each member's release until that member restarts.
#[derive(Default)]
pub(super) struct KnownReleases(Mutex<BTreeMap<NodeId, (Incarnation, String)>>);

impl Node {
    /// Returns the version of each member that is up and answers within a second. The `kvs` binary appends its commit, as in
    /// `0.2.0+1a2b3c4`.
    ///
    /// ```
    /// # use kvs_rng::node::{Node, NodeConfig};
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// let config = NodeConfig::new("ada", "127.0.0.1:0".parse()?);
    /// let node = Node::start(&kvs_core::Store::memory(), config.clone()).await?;
    /// assert_eq!(node.releases().await[&node.id()], config.version);
    /// # node.shutdown().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    #[boxed]
    pub async fn releases(&self) -> BTreeMap<NodeId, String> {
        let Some(layout) = self.layout() else { return BTreeMap::new() };
        let client = &PeerClient::new(&self.transport, &self.membership);
        let up = &self.membership.members();
        let cached = &self.releases.0.lock().clone();
        let others = layout.members().values().filter(|member| member.id != self.id);
        let answers = others.map(|member| async move {
            let incarnation = up.get(&member.id)?.incarnation;
            let release = match cached.get(&member.id) {
                Some((asked, release)) if *asked == incarnation => release.clone(),
                _ => ask(client, member).await?,
            };
            Some((member.id, (incarnation, release)))
        });
        let known: BTreeMap<_, _> = join_all(answers).await.into_iter().flatten().collect();
        self.releases.0.lock().clone_from(&known);
        let others = known.into_iter().map(|(id, (_, release))| (id, release));
        others.chain([(self.id, self.version.clone())]).collect()
    }
}

async fn ask(client: &PeerClient, member: &Member) -> Option<String> {
    let how = (Channel::Control, methods::RELEASE);
    let reply = client.call(member.id, member.address, how, Vec::new(), ASK_TIMEOUT).await;
    methods::decode(&reply.ok()?).ok()
}
