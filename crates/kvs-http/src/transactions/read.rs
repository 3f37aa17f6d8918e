//! Reads the targets of steps as JSON.

use std::collections::BTreeMap;

use futures_util::TryStreamExt;
use kvs::board::{BoardError, BoardRefusal};
use kvs::entities::Executor;
use kvs::{BoxStream, CallOptions, DbaError, EntryRef, Feed, Outcome, Raw};
use kvs_frontend::parse::json_path;
use kvs_frontend::port::reply_buffer::{Charge, Overflow};
use kvs_frontend::types::feed::{FeedHandle, reply};
use kvs_frontend::types::reply::ScoreColumn;
use kvs_frontend::types::{board, typed_values};
use serde::Serialize;
use serde_json::value::{RawValue, to_raw_value};
use xxhash_rust::xxh3::xxh3_128;

use super::steps::{Part, Score, invalid};
use crate::error::{ErrorCode, LOADING};
use crate::moved_keys::check_not_moved;
use crate::response::{ApiError, ApiResult};
use crate::table_records;

/// The most bytes that the reads and conditions of one transaction may read.
const READ_BYTES_MAX: usize = 8 << 20;
/// What each field or member of a whole hash or set counts besides its bytes.
const ITEM_BYTES: usize = 64;

/// A value, or `None` if it is absent. It stays text, so that no number is rounded.
pub(super) type Found = Option<Box<RawValue>>;

/// Returns the version of a value. It depends on nothing else, so it stays valid after a failover or a restore.
pub(super) fn version(found: &Found) -> String {
    format!("{:032x}", xxh3_128(found.as_deref().map_or("", RawValue::get).as_bytes()))
}

/// Reads values within the limit of one transaction. They count against the budget for replies until it is dropped.
pub(super) struct Reader {
    entities: Executor,
    bytes: usize,
    charge: Option<Charge>,
}

impl Reader {
    pub(super) fn new(entities: &Executor) -> Self {
        Self { entities: entities.clone(), bytes: 0, charge: None }
    }

    /// Returns the type of a key, if it exists. Fails while the key is being restored.
    pub(super) async fn type_of(&self, key: &str) -> ApiResult<Option<String>> {
        match self.entities.type_of(key).await? {
            Some(kind) if kind == LOADING => Err(ApiError::restoring(key)),
            None => Ok(Box::pin(check_not_moved(&self.entities, key)).await.map(|()| None)?),
            kind => Ok(kind),
        }
    }

    pub(super) async fn read(&mut self, key: &str, part: Part<'_>) -> ApiResult<Found> {
        let entities = &self.entities;
        let found = match part {
            Part::Key => match entities.register::<Raw>(key).get().await {
                Err(DbaError::WrongType { found, .. }) => {
                    Box::pin(self.collection(key, &found)).await?
                }
                value => self.text(key, value?).await?,
            },
            Part::Field(field) => {
                self.text(key, entities.hash::<Raw>(key).get(field).await?).await?
            }
            Part::Member(member) => match entities.set::<Vec<u8>>(key).contains(member).await {
                Ok(true) => to_json(&true)?,
                Ok(false) => None,
                Err(DbaError::WrongType { found, .. }) if found == "board" => {
                    Box::pin(self.score(key, Score { member, column: None, period: None })).await?
                }
                Err(DbaError::WrongType { name, found, .. }) => {
                    return Err(
                        DbaError::WrongType { name, found, expected: "set or board" }.into()
                    );
                }
                Err(error) => return Err(error.into()),
            },
            Part::Score(score) => Box::pin(self.score(key, score)).await?,
            Part::Record(record) | Part::RecordField(record, _) => {
                table_records::read(&entities.existing_table(key), record).await?
            }
            Part::Entry(entry) => Box::pin(self.entry(key, entry)).await?,
        };
        self.count(found.as_ref().map_or(0, |json| json.get().len()))?;
        match (part, found) {
            (Part::RecordField(_, field), Some(record)) => {
                let matches =
                    json_path::find(record.get(), field).map_err(table_records::damaged)?;
                match matches.values.first() {
                    Some(_) if matches.is_in_list => to_json(&matches.values),
                    first => Ok(first.map(|&value| value.to_owned())),
                }
            }
            (_, found) => Ok(found),
        }
    }

    /// Counts bytes against the limit and the budget.
    pub(super) fn count(&mut self, bytes: usize) -> ApiResult<()> {
        self.bytes += bytes;
        if self.bytes > READ_BYTES_MAX {
            let problem = format!(
                "the steps read more than {READ_BYTES_MAX} bytes; read fewer or smaller values"
            );
            return Err(invalid(problem).with_code(ErrorCode::TooLarge));
        }
        let no_memory = || ApiError::from_outcome(&Overflow::NoMemory, Outcome::NotApplied, true);
        self.charge = None;
        self.charge = Some(Charge::of(self.bytes).ok_or_else(no_memory)?);
        Ok(())
    }

