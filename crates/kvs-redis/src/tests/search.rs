//! The `SEARCH.*` commands.

use kvs::search::{Fields, SearchError};

use super::*;

#[tokio::test]
async fn documents_are_found_by_any_client() {
    let (_listening, mut raw) = start_connected(server(None)).await;
    let replies = raw
        .replies_to(
            "SEARCH.CREATE players TEXT name:english KEYWORD team INTEGER goals\r\n\
             SEARCH.PUT players 7 '{\"name\": \"Bukayo Saka\", \"team\": \"Arsenal\", \"goals\": 14}' \
             8 '{\"name\": \"Martin Odegaard\", \"team\": \"Arsenal\"}'\r\n\
             SEARCH.QUERY players \"saka~ OR goals:[20 TO *]\" HIGHLIGHT COUNT team\r\n\
             SEARCH.QUERY players * LIMIT 1 OFFSET 1 SORT goals DESC\r\n",
        )
        .await;
    let expected = [
        "+OK",
        ":2",
        "*6 $5 total :1 $4 hits *1 *8 $3 key $1 7 $8 document $55 \
         {\"name\": \"Bukayo Saka\", \"team\": \"Arsenal\", \"goals\": 14} $5 score $1 1 $10 highlights \
         *2 $4 name $18 Bukayo <b>Saka</b> $6 counts *2 $4 team *2 $7 Arsenal :1",
        "*4 $5 total :2 $4 hits *1 *6 $3 key $1 8 $8 document $46 \
         {\"name\": \"Martin Odegaard\", \"team\": \"Arsenal\"} $5 score $1 0",
        "",
    ];
    assert_eq!(replies.replace("\r\n", " "), expected.join(" "));

    let replies = raw
        .replies_to(
            "SEARCH.LIST\r\nSEARCH.INFO players\r\nSEARCH.DELETE players 8 9\r\n\
             SEARCH.VERIFY players\r\nSEARCH.DROP players\r\nSEARCH.DROP players\r\nSEARCH.LIST\r\n",
        )
        .await;
    let replies = replies.replace("\r\n", " ");
    let info = "*1 $7 players *6 $9 documents :2 $6 fields $52 \
                goals: integer, name: text in english, team: keyword $7 skipped :0 +OK *8 $9 documents :1 $5 files ";
    assert!(replies.starts_with(info) && replies.ends_with("$6 mended :0 :1 :0 *0 "), "{replies}");
}

#[tokio::test]
async fn invalid_requests_are_rejected() {
    let (_listening, mut raw) = start_connected(server(None)).await;
    raw.assert_reply("SEARCH.CREATE notes TEXT text\r\n", "+OK\r\n").await;
    for (request, reply) in [
        (
            "SEARCH.CREATE notes KEYWORD text",
            "-ERR the index already exists with different fields: text: text",
        ),
        (
            "SEARCH.CREATE others TEXT text:klingon",
            "-ERR unknown language \"klingon\"; supported languages: arabic",
        ),
        ("SEARCH.CREATE others", "-ERR invalid field \"\": an index must have 1 to 256 fields"),
        ("SEARCH.PUT none 1 {}", "-ERR no such index"),
        ("SEARCH.PUT notes 1 {", "-ERR { is not valid JSON"),
        (
            "SEARCH.PUT notes 1 [1]",
            "-ERR the document \"1\" can't be indexed: it is not a JSON object",
        ),
        ("SEARCH.PUT notes 1 {} 2", "-ERR syntax error"),
        (
            "SEARCH.QUERY notes 'a AND'",
            "-ERR invalid query at character 3: there is nothing after AND",
        ),
        (
            "SEARCH.QUERY notes a SORT text",
            "-ERR invalid field \"text\": the index has no field that can be sorted by",
        ),
        ("SEARCH.QUERY notes a LIMIT 10001", "-ERR 10001 exceeds the limit of 10000"),
        ("SEARCH.EXEC notes x", "-ERR"),
    ] {
        let replies = raw.replies_to(&format!("{request}\r\n")).await;
        assert!(replies.starts_with(reply), "{request}: {replies}");
    }
}

