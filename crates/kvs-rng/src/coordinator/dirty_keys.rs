//! The requests for another replica's dirty keys, and for the versions of many keys.

use std::collections::VecDeque;

use futures_util::FutureExt;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::task::coop::consume_budget;
use tokio::time::timeout_at;

use super::calls::read_response;
use super::error::Failure;
use super::message::{
    self, DirtyRequest, DirtyResponse, Flagged, KeyMessage, MessageError, ReadManyRequest,
};
use super::pull::ReadError;
use super::{Coordinator, later};
use crate::bucket_store::COPY_BUCKETS_MAX;
use crate::bytes::Bytes;
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::layout::Layout;
use crate::replica::{DirtyPage, PAGE_BYTES_MAX, ReplicaError};
use crate::version::Versions;

/// The maximum number of keys in a request or a response. The buckets of a request share it equally.
pub(super) const KEYS_MAX: usize = 8_192;

/// One replica's versions of some keys, in order. A key is `None` if the replica couldn't read it.
pub(super) type ManyVersions = VecDeque<Option<Flagged<Versions>>>;

impl Coordinator {
    /// Reads a page of dirty keys for each of `buckets` from `node`, starting at the row with the given number. A page is `None` if
    /// the bucket has changed since `layout`, or can't be read.
    pub(super) async fn dirty_at(
        &self,
        node: NodeId,
        layout: &Layout,
        buckets: Vec<(Bucket, u64)>,
    ) -> Result<Vec<Option<DirtyPage>>, Failure> {
        let request = DirtyRequest { layout: layout.version(), buckets };
        let responses: Vec<Option<DirtyResponse>> =
            self.ask(node, message::DIRTY, &request).await?;
        let mut pages = Vec::with_capacity(responses.len());
        for (response, (bucket, _)) in responses.into_iter().zip(request.buckets) {
            let Some(DirtyResponse { keys, cursor, has_given_up }) = response else {
                pages.push(None);
                continue;
            };
            let is_foreign = |key: &KeyMessage| layout.bucket_of(key.partition()) != bucket;
            if cursor.bucket != bucket || keys.iter().any(is_foreign) {
                return Err(MessageError::new("a dirty key belongs to another bucket").into());
            }
            let keys = keys.into_iter().map(KeyMessage::read).collect::<Result<_, _>>()?;
            pages.push(Some(DirtyPage { keys, cursor, has_given_up }));
        }
        Ok(pages)
    }

    /// Reads the versions of the first few `keys` from `node`: about `bytes` bytes, and at least one key.
    pub(super) async fn read_many_at(
        &self,
        node: NodeId,
        layout: &Layout,
        keys: Vec<KeyMessage>,
        bytes: usize,
    ) -> Result<ManyVersions, Failure> {
        let request = ReadManyRequest { layout: layout.version(), keys, bytes: bytes as u64 };
        let responses: Vec<Option<Flagged<Bytes>>> =
            self.ask(node, message::READ_MANY, &request).await?;
        if responses.is_empty() || responses.len() > request.keys.len() {
            return Err(MessageError::new("the replica returned a wrong number of keys").into());
        }
        let decode = |Flagged { held, is_whole }: Flagged<Bytes>| {
            Some(Flagged { held: Versions::decode(&held.0).ok()?, is_whole })
        };
        Ok(responses.into_iter().map(|response| response.and_then(decode)).collect())
    }

    /// Sends a request to a node, which may be this one.
    async fn ask<T: DeserializeOwned>(
        &self,
        to: NodeId,
        method: u16,
        request: &(impl Serialize + Sync),
    ) -> Result<T, Failure> {
        let (body, until) = (message::encode(request)?, later(self.gather_timeout()));
        if to != self.id() {
            return self.call(to, method, body, until).await;
        }
        match timeout_at(until, self.handle(to, method, &body).boxed()).await {
            Ok(response) => read_response(&response.map_err(MessageError::new)?),
            Err(_elapsed) => Err(Failure::Lost("no response in time".to_owned())),
        }
    }

    /// Makes the keys that are dirty on `from` dirty here too, because this replica lacks or has lost its own. Returns `false` if
    /// `from` can't read them. If `from` has given up some, this replica lacks those too, and so gives up as well.
    pub(super) async fn adopt_dirty(
        &self,
        bucket: Bucket,
        layout: &Layout,
        from: NodeId,
    ) -> Result<bool, ReadError> {
        let mut next = 0;
        loop {
            let mut pages = self.dirty_at(from, layout, vec![(bucket, next)]).await?;
            let Some(DirtyPage { keys, cursor, has_given_up }) = pages.pop().flatten() else {
                return Ok(false);
            };
            if has_given_up && let Some(chain) = layout.record_chain() {
                let dirty = self.replica().dirty_keys();
                dirty
                    .give_up(chain, "its source has given them up")
                    .await
                    .map_err(ReplicaError::from)?;
            }
            let _stay = self.stay(bucket, layout.records_since(bucket)).await?;
            self.replica().add_dirty(bucket, keys, None).await?;
            if !cursor.has_more {
                return Ok(true);
            }
            if cursor.end <= next {
                return Err(ReadError::UnexpectedRows);
            }
            next = cursor.end;
        }
    }

    /// Serves [`dirty_at`](Self::dirty_at).
    pub(super) async fn read_dirty(
        &self,
        layout: &Layout,
        request: DirtyRequest,
    ) -> Result<Vec<Option<DirtyResponse>>, MessageError> {
        if request.buckets.len() > COPY_BUCKETS_MAX {
            return Err(MessageError::new("too many buckets"));
        }
        let (count, mut responses) = (KEYS_MAX / request.buckets.len().max(1), Vec::new());
        for (bucket, from) in request.buckets {
            consume_budget().await;
            let page = match self.has_held_since(layout, bucket, request.layout) {
                true => self.replica().dirty_keys().page(bucket, from, count).await.ok(),
                false => None,
            };
            responses.push(page.map(|DirtyPage { keys, cursor, has_given_up }| DirtyResponse {
                keys: keys.iter().map(KeyMessage::from).collect(),
                cursor,
                has_given_up,
            }));
        }
        Ok(responses)
    }

    /// Serves [`read_many_at`](Self::read_many_at).
    pub(super) async fn read_many(
        &self,
        layout: &Layout,
        request: ReadManyRequest,
    ) -> Result<Vec<Option<Flagged<Bytes>>>, MessageError> {
        let bytes_max = request.bytes.min(PAGE_BYTES_MAX as u64) as usize;
        let (mut responses, mut bytes) = (Vec::new(), 0);
        for key in request.keys.into_iter().take(KEYS_MAX) {
            consume_budget().await;
            let key = key.read()?;
            let bucket = layout.bucket_of(key.partition());
            // Check before reading, because a concurrent repair may add versions that the read misses.
            let is_whole = self.replica().is_whole(bucket);
            let versions = match self.has_held_since(layout, bucket, request.layout) {
                true => self.replica().get_held(bucket, &key).await.ok(),
                false => None,
            };
            bytes += versions.as_ref().map_or(0, Versions::encoded_len);
            if bytes > bytes_max && !responses.is_empty() {
                break;
            }
            responses.push(versions.map(|it| Flagged { held: Bytes(it.encode()), is_whole }));
        }
        Ok(responses)
    }

    /// Returns whether this node is a replica of a bucket that hasn't changed after the layout `version`.
    fn has_held_since(&self, layout: &Layout, bucket: Bucket, version: u64) -> bool {
        layout.replicas(bucket).contains(&self.id()) && layout.records_since(bucket) <= version
    }
}
