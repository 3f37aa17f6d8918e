//! The JSON of a transaction's steps and results.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::str::FromStr;

use axum::http::StatusCode;
use kvs::board::{Mode, Period};
use kvs_frontend::access::users::Right;
use kvs_frontend::parse::{json, json_number};
use kvs_frontend::types::board::keywords::SubmitMode;
use kvs_frontend::types::board::parse::{JsonData, JsonScore};
use kvs_frontend::types::board::reply::SubmitResult;
use kvs_frontend::types::feed::reply::WrittenEntry;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;
use utoipa::ToSchema;

use crate::parameter::TIME_MS_MAX;
use crate::response::{ApiError, ApiResult, JsonObject};

/// The most steps in one transaction.
const STEPS_MAX: usize = 256;
/// The size limit of a transaction's JSON.
const REQUEST_BYTES_MAX: usize = 4 << 20;

/// A transaction on any keys of one database.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct TransactionRequest<'a> {
    /// Each step sees the writes of the earlier ones.
    #[serde(borrow)]
    #[schema(value_type = Vec<Step>, min_items = 1)]
    pub(crate) steps: Vec<&'a RawValue>,
}

/// A step: an object with one field, which names the operation.
#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = TransactionStep)]
pub(crate) enum Step {
    /// Fails the transaction with status 412 unless a condition holds. The result is null.
    Check(CheckStep),
    /// Reads a value and its version.
    Get(StepTarget),
    /// Replaces a string and its TTL. The result is null.
    Set(SetStep),
    /// Sets fields of a hash, and counts the new ones.
    SetFields(SetFieldsStep),
    /// Adds to an integer in a string, a hash or a record, and returns the sum.
    Increment(IncrementStep),
    /// Adds a member to a set. The count is 1 if it is new.
    AddMember(MemberStep),
    /// Writes a record of a table. The count is 1 if its key is new.
    PutRecord(PutRecordStep),
    /// Appends an entry to a feed, or replaces the value of the entry with the given key.
    PutEntry(PutEntryStep),
    /// Submits a score to a board.
    Submit(SubmitStep),
    /// Removes a member from the open periods of a board. The count is 1 if it had a score.
    RemoveScore(MemberStep),
    /// Removes a field, a set's member, a record or an entry. The count is 1 if it existed.
    Remove(StepTarget),
    /// Deletes a whole key. The count is 1 if it existed.
    Delete(KeyStep),
    /// Sets the TTL of a key. The count is 1 if the key exists.
    Expire(ExpireStep),
}

/// A key, or one part of its value.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct StepTarget {
    pub(crate) key: String,
    /// A field of a hash, or of `record`.
    field: Option<String>,
    /// A member of a set, or of a board. On a board, the value is the member's score.
    member: Option<String>,
    /// One column of a member's score.
    column: Option<String>,
    /// The period of a member's score. The default is the board's first.
    #[schema(value_type = Option<String>)]
    period: Option<Parsed<Period>>,
    /// The key of a record in a table.
    #[schema(value_type = Option<Value>)]
    record: Option<Box<RawValue>>,
    /// The key of an entry in a feed.
    entry: Option<String>,
}

/// A target, as `get` names it, and one condition. `at_least` and `at_most` can be combined.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct CheckStep {
    pub(crate) key: String,
    field: Option<String>,
    member: Option<String>,
    column: Option<String>,
    #[schema(value_type = Option<String>)]
    period: Option<Parsed<Period>>,
    #[schema(value_type = Option<Value>)]
    record: Option<Box<RawValue>>,
    entry: Option<String>,
    /// Whether the target must exist or be absent.
    exists: Option<bool>,
    /// The value that the target must have.
    #[serde(default, deserialize_with = "present")]
    #[schema(value_type = Option<ExpectedValue>, nullable = false)]
    equals: Option<Box<RawValue>>,
    /// The version that `get` has returned for the target.
    version: Option<String>,
    /// The lowest number that the target may hold. A score counts as its first column. An absent score fails, and any other absent target counts as 0.
    #[schema(value_type = Option<f64>)]
    at_least: Option<Box<RawValue>>,
    /// The highest number that the target may hold, by the same rules.
    #[schema(value_type = Option<f64>)]
    at_most: Option<Box<RawValue>>,
}

