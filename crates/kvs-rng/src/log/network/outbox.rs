//! Batches outgoing log messages.
//!
//! Messages that are queued for one node share a request, whatever their buckets. A reply rides on the response to any
//! request from that node that is being handled, or else goes in a request of its own. Messages may be reordered or
//! lost, which the protocol tolerates.
//!
//! A large machine divides the buckets among several *lanes*. Each has its own lock and requests, and a share of the limits.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use kvs_core::internal::Shards;
use kvs_core::memory::Pool;
use parking_lot::MutexGuard;

use super::health::PeerHealth;
use super::item::{Item, WHAT};
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::log::REQUEST;
use crate::log::core::release_capacity;
use crate::log::disk::format;

/// The size limit of a request. A single message may exceed it.
const FRAME_BYTES: usize = 4 << 20;
/// The maximum number of concurrent requests to one node, unless the lanes need more.
const CALLS_MAX: usize = 4;
/// The number of concurrent requests that each lane may have.
const LANE_CALLS_MIN: usize = 2;
/// The size limit of one node's queue. Further messages are dropped.
const WAITING_BYTES_MAX: usize = 64 << 20;
/// The base timeout of a request.
pub(crate) const CALL_TIMEOUT: Duration = Duration::from_secs(1);
/// The extra timeout for each MiB in flight to a node, to allow for a network as slow as 512 KiB/s. A request that
/// times out is sent again in full, so on a slower link a large one may never succeed.
const TIME_PER_MIB: Duration = Duration::from_secs(2);
/// That time is added in steps of this size, so small requests have just the base timeout.
const STEP_BYTES: usize = 64 << 10;
const STEPS_PER_MIB: u32 = (1 << 20) / STEP_BYTES as u32;
/// The longest [backlog](Outbox::backlog) that timeouts allow for.
const BACKLOG_MAX: Duration = Duration::from_secs(10);
/// The maximum number of messages in a request.
const ITEMS_MAX: usize = 65_536;

/// Sends the messages of all buckets of a node.
pub(crate) struct Outbox {
    peers: Arc<PeerHealth>,
    lanes: Shards<BTreeMap<NodeId, PeerQueue>>,
    calls: AtomicU64,
    is_closed: AtomicBool,
}

/// A peer, and one of the lanes to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Route {
    pub(crate) to: NodeId,
    lane: usize,
}

/// The queues of one route.
#[derive(Default)]
struct PeerQueue {
    items: VecDeque<Item>,
    bytes: usize,
    /// The number of senders, each with at most one request in flight.
    calls: usize,
    /// How many of them have yet to take their first messages.
    starting: usize,
    /// The total size of the requests. They share one link, so each may have to wait for the others.
    sending: usize,
    /// Replies that will ride on the response to one of the peer's requests.
    answers: VecDeque<Item>,
    /// The number of the peer's requests that are being handled.
    serving: usize,
}

/// The result of a request.
pub(crate) struct Sent {
    /// The buckets that expect a reply.
    pub(crate) asked: Vec<Bucket>,
    /// The peer's replies, or `None` if the request failed.
    pub(crate) answers: Option<Vec<Item>>,
}

impl Outbox {
    pub(crate) fn new(peers: Arc<PeerHealth>, lanes: usize) -> Self {
        let (calls, is_closed) = (AtomicU64::new(0), AtomicBool::new(false));
        Self { peers, lanes: Shards::new(lanes), calls, is_closed }
    }

    /// Returns one lane's share of a limit.
    fn share(&self, limit: usize) -> usize {
        limit / self.lanes.count()
    }

    /// Stops sending.
    pub(crate) fn close(&self) {
        self.is_closed.store(true, Ordering::Release);
    }

    fn is_closed(&self) -> bool {
        self.is_closed.load(Ordering::Acquire)
    }

    /// Returns the number of requests sent so far.
    pub(crate) fn calls(&self) -> u64 {
        self.calls.load(Ordering::Relaxed)
    }

    /// Queues a message. Returns its route if it needs a sender to [begin](Self::begin), and `None` if it was dropped
    /// or will ride on a response.
    pub(crate) fn push(&self, to: NodeId, item: Item) -> Option<Route> {
        if self.is_closed() {
            return None;
        }
        let lane = self.lanes.index_of(item.bucket as usize);
        let mut waiting = self.lanes.lock_at(lane);
        let peer = waiting.entry(to).or_default();
        if !item.message.is_request() && peer.serving > 0 {
            peer.answers.push_back(item);
            return None;
        }
        let (size, limit) = (item.size(), WAITING_BYTES_MAX.min(Pool::Replication.bytes()));
        // One large message can exceed a lane's share, so a lane may also use what the others leave.
        let total = || self.total(to, |peer| peer.bytes);
        if !peer.items.is_empty()
            && peer.bytes + size > self.share(limit)
            && MutexGuard::unlocked(&mut waiting, total) + size > limit
        {
            tracing::warn!(%to, "the send queue for a node is full; dropped a log message");
            return None;
        }
        let peer = waiting.entry(to).or_default();
        peer.bytes += size;
        peer.items.push_back(item);
        Some(Route { to, lane })
    }

