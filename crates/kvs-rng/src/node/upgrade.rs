//! Raises the ring's [feature level](Level), and finds out which release each member runs.
//!
//! The operator raises the level with [`Node::upgrade`], which every member must confirm. In two cases the nodes do it:
//!
//! - **The ring is below [`Level::OLDEST_SERVED`].** Until then, a node coordinates no records and owns no entities, so no
//!   other code has to check for those levels. The members aren't asked, so a lost one doesn't block the upgrade. That is
//!   safe because the handshake admits only releases that support the level.
//! - **The ring has one member**, so there is no other node to wait for.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use kvs_macros::boxed;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::time::{sleep, timeout};

use super::layouts::LayoutManager;
use super::link::PeerClient;
use super::methods::{self, ASK_TIMEOUT};
use super::{CHANGE_TIMEOUT, ENTER_MAX, Node, refused};
use crate::consensus::{Consensus, ProposeError};
use crate::identity::{Incarnation, NodeId};
use crate::layout::{Layout, Level, Member};
use crate::peers::Layouts;
use crate::transport::Channel;

/// The maximum number of attempts if the layout keeps changing while the members are asked.
const ATTEMPTS_MAX: usize = 20;
/// How often a ring below the latest level checks whether it can upgrade itself.
const CHECK_PERIOD: Duration = Duration::from_secs(1);

/// The release that a node runs. See [`Node::releases`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Release {
    /// Its version. The `kvs` binary appends its commit, as in `0.1.1+1a2b3c4`.
    pub version: String,
    /// The highest feature level that it supports.
    pub level: Level,
}

impl Release {
    pub(super) fn current(version: &str) -> Self {
        Self { version: version.to_owned(), level: Level::LATEST }
    }
}

/// Caches each member's release until that member restarts.
#[derive(Default)]
pub(super) struct KnownReleases(Mutex<BTreeMap<NodeId, (Incarnation, Release)>>);

impl Node {
    /// Raises the ring's feature level to [`Level::LATEST`]. Call it after the last node was upgraded: from then on no node
    /// can be rolled back to an older release. Does nothing if the ring is at that level already.
    ///
    /// If some members run an older release, the ring rises to the highest level that all members support.
    ///
    /// ```
    /// use kvs_core::Store;
    /// use kvs_rng::layout::Level;
    /// use kvs_rng::node::{Node, NodeConfig};
    ///
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// let node = Node::start(&Store::memory(), NodeConfig::new("ada", "127.0.0.1:0".parse()?)).await?;
    /// assert_eq!(node.releases().await[&node.id()].level, Level::LATEST);
    /// assert_eq!(node.upgrade().await?.level(), Level::LATEST);
    /// # node.shutdown().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// [`ProposeError::Refused`] if a member is down or supports no higher level; others during a replacing restore, or if there is
    /// no consensus.
    #[boxed]
    pub async fn upgrade(&self) -> Result<Arc<Layout>, ProposeError> {
        let client = PeerClient::new(&self.transport, &self.membership);
        let mut layout = self.layout().ok_or_else(|| refused("there is no layout yet"))?;
        for _ in 0..ATTEMPTS_MAX {
            let mut target = Level::LATEST;
            if layout.level() < target {
                // A restore chooses its guarantees when it begins.
                if let Some(restore) = self.restore().filter(|it| !it.is_interrupted()) {
                    return Err(ProposeError::NotNow(restore.to_string()));
                }
                let others = layout.members().values().filter(|member| member.id != self.id);
                let current = layout.level();
                let levels =
                    try_join_all(others.map(|member| supported_level(&client, member, current)))
                        .await?;
                target = levels.into_iter().fold(target, Ord::min);
                let upgraded = self.consensus.upgrade(layout.version(), target, CHANGE_TIMEOUT);
                layout = match upgraded.await {
                    Err(ProposeError::Refused { layout: Some(newer), .. }) if newer != layout => {
                        newer
                    }
                    upgraded => upgraded?,
                };
            }
            if layout.level() >= target {
                let _ = timeout(ENTER_MAX, self.layouts.reach(layout.version())).await;
                return Ok(layout);
            }
        }
        let reason = "the layout keeps changing: try again when the rebalance has finished";
        Err(ProposeError::NotNow(reason.to_owned()))
    }

