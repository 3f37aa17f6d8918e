//! Files of records: JSON, JSON Lines or CSV, as editors, spreadsheets and public sources write them.
//!
//! - [`formats`]: a text to records, of whichever kind is sought. [`column_types`]: which cells of a table are numbers.
//!   [`quotes`]: unclosed quotation marks.
//! - Here: the documents of `kvs table put` and `kvs index put`, each with its key.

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

pub(crate) use column_types::is_nothing;
pub(crate) use formats::{Found, Place, Record, Sought, kind, records};

/// Largest file of documents, in bytes: all of it is read before the first document is stored.
const FILE_BYTES_MAX: u64 = 1 << 30;

/// The documents of a file.
#[derive(Debug)]
pub(crate) struct Documents {
    file: String,
    pub(crate) all: Vec<Document>,
    /// What the file left open, and how it was taken.
    pub(crate) notes: Vec<String>,
}

/// A document, where it is in its file, and the values of the fields that make its key.
#[derive(Debug)]
pub(crate) struct Document {
    pub(crate) place: Place,
    pub(crate) key: Vec<Value>,
    pub(crate) value: Value,
}

impl Documents {
    /// Reads the file `path`, of whose documents these fields make the key.
    ///
    /// # Errors
    /// A file that can't be read, or of which a document has no such key.
    pub(crate) fn read(path: &Path, key: &[String]) -> Result<Self> {
        let file = path.display().to_string();
        let bytes = input::bytes(path, FILE_BYTES_MAX)?;
        match of_bytes(&bytes, key) {
            Ok((all, notes)) => Ok(Self { file, all, notes }),
            Err(problem) => Err(Failure::Refused(format!("{file}: {problem}"))),
        }
    }

    /// The failure of a file of which this document is wrong.
    pub(crate) fn refused(&self, document: &Document, problem: &str) -> Failure {
        Failure::Refused(format!("{}: {}: {problem}", self.file, document.place))
    }
}

fn of_bytes(bytes: &[u8], key: &[String]) -> Result<(Vec<Document>, Vec<String>), String> {
    let (text, note) = encoding::decode(bytes)?;
    let Found { mut records, delimiter, .. } = records(&text, &Keyed(key))?;
    let mut notes: Vec<_> = note.into_iter().collect();
    if let Some(delimiter) = delimiter {
        notes.extend(column_types::read(&mut records, delimiter));
    }
    let document = |Record { place, fields }: Record| {
        let key = key.iter().map(|name| part(&fields, name)).collect::<Result<_, _>>();
        let key = key.map_err(|problem| format!("{place} {problem}"))?;
        Ok(Document { place, key, value: Value::Object(fields) })
    };
    let all = records.into_iter().map(document).collect::<Result<Vec<_>, String>>()?;
    let count = all.len();
    let kept = all.iter().map(|document| &document.key).collect::<HashSet<_>>().len();
    if kept < count {
        let replaced = count - kept;
        notes.push(format!(
            "documents with the key of a later one, which takes their place: {replaced} of {count}"
        ));
    }
    Ok((all, notes))
}

/// The value of a field that is a part of the key.
fn part(fields: &Map<String, Value>, name: &str) -> Result<Value, String> {
    match fields.get(name) {
        Some(value @ (Value::String(_) | Value::Number(_) | Value::Bool(_))) => Ok(value.clone()),
        None | Some(Value::Null) => Err(format!("has no field {name:?}, which its key needs")),
        Some(value) => Err(format!("has {} as {name:?}, which can't be in a key", kind(value))),
    }
}

/// Documents with these fields.
struct Keyed<'a>(&'a [String]);

impl Sought for Keyed<'_> {
    fn what(&self) -> String {
        format!("documents with {}", self.columns())
    }

    fn columns(&self) -> String {
        self.0.join(", ")
    }

    fn has(&self, names: &[&str]) -> bool {
        self.0.iter().all(|name| names.contains(&name.as_str()))
    }

    /// Refuses a row with more or fewer cells than the header has.
    fn check(&self, columns: &StringRecord, row: &StringRecord, _: u8) -> Result<(), String> {
        let unnamed = row.iter().enumerate().find(|(at, cell)| {
            !cell.is_empty() && columns.get(*at).is_none_or(|name| name.trim().is_empty())
        });
        match unnamed {
            Some((_, cell)) => Err(format!("{cell:?} is in a column without a name")),
            None if row.len() < columns.len() => {
                Err(format!("it has {} cells, not {}", row.len(), columns.len()))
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
        let (documents, notes) = of_bytes(bytes, &[key.to_owned()])?;
        Ok((documents.into_iter().map(|document| document.value).collect(), notes))
    }

    #[test]
    fn files_are_documents_whatever_their_shape() {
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
        let note = "documents with the key of a later one, which takes their place: 2 of 4";
        assert_eq!(read(twice.as_bytes(), "id").unwrap().1, [note]);
        // It has the key itself.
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
    fn what_is_wrong_is_told_with_its_place_and_without_the_document() {
        for (text, problem) in [
            ("", "it is empty"),
            ("id,name\n7,Saka\n,Rice\n", "line 3 has no field \"id\", which its key needs"),
            ("[{\"id\": 7}, {\"id\": [7]}]", "record 2 has an array as \"id\""),
            ("[{\"id\": 7}, {\"ID\": 7}]", "record 2 has no field \"id\""),
            ("{\"ID\": 7}", "it is an object, not an array of documents with id"),
            ("ID,name\n7,Saka\n", "no line has the columns id"),
            ("id,name,name\n7,Saka,Saka\n", "two columns are called \"name\""),
            ("id,name\n7,Saka,Arsenal\n", "line 2: \"Arsenal\" is in a column without a name"),
            ("id,name\n7\n", "line 2: it has 1 cells, not 2"),
            ("id,name\n\"7,Saka\n41,Rice\n", "line 2: a quotation mark isn't closed"),
            ("id,note\n1,fit\n2,\"out\n3,fit\n", "line 3: a quotation mark isn't closed"),
            ("id;note\r\n1;\"out \"\"\r\n2;fit", "line 2: a quotation mark isn't closed"),
            ("id,note\n1,\"out\n2,fit\n3,\"fit\"\n", "line 2: a quotation mark isn't closed"),
            ("id,note\n1,\"a\nb\"\n2,\"cut of", "line 4: a quotation mark isn't closed"),
            ("id,\"note\n1,fit\n", "line 1: a quotation mark isn't closed"),
            ("id,name\r\n1,a\r\n2\r\n", "line 3: it has 1 cells, not 2"),
            ("id,name\r1,a\r2\r", "line 3: it has 1 cells, not 2"),
            ("Players\n\n\nid,name\n\n1,\"a\r\nb\"\n\r\n2\n", "line 9: it has 1 cells, not 2"),
        ] {
            let found = read(text.as_bytes(), "id").unwrap_err();
            assert!(found.contains(problem), "{text}: {found}");
        }
    }
}