#[tokio::test]
async fn applications_have_the_same_handles_over_the_port() {
    let directory = tempfile::tempdir().unwrap();
    let kvs = node_in(directory.path()).await;
    let listening = start(entity_server(kvs.clone())).await;
    let remote = typed_client(&listening).await;
    let fields = Fields::new().text("name").integer("goals");
    let players = remote.index::<Value>("players", &fields).await.unwrap();
    let saka = json!({ "name": "Bukayo Saka", "goals": 14 });
    players.put([("7", &saka)]).await.unwrap();
    let found = players.search("saka").highlight().await.unwrap();
    assert_eq!((found.total, &found.hits[0].record), (1, &saka));
    assert_eq!(found.hits[0].highlights["name"].marked("*", "*"), "Bukayo *Saka*");
    assert_eq!(players.verify().await.unwrap().documents, 1);
    assert_eq!(remote.indexes().await.unwrap(), ["players"]);

    // Errors have the same types as in an embedded store.
    let error = players.put([("8", &json!({ "goals": "many" }))]).await.unwrap_err();
    assert!(matches!(&error, SearchError::Document { key, .. } if key == "8"), "{error}");
    let error = players.search("saka AND").await.unwrap_err();
    assert!(matches!(error, SearchError::Query { at: 6, .. }), "{error}");

    let next = players.replacement(&fields).await.unwrap();
    next.put([("9", &saka)]).await.unwrap().publish().await.unwrap();
    // The replacement is visible immediately, through either handle.
    assert_eq!(players.search("saka").await.unwrap().hits[0].key, "9");
    let here = kvs.existing_index::<Value>("players").await.unwrap();
    assert_eq!(here.search("saka").await.unwrap().hits[0].key, "9");
    assert!(remote.remove_index("players").await.unwrap());
    kvs.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fresh_text_search_sees_the_last_write_to_a_table() {
    let directory = tempfile::tempdir().unwrap();
    let kvs = node_in(directory.path()).await;
    let listening = start(entity_server(kvs.clone())).await;
    let remote = typed_client(&listening).await;
    let table = remote.table::<u8, Value>("players", &kvs::Indexes::new()).await.unwrap();
    let fields = Fields::new().text("name").integer("goals");
    let index = remote.index_of_table::<Value>("players", &fields, "players").await.unwrap();
    table.put(&1, &json!({ "name": "Kit O'Neill", "goals": 3 })).await.unwrap();
    assert_eq!(index.search_text("oneil").fresh().await.unwrap().total, 1);

    table.put(&2, &json!({ "name": "Ida O'Neill", "goals": 9 })).await.unwrap();
    let request =
        "SEARCH.QUERY players oneill: TEXT WEIGHT name 2 TIEBREAK goals FRESH LIMIT 1\r\n";
    let replies = Raw::connect(&listening).await.replies_to(request).await.replace("\r\n", " ");
    assert!(replies.starts_with("*4 $5 total :2 $4 hits *1 *6 $3 key $1 2 "), "{replies}");
    kvs.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn ft_commands_see_acknowledged_writes_and_count_skipped_hashes() {
    let directory = tempfile::tempdir().unwrap();
    let kvs = node_in(directory.path()).await;
    let listening = start(entity_server(kvs.clone())).await;
    let run = async |request: &str| {
        let request = format!("{request}\r\n");
        Raw::connect(&listening).await.replies_to(&request).await.replace("\r\n", " ")
    };
    run("FT.CREATE squad PREFIX 1 p: SCHEMA goals NUMERIC").await;
    for (write, found, skipped) in [
        ("HSET p:1 goals 1", "*2 :1 $3 p:1 ", 0),
        ("HSET p:2 goals many", "*2 :1 $3 p:1 ", 1),
        ("HSET p:1 goals none", "*1 :0 ", 2),
        ("HSET p:2 goals 2", "*2 :1 $3 p:2 ", 1),
        ("DEL p:1 p:2", "*1 :0 ", 0),
    ] {
        run(write).await;
        let hits = run("FT.SEARCH squad * NOCONTENT").await;
        assert!(hits.starts_with(found), "{write}: {hits}");
        let info = run("FT.INFO squad").await;
        assert!(info.contains(&format!("hash_indexing_failures :{skipped} ")), "{write}: {info}");
    }
    kvs.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lagging_search_returns_no_deleted_record() {
    let directory = tempfile::tempdir().unwrap();
    let kvs = node_in(directory.path()).await;
    let table = kvs.table::<Value, Value>("players", &kvs::Indexes::new()).await.unwrap();
    let keys = [json!(7), json!("7"), json!("ann"), json!(["a", 1])];
    for key in &keys {
        table.put(key, &json!({ "name": "Saka" })).await.unwrap();
    }
    let fields = Fields::new().text("name");
    let index = kvs.index_of_table::<Value>("players", &fields, "players").await.unwrap();
    for (key, left) in keys.iter().zip([3, 2, 1, 0]) {
        table.delete(key).await.unwrap();
        let found = index.search("saka").await.unwrap();
        assert_eq!((found.total, found.hits.len() as u64), (left, left));
    }
    kvs.shutdown().await;
}
