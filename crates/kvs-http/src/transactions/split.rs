//! Runs a transaction across buckets with one message to each, and [locks its board last](Split).

use std::collections::btree_map::Entry;

use async_trait::async_trait;
use kvs::entities::{Bytes, Executor, LockSet};
use kvs::internal::{Home, KeyUse, Split, StepRunner, serve_steps};
use kvs::{CallOptions, DbaError, Transaction, Value as _};
use serde_json::value::RawValue;

use super::commands;
use super::execute::{response, to_json};
use super::read::Reader;
use super::steps::{self, Step, TransactionRequest};
use crate::keyed_request::KeyedRequest;
use crate::stored_response::StoredResponse;

const PORT: &str = "http";

/// Makes this node run the steps of other nodes' transactions.
pub(super) fn serve_peers(entities: &Executor) {
    serve_steps(entities, PORT, Runner);
}

/// Splits `steps` by bucket, if they write and have several.
pub(super) fn plan(entities: &Executor, steps: &[Step]) -> Option<Split> {
    let keys = steps.iter().map(|step| step.key().as_bytes());
    if !Split::is_needed(entities, keys) || !steps.iter().any(Step::is_write) {
        return None;
    }
    let keys = steps.iter().enumerate().map(|(index, step)| KeyUse {
        step: index,
        name: step.key().into(),
        is_hot: matches!(step, Step::Submit(_) | Step::RemoveScore(_)),
    });
    Split::new(entities, keys, &[])
}

/// Runs `steps`, which were parsed from `json`. Returns `None`, and changes nothing, if they need an ordinary transaction.
pub(super) async fn run(
    split: &Split,
    steps: &[Step],
    json: &[u8],
    once: Option<&KeyedRequest>,
    options: &CallOptions,
) -> Result<Option<StoredResponse>, DbaError> {
    let TransactionRequest { steps: texts } =
        serde_json::from_slice(json).map_err(|error| DbaError::decode("transaction", error))?;
    let encode = |indexes: &[usize]| {
        let texts =
            indexes.iter().filter_map(|index| texts.get(*index)).map(|it| RawValue::get(it));
        Ok(object("steps", texts))
    };
    let once = once.map(KeyedRequest::request);
    let begun = split.begin(PORT, &encode, once, options).await?;
    let Some(Home { transaction, mut results, reply_names, .. }) = begun else { return Ok(None) };
    let mut reader = Reader::new(&transaction);
    for (index, step) in steps.iter().enumerate() {
        if let Entry::Vacant(vacant) = results.entry(index) {
            let Some(Bytes(result)) = run_step(&transaction, &mut reader, step).await else {
                return Ok(None);
            };
            vacant.insert(result);
        }
    }
    let response = response(Bytes(object("results", results.values())));
    if let Some(request) = once
        && transaction.store_reply(&reply_names, request, response.to_bytes()?).await.is_err()
    {
        return Ok(None);
    }
    transaction.commit().await?;
    Ok(Some(response))
}

/// Returns the JSON of a step's result, unless it is refused.
async fn run_step(entities: &Executor, reader: &mut Reader, step: &Step) -> Option<Bytes> {
    to_json(&commands::run(entities, reader, step).await.ok()?).ok()
}

/// Returns a JSON object whose only `field` is the array of these encoded `items`.
fn object(field: &str, items: impl Iterator<Item = impl AsRef<[u8]>>) -> Vec<u8> {
    let mut json = format!(r#"{{"{field}":["#).into_bytes();
    for (index, item) in items.enumerate() {
        json.extend((index > 0).then_some(b','));
        json.extend(item.as_ref());
    }
    json.extend(b"]}");
    json
}

struct Runner;

#[async_trait]
impl StepRunner for Runner {
    async fn run(&self, json: &[u8], transaction: &Transaction, _: &LockSet) -> Option<Vec<Bytes>> {
        let (mut reader, mut results) = (Reader::new(transaction), Vec::new());
        for step in &steps::parse(json).ok()? {
            results.push(run_step(transaction, &mut reader, step).await?);
        }
        Some(results)
    }
}
