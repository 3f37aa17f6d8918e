//! Runs one step with the typed handles of a transaction.

use std::time::Duration;

use kvs::entities::Executor;
use kvs::{CallOptions, Condition, EntryRef, Expiry, ExpiryCondition, Feed, Raw, Written};
use kvs_frontend::types::board::parse::JsonSubmission;
use kvs_frontend::types::codec::Codec;
use kvs_frontend::types::{board, feed};

use super::read::{Reader, version};
use super::steps::{
    ExpireStep, IncrementStep, MemberStep, Part, PutEntryStep, PutRecordStep, SetFieldsStep,
    SetStep, Step, StepCount, StepResult, StepSum, StepValue, SubmitStep, not_removable,
};
use super::{condition, record_field};
use crate::moved_keys::check_not_moved;
use crate::response::ApiResult;
use crate::table_records;

/// Runs a step, and returns its result, if it has one.
pub(super) async fn run(
    entities: &Executor,
    reader: &mut Reader,
    step: &Step,
) -> ApiResult<Option<StepResult>> {
    let (key, options) = (step.key(), CallOptions::default());
    let after = |ttl_ms| Expiry::After(Duration::from_millis(ttl_ms));
    Ok(match step {
        Step::Check(check) => condition::check(reader, check).await.map(|()| None)?,
        Step::Get(target) => {
            let value = reader.read(key, target.part()?).await?;
            Some(StepResult::Value(StepValue { version: version(&value), value }))
        }
        Step::Set(SetStep { value, ttl_ms, .. }) => {
            let expiry = ttl_ms.map_or(Expiry::Never, after);
            entities.register(key).set_until(&raw(value), Condition::Always, expiry).await?;
            None
        }
        Step::SetFields(SetFieldsStep { fields, .. }) => {
            let fields: Vec<_> = fields.iter().map(|(field, value)| (field, raw(value))).collect();
            count(entities.hash(key).put_all(fields).await?)
        }
        Step::Increment(IncrementStep { record, field, by, .. }) => {
            let sum = match (record, field) {
                (Some(record), Some(field)) => {
                    Box::pin(record_field::increment(
                        entities,
                        reader,
                        key,
                        record.get(),
                        field,
                        *by,
                    ))
                    .await?
                }
                (None, Some(field)) => {
                    entities.hash::<Raw>(key).increment_decimal(field, *by).await?
                }
                (_, None) => entities.register::<Raw>(key).increment_decimal(*by).await?,
            };
            Some(StepResult::Sum(StepSum { sum }))
        }
        Step::AddMember(MemberStep { member, .. }) => {
            count(entities.set::<Vec<u8>>(key).add(member.as_str()).await?)
        }
        Step::PutRecord(PutRecordStep { record, value, .. }) => count(
            table_records::write(
                &entities.existing_table(key),
                record.get(),
                value.0.get().to_owned(),
            )
            .await?
            .added,
        ),
        Step::PutEntry(PutEntryStep { entry, value, .. }) => {
            let write = |feed: Feed<Raw>, value: Raw| async move {
                match entry {
                    Some(entry) => feed.put(entry.clone(), &value).await,
                    None => feed.add(&value).await.map(|eid| Written { eid, revision: 1 }),
                }
            };
            let written = Codec::new(entities, key).write_entry(value, write).await?;
            Some(StepResult::Entry(feed::reply::written(written)))
        }
        Step::Submit(SubmitStep { member, mode, score, data, period, .. }) => {
            let submission =
                JsonSubmission { member: member.clone(), score: score.clone(), data: data.clone() };
            let board = board::query::board(entities, key, period.as_ref().map(|it| it.0));
            let results = board.submit(mode.0, &[submission.into()]).await?;
            results.first().map(|result| StepResult::Score(board::reply::submitted(result, false)))
        }
        Step::RemoveScore(MemberStep { member, .. }) => {
            count(board::query::board(entities, key, None).remove(member).await?)
        }
        Step::Remove(target) => count(remove(entities, key, target.part()?).await?),
        Step::Delete(_) => {
            let existed = entities.remove(key, &options).await?;
            if !existed {
                Box::pin(check_not_moved(entities, key)).await?;
            }
            count(existed)
        }
        Step::Expire(ExpireStep { ttl_ms, .. }) => {
            count(entities.expire(key, after(*ttl_ms), ExpiryCondition::Always, &options).await?)
        }
    })
}

/// Removes a part of a key, and returns whether it existed.
async fn remove(entities: &Executor, key: &str, part: Part<'_>) -> ApiResult<bool> {
    Ok(match part {
        Part::Field(field) => entities.hash::<Raw>(key).remove(field).await?,
        Part::Member(member) => entities.set::<Vec<u8>>(key).remove_all([member]).await? > 0,
        Part::Record(record) => {
            table_records::remove(&entities.existing_table(key), record).await?
        }
        Part::Entry(entry) => {
            entities.feed::<Raw>(key).remove_item(EntryRef::Key(entry.to_owned())).await?.is_some()
        }
        Part::Key | Part::RecordField(..) | Part::Score(_) => return Err(not_removable()),
    })
}

fn raw(text: &str) -> Raw {
    Raw(text.into())
}

fn count(count: impl Into<u64>) -> Option<StepResult> {
    Some(StepResult::Count(StepCount { count: count.into() }))
}
