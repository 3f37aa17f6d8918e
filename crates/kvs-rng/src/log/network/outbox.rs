//! Messages on their way to other nodes.
//!
//! Messages for one node that wait at the same time share a request, whatever buckets they are of.
//! An answer goes back with the request that it answers, or with any other that is being served for
//! that node; if there is none, in a request of its own. Messages may overtake each other and get
//! lost: the protocol lives with that.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use super::health::PeerHealth;
use super::item::{Item, WHAT};
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::log::REQUEST;
use crate::log::disk::format;

/// A request takes in what waits until it has this many bytes; one message may pass them.
const FRAME_BYTES: usize = 4 << 20;
/// Most requests to one node at once.
const CALLS_MAX: usize = 4;
/// Most bytes that wait for one node; what comes on top is lost.
const WAITING_BYTES_MAX: usize = 64 << 20;
/// How long a node may take to answer.
pub(crate) const CALL_TIMEOUT: Duration = Duration::from_secs(1);
/// The extra time that a slow network gets for each MiB on its way to a node.
const TIME_PER_MIB: Duration = Duration::from_secs(1);
/// The longest [backlog](Outbox::backlog) that timeouts allow for.
const BACKLOG_MAX: Duration = Duration::from_secs(10);
/// Most messages of one request.
const ITEMS_MAX: usize = 65_536;

/// Sends the messages of all buckets of a node.
pub(crate) struct Outbox {
    peers: Arc<PeerHealth>,
    waiting: Mutex<BTreeMap<NodeId, Waiting>>,
    calls: AtomicU64,
    is_closed: AtomicBool,
}

/// What waits for one node.
#[derive(Default)]
struct Waiting {
    items: VecDeque<Item>,
    bytes: usize,
    /// Requests that are on their way.
    calls: usize,
    /// Their size. They share one link, so each may have to wait for the others.
    sending: usize,
    /// Answers that wait for one of the requests that are being served.
    answers: VecDeque<Item>,
    /// Requests of that node that are being served.
    serving: usize,
}

/// What came of a request.
pub(crate) struct Sent {
    /// The buckets that asked something.
    pub(crate) asked: Vec<Bucket>,
    /// What the other node answered, if it did.
    pub(crate) answers: Option<Vec<Item>>,
}

impl Waiting {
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

    fn lock(&self) -> MutexGuard<'_, BTreeMap<NodeId, Waiting>> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sends no more.
    pub(crate) fn close(&self) {
        self.is_closed.store(true, Ordering::Release);
    }

    fn is_closed(&self) -> bool {
        self.is_closed.load(Ordering::Acquire)
    }

    /// How many requests it has sent.
    pub(crate) fn calls(&self) -> u64 {
        self.calls.load(Ordering::Relaxed)
    }

    /// Adds a message; whether it waits for somebody to [begin](Self::begin), and doesn't go with the answer
    /// to a request that is being served.
    pub(crate) fn push(&self, to: NodeId, item: Item) -> bool {
        if self.is_closed() {
            return false;
        }
        let mut waiting = self.lock();
        let peer = waiting.entry(to).or_default();
        if !item.message.is_request() && peer.serving > 0 {
            peer.answers.push_back(item);
            return false;
        }
        let size = item.size();
        if !peer.items.is_empty() && peer.bytes + size > WAITING_BYTES_MAX {
            tracing::warn!(%to, "too much waits for a node; a message is lost");
            return false;
        }
        peer.bytes += size;
        peer.items.push_back(item);
        true
    }

    /// Whether something waits for a node to which another request may go: then the caller is to send it, by
    /// calling [`next`](Self::next) until it gives nothing.
    pub(crate) fn begin(&self, to: NodeId) -> bool {
        self.lock().get_mut(&to).is_some_and(Waiting::begin)
    }

    /// The same for all nodes: those that the caller is to send to.
    pub(crate) fn begin_all(&self) -> Vec<NodeId> {
        let mut waiting = self.lock();
        let begun = waiting.iter_mut().filter_map(|(to, peer)| peer.begin().then_some(*to));
        begun.collect()
    }

    /// Sends what goes into one request; `None` if nothing waits, and then that caller sends no more.
    pub(crate) async fn next(&self, to: NodeId) -> Option<Sent> {
        let (items, timeout) = self.take(to)?;
        let bytes: usize = items.iter().map(Item::size).sum();
        let sent = self.send(to, items, timeout).await;
        if let Some(peer) = self.lock().get_mut(&to) {
            peer.sending = peer.sending.saturating_sub(bytes);
        }
        Some(sent)
    }

    /// How long a slow network may take to carry what is queued for a node or on its way there.
    pub(crate) fn backlog(&self, to: NodeId) -> Duration {
        let bytes = self.lock().get(&to).map_or(0, |peer| peer.bytes + peer.sending);
        time_for(bytes).min(BACKLOG_MAX)
    }