/// A string, or any other JSON value.
// With a plain `Value`, generated Java would have a setter `equals(Object)`, which doesn't compile.
#[derive(Serialize, ToSchema)]
#[serde(untagged)]
#[expect(dead_code, reason = "this type only describes JSON")]
enum ExpectedValue {
    Text(String),
    Other(AnyValue),
}

/// Any JSON value.
#[derive(Serialize, ToSchema)]
struct AnyValue(serde_json::Value);

/// A string and its value.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct SetStep {
    pub(crate) key: String,
    pub(crate) value: String,
    pub(crate) ttl_ms: Option<u64>,
}

/// A hash, and values by field.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct SetFieldsStep {
    pub(crate) key: String,
    pub(crate) fields: BTreeMap<String, String>,
}

/// A string or the field of a hash or a record, and the amount to add, which may be negative. An absent value starts at 0.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct IncrementStep {
    pub(crate) key: String,
    /// The key of a record, which must exist.
    #[schema(value_type = Option<Value>)]
    pub(crate) record: Option<Box<RawValue>>,
    pub(crate) field: Option<String>,
    pub(crate) by: i64,
}

/// A member of a set or a board.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct MemberStep {
    pub(crate) key: String,
    pub(crate) member: String,
}

/// A table, and a record for it.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct PutRecordStep {
    pub(crate) key: String,
    /// The key of the record.
    #[schema(value_type = Value)]
    pub(crate) record: Box<RawValue>,
    pub(crate) value: JsonObject,
}

/// A feed, and an entry for it.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct PutEntryStep {
    pub(crate) key: String,
    /// The key of the entry.
    pub(crate) entry: Option<String>,
    pub(crate) value: String,
}

/// A board, and a score for it.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct SubmitStep {
    pub(crate) key: String,
    pub(crate) member: String,
    #[schema(value_type = SubmitMode)]
    pub(crate) mode: Parsed<Mode>,
    pub(crate) score: JsonScore,
    pub(crate) data: Option<JsonData>,
    /// A period that must be open.
    #[schema(value_type = Option<String>)]
    pub(crate) period: Option<Parsed<Period>>,
}

/// A key of any type.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct KeyStep {
    pub(crate) key: String,
}

/// A key of any type, and its TTL.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ExpireStep {
    pub(crate) key: String,
    pub(crate) ttl_ms: u64,
}

/// The results of a transaction, in the order of its steps.
#[derive(Serialize, ToSchema)]
pub(crate) struct TransactionResults {
    pub(crate) results: Vec<Option<StepResult>>,
}

/// The result of a step.
#[derive(Serialize, ToSchema)]
#[serde(untagged)]
pub(crate) enum StepResult {
    Value(StepValue),
    Count(StepCount),
    Sum(StepSum),
    Entry(WrittenEntry),
    Score(SubmitResult),
}

/// The result of `get`.
#[derive(Serialize, ToSchema)]
pub(crate) struct StepValue {
    /// Null if the target is absent. A set's member is `true`, a score is an array of its columns, and a string that is not UTF-8 is an array of bytes.
    #[schema(required, value_type = Value)]
    pub(crate) value: Option<Box<RawValue>>,
    /// A digest of the value, for a later `check`. An absent target has one too.
    pub(crate) version: String,
}

/// The number of items that a step has added or removed.
#[derive(Serialize, ToSchema)]
pub(crate) struct StepCount {
    pub(crate) count: u64,
}

/// The result of `increment`.
#[derive(Serialize, ToSchema)]
pub(crate) struct StepSum {
    pub(crate) sum: i64,
}

