//! What may follow a command's name, as people write it: `key value [NX|XX] [GET]`.
//!
//! Words in capitals stand for themselves, others for what is to be said. `[…]` may be left out, `|` is
//! between alternatives, and what ends in `…` may repeat.

use crate::resp::reply::Reply;

/// Writes it as `COMMAND DOCS` has it: an array of arguments, which may consist of others.
pub(super) fn document(syntax: &str, reply: &mut Reply) {
    let parts = if parts(syntax, '|').len() > 1 { vec![syntax] } else { parts(syntax, ' ') };
    reply.array(parts.len());
    parts.into_iter().for_each(|part| argument(part, reply));
}

/// The alternatives that a command begins with: its subcommands.
pub(super) fn alternatives(syntax: &str) -> Vec<&str> {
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
    reply.map(fields.into_iter().filter(|is_there| *is_there).count());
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

/// What is in the brackets around `part`, if they are around all of it.
fn optional(part: &str) -> Option<&str> {
    let content = part.strip_prefix('[')?.strip_suffix(']')?;
    (parts(part, ' ').len() == 1).then_some(content)
}

/// What is between the separators that are in no brackets.
fn parts(text: &str, separator: char) -> Vec<&str> {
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
    use crate::resp::commands::registry::COMMANDS;

    /// What is written, without the lengths of strings.
    fn documented(syntax: &str) -> String {
        let mut reply = Reply::default();
        document(syntax, &mut reply);
        let text = String::from_utf8(reply.take()).unwrap();
        let words: Vec<_> = text.lines().filter(|line| !line.starts_with('$')).collect();
        words.join(" ")
    }

    #[test]
    fn arguments_are_told_as_redis_tells_them() {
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

    #[test]
    fn each_command_takes_what_its_syntax_says() {
        // As in Redis these have a wider arity.
        let wider = ["CONFIG", "MEMORY", "QUIT"];
        for command in COMMANDS.iter().filter(|command| !wider.contains(&command.name)) {
            let parts = parts(command.syntax, ' ');
            let needed = parts.iter().filter(|part| optional(part).is_none()).count();
            let (least, more) = match alternatives(command.syntax).len() {
                0 | 1 => (needed, needed < parts.len() || command.syntax.contains('…')),
                _ => (needed.min(1), true),
            };
            let words = i64::try_from(least + 1).unwrap();
            let arity = if more { -words } else { words };
            assert_eq!(command.arity, arity, "{} {}", command.name, command.syntax);
        }
    }
}
