//! Decides on one type for each column of a file, and converts the file's records.
//!
//! A declared type comes first, then the type that the table remembers, then the narrowest type that fits all values.
//! The notation (decimal mark, date order) comes from an option, else from the column's own values, else from the
//! file's other columns, else from the table. If none of these decides and a value has two readings, the import stops.
//! Durations, and columns that aren't converted, can only confirm the usual decimal mark of the file's delimiter.

use std::collections::{BTreeMap, BTreeSet};

use kvs::{Column, ColumnType, DateOrder, DecimalMark};
use kvs_frontend::parse::date::ORDERS;
use serde_json::{Map, Value};

use super::duration::{self, DurationUnits};
use super::evidence::Evidence;
use super::skip_rule::SkipRule;
use super::untyped::Untyped;
use super::{convert_from, described, example, is_declared_numeric, is_marker, visit};
use crate::invalid::InvalidRow;
use crate::records::{Position, Record, TotalRows};

/// The maximum number of columns whose types are inferred. Further ones keep their values as they are.
const INFERRED_MAX: usize = 20_000;

/// The user's choices on how to read a file.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ReadOptions {
    /// Declared types.
    pub types: BTreeMap<String, Column>,
    /// The order of day, month and year, for dates that allow several.
    pub date_order: Option<DateOrder>,
    /// The first of the hundred years that two-digit years stand for.
    pub first_year: Option<i16>,
    /// Whether numbers have a decimal point or a decimal comma.
    pub decimal_mark: Option<DecimalMark>,
    /// Further markers for a missing value, in columns of any type.
    pub nulls: Vec<String>,
    /// The dotted path of the records within a JSON object.
    pub records: Option<String>,
    /// Whether a file that isn't UTF-8 or UTF-16 is known to be in Windows-1252.
    pub is_windows_1252: bool,
}

/// The user's choices on rows that would otherwise stop an import.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RowOptions {
    /// How to read a duration such as `1:30` in a numeric column.
    pub durations: Option<DurationUnits>,
    /// Whether to skip and count the rows that lack a member, a score or a key, or that don't fit a declared type.
    pub skip_invalid: bool,
    /// What to do with a row such as a spreadsheet's `Total`.
    pub totals: Option<TotalRows>,
}

/// What the table, ranking or search index that receives a file knows about its columns.
#[derive(Clone, Default)]
pub struct Known {
    pub types: BTreeMap<String, Column>,
    pub key: Vec<String>,
    /// The fields of all indexes.
    pub indexed: BTreeSet<String>,
    /// The columns of a score, which are numeric whatever the file holds.
    pub scores: Vec<String>,
    /// Whether columns without a known type get none, because the stored records have none.
    pub is_untyped: bool,
    /// Whether stored records fix the format of date-times.
    pub has_records: bool,
}

/// The first pass over a file.
pub struct Survey {
    plan: Plan,
    known: Known,
    options: ReadOptions,
    /// The decimal mark of numbers that nothing else decides.
    usual_mark: DecimalMark,
    delimiter: Option<u8>,
    evidence: BTreeMap<String, Evidence>,
    /// `None` unless invalid rows are skipped.
    skip_rule: Option<SkipRule>,
    /// The values of skipped rows. They decide no type, and a notation only if the imported rows leave it open.
    skipped: BTreeMap<String, Evidence>,
}

impl Survey {
    /// Starts a survey. `delimiter` is `None` for JSON.
    pub fn new(known: Known, options: ReadOptions, delimiter: Option<u8>) -> Self {
        let names =
            known.types.keys().chain(options.types.keys()).chain(&known.key).chain(&known.indexed);
        let nested =
            names.filter(|name| delimiter.is_none() && name.contains('.')).cloned().collect();
        let plan = Plan {
            types: BTreeMap::new(),
            empty: BTreeSet::new(),
            untyped: BTreeMap::new(),
            nested,
            durations: BTreeSet::new(),
            units: None,
            first_year: options.first_year,
            scores: known
                .scores
                .iter()
                .filter(|name| !options.types.contains_key(*name))
                .cloned()
                .collect(),
            nulls: options.nulls.clone(),
            is_csv: delimiter.is_some(),
        };
        // Spreadsheets separate cells with semicolons where the comma is the decimal mark.
        let usual_mark =
            if delimiter == Some(b';') { DecimalMark::Comma } else { DecimalMark::Point };
        Self {
            plan,
            known,
            options,
            usual_mark,
            delimiter,
            evidence: BTreeMap::new(),
            skip_rule: None,
            skipped: BTreeMap::new(),
        }
    }

