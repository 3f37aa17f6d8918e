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
    self, BucketRequest, BucketsRequest, Flagged, ItemMessage, ItemsResponse, KeyMessage,
    KeysRequest, MESSAGE_BYTES, MessageError, PageRequest, ReadRequest, Refusal, Response,
    RowsButRequest, RowsButResponse, ScanRequest, StoreRequest, StoreResponse, WriteRequest,
    read_items,
};
use super::write::check;
use super::{Coordinator, LAYOUT_TRIES, later};
use crate::bytes::Bytes;
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::layout::Layout;
use crate::replica::{
    Agreement, Condition, Found, Item, PAGE_BYTES_MAX, Part, ReplicaError, Stay, Write,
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

/// The methods that other replicas use for repair. A stale data directory rejects them, because it may contain rows
/// that have since been deleted and garbage-collected.
const REPAIR_METHODS: [u16; 5] =
    [message::PAGE, message::DIGESTS, message::SUMS, message::ROWS_BUT, message::KEYS];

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
        if REPAIR_METHODS.contains(&method) && self.replica().condition() == Condition::OldFolder {
            let refusal = RingError::from(ReplicaError::OldFolder { node: self.id() });
            return answer(&refusal.to_response::<()>());
        }
        match method {
            message::WRITE => self.handle_write(from, message::decode(body)?).await,
            message::STORE => self.handle_store(from, message::decode(body)?).await,
            method => {
                let read = || self.handle_reading(from, method, body);
                let read = self.replica().fence().unchanged(LAYOUT_TRIES, read).await;
                read.unwrap_or_else(|| answer(&elsewhere::<()>("the node's layout is changing")))
            }
        }
    }

    /// Serves a read-only request.
    async fn handle_reading(
        &self,
        from: NodeId,
        method: u16,
        body: &[u8],
    ) -> Result<Vec<u8>, HandleError> {
        match method {
            message::READ => self.handle_read(from, message::decode(body)?).await,
            message::SCAN => self.handle_scan(from, message::decode(body)?).await,
            message::PAGE => self.handle_page(from, message::decode(body)?).await,
            message::DIGESTS => self.handle_digests(from, message::decode(body)?).await,
            message::PROBE => {
                let request: BucketRequest = message::decode(body)?;
                match self.agree(from, &request).await {
                    Ok(_) => answer(&Response::Done(())),
                    Err(mine) => answer(&Response::<()>::Layout { mine }),
                }
            }
            message::SUMS => self.handle_sums(from, message::decode(body)?).await,
            message::ROWS_BUT => self.handle_rows_but(from, message::decode(body)?).await,
            message::KEYS => self.handle_keys(from, message::decode(body)?).await,
            method => Err(HandleError::Method { method }),
        }
    }

    /// Returns the layout if its bucket version matches the request's, after fetching the sender's layout if that is
    /// newer. Otherwise fails with the local bucket version.
    async fn agree(&self, from: NodeId, request: &impl UnderLayout) -> Result<Arc<Layout>, u64> {
        Ok(self.agree_to_stay(from, request).await?.0)
    }

    /// Like [`agree`](Self::agree), and pins the layout until the returned guard is dropped.
    async fn agree_to_stay(
        &self,
        from: NodeId,
        request: &impl UnderLayout,
    ) -> Result<(Arc<Layout>, Stay), u64> {
        let mut has_fetched = false;
        loop {
            let stay = self.replica().fence().stay().await;
            let layout = self.layout();
            let mine = layout.as_ref().map_or(0, |layout| request.since_in(layout));
            match (Agreement::of(mine, request.since()), layout) {
                (Agreement::Same, Some(layout)) => return Ok((layout, stay)),
                (Agreement::Outdated, _) => return Err(mine),
                _ if has_fetched => return Err(mine),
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

    /// Returns whether this node is a replica of `bucket` and has every write that it acknowledged there.
    fn is_whole(&self, layout: &Layout, bucket: Bucket) -> bool {
        self.holds(layout, bucket) && self.replica().is_whole(bucket)
    }

    async fn handle_write(
        &self,
        from: NodeId,
        request: WriteRequest,
    ) -> Result<Vec<u8>, HandleError> {
        // Don't pin the layout while waiting for other nodes. `mint` checks it again.
        let layout = match self.agree(from, &request).await {
            Ok(layout) => layout,
            Err(mine) => return answer(&Response::<()>::Layout { mine }),
        };
        let WriteRequest { partition: Bytes(partition), rows, deadline_ms, .. } = request;
        let writes: Vec<Write> = rows.into_iter().map(Write::from).collect();
        let bytes = check(&partition, &writes).map_err(MessageError::new)?;
        let bucket = layout.bucket_of(&partition);
        if !self.holds(&layout, bucket) {
            return answer(&elsewhere::<()>("the node is not a replica of the bucket"));
        }
        let Some(permit) = self.inner.in_flight.forwarded(bytes) else {
            return answer(&RingError::Busy { operation: "write" }.to_response::<()>());
        };
        let until = later(Duration::from_millis(deadline_ms).min(self.inner.gather_timeout * 10));
        let this = self.clone();
        let written = uncancelled(async move {
            let _permit = permit;
            this.check_quorum(&layout, bucket, until).await?;
            this.mint(&layout, &partition, writes, until).await
        });
        match written.await {
            Ok(()) => answer(&Response::Done(())),
            Err(RingError::LayoutChanged { .. }) => {
                answer(&elsewhere::<()>("the node's layout is about to change"))
            }
            Err(error) => answer(&error.to_response::<()>()),
        }
    }

    async fn handle_store(
        &self,
        from: NodeId,
        request: StoreRequest,
    ) -> Result<Vec<u8>, HandleError> {
        let (layout, stay) = match self.agree_to_stay(from, &request).await {
            Ok(agreed) => agreed,
            Err(mine) => return answer(&Response::<()>::Layout { mine }),
        };
        let bucket = Bucket(request.bucket);
        let items = read_items(request.items)?;
        if items.iter().any(|item| layout.bucket_of(item.key.partition()) != bucket) {
            return Err(MessageError::new("an item belongs to another bucket").into());
        }
        if !self.holds(&layout, bucket) {
            return answer(&elsewhere::<()>("the node is not a replica of the bucket"));
        }
        match self.replica().store_under(stay, bucket, items).await {
            Ok(stored) => answer(&store_response(&stored.more)),
            Err(error) => answer(&RingError::from(error).to_response::<()>()),
        }
    }

    async fn handle_read(
        &self,
        from: NodeId,
        request: ReadRequest,
    ) -> Result<Vec<u8>, HandleError> {
        let layout = match self.agree(from, &request).await {
            Ok(layout) => layout,
            Err(mine) => return answer(&Response::<()>::Layout { mine }),
        };
        let key = request.key.read()?;
        let bucket = layout.bucket_of(key.partition());
        if !self.holds(&layout, bucket) {
            return answer(&elsewhere::<()>("the node is not a replica of the bucket"));
        }
        match self.replica().get(bucket, &key).await {
            Ok(versions) => answer(&Response::Done(Bytes(versions.encode()))),
            Err(error) => answer(&RingError::from(error).to_response::<()>()),
        }
    }

    async fn handle_scan(
        &self,
        from: NodeId,
        request: ScanRequest,
    ) -> Result<Vec<u8>, HandleError> {
        let layout = match self.agree(from, &request).await {
            Ok(layout) => layout,
            Err(mine) => return answer(&Response::<()>::Layout { mine }),
        };
        let partition = &request.partition.0;
        let bucket = layout.bucket_of(partition);
        if !self.holds(&layout, bucket) {
            return answer(&elsewhere::<()>("the node is not a replica of the bucket"));
        }
        let (rows, bytes) = bounded(request.rows, request.bytes);
        let order = request.order();
        let scanned =
            self.replica().scan(bucket, partition, &request.range, order, rows, bytes).await;
        match scanned {
            Ok(found) => answer(&Response::Done(items_response(&found))),
            Err(error) => answer(&RingError::from(error).to_response::<()>()),
        }
    }

    async fn handle_page(
        &self,
        from: NodeId,
        request: PageRequest,
    ) -> Result<Vec<u8>, HandleError> {
        let layout = match self.agree(from, &request).await {
            Ok(layout) => layout,
            Err(mine) => return answer(&Response::<()>::Layout { mine }),
        };
        let after = request.after.map(message::KeyMessage::read).transpose()?;
        let (rows, bytes) = bounded(request.rows, request.bytes);
        let bucket = Bucket(request.bucket);
        // Check before reading, because a concurrent repair may add rows that the read misses.
        let is_whole = self.is_whole(&layout, bucket);
        match self.replica().page(bucket, after.as_ref(), rows, bytes).await {
            Ok(found) => {
                answer(&Response::Done(Flagged { held: items_response(&found), is_whole }))
            }
            Err(error) => answer(&RingError::from(error).to_response::<()>()),
        }
    }

    async fn handle_keys(
        &self,
        from: NodeId,
        request: KeysRequest,
    ) -> Result<Vec<u8>, HandleError> {
        let layout = match self.agree(from, &request).await {
            Ok(layout) => layout,
            Err(mine) => return answer(&Response::<()>::Layout { mine }),
        };
        let after = request.after.map(message::KeyMessage::read).transpose()?;
        let (rows, _) = bounded(request.rows, 0);
        let bucket = Bucket(request.bucket);
        let is_whole = self.is_whole(&layout, bucket);
        match self.replica().keys(bucket, &request.prefix.0, after.as_ref(), rows).await {
            Ok(found) => {
                answer(&Response::Done(Flagged { held: items_response(&found), is_whole }))
            }
            Err(error) => answer(&RingError::from(error).to_response::<()>()),
        }
    }

    async fn handle_digests(
        &self,
        from: NodeId,
        request: BucketRequest,
    ) -> Result<Vec<u8>, HandleError> {
        let layout = match self.agree(from, &request).await {
            Ok(layout) => layout,
            Err(mine) => return answer(&Response::<()>::Layout { mine }),
        };
        let bucket = Bucket(request.bucket);
        check_bucket(&layout, bucket)?;
        let is_whole = self.is_whole(&layout, bucket);
        match self.replica().digests(bucket).await {
            Ok(leaves) => answer(&Response::Done(Flagged { held: leaves, is_whole })),
            Err(error) => answer(&RingError::from(error).to_response::<()>()),
        }
    }

    async fn handle_sums(
        &self,
        from: NodeId,
        request: BucketsRequest,
    ) -> Result<Vec<u8>, HandleError> {
        let layout = match self.agree(from, &request).await {
            Ok(layout) => layout,
            Err(mine) => return answer(&Response::<()>::Layout { mine }),
        };
        let buckets: Vec<Bucket> = request.buckets.into_iter().map(Bucket).collect();
        if buckets.len() > BUCKETS_MAX {
            return Err(MessageError::new("too many buckets").into());
        }
        buckets.iter().try_for_each(|bucket| check_bucket(&layout, *bucket))?;
        match self.sums(&buckets).await {
            Ok(sums) => answer(&Response::Done(sums)),
            Err(error) => answer(&RingError::from(error).to_response::<()>()),
        }
    }

    async fn handle_rows_but(
        &self,
        from: NodeId,
        request: RowsButRequest,
    ) -> Result<Vec<u8>, HandleError> {
        let layout = match self.agree(from, &request).await {
            Ok(layout) => layout,
            Err(mine) => return answer(&Response::<()>::Layout { mine }),
        };
        let (rows, bytes) = bounded(request.rows, request.bytes);
        let bucket = Bucket(request.bucket);
        let key = |key: Option<KeyMessage>| key.map(KeyMessage::read).transpose();
        let (after, upto) = (key(request.after)?, key(request.upto)?);
        let part = Part { leaves: request.leaves.0.into_iter().collect(), after, upto };
        let known = request.known.into_iter().collect();
        // Check before reading, because a concurrent repair may add rows that the read misses.
        let is_whole = self.is_whole(&layout, bucket);
        match self.replica().rows_but(bucket, &part, &known, rows, bytes).await {
            Ok(Found { found, next }) => {
                let items = found.into_iter().map(ItemMessage::from).collect();
                let held = RowsButResponse { items, next: next.as_ref().map(Into::into) };
                answer(&Response::Done(Flagged { held, is_whole }))
            }
            Err(error) => answer(&RingError::from(error).to_response::<()>()),
        }
    }
}

/// Rejects nonexistent buckets, because every requested bucket uses memory.
fn check_bucket(layout: &Layout, bucket: Bucket) -> Result<(), MessageError> {
    if bucket.0 < layout.hashing().buckets() {
        return Ok(());
    }
    Err(MessageError::new("no such bucket"))
}

fn answer<T: Serialize>(answer: &Response<T>) -> Result<Vec<u8>, HandleError> {
    Ok(message::encode(answer)?)
}

/// Builds a rejection that tells the sender to try another replica.
fn elsewhere<T>(reason: &str) -> Response<T> {
    Response::Refused(Refusal {
        is_unknown: false,
        is_retryable: true,
        elsewhere: true,
        reason: reason.to_owned(),
    })
}

fn items_response((items, more): &(Vec<Item>, bool)) -> ItemsResponse {
    let items = items.iter().map(ItemMessage::from).collect();
    ItemsResponse { items, more: *more }
}

/// Builds a response from as many items as fit. Omitted versions remain as siblings of the write.
fn store_response(more: &[Item]) -> Response<StoreResponse> {
    let mut capacity = MESSAGE_BYTES;
    let fits = more.iter().take_while(|item| {
        let left = capacity.checked_sub(item_len(item));
        capacity = left.unwrap_or_default();
        left.is_some()
    });
    Response::Done(StoreResponse { more: fits.map(ItemMessage::from).collect() })
}

/// Clamps page limits to the size of one response.
fn bounded(rows: u32, bytes: u32) -> (usize, usize) {
    ((rows as usize).clamp(1, PAGE_ROWS_MAX), (bytes as usize).clamp(1, PAGE_BYTES_MAX))
}
