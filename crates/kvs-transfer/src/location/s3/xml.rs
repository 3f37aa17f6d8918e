//! The little that this client reads from S3's XML itself. Markup can't occur in text, where `<` is always escaped.

use object_store::path::Path as Key;

/// The maximum length of an error message, which may quote a whole response.
const ERROR_CHARS_MAX: usize = 500;

/// Returns the text of the first element with this name.
pub(super) fn element<'a>(xml: &'a str, name: &str) -> Option<&'a str> {
    let (_, rest) = xml.split_once(&format!("<{name}>"))?;
    Some(rest.split_once('<')?.0)
}

/// Returns a document from its root element on, without the declaration and the keep-alive whitespace.
pub(super) fn root(xml: &str) -> &str {
    let declared = xml.trim_start().strip_prefix("<?").and_then(|rest| rest.split_once("?>"));
    declared.map_or(xml, |(_, rest)| rest).trim_start()
}

/// Reduces the XML response in an error to its code and message. The rest may repeat the request's credentials.
pub(super) fn summarize_error(text: &str) -> String {
    let start = text.split('<').next().unwrap_or_default().trim_end().trim_end_matches(':');
    let pieces = [Some(start), element(text, "Code"), element(text, "Message")];
    let pieces: Vec<_> = pieces.into_iter().flatten().collect();
    pieces.join(": ").chars().take(ERROR_CHARS_MAX).collect()
}

/// Removes the subdirectories from a listing, and the objects whose keys the library can't represent. S3 allows any key,
/// but the library refuses a whole listing for one with a control character, or an empty, `.` or `..` segment.
pub(super) fn without_odd_keys(listing: &str) -> String {
    let objects = retain(listing, "CommonPrefixes", |_| false);
    retain(&objects, "Contents", |object| element(object, "Key").is_some_and(is_ordinary))
}

/// Removes the elements with this name whose content is not to be kept.
fn retain(xml: &str, name: &str, keep: impl Fn(&str) -> bool) -> String {
    let (open, close) = (format!("<{name}>"), format!("</{name}>"));
    let (mut kept, mut rest) = (String::new(), xml);
    while let Some((before, inside)) = rest.split_once(&open)
        && let Some((content, after)) = inside.split_once(&close)
    {
        kept.push_str(before);
        if keep(content) {
            kept.extend([open.as_str(), content, close.as_str()]);
        }
        rest = after;
    }
    kept + rest
}

/// Returns whether the library reads this escaped key unchanged. Its parser may trim whitespace.
fn is_ordinary(key: &str) -> bool {
    let is_printable = |reference: &str| {
        let number = reference.split(';').next().unwrap_or_default();
        let code = match number.strip_prefix('x') {
            Some(hex) => u32::from_str_radix(hex, 16),
            None => number.parse(),
        };
        code.ok().and_then(char::from_u32).is_some_and(|it| !it.is_control())
    };
    key.trim() == key && Key::parse(key).is_ok() && key.split("&#").skip(1).all(is_printable)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_keep_only_the_code_and_message_of_a_response() {
        let text = "403 Forbidden: <?xml?><Error><Code>Bad</Code><Message>No.</Message>\
                    <CanonicalRequest>token:hunter2</CanonicalRequest></Error>";
        assert_eq!(summarize_error(text), "403 Forbidden: Bad: No.");
        assert_eq!(summarize_error("connection refused"), "connection refused");
    }
}
