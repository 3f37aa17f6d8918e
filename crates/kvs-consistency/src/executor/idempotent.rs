//! Transactions with an [idempotency key](kvs_core::IdempotencyKey).
//!
//! Such a transaction first looks for the reply to an earlier attempt. If there is none, it runs its commands and stores its own
//! reply with their writes.
//!
//! The lowest name gets the reply, and every other name gets only the key. A restore of the lowest name deletes the reply, so the
//! other names refuse to store the key twice. Otherwise a retry would repeat the writes that the restore hasn't undone.
//!
//! A [split](super::split) transaction knows its reply only at home, so its lowest name may redirect a retry to the others.

use std::collections::BTreeSet;
use std::sync::Arc;

use kvs_core::codec::Bytes;
use kvs_core::entity::idempotency::{FencingToken, IdempotentRequest};
use kvs_core::env::Env;
use kvs_core::{CallOptions, DbaError, Outcome, Result, Value};

use super::{Executor, Transaction};
use crate::protocol::key::{FoundReply, KeyCommand};
use crate::registry::{Command, Failure};

impl Executor {
    /// Like [`transact`](Self::transact), but commits at most once for `request`. A later call with the same `names` and
    /// `request` returns the first call's value, and doesn't poll the future of `body`.
    ///
    /// ```
    /// # use std::sync::Arc;
    /// # use kvs_consistency::Executor;
    /// # use kvs_core::{CallOptions, DbaError, IdempotencyKey, RowKind, Store, entity::LocalEntities, env::Env};
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
    /// # let entities = Executor::local(Arc::new(store), Env::system());
    /// let (options, env) = (CallOptions::default(), Env::system());
    /// let request = IdempotencyKey::new("order-7")?.request(b"ada");
    /// for _attempt in 0..2 {
    ///     let sale = entities.transact_once(["sales"], &request, &options, &env, |step| async move {
    ///         step.feed::<String>("sales").add(&"ada".to_owned()).await
    ///     });
    ///     assert_eq!(sale.await?.0, 1);
    /// }
    /// # Ok::<(), DbaError>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// Those of [`transact`](Self::transact) and [`Transaction::store_reply`]. An error of `body` isn't stored.
    pub async fn transact_once<T, E, F>(
        &self,
        names: impl IntoIterator<Item = impl Into<Vec<u8>>>,
        request: &IdempotentRequest,
        options: &CallOptions,
        env: &Env,
        mut body: impl FnMut(Arc<Transaction>) -> F,
    ) -> Result<T, E>
    where
        T: Value,
        E: From<DbaError>,
        F: Future<Output = Result<T, E>>,
    {
        let names: &BTreeSet<Vec<u8>> = &names.into_iter().map(Into::into).collect();
        let attempt = |step: Arc<Transaction>| {
            let body = body(step.clone());
            async move {
                if let Some(reply) = step.stored_reply(names, request).await? {
                    return Ok(T::from_bytes(&reply)?);
                }
                let value = body.await?;
                step.store_reply(names, request, value.to_bytes()?).await?;
                Ok::<T, E>(value)
            }
        };
        self.transact(names.clone(), options, env, attempt).await
    }

    /// Returns the reply that a transaction on `names` has [stored](Transaction::store_reply) for `request`, if any.
    ///
    /// # Errors
    /// [`CommandReused`](DbaError::CommandReused) if the key was used for a different request.
    pub async fn stored_reply(
        &self,
        names: &BTreeSet<Vec<u8>>,
        request: &IdempotentRequest,
    ) -> Result<Option<Vec<u8>>> {
        let mut redirected_by = None;
        for name in names {
            let query = Command::Key(KeyCommand::FindReply { request: request.clone() });
            match self.entity(name.clone()).run(query).await? {
                FoundReply::Here(Bytes(reply)) => return Ok(Some(reply)),
                FoundReply::Absent if Some(name) == names.first() => break,
                FoundReply::Elsewhere => redirected_by = redirected_by.or(Some(name)),
                FoundReply::Absent | FoundReply::PerhapsElsewhere => {}
            }
        }
        redirected_by.map_or(Ok(None), |name| Err(partly_restored(name)))
    }

