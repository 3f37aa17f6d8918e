//! Idempotency keys for requests that take several steps, and so can't store their response with their writes.
//!
//! One transaction claims the key before the request runs, and another records how it ended. Both use the stored reply of an
//! ordinary idempotency key, so a claim has the same scope, window and garbage collection. Where the ring can't store a key, the
//! same two steps use the node's [memory](super::memory).

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum::http::StatusCode;
use kvs::entities::{Bytes, Executor, FencingToken};
use kvs::env::Env;
use kvs::{CallOptions, CommandId, DbaError, Kvs, Outcome, Value};
use serde::{Deserialize, Serialize};

use super::attempts::{self, Attempt, Progress};
use super::digest::{BodyHashes, Digest};
use super::memory::Slot;
use crate::error::ErrorCode;
use crate::keyed_request::KeyedRequest;
use crate::response::{ApiError, ApiResult};
use crate::stored_response::StoredResponse;

/// The name that remembers the keys of requests without a name. An entity may have it too, because keys aren't data.
pub(crate) const NO_NAME: &str = "/v1";
/// A retry takes over a fenced claim of this age, even if its attempt is still running.
const ABANDONED_AFTER_MS: u64 = 60_000;
/// Keeps a very short window from turning the renewal of a claim into a busy loop.
const RENEWAL_PAUSE_MIN: Duration = Duration::from_millis(100);

/// How a request ended.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum End {
    Done(StoredResponse),
    NotApplied,
    /// It failed, and may have changed something.
    Unknown,
}

/// What is stored under a key.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) enum State {
    /// The [`CommandId`] of the attempt that has claimed the key.
    Running([u8; 16]),
    Ended(End),
    /// Like `Running`, for a [fenced](super::fenced) attempt, which a retry may take over at any time.
    Fenced([u8; 16]),
}

/// Where the state of a key is stored.
enum Storage {
    Entity { kvs: Box<Kvs>, names: BTreeSet<Vec<u8>>, request: KeyedRequest },
    Memory(Slot),
}

/// One attempt's claim to an idempotency key.
pub(crate) struct Claim {
    storage: Storage,
    attempt: Attempt,
    /// Whether running the request twice in a row does the same as running it once.
    is_repeatable: bool,
    /// Whether the request changes data only while its [`token`](Self::token) is valid.
    is_fenced: bool,
    token: OnceLock<FencingToken>,
    /// Whether a [`commit`](Self::commit) has stored the response.
    has_response: AtomicBool,
    /// The digest of the request's body.
    pub(super) body: Digest,
}

impl Claim {
    /// Prepares a claim among the keys of the entity `name`, which needn't exist.
    pub(crate) fn new(kvs: &Kvs, name: &str, request: KeyedRequest, is_repeatable: bool) -> Self {
        let names = BTreeSet::from([name.into()]);
        let storage = Storage::Entity { kvs: Box::new(kvs.clone()), names, request };
        Self::of(storage, kvs.command_id(), is_repeatable)
    }

    /// Prepares a claim that only this node knows.
    pub(crate) fn in_memory(slot: Slot, is_repeatable: bool) -> Self {
        Self::of(Storage::Memory(slot), CommandId::new(&Env::system()), is_repeatable)
    }

    fn of(storage: Storage, id: CommandId, is_repeatable: bool) -> Self {
        let (attempt, body) = (Attempt::begin(id), Digest::default());
        let (token, has_response) = (OnceLock::new(), AtomicBool::new(false));
        Self { storage, attempt, is_repeatable, is_fenced: false, token, has_response, body }
    }

    /// Sets whether the request changes data only while its [`token`](Self::token) is valid.
    pub(super) fn fenced(self, is_fenced: bool) -> Self {
        Self { is_fenced, ..self }
    }

    /// Returns the response to an earlier attempt, or else claims the key. The caller must then run the request, and call
    /// [`end`](Self::end).
    ///
    /// # Errors
    /// Fails with 409 if an earlier attempt is running, or has an unknown outcome and must not be repeated.
    pub(crate) async fn take(&self) -> ApiResult<Option<StoredResponse>> {
        match self.try_take().await {
            Ok(None) => Ok(None),
            Ok(Some(State::Ended(End::Done(first)))) => Ok(Some(first)),
            Ok(Some(State::Running(_) | State::Fenced(_))) => Err(in_progress()),
            Ok(Some(State::Ended(_))) => Err(conflict(
                "a request with this Idempotency-Key failed, and may have been applied in part; check the data, and use a \
                 new key",
                false,
            )),
            Err(error) => {
                if error.may_have_changed() {
                    self.end(End::NotApplied).await;
                }
                Err(error)
            }
        }
    }

