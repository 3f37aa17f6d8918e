//! Requests to single nodes.

use kvs_core::{Key, Range};
use serde::de::DeserializeOwned;
use tokio::time::{Instant, timeout_at};

use super::error::Failure;
use super::message::{
    self, BucketRequest, BucketsRequest, Flagged, ItemMessage, ItemsResponse, KeysRequest,
    MESSAGE_BYTES, MessageError, PageRequest, ReadRequest, Response, RowsButRequest,
    RowsButResponse, ScanRequest, StoreRequest, StoreResponse, read_items,
};
use super::{Coordinator, PeerError, STALLED, later};
use crate::bytes::Bytes;
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::layout::Layout;
use crate::replica::{Agreement, Dirtied, Found, Item, Leaves, Part, Stay};
use crate::version::Versions;

/// An item's size in a message, excluding its key and versions.
const ITEM_OVERHEAD: usize = 32;

impl Coordinator {
    /// Sends a request and decodes the response.
    pub(super) async fn call<T: DeserializeOwned>(
        &self,
        to: NodeId,
        method: u16,
        body: Vec<u8>,
        until: Instant,
    ) -> Result<T, Failure> {
        let deadline = until.saturating_duration_since(Instant::now());
        if deadline.is_zero() {
            return Err(Failure::NotSent("the deadline has passed".to_owned()));
        }
        let call = self.inner.peers.call(to, method, body, deadline);
        // A backstop, since `Peers` should enforce the deadline itself.
        let Ok(answer) = timeout_at(until, call).await else {
            return Err(Failure::Lost("no response in time".to_owned()));
        };
        read_response(&answer?)
    }

    /// Reads the versions of `key` from `node`.
    pub(super) async fn read_at(
        &self,
        node: NodeId,
        layout: &Layout,
        key: &Key,
        until: Instant,
    ) -> Result<Versions, Failure> {
        let bucket = layout.bucket_of(key.partition());
        let since = layout.records_since(bucket);
        if node == self.id() {
            let _stay = self.stay(bucket, since).await?;
            return Ok(self.replica().get(bucket, key).await?);
        }
        let body = message::encode(&ReadRequest { layout: since, key: key.into() })?;
        let bytes: Bytes = self.call(node, message::READ, body, until).await?;
        Ok(Versions::decode(&bytes.0).map_err(MessageError::new)?)
    }

    /// Reads rows of a partition from `node`, and returns whether it has more.
    pub(super) async fn scan_at(
        &self,
        node: NodeId,
        layout: &Layout,
        request: &ScanRequest,
        until: Instant,
    ) -> Result<(Vec<Item>, bool), Failure> {
        let (rows, bytes) = (request.rows as usize, request.bytes as usize);
        if node == self.id() {
            let partition = &request.partition.0;
            let bucket = layout.bucket_of(partition);
            let (range, order): (&Range, _) = (&request.range, request.order());
            let _stay = self.stay(bucket, request.layout).await?;
            return Ok(self.replica().scan(bucket, partition, range, order, rows, bytes).await?);
        }
        let body = message::encode(request)?;
        let answer: ItemsResponse = self.call(node, message::SCAN, body, until).await?;
        Ok((read_items(answer.items)?, answer.more))
    }

    /// Reads a bucket's items after `after` from `node`, in key order, and returns whether there are more. A page has
    /// at most `rows` items and `bytes` bytes, unless a single item is larger.
    pub async fn page_at(
        &self,
        node: NodeId,
        bucket: Bucket,
        after: Option<&Key>,
        rows: usize,
        bytes: usize,
    ) -> Result<(Vec<Item>, bool), PeerError> {
        let since = self.since(bucket);
        let page = self.flagged_page_at(node, bucket, since, after, rows, bytes).await;
        Ok(page.map_err(peer_error)?.held)
    }

    /// Like [`page_at`](Self::page_at) for bucket version `since`, and also returns whether the replica is complete.
    pub(super) async fn flagged_page_at(
        &self,
        node: NodeId,
        bucket: Bucket,
        since: u64,
        after: Option<&Key>,
        rows: usize,
        bytes: usize,
    ) -> Result<Flagged<(Vec<Item>, bool)>, Failure> {
        let number = |n: usize| u32::try_from(n).unwrap_or(u32::MAX);
        let body = message::encode(&PageRequest {
            layout: since,
            bucket: bucket.0,
            after: after.map(Into::into),
            rows: number(rows),
            bytes: number(bytes),
        })?;
        let until = later(self.gather_timeout());
        let answer: Flagged<ItemsResponse> = self.call(node, message::PAGE, body, until).await?;
        let Flagged { held: ItemsResponse { items, more }, is_whole } = answer;
        Ok(Flagged { held: (read_items(items)?, more), is_whole })
    }