    async fn send(&self, to: NodeId, items: Vec<Item>, timeout: Duration) -> Sent {
        let asked = items.iter().filter(|item| item.message.is_request());
        let asked = asked.map(|item| Bucket(item.bucket)).collect();
        let body = match format::encode(WHAT, &items) {
            Ok(body) if !self.is_closed() => body,
            Ok(_) => return Sent { asked, answers: None },
            Err(error) => {
                tracing::error!(%to, %error, "messages of logs can't be encoded");
                return Sent { asked, answers: None };
            }
        };
        drop(items);
        self.calls.fetch_add(1, Ordering::Relaxed);
        let answers = self.peers.call(to, REQUEST, body, timeout).await.ok();
        let answers = answers.map(|answers| {
            format::decode(WHAT, &answers).unwrap_or_else(|error| {
                tracing::warn!(%to, %error, "an answer makes no sense");
                Vec::new()
            })
        });
        Sent { asked, answers }
    }

    /// What goes into one request, and that request's timeout.
    fn take(&self, to: NodeId) -> Option<(Vec<Item>, Duration)> {
        let mut waiting = self.lock();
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

    /// A request of `from` is being served: answers to it wait for that.
    pub(crate) fn serve(&self, from: NodeId) {
        self.lock().entry(from).or_default().serving += 1;
    }

    /// What there is to answer.
    pub(crate) fn answers(&self, from: NodeId) -> Vec<Item> {
        let mut waiting = self.lock();
        waiting.get_mut(&from).map(|peer| take(&mut peer.answers)).unwrap_or_default()
    }

    /// A request of `from` was served. Gives the answers that no other one waits for: they are to be sent.
    pub(crate) fn served(&self, from: NodeId) -> VecDeque<Item> {
        let mut waiting = self.lock();
        let Some(peer) = waiting.get_mut(&from) else { return VecDeque::new() };
        peer.serving = peer.serving.saturating_sub(1);
        if peer.serving == 0 { std::mem::take(&mut peer.answers) } else { VecDeque::new() }
    }
}

fn time_for(bytes: usize) -> Duration {
    TIME_PER_MIB * u32::try_from(bytes >> 20).unwrap_or(u32::MAX)
}

/// As many items as one request holds.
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
    use async_trait::async_trait;

    use super::*;
    use crate::identity::Incarnation;
    use crate::layout::Layout;
    use crate::log::core::Message;
    use crate::log::entry::Epoch;
    use crate::peers::{Layouts, PeerError, Peers};

    /// Another node, which answers with what it was sent.
    struct Echo;

    #[async_trait]
    impl Peers for Echo {
        async fn call(
            &self,
            _: NodeId,
            _: u16,
            body: Vec<u8>,
            _: Duration,
        ) -> Result<Vec<u8>, PeerError> {
            Ok(body)
        }

        fn is_up(&self, _: NodeId) -> bool {
            true
        }
    }

    #[async_trait]
    impl Layouts for Echo {
        fn current(&self) -> Option<Arc<Layout>> {
            None
        }

        async fn fetch_newer(&self, _: NodeId) {}
    }

    fn outbox() -> (Outbox, NodeId, Epoch) {
        let [me, other] = [1, 2].map(|byte| NodeId::from_bytes([byte; 16]));
        let peers = PeerHealth::new(me, Arc::new(Echo), Arc::new(Echo), false);
        let epoch = Epoch { counter: 1, node: me, incarnation: Incarnation(1) };
        (Outbox::new(Arc::new(peers)), other, epoch)
    }

    #[tokio::test]
    async fn messages_that_wait_share_a_request() {
        let (outbox, to, epoch) = outbox();
        assert!(!outbox.begin(to), "nothing waits");
        let ask = |bucket| Item::new(Bucket(bucket), Message::Prepare { epoch, layout: 1 }, vec![]);
        assert!(outbox.push(to, ask(1)) && outbox.push(to, ask(2)));
        assert!(outbox.begin(to));
        let sent = outbox.next(to).await.unwrap();
        assert_eq!(sent.asked, [Bucket(1), Bucket(2)]);
        assert_eq!(sent.answers.unwrap(), [ask(1), ask(2)]);
        assert!(outbox.next(to).await.is_none());
        assert_eq!(outbox.calls(), 1);
    }

    #[tokio::test]
    async fn an_answer_goes_with_the_request_that_is_served() {
        let (outbox, to, epoch) = outbox();
        let refused = Message::Refused { epoch, promised: epoch, layout: 1 };
        let answer = || Item::new(Bucket(1), refused.clone(), vec![]);
        outbox.serve(to);
        assert!(!outbox.push(to, answer()), "it waits for the request");
        assert_eq!(outbox.answers(to), [answer()]);
        outbox.push(to, answer());
        assert_eq!(outbox.served(to), [answer()], "too late for it");
        assert!(outbox.push(to, answer()), "a request of its own");
    }
}
