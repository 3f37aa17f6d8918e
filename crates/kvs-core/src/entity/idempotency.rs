//! Idempotency keys that callers choose, and the replies that are stored under them.
//!
//! A [`CommandId`](super::CommandId) contains its creation time, so an entity can evict [results](super::history) early and
//! still refuse a late retry. An [`IdempotencyKey`] is any text, and a forgotten one looks like a new one. So its reply is kept
//! for a whole window of time, however many others follow, and only the garbage collector deletes it. A
//! [timed](IdempotencyKey::timed) key gets no first reply outside its lifetime, so its write can't commit again once it is forgotten.
//!
//! The rows are written in the same batch as the command's own. They sort at the end of the command results, and share their
//! treatment: they outlast the entity's deletion, and stay with the name after a copy or a rename.
//!
//! | clustering key | value |
//! |---|---|
//! | `00 FF 01`, hash of the key | `01`, expiry time, digest of the request, reply |
//! | `00 FF 02`, expiry time, hash of the key | empty, or the database that a move has copied the replies to |
//!
//! [`store`] and [`reclaim`] expect the caller to hold the entity's lock.
//!
//! ```
//! use std::sync::Arc;
//! use kvs_core::entity::{Rows, idempotency};
//! use kvs_core::{IdempotencyKey, RowKind, Store};
//!
//! # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
//! let rows = Rows::new(Arc::new(Store::memory().rows(RowKind::Entity)), b"orders");
//! let key = IdempotencyKey::new("order-7")?;
//! idempotency::store(&rows, &key.request(b"two tickets"), b"row 12", 0).await?;
//!
//! assert_eq!(idempotency::find(&rows, &key.request(b"two tickets")).await?.unwrap(), b"row 12");
//! assert!(idempotency::find(&rows, &key.request(b"ten tickets")).await.is_err());
//! # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
//! ```

use std::ops::Bound;

use xxhash_rust::xxh3::xxh3_128;

use super::{Rows, history};
use crate::batch::Batch;
use crate::error::{DbaError, Outcome, Result};
use crate::limits::{BATCH_BYTES_MAX, at_most};
use crate::scan::Scan;

pub use crate::idempotency_key::{FencingToken, IdempotencyKey, IdempotentRequest};

/// The maximum size of a stored reply in bytes, which leaves 1 MiB of a batch for the command's own writes.
pub const REPLY_BYTES_MAX: usize = BATCH_BYTES_MAX - (1 << 20);

/// The key prefix of the replies.
const REPLIES: [u8; 3] = [history::PREFIX, history::END, 0x01];
/// The key prefix of the index that orders the replies by expiry time.
pub(super) const EXPIRIES: [u8; 3] = [history::PREFIX, history::END, 0x02];
/// The first byte of a reply's row.
const VERSION: u8 = 0x01;
/// The number of replies that one [`reclaim`] deletes.
const RECLAIM_MAX: usize = 500;

/// Returns the reply to an earlier attempt of `request`, if one is stored. The result doesn't depend on any clock.
///
/// # Errors
/// [`CommandReused`](DbaError::CommandReused) if the key was used for a different request.
pub async fn find(rows: &Rows, request: &IdempotentRequest) -> Result<Option<Vec<u8>>> {
    Ok(read(rows, request).await?.map(|(_, reply)| reply))
}

/// Returns whether `request` has a reply whose window hasn't passed at `now_ms`. [`store_new`] has an example.
///
/// # Errors
/// Those of [`find`].
pub async fn is_current(rows: &Rows, request: &IdempotentRequest, now_ms: u64) -> Result<bool> {
    Ok(read(rows, request).await?.is_some_and(|(expiry, _)| u64::from_be_bytes(expiry) >= now_ms))
}

/// Stores the reply to `request` until the key's window has passed, counted from `now_ms`.
///
/// # Errors
/// Those of [`find`], and [`Limit`](DbaError::Limit) for a reply of more than [`REPLY_BYTES_MAX`] bytes.
pub async fn store(
    rows: &Rows,
    request: &IdempotentRequest,
    reply: &[u8],
    now_ms: u64,
) -> Result<()> {
    let earlier = read(rows, request).await?.map(|(expiry, _)| expiry);
    replace(rows, request, earlier, reply, now_ms).await
}

