//! Serving requests from other coordinators.

use std::sync::Arc;
use std::time::Duration;

use kvs_core::env::uncancelled;
use kvs_core::limits::PAGE_ROWS_MAX;
use serde::Serialize;
use serde::de::DeserializeOwned;
use thiserror::Error;

use super::anti_entropy::BUCKETS_MAX;
use super::calls::item_len;
use super::error::RingError;
use super::message::{
    self, BucketRequest, BucketsRequest, DirtyRequest, Flagged, ItemMessage, ItemsResponse,
    KeyMessage, KeysRequest, MESSAGE_BYTES, MessageError, PageRequest, ReadManyRequest,
    ReadRequest, Refusal, Response, RowsButRequest, RowsButResponse, ScanRequest, StoreRequest,
    StoreResponse, WriteRequest, read_items,
};
use super::write::check;
use super::{Coordinator, LAYOUT_TRIES, STALLED, later};
use crate::bytes::Bytes;
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::layout::Layout;
use crate::replica::{
    Agreement, Condition, Dirtied, Found, Item, PAGE_BYTES_MAX, Part, ReplicaError, Stay, Write,
};

/// A request could not be decoded, or its response could not be encoded. Not retryable.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
#[non_exhaustive]
pub enum HandleError {
    /// The method is unknown. Nothing was done.
    #[error("unknown ring method {method:#06x}; nothing was done")]
    Method {
        /// The method.
        method: u16,
    },
    /// The body is malformed. Nothing was done.
    #[error("{0}; nothing was done")]
    Message(#[from] MessageError),
}

/// Why a handler has no result.
enum Failure {
    /// The transport reports this error.
    Invalid(HandleError),
    /// The sender gets this response.
    Rejected(Response<()>),
}

impl From<MessageError> for Failure {
    fn from(error: MessageError) -> Self {
        Self::Invalid(error.into())
    }
}

impl From<ReplicaError> for Failure {
    fn from(error: ReplicaError) -> Self {
        Self::Rejected(RingError::from(error).to_response())
    }
}

/// The encoded response to a successful request.
type Served = Result<Vec<u8>, Failure>;

/// The methods that other replicas use for repair. A stale data directory rejects them, because it may contain rows
/// that have since been deleted and garbage-collected.
const REPAIR_METHODS: [u16; 7] = [
    message::PAGE,
    message::DIGESTS,
    message::SUMS,
    message::ROWS_BUT,
    message::KEYS,
    message::DIRTY,
    message::READ_MANY,
];

/// A request that carries the sender's bucket version.
trait UnderLayout: DeserializeOwned {
    fn since(&self) -> u64;

    /// Returns the version of the request's bucket in `layout`.
    fn since_in(&self, layout: &Layout) -> u64;
}

macro_rules! under_layout {
    ($($request:ty: |$this:ident, $layout:ident| $since:expr;)*) => { $(
        impl UnderLayout for $request {
            fn since(&self) -> u64 {
                self.layout
            }

            fn since_in(&self, $layout: &Layout) -> u64 {
                let $this = self;
                $since
            }
        }
    )* };
}

under_layout! {
    WriteRequest: |this, layout| layout.records_since(layout.bucket_of(&this.partition.0));
    StoreRequest: |this, layout| layout.records_since(Bucket(this.bucket));
    ReadRequest: |this, layout| layout.records_since(layout.bucket_of(this.key.partition()));
    ScanRequest: |this, layout| layout.records_since(layout.bucket_of(&this.partition.0));
    PageRequest: |this, layout| layout.records_since(Bucket(this.bucket));
    KeysRequest: |this, layout| layout.records_since(Bucket(this.bucket));
    BucketRequest: |this, layout| layout.records_since(Bucket(this.bucket));
    BucketsRequest: |_this, layout| layout.version();
    RowsButRequest: |this, layout| layout.records_since(Bucket(this.bucket));
    // These accept a newer layout, and check each bucket.
    DirtyRequest: |this, layout| layout.version().min(this.layout);
    ReadManyRequest: |this, layout| layout.version().min(this.layout);
}

impl Coordinator {
    /// Serves a request from another node's coordinator and returns the response. Safe for arbitrary bytes.
    ///
    /// Once started, a write or store completes even if the future is dropped.
    pub async fn handle(
        &self,
        from: NodeId,
        method: u16,
        body: &[u8],
    ) -> Result<Vec<u8>, HandleError> {
        match self.serve(from, method, body).await {
            Ok(response) => Ok(response),
            Err(Failure::Rejected(response)) => Ok(message::encode(&response)?),
            Err(Failure::Invalid(error)) => Err(error),
        }
    }

