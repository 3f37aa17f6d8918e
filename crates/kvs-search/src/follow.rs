//! Indexes that follow a table: what is put there is found without being put here.
//!
//! The table marks each record that is changed. Who searches first has the records brought into the index, and then
//! the marks deleted. Nobody remembers anything meanwhile, so whoever dies in between leaves marks behind, and the next
//! one brings the same records again.
//!
//! Records are those of one [`Moment`] of the table, and the published list says which one the index has seen. Those of
//! an earlier moment are refused. So who stood still for a while can't put old records in the place of newer ones.
//!
//! Hashes are followed in the same way. They are in many places, which have no moments in common. So whoever brings some
//! in names the moment that the index has seen before they were read, and makes the next one of it. If others were
//! faster, the hashes are read anew.

use std::sync::Arc;

use async_trait::async_trait;
use kvs_core::DbaError;
use kvs_core::env::{Env, blocking};
use serde::{Deserialize, Serialize};

use crate::document::{Change, DOCUMENT_BYTES_MAX};
use crate::error::{Result, SearchError};
use crate::find::ended;
use crate::hashes::HashSchema;
use crate::shared::{Shared, TRIES_MAX};

/// When something was so in a table. Later ones are greater.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Moment {
    /// Goes up when all that was there before is void.
    pub number: u32,
    /// How many changes there were.
    pub changes: u64,
}

/// The table that an index follows, and how far.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Followed {
    /// Its name; of hashes, [`HASHES`] and their schema.
    pub(crate) table: String,
    pub(crate) moment: Moment,
}

/// By how much the number of an index of hashes grows at most when it begins anew.
const NUMBERS_MAX: u64 = 1 << 16;
/// What stands in the place of a table's name before the [`HashSchema`] of hashes, as JSON.
const HASHES: char = '\0';

impl Followed {
    /// Hashes from the beginning on.
    pub(crate) fn new_hashes(schema: &HashSchema, number: u32) -> Result<Self> {
        let schema = serde_json::to_string(schema)
            .map_err(|error| DbaError::encode("schema of hashes", error))?;
        let moment = Moment { number, changes: 0 };
        Ok(Self { table: format!("{HASHES}{schema}"), moment })
    }

    /// What the hashes are, if it is hashes.
    pub(crate) fn hashes(&self) -> Option<Result<HashSchema>> {
        let schema = self.table.strip_prefix(HASHES)?;
        let decoded = serde_json::from_str(schema);
        Some(decoded.map_err(|error| DbaError::decode("schema of hashes", error).into()))
    }

    /// The name of the table, if it is one.
    pub(crate) fn table(&self) -> Option<&str> {
        (!self.is_hashes()).then_some(&*self.table)
    }

    /// The error for who changes the index otherwise.
    pub(crate) fn refusal(&self) -> SearchError {
        match self.is_hashes() {
            true => SearchError::FollowsHashes,
            false => SearchError::Follows { table: self.table.clone() },
        }
    }

    /// Ends that the index of this name is told anything.
    pub(crate) async fn end(&self, source: &dyn Source, index: &str) -> Result<()> {
        match self.is_hashes() {
            true => source.end_hashes(index).await,
            false => source.end(&self.table, index).await,
        }
    }

    /// The same source after a restore. No change log knows the new number of an index of hashes, so the next search
    /// starts from scratch.
    pub(crate) fn detached(&self, env: &Env) -> Self {
        let Moment { number, changes } = self.moment;
        let moment = match self.is_hashes() {
            true => Moment { number: next_number(number, env), changes: changes + 1 },
            false => self.moment,
        };
        Self { table: self.table.clone(), moment }
    }

    fn is_hashes(&self) -> bool {
        self.table.starts_with(HASHES)
    }

    /// Whether what is of a moment may be brought in.
    fn takes(&self, moment: Moment) -> bool {
        let Moment { number, changes } = self.moment;
        match self.is_hashes() {
            true => moment.number >= number && moment.changes == changes + 1,
            false => moment >= self.moment,
        }
    }
}

/// A higher number for an index of hashes. It is random, so that nodes that choose one concurrently differ.
fn next_number(number: u32, env: &Env) -> u32 {
    let step = env.random.next_u64() % NUMBERS_MAX;
    number.wrapping_add(1 + u32::try_from(step).unwrap_or_default())
}

/// Records that have changed.
#[derive(Clone, Debug, Default)]
pub struct News {
    /// Of which moment they are.
    pub moment: Moment,
    /// Keys, each with its record as JSON; none if it was deleted.
    pub records: Vec<(String, Option<String>)>,
    /// The last of the keys, as the table has it.
    pub last: Vec<u8>,
    /// Whether there are more.
    pub more: bool,
}

