//! Parsers for user input, one for each kind of value.

pub mod date;
pub mod encoding;
pub mod id_window;
#[cfg(feature = "search")]
pub mod index_fields;
pub mod json;
pub mod json_number;
pub mod json_path;
pub mod period;
pub mod score;
pub mod secret;
pub mod time;

/// Returns whether `text` is one or more ASCII digits.
pub fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}
