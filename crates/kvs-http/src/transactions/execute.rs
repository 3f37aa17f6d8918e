//! Runs the steps of a request in one transaction.
//!
//! If a step is refused, the transaction discards its writes and still commits. That confirms what the step has read, which may
//! have been an uncommitted write, or the stale data of a deposed owner. It also stores the refusal under the idempotency key, so
//! a delayed attempt can't succeed after the client was told that nothing changed.

use std::collections::BTreeSet;

use kvs::entities::{Bytes, Executor, Unchanged};
use kvs::{CallOptions, DbaError, Outcome, Value as _};
use kvs_frontend::port::reply_buffer::{Charge, Overflow};
use serde::Serialize;

use super::commands;
use super::read::Reader;
use super::steps::{Step, TransactionResults};
use crate::keyed_request::KeyedRequest;
use crate::response::{ApiError, ApiResult};
use crate::stored_response::StoredResponse;

/// Runs `steps`, unless an earlier attempt has stored its response for `once`.
///
/// # Errors
/// Fails if the transaction can't begin or commit. The error of a step is a response.
pub(super) async fn run(
    entities: &Executor,
    steps: &[Step],
    mut once: Option<KeyedRequest>,
    options: &CallOptions,
) -> Result<StoredResponse, DbaError> {
    let keys: BTreeSet<Vec<u8>> = steps.iter().map(|step| step.key().into()).collect();
    // This kind of transaction freezes the time, so no key expires between a condition and a write.
    let (transaction, locks) =
        entities.transaction_on_demand(keys.clone(), &Unchanged::new(), options).await?;
    if let Some(request) = &mut once
        && let Some(first) = request.find_reply(&transaction, &keys).await?
    {
        let Some(_charge) = Charge::of(first.len()) else {
            return Ok(ApiError::from_outcome(&Overflow::NoMemory, Outcome::Unknown, true).into());
        };
        // The commit confirms that the earlier attempt was committed.
        transaction.commit().await?;
        return StoredResponse::from_bytes(&first);
    }
    let mut reader = Reader::new(&transaction);
    let response = match run_steps(&transaction, &mut reader, steps).await {
        Ok(response) => response,
        Err(error) if locks.is_too_large() => return Ok(error.into()),
        // The commit fails, and reports the cause.
        Err(error) if locks.has_failed() => error.into(),
        Err(error) if error.is_temporary() || error.status().is_server_error() => {
            return Ok(error.into());
        }
        Err(refusal) => {
            transaction.discard_writes().await?;
            refusal.into()
        }
    };
    if let Some(once) = once {
        transaction.store_reply(&keys, once.request(), response.to_bytes()?).await?;
    }
    transaction.commit().await?;
    Ok(response)
}

async fn run_steps(
    entities: &Executor,
    reader: &mut Reader,
    steps: &[Step],
) -> ApiResult<StoredResponse> {
    let mut results = Vec::with_capacity(steps.len());
    for (index, step) in steps.iter().enumerate() {
        let result = match commands::run(entities, reader, step).await {
            // A key that is being restored looks like one of the wrong type, but that refusal must not be stored.
            Err(error) => Err(reader
                .type_of(step.key())
                .await
                .err()
                .filter(ApiError::is_temporary)
                .unwrap_or(error)),
            result => result,
        };
        results.push(result.map_err(|error| error.at_step(index))?);
    }
    Ok(response(to_json(&TransactionResults { results })?))
}

/// Returns the response of a transaction whose steps have all succeeded.
pub(super) fn response(body: Bytes) -> StoredResponse {
    StoredResponse { status: 200, body, request_digest: None }
}

pub(super) fn to_json(results: &impl Serialize) -> Result<Bytes, DbaError> {
    serde_json::to_vec(results).map(Bytes).map_err(|error| DbaError::encode("results", error))
}
