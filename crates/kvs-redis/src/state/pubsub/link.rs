//! The ordered stream of requests from this node to another member.
//!
//! A link has one call in flight, and sends everything that has queued up behind it as the next batch. It never repeats
//! a call. If a call fails or the queue overflows, the next batch that arrives reports the loss, and the receiver
//! disconnects the subscribers that it had at that time.
//!
//! A member without a Redis port has no handler for these calls and no subscribers.

use std::collections::{BTreeMap, VecDeque};
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use kvs::cluster::{NodeId, OwnerCallError, Owners};
use kvs::env::Background;
use kvs::internal::Service;
use kvs::memory::Pool;
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, timeout, timeout_at};

use super::broker::Broker;
use super::wire::{Batch, Request, Response, decode, encode};

const SERVICE: Service = Service { region: "redis/pubsub", timeout: Duration::from_secs(10) };
/// A batch ends once it has reached this size.
const BATCH_BYTES: usize = 1 << 20;
/// Maximum size of the queue for a stalled node. Other queues are bounded because their clients wait.
const STALLED_BYTES_MAX: usize = 64 << 20;
/// How often an idle link retries a node that is stalled, or that has not been told about a loss.
const PROBE_INTERVAL: Duration = Duration::from_millis(500);

/// The sending side. Dropping it discards the queue.
pub(super) struct Link {
    queue: Arc<Queue>,
    _sender: Background,
}

#[derive(Default)]
struct Queue {
    state: Mutex<State>,
    filled: Notify,
}

#[derive(Default)]
struct State {
    entries: VecDeque<Entry>,
    /// The total size of `entries`.
    bytes: usize,
    /// Whether a client has given up waiting since the node last responded.
    is_stalled: bool,
    /// The time of the latest loss that has not been reported.
    lost_at: Option<Instant>,
}

struct Entry {
    request: Arc<Request>,
    respond: oneshot::Sender<Response>,
}

impl Entry {
    fn is_message(&self) -> bool {
        matches!(*self.request, Request::Publish(_))
    }
}

impl Link {
    /// Starts a link to `peer`. The `id` must be random.
    pub(super) fn start(owners: Arc<dyn Owners>, peer: NodeId, id: u64) -> Self {
        let queue = Arc::new(Queue::default());
        Self { _sender: Background::run(send_batches(queue.clone(), owners, peer, id)), queue }
    }

    /// Queues a request. Returns `None` if the node is stalled, in which case it gets only messages.
    pub(super) fn send(&self, request: &Arc<Request>) -> Option<Receipt> {
        let (respond, response) = oneshot::channel();
        let entry = Entry { request: request.clone(), respond };
        let mut state = self.queue.state.lock();
        if state.is_stalled && !entry.is_message() {
            return None;
        }
        if state.is_stalled && state.bytes > STALLED_BYTES_MAX.min(Pool::Messages.bytes()) {
            (state.entries, state.bytes) = (VecDeque::new(), 0);
            state.lost_at = Some(Instant::now());
        }
        state.bytes += request.bytes();
        state.entries.push_back(entry);
        self.queue.filled.notify_one();
        (!state.is_stalled).then(|| Receipt { response, queue: self.queue.clone() })
    }
}

/// The pending response of one node.
pub(super) struct Receipt {
    response: oneshot::Receiver<Response>,
    queue: Arc<Queue>,
}

impl Receipt {
    /// Returns the response, or `None` if the node has no Redis port, is unreachable or misses the deadline.
    pub(super) async fn wait(self, deadline: Instant) -> Option<Response> {
        let response = timeout_at(deadline, self.response).await;
        if response.is_err() {
            self.queue.state.lock().is_stalled = true;
            self.queue.filled.notify_one();
        }
        response.ok()?.ok()
    }
}

impl Queue {
    /// Waits until there are requests or a probe is due.
    async fn ready(&self) {
        loop {
            let needs_probe = {
                let state = self.state.lock();
                if !state.entries.is_empty() {
                    return;
                }
                state.is_stalled || state.lost_at.is_some()
            };
            if !needs_probe {
                self.filled.notified().await;
            } else if timeout(PROBE_INTERVAL, self.filled.notified()).await.is_err() {
                return;
            }
        }
    }

    /// Removes the next batch, and the loss that it must report.
    fn take_batch(&self) -> (Vec<Entry>, Option<Instant>) {
        let mut state = self.state.lock();
        let (mut entries, mut bytes) = (Vec::new(), 0);
        while let Some(entry) = state.entries.pop_front() {
            bytes += entry.request.bytes();
            // One list of names can fill the reply.
            let is_last = bytes >= BATCH_BYTES || matches!(*entry.request, Request::Names { .. });
            entries.push(entry);
            if is_last {
                break;
            }
        }
        state.bytes -= bytes;
        (entries, state.lost_at.take())
    }
}

async fn send_batches(queue: Arc<Queue>, owners: Arc<dyn Owners>, peer: NodeId, link: u64) {
    for number in 0..u64::MAX {
        queue.ready().await;
        let (entries, lost_at) = queue.take_batch();
        let lost_ms_ago = lost_at.map(|at| u64::try_from(at.elapsed().as_millis()).unwrap_or(0));
        let requests: Vec<&Request> = entries.iter().map(|entry| &*entry.request).collect();
        let body = encode(&Batch { link, number, lost_ms_ago, requests });
        let responses = match SERVICE.call(&*owners, peer, body).await {
            Ok(reply) => decode::<Vec<Response>>(&reply),
            Err(OwnerCallError::NoRegion { .. }) => Some(Vec::new()),
            Err(_) => None,
        };
        let Some(responses) = responses else {
            let lost_now = entries.iter().any(Entry::is_message).then(Instant::now);
            let mut state = queue.state.lock();
            state.lost_at = state.lost_at.max(lost_at).max(lost_now);
            continue;
        };
        queue.state.lock().is_stalled = false;
        for (entry, response) in entries.into_iter().zip(responses) {
            // The client may have stopped waiting.
            drop(entry.respond.send(response));
        }
    }
}

/// The receiving side of all links to this node.
pub(super) struct Inbound {
    broker: Arc<Broker>,
    /// The link id and the number of each node's latest batch.
    latest: Mutex<BTreeMap<NodeId, (u64, u64)>>,
}

impl Inbound {
    /// Starts receiving batches. The reply to an invalid batch is empty, which the sender treats as a loss.
    pub(super) fn serve(broker: Arc<Broker>, owners: &dyn Owners) {
        let inbound = Self { broker, latest: Mutex::default() };
        SERVICE.serve(owners, move |from, body| {
            ready(decode(&body).map(|batch| encode(&inbound.handle(from, &batch))))
        });
    }

    fn handle(&self, from: NodeId, batch: &Batch<Request>) -> Vec<Response> {
        {
            let mut latest = self.latest.lock();
            let (link, number) = latest.entry(from).or_default();
            // A call that its sender has given up can arrive after the next one, which has reported it as lost.
            if *link == batch.link && *number > batch.number {
                return Vec::new();
            }
            (*link, *number) = (batch.link, batch.number);
        }
        if let Some(age) = batch.lost_ms_ago {
            self.broker.disconnect_older_than(Duration::from_millis(age));
        }
        batch.requests.iter().map(|request| self.broker.handle(request)).collect()
    }
}
