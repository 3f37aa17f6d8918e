//! The `FILE.*` commands.

use redis::{Value, cmd};

use super::*;

#[tokio::test]
async fn files_are_stored_and_read_in_parts() {
    let listening = start(server(None)).await;
    let mut redis = resp2(listening.address()).await;
    let mut ask = async |words: &[&str]| {
        let mut command = cmd(words[0]);
        for word in &words[1..] {
            command.arg(word);
        }
        command.query_async::<Value>(&mut redis).await
    };
    let text = |text: &str| Value::BulkString(text.into());
    for (request, expected) in [
        (&["FILE.GET", "photos", "cat"][..], Value::Nil),
        (&["FILE.PUT", "photos", "cat", "all of "], Value::Int(7)),
        (&["FILE.APPEND", "photos", "cat", "the cat"], Value::Int(14)),
        (&["FILE.GET", "photos", "cat"], text("all of the cat")),
        (&["FILE.GET", "photos", "cat", "FROM", "7", "LIMIT", "3"], text("the")),
        (&["FILE.GET", "photos", "cat", "FROM", "99"], text("")),
        (&["FILE.COPY", "photos", "cat", "copy"], Value::Int(14)),
        (
            &["FILE.LIST", "photos", "PREFIX", "co"],
            Value::Array(vec![Value::Array(vec![text("copy"), Value::Int(14)])]),
        ),
        (&["FILE.DEL", "photos", "copy"], Value::Int(1)),
        (&["FILE.DEL", "photos", "copy"], Value::Int(0)),
        (&["FILE.STAT", "photos", "copy"], Value::Nil),
    ] {
        assert_eq!(ask(request).await.unwrap(), expected, "{request:?}");
    }
    for (request, expected) in [
        (&["FILE.APPEND", "photos", "none", "x"][..], "there is no file"),
        (&["FILE.COPY", "photos", "none", "x"], "there is no file"),
        (&["FILE.GET", "photos", "cat", "FROM", "x"], "not an integer"),
        (&["FILE.PUT", "photos", "", "x"], "invalid file name"),
    ] {
        let error = ask(request).await.unwrap_err().to_string();
        assert!(error.contains(expected), "{request:?}: {error}");
    }
}

#[cfg(feature = "search")]
#[tokio::test]
async fn the_files_of_an_index_are_read_only() {
    let listening = start(server(None)).await;
    let mut redis = resp2(listening.address()).await;
    let mut ask = async |request: &str| {
        let words: Vec<_> = request.split(' ').collect();
        cmd(words[0]).arg(&words[1..]).query_async::<Value>(&mut redis).await
    };
    ask("FT.CREATE i SCHEMA t TEXT").await.unwrap();
    for request in [
        "FILE.DEL search/i list",
        "FILE.PUT search/i list x",
        "FILE.PUT search/i other x",
        "FILE.APPEND search/i list x",
        "FILE.COPY search/i list copy",
        // This would look like a corrupt index.
        "FILE.PUT search/new list x",
    ] {
        let error = ask(request).await.unwrap_err().to_string();
        assert!(error.contains("is reserved for the search index"), "{request}: {error}");
    }
    for request in ["DEL search/i", "SET search/i x", "RENAME search/i other"] {
        assert!(ask(request).await.is_err(), "{request}");
    }
    assert_ne!(ask("FILE.STAT search/i list").await.unwrap(), Value::Nil);
    // A directory that holds no index is an ordinary one.
    assert_eq!(ask("FILE.PUT search/results today x").await.unwrap(), Value::Int(1));
    assert_eq!(ask("FILE.DEL search/results today").await.unwrap(), Value::Int(1));
    ask("FLUSHALL").await.unwrap();
    assert_eq!(ask("FILE.STAT search/i list").await.unwrap(), Value::Nil);
}