    /// Sets the units of ambiguous durations, and whether invalid rows are skipped.
    pub fn with_rows(mut self, rows: RowOptions) -> Self {
        self.plan.units = rows.durations;
        self.skip_rule =
            rows.skip_invalid.then(|| SkipRule::new(&self.known, &self.options, self.plan.is_csv));
        self
    }

    pub fn add(&mut self, mut record: Record) {
        let is_skipped = self.skip_rule.as_ref().is_some_and(|it| it.matches(&mut record.fields));
        self.add_values(record, is_skipped);
    }

    /// Adds a row that the caller knows to be invalid.
    pub(crate) fn add_invalid(&mut self, record: Record) {
        self.add_values(record, self.skip_rule.is_some());
    }

    fn add_values(&mut self, Record { position, mut fields }: Record, is_skipped: bool) {
        let Self { plan: Plan { nested, nulls, .. }, known, .. } = self;
        let evidence = if is_skipped { &mut self.skipped } else { &mut self.evidence };
        each_value(&mut fields, nested, |name, value| {
            if value.as_str().is_some_and(|text| is_null(nulls, text)) {
                *value = Value::Null;
            }
            if let Some(evidence) = evidence.get_mut(name) {
                evidence.add(position, value);
            } else if evidence.len() < INFERRED_MAX || known.scores.iter().any(|it| it == name) {
                evidence.entry(name.to_owned()).or_default().add(position, value);
            }
        });
    }

    /// Decides on the types, and appends what the user should know to `notes`.
    ///
    /// # Errors
    /// Fails if a date or a number is ambiguous, or if a duration in a numeric column would be misread.
    pub fn finish(self, notes: &mut Vec<String>) -> Result<Plan, String> {
        self.finish_for(&|_| true, notes)
    }

    /// Like [`finish`](Self::finish), for some of the columns. The others only hint at the file's notation.
    pub(crate) fn finish_for(
        mut self,
        is_typed: &dyn Fn(&str) -> bool,
        notes: &mut Vec<String>,
    ) -> Result<Plan, String> {
        // A column that only skipped rows have still needs its declared type, which makes those rows invalid.
        for name in self.skipped.keys() {
            self.evidence.entry(name.clone()).or_default();
        }
        let all_columns = self.notation();
        let all = self.evidence.values().chain(self.skipped.values());
        // Durations prove nothing: a spreadsheet with decimal commas keeps `2:06.349` as text.
        let duration_mark = agreed(all.map(|it| Vec::from_iter(it.durations.mark)));
        self.evidence.retain(|name, _| is_typed(name));
        self.skipped.retain(|name, _| is_typed(name));
        // A column that isn't converted may not hold numbers: `1,2` is often a list, and `1.2` is sometimes a version.
        let confirmed = all_columns.mark.or(duration_mark).filter(|mark| *mark == self.usual_mark);
        let file = Notation { mark: self.notation().mark.or(confirmed), order: all_columns.order };
        let (mut inferred, mut warnings) = (Vec::new(), Vec::new());
        for (name, evidence) in &self.evidence {
            let known = self.known.types.get(name).map(|column| column.kind);
            if self.known.is_untyped && known.is_none() && !self.options.types.contains_key(name) {
                if self.plan.is_csv {
                    let untyped = self.decide_untyped(name, evidence, &file)?;
                    self.plan.untyped.insert(name.clone(), untyped);
                }
                continue;
            }
            match self.decide(name, evidence, &file, &mut warnings)? {
                Some(column) => {
                    inferred.extend(
                        (known != Some(column.kind)).then(|| format!("{name}: {}", column.kind)),
                    );
                    if self.reads_durations(name, evidence, &column, &mut warnings)? {
                        self.plan.durations.insert(name.clone());
                    }
                    if (is_declared_numeric(&column) || column.kind == ColumnType::Number)
                        && let Some(problem) = evidence.durations.gap_warning(name)
                    {
                        // A ranking would put the winner last.
                        if self.plan.scores.contains(name) {
                            return Err(format!(
                                "{problem}; otherwise pass --type {name:?}=number"
                            ));
                        }
                        warnings.push(problem);
                    }
                    self.plan.types.insert(name.clone(), column);
                }
                None if self.plan.is_csv && evidence.markers > 0 => {
                    inferred.push(format!("{name}: no values"));
                    self.plan.empty.insert(name.clone());
                }
                None => {}
            }
        }
        for (name, column) in
            self.options.types.iter().filter(|(name, _)| !self.evidence.contains_key(*name))
        {
            warnings.push(format!("--type names {name:?}, but the file has no such column"));
            self.plan.types.insert(name.clone(), *column);
        }
        notes.extend(
            (!inferred.is_empty()).then(|| format!("column types: {}", inferred.join(", "))),
        );
        notes.append(&mut warnings);
        Ok(self.plan)
    }

