//! [`Input`]: the rows of an export, or of any other file of records.

use std::collections::HashSet;
use std::fmt::Display;
use std::sync::Arc;

use kvs_frontend::error::{Failure, Result};
use serde_json::{Map, Value};

use super::description::Description;
use super::import::ImportOptions;
use super::ranking::RankingColumns;
use super::reader::{self, Records};
use super::row::{BASE64, Row};
use crate::columns::{Known, Plan, Survey};
use crate::invalid::InvalidRow;
use crate::records::{Keyed, Position, Record, RecordFile, Source, is_same_name};

/// The search for columns that the first record lacks ends after this many records, or bytes of names.
const SAMPLE_RECORDS: usize = 1_000;
const SAMPLE_BYTES: usize = 1 << 20;

/// A column that a type needs: its default name, and the option that names another.
#[derive(Clone, Copy)]
pub(super) struct Role(pub(super) &'static str, pub(super) &'static str);

impl Role {
    pub(super) const MEMBER: Self = Self("member", "member");
    pub(super) const SCORE: Self = Self("score", "score");
    pub(super) const VALUE: Self = Self("value", "value");
}

/// Selects the CSV columns whose types are inferred.
type IsTyped = Arc<dyn Fn(&str) -> bool + Send + Sync>;

/// The rows of a file, each of which may be invalid. Stop at the first outer error.
type CheckedRows =
    Box<dyn Iterator<Item = Result<Result<(Position, Row), InvalidRow>, String>> + Send>;

/// A file to import. Its methods block.
#[derive(Clone)]
pub(super) struct Input {
    pub(super) source: Source,
    /// `None` unless the file is an export.
    pub(super) description: Option<Description>,
    /// Whether the file is an export in CSV, which a spreadsheet may have saved.
    pub(super) is_csv_export: bool,
    /// `None` for an export, and before [`find_records`](Self::find_records).
    file: Option<Arc<RecordFile>>,
    /// The field names of the first record, if there is one. For a ranking, also those of the next records.
    names: Option<Vec<String>>,
    types: Option<(Arc<Plan>, IsTyped)>,
    ranking: Option<RankingColumns>,
    /// The number of invalid rows that the validation has decided to skip.
    pub(super) skipped: u64,
    pub(super) notes: Vec<String>,
}

impl Input {
    /// Reads the description, if `source` is an export.
    pub(super) fn open(source: Source) -> Result<Self> {
        let mut this = Self {
            source,
            description: None,
            is_csv_export: false,
            file: None,
            names: None,
            types: None,
            ranking: None,
            skipped: 0,
            notes: Vec::new(),
        };
        let export = reader::open(&this.source).map_err(|problem| this.refused(problem))?;
        if let Some((description, mut rows)) = export {
            let first = rows.next().transpose().map_err(|problem| this.refused(problem))?;
            this.names = first.map(|(_, row)| row.0.into_iter().map(|(name, _)| name).collect());
            this.description = Some(description);
            this.is_csv_export = reader::is_csv(&this.source);
            this.notes.extend(this.source.note());
        }
        Ok(this)
    }

    /// Finds the records in a file that is not an export.
    pub(super) fn find_records(&mut self, options: &ImportOptions) -> Result {
        let named = options.columns().into_iter().flat_map(|(_, columns)| columns);
        let spec = Keyed::new(named).at(options.read.records.clone());
        let file =
            spec.open(self.source.clone()).and_then(|it| it.with_totals(options.rows.totals));
        let file = file.map_err(|problem| self.refused(problem))?;
        let first = file.records().next().transpose().map_err(|problem| self.refused(problem))?;
        self.names = first.map(|record| record.fields.into_iter().map(|(name, _)| name).collect());
        // One line of an error page is a CSV file without rows, and must not replace the data with nothing.
        if self.names.is_none() && options.replace {
            self.names = file.header();
        }
        self.notes.extend(file.notes.clone());
        self.file = Some(Arc::new(file));
        Ok(())
    }

    /// Adds the columns that only later records have, because the first competitor may have no result.
    pub(super) fn find_more_columns(&mut self) {
        let (Some(file), Some(names)) = (&self.file, &mut self.names) else { return };
        let (mut seen, mut bytes) = (names.iter().cloned().collect::<HashSet<_>>(), 0);
        // The validation reports a malformed record.
        let records = file.records().take(SAMPLE_RECORDS).map_while(Result::ok);
        for (name, _) in records.flat_map(|record| record.fields) {
            bytes += name.len();
            if bytes > SAMPLE_BYTES {
                break;
            }
            if seen.insert(name.clone()) {
                names.push(name);
            }
        }
    }

