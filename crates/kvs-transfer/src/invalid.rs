//! Counts the rows that an import may skip, such as those with `DNF` for a score.

use std::fmt;

use crate::records::Position;

/// The number of distinct problems that a note lists.
const PROBLEMS_MAX: usize = 10;

/// A well-formed row that lacks a required value, or has a value of the wrong type.
pub(crate) struct InvalidRow {
    pub(crate) position: Position,
    pub(crate) problem: String,
}

impl fmt::Display for InvalidRow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.position, self.problem)
    }
}

impl InvalidRow {
    /// Describes `count` similar rows, of which this is the first.
    pub(crate) fn summary(&self, count: u64) -> String {
        match count.saturating_sub(1) {
            0 => self.to_string(),
            more => format!("{self} (and {more} more like this)"),
        }
    }
}

/// The invalid rows of a file.
#[derive(Default)]
pub(crate) struct InvalidRows {
    pub(crate) count: u64,
    /// The first row with each problem, and the number of such rows.
    problems: Vec<(InvalidRow, u64)>,
}

impl InvalidRows {
    pub(crate) fn add(&mut self, row: InvalidRow) {
        self.count += 1;
        if let Some((_, count)) = self.problems.iter_mut().find(|(it, _)| it.problem == row.problem)
        {
            *count += 1;
        } else if self.problems.len() < PROBLEMS_MAX {
            self.problems.push((row, 1));
        }
    }

    /// Returns a note on the skipped rows, if any, of a file that has `valid` other rows.
    ///
    /// # Errors
    /// Fails unless the import `may_skip` them. Also fails if no row is valid, so that a wrong file can't empty a ranking.
    pub(crate) fn check(&self, valid: u64, may_skip: bool) -> Result<Option<String>, String> {
        let Some((first, _)) = self.problems.first() else { return Ok(None) };
        let share = format!("{} of {}", self.count, self.count + valid);
        if valid == 0 {
            return Err(format!(
                "{first}; no row is valid, so check the file and the choice of columns"
            ));
        }
        if !may_skip {
            return Err(format!(
                "{first}; to skip the invalid rows ({share}), pass --skip-invalid (skip_invalid over HTTP)"
            ));
        }
        let mut parts: Vec<_> =
            self.problems.iter().map(|(row, count)| row.summary(*count)).collect();
        let others = self.count - self.problems.iter().map(|(_, count)| count).sum::<u64>();
        parts.extend((others > 0).then(|| format!("and {others} with other problems")));
        Ok(Some(format!("skipped {share} rows: {}", parts.join("; "))))
    }
}