    /// Returns whether the entity `name` still stores the claim that `token` stands for.
    ///
    /// ```
    /// # use kvs_core::entity::idempotency::FencingToken;
    /// # async fn example(kvs: kvs_consistency::Executor, token: FencingToken) -> kvs_core::Result<()> {
    /// if !kvs.is_token_valid(b"saves", &token).await? {
    ///     return Err(FencingToken::revoked());
    /// }
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// Fails if the entity can't be read.
    pub async fn is_token_valid(&self, name: &[u8], token: &FencingToken) -> Result<bool> {
        match self.stored_reply(&BTreeSet::from([name.to_vec()]), &token.request).await {
            Err(DbaError::CommandReused { .. }) => Ok(false),
            found => Ok(found?.is_some_and(|reply| reply == token.claim)),
        }
    }
}

impl Transaction {
    /// Adds the `reply` to `request` to the transaction's writes. The key then counts as used on
    /// all of `names`. This is the last step of [`transact_once`](Executor::transact_once).
    ///
    /// ```
    /// # use std::{collections::BTreeSet, sync::Arc};
    /// # use kvs_consistency::Executor;
    /// # use kvs_core::{CallOptions, IdempotencyKey, RowKind, Store, entity::LocalEntities, env::Env};
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
    /// # let entities = Executor::local(Arc::new(store), Env::system());
    /// let names = BTreeSet::from([b"sales".to_vec()]);
    /// let request = IdempotencyKey::new("order-7")?.request(b"ada");
    /// let step = entities.transaction(names.clone(), &CallOptions::default()).await?;
    /// step.store_reply(&names, &request, b"sold".to_vec()).await?;
    /// step.commit().await?;
    /// assert_eq!(entities.stored_reply(&names, &request).await?.unwrap(), b"sold");
    /// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// [`CommandReused`](DbaError::CommandReused) if one of the entities has seen the key with a different request,
    /// [`Ring`](DbaError::Ring) if a restore has undone an earlier attempt on only some of the entities, and
    /// [`Limit`](DbaError::Limit) for a reply of more than 15 MiB. Drop the transaction then.
    pub async fn store_reply(
        &self,
        names: &BTreeSet<Vec<u8>>,
        request: &IdempotentRequest,
        reply: Vec<u8>,
    ) -> Result<()> {
        let mut reply = Some(Bytes(reply));
        // The lowest name comes last, so that `check_repeat` sees only an earlier attempt's reply.
        for (index, name) in names.iter().enumerate().rev() {
            let reply = reply.take_if(|_| index == 0);
            let command = Command::Key(KeyCommand::StoreReply { request: request.clone(), reply });
            let stored =
                self.handles.run_checked(&self.selected().qualify(name).into(), command).await;
            // The transaction has failed, perhaps in an earlier command. Its commit reports the first error.
            let Ok(answer) = stored else { break };
            match answer.take::<()>() {
                Err(Failure::Dba(DbaError::CommandReused { .. })) if index > 0 => {
                    Box::pin(self.check_repeat(names, name, request)).await?;
                }
                stored => stored?,
            }
        }
        Ok(())
    }

    /// Called when `name` has the key of `request` already. Fails unless the transaction replaces its own stored reply.
    async fn check_repeat(
        &self,
        names: &BTreeSet<Vec<u8>>,
        name: &[u8],
        request: &IdempotentRequest,
    ) -> Result<()> {
        // This fails if the key belongs to a different request.
        self.stored_reply(&BTreeSet::from([name.to_vec()]), request).await?;
        if self.stored_reply(names, request).await?.is_some() {
            return Ok(());
        }
        Err(partly_restored(name))
    }
}

/// Returns the error for a request whose idempotency key the entity `name` has, although its reply is gone.
fn partly_restored(name: &[u8]) -> DbaError {
    let name = name.escape_ascii().to_string();
    DbaError::Ring {
        operation: "transaction",
        reason: format!(
            "an earlier attempt may have been applied in part: {name:?} has its idempotency key, but a restore or a flush has \
             removed its reply from another key. It was not applied again; check the data, and use a new idempotency key"
        ),
        outcome: Outcome::Unknown,
        is_retryable: false,
    }
}
