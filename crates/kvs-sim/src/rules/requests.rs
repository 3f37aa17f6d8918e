//! Disables rules by rewriting the requests between nodes.
//!
//! Requests are rewritten before they reach a node, and responses before they leave it.

use std::collections::{BTreeMap, BTreeSet};

use kvs_core::internal::binary;
use kvs_rng::coordinator::message::{DIGESTS, READ, STORE};
use kvs_rng::hash::Bucket;
use kvs_rng::layout::Stage;
use kvs_rng::node::{COLLECTION, RELAY};
use kvs_rng::replica::Leaves;
use kvs_rng::transport::frame::{Frame, Kind};
use kvs_rng::version::Versions;

use super::Rule;
use crate::world::World;

/// The version byte that starts each message.
const VERSION: u8 = 1;
/// The status byte of a record response: success, or a layout mismatch.
const DONE: u8 = 0;
const LAYOUT: u8 = 1;
/// The requests of a GC round: get a node's watermark, and run anti-entropy.
pub(crate) const MARK: [u8; 2] = [VERSION, 1];
const COMPARE: [u8; 2] = [VERSION, 2];
/// The id bit that marks requests injected by the proxy.
const INJECTED: u64 = 1 << 63;

/// Rewrites the requests to a node on one connection.
pub(crate) struct Requests {
    world: World,
    node: usize,
    /// The requests whose responses are intercepted, by id.
    open: BTreeMap<u64, Frame>,
    /// The node's saved response to an early anti-entropy request.
    compared: Option<Vec<u8>>,
    /// The buckets whose read of this outgoing replica was skipped.
    skipped: BTreeSet<Bucket>,
}

impl Requests {
    pub(crate) fn new(world: World, node: usize) -> Self {
        Self { world, node, open: BTreeMap::new(), compared: None, skipped: BTreeSet::new() }
    }

    /// Returns whether the proxy injected this request.
    pub(crate) fn is_injected(request: &Frame) -> bool {
        request.id & INJECTED != 0
    }

    /// Handles a frame for the node. Returns a request to forward, or a response for the sender.
    pub(crate) fn asked(&mut self, request: Frame) -> Frame {
        if self.skips(&request)
            && let Some(nothing) = self.nothing(&request)
        {
            return answer(&request, nothing);
        }
        match (self.world.scenario.without, request.code) {
            (Some(Rule::BothLists), READ | STORE) | (Some(Rule::LastReading), DIGESTS) => {
                if let Some(nothing) = self.nothing(&request) {
                    return answer(&request, nothing);
                }
            }
            // No node knows this method.
            (Some(Rule::Relays), RELAY) => return Frame { code: 0, ..request },
            // Split the layout check from the write by sending an empty write first.
            (Some(Rule::Fence), STORE) => {
                if let Some(Store { since, bucket, .. }) = Store::read(&request) {
                    return self.first(request, Store { since, bucket, items: &[0] }.body());
                }
            }
            (Some(Rule::MarksFirst), COLLECTION) if request.body == MARK => {
                return self.first(request, COMPARE.to_vec());
            }
            (Some(Rule::MarksFirst), COLLECTION) if request.body == COMPARE => {
                if let Some(compared) = self.compared.take() {
                    return answer(&request, compared);
                }
            }
            (Some(Rule::OneCount | Rule::FreshRepairs), STORE) => {
                self.open.insert(request.id, request.clone());
            }
            _ => {}
        }
        request
    }

    /// Handles a frame from the node. Returns a response to forward, or another request for the node.
    pub(crate) fn answered(&mut self, mut answer: Frame) -> Frame {
        let Some(request) = self.open.remove(&answer.id) else { return answer };
        let is_first = Self::is_injected(&answer);
        match (request.code, answer.body.as_slice()) {
            (STORE, [VERSION, DONE, ..]) if is_first => {
                self.open.insert(request.id, request.clone());
                return request;
            }
            (STORE, [VERSION, LAYOUT, mine @ ..]) if !is_first => {
                if let Some(again) = self.under(&request, mine) {
                    self.open.insert(again.id, again.clone());
                    return again;
                }
            }
            (COLLECTION, compared) if answer.kind == Kind::Answer => {
                self.compared = Some(compared.to_vec());
                return request;
            }
            _ => {}
        }
        answer.id = request.id;
        answer
    }