    /// Raises the feature level to `level` without asking the members.
    #[cfg(feature = "model")]
    #[deprecated(since = "0.1.2", note = "use `upgrade`")]
    pub async fn upgrade_to(&self, level: Level) -> Result<Arc<Layout>, ProposeError> {
        let layout = self.layout().ok_or_else(|| refused("there is no layout yet"))?;
        self.consensus.upgrade(layout.version(), level, CHANGE_TIMEOUT).await
    }

    /// Returns the feature level that the node found in its store when it started, or `None` if it was not a member yet.
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// # use kvs_rng::node::{Node, NodeConfig};
    /// # let config = NodeConfig::new("ada", "127.0.0.1:0".parse()?);
    /// let node = Node::start(&kvs_core::Store::memory(), config).await?;
    /// assert_eq!(node.stored_level(), None);
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn stored_level(&self) -> Option<Level> {
        self.stored_level
    }

    /// Returns the release of each member that is up and answers within a second. See [`upgrade`](Self::upgrade) for an
    /// example.
    #[boxed]
    pub async fn releases(&self) -> BTreeMap<NodeId, Release> {
        let Some(layout) = self.layout() else { return BTreeMap::new() };
        let client = &PeerClient::new(&self.transport, &self.membership);
        let up = &self.membership.members();
        let cached = &self.releases.0.lock().clone();
        let others = layout.members().values().filter(|member| member.id != self.id);
        let answers = others.map(|member| async move {
            let incarnation = up.get(&member.id)?.incarnation;
            let release = match cached.get(&member.id) {
                Some((asked, release)) if *asked == incarnation => release.clone(),
                _ => ask(client, member).await.ok()?,
            };
            Some((member.id, (incarnation, release)))
        });
        let known: BTreeMap<_, _> = join_all(answers).await.into_iter().flatten().collect();
        self.releases.0.lock().clone_from(&known);
        let others = known.into_iter().map(|(id, (_, release))| (id, release));
        others.chain([(self.id, Release::current(&self.version))]).collect()
    }
}

/// Returns the highest level that `member` supports, or fails unless that is above `current`.
async fn supported_level(
    client: &PeerClient,
    member: &Member,
    current: Level,
) -> Result<Level, ProposeError> {
    let name = &member.name;
    match ask(client, member).await {
        Ok(release) if release.level > current => Ok(release.level),
        Ok(Release { level, .. }) => Err(refused(format!(
            "{name} runs a release that only supports feature level {level}: upgrade that node first"
        ))),
        Err(error) => Err(refused(format!(
            "{name} must confirm that it supports feature level {}, and does not answer ({error}): start it, or remove it \
             if it is permanently lost",
            Level::LATEST
        ))),
    }
}

async fn ask(client: &PeerClient, member: &Member) -> Result<Release, String> {
    let how = (Channel::Control, methods::RELEASE);
    let reply = client.call(member.id, member.address, how, Vec::new(), ASK_TIMEOUT).await;
    methods::decode(&reply.map_err(|error| error.to_string())?).map_err(|error| error.to_string())
}

/// Tries once to raise the level as far as that needs no operator.
pub(super) async fn raise_level(node: NodeId, consensus: &Consensus, layouts: &LayoutManager) {
    let Some(layout) = layouts.newest() else { return };
    let is_only_member = layout.members().keys().eq([&node]);
    let level = if is_only_member { Level::LATEST } else { Level::OLDEST_SERVED };
    if layout.level() >= level {
        return;
    }
    match consensus.upgrade(layout.version(), level, ENTER_MAX).await {
        // Another node may have been first.
        Ok(newer) | Err(ProposeError::Refused { layout: Some(newer), .. }) => {
            let _ = timeout(ENTER_MAX, layouts.reach(newer.version())).await;
        }
        Err(error) => tracing::warn!(%node, %error, "the feature level was not raised yet"),
    }
}

/// Repeats [`raise_level`] until the ring is at the latest level.
pub(super) async fn watch(node: NodeId, consensus: Arc<Consensus>, layouts: Arc<LayoutManager>) {
    while !layouts.has_level(Level::LATEST) {
        sleep(CHECK_PERIOD).await;
        raise_level(node, &consensus, &layouts).await;
    }
}