/// Like [`store`], but replaces only a reply whose window has passed.
///
/// ```
/// # use std::sync::Arc;
/// # use kvs_core::entity::{Rows, idempotency};
/// # use kvs_core::{IdempotencyKey, RowKind, Store};
/// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
/// # let rows = Rows::new(Arc::new(Store::memory().rows(RowKind::Entity)), b"orders");
/// let request = IdempotencyKey::new("order-7")?.request(b"two tickets");
/// idempotency::store_new(&rows, &request, b"row 12", 0).await?;
/// assert!(idempotency::is_current(&rows, &request, 1).await?);
/// assert!(idempotency::store_new(&rows, &request, b"row 13", 1).await.is_err());
/// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
/// ```
///
/// # Errors
/// Those of [`store`], and [`CommandReused`](DbaError::CommandReused) for the same request too.
pub async fn store_new(
    rows: &Rows,
    request: &IdempotentRequest,
    reply: &[u8],
    now_ms: u64,
) -> Result<()> {
    match read(rows, request).await?.map(|(expiry, _)| expiry) {
        Some(expiry) if u64::from_be_bytes(expiry) >= now_ms => Err(reused(rows, request)),
        earlier => replace(rows, request, earlier, reply, now_ms).await,
    }
}

/// Like [`store`], but replaces no reply, so whether it succeeds doesn't depend on any clock.
///
/// ```
/// # use std::sync::Arc;
/// # use kvs_core::entity::{Rows, idempotency};
/// # use kvs_core::{IdempotencyKey, RowKind, Store};
/// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
/// # let rows = Rows::new(Arc::new(Store::memory().rows(RowKind::Entity)), b"orders");
/// let request = IdempotencyKey::new("order-7")?.request(b"two tickets");
/// idempotency::store_first(&rows, &request, b"row 12", 0).await?;
/// assert!(idempotency::store_first(&rows, &request, b"row 13", u64::MAX).await.is_err());
/// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
/// ```
///
/// # Errors
/// Those of [`store_new`].
pub async fn store_first(
    rows: &Rows,
    request: &IdempotentRequest,
    reply: &[u8],
    now_ms: u64,
) -> Result<()> {
    match read(rows, request).await? {
        Some(_) => Err(reused(rows, request)),
        None => replace(rows, request, None, reply, now_ms).await,
    }
}

/// Writes `reply`. `earlier` is the encoded expiry time of the reply that it replaces.
async fn replace(
    rows: &Rows,
    request: &IdempotentRequest,
    earlier: Option<[u8; 8]>,
    reply: &[u8],
    now_ms: u64,
) -> Result<()> {
    let mut batch = Batch::new().making_room();
    // The old index entry would reclaim the new reply too early. Deleting one that is put again would fold the batch.
    if let Some(expiry) = earlier.filter(|it| *it != expiry(request, now_ms)) {
        batch = batch.delete(expiry_key(expiry, &hash(request)));
    }
    batch.extend(match earlier {
        Some(_) => reply_rows(request, reply, now_ms)?,
        None => writes(request, reply, now_ms)?,
    });
    rows.write(batch).await
}

/// Returns the writes of [`store`], for a request that [`find`] didn't find. They may use the disk reserve if the
/// command's own writes may.
///
/// # Errors
/// [`Limit`](DbaError::Limit) for a reply of more than [`REPLY_BYTES_MAX`] bytes, and [`Ring`](DbaError::Ring) with an
/// unknown outcome for a timed key outside its lifetime.
pub fn writes(request: &IdempotentRequest, reply: &[u8], now_ms: u64) -> Result<Batch> {
    if request.key.lifetime_ms().is_some_and(|it| !it.contains(&now_ms)) {
        return Err(DbaError::Ring {
            operation: "write",
            reason: "its idempotency key has expired, or is dated in the future, so this attempt was refused; check the data, \
                     and use a new key"
                .to_owned(),
            outcome: Outcome::Unknown,
            is_retryable: false,
        });
    }
    reply_rows(request, reply, now_ms)
}

fn reply_rows(request: &IdempotentRequest, reply: &[u8], now_ms: u64) -> Result<Batch> {
    at_most("length in bytes of a reply with an idempotency key", reply.len(), REPLY_BYTES_MAX)?;
    let (hash, expiry) = (hash(request), expiry(request, now_ms));
    let value = [&[VERSION][..], &expiry, &request.digest.to_be_bytes(), reply].concat();
    Ok(Batch::new().put(reply_key(&hash), value).put(expiry_key(expiry, &hash), []).making_room())
}

/// Returns whether any reply's window had passed before `now_ms`.
pub async fn has_expired(rows: &Rows, now_ms: u64) -> Result<bool> {
    Ok(!rows.scan(&expired(now_ms).limit(1)).await?.is_empty())
}