    /// Infers the types of some columns of a file that is not an export. The others keep their text. In JSON, only scores that
    /// are strings need a type. All columns are evidence for the date order, and can confirm the usual decimal mark.
    pub(super) fn infer(
        &mut self,
        options: &ImportOptions,
        is_typed: IsTyped,
        ranking: Option<RankingColumns>,
    ) -> Result {
        let Some(file) =
            self.file.as_ref().filter(|file| file.delimiter().is_some() || ranking.is_some())
        else {
            return Ok(());
        };
        let scores: Vec<String> = ranking.iter().flat_map(|it| it.scores.clone()).collect();
        self.ranking = ranking;
        let mut read = options.read.clone();
        for name in self.names.iter().flatten() {
            if !is_typed(name) && read.types.remove(name).is_some() {
                self.notes.push(format!(
                    "--type names {name:?}, but this import doesn't convert that column"
                ));
            }
        }
        // The scores that need no conversion, because they have neither a declared type nor a string so far.
        let mut literal = scores.clone();
        literal.retain(|name| !read.types.contains_key(name));
        let known = Known { scores, ..Known::default() };
        let mut survey = Survey::new(known, read, file.delimiter()).with_rows(options.rows);
        let is_csv = file.delimiter().is_some();
        if file.header().is_none_or(|names| names.iter().any(|name| is_typed(name))) {
            for record in file.records() {
                let record = record.map_err(|problem| self.refused(problem))?;
                literal.retain(|name| !record.fields.get(name).is_some_and(Value::is_string));
                if self.ranking.as_ref().is_some_and(|it| it.lacks_member(&record.fields, is_csv)) {
                    survey.add_invalid(record);
                } else {
                    survey.add(record);
                }
            }
        }
        let needs_type = |name: &str| is_typed(name) && literal.iter().all(|it| it != name);
        let plan = survey.finish_for(&needs_type, &mut self.notes);
        let plan = plan.map_err(|problem| self.refused(problem))?;
        if let Some(ranking) = self.ranking.as_ref().filter(|_| !options.longest_wins) {
            ranking.check_direction(&plan).map_err(|problem| self.refused(problem))?;
        }
        self.types = Some((Arc::new(plan), is_typed));
        Ok(())
    }

    /// Reads the rows from the start, without the skipped ones.
    pub(super) fn rows(&self) -> Result<Records, String> {
        let skips = self.skipped > 0;
        let rows = self.checked_rows()?.filter(move |row| !(skips && matches!(row, Ok(Err(_)))));
        Ok(Box::new(rows.map(|row| row?.map_err(|invalid| invalid.to_string()))))
    }

    /// Reads all rows from the start. Only a ranking can have invalid ones, and not in an export.
    pub(super) fn checked_rows(&self) -> Result<CheckedRows, String> {
        let Some(file) = &self.file else {
            let (_, rows) =
                reader::open(&self.source)?.ok_or("the file changed during the import")?;
            return Ok(Box::new(rows.map(|row| row.map(Ok))));
        };
        let (types, ranking) = (self.types.clone(), self.ranking.clone());
        let is_csv = file.delimiter().is_some();
        Ok(Box::new(file.records().map(move |record| {
            let Record { position, mut fields } = record?;
            if let Some((plan, is_typed)) = &types {
                let (mut typed, text): (Map<_, _>, Map<_, _>) =
                    fields.into_iter().partition(|(name, _)| is_typed(name));
                if let Some(misfit) = plan.convert(position, &mut typed).pop() {
                    return match ranking {
                        Some(_) => Ok(Err(misfit.row)),
                        None => Err(misfit.row.to_string()),
                    };
                }
                fields = typed;
                fields.extend(
                    text.into_iter().filter(|(_, cell)| !is_csv || cell.as_str() != Some("")),
                );
            }
            let row = |row: Row, (name, value): (String, Value)| row.with(name, value);
            let row = fields.into_iter().fold(Row::default(), row);
            Ok(match ranking.as_ref().map(|ranking| ranking.check(&row)) {
                Some(Err(problem)) => Err(InvalidRow { position, problem }),
                _ => Ok((position, row)),
            })
        })))
    }

    /// Returns the file's column for each role.
    pub(super) fn columns<const N: usize>(
        &self,
        roles: [Role; N],
        options: &ImportOptions,
    ) -> Result<[String; N]> {
        let mut columns = roles.map(|_| String::new());
        for (column, Role(default, option)) in columns.iter_mut().zip(roles) {
            let given = options.columns().into_iter().find(|(name, _)| *name == option);
            *column = match given.map(|(_, columns)| columns) {
                None | Some([]) => self.require(default, option)?,
                Some([name]) => self.require(name, option)?,
                Some(_) => {
                    return Err(Failure::Usage(format!(
                        "the option `{option}` takes one column here"
                    )));
                }
            };
        }
        Ok(columns)
    }

    /// Returns the file's spelling of a column name. `option` is the one that would name another column.
    pub(super) fn require(&self, name: &str, option: &str) -> Result<String> {
        let Some(names) = &self.names else { return Ok(name.to_owned()) };
        self.find(name).ok_or_else(|| {
            let names = format!("{names:?}");
            self.refused(format!(
                "there is no column {name:?}; choose one of {names:.500} with the option `{option}`"
            ))
        })
    }

    /// Returns the file's spelling of a column name, if the first record has it in any case or as Base64.
    pub(super) fn find(&self, name: &str) -> Option<String> {
        let names = || {
            self.names
                .iter()
                .flatten()
                .map(|it| it.strip_suffix(BASE64).filter(|it| *it == name).unwrap_or(it))
        };
        let found =
            names().find(|it| *it == name).or_else(|| names().find(|it| is_same_name(it, name)));
        found.map(str::to_owned)
    }

    /// Returns the name of a column that only some records may have.
    pub(super) fn optional(&self, name: &str) -> String {
        self.find(name).filter(|_| self.description.is_none()).unwrap_or_else(|| name.to_owned())
    }

    /// Returns whether the first record has no other fields than `known`.
    pub(super) fn has_only(&self, known: &[&str]) -> bool {
        self.names.iter().flatten().all(|name| known.iter().any(|it| it.eq_ignore_ascii_case(name)))
    }

    /// Returns the error for a problem that was found before the first write.
    pub(super) fn refused(&self, problem: impl Display) -> Failure {
        Failure::Refused(format!("{}: {problem}; nothing was changed", self.source.name()))
    }
}