/// Where the tables are that indexes follow.
#[async_trait]
pub trait Source: Send + Sync + 'static {
    /// Has the table tell an index of all records, and of each change from now on, in moments whose number is `from` or
    /// higher.
    async fn begin(&self, table: &str, index: &str, from: u32) -> Result<()>;

    /// Ends that, if the table is there.
    async fn end(&self, table: &str, index: &str) -> Result<()>;

    /// What has changed since the index has [seen](Self::seen) something; `None` if the table doesn't tell it.
    async fn news(&self, table: &str, index: &str) -> Result<Option<News>>;

    /// Says that an index has these news.
    async fn seen(&self, table: &str, index: &str, news: News) -> Result<()>;

    /// [`begin`](Self::begin) for hashes. `number` is another one for each index that is made.
    async fn begin_hashes(&self, _schema: &HashSchema, _index: &str, _number: u32) -> Result<()> {
        Err(no_hashes())
    }

    /// [`end`](Self::end) for hashes.
    async fn end_hashes(&self, _index: &str) -> Result<()> {
        Ok(())
    }

    /// [`news`](Self::news) of hashes, whose moment is not looked at; `None` if not all are followed with this number.
    async fn news_of_hashes(&self, _: &HashSchema, _number: u32) -> Result<Option<News>> {
        Err(no_hashes())
    }

    /// [`seen`](Self::seen) of hashes.
    async fn seen_of_hashes(&self, _number: u32, _: News) -> Result<()> {
        Err(no_hashes())
    }
}

/// The error for indexes of hashes where there are none.
pub(crate) fn no_hashes() -> SearchError {
    DbaError::Unsupported { operation: "an index of hashes", on: "here" }.into()
}

/// Changes that are made together.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Step {
    pub(crate) changes: Vec<Change>,
    /// The moment of the table that they are of, if the index follows one.
    pub(crate) moment: Option<Moment>,
}

impl From<Vec<Change>> for Step {
    fn from(changes: Vec<Change>) -> Self {
        Self { changes, moment: None }
    }
}

impl Step {
    /// News for the index `name` of what it has `followed`.
    fn of(news: &News, name: &str, followed: &Followed) -> Self {
        let changes = news.records.iter().map(|(key, record)| match record {
            Some(record) if record.len() <= DOCUMENT_BYTES_MAX => {
                Change::Put { key: key.clone(), record: record.clone() }
            }
            Some(record) => {
                let (index, table, bytes) = (name, followed.table(), record.len());
                tracing::warn!(
                    index,
                    table,
                    key,
                    bytes,
                    "a record is too large for an index, and is left out"
                );
                Change::Delete { key: key.clone() }
            }
            None => Change::Delete { key: key.clone() },
        });
        Self { changes: changes.collect(), moment: Some(news.moment) }
    }

    /// Whether an index that has `followed` a table may take this in; tells whether what it has is void.
    pub(crate) fn check(&self, followed: &mut Option<Followed>) -> Result<bool> {
        match (followed, self.moment) {
            (None, None) => Ok(false),
            (Some(followed), None) => Err(followed.refusal()),
            (Some(followed), Some(moment)) if followed.takes(moment) => {
                let is_void = moment.number > followed.moment.number;
                followed.moment = moment;
                Ok(is_void)
            }
            // Others were faster, or have made another index of this name.
            (_, Some(_)) => Err(SearchError::Overtaken),
        }
    }
}