    /// Records how the request ended. If that fails, retries find the claim and don't run it again.
    /// Returns whether the key was found in another state than this attempt's claim.
    pub(crate) async fn end(&self, end: End) -> bool {
        match self.store_if(&|state| *state == self.running(), State::Ended(end)).await {
            Ok(other) => other.is_some(),
            Err(error) => {
                let error = error.message();
                tracing::warn!(target: "kvs::http::idempotency::claim", error, "cannot store the response to a request with an idempotency key");
                false
            }
        }
    }

    /// Returns the response to store for a request whose body has been read.
    pub(super) fn response(&self, status: StatusCode, body: Bytes) -> StoredResponse {
        let request_digest = self.body.get().map(BodyHashes::digest);
        StoredResponse { status: status.as_u16(), body, request_digest }
    }

    /// Returns whether the response was stored together with the write.
    pub(super) fn has_response(&self) -> bool {
        self.has_response.load(Ordering::Relaxed)
    }

    /// Returns the token of a claim that was taken in an entity.
    pub(super) fn token(&self) -> Result<&FencingToken, DbaError> {
        self.token.get().ok_or_else(FencingToken::revoked)
    }

    /// Fails if the attempt has lost its claim.
    pub(super) async fn check(&self) -> Result<(), DbaError> {
        let Storage::Entity { kvs, .. } = &self.storage else {
            return Err(FencingToken::revoked());
        };
        self.check_in(kvs.entities()).await
    }

    async fn check_in(&self, entities: &Executor) -> Result<(), DbaError> {
        if let Storage::Entity { names, .. } = &self.storage
            && let Some(name) = names.first()
            && entities.is_token_valid(name, self.token()?).await?
        {
            return Ok(());
        }
        Err(FencingToken::revoked())
    }

    /// Runs `change` in a transaction on the claim's entity and on `name`, unless the attempt has lost its claim. If `change`
    /// returns a response, the transaction stores it. Otherwise it renews the claim.
    pub(super) async fn commit<T, E, F>(
        &self,
        name: Option<&[u8]>,
        change: impl Fn(&Executor) -> F,
    ) -> Result<T, E>
    where
        E: From<DbaError>,
        F: Future<Output = Result<(T, Option<(StatusCode, Bytes)>), E>>,
    {
        let Storage::Entity { kvs, names, .. } = &self.storage else {
            return Err(FencingToken::revoked().into());
        };
        let (options, env, mut locked) = (CallOptions::default(), Env::system(), names.clone());
        locked.extend(name.map(<[u8]>::to_vec));
        let committing = kvs.entities().transact(locked, &options, &env, |step| {
            let changing = change(&step);
            async move {
                self.check_in(&step).await?;
                let (value, response) = changing.await?;
                let has_response = response.is_some();
                let state = match response {
                    Some((status, body)) => State::Ended(End::Done(self.response(status, body))),
                    None => self.running(),
                };
                step.store_reply(names, &self.token()?.request, state.to_bytes()?).await?;
                Ok::<_, E>((value, has_response))
            }
        });
        let (value, has_response) = committing.await?;
        self.has_response.fetch_or(has_response, Ordering::Relaxed);
        Ok(value)
    }

    /// Keeps a fenced claim from expiring during a request that takes longer than the key's `window`.
    pub(super) async fn renew(&self, window: Duration) -> Infallible {
        loop {
            tokio::time::sleep((window / 4).max(RENEWAL_PAUSE_MIN)).await;
            if self.is_fenced {
                // If the claim is lost, the request's own commit reports that.
                self.commit(None, |_| std::future::ready(Ok::<_, DbaError>(((), None)))).await.ok();
            }
        }
    }