    /// Returns `true` if the route needs another sender, and may have one. The caller must then call
    /// [`next`](Self::next) until it returns `None`.
    pub(crate) fn begin(&self, route: Route) -> bool {
        self.lanes.lock_at(route.lane).get_mut(&route.to).is_some_and(|peer| self.add_sender(peer))
    }

    /// Calls [`begin`](Self::begin) for all routes, and returns those that the caller must send on.
    pub(crate) fn begin_all(&self) -> Vec<Route> {
        let mut begun = Vec::new();
        for (lane, mut waiting) in self.lanes.lock_each().enumerate() {
            for (&to, peer) in waiting.iter_mut() {
                begun.extend(self.add_sender(peer).then_some(Route { to, lane }));
            }
        }
        begun
    }

    fn add_sender(&self, peer: &mut PeerQueue) -> bool {
        let begins = peer.bytes > peer.starting * self.share(FRAME_BYTES)
            && peer.calls < self.share(CALLS_MAX).max(LANE_CALLS_MIN);
        peer.calls += usize::from(begins);
        peer.starting += usize::from(begins);
        begins
    }

    /// Sends one request. Returns `None` if the queue is empty, which releases the caller's request slot.
    pub(crate) async fn next(&self, route: Route) -> Option<Sent> {
        let request = self.take(route)?;
        let bytes = request.bytes;
        let sent = self.send(route.to, request).await;
        if let Some(peer) = self.lanes.lock_at(route.lane).get_mut(&route.to) {
            peer.sending = peer.sending.saturating_sub(bytes);
        }
        Some(sent)
    }

    /// Returns how long a slow network may need for the data that is queued or in flight to a node.
    pub(crate) fn backlog(&self, to: NodeId) -> Duration {
        time_for(self.total(to, |peer| peer.bytes + peer.sending)).min(BACKLOG_MAX)
    }

    /// Sums a size over the queues of `to` in all lanes.
    fn total(&self, to: NodeId, size: impl Fn(&PeerQueue) -> usize) -> usize {
        self.lanes.lock_each().map(|waiting| waiting.get(&to).map_or(0, &size)).sum()
    }

    async fn send(&self, to: NodeId, Frame { items, bytes }: Frame) -> Sent {
        let timeout = CALL_TIMEOUT + time_for(self.total(to, |peer| peer.sending));
        let asked = items.iter().filter(|item| item.message.is_request());
        let asked = asked.map(|item| Bucket(item.bucket)).collect();
        let body = match format::encode_in(Vec::with_capacity(bytes), WHAT, &items) {
            Ok(body) if !self.is_closed() => body,
            Ok(_) => return Sent { asked, answers: None },
            Err(error) => {
                tracing::error!(%to, %error, "could not encode log messages");
                return Sent { asked, answers: None };
            }
        };
        drop(items);
        self.calls.fetch_add(1, Ordering::Relaxed);
        let answers = self.peers.call(to, REQUEST, body, timeout).await.ok();
        let answers = answers.map(|answers| {
            format::decode(WHAT, &answers).unwrap_or_else(|error| {
                tracing::warn!(%to, %error, "could not decode a peer's log messages");
                Vec::new()
            })
        });
        Sent { asked, answers }
    }

    /// Dequeues the messages for one request.
    fn take(&self, route: Route) -> Option<Frame> {
        let mut waiting = self.lanes.lock_at(route.lane);
        let peer = waiting.get_mut(&route.to)?;
        peer.starting = peer.starting.saturating_sub(1);
        if peer.items.is_empty() {
            peer.calls -= 1;
            return None;
        }
        let mut request = Frame::default();
        request.fill(&mut peer.items, self.share(FRAME_BYTES));
        peer.bytes = peer.bytes.saturating_sub(request.bytes);
        peer.sending += request.bytes;
        Some(request)
    }

    /// Records that a request from `from` is being handled, so that replies wait for its response.
    pub(crate) fn serve(&self, from: NodeId) {
        self.lanes
            .lock_each()
            .for_each(|mut waiting| waiting.entry(from).or_default().serving += 1);
    }

    /// Takes the replies for a response to `from`.
    pub(crate) fn answers(&self, from: NodeId) -> Vec<Item> {
        let mut response = Frame::default();
        for mut waiting in self.lanes.lock_each() {
            if let Some(peer) = waiting.get_mut(&from) {
                response.fill(&mut peer.answers, FRAME_BYTES);
            }
        }
        response.items
    }

