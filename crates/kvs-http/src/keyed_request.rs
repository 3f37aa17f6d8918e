//! Recognizes a retry that means the same as the first request, but has other bytes.
//!
//! An idempotency key stores the digest of a request's bytes, because nodes of 0.1.2 write and compare only that. A second key,
//! the [alias](IdempotentRequest::alias), leads from the request's meaning to that digest.

use std::collections::BTreeSet;

use kvs::entities::IdempotentRequest;
use kvs::{DbaError, Transaction, Value as _};

/// A request with an idempotency key.
#[derive(Clone)]
pub(crate) struct KeyedRequest {
    request: IdempotentRequest,
    alias: Option<IdempotentRequest>,
}

impl KeyedRequest {
    /// `meaning` is the canonical form of the request. Without one, a retry needs the same bytes.
    pub(crate) fn new(request: IdempotentRequest, meaning: Option<&[u8]>) -> Self {
        let alias = meaning.map(|meaning| request.alias(meaning));
        Self { request, alias }
    }

    pub(crate) fn request(&self) -> &IdempotentRequest {
        &self.request
    }

    /// Returns the alias whose presence says that the body with the hash `bytes` had the hash `meaning` in canonical form.
    pub(crate) fn body_alias(&self, bytes: u64, meaning: u64) -> IdempotentRequest {
        self.request.alias(&[bytes.to_be_bytes(), meaning.to_be_bytes()].concat())
    }

    /// Returns the reply to an earlier attempt, and adopts that attempt's digest.
    ///
    /// # Errors
    /// [`DbaError::CommandReused`] if the key was used for a request with another meaning.
    pub(crate) async fn find_reply(
        &mut self,
        transaction: &Transaction,
        names: &BTreeSet<Vec<u8>>,
    ) -> Result<Option<Vec<u8>>, DbaError> {
        let found = transaction.stored_reply(names, &self.request).await;
        let is_reused = matches!(found, Err(DbaError::CommandReused { .. }));
        let Some(alias) = self.alias.as_ref().filter(|_| is_reused) else { return found };
        for name in names {
            if let Some(first) =
                transaction.stored_reply(&BTreeSet::from([name.clone()]), alias).await?
            {
                self.request = IdempotentRequest::from_bytes(&first)?;
                return transaction.stored_reply(names, &self.request).await;
            }
        }
        found
    }

    /// Adds `reply` and the alias to the transaction's writes.
    pub(crate) async fn store_reply(
        &self,
        transaction: &Transaction,
        names: &BTreeSet<Vec<u8>>,
        reply: Vec<u8>,
    ) -> Result<(), DbaError> {
        transaction.store_reply(names, &self.request, reply).await?;
        let Some(alias) = &self.alias else { return Ok(()) };
        // The alias needs no copies, because it is useless without the reply.
        let lowest: BTreeSet<Vec<u8>> = names.first().cloned().into_iter().collect();
        transaction.store_reply(&lowest, alias, self.request.to_bytes()?).await
    }
}

#[cfg(test)]
mod tests {
    use kvs::{CallOptions, IdempotencyKey, Kvs};

    use super::*;

    #[tokio::test]
    async fn nodes_with_and_without_aliases_find_each_others_replies() {
        let request = IdempotencyKey::new("k").unwrap().request(b"2.0");
        let old = KeyedRequest::new(request.clone(), None);
        let new = KeyedRequest::new(request, Some(b"2".as_slice()));
        let (names, options) = (BTreeSet::from([b"name".to_vec()]), CallOptions::default());
        for (first, mut retry) in [(old.clone(), new.clone()), (new, old)] {
            let kvs = Kvs::memory();
            let transaction = kvs.entities().transaction(names.clone(), &options).await.unwrap();
            first.store_reply(&transaction, &names, vec![7]).await.unwrap();
            assert_eq!(retry.find_reply(&transaction, &names).await.unwrap(), Some(vec![7]));
        }
    }
}
