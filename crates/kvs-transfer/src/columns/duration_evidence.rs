//! Sums up the durations in one column, and refuses those that would be misread.
//!
//! Such a value is a real result, possibly the winner's. So it stops an import even if invalid rows are skipped.

use kvs::{ColumnType, DecimalMark};
use serde_json::Number;

use super::duration::{self, DurationUnits};
use super::{example, number};
use crate::records::Position;

/// The first value of some kind.
type First = Option<(Position, String)>;

#[derive(Default)]
pub(super) struct DurationEvidence {
    pub(super) count: u64,
    /// The decimal mark of the first duration that has one.
    pub(super) mark: Option<DecimalMark>,
    /// Whether some duration differs in form from a kick-off time such as `15:00`.
    pub(super) is_unlike_clock: bool,
    ambiguous: First,
    fractional: First,
    /// A value that only starts like a duration, such as `2:00:35 WR`.
    malformed: First,
    /// A value such as `+22.457`, and a time that such a gap could refer to.
    gap: First,
    total: First,
    /// Whether some value is negative, which makes `+` an ordinary sign.
    has_negatives: bool,
}

impl DurationEvidence {
    pub(super) fn add(&mut self, position: Position, text: &str) {
        let keep = |first: &mut First| {
            first.get_or_insert_with(|| (position, example(text)));
        };
        let seconds = duration::seconds(text, Some(DurationUnits::MinutesSeconds));
        let (sign, digits) = number::split_sign(text);
        self.has_negatives = self.has_negatives || sign == "-" && is_positive(digits);
        let is_gap = is_gap(text);
        if is_gap {
            keep(&mut self.gap);
        }
        let Some(seconds) = seconds else {
            if starts_like_duration(text) {
                keep(&mut self.malformed);
            } else if self.total.is_none() && !is_gap && is_positive(text) {
                keep(&mut self.total);
            }
            return;
        };
        self.count += 1;
        self.is_unlike_clock |= text.len() != "15:00".len() || text > "24:00";
        if seconds.is_f64() {
            let mark = if text.contains(',') { DecimalMark::Comma } else { DecimalMark::Point };
            self.mark.get_or_insert(mark);
        } else if duration::is_ambiguous(text) {
            keep(&mut self.ambiguous);
        }
        if number::as_integer(&seconds).is_none() {
            keep(&mut self.fractional);
        }
        if !is_gap && seconds.as_f64() > Some(0.0) {
            keep(&mut self.total);
        }
    }

    /// Adds a JSON number, which may be the total time beside gaps that are strings.
    pub(super) fn add_number(&mut self, position: Position, number: &Number) {
        let value = number.as_f64().unwrap_or_default();
        self.has_negatives |= value < 0.0;
        if value > 0.0 {
            self.total.get_or_insert_with(|| (position, number.to_string()));
        }
    }

    /// Returns a warning if the column `name` seems to mix totals and gaps. They may also be plain numbers.
    pub(super) fn gap_warning(&self, name: &str) -> Option<String> {
        let ((position, gap), (_, total)) = (self.gap.as_ref()?, self.total.as_ref()?);
        (!self.has_negatives).then(|| {
            format!(
                "{position}: {gap:?} in {name} looks like a gap to {total:?}, but is not added to it; if it is a gap, \
                 correct the file to have only totals, or only gaps"
            )
        })
    }

    /// Checks that the numeric column `name` can hold all its durations as seconds.
    pub(super) fn check(
        &self,
        name: &str,
        kind: ColumnType,
        units: Option<DurationUnits>,
    ) -> Result<(), String> {
        let refuse = |first: &First, problem: &str| match first {
            Some((position, text)) => Err(format!("{position}: {text:?} in {name} {problem}")),
            None => Ok(()),
        };
        // Without durations, `+3` is an ordinary number, such as a goal difference.
        if let Some((_, total)) = self.total.as_ref().filter(|_| self.count > 0) {
            let problem = format!(
                "is a gap, but {total:?} is a total time; use only total times, or only gaps"
            );
            refuse(&self.gap, &problem)?;
        }
        refuse(
            &self.malformed,
            "is not a duration such as 1:30.031 or 2:10:30; correct the value",
        )?;
        if units.is_none() {
            refuse(
                &self.ambiguous,
                "is ambiguous; decide with --durations m:s (minutes and seconds) or h:m (hours and minutes)",
            )?;
        }
        if kind == ColumnType::Integer {
            refuse(
                &self.fractional,
                "is not a whole number of seconds; declare the column as a number",
            )?;
        }
        Ok(())
    }
}

/// Returns whether `text` is a duration or a gap, even a malformed one.
pub(super) fn is_time(text: &str) -> bool {
    is_gap(text) || starts_like_duration(number::split_sign(text).1)
}

/// `+1 Lap` is no time, so its row can be skipped.
fn is_gap(text: &str) -> bool {
    text.strip_prefix('+')
        .is_some_and(|rest| !rest.trim_end_matches('s').contains(char::is_alphabetic))
}

fn is_positive(text: &str) -> bool {
    let mut numbers = number::MARKS.iter().filter_map(|mark| number::parse(text, *mark));
    numbers.any(|number| number.as_f64() > Some(0.0))
}

fn starts_like_duration(text: &str) -> bool {
    let rest = text.trim_start_matches(|letter: char| letter.is_ascii_digit());
    // An apostrophe may also separate thousands.
    rest.len() < text.len()
        && rest.starts_with([':', '\'', '’', 'h'])
        && number::MARKS.iter().all(|mark| number::parse(text, *mark).is_none())
}
