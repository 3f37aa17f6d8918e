//! What nodes ask of each other, without a rule.
//!
//! Requests are changed before they come to a node, and answers before they leave it.

use std::collections::BTreeMap;

use kvs_rng::coordinator::message::{DIGESTS, READ, STORE};
use kvs_rng::hash::Bucket;
use kvs_rng::layout::Stage;
use kvs_rng::node::{COLLECTION, RELAY};
use kvs_rng::replica::Leaves;
use kvs_rng::transport::frame::{Frame, Kind};
use kvs_rng::version::Versions;

use super::Rule;
use crate::world::World;

/// Each message begins with its version.
const VERSION: u8 = 1;
/// Answers about records say next whether it was done, or that the layouts differ.
const DONE: u8 = 0;
const LAYOUT: u8 = 1;
/// Questions of a collection: how much a node has written, and whether it has what the others hold.
pub(crate) const MARK: [u8; 2] = [VERSION, 1];
const COMPARE: [u8; 2] = [VERSION, 2];
/// In the ids of requests that nobody has sent.
const OURS: u64 = 1 << 63;

/// The requests that come to a node on one connection.
pub(crate) struct Requests {
    world: World,
    node: usize,
    /// Those whose answers matter here, by their ids.
    open: BTreeMap<u64, Frame>,
    /// What it has answered when it was to compare what it holds.
    compared: Option<Vec<u8>>,
}

impl Requests {
    pub(crate) fn new(world: World, node: usize) -> Self {
        Self { world, node, open: BTreeMap::new(), compared: None }
    }

    /// Whether a request is none that anybody has sent.
    pub(crate) fn is_ours(request: &Frame) -> bool {
        request.id & OURS != 0
    }

    /// What comes of a frame for the node: another one, or the answer for who has asked.
    pub(crate) fn asked(&mut self, request: Frame) -> Frame {
        match (self.world.scenario.without, request.code) {
            (Some(Rule::BothLists), READ | STORE) | (Some(Rule::LastReading), DIGESTS) => {
                if let Some(nothing) = self.nothing(&request) {
                    return answer(&request, nothing);
                }
            }
            // No node knows this method.
            (Some(Rule::Relays), RELAY) => return Frame { code: 0, ..request },
            // It is checked whether it may be stored, and stored later.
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

    /// What comes of a frame of the node: another one, or another request for it.
    pub(crate) fn answered(&mut self, mut answer: Frame) -> Frame {
        let Some(request) = self.open.remove(&answer.id) else { return answer };
        let is_first = Self::is_ours(&answer);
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

    /// Has the node do something else first, before it gets the request.
    fn first(&mut self, request: Frame, body: Vec<u8>) -> Frame {
        let first = Frame { id: request.id | OURS, body, ..request };
        self.open.insert(first.id, request);
        first
    }

    /// The same request as if its sender went by the version of the node, if only the rule is against that.
    fn under(&self, request: &Frame, mine: &[u8]) -> Option<Frame> {
        let mine: u64 = postcard::from_bytes(mine).ok()?;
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

    /// The answer of a node that holds nothing, and stores everything at once, if that is what it means to leave out the
    /// rule: it counts for nothing while a bucket is joint.
    fn nothing(&self, request: &Frame) -> Option<Vec<u8>> {
        let (node, layout) = self.world.known_by(self.node)?;
        let (since, bucket, answer) = match request.code {
            READ => {
                let body = request.body.strip_prefix(&[VERSION])?;
                let ((since, partition), _) =
                    postcard::take_from_bytes::<(u64, Vec<u8>)>(body).ok()?;
                let held = Versions::default().encode();
                (since, layout.bucket_of(&partition), postcard::to_stdvec(&(DONE, held)))
            }
            code => {
                let Store { since, bucket, .. } = Store::read(request)?;
                let is_whole = true;
                let answer = match code {
                    DIGESTS => postcard::to_stdvec(&(DONE, Leaves::default(), is_whole)),
                    _ => postcard::to_stdvec(&(DONE, Vec::<u8>::new())),
                };
                (since, bucket, answer)
            }
        };
        let is_meant = request.code == DIGESTS || layout.is_joiner(bucket, node);
        let is_joint =
            layout.stage(bucket) == Stage::Joint && layout.records_since(bucket) == since;
        (is_meant && is_joint).then(|| message(answer))
    }
}

/// A request to store records.
struct Store<'a> {
    /// Since when its sender knows the bucket as it is.
    since: u64,
    bucket: Bucket,
    items: &'a [u8],
}

impl<'a> Store<'a> {
    fn read(request: &'a Frame) -> Option<Self> {
        let body = request.body.strip_prefix(&[VERSION])?;
        let ((since, bucket), items) = postcard::take_from_bytes::<(u64, u32)>(body).ok()?;
        Some(Self { since, bucket: Bucket(bucket), items })
    }

    fn body(&self) -> Vec<u8> {
        let head = message(postcard::to_stdvec(&(self.since, self.bucket.0)));
        [&head, self.items].concat()
    }
}

fn answer(request: &Frame, body: Vec<u8>) -> Frame {
    Frame { kind: Kind::Answer, id: request.id, code: 0, body }
}

fn message(encoded: postcard::Result<Vec<u8>>) -> Vec<u8> {
    [vec![VERSION], encoded.unwrap_or_default()].concat()
}
