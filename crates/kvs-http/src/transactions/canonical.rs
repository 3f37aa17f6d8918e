//! The canonical form of a transaction's JSON, by which a retry is recognized.

use crate::canonical_json;

/// Returns the same bytes for requests that differ only in whitespace, escapes, the order of fields, the notation of numbers, and
/// arguments that are null. Returns `None` if the JSON is too deeply nested, or has a number that is out of range.
pub(super) fn encode(body: &[u8]) -> Option<Vec<u8>> {
    let mut request = canonical_json::parse(body)?;
    for step in request.get_mut("steps")?.as_array_mut()? {
        for arguments in step.as_object_mut()?.values_mut() {
            // `equals` is the only optional argument in which null is a value.
            arguments.as_object_mut()?.retain(|name, value| name == "equals" || !value.is_null());
        }
    }
    serde_json::to_vec(&request).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_spelling_is_ignored() {
        let check = |arguments: &str| {
            encode([r#"{"steps":[{"check":{"#, arguments, "}}]}"].concat().as_bytes()).unwrap()
        };
        for (one, other, is_same) in [
            (r#""equals":{"a":[1.0],"b":1e-07}"#, r#""equals":{"b":1e-7,"a":[1]}"#, true),
            (r#""field":null"#, "", true),
            (r#""equals":null"#, "", false),
            (r#""equals":{"a":null}"#, r#""equals":{}"#, false),
            (r#""equals":[1,2]"#, r#""equals":[2,1]"#, false),
            (r#""equals":1.5"#, r#""equals":1"#, false),
            (r#""equals":9007199254740993"#, r#""equals":9007199254740992"#, false),
            (r#""equals":18446744073709551617"#, r#""equals":18446744073709551616"#, false),
        ] {
            assert_eq!(check(one) == check(other), is_same, "{one} and {other}");
        }
    }
}
