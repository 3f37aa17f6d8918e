//! Parses scores, bounds and submissions. An integer never passes through an `f64`, so it stays exact.

use std::ops::Bound;

use kvs::board::{KEEP_ALL, Number, Period, Submission};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

use super::Score;
use crate::parse::score;

/// The maximum number of characters of an invalid number that an error quotes.
const QUOTED_CHARS_MAX: usize = 40;

/// Parses a score: one number per column, separated by commas, such as `81,-3,68`.
pub fn score(text: &str) -> Result<Score, String> {
    text.split(',').map(number).collect()
}

/// Parses the lower bound of a range: the first columns of a score, with `(` to exclude them, or `-inf`.
pub fn min(text: &str) -> Result<Bound<Score>, String> {
    bound(text, &["-inf"])
}

/// Parses the upper bound of a range. It is unbounded for `+inf`.
pub fn max(text: &str) -> Result<Bound<Score>, String> {
    bound(text, &["+inf", "inf"])
}

fn bound(text: &str, unbounded: &[&str]) -> Result<Bound<Score>, String> {
    // An unescaped `+` in a URL arrives as a space.
    if unbounded.iter().any(|word| text.trim().eq_ignore_ascii_case(word)) {
        return Ok(Bound::Unbounded);
    }
    match text.strip_prefix('(') {
        Some(text) => score(text).map(Bound::Excluded),
        None => score(text).map(Bound::Included),
    }
}

/// Parses a number. The board checks that it is finite and fits its column.
pub fn number(text: &str) -> Result<Number, String> {
    let text = text.trim();
    if let Ok(integer) = text.parse() {
        return Ok(Number::Int(integer));
    }
    score::from_client(text).map(Number::Float).map_err(|_rounded| {
        let quoted: String = text.chars().take(QUOTED_CHARS_MAX).collect();
        match text.parse::<f64>() {
            Ok(_) => format!("{quoted:?} does not fit in a 64-bit integer"),
            Err(_) => format!("{quoted:?} is not a number such as 16 or -0.5"),
        }
    })
}

/// Parses the season to close, as `3` or `season:3`. Closing needs the number, so that a retry can't close a second
/// season.
pub fn season(text: &str) -> Result<Period, &'static str> {
    let number = text.strip_prefix("season:").unwrap_or(text).parse();
    number.map(Period::season).map_err(|_invalid| "name the season by its number, such as 1")
}

/// Parses how many closed periods to keep, or `all`.
pub fn keep(text: &str) -> Result<u32, &'static str> {
    if text.eq_ignore_ascii_case("all") {
        return Ok(KEEP_ALL);
    }
    text.parse().map_err(|_invalid| "the periods to keep are a number, or all")
}

/// Parses a size limit, or `none`.
pub fn limit(text: &str) -> Result<Option<u64>, &'static str> {
    let number = (!text.eq_ignore_ascii_case("none")).then(|| text.parse()).transpose();
    number.map_err(|_invalid| "the size limit is a number, or none")
}

/// Parses the score that a promotion needs, or `none`.
pub fn promote_min(text: &str) -> Result<Option<Number>, String> {
    (!text.eq_ignore_ascii_case("none")).then(|| number(text)).transpose()
}

/// A submission to one of many boards: `{"board": "league/7", "member": "ann", "score": 4}`.
#[derive(Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct BoardSubmission {
    pub board: String,
    pub member: String,
    pub score: JsonScore,
    pub data: Option<JsonData>,
}

impl From<BoardSubmission> for (Vec<u8>, Submission) {
    fn from(BoardSubmission { board, member, score, data }: BoardSubmission) -> Self {
        (board.into(), JsonSubmission { member, score, data }.into())
    }
}

/// A submission in JSON: `{"member": "ann", "score": [81, 32], "data": "Ann"}`.
#[derive(Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema), schema(as = Submission))]
#[serde(deny_unknown_fields)]
pub struct JsonSubmission {
    pub member: String,
    pub score: JsonScore,
    pub data: Option<JsonData>,
}

impl From<JsonSubmission> for Submission<String, Score> {
    fn from(JsonSubmission { member, score, data }: JsonSubmission) -> Self {
        Self { member, score: score.0, data: data.map(Vec::from) }
    }
}

