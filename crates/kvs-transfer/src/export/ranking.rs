//! Finds the rows of a file that can't be ranked, because they have no member or no score, and times that rank backwards.

use serde_json::{Map, Value};

use super::row::{self, BASE64, Row};
use crate::columns::Plan;

/// The columns that each row needs for a board, a leaderboard or a zset.
#[derive(Clone)]
pub(super) struct RankingColumns {
    pub(super) member: String,
    /// Whether `null` is a value of the members' type.
    pub(super) has_null_member: bool,
    pub(super) scores: Vec<String>,
    /// The scores in which the highest number wins.
    pub(super) high_first: Vec<String>,
}

impl RankingColumns {
    /// Fails if the longest duration would win. That is right for time played, but not for a race.
    pub(super) fn check_direction(&self, plan: &Plan) -> Result<(), String> {
        match self.high_first.iter().find(|name| plan.has_durations(name)) {
            Some(name) => Err(format!(
                "the longest time in {name} would count as the best; if it should, pass --longest-wins, and otherwise \
                 import into a board with a low column: kvs board declare NAME --columns time:f64:low"
            )),
            None => Ok(()),
        }
    }

    /// Returns whether a record that isn't converted yet has no member.
    pub(super) fn lacks_member(&self, fields: &Map<String, Value>, is_csv: bool) -> bool {
        let lacks = |name: &str| match fields.get(name) {
            None => true,
            Some(Value::Null) => !self.has_null_member,
            Some(value) => is_csv && value.as_str() == Some(""),
        };
        lacks(&self.member) && lacks(&format!("{}{BASE64}", self.member))
    }

    /// Checks that `row` has a member and numbers. A result that the ranking can't hold passes, so that it stops the import
    /// later and is never skipped.
    pub(super) fn check(&self, row: &Row) -> Result<(), String> {
        let get = |name: &str| row.get(name).filter(|value| value.get() != "null");
        for name in &self.scores {
            let text = row::text(get(name).ok_or_else(|| row::missing(name))?);
            if text.trim().parse::<f64>().is_err() && !looks_like_result(&text) {
                return Err(row::not_a_number(name, &text));
            }
        }
        let member = if self.has_null_member { row.get(&self.member) } else { get(&self.member) };
        let member = member.or_else(|| get(&format!("{}{BASE64}", self.member)));
        member.map(drop).ok_or_else(|| row::missing(&self.member))
    }
}

/// Returns whether `text` is a result with a unit or a note, such as `9.58 WR`. `2 Laps` is a gap without a time.
fn looks_like_result(text: &str) -> bool {
    text.trim_start().starts_with(|letter: char| letter.is_ascii_digit())
        && !text.to_ascii_lowercase().contains("lap")
}
