//! Recognizes a retry that means the same as the first request, but has other bytes.
//!
//! An idempotency key stores the digest of a request's canonical form. Keys that 0.1.3 or an earlier release stored have the digest
//! of its bytes instead, and may have an [alias](IdempotentRequest::alias) that leads from the canonical form to that digest.

use std::collections::BTreeSet;

use kvs::entities::IdempotentRequest;
use kvs::{DbaError, Transaction, Value as _};

/// A request with an idempotency key.
#[derive(Clone)]
pub(crate) struct KeyedRequest {
    request: IdempotentRequest,
    stored_forms: Option<StoredForms>,
}

/// How 0.1.3 stored a request that has a canonical form.
#[derive(Clone)]
struct StoredForms {
    by_bytes: IdempotentRequest,
    alias: IdempotentRequest,
}

impl KeyedRequest {
    /// `by_bytes` has the digest of the request's bytes, and `meaning` is its canonical form. Without one, a retry needs the same
    /// bytes.
    pub(crate) fn new(by_bytes: IdempotentRequest, meaning: Option<&[u8]>) -> Self {
        let Some(meaning) = meaning else { return Self { request: by_bytes, stored_forms: None } };
        let (request, alias) = (by_bytes.with_arguments(meaning), by_bytes.alias(meaning));
        Self { request, stored_forms: Some(StoredForms { by_bytes, alias }) }
    }

    pub(crate) fn request(&self) -> &IdempotentRequest {
        &self.request
    }

    /// Returns the alias with which 0.1.3 recorded that the body with the hash `bytes` had the hash `meaning` in canonical form.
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
        let Some(forms) = self.stored_forms.as_ref().filter(|_| is_reused) else { return found };
        self.request = forms.first_request(transaction, names).await?;
        transaction.stored_reply(names, &self.request).await
    }
}

impl StoredForms {
    /// Returns the request that the alias leads to, or else the one with this request's bytes.
    async fn first_request(
        &self,
        transaction: &Transaction,
        names: &BTreeSet<Vec<u8>>,
    ) -> Result<IdempotentRequest, DbaError> {
        for name in names {
            let name = BTreeSet::from([name.clone()]);
            if let Some(first) = transaction.stored_reply(&name, &self.alias).await? {
                return IdempotentRequest::from_bytes(&first);
            }
        }
        Ok(self.by_bytes.clone())
    }
}

#[cfg(test)]
mod tests {
    use kvs::{CallOptions, IdempotencyKey, Kvs};

    use super::*;

    #[tokio::test]
    async fn a_reply_that_was_stored_under_the_digest_of_the_bytes_is_found() {
        let key = IdempotencyKey::new("k").unwrap();
        let (names, first) = (BTreeSet::from([b"name".to_vec()]), key.request(b"2.0"));
        for (has_alias, bytes, meaning, is_found) in [
            (false, "2.0", "2", true),
            (true, "2.00", "2", true),
            (false, "2.00", "2", false),
            (true, "3.0", "3", false),
        ] {
            let (kvs, options) = (Kvs::memory(), CallOptions::default());
            let step = kvs.entities().transaction(names.clone(), &options).await.unwrap();
            step.store_reply(&names, &first, vec![7]).await.unwrap();
            if has_alias {
                let (alias, target) = (first.alias(b"2"), first.to_bytes().unwrap());
                step.store_reply(&names, &alias, target).await.unwrap();
            }
            let mut retry =
                KeyedRequest::new(key.request(bytes.as_bytes()), Some(meaning.as_bytes()));
            let found = retry.find_reply(&step, &names).await.ok();
            assert_eq!(found, is_found.then(|| Some(vec![7])), "{has_alias}, {bytes}");
        }
    }
}