/// Deletes a page of the replies whose windows had passed before `now_ms`. Returns whether more may remain.
pub async fn reclaim(rows: &Rows, now_ms: u64) -> Result<bool> {
    let page = rows.scan(&expired(now_ms).limit(RECLAIM_MAX)).await?;
    let mut batch = Batch::new();
    for row in page.rows() {
        let hash = row.clustering.get(EXPIRIES.len() + size_of::<u64>()..).unwrap_or_default();
        batch = batch.delete(reply_key(hash)).delete(row.clustering);
    }
    if !batch.is_empty() {
        rows.write(batch).await?;
    }
    Ok(page.resume.is_some())
}

/// Returns whether `clustering` is the key of a reply's row.
pub(super) fn is_reply(clustering: &[u8]) -> bool {
    clustering.starts_with(&REPLIES)
}

/// Returns the encoded expiry time in a reply's row or in an index entry.
pub(super) fn expiry_of(clustering: &[u8], value: &[u8]) -> Option<[u8; 8]> {
    let rest = match is_reply(clustering) {
        true => value.strip_prefix(&[VERSION]),
        false => clustering.strip_prefix(&EXPIRIES),
    };
    rest?.first_chunk().copied()
}

/// Returns the key of the index entry for a reply's row, or `None` for any other row.
pub(super) fn index_key_of(clustering: &[u8], value: &[u8]) -> Option<Vec<u8>> {
    Some(expiry_key(expiry_of(clustering, value)?, clustering.strip_prefix(&REPLIES)?))
}

/// Reads the encoded expiry time and the reply that are stored for `request`.
async fn read(rows: &Rows, request: &IdempotentRequest) -> Result<Option<([u8; 8], Vec<u8>)>> {
    // The request may come from another process.
    request.key.check()?;
    let Some(value) = rows.get(reply_key(&hash(request))).await? else { return Ok(None) };
    let parts = value.strip_prefix(&[VERSION]).and_then(|rest| {
        let (expiry, rest) = rest.split_first_chunk()?;
        let (digest, reply) = rest.split_first_chunk()?;
        Some((*expiry, u64::from_be_bytes(*digest), reply))
    });
    match parts {
        Some((expiry, digest, reply)) if digest == request.digest => {
            Ok(Some((expiry, reply.to_vec())))
        }
        Some(_) => Err(reused(rows, request)),
        None => Err(DbaError::decode("stored reply", "it is truncated or has an unknown version")),
    }
}

fn reused(rows: &Rows, request: &IdempotentRequest) -> DbaError {
    DbaError::CommandReused {
        id: format!("\"{}\"", request.key.text.0.escape_ascii()),
        name: rows.name().escape_ascii().to_string(),
    }
}

/// Returns the encoded expiry time of a reply that is stored now.
fn expiry(request: &IdempotentRequest, now_ms: u64) -> [u8; 8] {
    request.key.expiry_ms(now_ms).to_be_bytes()
}

fn hash(request: &IdempotentRequest) -> [u8; 16] {
    xxh3_128(&request.key.text.0).to_be_bytes()
}

fn reply_key(hash: &[u8]) -> Vec<u8> {
    [&REPLIES[..], hash].concat()
}

fn expiry_key(expiry: [u8; 8], hash: &[u8]) -> Vec<u8> {
    [&EXPIRIES[..], &expiry, hash].concat()
}