impl Shared {
    /// Brings into the index what has changed in the table that it follows, if any. Where searches may be a little
    /// behind, that is done by one of them at a time, and no more often than changes are published.
    pub(crate) async fn follow(self: &Arc<Self>) -> Result<()> {
        let Some(source) = &self.source else { return Ok(()) };
        let mut followed = match self.following.try_lock() {
            Ok(followed) => followed,
            Err(_) if !self.pause.is_zero() => return Ok(()),
            Err(_) => self.following.lock().await,
        };
        let now = self.env.clock.monotonic();
        if followed.is_some_and(|last| now.saturating_sub(last) < self.pause) {
            return Ok(());
        }
        let Some(mut known) = self.load(0).await?.followed.clone() else { return Ok(()) };
        match self.bring_in(&**source, &mut known).await {
            Ok(()) => *followed = Some(now),
            Err(SearchError::NoIndex) => {
                // It was removed meanwhile, and may have begun anew for this search.
                known.end(&**source, &self.name).await?;
                return Err(SearchError::NoIndex);
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Brings in all that is new since what is `known`.
    async fn bring_in(self: &Arc<Self>, source: &dyn Source, known: &mut Followed) -> Result<()> {
        let mut tries = 0;
        loop {
            let news = match known.hashes() {
                None => self.news_of_table(source, known).await?,
                Some(schema) => self.news_of_hashes(source, &schema?, known.moment).await?,
            };
            let (more, is_void) = (news.more, news.moment.number != known.moment.number);
            let has_news = !news.records.is_empty() || is_void;
            if has_news {
                let step = Step::of(&news, &self.name, known);
                match self.change(vec![step]).await {
                    Err(SearchError::Overtaken) if tries < TRIES_MAX => {
                        tries += 1;
                        // What was brought in meanwhile is newer than what is known here.
                        self.changed.outdate();
                        let Some(newer) = self.load(0).await?.followed.clone() else {
                            return Ok(());
                        };
                        *known = newer;
                        continue;
                    }
                    changed => changed?,
                }
                known.moment = news.moment;
            }
            match known.is_hashes() {
                // Also those that are nothing to an index, which would be told again for ever.
                true => source.seen_of_hashes(known.moment.number, news).await?,
                false if has_news => source.seen(&known.table, &self.name, news).await?,
                false => {}
            }
            if !more {
                return Ok(());
            }
        }
    }
}

impl Shared {
    /// News of a table. If another one has its name by now, that begins anew, and what the index has is void.
    async fn news_of_table(&self, source: &dyn Source, known: &Followed) -> Result<News> {
        let (table, index) = (&known.table, &self.name);
        if let Some(news) = source.news(table, index).await? {
            return Ok(news);
        }
        source.begin(table, index, known.moment.number.saturating_add(1)).await?;
        source.news(table, index).await?.ok_or(SearchError::Overtaken)
    }

    /// News of hashes since a moment, for the next one. If somebody has ended that they are followed, as who loads an
    /// archive does, that begins anew, and what the index has is void.
    async fn news_of_hashes(
        self: &Arc<Self>,
        source: &dyn Source,
        schema: &HashSchema,
        known: Moment,
    ) -> Result<News> {
        let (mut number, changes) = (known.number, known.changes + 1);
        let mut news = source.news_of_hashes(schema, number).await?;
        if news.is_none() {
            number = next_number(number, &self.env);
            // An index that skipped the initial scan must still find the hashes that it had before.
            let all = (known.changes > 0).then(|| schema.clone().finding_earlier());
            source.begin_hashes(all.as_ref().unwrap_or(schema), &self.name, number).await?;
            news = source.news_of_hashes(schema, number).await?;
        }
        let mut news = news.ok_or(SearchError::Overtaken)?;
        news.moment = Moment { number, changes };
        if !news.records.is_empty() {
            // What has ended goes along with the others.
            let (loaded, now_ms) = (self.load(0).await?, self.env.clock.confirmed_ms());
            let ended = blocking(move || ended(&loaded, now_ms)).await?;
            news.records.splice(..0, ended.into_iter().map(|name| (name, None)));
        }
        Ok(news)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_of_an_earlier_moment_is_refused() {
        let at = |number, changes| Moment { number, changes };
        let mut followed = Some(Followed { table: "t".to_owned(), moment: at(1, 5) });
        for (moment, expected) in [
            (at(1, 5), Some(false)),
            (at(1, 4), None),
            (at(1, 9), Some(false)),
            (at(2, 3), Some(true)),
            (at(1, 10), None),
            (at(2, 3), Some(false)),
        ] {
            let step = Step { changes: Vec::new(), moment: Some(moment) };
            assert_eq!(step.check(&mut followed).ok(), expected, "{moment:?}");
        }
        let schema = HashSchema::new(["p:"]);
        let mut hashes = Some(Followed::new_hashes(&schema, 7).unwrap());
        for (moment, is_taken) in [
            (at(7, 0), false),
            (at(7, 1), true),
            (at(7, 1), false),
            (at(7, 3), false),
            (at(6, 2), false),
            (at(7, 2), true),
            (at(9, 3), true),
            (at(8, 4), false),
        ] {
            let step = Step { changes: Vec::new(), moment: Some(moment) };
            assert_eq!(step.check(&mut hashes).is_ok(), is_taken, "{moment:?}");
        }
        assert_eq!(hashes.as_ref().unwrap().hashes().unwrap().unwrap(), schema);
        let by_hand = Step::from(Vec::new());
        let error = by_hand.check(&mut hashes).unwrap_err();
        assert!(matches!(error, SearchError::FollowsHashes), "{error}");

        let error = by_hand.check(&mut followed).unwrap_err();
        assert!(matches!(error, SearchError::Follows { .. }), "{error}");
        assert!(!by_hand.check(&mut None).unwrap());
    }
}
