//! Scores, and their encoding in sort keys.

use std::fmt;
use std::str::FromStr;

use kvs_core::codec::ordered;
use kvs_core::{DbaError, Result};
use serde::{Deserialize, Serialize};

use super::error::quoted;
use super::{BoardRefusal, Column, ColumnType, Direction, Rules, Ties};

/// The size of a column, and of the tie breaker, in a sort key.
const WORD_BYTES: usize = 8;
/// An `f64` below this magnitude stands for exactly one integer.
const EXACT_MAX: f64 = (1_u64 << f64::MANTISSA_DIGITS) as f64;

/// The value of one column.
///
/// A board converts an integer for an `f64` column, and a whole `f64` below 2⁵³ for an `i64` column.
///
/// ```
/// use kvs_sort::board::Number;
///
/// assert_eq!("9007199254740993".parse(), Ok(Number::Int((1 << 53) + 1)));
/// assert_eq!("81.25".parse(), Ok(Number::Float(81.25)));
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Number {
    /// An integer.
    Int(i64),
    /// A floating-point number.
    Float(f64),
}

impl Number {
    /// Returns the nearest `f64`.
    pub fn to_f64(self) -> f64 {
        match self {
            Self::Int(number) => number as f64,
            Self::Float(number) => number,
        }
    }
}

impl From<i64> for Number {
    fn from(number: i64) -> Self {
        Self::Int(number)
    }
}

impl From<f64> for Number {
    fn from(number: f64) -> Self {
        Self::Float(number)
    }
}

impl fmt::Display for Number {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Int(number) => number.fmt(f),
            Self::Float(number) => number.fmt(f),
        }
    }
}

impl FromStr for Number {
    type Err = BoardRefusal;

    fn from_str(text: &str) -> Result<Self, BoardRefusal> {
        let number = text.parse().map(Self::Int).or_else(|_| text.parse().map(Self::Float));
        number
            .map_err(|_invalid| BoardRefusal::invalid(format!("{} is not a number", quoted(text))))
    }
}

/// A Rust type for a board's columns: `i64`, `f64`, a tuple of them, or `Vec<Number>` for any columns.
///
/// Implement it to give the columns names:
///
/// ```
/// use kvs_sort::board::{Number, Score};
///
/// struct Record { points: i64, goals: i64 }
///
/// impl Score for Record {
///     fn to_columns(&self) -> Vec<Number> {
///         (self.points, self.goals).to_columns()
///     }
///
///     fn from_columns(columns: &[Number]) -> Option<Self> {
///         Score::from_columns(columns).map(|(points, goals)| Self { points, goals })
///     }
/// }
/// ```
pub trait Score: Sized + Send + Sync + 'static {
    /// Returns the columns in their declared order.
    fn to_columns(&self) -> Vec<Number>;

    /// Builds a score from its columns. Returns `None` if their number or types don't match.
    fn from_columns(columns: &[Number]) -> Option<Self>;
}

impl Score for Vec<Number> {
    fn to_columns(&self) -> Vec<Number> {
        self.clone()
    }

    fn from_columns(columns: &[Number]) -> Option<Self> {
        Some(columns.to_vec())
    }
}

macro_rules! single_column {
    ($($type:ty = $variant:ident),+) => {$(
        impl Score for $type {
            fn to_columns(&self) -> Vec<Number> {
                vec![Number::$variant(*self)]
            }

            fn from_columns(columns: &[Number]) -> Option<Self> {
                let [Number::$variant(number)] = columns else { return None };
                Some(*number)
            }
        }
    )+};
}
single_column!(i64 = Int, f64 = Float);

/// Implements [`Score`] for the tuple of these elements, and for all shorter ones.
macro_rules! tuples {
    () => {};
    ($first:ident $first_value:ident $($type:ident $value:ident)*) => {
        impl<$first: Score + Copy + Into<Number>, $($type: Score + Copy + Into<Number>),*> Score
            for ($first, $($type),*)
        {
            fn to_columns(&self) -> Vec<Number> {
                let ($first_value, $($value),*) = *self;
                vec![$first_value.into(), $($value.into()),*]
            }

            fn from_columns(columns: &[Number]) -> Option<Self> {
                let &[$first_value, $($value),*] = columns else { return None };
                Some(($first::from_columns(&[$first_value])?, $($type::from_columns(&[$value])?),*))
            }
        }
        tuples!($($type $value)*);
    };
}
tuples!(A a B b C c D d E e F f G g H h);

impl Column {
    /// Returns 0 in this column's type.
    pub fn zero(&self) -> Number {
        match self.kind {
            ColumnType::Int => Number::Int(0),
            ColumnType::Float => Number::Float(0.0),
        }
    }

