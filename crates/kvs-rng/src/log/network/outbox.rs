//! Batches outgoing log messages.
//!
//! Messages that are queued for one node share a request, whatever their buckets. A reply rides on the response to any
//! request from that node that is being handled, or else goes in a request of its own. Messages may be reordered or
//! lost, which the protocol tolerates.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use kvs_core::memory::Pool;
use parking_lot::Mutex;

use super::health::PeerHealth;
use super::item::{Item, WHAT};
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::log::REQUEST;
use crate::log::disk::format;

/// The size limit of a request. A single message may exceed it.
const FRAME_BYTES: usize = 4 << 20;
/// The maximum number of concurrent requests to one node.
const CALLS_MAX: usize = 4;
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
    waiting: Mutex<BTreeMap<NodeId, PeerQueue>>,
    calls: AtomicU64,
    is_closed: AtomicBool,
}

/// The queues of one peer.
#[derive(Default)]
struct PeerQueue {
    items: VecDeque<Item>,
    bytes: usize,
    /// The number of requests in flight.
    calls: usize,
    /// Their total size. They share one link, so each may have to wait for the others.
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

impl PeerQueue {
    fn begin(&mut self) -> bool {
        let begins = !self.items.is_empty() && self.calls < CALLS_MAX;
        self.calls += usize::from(begins);
        begins
    }
}

impl Outbox {
    pub(crate) fn new(peers: Arc<PeerHealth>) -> Self {
        let (calls, is_closed) = (AtomicU64::new(0), AtomicBool::new(false));
        Self { peers, waiting: Mutex::default(), calls, is_closed }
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

    /// Queues a message. Returns `true` if it needs a sender to [begin](Self::begin), and `false` if it was dropped or
    /// will ride on a response.
    pub(crate) fn push(&self, to: NodeId, item: Item) -> bool {
        if self.is_closed() {
            return false;
        }
        let mut waiting = self.waiting.lock();
        let peer = waiting.entry(to).or_default();
        if !item.message.is_request() && peer.serving > 0 {
            peer.answers.push_back(item);
            return false;
        }
        let size = item.size();
        if !peer.items.is_empty()
            && peer.bytes + size > WAITING_BYTES_MAX.min(Pool::Replication.bytes())
        {
            tracing::warn!(%to, "the send queue for a node is full; dropped a log message");
            return false;
        }
        peer.bytes += size;
        peer.items.push_back(item);
        true
    }

    /// Returns `true` if messages are queued for `to` and another request is allowed. The caller must then call
    /// [`next`](Self::next) until it returns `None`.
    pub(crate) fn begin(&self, to: NodeId) -> bool {
        self.waiting.lock().get_mut(&to).is_some_and(PeerQueue::begin)
    }

    /// Calls [`begin`](Self::begin) for all nodes, and returns those that the caller must send to.
    pub(crate) fn begin_all(&self) -> Vec<NodeId> {
        let mut waiting = self.waiting.lock();
        let begun = waiting.iter_mut().filter_map(|(to, peer)| peer.begin().then_some(*to));
        begun.collect()
    }

    /// Sends one request. Returns `None` if the queue is empty, which releases the caller's request slot.
    pub(crate) async fn next(&self, to: NodeId) -> Option<Sent> {
        let (items, timeout) = self.take(to)?;
        let bytes: usize = items.iter().map(Item::size).sum();
        let sent = self.send(to, items, timeout).await;
        if let Some(peer) = self.waiting.lock().get_mut(&to) {
            peer.sending = peer.sending.saturating_sub(bytes);
        }
        Some(sent)
    }

    /// Returns how long a slow network may need for the data that is queued or in flight to a node.
    pub(crate) fn backlog(&self, to: NodeId) -> Duration {
        let bytes = self.waiting.lock().get(&to).map_or(0, |peer| peer.bytes + peer.sending);
        time_for(bytes).min(BACKLOG_MAX)
    }

    async fn send(&self, to: NodeId, items: Vec<Item>, timeout: Duration) -> Sent {
        let asked = items.iter().filter(|item| item.message.is_request());
        let asked = asked.map(|item| Bucket(item.bucket)).collect();
        let body = match format::encode(WHAT, &items) {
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

    /// Dequeues the messages for one request, and computes its timeout.
    fn take(&self, to: NodeId) -> Option<(Vec<Item>, Duration)> {
        let mut waiting = self.waiting.lock();
        let peer = waiting.get_mut(&to)?;
        let items = take(&mut peer.items);
        if items.is_empty() {
            peer.calls -= 1;
            return None;
        }
        let bytes = items.iter().map(Item::size).sum();
        peer.bytes = peer.bytes.saturating_sub(bytes);
        peer.sending += bytes;
        Some((items, CALL_TIMEOUT + time_for(peer.sending)))
    }

    /// Records that a request from `from` is being handled, so that replies wait for its response.
    pub(crate) fn serve(&self, from: NodeId) {
        self.waiting.lock().entry(from).or_default().serving += 1;
    }

    /// Takes the replies for a response to `from`.
    pub(crate) fn answers(&self, from: NodeId) -> Vec<Item> {
        let mut waiting = self.waiting.lock();
        waiting.get_mut(&from).map(|peer| take(&mut peer.answers)).unwrap_or_default()
    }

    /// Records that a request from `from` is finished. If it was the last, returns the leftover replies, which the
    /// caller must send.
    pub(crate) fn served(&self, from: NodeId) -> VecDeque<Item> {
        let mut waiting = self.waiting.lock();
        let Some(peer) = waiting.get_mut(&from) else { return VecDeque::new() };
        peer.serving = peer.serving.saturating_sub(1);
        if peer.serving == 0 { std::mem::take(&mut peer.answers) } else { VecDeque::new() }
    }
}

/// Returns how long a slow network may need for `bytes`.
fn time_for(bytes: usize) -> Duration {
    TIME_PER_MIB / STEPS_PER_MIB * u32::try_from(bytes / STEP_BYTES).unwrap_or(u32::MAX)
}

/// Takes as many items as fit in one request.
fn take(waiting: &mut VecDeque<Item>) -> Vec<Item> {
    let mut items = Vec::new();
    let mut bytes = 0;
    while items.len() < ITEMS_MAX
        && let Some(item) =
            waiting.pop_front_if(|item| items.is_empty() || bytes + item.size() <= FRAME_BYTES)
    {
        bytes += item.size();
        items.push(item);
    }
    items
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::identity::Incarnation;
    use crate::log::core::Message;
    use crate::log::entry::Epoch;
    use crate::tests::peer::FakePeer;

    fn outbox() -> (Outbox, NodeId, Epoch) {
        let [me, other] = [1, 2].map(|byte| NodeId::from_bytes([byte; 16]));
        let echo = Arc::new(FakePeer::default());
        let peers = PeerHealth::new(me, echo.clone(), echo, false);
        let epoch = Epoch { counter: 1, node: me, incarnation: Incarnation(1) };
        (Outbox::new(Arc::new(peers)), other, epoch)
    }

    #[tokio::test]
    async fn queued_messages_share_a_request() {
        let (outbox, to, epoch) = outbox();
        assert!(!outbox.begin(to), "the queue is empty");
        let ask = |bucket| Item::new(Bucket(bucket), Message::Prepare { epoch, layout: 1 }, vec![]);
        assert!(outbox.push(to, ask(1)) && outbox.push(to, ask(2)));
        assert!(outbox.begin(to));
        let sent = outbox.next(to).await.unwrap();
        assert_eq!(sent.asked, [Bucket(1), Bucket(2)]);
        assert_eq!(sent.answers.unwrap(), [ask(1), ask(2)]);
        assert!(outbox.next(to).await.is_none());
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
    async fn a_reply_rides_on_a_pending_response() {
        let (outbox, to, epoch) = outbox();
        let refused = Message::Refused { epoch, promised: epoch, layout: 1 };
        let answer = || Item::new(Bucket(1), refused.clone(), vec![]);
        outbox.serve(to);
        assert!(!outbox.push(to, answer()), "the reply waits for the response");
        assert_eq!(outbox.answers(to), [answer()]);
        outbox.push(to, answer());
        assert_eq!(outbox.served(to), [answer()], "the reply missed the response");
        assert!(outbox.push(to, answer()), "the reply needs its own request");
    }
}
