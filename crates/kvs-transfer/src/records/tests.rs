use std::io::{Cursor, Write};

use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::json;

use super::*;

/// Returns the records and the notes of a file.
fn read_at(bytes: &[u8], key: &[&str], path: Option<&str>) -> Result<(Value, Vec<String>), String> {
    let source = Source::spool("f", bytes).map_err(|failure| failure.to_string())?;
    let spec = Keyed::new(key.iter().copied()).at(path.map(str::to_owned));
    let file = spec.open(source)?;
    let records = file.records().map(|record| record.map(|record| Value::Object(record.fields)));
    Ok((records.collect::<Result<_, _>>()?, file.notes))
}

fn read(text: &str) -> Result<(Value, Vec<String>), String> {
    read_at(text.as_bytes(), &["id"], None)
}

#[test]
fn all_formats_give_the_same_records() {
    let saka = json!([{ "id": "7", "name": "Saka" }]);
    let record = r#"{"id": "7", "name": "Saka"}"#;
    for text in [
        "id,name\n7,Saka\n".to_owned(),
        "\u{feff}Players\r\rid ; name\r7;Saka;\r;;\r".to_owned(),
        "```csv\nid|name\n7|Saka\nid|name\n```\n".to_owned(),
        format!("[{record}]"),
        format!("{record}\n"),
        format!(r#"{{"name": "Arsenal \"}}", "players": [{record}]}}"#),
        format!(r#"{{"errors": [], "results": 1, "response": [{record}], "more": null}}"#),
        format!(r#"{{"data": {{"rounds": [{{"n": 1}}, {{"players": [{record}]}}]}}}}"#),
        format!(r#"{{"key": "7", "record": {record}}}"#),
    ] {
        assert_eq!(read(&text).unwrap().0, saka, "{text}");
    }
    let utf_16: Vec<_> =
        "\u{feff}id\tname\r\n7\tSaka".encode_utf16().flat_map(u16::to_le_bytes).collect();
    assert_eq!(read_at(&utf_16, &["id"], None).unwrap(), (saka.clone(), vec![]));
    assert_eq!(read_at(b"sep=;\nid;name\n7;Saka\n", &[], None).unwrap().0, saka);
    let (records, notes) = read_at(b"name,id\nJos\xe9,7\n", &["id"], None).unwrap();
    assert_eq!((&records[0]["name"], notes.len()), (&json!("José"), 1));
}

#[test]
fn irregular_tables_are_accepted() {
    for (text, expected) in [
        ("id,a,b\n1,x\n", json!({ "id": "1", "a": "x" })),
        ("Id\nID,a\n1,x\n", json!({ "ID": "1", "a": "x" })),
        ("{\"a\": [], \"b\": [{\"ID\": 1}]}", json!({ "ID": 1 })),
        ("[{\"id\": NaN, \"a\": -Infinity}]", json!({ "id": null, "a": "-Infinity" })),
        (",id\n0,1\n", json!({ "column1": "0", "id": "1" })),
        ("\"id\",\"a\"\n\"1\",7,8\n", json!({ "column1": "1", "id": "7", "a": "8" })),
        ("id,a,a,a_2\n1,x,y,z\n", json!({ "id": "1", "a": "x", "a_3": "y", "a_2": "z" })),
        ("id\ta\n1\t\"Kit\" is back\n", json!({ "id": "1", "a": "\"Kit\" is back" })),
        ("id\ta\n1\t\"out\n2\tfit\n", json!({ "id": "1", "a": "\"out" })),
        ("id\ta\n1\t\"x\ty\"\n", json!({ "id": "1", "a": "x\ty" })),
        ("id,a\n1,\"a\n\"\"b\"\"\"\n2,5\" TV\n3,\"Kit\" M", json!({ "id": "1", "a": "a\n\"b\"" })),
    ] {
        assert_eq!(read(text).unwrap().0[0], expected, "{text}");
    }
}

#[test]
fn a_wrapper_with_the_key_is_one_record_unless_a_path_is_given() {
    let text = r#"{"id": 77, "players": [{"id": 1}, {"id": 2}]}"#;
    let (records, notes) = read(text).unwrap();
    assert!(records[0]["id"] == 77 && notes[0].contains("players"), "{notes:?}");
    let at = |path| read_at(text.as_bytes(), &["id"], Some(path));
    assert_eq!(at("players").unwrap().0, json!([{ "id": 1 }, { "id": 2 }]));
    assert_eq!(at("teams").unwrap_err(), "the file has no records in \"teams\"");
    let nested = br#"{"a": [1], "b": [{"player": {"id": 1}}]}"#;
    assert_eq!(read_at(nested, &["player.id"], None).unwrap().0[0]["player"]["id"], 1);
}

#[test]
fn errors_give_the_position() {
    for (text, problem) in [
        ("", "the file is empty"),
        ("{\"no\": 7}", "not an array of documents with id; its fields are no"),
        ("no,name\n7,Saka\n", "no line has the columns id; the first line is \"no,name\""),
        (r#"{"a": [{"id": 1}], "b": [{"id": 2}]}"#, "records in a, b; choose one with --records"),
        ("[{\"id\": 1}\n{\"id\": 2}]", "invalid JSON: expected `,` at line 2"),
        ("[{\"id\": 1},\n]", "invalid JSON: expected value at line 2"),
        ("[{\"id\": 1}", "invalid JSON: the file ends early at line 1"),
        ("{\"id\": 1}\n{\"id\":\n x}", "invalid JSON: expected value at line 3"),
        ("id,name\n7,Saka,Arsenal\n", "line 2: \"Arsenal\" is beyond the header's 2 columns"),
        ("id,name\n\"7,Saka\n41,Rice\n", "line 2: unclosed quotation mark"),
        ("id;note\r\n1;\"out \"\"\r\n2;fit", "line 2: unclosed quotation mark"),
        ("id,note\n1,\"out\n2,fit\n3,\"fit\"\n", "line 2: unclosed quotation mark"),
        ("id,note\n1,\"a\nb\"\n2,\"cut of", "line 4: unclosed quotation mark"),
        ("id,\"note\n1,fit\n", "line 1: unclosed quotation mark"),
        ("id,name\r\n1,a\r\n2,b,c\r\n", "line 3: \"c\""),
        ("id,name\r1,a\r2,b,c\r", "line 3: \"c\""),
        ("Players\n\n\nid,name\n\n1,\"a\r\nb\"\n\r\n2,b,c\n", "line 9: \"c\""),
    ] {
        let found = read(text).unwrap_err();
        assert!(found.contains(problem), "{text}: {found}");
    }
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

#[test]
fn gzip_is_read_completely_or_refused() {
    let read = |bytes: &[u8]| read_at(bytes, &["id"], None);
    let file = gzip(b"id,name\n7,Jos\xe9\n");
    let (records, _) = read(&[file.clone(), gzip(b"8,Ann\n")].concat()).unwrap();
    assert_eq!(records, json!([{ "id": "7", "name": "José" }, { "id": "8", "name": "Ann" }]));
    for length in 2..file.len() {
        assert!(read(&file[..length]).unwrap_err().contains("truncated or damaged"), "{length}");
    }
    let tar = gzip(&[&[0; 257][..], b"ustar  \0"].concat());
    assert!(read(&tar).unwrap_err().contains("tar archive"));
}

#[test]
fn decompression_stops_at_its_limit() {
    let open =
        |bytes_max| Source::open_within("f", Cursor::new(gzip(&[b'a'; 100])), bytes_max, None);
    assert!(open(100).is_ok());
    assert!(open(99).is_err_and(|error| error.to_string().contains("decompresses to more")));
}

proptest::proptest! {
    #[test]
    fn any_text_is_read_or_refused(text in r#"([\[\]{}",:\n\t\\ 1n]|"id"){0,24}"#) {
        if let Ok((records, _)) = read(&text) {
            proptest::prop_assert!(records.as_array().unwrap().iter().all(Value::is_object));
        }
    }
}