    /// Returns whether `body` means the same as the one whose digest is `first`. That of 0.1.3 covers the bytes, and may have an alias.
    pub(super) async fn is_same_body(&self, first: u64, body: BodyHashes) -> ApiResult<bool> {
        if body.bytes == first || body.meaning == Some(first) {
            return Ok(true);
        }
        let (Storage::Entity { kvs, names, request }, Some(meaning)) =
            (&self.storage, body.meaning)
        else {
            return Ok(false);
        };
        let alias = request.body_alias(first, meaning);
        let found = kvs.entities().stored_reply(names, &alias).await;
        Ok(found.map_err(|error| ApiError::from_outcome(&error, Outcome::Unknown, true))?.is_some())
    }

    fn running(&self) -> State {
        let id = *self.attempt.id().as_bytes();
        if self.is_fenced { State::Fenced(id) } else { State::Running(id) }
    }

    /// Claims the key, or returns the state that prevents it.
    async fn try_take(&self) -> ApiResult<Option<State>> {
        let found = self.store_if(&|state| self.may_follow(state), self.running()).await?;
        let (Some(held), Storage::Entity { kvs, .. }) = (&found, &self.storage) else {
            return Ok(found);
        };
        let may_take_over = match held {
            State::Fenced(id) => attempts::progress(kvs, id).await != Progress::Running,
            // Nothing would stop this attempt if its node was only paused.
            State::Running(id) if self.is_repeatable => {
                attempts::progress(kvs, id).await == Progress::Ended
            }
            _ => false,
        };
        if !may_take_over {
            return Ok(found);
        }
        self.store_if(&|state| state == held || self.may_follow(state), self.running()).await
    }

    /// Returns whether this attempt may run after the one that has left `state`, wherever that one is.
    fn may_follow(&self, state: &State) -> bool {
        match state {
            State::Ended(End::Done(_)) | State::Running(_) => false,
            State::Ended(End::NotApplied) => true,
            State::Ended(End::Unknown) => self.is_repeatable,
            State::Fenced(other) => {
                let other_ms = CommandId::from_bytes(*other).made_ms();
                self.attempt.id().made_ms().saturating_sub(other_ms) >= ABANDONED_AFTER_MS
            }
        }
    }

    /// Stores `new`, unless the key has a state that `may_replace` rejects. Returns that state.
    async fn store_if(
        &self,
        may_replace: &(dyn Fn(&State) -> bool + Sync),
        new: State,
    ) -> ApiResult<Option<State>> {
        let (entities, names, request) = match &self.storage {
            Storage::Entity { kvs, names, request } => (kvs.entities(), names, request),
            Storage::Memory(slot) => return slot.store_if(may_replace, new),
        };
        let (options, env, new) = (CallOptions::default(), Env::system(), &new.to_bytes()?);
        let stored = entities.transact(names.clone(), &options, &env, |step| async move {
            let mut request = request.clone();
            let found = request.find_reply(&step, names).await?;
            match found.map(|bytes| State::from_bytes(&bytes)).transpose()? {
                Some(state) if !may_replace(&state) => Ok(Some(state)),
                _ => {
                    let (request, claim) = (request.request().clone(), self.running().to_bytes()?);
                    step.store_reply(names, &request, new.clone()).await?;
                    self.token.get_or_init(|| FencingToken { request, claim });
                    Ok(None)
                }
            }
        });
        let stored: Result<Option<State>, DbaError> = stored.await;
        Ok(stored?)
    }
}

fn conflict(problem: &str, may_retry: bool) -> ApiError {
    ApiError::from_outcome(&problem, Outcome::Unknown, may_retry).with_status(StatusCode::CONFLICT)
}