/// A value that JSON has as a string.
pub(crate) struct Parsed<T>(pub(crate) T);

impl<'de, T: FromStr<Err: Display>> Deserialize<'de> for Parsed<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map(Self).map_err(D::Error::custom)
    }
}

/// Reads a field in which null is a value.
fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Box<RawValue>>, D::Error> {
    Box::deserialize(deserializer).map(Some)
}

/// The part of a key's value that a step names. A record's key is JSON.
#[derive(Clone, Copy)]
pub(crate) enum Part<'a> {
    Key,
    Field(&'a str),
    /// A member of a set, or the whole score of a board's member in the first period.
    Member(&'a str),
    Score(Score<'a>),
    Record(&'a str),
    RecordField(&'a str, &'a str),
    Entry(&'a str),
}

/// The score of a board's member.
#[derive(Clone, Copy)]
pub(crate) struct Score<'a> {
    pub(crate) member: &'a str,
    pub(crate) column: Option<&'a str>,
    pub(crate) period: Option<Period>,
}

impl<'a> Part<'a> {
    fn new(record: Option<&'a RawValue>, names: [&'a Option<String>; 3]) -> ApiResult<Self> {
        Ok(match (record, names) {
            (None, [None, None, None]) => Self::Key,
            (None, [Some(field), None, None]) => Self::Field(field),
            (None, [None, Some(member), None]) => Self::Member(member),
            (None, [None, None, Some(entry)]) => Self::Entry(entry),
            (Some(record), [None, None, None]) => Self::Record(record.get()),
            (Some(record), [Some(field), None, None]) => Self::RecordField(record.get(), field),
            _ => return Err(invalid("name only one of field, member, record and entry")),
        })
    }

    /// Narrows a member to a column or a period of its score.
    fn narrow(self, column: Option<&'a str>, period: Option<&Parsed<Period>>) -> ApiResult<Self> {
        match (self, column, period.map(|it| it.0)) {
            (part, None, None) => Ok(part),
            (Self::Member(member), column, period) => {
                Ok(Self::Score(Score { member, column, period }))
            }
            _ => Err(invalid("column and period need the member of a board")),
        }
    }
}

impl StepTarget {
    pub(crate) fn part(&self) -> ApiResult<Part<'_>> {
        Part::new(self.record.as_deref(), [&self.field, &self.member, &self.entry])?
            .narrow(self.column.as_deref(), self.period.as_ref())
    }
}

/// What a check requires.
#[derive(Clone, Copy)]
pub(crate) enum Condition<'a> {
    Exists(bool),
    Equals(&'a RawValue),
    Version(&'a str),
    /// The lowest and the highest number. At least one is given.
    Range(Option<&'a str>, Option<&'a str>),
}

impl CheckStep {
    pub(crate) fn part(&self) -> ApiResult<Part<'_>> {
        Part::new(self.record.as_deref(), [&self.field, &self.member, &self.entry])?
            .narrow(self.column.as_deref(), self.period.as_ref())
    }

    pub(crate) fn condition(&self) -> ApiResult<Condition<'_>> {
        let range = (bound("at_least", &self.at_least)?, bound("at_most", &self.at_most)?);
        Ok(match (self.exists, &self.equals, &self.version, range) {
            (Some(exists), None, None, (None, None)) => Condition::Exists(exists),
            (None, Some(value), None, (None, None)) => Condition::Equals(value),
            (None, None, Some(version), (None, None)) => Condition::Version(version),
            (None, None, None, (lowest, highest)) if lowest.or(highest).is_some() => {
                Condition::Range(lowest, highest)
            }
            _ => {
                return Err(invalid(
                    "a check needs exactly one of exists, equals, version and a range (at_least, at_most or both)",
                ));
            }
        })
    }
}

/// Returns the bound `name` of a range, if it is given.
fn bound<'a>(name: &str, json: &'a Option<Box<RawValue>>) -> ApiResult<Option<&'a str>> {
    match json.as_deref().map(RawValue::get) {
        Some(text) if json_number::to_float(text).is_none() => {
            Err(invalid(format!("{name} must be a number")))
        }
        bound => Ok(bound),
    }
}

