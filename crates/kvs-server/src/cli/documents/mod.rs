//! Reads files of records in JSON, JSON Lines or CSV, as written by editors, spreadsheets and public data sources.
//!
//! - [`formats`]: the parsers. [`column_types`]: numbers in CSV. [`quotes`]: unclosed quotation marks in CSV.
//! - [`Documents`]: the input of `kvs table put` and `kvs index put`, with a key for each document.

mod column_types;
mod formats;
mod quotes;

use std::collections::HashSet;
use std::path::Path;

use csv::StringRecord;
use serde_json::{Map, Value};

use crate::cli::input;
use crate::common::encoding;
use crate::common::error::{Failure, Result};

pub(crate) use column_types::is_missing_value;
pub(crate) use formats::{Parsed, Position, Record, RecordSpec, kind, records};

/// The maximum file size. The whole file is read before the first document is stored.
const FILE_BYTES_MAX: u64 = 1 << 30;

/// The documents of a file.
#[derive(Debug)]
pub(crate) struct Documents {
    file: String,
    pub(crate) all: Vec<Document>,
    /// Notes for the user on how ambiguous input was interpreted.
    pub(crate) notes: Vec<String>,
}

/// A document, with its position in the file and the values of its key fields.
#[derive(Debug)]
pub(crate) struct Document {
    pub(crate) position: Position,
    pub(crate) key: Vec<Value>,
    pub(crate) value: Value,
}

impl Documents {
    /// Reads the file at `path`. `key` names the fields that form each document's key.
    ///
    /// # Errors
    /// Fails if the file is unreadable or malformed, or if a document lacks a key field.
    pub(crate) fn read(path: &Path, key: &[String]) -> Result<Self> {
        let file = path.display().to_string();
        let bytes = input::bytes(path, FILE_BYTES_MAX)?;
        match parse(&bytes, key) {
            Ok((all, notes)) => Ok(Self { file, all, notes }),
            Err(problem) => Err(Failure::Refused(format!("{file}: {problem}"))),
        }
    }

    /// Returns an error that names the file and the position of `document`.
    pub(crate) fn refused(&self, document: &Document, problem: &str) -> Failure {
        Failure::Refused(format!("{}: {}: {problem}", self.file, document.position))
    }
}

fn parse(bytes: &[u8], key: &[String]) -> Result<(Vec<Document>, Vec<String>), String> {
    let (text, note) = encoding::decode(bytes)?;
    let Parsed { mut records, delimiter, .. } = records(&text, &Keyed(key))?;
    let mut notes: Vec<_> = note.into_iter().collect();
    if let Some(delimiter) = delimiter {
        notes.extend(column_types::read(&mut records, delimiter));
    }
    let document = |Record { position, fields }: Record| {
        let key = key.iter().map(|name| part(&fields, name)).collect::<Result<_, _>>();
        let key = key.map_err(|problem| format!("{position} {problem}"))?;
        Ok(Document { position, key, value: Value::Object(fields) })
    };
    let all = records.into_iter().map(document).collect::<Result<Vec<_>, String>>()?;
    let count = all.len();
    let kept = all.iter().map(|document| &document.key).collect::<HashSet<_>>().len();
    if kept < count {
        let replaced = count - kept;
        notes.push(format!(
            "{replaced} of {count} documents are replaced by a later one with the same key"
        ));
    }
    Ok((all, notes))
}

/// Returns the value of a key field.
fn part(fields: &Map<String, Value>, name: &str) -> Result<Value, String> {
    match fields.get(name) {
        Some(value @ (Value::String(_) | Value::Number(_) | Value::Bool(_))) => Ok(value.clone()),
        None | Some(Value::Null) => Err(format!("has no field {name:?}, which is part of the key")),
        Some(value) => {
            Err(format!("has {} as {name:?}, which cannot be part of a key", kind(value)))
        }
    }
}

/// Expects documents that have these key fields.
struct Keyed<'a>(&'a [String]);

