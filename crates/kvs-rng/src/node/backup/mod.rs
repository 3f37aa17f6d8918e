//! Point-in-time snapshots of a whole ring, for backups.
//!
//! # Taking a snapshot
//! Any node can coordinate (`take.rs`). It needs no consensus.
//!
//! 1. **Probe.** The coordinator finds the members that answer. Without a quorum for every bucket it stops here.
//! 2. **Pause.** Each of these members pauses the writes to its store and takes an engine snapshot. Writes wait; they
//!    don't fail.
//! 3. **Resume.** When all have answered, or after a second, the coordinator tells them to resume. A member that gets
//!    no such request resumes after [`PAUSE_MAX`], and drops its snapshot.
//!
//! Every snapshot that is kept comes from a store that was paused at the instant when step 3 began. Together the
//! snapshots equal what a crash of all these nodes at that instant would have left on disk.
//!
//! # Reading a snapshot
//! Such a state is read the way that the ring recovers from a crash (`read.rs`): records from a read quorum, and
//! entities from a log that a majority would accept in a take-over. So the snapshot has every write that was
//! acknowledged before that instant, and none that began after it. Any node can serve any page, and a replica that
//! fails is replaced by another one.
//!
//! # Limits
//! A snapshot pins old data on disk. So a node holds at most four, and drops one when its reader stops sending
//! heartbeats, when it is a day old, when it holds up an urgent repair, or when the node restarts (`registry.rs`).

mod message;
mod read;
mod registry;
mod serve;
mod take;
mod verdicts;

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use kvs_core::env::{Env, uncancelled};
use kvs_core::{DbaError, Outcome, Result, SnapshotPage, Store};
use kvs_macros::boxed;
use serde::de::DeserializeOwned;

use super::Node;
use super::layouts::LayoutManager;
use super::link::PeerClient;
use super::methods;
use crate::identity::NodeId;
use crate::layout::Layout;
use crate::log::Logs;
use crate::log::shipping::Offsets;
use crate::peers::Layouts;
use crate::replica::Replica;
use crate::transport::{CallError, Channel};
use crate::version::Resolver;
use message::Request;
pub(super) use registry::Registry;

/// The longest that a node pauses writes for a snapshot.
const PAUSE_MAX: Duration = Duration::from_millis(1_500);
/// How long a member has to answer a request that reads no rows.
const CONTROL_TIMEOUT: Duration = Duration::from_secs(1);

/// The node's snapshot service, both as a coordinator and as a member.
pub(super) struct Snapshots {
    pub(super) node: NodeId,
    pub(super) store: Store,
    /// Uses the ring's clock, so that a wrong system clock can't drop live records from a backup.
    pub(super) env: Env,
    pub(super) client: PeerClient,
    pub(super) layouts: Arc<LayoutManager>,
    pub(super) replica: Replica,
    pub(super) logs: Logs,
    pub(super) resolver: Arc<dyn Resolver>,
    pub(super) registry: Arc<Registry>,
}

impl Node {
    /// Takes a point-in-time snapshot of the whole ring, and returns its id. Writes wait for a few milliseconds, and for
    /// 1.5 s at worst. Returns `None` if the ring can't take snapshots, because a backend has
    /// none.
    ///
    /// The caller has to [keep](Self::keep_snapshot) the snapshot alive and [release](Self::release_snapshot) it.
    ///
    /// ```
    /// use kvs_core::{Dba, Key, Store};
    /// use kvs_rng::node::{Node, NodeConfig};
    ///
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// # let config = NodeConfig::new("ada", "127.0.0.1:0".parse()?);
    /// let node = Node::start(&Store::memory(), config).await?;
    /// node.ring().put(&Key::from("before"), b"1".to_vec()).await?;
    /// let id = node.take_snapshot().await?.ok_or("no snapshots")?;
    /// node.ring().put(&Key::from("after"), b"2".to_vec()).await?;
    ///
    /// let (mut rows, mut cursor) = (0, Some(Vec::new()));
    /// while let Some(at) = cursor {
    ///     let page = node.read_snapshot(id, &at).await?;
    ///     rows += page.rows.len();
    ///     cursor = page.next;
    ///     node.keep_snapshot(id).await;
    /// }
    /// node.release_snapshot(id).await;
    /// assert_eq!(rows, 1);
    /// # node.shutdown().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// Too few replicas of some bucket took part, a restore is replacing the data, or a standby is applying entries. The call may be retried.
    #[boxed]
    pub async fn take_snapshot(&self) -> Result<Option<u64>> {
        self.layout().map_or(Ok(()), |layout| layout.check_formed())?;
        if let Some(restore) = self.restore() {
            return Err(DbaError::Restoring { reason: restore.to_string() });
        }
        if let Some(layout) = self.layout().filter(|it| it.states().loading().is_some()) {
            return Err(layout.still_loading());
        }
        let snapshots = self.snapshots.clone();
        // If the caller gives up, the members must still be told to resume.
        uncancelled(Box::pin(async move { snapshots.take_between_rounds().await })).await
    }