    async fn serve(&self, from: NodeId, method: u16, body: &[u8]) -> Served {
        if self.replica().is_stalled() {
            return Err(elsewhere(STALLED));
        }
        if REPAIR_METHODS.contains(&method) && self.replica().condition() == Condition::OldFolder {
            return Err(ReplicaError::OldFolder { node: self.id() }.into());
        }
        match method {
            message::WRITE => self.handle_write(from, message::decode(body)?).await,
            message::STORE => self.handle_store(from, message::decode(body)?).await,
            method => {
                let read = || self.handle_reading(from, method, body);
                let read = self.replica().fence().unchanged(LAYOUT_TRIES, read).await;
                read.unwrap_or_else(|| Err(elsewhere("the node's layout is changing")))
            }
        }
    }

    /// Serves a read-only request.
    async fn handle_reading(&self, from: NodeId, method: u16, body: &[u8]) -> Served {
        match method {
            message::READ => self.handle_read(from, message::decode(body)?).await,
            message::SCAN => self.handle_scan(from, message::decode(body)?).await,
            message::PAGE => self.handle_page(from, message::decode(body)?).await,
            message::DIGESTS => self.handle_digests(from, message::decode(body)?).await,
            message::PROBE => {
                let request: BucketRequest = message::decode(body)?;
                self.agree(from, &request).await?;
                done(())
            }
            message::SUMS => self.handle_sums(from, message::decode(body)?).await,
            message::ROWS_BUT => self.handle_rows_but(from, message::decode(body)?).await,
            message::KEYS => self.handle_keys(from, message::decode(body)?).await,
            message::DIRTY => self.handle_dirty(from, message::decode(body)?).await,
            message::READ_MANY => self.handle_read_many(from, message::decode(body)?).await,
            method => Err(Failure::Invalid(HandleError::Method { method })),
        }
    }

    /// Returns the layout if its bucket version matches the request's, after fetching the sender's layout if that is
    /// newer. Otherwise fails with the local bucket version.
    async fn agree(
        &self,
        from: NodeId,
        request: &impl UnderLayout,
    ) -> Result<Arc<Layout>, Failure> {
        Ok(self.agree_to_stay(from, request).await?.0)
    }

    /// Like [`agree`](Self::agree), and pins the layout until the returned guard is dropped.
    async fn agree_to_stay(
        &self,
        from: NodeId,
        request: &impl UnderLayout,
    ) -> Result<(Arc<Layout>, Stay), Failure> {
        let mut has_fetched = false;
        loop {
            let stay = self.replica().fence().stay().await;
            let layout = self.layout();
            let mine = layout.as_ref().map_or(0, |layout| request.since_in(layout));
            let mismatch = || Failure::Rejected(Response::Layout { mine });
            match (Agreement::of(mine, request.since()), layout) {
                (Agreement::Same, Some(layout)) => return Ok((layout, stay)),
                (Agreement::Outdated, _) => return Err(mismatch()),
                _ if has_fetched => return Err(mismatch()),
                _ => {}
            }
            drop(stay);
            has_fetched = true;
            self.fetch_layout(from).await;
        }
    }

    /// Returns whether this node is a replica of `bucket`.
    fn holds(&self, layout: &Layout, bucket: Bucket) -> bool {
        layout.replicas(bucket).contains(&self.id())
    }

    /// Sends the request elsewhere unless this node is a replica of `bucket`.
    fn check_holds(&self, layout: &Layout, bucket: Bucket) -> Result<(), Failure> {
        if self.holds(layout, bucket) {
            return Ok(());
        }
        Err(elsewhere("the node is not a replica of the bucket"))
    }

