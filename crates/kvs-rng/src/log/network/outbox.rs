//! Batches outgoing log messages.
//!
//! Messages that are queued for one node share a request, whatever their buckets. A reply rides on the response to any
//! request from that node that is being handled, or else goes in a request of its own. Messages may be reordered or
//! lost, which the protocol tolerates.
//!
//! A commit needs only a majority, so the entries for the slower replicas are [deferrable](Urgency::Deferrable). Under load,
//! those replicas get fewer and larger requests.
//!
//! A large machine divides the buckets among several *lanes*. Each has its own lock and requests, and a share of the limits.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use kvs_core::internal::Shards;
use kvs_core::memory::Pool;
use parking_lot::MutexGuard;
use tokio::time::{Instant, sleep};

use super::health::PeerHealth;
use super::item::{Item, WHAT};
use super::round_trip::RoundTrip;
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::log::REQUEST;
use crate::log::core::release_capacity;
use crate::log::disk::format;
use crate::log::stamps::Stamps;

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
/// The longest time for which a message is deferred. If the fastest replica stalls, a write can wait for two such messages.
const DEFERRAL: Duration = Duration::from_millis(5);
/// A queue of this size is sent at once.
const DEFERRED_BYTES_MAX: usize = 64 << 10;

/// How soon a message has to be sent.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Urgency {
    Immediate,
    /// If its node was just sent a request, the message waits briefly for others.
    Deferrable,
}

/// When a queue's messages are sent.
#[derive(Clone, Copy, Default, PartialEq)]
enum Due {
    #[default]
    Now,
    /// After a timer that has yet to be [started](Outbox::wait_for_deferred).
    NeedsTimer,
    AfterTimer,
}

/// Sends the messages of all buckets of a node.
pub(crate) struct Outbox {
    peers: Arc<PeerHealth>,
    stamps: Arc<Stamps>,
    lanes: Shards<BTreeMap<NodeId, PeerQueue>>,
    calls: AtomicU64,
    is_closed: AtomicBool,
}

/// A request that has a slot, and must be [sent](Outbox::send).
pub(crate) struct Request {
    pub(crate) to: NodeId,
    lane: usize,
    frame: Frame,
}

/// The queues for one peer in one lane.
#[derive(Default)]
struct PeerQueue {
    items: VecDeque<Item>,
    bytes: usize,
    due: Due,
    /// When the last request started.
    requested: Option<Instant>,
    /// The number of requests in flight.
    calls: usize,
    /// The total size of the requests. They share one link, so each may have to wait for the others.
    sending: usize,
    /// Replies that will ride on the response to one of the peer's requests.
    answers: VecDeque<Item>,
    /// The number of the peer's requests that are being handled.
    serving: usize,
    round_trip: RoundTrip,
}

/// The result of a request.
pub(crate) struct Sent {
    /// The buckets that expect a reply.
    pub(crate) asked: Vec<Bucket>,
    /// The peer's replies, or `None` if the request failed.
    pub(crate) answers: Option<Vec<Item>>,
}