    /// Reads a page of a snapshot that any node has taken. Pass an empty cursor for the first page.
    ///
    /// # Errors
    /// Too few replicas that hold the snapshot answer. The call may be retried, also at another node.
    #[boxed]
    pub async fn read_snapshot(&self, id: u64, cursor: &[u8]) -> Result<SnapshotPage> {
        Ok(self.read_base(id, cursor).await?.0)
    }

    /// Like [`read_snapshot`](Self::read_snapshot), but also returns the log offsets of the buckets that begin with this call.
    #[doc(hidden)]
    #[boxed]
    pub async fn read_base(&self, id: u64, cursor: &[u8]) -> Result<(SnapshotPage, Offsets)> {
        Box::pin(self.snapshots.read(id, cursor)).await
    }

    /// Sends a keep-alive for a snapshot to all members. Call it every few seconds: they drop the snapshot after
    /// [`saver_silence`](super::NodeConfig::saver_silence).
    #[boxed]
    pub async fn keep_snapshot(&self, id: u64) {
        self.snapshots.broadcast(&Request::Keep { id }).await;
    }

    /// Releases a snapshot on all members.
    #[boxed]
    pub async fn release_snapshot(&self, id: u64) {
        self.snapshots.broadcast(&Request::Release { id }).await;
    }

    /// Returns the number of snapshots that this node holds.
    pub fn snapshots_held(&self) -> usize {
        self.snapshots.registry.len()
    }
}

impl Snapshots {
    /// Sends a request to a member, which may be this node. The error message names the member.
    async fn ask<T: DeserializeOwned>(
        &self,
        layout: &Layout,
        to: NodeId,
        request: &Request,
        deadline: Duration,
    ) -> Result<T, String> {
        let member = layout.member(to).ok_or_else(|| format!("{to} is not a member"))?;
        let failed = |problem: &dyn std::fmt::Display| format!("{}: {problem}", member.name);
        let reply = if to == self.node {
            let served =
                tokio::time::timeout(deadline, Box::pin(self.serve(request.clone()))).await;
            served.map_err(|late| failed(&late))?.map_err(|fault| failed(&fault.message))?
        } else {
            let channel = if request.reads_rows() { Channel::Bulk } else { Channel::Control };
            let body = methods::encode(request).map_err(|fault| failed(&fault.message))?;
            let how = (channel, methods::SNAPSHOT);
            let reply = self.client.call(to, member.address, how, body, deadline).await;
            reply.map_err(|error| match error {
                CallError::Fault { fault, .. } => failed(&fault.message),
                error => failed(&error),
            })?
        };
        methods::decode(&reply).map_err(|error| failed(&error))
    }

    /// Sends a request to several members at once. Returns the replies, and adds the errors to `problems`.
    async fn ask_all<T: DeserializeOwned>(
        &self,
        layout: &Layout,
        nodes: &[NodeId],
        request: &Request,
        problems: &mut Vec<String>,
    ) -> Vec<(NodeId, T)> {
        let asked = nodes.iter().map(|to| self.ask(layout, *to, request, CONTROL_TIMEOUT));
        let mut replies = Vec::new();
        for (node, reply) in nodes.iter().zip(join_all(asked).await) {
            match reply {
                Ok(reply) => replies.push((*node, reply)),
                Err(problem) => problems.push(problem),
            }
        }
        replies
    }

    /// Sends a request to all members, and ignores those that don't answer.
    async fn broadcast(&self, request: &Request) {
        if let Some(layout) = self.layouts.current() {
            self.ask_all::<()>(&layout, &members(&layout), request, &mut Vec::new()).await;
        }
    }
}

fn members(layout: &Layout) -> Vec<NodeId> {
    layout.members().keys().copied().collect()
}

/// Returns a retryable error.
fn unavailable(what: &str, problems: &[String]) -> DbaError {
    let reason = format!("{what} ({})", problems.join("; "));
    DbaError::Ring {
        operation: "snapshot",
        reason,
        outcome: Outcome::NotApplied,
        is_retryable: true,
    }
}
