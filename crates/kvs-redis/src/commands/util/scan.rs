//! The arguments of `SSCAN` and `ZSCAN`.

use kvs_frontend::access::glob;

use super::args::{LIMIT_MAX, Options, integer};
use crate::wire::ErrorReply;

pub(crate) fn cursor(word: &[u8]) -> Result<u64, ErrorReply> {
    let cursor = str::from_utf8(word).ok().and_then(|text| text.parse().ok());
    cursor.ok_or_else(|| ErrorReply::new("ERR invalid cursor"))
}

/// `[MATCH pattern] [COUNT count]`
#[derive(Default)]
pub(crate) struct ScanOptions {
    pattern: Option<Vec<u8>>,
    count: usize,
}

impl ScanOptions {
    pub(crate) fn parse(mut options: Options) -> Result<Self, ErrorReply> {
        let mut parsed = Self::default();
        while !options.is_empty() {
            if options.next_is("MATCH") {
                parsed.pattern = Some(options.value()?).filter(|pattern| pattern != b"*");
            } else if options.next_is("COUNT") {
                let count = usize::try_from(integer(&options.value()?)?).ok();
                parsed.count = count.filter(|count| *count > 0).ok_or_else(ErrorReply::syntax)?;
            } else {
                return Err(ErrorReply::syntax());
            }
        }
        Ok(parsed)
    }

    /// Returns the page size, which is at least `min` even if `COUNT` is lower.
    pub(crate) fn limit(&self, min: usize) -> usize {
        self.count.clamp(min, LIMIT_MAX)
    }

    pub(crate) fn matches(&self, member: &[u8]) -> bool {
        self.pattern.as_ref().is_none_or(|pattern| glob::matches(pattern, member, false))
    }
}
