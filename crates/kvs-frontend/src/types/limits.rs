//! Restates size limit errors in terms of the user's string, without its encoding overhead.

use kvs::DbaError;
use kvs::limits::{ELEMENT_LENGTH, LimitError, MEMBER_LENGTH, VALUE_LENGTH};

/// The limits that apply to an encoded string.
const STRING_LIMITS: [&str; 3] = [VALUE_LENGTH, ELEMENT_LENGTH, MEMBER_LENGTH];

/// Returns a converter for errors from storing a string of `bytes` bytes. It subtracts the encoding overhead from both
/// the size and the limit, so that the message matches what the user sent.
pub fn for_string(bytes: usize) -> impl Fn(DbaError) -> DbaError {
    move |error| match error {
        DbaError::Limit(LimitError { what, found, limit })
            if found > bytes && STRING_LIMITS.contains(&what) =>
        {
            let limit = limit.saturating_sub(found - bytes);
            DbaError::Limit(LimitError { what, found: bytes, limit })
        }
        error => error,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoding_overhead_is_subtracted() {
        let message = |what, found| {
            let error = DbaError::Limit(LimitError { what, found, limit: 1_000 });
            for_string(990)(error).to_string()
        };
        assert_eq!(
            message("element length in bytes", 1_002),
            "element length in bytes is 990, the limit is 988"
        );
        assert_eq!(
            message("length in bytes of a key", 1_002),
            "length in bytes of a key is 1002, the limit is 1000"
        );
    }
}