    /// Returns whether this node is a replica of `bucket` and has every write that it acknowledged there.
    fn is_whole(&self, layout: &Layout, bucket: Bucket) -> bool {
        self.holds(layout, bucket) && self.replica().is_whole(bucket)
    }

    async fn handle_write(&self, from: NodeId, request: WriteRequest) -> Served {
        // Don't pin the layout while waiting for other nodes. `mint` checks it again.
        let layout = self.agree(from, &request).await?;
        let WriteRequest { partition: Bytes(partition), rows, deadline_ms, .. } = request;
        let writes: Vec<Write> = rows.into_iter().map(Write::from).collect();
        let bytes = check(&partition, &writes).map_err(MessageError::new)?;
        let bucket = layout.bucket_of(&partition);
        self.check_holds(&layout, bucket)?;
        let Some(permit) = self.inner.in_flight.forwarded(bytes) else {
            return Err(Failure::Rejected(RingError::Busy { operation: "write" }.to_response()));
        };
        let until = later(Duration::from_millis(deadline_ms).min(self.gather_timeout() * 10));
        let this = self.clone();
        let written = uncancelled(async move {
            let _permit = permit;
            this.check_quorum(&layout, bucket, until).await?;
            this.mint(&layout, &partition, writes, until).await
        });
        match written.await {
            Ok(()) => done(()),
            Err(RingError::LayoutChanged { .. }) => {
                Err(elsewhere("the node's layout is about to change"))
            }
            Err(error) => Err(Failure::Rejected(error.to_response())),
        }
    }

    async fn handle_store(&self, from: NodeId, request: StoreRequest) -> Served {
        let (layout, stay) = self.agree_to_stay(from, &request).await?;
        let bucket = Bucket(request.bucket);
        let items = read_items(request.items)?;
        if items.iter().any(|item| layout.bucket_of(item.key.partition()) != bucket) {
            return Err(MessageError::new("an item belongs to another bucket").into());
        }
        self.check_holds(&layout, bucket)?;
        let stored = self.replica().store_under(stay, bucket, items, Dirtied::All).await?;
        done(store_response(&stored.more))
    }

    async fn handle_read(&self, from: NodeId, request: ReadRequest) -> Served {
        let layout = self.agree(from, &request).await?;
        let key = request.key.read()?;
        let bucket = layout.bucket_of(key.partition());
        self.check_holds(&layout, bucket)?;
        let versions = self.replica().get(bucket, &key).await?;
        done(Bytes(versions.encode()))
    }

    async fn handle_scan(&self, from: NodeId, request: ScanRequest) -> Served {
        let layout = self.agree(from, &request).await?;
        let partition = &request.partition.0;
        let bucket = layout.bucket_of(partition);
        self.check_holds(&layout, bucket)?;
        let (rows, bytes) = bounded(request.rows, request.bytes);
        let (range, order) = (&request.range, request.order());
        let found = self.replica().scan(bucket, partition, range, order, rows, bytes).await?;
        done(items_response(&found))
    }

    async fn handle_page(&self, from: NodeId, request: PageRequest) -> Served {
        let layout = self.agree(from, &request).await?;
        let after = request.after.map(message::KeyMessage::read).transpose()?;
        let (rows, bytes) = bounded(request.rows, request.bytes);
        let bucket = Bucket(request.bucket);
        // Check before reading, because a concurrent repair may add rows that the read misses.
        let is_whole = self.is_whole(&layout, bucket);
        let found = self.replica().page(bucket, after.as_ref(), rows, bytes).await?;
        done(Flagged { held: items_response(&found), is_whole })
    }

    async fn handle_keys(&self, from: NodeId, request: KeysRequest) -> Served {
        let layout = self.agree(from, &request).await?;
        let after = request.after.map(message::KeyMessage::read).transpose()?;
        let (rows, _) = bounded(request.rows, 0);
        let bucket = Bucket(request.bucket);
        let is_whole = self.is_whole(&layout, bucket);
        let found = self.replica().keys(bucket, &request.prefix.0, after.as_ref(), rows).await?;
        done(Flagged { held: items_response(&found), is_whole })
    }