    /// Returns the notation of the imported rows, or else that of the skipped rows.
    fn notation(&self) -> Notation {
        let (imported, skipped) = (Notation::of(&self.evidence), Notation::of(&self.skipped));
        Notation { mark: imported.mark.or(skipped.mark), order: imported.order.or(skipped.order) }
    }

    fn decide_untyped(
        &self,
        name: &str,
        evidence: &Evidence,
        file: &Notation,
    ) -> Result<Untyped, String> {
        let mark = self.options.decimal_mark.or(pick(&evidence.marks(), [file.mark, None]));
        if !self.is_key(name) {
            return Untyped::of(name, evidence, mark, self.usual_mark);
        }
        let is_comma = mark.unwrap_or(self.usual_mark) == DecimalMark::Comma;
        Ok(Untyped::Key {
            has_decimal_comma: is_comma && matches!(self.delimiter, Some(b';' | b'\t')),
        })
    }

    /// Returns a column's type and notation, or `None` if it has no values to type.
    fn decide(
        &self,
        name: &str,
        evidence: &Evidence,
        file: &Notation,
        notes: &mut Vec<String>,
    ) -> Result<Option<Column>, String> {
        let (declared, known) = (self.options.types.get(name), self.known.types.get(name));
        let chosen = declared.and_then(|column| column.decimal_mark).or(self.options.decimal_mark);
        let hints = hints(known, |column| column.decimal_mark, file.mark);
        let is_score = self.plan.scores.contains(name);
        let is_numeric = is_score || declared.or(known).is_some_and(is_declared_numeric);
        let marks = if is_numeric { evidence.numeric_marks() } else { evidence.marks() };
        let mark = chosen.or(pick(&marks, hints));
        let read_mark = mark.unwrap_or(self.usual_mark);
        let mut column = match declared.or(known) {
            Some(column) if column.is_declared => *column,
            Some(column) => Column::inferred(match column.kind {
                ColumnType::Integer if evidence.has_fractions(read_mark) => ColumnType::Number,
                ColumnType::Date if evidence.has_time => ColumnType::DateTime,
                kind => kind,
            }),
            None if is_score => {
                let has_fractions =
                    evidence.has_fractions(read_mark) || evidence.durations.mark.is_some();
                Column::declared(if has_fractions {
                    ColumnType::Number
                } else {
                    ColumnType::Integer
                })
            }
            None => match self.infer(name, evidence, read_mark, notes) {
                Some(kind) => Column::inferred(kind),
                None => return Ok(None),
            },
        };
        let stored = known.filter(|_| self.known.has_records);
        if let Some(stored) =
            stored.map(|stored| stored.kind).filter(|stored| *stored != column.kind)
            && stored.is_temporal()
            && column.kind.is_temporal()
        {
            notes.push(format!(
                "records that this file doesn't replace keep {name} as {}",
                described(stored)
            ));
        }
        if column.kind.is_numeric() {
            column.decimal_mark = mark;
            evidence.check_mark(name, mark)?;
        }
        if column.kind.is_temporal() {
            column.date_order = self.date_order(name, evidence, file, notes)?;
            notes.extend(evidence.check_years(name, column.date_order, self.options.first_year)?);
            if evidence.has_months {
                notes.push(format!("{name} has months, which are stored as their first day"));
            }
            (column.is_utc, column.fraction_digits) = match stored {
                Some(stored) if stored.kind == column.kind => {
                    (stored.is_utc, stored.fraction_digits)
                }
                _ => (evidence.has_offset, evidence.fraction_digits),
            };
        }
        Ok(Some(column))
    }