impl Outbox {
    pub(crate) fn new(peers: Arc<PeerHealth>, lanes: usize, stamps: Arc<Stamps>) -> Self {
        let (calls, is_closed) = (AtomicU64::new(0), AtomicBool::new(false));
        Self { peers, stamps, lanes: Shards::new(lanes), calls, is_closed }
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

    /// Queues a message. Returns the lane that has to [take](Self::take) it, and `None` if it was dropped or will ride on
    /// a response.
    pub(crate) fn push(&self, to: NodeId, item: Item, urgency: Urgency) -> Option<usize> {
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
        if urgency == Urgency::Immediate || peer.bytes >= DEFERRED_BYTES_MAX {
            peer.due = Due::Now;
        } else if peer.items.is_empty() && peer.requested.is_some_and(|at| at.elapsed() < DEFERRAL)
        {
            peer.due = Due::NeedsTimer;
        }
        peer.items.push_back(item);
        Some(lane)
    }

    /// Returns whether a lane could send a request now, or needs a timer for deferred messages.
    pub(crate) fn is_ready(&self, lane: usize) -> bool {
        self.lanes
            .lock_at(lane)
            .values()
            .any(|peer| peer.due == Due::NeedsTimer || self.can_send(peer))
    }

    /// Waits until the lane's newly deferred messages are due. Returns `false` at once if there are none.
    pub(crate) async fn wait_for_deferred(&self, lane: usize) -> bool {
        let advance = |from, to| {
            let mut has_changed = false;
            for peer in self.lanes.lock_at(lane).values_mut().filter(|peer| peer.due == from) {
                (peer.due, has_changed) = (to, true);
            }
            has_changed
        };
        if !advance(Due::NeedsTimer, Due::AfterTimer) {
            return false;
        }
        sleep(DEFERRAL).await;
        advance(Due::AfterTimer, Due::Now)
    }

    fn can_send(&self, peer: &PeerQueue) -> bool {
        peer.due == Due::Now
            && !peer.items.is_empty()
            && peer.calls < self.share(CALLS_MAX).max(LANE_CALLS_MIN)
    }

    /// Dequeues the messages of a lane, for as many requests as it may start.
    pub(crate) fn take(&self, lane: usize) -> Vec<Request> {
        let mut requests = Vec::new();
        for (&to, peer) in self.lanes.lock_at(lane).iter_mut() {
            while self.can_send(peer) {
                let mut frame = Frame::default();
                frame.fill(&mut peer.items, self.share(FRAME_BYTES));
                peer.calls += 1;
                peer.requested = Some(Instant::now());
                peer.bytes = peer.bytes.saturating_sub(frame.bytes);
                peer.sending += frame.bytes;
                requests.push(Request { to, lane, frame });
            }
        }
        requests
    }

    /// Sends a request, and releases its slot.
    pub(crate) async fn send(&self, Request { to, lane, frame }: Request) -> Sent {
        let (bytes, began) = (frame.bytes, Instant::now());
        let sent = self.call(to, frame).await;
        let now = Instant::now();
        if let Some(peer) = self.lanes.lock_at(lane).get_mut(&to) {
            peer.calls -= 1;
            peer.sending = peer.sending.saturating_sub(bytes);
            match sent.answers {
                Some(_) => peer.round_trip.record(now - began, now),
                None => peer.round_trip.raise(CALL_TIMEOUT, now),
            }
        }
        sent
    }

    /// Returns how long a node usually takes to reply to a bucket's messages, or zero if that is unknown.
    pub(crate) fn round_trip(&self, bucket: Bucket, to: NodeId, now: Instant) -> Duration {
        let waiting = self.lanes.lock_at(bucket.0 as usize);
        waiting.get(&to).and_then(|peer| peer.round_trip.get(now)).unwrap_or_default()
    }

    /// Records that a bucket is still waiting for the reply to a message that it queued at `since`.
    pub(crate) fn note_unanswered(&self, bucket: Bucket, to: NodeId, since: Instant) {
        if let Some(peer) = self.lanes.lock_at(bucket.0 as usize).get_mut(&to) {
            peer.round_trip.raise(since.elapsed(), Instant::now());
        }
    }

    /// Returns how long a slow network may need for the data that is queued or in flight to a node.
    pub(crate) fn backlog(&self, to: NodeId) -> Duration {
        time_for(self.total(to, |peer| peer.bytes + peer.sending)).min(BACKLOG_MAX)
    }

    /// Sums a size over the queues of `to` in all lanes.
    fn total(&self, to: NodeId, size: impl Fn(&PeerQueue) -> usize) -> usize {
        self.lanes.lock_each().map(|waiting| waiting.get(&to).map_or(0, &size)).sum()
    }

    async fn call(&self, to: NodeId, Frame { items, bytes }: Frame) -> Sent {
        let timeout = CALL_TIMEOUT + time_for(self.total(to, |peer| peer.sending));
        let asked = items.iter().filter(|item| item.message.is_request());
        let asked = asked.map(|item| Bucket(item.bucket)).collect();
        let body = match format::encode_in(Vec::with_capacity(bytes), WHAT, &items) {
            Ok(body) if !self.is_closed() => self.stamps.attach_to_log(body),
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
            format::decode(WHAT, self.stamps.receive(&answers)).unwrap_or_else(|error| {
                tracing::warn!(%to, %error, "could not decode a peer's log messages");
                Vec::new()
            })
        });
        Sent { asked, answers }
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
    use super::Urgency::{Deferrable, Immediate};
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
        (Outbox::new(Arc::new(peers), lanes, Stamps::off()), other, epoch)
    }