    /// Returns whether `request` is the final catch-up's extra read of an outgoing replica, and the scenario skips those. That read
    /// precedes the one that counts towards a quorum.
    fn skips(&mut self, request: &Frame) -> bool {
        if !self.world.scenario.skips_outgoing || request.code != DIGESTS {
            return false;
        }
        let (Some(Store { bucket, .. }), Some((node, layout))) =
            (Store::read(request), self.world.known_by(self.node))
        else {
            return false;
        };
        layout.stage(bucket) == Stage::Joint
            && !layout.table().replicas(bucket).contains(&node)
            && self.skipped.insert(bucket)
    }

    /// Sends the node a request with `body` first, and holds `request` back.
    fn first(&mut self, request: Frame, body: Vec<u8>) -> Frame {
        let first = Frame { id: request.id | INJECTED, body, ..request };
        self.open.insert(first.id, request);
        first
    }

    /// Rewrites a request to the node's own layout version, if only the disabled rule would reject it.
    fn under(&self, request: &Frame, mine: &[u8]) -> Option<Frame> {
        let mine: u64 = binary::from_bytes(mine).ok()?;
        let store = Store::read(request)?;
        let moved = self.world.newest_layout()?.since(store.bucket);
        let is_left_out = match self.world.scenario.without? {
            Rule::OneCount => moved > store.since,
            Rule::FreshRepairs => moved <= store.since,
            _ => true,
        };
        let body = Store { since: mine, ..store }.body();
        (is_left_out && mine > store.since).then(|| Frame { body, ..request.clone() })
    }

    /// Fakes the response of a node that holds nothing and acknowledges everything, where the disabled rule would make
    /// it irrelevant in the joint stage.
    fn nothing(&self, request: &Frame) -> Option<Vec<u8>> {
        let (node, layout) = self.world.known_by(self.node)?;
        let (since, bucket, answer) = match request.code {
            READ => {
                let body = request.body.strip_prefix(&[VERSION])?;
                let ((since, partition), _) = binary::take::<(u64, Vec<u8>)>(body).ok()?;
                let held = Versions::default().encode();
                (since, layout.bucket_of(&partition), binary::to_vec(&(DONE, held)))
            }
            code => {
                let Store { since, bucket, .. } = Store::read(request)?;
                let is_complete = true;
                let answer = match code {
                    DIGESTS => binary::to_vec(&(DONE, Leaves::default(), is_complete)),
                    _ => binary::to_vec(&(DONE, Vec::<u8>::new())),
                };
                (since, bucket, answer)
            }
        };
        let is_selected = request.code == DIGESTS || layout.is_joiner(bucket, node);
        let is_joint =
            layout.stage(bucket) == Stage::Joint && layout.records_since(bucket) == since;
        (is_selected && is_joint).then(|| message(answer))
    }
}

/// A replica write request.
struct Store<'a> {
    /// The bucket's layout version according to the sender.
    since: u64,
    bucket: Bucket,
    items: &'a [u8],
}

impl<'a> Store<'a> {
    fn read(request: &'a Frame) -> Option<Self> {
        let body = request.body.strip_prefix(&[VERSION])?;
        let ((since, bucket), items) = binary::take::<(u64, u32)>(body).ok()?;
        Some(Self { since, bucket: Bucket(bucket), items })
    }

    fn body(&self) -> Vec<u8> {
        let head = message(binary::to_vec(&(self.since, self.bucket.0)));
        [&head, self.items].concat()
    }
}

fn answer(request: &Frame, body: Vec<u8>) -> Frame {
    Frame { kind: Kind::Answer, id: request.id, code: 0, body }
}

fn message(encoded: Result<Vec<u8>, binary::Error>) -> Vec<u8> {
    [vec![VERSION], encoded.unwrap_or_default()].concat()
}