    /// Reads a bucket's keys whose partitions start with `prefix` from `node`, without values.
    pub(super) async fn flagged_keys_at(
        &self,
        node: NodeId,
        bucket: Bucket,
        since: u64,
        prefix: &[u8],
        after: Option<&Key>,
        rows: usize,
    ) -> Result<Flagged<(Vec<Item>, bool)>, Failure> {
        let body = message::encode(&KeysRequest {
            layout: since,
            bucket: bucket.0,
            prefix: Bytes(prefix.to_vec()),
            after: after.map(Into::into),
            rows: u32::try_from(rows).unwrap_or(u32::MAX),
        })?;
        let until = later(self.gather_timeout());
        let answer: Flagged<ItemsResponse> = self.call(node, message::KEYS, body, until).await?;
        let Flagged { held: ItemsResponse { items, more }, is_whole } = answer;
        Ok(Flagged { held: (read_items(items)?, more), is_whole })
    }

    /// Fetches a bucket's digests from `node`.
    pub async fn digests_at(&self, node: NodeId, bucket: Bucket) -> Result<Leaves, PeerError> {
        let digests = self.flagged_digests_at(node, bucket, self.since(bucket)).await;
        Ok(digests.map_err(peer_error)?.held)
    }

    /// Like [`digests_at`](Self::digests_at) for bucket version `since`, and also returns whether the replica is
    /// complete.
    pub(super) async fn flagged_digests_at(
        &self,
        node: NodeId,
        bucket: Bucket,
        since: u64,
    ) -> Result<Flagged<Leaves>, Failure> {
        let body = message::encode(&BucketRequest { layout: since, bucket: bucket.0 })?;
        let until = later(self.gather_timeout());
        self.call(node, message::DIGESTS, body, until).await
    }

    /// Fetches the sums of at most 1,024 buckets from `node`, in order.
    pub(super) async fn sums_at(
        &self,
        node: NodeId,
        buckets: &[Bucket],
    ) -> Result<Vec<u64>, Failure> {
        let buckets = buckets.iter().map(|bucket| bucket.0).collect();
        let layout = self.layout().map_or(0, |layout| layout.version());
        let request = BucketsRequest { layout, buckets };
        let until = later(self.gather_timeout());
        self.call(node, message::SUMS, message::encode(&request)?, until).await
    }

    /// Fetches the rows in `part` whose digests aren't `known` from `node`, for bucket version `since`. Also returns
    /// whether the replica is complete. A page has at most `rows` items and `bytes` bytes, unless a single item is
    /// larger.
    #[expect(clippy::too_many_arguments, reason = "each argument is a field of the request")]
    pub(super) async fn rows_but_at(
        &self,
        node: NodeId,
        bucket: Bucket,
        since: u64,
        part: &Part,
        known: Vec<u64>,
        rows: usize,
        bytes: usize,
    ) -> Result<Flagged<Found<Item>>, Failure> {
        let number = |n: usize| u32::try_from(n).unwrap_or(u32::MAX);
        let request = RowsButRequest {
            layout: since,
            bucket: bucket.0,
            leaves: Bytes(part.leaves.iter().copied().collect()),
            after: part.after.as_ref().map(Into::into),
            upto: part.upto.as_ref().map(Into::into),
            known,
            rows: number(rows),
            bytes: number(bytes),
        };
        let until = later(self.gather_timeout());
        let body = message::encode(&request)?;
        let answer: Flagged<RowsButResponse> =
            self.call(node, message::ROWS_BUT, body, until).await?;
        let Flagged { held: RowsButResponse { items, next }, is_whole } = answer;
        let next = next.map(message::KeyMessage::read).transpose()?;
        Ok(Flagged { held: Found { found: read_items(items)?, next }, is_whole })
    }

