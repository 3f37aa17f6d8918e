//! The reader's side: keeps one subscription at each peer that replicates a name that a reader waits for.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use kvs_core::entity::{Changes, RemoteSubscription};
use kvs_core::env::{Background, Random};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::message::{CALL_TIMEOUT, NAMES_MAX, Subscribe, WHAT, to_wire};
use crate::identity::NodeId;
use crate::layout::Layout;
use crate::log::SUBSCRIBE;
use crate::log::disk::format;
use crate::log::network::PeerHealth;
use crate::peers::Layouts;

/// The interval of heartbeats, of attempts to subscribe at an unreachable peer, and of checks for a new layout.
const HEARTBEAT: Duration = Duration::from_secs(1);
/// The delay before a broken subscription is opened again.
const REOPEN_DELAY: Duration = Duration::from_millis(20);
/// How often names without a reader are unsubscribed. Until then, a client that waits for the same name again costs no message.
const PRUNE_INTERVAL: Duration = Duration::from_secs(10);

type Names = BTreeSet<Arc<[u8]>>;

#[derive(Clone)]
pub(super) struct Subscriber {
    pub(super) id: NodeId,
    pub(super) readers: Arc<Changes>,
    pub(super) peers: Arc<PeerHealth>,
    pub(super) layouts: Arc<dyn Layouts>,
    pub(super) random: Arc<dyn Random>,
}

/// The subscription at one peer, and the task that maintains it.
struct Link {
    names: Arc<RemoteSubscription>,
    _task: Background,
}

type Links = BTreeMap<NodeId, Link>;

impl Subscriber {
    /// Assigns the readers' names to peers. Runs no timer while there is no reader.
    pub(super) async fn run(self) {
        let mut links = Links::new();
        let (mut next_check, mut next_prune) = (Instant::now(), Instant::now());
        let (mut assigned_version, mut pruned_layout) = (None, None);
        loop {
            let is_active = !links.is_empty() || self.readers.has_subscribers();
            let new_names = tokio::select! {
                biased;
                () = sleep_until(next_check), if is_active => {
                    next_check = Instant::now() + HEARTBEAT;
                    Names::new()
                }
                names = self.readers.new_names() => names,
            };
            let Some(layout) = self.layouts.current() else { continue };
            let is_new_layout =
                assigned_version.replace(layout.version()) != Some(layout.version());
            if is_new_layout && layout.is_replaced() {
                self.readers.notify_all();
            }
            for name in if is_new_layout { self.readers.names() } else { new_names } {
                for peer in self.other_replicas(&layout, &name) {
                    let link = links.entry(peer).or_insert_with(|| self.link(peer));
                    link.names.insert(name.clone());
                }
            }
            if Instant::now() >= next_prune {
                next_prune = Instant::now() + PRUNE_INTERVAL;
                let previous = pruned_layout.replace(layout.clone());
                self.prune(&mut links, [previous.as_deref().unwrap_or(&layout), &layout]);
            }
        }
    }

    fn other_replicas(&self, layout: &Layout, name: &[u8]) -> Vec<NodeId> {
        let replicas = layout.replicas(layout.bucket_of(name)).iter();
        replicas.copied().filter(|replica| *replica != self.id).collect()
    }

    /// Unsubscribes from names that have no reader, or that the peer replicates in none of `layouts`. The layout of the previous
    /// round counts too, because a former replica may commit until it learns of the new one.
    fn prune(&self, links: &mut Links, layouts: [&Layout; 2]) {
        let mut wanted = BTreeMap::<NodeId, Names>::new();
        for name in self.readers.names() {
            for peer in layouts.iter().flat_map(|layout| self.other_replicas(layout, &name)) {
                wanted.entry(peer).or_default().insert(name.clone());
            }
        }
        links.retain(|peer, link| wanted.remove(peer).map(|it| link.names.replace(it)).is_some());
    }

    fn link(&self, peer: NodeId) -> Link {
        let names = Arc::<RemoteSubscription>::default();
        let task = Background::run(self.clone().maintain(peer, names.clone()));
        Link { names, _task: task }
    }

    /// Opens one session after another at `peer`, and wakes the readers that may have missed a commit in between.
    async fn maintain(self, peer: NodeId, names: Arc<RemoteSubscription>) {
        let mut was_up = true;
        loop {
            let was_open = self.session(peer, &names).await;
            let is_up = self.peers.is_up(peer);
            let may_have_committed = mem::replace(&mut was_up, is_up) || is_up || was_open;
            let layout = self.layouts.current();
            for name in names.names() {
                if may_have_committed || layout.as_ref().is_none_or(|it| self.is_cut_off(it, &name))
                {
                    self.readers.notify(&name);
                }
            }
            sleep(if was_open { REOPEN_DELAY } else { HEARTBEAT }).await;
            names.reset();
        }
    }

    /// Returns whether so many replicas of `name` seem down that they could commit on the other side of a partition. A client of this
    /// node may be able to read there.
    fn is_cut_off(&self, layout: &Layout, name: &[u8]) -> bool {
        let replicas = layout.replicas(layout.bucket_of(name));
        let down = replicas.iter().filter(|it| **it != self.id && !self.peers.is_up(**it));
        2 * down.count() > replicas.len()
    }

    /// Sends updates and heartbeats until a request fails. Returns whether any succeeded.
    async fn session(&self, peer: NodeId, names: &RemoteSubscription) -> bool {
        let (session, mut is_open) = (self.random.next_u64(), false);
        loop {
            let update = names.take_update(NAMES_MAX);
            let (add, remove) = (to_wire(&update.add), to_wire(&update.remove));
            let request = Subscribe { session, is_first: !is_open, add, remove };
            if self.send(peer, &request).await != Some(true) {
                return is_open;
            }
            is_open = true;
            update.add.iter().for_each(|name| self.readers.notify(name));
            // After a timeout, the empty update is the heartbeat.
            let _ = timeout(HEARTBEAT, names.updated()).await;
        }
    }

    async fn send(&self, peer: NodeId, request: &Subscribe) -> Option<bool> {
        let body = format::encode(WHAT, request).ok()?;
        let reply = self.peers.call_untracked(peer, SUBSCRIBE, body, CALL_TIMEOUT).await.ok()?;
        format::decode(WHAT, &reply).ok()
    }
}