    fn ask(bucket: u32, epoch: Epoch) -> Item {
        Item::new(Bucket(bucket), Message::Prepare { epoch, layout: 1 }, vec![])
    }

    #[tokio::test]
    async fn queued_messages_share_a_request() {
        let (outbox, to, epoch) = outbox(1);
        assert!(!outbox.is_ready(0), "the queue is empty");
        assert_eq!(
            [1, 2].map(|bucket| outbox.push(to, ask(bucket, epoch), Immediate)),
            [Some(0); 2]
        );
        assert!(outbox.is_ready(0));
        let sent = outbox.send(outbox.take(0).remove(0)).await;
        assert_eq!(sent.asked, [Bucket(1), Bucket(2)]);
        assert_eq!(sent.answers.unwrap(), [ask(1, epoch), ask(2, epoch)]);
        assert!(outbox.take(0).is_empty());
        assert_eq!(outbox.calls(), 1);
    }

    #[tokio::test]
    async fn messages_wait_while_too_many_requests_are_in_flight() {
        let (outbox, to, epoch) = outbox(1);
        let mut requests = Vec::new();
        for bucket in 0..10 {
            outbox.push(to, ask(bucket, epoch), Immediate);
            requests.extend(outbox.take(0));
        }
        assert!(requests.len() == CALLS_MAX && !outbox.is_ready(0));
        outbox.send(requests.remove(0)).await;
        assert_eq!(outbox.send(outbox.take(0).remove(0)).await.asked.len(), 10 - CALLS_MAX);
    }

    #[tokio::test(start_paused = true)]
    async fn a_deferred_message_waits_for_the_timer_an_urgent_message_or_a_large_queue() {
        let (outbox, to, epoch) = outbox(1);
        let push = |item, urgency| {
            outbox.push(to, item, urgency);
            outbox.take(0).iter().map(|it| it.frame.items.len()).sum::<usize>()
        };
        let rows = vec![(Bytes(vec![]), Bytes(vec![0; DEFERRED_BYTES_MAX]))];
        assert_eq!(push(ask(0, epoch), Deferrable), 1, "the node had no recent request");
        assert_eq!([push(ask(1, epoch), Deferrable), push(ask(2, epoch), Immediate)], [0, 2]);
        assert_eq!(push(ask(3, epoch), Deferrable), 0);
        assert_eq!(push(Item { rows, ..ask(4, epoch) }, Deferrable), 2);
        assert_eq!(push(ask(5, epoch), Deferrable), 0);
        assert!(outbox.is_ready(0) && outbox.wait_for_deferred(0).await);
        assert_eq!(outbox.take(0).len(), 1);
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
            outbox.push(to, ask(bucket, epoch), Immediate);
        }
        let mut asked = Vec::new();
        for request in (0..2).flat_map(|lane| outbox.take(lane)) {
            asked.push(outbox.send(request).await.asked);
        }
        assert_eq!(asked, [[Bucket(0), Bucket(2)], [Bucket(1), Bucket(3)]]);
    }

    #[test]
    fn a_lane_may_fill_the_whole_queue() {
        let (outbox, to, epoch) = outbox(8);
        let half = WAITING_BYTES_MAX.min(Pool::Replication.bytes()) / 2;
        let large = || Item { rows: vec![(Bytes(vec![]), Bytes(vec![0; half]))], ..ask(0, epoch) };
        assert!(
            outbox.push(to, large(), Immediate).is_some()
                && outbox.push(to, ask(8, epoch), Immediate).is_some()
        );
        assert!(outbox.push(to, large(), Immediate).is_none());
    }

    #[tokio::test]
    async fn a_reply_rides_on_a_pending_response() {
        let (outbox, to, epoch) = outbox(2);
        let refused = Message::Refused { epoch, promised: epoch, layout: 1 };
        let answer = || Item::new(Bucket(1), refused.clone(), vec![]);
        outbox.serve(to);
        assert!(outbox.push(to, answer(), Immediate).is_none(), "the reply waits for the response");
        assert_eq!(outbox.answers(to), [answer()]);
        outbox.push(to, answer(), Immediate);
        assert_eq!(outbox.served(to), [answer()], "the reply missed the response");
        assert!(outbox.push(to, answer(), Immediate).is_some(), "the reply needs its own request");
    }
}