    async fn handle_dirty(&self, from: NodeId, request: DirtyRequest) -> Served {
        let layout = self.agree(from, &request).await?;
        done(self.read_dirty(&layout, request).await?)
    }

    async fn handle_read_many(&self, from: NodeId, request: ReadManyRequest) -> Served {
        let layout = self.agree(from, &request).await?;
        done(self.read_many(&layout, request).await?)
    }

    async fn handle_digests(&self, from: NodeId, request: BucketRequest) -> Served {
        let layout = self.agree(from, &request).await?;
        let bucket = Bucket(request.bucket);
        check_bucket(&layout, bucket)?;
        let is_whole = self.is_whole(&layout, bucket);
        let leaves = self.replica().digests(bucket).await?;
        done(Flagged { held: leaves, is_whole })
    }

    async fn handle_sums(&self, from: NodeId, request: BucketsRequest) -> Served {
        let layout = self.agree(from, &request).await?;
        let buckets: Vec<Bucket> = request.buckets.into_iter().map(Bucket).collect();
        if buckets.len() > BUCKETS_MAX {
            return Err(MessageError::new("too many buckets").into());
        }
        buckets.iter().try_for_each(|bucket| check_bucket(&layout, *bucket))?;
        done(self.sums(&buckets).await?)
    }

    async fn handle_rows_but(&self, from: NodeId, request: RowsButRequest) -> Served {
        let layout = self.agree(from, &request).await?;
        let (rows, bytes) = bounded(request.rows, request.bytes);
        let bucket = Bucket(request.bucket);
        let key = |key: Option<KeyMessage>| key.map(KeyMessage::read).transpose();
        let (after, upto) = (key(request.after)?, key(request.upto)?);
        let part = Part { leaves: request.leaves.0.into_iter().collect(), after, upto };
        let known = request.known.into_iter().collect();
        // Check before reading, because a concurrent repair may add rows that the read misses.
        let is_whole = self.is_whole(&layout, bucket);
        let Found { found, next } =
            self.replica().rows_but(bucket, &part, &known, rows, bytes).await?;
        let items = found.into_iter().map(ItemMessage::from).collect();
        let held = RowsButResponse { items, next: next.as_ref().map(Into::into) };
        done(Flagged { held, is_whole })
    }
}

/// Rejects nonexistent buckets, because every requested bucket uses memory.
fn check_bucket(layout: &Layout, bucket: Bucket) -> Result<(), MessageError> {
    if bucket.0 < layout.hashing().buckets() {
        return Ok(());
    }
    Err(MessageError::new("no such bucket"))
}

/// Encodes a successful response.
fn done(result: impl Serialize) -> Served {
    Ok(message::encode(&Response::Done(result))?)
}

/// Builds a rejection that tells the sender to try another replica.
fn elsewhere(reason: &str) -> Failure {
    Failure::Rejected(Response::Refused(Refusal {
        is_unknown: false,
        is_retryable: true,
        elsewhere: true,
        reason: reason.to_owned(),
    }))
}

fn items_response((items, more): &(Vec<Item>, bool)) -> ItemsResponse {
    let items = items.iter().map(ItemMessage::from).collect();
    ItemsResponse { items, more: *more }
}

/// Builds a response from as many items as fit. Omitted versions remain as siblings of the write.
fn store_response(more: &[Item]) -> StoreResponse {
    let mut capacity = MESSAGE_BYTES;
    let fits = more.iter().take_while(|item| {
        let left = capacity.checked_sub(item_len(item));
        capacity = left.unwrap_or_default();
        left.is_some()
    });
    StoreResponse { more: fits.map(ItemMessage::from).collect() }
}

/// Clamps page limits to the size of one response.
fn bounded(rows: u32, bytes: u32) -> (usize, usize) {
    ((rows as usize).clamp(1, PAGE_ROWS_MAX), (bytes as usize).clamp(1, PAGE_BYTES_MAX))
}
