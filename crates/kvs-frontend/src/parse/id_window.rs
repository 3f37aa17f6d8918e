//! The `--id-window` setting.

use std::str::FromStr;
use std::time::Duration;

use kvs::IdempotencyKey;
use serde::Serialize;

use super::period::Period;

/// How long an idempotency key is remembered at least.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(into = "Period")]
pub struct IdWindow(pub Duration);

impl IdWindow {
    /// Creates the key that a client has sent, with this window.
    pub fn key(self, text: impl Into<Vec<u8>>) -> Result<IdempotencyKey, kvs::DbaError> {
        let key = IdempotencyKey::new(text)?;
        if self == Self::default() { Ok(key) } else { key.with_window(self.0) }
    }
}

impl Default for IdWindow {
    fn default() -> Self {
        Self(IdempotencyKey::WINDOW_DEFAULT)
    }
}

impl FromStr for IdWindow {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let Period(window) = text.parse()?;
        match window <= IdempotencyKey::WINDOW_MAX {
            true => Ok(Self(window)),
            false => Err(format!("{text:?} must be at most 30d")),
        }
    }
}

impl From<IdWindow> for Period {
    fn from(IdWindow(window): IdWindow) -> Self {
        Self(window)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_window_is_positive_and_at_most_30_days() {
        assert_eq!("1h".parse(), Ok(IdWindow::default()));
        assert_eq!("30d".parse(), Ok(IdWindow(IdempotencyKey::WINDOW_MAX)));
        for text in ["0s", "721h", "1"] {
            assert!(text.parse::<IdWindow>().is_err(), "{text}");
        }
    }
}