    /// Converts a number to this column's type.
    fn convert(&self, number: Number) -> Result<Number, BoardRefusal> {
        let expected = match (self.kind, number) {
            (ColumnType::Int, Number::Int(_)) => return Ok(number),
            (ColumnType::Int, Number::Float(it)) if it.fract() == 0.0 && it.abs() < EXACT_MAX => {
                return Ok(Number::Int(it as i64));
            }
            // Adding 0 turns -0 into 0.
            (ColumnType::Float, _) if number.to_f64().is_finite() => {
                return Ok(Number::Float(number.to_f64() + 0.0));
            }
            (ColumnType::Int, _) => "a 64-bit integer",
            (ColumnType::Float, _) => "a finite number",
        };
        let (column, value) = (self.name.as_str().into(), format!("{:?}", number.to_f64()).into());
        Err(BoardRefusal::InvalidScore { column, value, expected: expected.into() })
    }

    /// Adds two numbers of this column's type.
    pub(super) fn add(&self, one: Number, other: Number) -> Result<Number, BoardRefusal> {
        let sum = match (one, other) {
            (Number::Int(one), Number::Int(other)) => one.checked_add(other).map(Number::Int),
            _ => Some(one.to_f64() + other.to_f64()).filter(|it| it.is_finite()).map(Number::Float),
        };
        sum.ok_or_else(|| BoardRefusal::Overflow { column: self.name.clone() })
    }

    /// Turns ascending bytes into best-first bytes, and back.
    fn orient(&self, bytes: &mut [u8]) {
        if self.order == Direction::HighFirst {
            bytes.iter_mut().for_each(|byte| *byte = !*byte);
        }
    }
}

impl Rules {
    /// Converts the values of the first columns, of which there must be at least `required`.
    pub(super) fn convert(
        &self,
        numbers: &[Number],
        required: usize,
    ) -> Result<Vec<Number>, BoardRefusal> {
        let (found, expected) = (numbers.len(), self.columns.len());
        if !(required..=expected).contains(&found) {
            return Err(BoardRefusal::ColumnCount { found, expected });
        }
        self.columns.iter().zip(numbers).map(|(column, number)| column.convert(*number)).collect()
    }

    /// Encodes [converted](Self::convert) numbers, so that better ones sort first.
    pub(super) fn encode(&self, numbers: &[Number]) -> Result<Vec<u8>> {
        let mut key = Vec::with_capacity(self.head_bytes());
        for (column, number) in self.columns.iter().zip(numbers) {
            let start = key.len();
            match number {
                Number::Int(number) => ordered::encode_into(&mut key, number)?,
                Number::Float(number) => ordered::encode_into(&mut key, number)?,
            }
            column.orient(key.get_mut(start..).unwrap_or_default());
        }
        Ok(key)
    }

    /// Decodes the columns at the start of a sort key.
    pub(super) fn decode(&self, key: &[u8]) -> Result<Vec<Number>> {
        let (words, _) = self.score_of(key)?.as_chunks::<WORD_BYTES>();
        let decode = |(column, mut word): (&Column, [u8; WORD_BYTES])| {
            column.orient(&mut word);
            match column.kind {
                ColumnType::Int => ordered::from_bytes(&word).map(Number::Int),
                ColumnType::Float => ordered::from_bytes(&word).map(Number::Float),
            }
        };
        self.columns.iter().zip(words.iter().copied()).map(decode).collect()
    }

    /// Appends the tie breaker of the submission with this sequence number to encoded columns.
    pub(super) fn break_tie(&self, key: &mut Vec<u8>, sequence: u64) {
        match self.ties {
            Ties::First => key.extend(sequence.to_be_bytes()),
            Ties::Last => key.extend((!sequence).to_be_bytes()),
            Ties::Name => {}
        }
    }

    /// Returns the encoded columns at the start of a sort key.
    pub(super) fn score_of<'a>(&self, key: &'a [u8]) -> Result<&'a [u8]> {
        key.get(..WORD_BYTES * self.columns.len()).ok_or_else(truncated)
    }

    /// Splits a sort key or a member's row after its *head*: the columns and the tie breaker.
    pub(super) fn split<'a>(&self, bytes: &'a [u8]) -> Result<(&'a [u8], &'a [u8])> {
        bytes.split_at_checked(self.head_bytes()).ok_or_else(truncated)
    }

    fn head_bytes(&self) -> usize {
        WORD_BYTES * (self.columns.len() + usize::from(self.ties != Ties::Name))
    }
}

fn truncated() -> DbaError {
    DbaError::decode("board entry", "the row is shorter than the board's columns")
}