    /// Returns whether a column has durations to convert. They are never inferred, because `2:10:30` may be a time of day.
    fn reads_durations(
        &self,
        name: &str,
        evidence: &Evidence,
        column: &Column,
        notes: &mut Vec<String>,
    ) -> Result<bool, String> {
        if is_declared_numeric(column) {
            evidence.durations.check(name, column.kind, self.plan.units)?;
            let has_durations = evidence.durations.count > 0;
            notes.extend(
                has_durations.then(|| format!("{name} has durations, which are stored as seconds")),
            );
            return Ok(has_durations);
        }
        let are_expected = self.plan.units.is_some();
        let is_open =
            are_expected || column.kind.is_numeric() || !self.known.types.contains_key(name);
        if is_open && !column.is_declared && evidence.suggests_durations(are_expected) {
            notes.push(format!(
                "{name} has times, which are kept as strings; to store durations as seconds, pass --type {name:?}=duration"
            ));
        }
        Ok(false)
    }

    /// Returns the order of a column's dates, or `None` if it doesn't matter.
    fn date_order(
        &self,
        name: &str,
        evidence: &Evidence,
        file: &Notation,
        notes: &mut Vec<String>,
    ) -> Result<Option<DateOrder>, String> {
        let of =
            |types: &BTreeMap<String, Column>| types.get(name).and_then(|column| column.date_order);
        if let Some(chosen) = of(&self.options.types).or(self.options.date_order) {
            return Ok(Some(chosen));
        }
        let (known, orders) = (of(&self.known.types), evidence.orders());
        let order = pick(
            &orders,
            hints(self.known.types.get(name), |column| column.date_order, file.order),
        );
        if orders.len() < ORDERS.len() && known.zip(order).is_some_and(|(old, new)| old != new) {
            notes.push(format!(
                "{name} has another date order than before; queries now use that of this file"
            ));
        }
        match evidence.ambiguous_date.as_deref().filter(|_| order.is_none()) {
            Some(text) => Err(format!(
                "{text:?} in {name} is ambiguous; decide with --date-order dmy (day first), mdy (month first) or ymd"
            )),
            None => Ok(order),
        }
    }

    /// Infers the type of a column that the table doesn't know yet.
    fn infer(
        &self,
        name: &str,
        evidence: &Evidence,
        mark: DecimalMark,
        notes: &mut Vec<String>,
    ) -> Option<ColumnType> {
        let is_key = self.is_key(name);
        // A key can't be missing, so its `NA` is a value.
        if is_key && evidence.markers > 0 {
            return Some(ColumnType::String);
        }
        if evidence.has_containers || evidence.values == 0 {
            return None;
        }
        let (kind, count) = evidence.likeliest(mark);
        // JSON has numbers and booleans, so a column with only strings means them as strings.
        let is_quoted = !self.plan.is_csv && !evidence.has_literals && !kind.is_temporal();
        if is_quoted || evidence.has_identifiers || count * 2 <= evidence.values {
            return Some(ColumnType::String);
        }
        if let Some(text) = evidence.version(name, is_key).filter(|_| kind.is_numeric()) {
            notes.push(format!(
                "{name} holds strings, because {text:?} looks like a version; for numbers, pass --type {name:?}=number"
            ));
            return Some(ColumnType::String);
        }
        // Range queries matter more for an indexed column than a few odd values, which are reported when converted.
        if count == evidence.values || !is_key && self.known.indexed.contains(name) {
            return Some(kind);
        }
        // A duration doesn't mark a missing value, so it gets another note.
        if evidence.durations.count > 0 && kind.is_numeric() {
            return Some(ColumnType::String);
        }
        notes.push(match &evidence.first_string {
            Some((position, text)) => format!(
                "{position}: {text:?} is not {}, so {name} holds strings; if it marks a missing value, pass \
                 --null {text:?} --type {name:?}={kind}",
                described(kind)
            ),
            None => format!("{name} holds strings, because its values mix several types or notations"),
        });
        Some(ColumnType::String)
    }

    fn is_key(&self, name: &str) -> bool {
        self.known.key.iter().any(|key| key == name)
    }
}

/// The notation that a file's unambiguous columns agree on.
struct Notation {
    mark: Option<DecimalMark>,
    order: Option<DateOrder>,
}

impl Notation {
    fn of(columns: &BTreeMap<String, Evidence>) -> Self {
        Self {
            mark: agreed(columns.values().map(Evidence::marks)),
            order: agreed(columns.values().map(Evidence::orders)),
        }
    }
}