fn expired(now_ms: u64) -> Scan {
    let end = expiry_key(now_ms.to_be_bytes(), &[]);
    Scan::range((Bound::Included(EXPIRIES.to_vec()), Bound::Excluded(end)))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use super::*;
    use crate::binary;
    use crate::format::stored_key::RowKind;
    use crate::store::Store;

    const HOUR_MS: u64 = 3_600_000;

    fn rows() -> Rows {
        Rows::new(Arc::new(Store::memory().rows(RowKind::Entity)), b"orders")
    }

    fn request(text: impl Into<Vec<u8>>) -> IdempotentRequest {
        IdempotencyKey::new(text).unwrap().request(b"")
    }

    #[test]
    fn the_rows_and_the_request_keep_their_format() {
        // XXH3-128 and XXH3-64 of the empty string, from the reference implementation.
        let hash = 0x99aa_06d3_0147_98d8_6001_c324_468d_497f_u128.to_be_bytes();
        let digest = 0x2d06_8005_38d3_94c2_u64.to_be_bytes();
        let mut empty = request("k");
        empty.key.text.0.clear();
        let expiry = [0, 0, 0, 0, 0, 0x36, 0xee, 0x81];
        let expected = Batch::new()
            .put([&[0, 0xff, 1][..], &hash].concat(), [&[1][..], &expiry, &digest, b"ok"].concat())
            .put([&[0, 0xff, 2][..], &expiry, &hash].concat(), []);
        assert_eq!(writes(&empty, b"ok", 1).unwrap(), expected.making_room());

        let request = IdempotentRequest { digest: 7, ..request("k") };
        assert_eq!(binary::to_vec(&request).unwrap(), [1, b'k', 0x80, 0xdd, 0xdb, 1, 7]);
    }

    #[tokio::test]
    async fn replies_stay_for_their_window_and_then_go_in_pages() {
        let rows = rows();
        for n in 0..=RECLAIM_MAX {
            store(&rows, &request(n.to_string()), b"old", 0).await.unwrap();
        }
        store(&rows, &request("new"), b"new", 1).await.unwrap();
        assert!(!has_expired(&rows, HOUR_MS).await.unwrap());

        assert!(reclaim(&rows, HOUR_MS + 1).await.unwrap());
        assert!(!reclaim(&rows, HOUR_MS + 1).await.unwrap());
        assert_eq!(find(&rows, &request("0")).await.unwrap(), None);
        assert_eq!(find(&rows, &request("new")).await.unwrap().unwrap(), b"new");
        assert_eq!(rows.scan(&Scan::all()).await.unwrap().len(), 2);
    }

    #[tokio::test]
    async fn a_timed_key_is_remembered_for_as_long_as_it_is_accepted() {
        let key = IdempotencyKey::timed(HOUR_MS, 7);
        let (first_ms, last_ms) = key.lifetime_ms().unwrap().into_inner();
        let mut of_user = key.request(b"");
        of_user.map_text(|text| [b"ann ", text].concat());
        for request in [key.request(b""), of_user] {
            let rows = rows();
            store(&rows, &request, b"early", first_ms - 1).await.unwrap_err();
            store(&rows, &request, b"ok", first_ms).await.unwrap();
            assert!(!has_expired(&rows, last_ms + 1).await.unwrap());

            reclaim(&rows, 3 * HOUR_MS).await.unwrap();
            let error = store(&rows, &request, b"late", last_ms + 1).await.unwrap_err();
            assert_eq!((error.outcome(), error.is_retryable()), (Outcome::Unknown, false));
        }
        assert_eq!(IdempotencyKey::new("kvs-7-order").unwrap().lifetime_ms(), None);
    }

    #[tokio::test]
    async fn storing_a_reply_again_restarts_its_window() {
        let rows = rows();
        for now_ms in [0, HOUR_MS, HOUR_MS] {
            store(&rows, &request("k"), b"ok", now_ms).await.unwrap();
        }
        reclaim(&rows, 2 * HOUR_MS).await.unwrap();
        assert!(find(&rows, &request("k")).await.unwrap().is_some());
        reclaim(&rows, 2 * HOUR_MS + 1).await.unwrap();
        assert!(rows.scan(&Scan::all()).await.unwrap().is_empty());
    }

    #[tokio::test]
    async fn a_reply_replaces_its_claim_without_a_delete() {
        let scope = Arc::new(crate::entity::Scope::new(
            *b"orders",
            Arc::new(Store::memory().rows(RowKind::Entity)),
        ));
        let rows = Rows::new(scope.clone(), b"orders");
        store_new(&rows, &request("k"), b"claim", 7).await.unwrap();
        store(&rows, &request("k"), b"ok", 7).await.unwrap();
        assert_eq!(scope.take(), writes(&request("k"), b"ok", 7).unwrap());
    }

    #[tokio::test]
    async fn a_new_reply_replaces_only_an_expired_one() {
        let rows = rows();
        store_new(&rows, &request("k"), b"old", 0).await.unwrap();
        store_new(&rows, &request("k"), b"new", HOUR_MS).await.unwrap_err();
        store_new(&rows, &request("k"), b"new", HOUR_MS + 1).await.unwrap();
        reclaim(&rows, HOUR_MS + 1).await.unwrap();
        assert_eq!(find(&rows, &request("k")).await.unwrap().unwrap(), b"new");
    }

    #[test]
    fn keys_windows_and_replies_have_limits() {
        let key = IdempotencyKey::new([b'k'; IdempotencyKey::BYTES_MAX]).unwrap();
        let key = key.with_window(IdempotencyKey::WINDOW_MAX).unwrap();
        writes(&key.request(b""), &vec![0; REPLY_BYTES_MAX], 0).unwrap();
        for error in [
            IdempotencyKey::new("").unwrap_err(),
            IdempotencyKey::new([b'k'; IdempotencyKey::BYTES_MAX + 1]).unwrap_err(),
            writes(&key.request(b""), &vec![0; REPLY_BYTES_MAX + 1], 0).unwrap_err(),
            key.with_window(Duration::MAX).unwrap_err(),
        ] {
            assert!(matches!(error, DbaError::Limit(_)), "{error}");
        }
    }
}