    async fn text(&self, key: &str, value: Option<Raw>) -> ApiResult<Found> {
        let Some(Raw(mut value)) = value else { return Ok(None) };
        self.render(key, vec![&mut value]).await?;
        to_json(&Text::from(value))
    }

    async fn render(&self, key: &str, values: Vec<&mut Vec<u8>>) -> Result<bool, DbaError> {
        typed_values::render(&self.entities, key.as_bytes(), &CallOptions::default(), values).await
    }

    async fn entry(&self, key: &str, entry: &str) -> ApiResult<Found> {
        let feed = FeedHandle::new(&self.entities, key.as_bytes(), CallOptions::default());
        let query =
            |feed: Feed<Raw>| async move { feed.item(EntryRef::Key(entry.to_owned())).await };
        let (item, renderer) = feed.read(query).await?;
        item.map_or(Ok(None), |item| to_json(&renderer.value(&item.value)?))
    }

    /// Reads a score as an array, or one of its columns as a number. A missing key has no scores.
    async fn score(
        &self,
        key: &str,
        Score { member, column, period }: Score<'_>,
    ) -> ApiResult<Found> {
        let board = board::query::board(&self.entities, key, period);
        let mut page = match board.among(&[member.to_owned()]).await {
            Err(error @ BoardError::Refused { reason: BoardRefusal::NotDeclared, .. }) => {
                return self.type_of(key).await?.map_or(Ok(None), |_| Err(error.into()));
            }
            page => page?,
        };
        let score = page
            .entries
            .pop()
            .map(|it| Vec::from_iter(it.score.into_iter().map(ScoreColumn::Number)));
        let Some(column) = column else { return score.as_ref().map_or(Ok(None), to_json) };
        let index = page.columns.iter().position(|name| name == column).ok_or_else(|| {
            invalid(format!("{key:?} has no column {column:?}, only {:?}", page.columns))
        })?;
        score.as_ref().and_then(|score| score.get(index)).map_or(Ok(None), to_json)
    }

    /// Reads a whole key of the type `kind`. Fields and members are sorted, so that equal contents have equal versions.
    async fn collection(&mut self, key: &str, kind: &str) -> ApiResult<Found> {
        match kind {
            "hash" => {
                let fields = self.entities.hash::<Raw>(key).all();
                let mut fields =
                    self.collect(fields, |(field, Raw(value))| field.len() + value.len()).await?;
                self.render(key, fields.iter_mut().map(|(_, Raw(value))| value).collect()).await?;
                let fields =
                    fields.into_iter().map(|(field, Raw(value))| match String::from_utf8(field) {
                        Ok(field) => Ok((field, Text::from(value))),
                        Err(_) => Err(invalid(format!(
                            "{key:?} has a field name that is not UTF-8; name single fields"
                        ))),
                    });
                to_json(&fields.collect::<ApiResult<BTreeMap<_, _>>>()?)
            }
            "set" => {
                let mut members =
                    self.collect(self.entities.set::<Vec<u8>>(key).all(), Vec::len).await?;
                members.sort_unstable();
                to_json(&members.into_iter().map(Text::from).collect::<Vec<_>>())
            }
            "feed" => to_json(&reply::info(self.entities.feed::<Raw>(key).info().await?)),
            _ => Err(invalid(format!(
                "{key:?} is a {kind}, and a step can read only a string, hash, set or feed as a whole"
            ))),
        }
    }

    async fn collect<T>(
        &mut self,
        mut items: BoxStream<'_, T>,
        size: fn(&T) -> usize,
    ) -> ApiResult<Vec<T>> {
        let (mut all, bytes_before) = (Vec::new(), self.bytes);
        while let Some(item) = items.try_next().await? {
            self.count(ITEM_BYTES + size(&item))?;
            all.push(item);
        }
        // The caller counts their content again, as JSON.
        self.bytes = bytes_before + ITEM_BYTES * all.len();
        Ok(all)
    }
}

/// A string, or an array of bytes if it is not UTF-8.
#[derive(Serialize)]
#[serde(untagged)]
enum Text {
    Utf8(String),
    Bytes(Vec<u8>),
}

impl From<Vec<u8>> for Text {
    fn from(bytes: Vec<u8>) -> Self {
        String::from_utf8(bytes).map_or_else(|error| Self::Bytes(error.into_bytes()), Self::Utf8)
    }
}

fn to_json(value: &impl Serialize) -> ApiResult<Found> {
    Ok(Some(to_raw_value(value).map_err(|error| DbaError::encode("value", error))?))
}