impl From<JsonData> for Vec<u8> {
    fn from(data: JsonData) -> Self {
        match data {
            JsonData::Text(text) => text.into_bytes(),
            JsonData::Bytes(bytes) => bytes,
        }
    }
}

/// Text, or an array of bytes if it is not UTF-8.
#[derive(Clone, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema), schema(as = TextOrBytes))]
#[serde(untagged, expecting = "data must be a string or an array of bytes")]
pub enum JsonData {
    Text(String),
    Bytes(Vec<u8>),
}

/// One column of a [`JsonScore`].
#[derive(Clone, Copy)]
pub struct JsonNumber(pub Number);

impl<'de> Deserialize<'de> for JsonNumber {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        column(&Box::<RawValue>::deserialize(deserializer)?).map(Self).map_err(D::Error::custom)
    }
}

fn column(json: &RawValue) -> Result<Number, String> {
    number(json.get().trim_matches('"'))
}

/// A score in JSON: a number, or an array with one per column. A number may be quoted, for languages whose JSON
/// libraries round large integers.
#[derive(Clone)]
pub struct JsonScore(Score);

impl<'de> Deserialize<'de> for JsonScore {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let json = Box::<RawValue>::deserialize(deserializer)?;
        let score = match json.get().starts_with('[') {
            true => {
                let columns: Vec<_> = serde_json::from_str(json.get()).map_err(D::Error::custom)?;
                columns.into_iter().map(column).collect()
            }
            false => column(&json).map(|number| vec![number]),
        };
        score.map(Self).map_err(D::Error::custom)
    }
}

#[cfg(feature = "server")]
impl utoipa::PartialSchema for JsonScore {
    fn schema() -> utoipa::openapi::RefOr<utoipa::openapi::Schema> {
        use utoipa::openapi::schema::{AnyOfBuilder, ArrayBuilder};

        let column =
            || AnyOfBuilder::new().item(i64::schema()).item(f64::schema()).item(String::schema());
        column().item(ArrayBuilder::new().items(column())).into()
    }
}

#[cfg(feature = "server")]
impl utoipa::ToSchema for JsonScore {}

#[cfg(test)]
mod tests {
    use kvs::board::Number::{Float, Int};

    use super::*;

    fn json(text: &str) -> Result<Score, String> {
        serde_json::from_str(text).map(|JsonScore(score)| score).map_err(|error| error.to_string())
    }

    #[test]
    fn integers_stay_exact_in_text_and_json() {
        let expected = Ok(vec![Int((1 << 53) + 1), Int(i64::MIN), Float(0.1 + 0.2)]);
        assert_eq!(score("9007199254740993,-9223372036854775808, 0.30000000000000004"), expected);
        assert_eq!(
            json(r#"[9007199254740993, "-9223372036854775808", 0.30000000000000004]"#),
            expected
        );
        assert_eq!((json("7"), json(r#""7""#)), (Ok(vec![Int(7)]), Ok(vec![Int(7)])));
    }

    #[test]
    fn invalid_numbers_are_quoted_in_the_error() {
        for (result, problem) in [
            (score(""), r#""" is not a number"#),
            (score("1,,2"), r#""" is not a number"#),
            (score("1,much"), r#""much" is not a number"#),
            (score("9223372036854775809"), "does not fit in a 64-bit integer"),
            (json("-9223372036854775809"), "does not fit in a 64-bit integer"),
            (json("[1, null]"), r#""null" is not a number"#),
            (json("[[1]]"), r#""[1]" is not a number"#),
        ] {
            let error = result.unwrap_err();
            assert!(error.contains(problem), "{error}");
        }
    }

    #[test]
    fn bounds_are_spelled_as_in_redis() {
        assert_eq!((min("-inf"), max("+INF")), (Ok(Bound::Unbounded), Ok(Bound::Unbounded)));
        assert_eq!(min("(5,-1"), Ok(Bound::Excluded(vec![Int(5), Int(-1)])));
        assert_eq!(max("0.5"), Ok(Bound::Included(vec![Float(0.5)])));
        // The board refuses this bound. It must not select everything.
        assert_eq!(min("+inf"), Ok(Bound::Included(vec![Float(f64::INFINITY)])));
    }
}
