//! Imports a file: first validates all of it, then writes it in batches.

use std::sync::Arc;

use async_trait::async_trait;
use kvs::board::{Mode, Period};
use kvs::entities::Executor;
use kvs::env::blocking;
use kvs::{Kvs, Order, Outcome};
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::message::one_line;
use kvs_macros::boxed;
use serde::de::DeserializeOwned;

use super::future::Horizon;
use super::input::Input;
use super::key_rights::KeyRights;
use super::ranking::RankingColumns;
use super::reader::{self, Records};
use super::resume::{Receipt, Receipts};
use super::row::Row;
use super::types;
use crate::columns::{ReadOptions, RowOptions};
use crate::counts::{Counts, OnRepeat, Repeats};
use crate::invalid::InvalidRows;
use crate::progress::{Progress, Update};
use crate::records::{Position, Source, Totals};

/// The size from which a batch is written.
const BATCH_BYTES: usize = 2 << 20;

/// How to import a file.
#[derive(Clone, Debug, Default)]
pub struct ImportOptions {
    /// The type to import into. The default is that of the export, or of the existing entity.
    pub kind: Option<String>,
    /// The column of a member's name.
    pub member: Option<String>,
    /// The columns of a score.
    pub score: Vec<String>,
    /// The columns of a record's key.
    pub key: Vec<String>,
    /// The column of a value.
    pub value: Option<String>,
    /// The column of a feed entry's time.
    pub time: Option<String>,
    /// The column of a member's tier in a league. The scores are then optional.
    pub tier: Option<String>,
    /// Whether the entries of a feed's export get new numbers and times.
    pub append: bool,
    /// How a score combines with the member's earlier one. By default, it replaces it.
    pub mode: Option<Mode>,
    /// Whether the file replaces all entries of a ranking in one step.
    pub replace: bool,
    /// Whether that discards what others have written during the import, instead of failing. For a table's CSV export,
    /// whether values that look reformatted are stored.
    pub force: bool,
    /// The period of a board to replace, open or closed. The default is the board's first.
    pub period: Option<Period>,
    /// Whether a file that was already imported is added again, with [`Mode::Add`] or as items without keys.
    pub again: bool,
    /// Whether an interrupted import of that kind continues although the entity has become shorter, or a period has closed.
    pub resume: bool,
    /// Whether durations may be imported into a ranking in which the highest score wins.
    pub longest_wins: bool,
    /// Whether times in the future are accepted.
    pub allow_future: bool,
    /// How to read the numbers and dates of a file that is not an export.
    pub read: ReadOptions,
    /// How to treat the ambiguous durations and invalid rows of such a file.
    pub rows: RowOptions,
    /// `None` if the store checks the rights itself.
    #[doc(hidden)]
    pub rights: Option<Arc<dyn KeyRights>>,
}

impl ImportOptions {
    /// Returns each option that names columns, with those columns.
    pub(super) fn columns(&self) -> [(&'static str, &[String]); 6] {
        [
            ("member", self.member.as_slice()),
            ("score", &self.score),
            ("key", &self.key),
            ("value", self.value.as_slice()),
            ("time", self.time.as_slice()),
            ("tier", self.tier.as_slice()),
        ]
    }
}

/// The result of an import.
#[derive(Debug)]
pub struct Imported {
    /// The type of the entity.
    pub kind: &'static str,
    /// What became of the records.
    pub counts: Counts,
    /// Notes for the user on how the file was read.
    pub notes: Vec<String>,
}

/// Returns whether `source` is an export.
pub fn is_export(source: &Source) -> bool {
    !matches!(reader::open(source), Ok(None))
}

/// Imports `source` into the entity `name`, creating it if necessary. `progress` counts the written records.
///
/// After an interruption, call it again with the same file and options. No record is then added twice.
///
/// # Errors
/// The message gives the position in the file, and says how many records were written.
#[boxed]
pub async fn import(
    kvs: &Kvs,
    name: &str,
    source: Source,
    options: ImportOptions,
    progress: Progress,
) -> Result<Imported> {
    source.check_encoding(options.read.is_windows_1252)?;
    let mut input = blocking(move || Input::open(source)).await?;
    let data_type = types::for_import(kvs, name, &input, &options).await?;
    let only_encoding =
        ReadOptions { is_windows_1252: options.read.is_windows_1252, ..ReadOptions::default() };
    let has_choices = options.read != only_encoding || options.rows != RowOptions::default();
    if input.description.is_some() && has_choices {
        let note = "the file is an export, so the options for types, notations and invalid rows were ignored";
        input.notes.push(note.to_owned());
    }
    if input.description.is_none() && !data_type.reads_files_itself() {
        let options = options.clone();
        input = blocking(move || {
            input.find_records(&options)?;
            if data_type.options().contains(&"score") {
                input.find_more_columns();
            }
            Ok::<_, Failure>(input)
        })
        .await?;
    }
    let mut job = Job { kvs: kvs.clone(), name: name.to_owned(), options, input, progress };
    let counts = kvs.sync_once(data_type.import(&mut job)).await?.with_invalid(job.input.skipped);
    Ok(Imported { kind: data_type.name(), counts, notes: job.input.notes })
}

/// Writes the rows of a file to one entity.
#[async_trait]
pub(super) trait Importer: Clone + Send + Sync + 'static {
    /// A parsed row.
    type Item: Send + Sync + 'static;

