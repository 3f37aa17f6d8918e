//! Verifying that indexes match the records.

use std::ops::Bound;

use kvs_core::codec::{Bytes, JsonRecord};
use kvs_core::{Result, RowRef, Scan, Value as _};
use serde::{Deserialize, Serialize};

use super::find::skip_terms;
use super::key::TableKey;
use super::record::Object;
use super::state::{Index, RowKey, Stage, State};
use super::{Table, TableError};
use kvs_core::entity::within;

/// The number of rows that one step checks.
const ROWS: usize = 1_000;
/// The maximum number of problems in a report.
pub const PROBLEMS_MAX: usize = 100;

/// The result of a [`Table::check`] step.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checked {
    /// The number of records checked.
    pub records: u64,
    /// The number of index rows checked.
    pub terms: u64,
    /// The inconsistencies found, at most [`PROBLEMS_MAX`].
    pub problems: Vec<String>,
    /// The cursor for the next step; `None` after the last one.
    pub next: Option<Bytes>,
}

impl Checked {
    /// Merges the result of the next step into this one.
    pub fn add(&mut self, step: Self) {
        self.records += step.records;
        self.terms += step.terms;
        self.problems.extend(step.problems);
        self.problems.truncate(PROBLEMS_MAX);
        self.next = step.next;
    }
}

impl Table {
    /// Checks the 1,000 rows after a cursor: every record must have its index rows, and every index row its record.
    pub async fn check(&self, after: Option<&Bytes>) -> Result<Checked, TableError> {
        let _guard = self.rows.lock().await?;
        let state = self.state().await?;
        let prefix = state.rows();
        let start = after.map_or(Bound::Unbounded, |after| Bound::Excluded(after.0.clone()));
        let scan = Scan::range(within(&prefix, (start, Bound::Unbounded))).limit(ROWS);
        let page = self.rows.scan(&scan).await?;
        let mut checked = Checked::default();
        for row in page.rows() {
            let suffix = row.clustering.get(prefix.len()..).unwrap_or_default();
            let problem = match State::parse_key(suffix) {
                Some(RowKey::Record { key }) => {
                    checked.records += 1;
                    self.check_record(&state, &TableKey::from(key), row).await?
                }
                Some(RowKey::Term { index, term_and_key }) => {
                    let Some(index) = state.indexes.iter().find(|it| it.number == index) else {
                        continue;
                    };
                    checked.terms += 1;
                    self.check_term(&state, index, term_and_key).await?
                }
                None => {
                    Some(format!("the row {} doesn't belong to a table", suffix.escape_ascii()))
                }
            };
            checked.problems.extend(problem.filter(|_| checked.problems.len() < PROBLEMS_MAX));
        }
        let last = page.last().filter(|_| page.resume.is_some());
        checked.next =
            last.map(|row| Bytes(row.clustering.get(prefix.len()..).unwrap_or_default().to_vec()));
        Ok(checked)
    }

    async fn check_record(
        &self,
        state: &State,
        key: &TableKey,
        row: RowRef<'_>,
    ) -> Result<Option<String>> {
        let record = JsonRecord::from_bytes(row.value).map_err(|error| error.to_string());
        let record = record.as_ref().map_err(String::clone);
        let record = match record.and_then(|record| Object::parse(&record.text)) {
            Ok(record) => record,
            Err(problem) => return Ok(Some(format!("record {key}: {problem}"))),
        };
        for index in &state.indexes {
            if matches!(&index.stage, Stage::Building { after } if **after < *key.bytes())
                || state.overflows(&self.rows, index.number, key.bytes()).await?
            {
                continue;
            }
            let failed =
                |problem: &str| Ok(Some(format!("record {key}, index {}: {problem}", index.on)));
            let terms = match state.index_rows(index, &record, key.bytes()) {
                Ok(Some(terms)) => terms,
                Ok(None) => return failed("the overflow row is missing"),
                Err(problem) => return failed(&problem),
            };
            for term in terms {
                if self.rows.get(state.term(index.number, &term, key.bytes())).await?.is_none() {
                    return failed("the index row is missing");
                }
            }
        }
        Ok(None)
    }

    async fn check_term(
        &self,
        state: &State,
        index: &Index,
        term_and_key: &[u8],
    ) -> Result<Option<String>> {
        let on = &index.on;
        let Some(key) = skip_terms(term_and_key, on.fields.len()) else {
            return Ok(Some(format!("index {on}: a row can't be read")));
        };
        let key = TableKey::from(key);
        let record = self.rows.get(state.record(key.bytes())).await?;
        let terms = record.and_then(|record| {
            let record = JsonRecord::from_bytes(&record).ok()?;
            state.index_rows(index, &Object::parse(&record.text).ok()?, key.bytes()).ok()?
        });
        let is_right =
            terms.iter().flatten().any(|term| [&term[..], key.bytes()].concat() == term_and_key);
        Ok((!is_right).then(|| format!("index {on}: the record {key} doesn't match its index row")))
    }
}