impl RecordSpec for Keyed<'_> {
    fn what(&self) -> String {
        format!("documents with {}", self.columns())
    }

    fn columns(&self) -> String {
        self.0.join(", ")
    }

    fn has(&self, names: &[&str]) -> bool {
        self.0.iter().all(|name| names.contains(&name.as_str()))
    }

    /// Rejects a row with more or fewer cells than the header.
    fn check(&self, columns: &StringRecord, row: &StringRecord, _: u8) -> Result<(), String> {
        let unnamed = row.iter().enumerate().find(|(at, cell)| {
            !cell.is_empty() && columns.get(*at).is_none_or(|name| name.trim().is_empty())
        });
        match unnamed {
            Some((_, cell)) => Err(format!("{cell:?} is in a column without a name")),
            None if row.len() < columns.len() => {
                Err(format!("the row has {} cells instead of {}", row.len(), columns.len()))
            }
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn read(bytes: &[u8], key: &str) -> Result<(Vec<Value>, Vec<String>), String> {
        let (documents, notes) = parse(bytes, &[key.to_owned()])?;
        Ok((documents.into_iter().map(|document| document.value).collect(), notes))
    }

    #[test]
    fn all_formats_give_the_same_documents() {
        let saka = [json!({ "id": 7, "name": "Saka" })];
        for text in [
            "id,name\n7,Saka\n",
            "\u{feff}Players\n\nid ; name;\n 7;Saka;\n;;\n",
            "[{\"id\": 7, \"name\": \"Saka\"}]",
            "{\"id\": 7, \"name\": \"Saka\"}\n",
            "{\"name\": \"Arsenal\", \"players\": [{\"id\": 7, \"name\": \"Saka\"}]}",
        ] {
            assert_eq!(read(text.as_bytes(), "id").unwrap(), (saka.to_vec(), vec![]), "{text}");
        }
        let (documents, notes) = read(b"name,id\nJos\xe9,7\n", "id").unwrap();
        assert_eq!((&documents[0]["name"], notes.len()), (&json!("José"), 1));
        let twice = "id,name\n7,Saka\n8,Ann\n7,Rice\n7,Kai\n";
        let note = "2 of 4 documents are replaced by a later one with the same key";
        assert_eq!(read(twice.as_bytes(), "id").unwrap().1, [note]);
        // The outer object has the key field, so it is the document.
        let one = br#"{"name": "Arsenal", "players": [{"name": "Saka"}]}"#;
        assert_eq!(read(one, "name").unwrap().0[0]["name"], "Arsenal");
    }

    #[test]
    fn quotation_marks_that_lose_no_rows_are_accepted() {
        let text = "id,note\n1,5\" TV\n2,\"a\n\"\"b\"\"\"\n3,\"Kit\" Marlow\n4,\"\"\n5,\"x\ny\"";
        let (documents, _) = read(text.as_bytes(), "id").unwrap();
        assert_eq!((documents.len(), &documents[1]["note"]), (5, &json!("a\n\"b\"")));
    }

    #[test]
    fn errors_give_the_position() {
        for (text, problem) in [
            ("", "the file is empty"),
            ("id,name\n7,Saka\n,Rice\n", "line 3 has no field \"id\", which is part of the key"),
            ("[{\"id\": 7}, {\"id\": [7]}]", "record 2 has an array as \"id\""),
            ("[{\"id\": 7}, {\"ID\": 7}]", "record 2 has no field \"id\""),
            ("{\"ID\": 7}", "the file contains an object, not an array of documents with id"),
            ("ID,name\n7,Saka\n", "no line has the columns id"),
            ("id,name,name\n7,Saka,Saka\n", "two columns are named \"name\""),
            ("id,name\n7,Saka,Arsenal\n", "line 2: \"Arsenal\" is in a column without a name"),
            ("id,name\n7\n", "line 2: the row has 1 cells instead of 2"),
            ("id,name\n\"7,Saka\n41,Rice\n", "line 2: unclosed quotation mark"),
            ("id,note\n1,fit\n2,\"out\n3,fit\n", "line 3: unclosed quotation mark"),
            ("id;note\r\n1;\"out \"\"\r\n2;fit", "line 2: unclosed quotation mark"),
            ("id,note\n1,\"out\n2,fit\n3,\"fit\"\n", "line 2: unclosed quotation mark"),
            ("id,note\n1,\"a\nb\"\n2,\"cut of", "line 4: unclosed quotation mark"),
            ("id,\"note\n1,fit\n", "line 1: unclosed quotation mark"),
            ("id,name\r\n1,a\r\n2\r\n", "line 3: the row has 1 cells instead of 2"),
            ("id,name\r1,a\r2\r", "line 3: the row has 1 cells instead of 2"),
            (
                "Players\n\n\nid,name\n\n1,\"a\r\nb\"\n\r\n2\n",
                "line 9: the row has 1 cells instead of 2",
            ),
        ] {
            let found = read(text.as_bytes(), "id").unwrap_err();
            assert!(found.contains(problem), "{text}: {found}");
        }
    }
}