    /// Records that a request from `from` is finished. If it was the last, returns the leftover replies, which the
    /// caller must send.
    pub(crate) fn served(&self, from: NodeId) -> Vec<Item> {
        let mut leftover = Vec::new();
        for mut waiting in self.lanes.lock_each() {
            let Some(peer) = waiting.get_mut(&from) else { continue };
            peer.serving = peer.serving.saturating_sub(1);
            if peer.serving == 0 {
                leftover.extend(peer.answers.drain(..));
                release_capacity(&mut peer.answers);
            }
        }
        leftover
    }
}

/// Returns how long a slow network may need for `bytes`.
fn time_for(bytes: usize) -> Duration {
    TIME_PER_MIB / STEPS_PER_MIB * u32::try_from(bytes / STEP_BYTES).unwrap_or(u32::MAX)
}

/// The messages of one request or response, and their size.
#[derive(Default)]
struct Frame {
    items: Vec<Item>,
    bytes: usize,
}

impl Frame {
    /// Takes as many of the `waiting` messages as fit in `bytes_max`. An empty frame takes at least one.
    fn fill(&mut self, waiting: &mut VecDeque<Item>, bytes_max: usize) {
        self.items.reserve(waiting.len().min(ITEMS_MAX));
        while self.items.len() < ITEMS_MAX
            && let Some(size) = waiting.front().map(Item::size)
            && (self.items.is_empty() || self.bytes + size <= bytes_max)
        {
            self.bytes += size;
            self.items.extend(waiting.pop_front());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bytes::Bytes;
    use crate::identity::Incarnation;
    use crate::log::core::Message;
    use crate::log::entry::Epoch;
    use crate::tests::peer::FakePeer;

    fn outbox(lanes: usize) -> (Outbox, NodeId, Epoch) {
        let [me, other] = [1, 2].map(|byte| NodeId::from_bytes([byte; 16]));
        let echo = Arc::new(FakePeer::default());
        let peers = PeerHealth::new(me, echo.clone(), echo, false);
        let epoch = Epoch { counter: 1, node: me, incarnation: Incarnation(1) };
        (Outbox::new(Arc::new(peers), lanes), other, epoch)
    }

    fn ask(bucket: u32, epoch: Epoch) -> Item {
        Item::new(Bucket(bucket), Message::Prepare { epoch, layout: 1 }, vec![])
    }

    #[tokio::test]
    async fn queued_messages_share_a_sender_and_a_request() {
        let (outbox, to, epoch) = outbox(1);
        assert!(outbox.begin_all().is_empty(), "the queue is empty");
        let route = outbox.push(to, ask(1, epoch)).unwrap();
        assert!(outbox.begin(route));
        assert_eq!(outbox.push(to, ask(2, epoch)), Some(route));
        assert!(!outbox.begin(route), "the first sender will take it");
        let sent = outbox.next(route).await.unwrap();
        assert_eq!(sent.asked, [Bucket(1), Bucket(2)]);
        assert_eq!(sent.answers.unwrap(), [ask(1, epoch), ask(2, epoch)]);
        assert!(outbox.next(route).await.is_none());
        assert_eq!(outbox.calls(), 1);
    }

    #[test]
    fn a_snapshot_page_of_any_size_has_time_to_cross_a_slow_link() {
        for kib in 0..=5 << 10 {
            let transfer = Duration::from_secs(1) * kib / 512;
            assert!(transfer < CALL_TIMEOUT + time_for(kib as usize * 1024), "{kib} KiB");
        }
    }

    #[tokio::test]
    async fn each_lane_has_its_own_requests() {
        let (outbox, to, epoch) = outbox(2);
        for bucket in 0..4 {
            outbox.push(to, ask(bucket, epoch));
        }
        let mut asked = Vec::new();
        for route in outbox.begin_all() {
            asked.push(outbox.next(route).await.unwrap().asked);
        }
        assert_eq!(asked, [[Bucket(0), Bucket(2)], [Bucket(1), Bucket(3)]]);
    }

    #[test]
    fn a_lane_may_fill_the_whole_queue() {
        let (outbox, to, epoch) = outbox(8);
        let half = WAITING_BYTES_MAX.min(Pool::Replication.bytes()) / 2;
        let large = || Item { rows: vec![(Bytes(vec![]), Bytes(vec![0; half]))], ..ask(0, epoch) };
        assert!(outbox.push(to, large()).is_some() && outbox.push(to, ask(8, epoch)).is_some());
        assert!(outbox.push(to, large()).is_none());
    }

    #[tokio::test]
    async fn a_reply_rides_on_a_pending_response() {
        let (outbox, to, epoch) = outbox(2);
        let refused = Message::Refused { epoch, promised: epoch, layout: 1 };
        let answer = || Item::new(Bucket(1), refused.clone(), vec![]);
        outbox.serve(to);
        assert!(outbox.push(to, answer()).is_none(), "the reply waits for the response");
        assert_eq!(outbox.answers(to), [answer()]);
        outbox.push(to, answer());
        assert_eq!(outbox.served(to), [answer()], "the reply missed the response");
        assert!(outbox.push(to, answer()).is_some(), "the reply needs its own request");
    }
}
