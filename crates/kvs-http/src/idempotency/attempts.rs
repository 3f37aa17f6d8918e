//! Tells whether the attempt behind a [claim](super::claim) is still running, so that a retry needn't wait for a dead one.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use kvs::internal::Service;
use kvs::{CommandId, Kvs};
use parking_lot::Mutex;

/// A request is the id of an attempt. The reply is one byte: whether the node runs that attempt.
const SERVICE: Service = Service { region: "http/attempts", timeout: Duration::from_secs(1) };

/// The attempts of all HTTP ports in this process.
static RUNNING: Mutex<BTreeSet<[u8; 16]>> = Mutex::new(BTreeSet::new());

/// An attempt, which counts as running until it is dropped.
pub(super) struct Attempt(CommandId);

impl Attempt {
    pub(super) fn begin(id: CommandId) -> Self {
        RUNNING.lock().insert(*id.as_bytes());
        Self(id)
    }

    pub(super) fn id(&self) -> CommandId {
        self.0
    }
}

impl Drop for Attempt {
    fn drop(&mut self) {
        RUNNING.lock().remove(self.0.as_bytes());
    }
}

/// Tells other nodes whether this one runs an attempt.
pub(crate) fn serve_peers(kvs: &Kvs) {
    let Some(node) = kvs.node() else { return };
    SERVICE.serve(&*node.owners(), |_, id| async move { Some(vec![runs_here(&id).into()]) });
}

fn runs_here(id: &[u8]) -> bool {
    RUNNING.lock().contains(id)
}

/// What the nodes know about an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Progress {
    /// A node runs it, or is up and doesn't say.
    Running,
    /// The nodes that are up deny it. One of the others may be paused, and resume it later.
    Unreachable,
    /// All nodes deny it.
    Ended,
}

/// Asks the nodes whether they run the attempt `id`.
pub(crate) async fn progress(kvs: &Kvs, id: &[u8; 16]) -> Progress {
    if runs_here(id) {
        return Progress::Running;
    }
    let Some(node) = kvs.node() else { return Progress::Ended };
    let Some(status) = node.status().await else { return Progress::Running };
    let owners = node.owners();
    let peers = status.members.iter().filter(|it| it.id != node.id());
    let is_any_down = peers.clone().any(|it| it.state.is_none());
    let up = peers.filter(|it| it.state.is_some());
    let calls: Vec<_> = up.map(|peer| SERVICE.call(&*owners, peer.id, id.to_vec())).collect();
    match join_all(calls).await.into_iter().all(|reply| reply.is_ok_and(|it| it == [0])) {
        false => Progress::Running,
        true if is_any_down => Progress::Unreachable,
        true => Progress::Ended,
    }
}
