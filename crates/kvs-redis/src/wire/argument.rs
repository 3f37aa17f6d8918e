//! Compares and quotes the arguments of requests.

/// Maximum number of bytes of an argument that an error quotes.
pub(crate) const QUOTED_BYTES_MAX: usize = 128;

/// Truncates an argument and replaces its control characters, so that an error or log line can quote it.
pub(crate) fn shown(argument: &[u8]) -> String {
    let prefix = argument.get(..QUOTED_BYTES_MAX).unwrap_or(argument);
    let text = String::from_utf8_lossy(prefix);
    text.replace(|c: char| c.is_control(), " ")
}

/// Compares an argument with a keyword, ignoring case.
pub(crate) fn is(argument: &[u8], word: &str) -> bool {
    argument.eq_ignore_ascii_case(word.as_bytes())
}