/// Returns the response to an attempt whose key another attempt holds.
pub(super) fn in_progress() -> ApiError {
    let problem = "a request with this Idempotency-Key is in progress, or its node has failed; retry later. If that node has \
                   exited and this persists, check the data, and use a new key";
    conflict(problem, true).with_code(ErrorCode::InProgress)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use kvs::IdempotencyKey;

    use super::*;
    use crate::idempotency::fenced::Fence;

    fn keyed_request() -> KeyedRequest {
        KeyedRequest::new(IdempotencyKey::new("k").unwrap().request(b""), None)
    }

    impl Claim {
        /// Prepares a fenced attempt on the entity `name`. Each one takes over from those of earlier `minutes`.
        pub(crate) fn fenced_after(kvs: &Kvs, minutes: u64) -> Arc<Self> {
            let now_ms = 1_000 + minutes * ABANDONED_AFTER_MS;
            Arc::new(Self {
                attempt: Attempt::begin(CommandId::new(&Env::manual(now_ms, now_ms).0)),
                ..Self::new(kvs, "name", keyed_request(), false).fenced(true)
            })
        }
    }

    fn done() -> StoredResponse {
        StoredResponse { status: 200, body: Bytes(b"{}".to_vec()), request_digest: Some(7) }
    }

    #[test]
    fn the_encoding_of_a_state_is_stable() {
        for (state, bytes) in [
            (State::Running([9; 16]), [&[0][..], &[9; 16]].concat()),
            (State::Ended(End::Done(done())), vec![1, 0, 200, 1, 2, b'{', b'}', 1, 7]),
            (State::Ended(End::NotApplied), vec![1, 1]),
            (State::Ended(End::Unknown), vec![1, 2]),
            (State::Fenced([9; 16]), [&[2][..], &[9; 16]].concat()),
        ] {
            assert_eq!(state.to_bytes().unwrap(), [&[1, 1][..], &bytes].concat());
        }
    }

    #[tokio::test]
    async fn a_repeatable_request_takes_over_from_a_dead_attempt() {
        for is_repeatable in [true, false] {
            let (kvs, request) = (Kvs::memory(), keyed_request());
            let [first, retry] =
                [(); 2].map(|()| Claim::new(&kvs, "name", request.clone(), is_repeatable));
            assert_eq!(first.take().await.unwrap(), None);
            assert!(retry.take().await.is_err());
            drop(first);
            assert_eq!(retry.take().await.is_ok(), is_repeatable);
        }
    }

    #[tokio::test]
    async fn only_the_attempt_that_holds_a_fenced_claim_changes_the_file() {
        let kvs = Kvs::memory();
        kvs.files("name").put_bytes("log", b"").await.unwrap();
        let [late, retry, last] = [0, 1, 2].map(|minutes| Claim::fenced_after(&kvs, minutes));
        let files = |claim: &Arc<Claim>| {
            let respond = |size: u64| (StatusCode::OK, Bytes(size.to_string().into()));
            Fence(Some(claim.clone())).files(kvs.files("name"), respond)
        };
        for claim in [&late, &retry] {
            assert_eq!(claim.take().await.unwrap(), None);
        }
        files(&late).append_bytes("log", b"early").await.unwrap_err();
        files(&retry).append_bytes("log", b"once").await.unwrap();
        files(&late).put_bytes("log", b"late").await.unwrap_err();
        files(&late).delete("log").await.unwrap_err();
        let removed = Fence(Some(late.clone())).remove(&kvs, b"name").await;
        assert!(removed.unwrap_err().is_retryable());
        assert!(late.end(End::NotApplied).await);

        // The retry has stored its response with the append, although it never ended.
        assert_eq!(last.take().await.unwrap().unwrap().body.0, b"4");
        assert_eq!(kvs.files("name").size("log").await.unwrap(), 4);
    }

    #[tokio::test]
    async fn a_retry_runs_only_if_that_is_safe() {
        for (end, is_repeatable, delay_ms, expected) in [
            (Some(End::Done(done())), true, 0, Ok(Some(done()))),
            (Some(End::NotApplied), false, 0, Ok(None)),
            (Some(End::Unknown), true, 0, Ok(None)),
            (Some(End::Unknown), false, 0, Err(409)),
            // The first attempt isn't fenced, and may still write.
            (None, true, ABANDONED_AFTER_MS, Err(409)),
            (None, false, ABANDONED_AFTER_MS, Err(409)),
        ] {
            let (kvs, request) = (Kvs::memory(), keyed_request());
            let [first, retry] = [1_000, 1_000 + delay_ms].map(|now_ms| Claim {
                attempt: Attempt::begin(CommandId::new(&Env::manual(now_ms, now_ms).0)),
                ..Claim::new(&kvs, "name", request.clone(), is_repeatable)
            });
            assert_eq!(first.take().await.unwrap(), None);
            if let Some(end) = end.clone() {
                first.end(end).await;
            }
            let found = retry.take().await.map_err(|error| error.status().as_u16());
            assert_eq!(found, expected, "{end:?}, {is_repeatable}, {delay_ms}");
        }
    }
}