    /// What notes call the part of a row that identifies an item.
    const KEY: &'static str = "key";
    /// What a note on replaced items recommends.
    const ADVICE: &'static str = "";

    /// Returns the maximum number of items in one write.
    fn batch_max(&self) -> usize {
        1_000
    }

    /// Returns the [hash](crate::counts::hash) of what identifies an item, or `None` if items can't repeat.
    fn key(item: &Self::Item) -> Option<u64>;

    /// Returns what happens to an item whose key is taken.
    fn on_repeat(&self) -> OnRepeat {
        OnRepeat::Replace
    }

    /// Returns whether a column of a CSV file that is not an export needs its type inferred, as a score does. The others
    /// keep their text.
    fn is_typed(&self, _column: &str) -> bool {
        false
    }

    /// Returns the columns of the member and the score, if the entity is a ranking.
    fn ranking(&self) -> Option<RankingColumns> {
        None
    }

    /// Returns the order of ranks in which a replacement must add the rows of an export to keep its ties, if file order won't do.
    fn rank_order(&self) -> Option<Order> {
        None
    }

    /// Parses the next row. The validation pass uses a clone of the importer.
    fn parse(&mut self, row: Row) -> Result<Self::Item, String>;

    /// Creates the entity, after the whole file was found valid. A resumed import skips this.
    async fn begin(&mut self) -> Result {
        Ok(())
    }

    /// Returns whether two adjacent items may be in the same write.
    fn can_batch(_one: &Self::Item, _next: &Self::Item) -> bool {
        true
    }

    /// Writes items, and returns how many of them are new. After a refusal, it must be safe to write them one by one.
    async fn write(&mut self, items: &[Self::Item]) -> Result<u64>;

    /// Runs after the last write, and returns notes for the user.
    async fn finish(&mut self) -> Result<Vec<String>> {
        Ok(Vec::new())
    }

    /// Returns whether writing the same items again adds nothing twice. If not, the import [keeps receipts](super::resume),
    /// which needs the two methods below.
    fn is_repeatable(&self) -> bool {
        true
    }

    /// Names the open periods of a board, as of the latest write. All rows of a file must go into the same ones.
    fn periods(&self) -> &str {
        ""
    }

    /// Makes all further calls to the entity `name` go through `entities`, which may be a transaction.
    fn bind(&mut self, _entities: &Executor, _name: &str) {}

    /// Returns the number of items in the entity.
    async fn length(&self) -> Result<u64> {
        Ok(0)
    }
}

/// An import in progress.
pub(super) struct Job {
    pub(super) kvs: Kvs,
    pub(super) name: String,
    pub(super) options: ImportOptions,
    pub(super) input: Input,
    pub(super) progress: Progress,
}

impl Job {
    /// Returns the declaration in the export, or the default for any other file.
    pub(super) fn declaration<T: DeserializeOwned + Default>(&self) -> Result<T> {
        let declaration = self.input.description.as_ref().map(|it| it.declaration());
        declaration
            .unwrap_or_else(|| Ok(T::default()))
            .map_err(|problem| self.input.refused(problem))
    }

    /// Returns the latest time that the file may have.
    pub(super) fn horizon(&self) -> Horizon {
        Horizon::new(&self.kvs, self.options.allow_future)
    }

    /// Parses the whole file. Returns the number of rows, the repeated keys, and the rows from the start.
    pub(super) async fn validate(
        &mut self,
        importer: impl Importer,
    ) -> Result<(u64, Repeats, Records)> {
        let (input, options) = (self.input.clone(), self.options.clone());
        let Validated { input, total, repeats, rows } =
            blocking(move || validate(input, &options, importer)).await?;
        self.input = input;
        self.progress.report(Update::Total(total));
        Ok((total, repeats, rows))
    }