    /// Sends `items` of one bucket to `node`, in messages of at most 16 MiB. A larger key gets its own message.
    ///
    /// The items must have been read under the current layout: older ones could bring back garbage-collected records.
    ///
    /// # Errors
    /// The node was unreachable or rejected a message. It may have stored some of the items.
    pub async fn send(
        &self,
        node: NodeId,
        bucket: Bucket,
        items: &[Item],
    ) -> Result<(), PeerError> {
        self.send_since(node, bucket, self.since(bucket), items).await.map_err(peer_error)
    }

    /// Like [`send`](Self::send), for items that were read at bucket version `since`. The node rejects them if the
    /// bucket has changed.
    pub(super) async fn send_since(
        &self,
        node: NodeId,
        bucket: Bucket,
        since: u64,
        items: &[Item],
    ) -> Result<(), Failure> {
        let until = later(self.gather_timeout());
        self.store_at(node, bucket, since, items, MESSAGE_BYTES, until).await.map(drop)
    }

    /// Stores `items` on `node` at bucket version `since`, in messages of at most `bytes_max` bytes. Returns the state
    /// of the keys for which the node had additional versions.
    pub(super) async fn store_at(
        &self,
        node: NodeId,
        bucket: Bucket,
        since: u64,
        items: &[Item],
        bytes_max: usize,
        until: Instant,
    ) -> Result<Vec<Item>, Failure> {
        if node == self.id() {
            let stay = self.stay(bucket, since).await?;
            let stored = self.replica().store_under(stay, bucket, items.to_vec(), Dirtied::All);
            return Ok(stored.await?.more);
        }
        let mut more = Vec::new();
        for chunk in chunks(items, bytes_max) {
            let items = chunk.iter().map(ItemMessage::from).collect();
            let body = message::encode(&StoreRequest { layout: since, bucket: bucket.0, items })?;
            let stored: StoreResponse = self.call(node, message::STORE, body, until).await?;
            more.extend(read_items(stored.more)?);
        }
        Ok(more)
    }

    /// Returns the layout version in which a bucket last changed, or 0 without a layout.
    pub(super) fn since(&self, bucket: Bucket) -> u64 {
        self.layout().map_or(0, |layout| layout.records_since(bucket))
    }

    /// Pins the layout for an access to the local replica. Fails unless the bucket's version is `since`.
    pub(super) async fn stay(&self, bucket: Bucket, since: u64) -> Result<Stay, Failure> {
        if self.replica().is_stalled() {
            return Err(Failure::NotSent(STALLED.to_owned()));
        }
        let stay = self.replica().fence().stay().await;
        let mine = self.since(bucket);
        match Agreement::of(mine, since) {
            Agreement::Same => Ok(stay),
            Agreement::Outdated | Agreement::Behind => Err(Failure::Layout { mine }),
        }
    }
}

/// Decodes a response.
pub(super) fn read_response<T: DeserializeOwned>(response: &[u8]) -> Result<T, Failure> {
    match message::decode(response)? {
        Response::Done(done) => Ok(done),
        Response::Layout { mine } => Err(Failure::Layout { mine }),
        Response::Refused(refusal) => {
            let reason = message::shortened(&refusal.reason);
            Err(Failure::Refused(message::Refusal { reason, ..refusal }))
        }
        Response::Short(short) => Err(Failure::Short(short)),
    }
}

/// Splits `items` into slices of at most `bytes_max` bytes. A larger item gets its own slice.
fn chunks(items: &[Item], bytes_max: usize) -> impl Iterator<Item = &[Item]> {
    let mut rest = items;
    std::iter::from_fn(move || {
        let mut bytes = 0;
        let fits = rest.iter().take_while(|item| {
            let is_first = bytes == 0;
            bytes += item_len(item);
            is_first || bytes <= bytes_max
        });
        let (chunk, left) = rest.split_at(fits.count());
        rest = left;
        (!chunk.is_empty()).then_some(chunk)
    })
}

/// Returns an item's size in a message.
pub(super) fn item_len(item: &Item) -> usize {
    let key = item.key.partition().len() + item.key.clustering().len();
    key + item.versions.encoded_len() + ITEM_OVERHEAD
}

pub(super) fn peer_error(failure: Failure) -> PeerError {
    let sent = match &failure {
        Failure::NotSent(_) | Failure::Layout { .. } => false,
        Failure::Refused(refusal) => refusal.is_unknown,
        _ => true,
    };
    PeerError { sent, reason: failure.to_string() }
}