/// Returns the candidate of all columns that have only one, if it is the same.
fn agreed<T: Copy + PartialEq>(columns: impl Iterator<Item = Vec<T>>) -> Option<T> {
    let mut proven = columns.filter_map(|candidates| pick(&candidates, [None, None]));
    let first = proven.next()?;
    proven.all(|other| other == first).then_some(first)
}

/// Orders the notation that the table remembers for a column and that of the file. A declared one comes first.
fn hints<T>(
    known: Option<&Column>,
    notation: fn(&Column) -> Option<T>,
    file: Option<T>,
) -> [Option<T>; 2] {
    match known {
        Some(column) if column.is_declared => [notation(column), file],
        _ => [file, known.and_then(notation)],
    }
}

/// Returns the only candidate, or else the first hint that is a candidate.
fn pick<T: Copy + PartialEq>(candidates: &[T], hints: [Option<T>; 2]) -> Option<T> {
    match candidates {
        [only] => Some(*only),
        _ => hints.into_iter().flatten().find(|hint| candidates.contains(hint)),
    }
}

/// How the values of a file are converted.
pub struct Plan {
    /// The types of the file's columns.
    pub types: BTreeMap<String, Column>,
    /// The CSV columns that have only markers for missing values.
    empty: BTreeSet<String>,
    /// The columns whose durations become seconds.
    durations: BTreeSet<String>,
    units: Option<DurationUnits>,
    first_year: Option<i16>,
    /// The scores without a declared type. They have no misfits, because a ranking may accept more, such as `inf`.
    scores: BTreeSet<String>,
    /// The CSV columns that get no type.
    untyped: BTreeMap<String, Untyped>,
    /// The dotted names of the nested fields that get a type.
    nested: BTreeSet<String>,
    nulls: Vec<String>,
    is_csv: bool,
}

/// A value that doesn't have the type of its column.
pub struct Misfit {
    pub column: String,
    pub(crate) is_declared: bool,
    /// Names the position, the value and the type.
    pub(crate) row: InvalidRow,
}

impl Plan {
    /// Returns whether the column `name` has durations that become seconds.
    pub(crate) fn has_durations(&self, name: &str) -> bool {
        self.durations.contains(name)
    }

    /// Converts a record in place, and returns the values that stay as they are because they don't fit. Missing values
    /// are removed from CSV rows, and become `null` in JSON.
    pub fn convert(&self, position: Position, fields: &mut Map<String, Value>) -> Vec<Misfit> {
        let mut misfits = Vec::new();
        each_value(fields, &self.nested, |name, value| {
            if let Value::String(text) = value {
                let is_empty = self.is_csv && text.trim().is_empty()
                    || self.empty.contains(name) && is_marker(text);
                if is_empty || is_null(&self.nulls, text) {
                    *value = Value::Null;
                    return;
                }
                if self.is_csv && text.trim().len() < text.len() {
                    *text = text.trim().to_owned();
                }
                if self.durations.contains(name)
                    && let Some(seconds) = duration::seconds(text, self.units)
                {
                    *value = seconds.into();
                }
            }
            match (self.types.get(name), self.untyped.get(name)) {
                (Some(column), _) if column.kind == ColumnType::String && value.is_string() => {}
                (Some(column), _) => match convert_from(column, value, self.first_year) {
                    Some(converted) => *value = converted,
                    None if self.scores.contains(name) => {}
                    None => {
                        let text = value.as_str().map_or_else(|| value.to_string(), example);
                        let problem =
                            format!("{text:?} in {name} is not {}", described(column.kind));
                        misfits.push(Misfit {
                            column: name.to_owned(),
                            is_declared: column.is_declared,
                            row: InvalidRow { position, problem },
                        });
                    }
                },
                (None, Some(untyped)) => untyped.convert(value),
                (None, None) => {}
            }
        });
        if self.is_csv {
            fields.retain(|_, value| !value.is_null());
        }
        misfits
    }
}

pub(super) fn is_null(nulls: &[String], text: &str) -> bool {
    nulls.iter().any(|null| null == text.trim())
}

/// Visits the record's own members, and the values at the `nested` paths.
fn each_value(
    fields: &mut Map<String, Value>,
    nested: &BTreeSet<String>,
    mut each: impl FnMut(&str, &mut Value),
) {
    fields.iter_mut().for_each(|(name, value)| each(name, value));
    for path in nested {
        if !fields.contains_key(path) {
            visit(fields, path, &mut |value| each(path, value));
        }
    }
}