    /// Validates and writes all rows, and returns what became of them.
    pub(super) async fn run<I: Importer>(&mut self, mut importer: I) -> Result<Counts> {
        let (total, repeats, rows) = self.validate(importer.clone()).await?;
        if importer.ranking().is_some_and(|it| !it.scores.is_empty())
            && self.options.mode.is_none()
            && let Some(repeats) = repeats.note(total, "records repeat a member")
        {
            return Err(self.input.refused(format!(
                "{repeats}; decide with --mode add (sum the scores), best, or set (keep the last)"
            )));
        }
        let mut written = Written::default();
        if !importer.is_repeatable() {
            let (receipts, start) = Receipts::open(self, &importer, total).await?;
            written = Written { receipt: start, receipts: Some(receipts) };
        }
        let done = written.receipt.rows;
        match done {
            0 => importer.begin().await?,
            _ => self.input.notes.push(format!(
                "resumed after the first {done} of {total} records, which an earlier import had added"
            )),
        }
        let rows = Box::new(rows.skip(usize::try_from(done).unwrap_or(usize::MAX)));
        match write_all(&mut importer, rows, &mut written, &self.progress).await {
            Ok(notes) => self.input.notes.extend(notes),
            Err((position, failure)) => {
                let (written, is_repeatable) = (written.receipt.rows, importer.is_repeatable());
                return Err(self.stopped(position, failure, written, total, is_repeatable));
            }
        }
        let added = written.receipt.added.min(total - repeats.count());
        self.note_repeats::<I>(importer.on_repeat(), &repeats, total, total - added);
        Ok(Counts::new(total, added, importer.on_repeat()))
    }

    /// Adds notes on the rows that were replaced or skipped. `taken` rows had the key of an earlier row or of stored data.
    fn note_repeats<I: Importer>(
        &mut self,
        on_repeat: OnRepeat,
        repeats: &Repeats,
        total: u64,
        taken: u64,
    ) {
        let (key, advice) = (I::KEY, I::ADVICE);
        let (repeated, existing) = match on_repeat {
            OnRepeat::Replace => (
                format!("records are replaced by a later one with the same {key}"),
                format!("records replace the value of an existing {key}"),
            ),
            OnRepeat::Skip => (
                format!("records are skipped, because an earlier one has the same {key}"),
                format!("records are skipped, because their {key} exists"),
            ),
            OnRepeat::Merge => return,
        };
        self.input.notes.extend(repeats.note(total, &repeated).map(|note| note + advice));
        // Replacing stored data is the purpose of restoring an export, and of an explicit mode.
        let is_restore = self.input.description.is_some() && !self.options.append;
        let count = taken.saturating_sub(repeats.count());
        if count > 0 && !is_restore && self.options.mode.is_none() {
            let more = if repeats.is_partial() { ", or one that the file repeats" } else { "" };
            self.input.notes.push(format!("{count} of {total} {existing}{more}{advice}"));
        }
    }

    /// Adds to `failure` where the import stopped, and what it changed.
    fn stopped(
        &self,
        position: Option<Position>,
        failure: Failure,
        written: u64,
        total: u64,
        is_repeatable: bool,
    ) -> Failure {
        let position = position.map(|position| format!("{position}: ")).unwrap_or_default();
        let problem = format!("{}: {position}{}", self.input.source.name(), one_line(&failure));
        let is_unknown = failure.outcome() == Outcome::Unknown;
        if written == 0 && !is_unknown && !failure.is_retryable() {
            return Failure::Refused(format!("{problem}; no record was imported"));
        }
        let maybe = if is_unknown { ", and possibly some that follow" } else { "" };
        let advice = match is_repeatable {
            true => "it is safe to import the file again",
            false => {
                "import the same file again to resume, or remove those records from a file that you correct"
            }
        };
        let what = format!(
            "{problem}; the first {written} of {total} records were imported{maybe}; {advice}"
        );
        let source = match failure {
            Failure::Store(error) => Some(error),
            Failure::Server(error) => Some(error.into()),
            _ => None,
        };
        Failure::Incomplete { what, source: source.map(Box::new) }
    }
}

/// A file whose rows are all valid.
struct Validated {
    input: Input,
    /// The number of rows.
    total: u64,
    repeats: Repeats,
    /// The rows from the start.
    rows: Records,
}