impl Step {
    pub(crate) fn key(&self) -> &str {
        match self {
            Self::Check(CheckStep { key, .. })
            | Self::Get(StepTarget { key, .. })
            | Self::Set(SetStep { key, .. })
            | Self::SetFields(SetFieldsStep { key, .. })
            | Self::Increment(IncrementStep { key, .. })
            | Self::AddMember(MemberStep { key, .. })
            | Self::PutRecord(PutRecordStep { key, .. })
            | Self::PutEntry(PutEntryStep { key, .. })
            | Self::Submit(SubmitStep { key, .. })
            | Self::RemoveScore(MemberStep { key, .. })
            | Self::Remove(StepTarget { key, .. })
            | Self::Delete(KeyStep { key })
            | Self::Expire(ExpireStep { key, .. }) => key,
        }
    }

    /// Returns the rights that a user needs to the step's key.
    pub(crate) fn rights(&self) -> &'static [Right] {
        match self {
            Self::Check(_) | Self::Get(_) => &[Right::Read],
            Self::Increment(_) | Self::Submit(_) | Self::RemoveScore(_) => {
                &[Right::Read, Right::Write]
            }
            _ => &[Right::Write],
        }
    }

    pub(crate) fn is_write(&self) -> bool {
        self.rights().contains(&Right::Write)
    }

    fn parse(text: &str) -> ApiResult<Self> {
        let step: Self =
            serde_json::from_str(text).map_err(|error| invalid(json::problem(&error)))?;
        match &step {
            _ if step.key().is_empty() => return Err(invalid("the key is empty")),
            Self::Check(check) => check.part().and(check.condition()).map(drop)?,
            Self::Get(target) => target.part().map(drop)?,
            Self::Remove(target)
                if matches!(target.part()?, Part::Key | Part::RecordField(..) | Part::Score(_)) =>
            {
                return Err(not_removable());
            }
            Self::Increment(IncrementStep { record: Some(_), field: None, .. }) => {
                return Err(invalid("an increment of a record needs a field"));
            }
            Self::Set(SetStep { ttl_ms: Some(ttl_ms), .. })
            | Self::Expire(ExpireStep { ttl_ms, .. })
                if !(1..=TIME_MS_MAX).contains(&u128::from(*ttl_ms)) =>
            {
                return Err(invalid(format!("ttl_ms must be from 1 to {TIME_MS_MAX}")));
            }
            _ => {}
        }
        Ok(step)
    }
}

/// Parses and validates the body of a request.
pub(crate) fn parse(json: &[u8]) -> ApiResult<Vec<Step>> {
    if json.len() > REQUEST_BYTES_MAX {
        let problem = format!(
            "the transaction exceeds {REQUEST_BYTES_MAX} bytes; nothing was done. Split it into several"
        );
        return Err(ApiError::new(StatusCode::PAYLOAD_TOO_LARGE, problem));
    }
    let TransactionRequest { steps } = serde_json::from_slice(json)
        .map_err(|problem| invalid(format!("invalid request body: {problem}")))?;
    match steps.len() {
        0 => Err(invalid("a transaction needs at least one step")),
        count if count > STEPS_MAX => Err(ApiError::bad_request(format!(
            "the transaction has {count} steps, and the limit is {STEPS_MAX}; nothing was done. Split it into several"
        ))),
        _ => steps
            .iter()
            .enumerate()
            .map(|(index, step)| Step::parse(step.get()).map_err(|error| error.at_step(index)))
            .collect(),
    }
}

pub(crate) fn not_removable() -> ApiError {
    invalid(
        "remove needs one of field, member, record and entry; use delete for a whole key, and remove_score for a board",
    )
}

pub(crate) fn invalid(problem: impl Display) -> ApiError {
    ApiError::bad_request(format!("{problem}; nothing was done"))
}
