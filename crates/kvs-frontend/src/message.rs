//! Formats errors and notes for people.

use std::any::type_name;
use std::error::Error as StdError;
use std::io::{self, Write};

use kvs::{BoardError, DbaError, TableError};

/// Returns a message that names the entity, if `error` says that a value in it could not be decoded as a string.
pub fn not_strings(kind: &str, name: &str, error: &kvs::Error) -> Option<String> {
    match error {
        kvs::Error::Dba(DbaError::Decode { what, detail })
        | kvs::Error::Board(BoardError::Dba(DbaError::Decode { what, detail }))
            if *what == type_name::<String>() =>
        {
            Some(format!("{kind} {name:?} holds a value of another type, not a string ({detail})"))
        }
        _ => None,
    }
}

/// Prints a note on stderr, for example about how ambiguous input was interpreted.
pub fn note(note: &str, json: bool) {
    // A failure to write to stderr cannot be reported anywhere.
    let _ = match json {
        true => writeln!(io::stderr(), "{}", serde_json::json!({ "note": note })),
        false => writeln!(io::stderr(), "kvs: {note}"),
    };
}

/// Formats an error and its causes as one line, skipping causes that the text already contains.
pub fn one_line(error: &dyn StdError) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        let more = error.to_string();
        if !text.contains(&more) {
            text = format!("{text}: {more}");
        }
        cause = error.source();
    }
    join_lines(&text)
}

/// Joins the lines of `text` with spaces.
pub fn join_lines(text: &str) -> String {
    text.lines().map(str::trim).collect::<Vec<_>>().join(" ")
}

/// Hides why a declaration failed, unless the user `may_read` the table. The reason may name stored records.
pub fn redact_index_error(error: TableError, may_read: bool) -> TableError {
    match error {
        TableError::Declaration { name, .. } if !may_read => {
            let problem = "an index is invalid, or conflicts with the table or its records; \
                           for details, repeat this as a user who may read the table";
            TableError::Declaration { name, problem: problem.to_owned() }
        }
        error => error,
    }
}