/// Parses the whole file.
fn validate<I: Importer>(
    mut input: Input,
    options: &ImportOptions,
    mut importer: I,
) -> Result<Validated> {
    let columns = importer.clone();
    input.infer(options, Arc::new(move |column| columns.is_typed(column)), importer.ranking())?;
    let (mut total, mut repeats, mut totals) = (0, Repeats::default(), Totals::default());
    let mut invalid = InvalidRows::default();
    for row in input.checked_rows().map_err(|problem| input.refused(problem))? {
        let (position, row) = match row.map_err(|problem| input.refused(problem))? {
            Ok(row) => row,
            Err(row) => {
                invalid.add(row);
                continue;
            }
        };
        if input.description.is_none() {
            totals.add(position, row.cells());
        }
        let (position, item) =
            parse(&mut importer, Ok((position, row))).map_err(|problem| input.refused(problem))?;
        I::key(&item).into_iter().for_each(|key| repeats.add(position, key));
        total += 1;
    }
    let note = invalid
        .check(total, options.rows.skip_invalid)
        .map_err(|problem| input.refused(problem))?;
    input.skipped = invalid.count;
    input.notes.extend(note);
    totals.check(options.rows.totals).map_err(|problem| input.refused(problem))?;
    let rows = input.rows().map_err(|problem| input.refused(problem))?;
    Ok(Validated { input, total, repeats, rows })
}

pub(super) fn parse<I: Importer>(
    importer: &mut I,
    row: Result<(Position, Row), String>,
) -> Result<(Position, I::Item), String> {
    let (position, row) = row?;
    let item = importer.parse(row).map_err(|problem| format!("{position}: {problem}"))?;
    Ok((position, item))
}

/// What an import has written.
#[derive(Default)]
struct Written {
    receipt: Receipt,
    /// `None` if the import can simply be repeated.
    receipts: Option<Receipts>,
}

impl Written {
    /// Writes the next items, and counts them.
    async fn add<I: Importer>(&mut self, importer: &mut I, items: &[I::Item]) -> Result {
        self.receipt = match &mut self.receipts {
            Some(receipts) => receipts.write(importer, items, &self.receipt).await?,
            None => {
                let added = importer.write(items).await?;
                let receipt = self.receipt.plus(items.len(), added, importer.periods());
                receipt.map_err(|what| Failure::Incomplete { what, source: None })?
            }
        };
        Ok(())
    }
}

/// Writes all rows, and counts them in `written`. An error comes with the position of the first row that may be missing.
async fn write_all<I: Importer>(
    importer: &mut I,
    mut rows: Records,
    written: &mut Written,
    progress: &Progress,
) -> Result<Vec<String>, (Option<Position>, Failure)> {
    loop {
        let rows_max = importer.batch_max();
        let batch;
        (batch, rows) = blocking(move || (next_batch(&mut rows, rows_max), rows)).await;
        if batch.is_empty() {
            return importer.finish().await.map_err(|failure| (None, failure));
        }
        let parsed: Result<(Vec<_>, Vec<_>), _> =
            batch.into_iter().map(|row| parse(importer, row)).collect();
        let (positions, items) = parsed.map_err(|problem| (None, Failure::Refused(problem)))?;
        let (runs, mut positions): (Vec<_>, _) =
            (items.chunk_by(I::can_batch).collect(), positions.iter());
        for run in runs {
            let positions: Vec<_> = positions.by_ref().take(run.len()).copied().collect();
            match written.add(importer, run).await {
                Ok(()) => {}
                // Find the row that was refused. This also splits a batch that is too large.
                Err(failure)
                    if failure.outcome() == Outcome::NotApplied && !failure.is_retryable() =>
                {
                    for (position, item) in positions.into_iter().zip(run.chunks(1)) {
                        let added = written.add(importer, item).await;
                        added.map_err(|failure| (Some(position), failure))?;
                    }
                }
                Err(failure) => return Err((positions.first().copied(), failure)),
            }
        }
        progress.report(Update::Position(written.receipt.rows));
    }
}

pub(super) fn next_batch(
    rows: &mut Records,
    rows_max: usize,
) -> Vec<Result<(Position, Row), String>> {
    let (mut batch, mut bytes) = (Vec::new(), 0);
    while batch.len() < rows_max
        && bytes < BATCH_BYTES
        && let Some(row) = rows.next()
    {
        bytes += row.as_ref().map_or(BATCH_BYTES, |(_, row)| row.size());
        batch.push(row);
    }
    batch
}
