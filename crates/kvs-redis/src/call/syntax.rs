//! Parses the syntax summaries in the command tables, such as `key value [NX|XX] [GET]`.
//!
//! Uppercase words are keywords, and other words are placeholders. `[…]` marks an optional part, `|` separates
//! alternatives, and a trailing `…` marks a part that can repeat.

use crate::wire::Reply;

/// Writes the `arguments` array of `COMMAND DOCS`, whose elements can be nested.
pub(crate) fn document(syntax: &str, reply: &mut Reply) {
    let parts = if parts(syntax, '|').len() > 1 { vec![syntax] } else { parts(syntax, ' ') };
    reply.array(parts.len());
    parts.into_iter().for_each(|part| argument(part, reply));
}

/// Returns the top-level alternatives, which are a command's subcommands.
pub(crate) fn alternatives(syntax: &str) -> Vec<&str> {
    parts(optional(syntax).unwrap_or(syntax), '|')
}

fn argument(part: &str, reply: &mut Reply) {
    let content = optional(part).unwrap_or(part);
    let (content, repeats) = match content.strip_suffix('…') {
        Some(content) => (content, true),
        None => (content, false),
    };
    let (alternatives, sequence) = (parts(content, '|'), parts(content, ' '));
    let (kind, contained) = if alternatives.len() > 1 {
        ("oneof", alternatives)
    } else if sequence.len() > 1 {
        ("block", sequence)
    } else if content.starts_with(|first: char| first.is_ascii_uppercase()) {
        ("pure-token", Vec::new())
    } else {
        ("string", Vec::new())
    };
    let flags = [(optional(part).is_some(), "optional"), (repeats, "multiple")];
    let flags: Vec<_> = flags.into_iter().filter(|(is_set, _)| *is_set).collect();
    let is_token = kind == "pure-token";
    let fields = [true, true, is_token, !flags.is_empty(), !contained.is_empty()];
    reply.map(fields.into_iter().filter(|is_present| *is_present).count());
    for (name, value) in [("name", content), ("type", kind), ("token", content)] {
        if is_token || name != "token" {
            reply.bulk(name);
            reply.bulk(value);
        }
    }
    if !flags.is_empty() {
        reply.bulk("flags");
        reply.set(flags.len());
        flags.into_iter().for_each(|(_, flag)| reply.simple(flag));
    }
    if !contained.is_empty() {
        reply.bulk("arguments");
        reply.array(contained.len());
        contained.into_iter().for_each(|part| argument(part, reply));
    }
}

/// Returns the contents of `part` if one pair of brackets encloses all of it.
pub(crate) fn optional(part: &str) -> Option<&str> {
    let content = part.strip_prefix('[')?.strip_suffix(']')?;
    (parts(part, ' ').len() == 1).then_some(content)
}

/// Splits `text` at each `separator` outside brackets.
pub(crate) fn parts(text: &str, separator: char) -> Vec<&str> {
    let mut depth = 0_usize;
    let outside = |character: char| {
        match character {
            '[' => depth += 1,
            ']' => depth = depth.saturating_sub(1),
            _ => {}
        }
        depth == 0 && character == separator
    };
    text.split(outside).filter(|part| !part.is_empty()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the encoded arguments without the length lines of bulk strings.
    fn documented(syntax: &str) -> String {
        let mut reply = Reply::default();
        document(syntax, &mut reply);
        let text = String::from_utf8(reply.take()).unwrap();
        let words: Vec<_> = text.lines().filter(|line| !line.starts_with('$')).collect();
        words.join(" ")
    }

    #[test]
    fn arguments_are_encoded_in_the_redis_format() {
        let cases = [
            ("", "*0"),
            ("key value", "*2 *4 name key type string *4 name value type string"),
            ("key…", "*1 *6 name key type string flags *1 +multiple"),
            ("[RAW]", "*1 *8 name RAW type pure-token token RAW flags *1 +optional"),
            (
                "[n m]",
                "*1 *8 name n m type block flags *1 +optional arguments *2 *4 name n type string *4 name m type \
                 string",
            ),
            (
                "a|b [c|d]",
                "*1 *6 name a|b [c|d] type oneof arguments *2 *4 name a type string *6 name b [c|d] type block \
                 arguments *2 *4 name b type string *8 name c|d type oneof flags *1 +optional arguments *2 *4 name \
                 c type string *4 name d type string",
            ),
        ];
        for (syntax, expected) in cases {
            assert_eq!(documented(syntax), expected, "{syntax}");
        }
    }
}
