//! `/v1/tables`.

use super::*;

#[tokio::test]
async fn long_integers_are_listed_exactly_and_get_a_warning_in_queries() {
    let (_directory, at) = node().await;
    expect(&at, ("put", "/v1/tables/t", "", r#"{"indexes":[["gold"]]}"#), 204, "").await;
    let long = |last: u32| format!("10000000000000000000{last}");
    for (key, gold) in (1..).zip([long(1), long(2), long(3), format!("\"{}\"", long(2))]) {
        let record = format!(r#"{{"gold":{gold}}}"#);
        expect(&at, ("put", &format!("/v1/tables/t/records/{key}"), "", &record), 201, "").await;
        expect(&at, ("get", "/v1/tables/t/records", "", ""), 200, &record).await;
    }
    let two = long(2);
    for (query, count, is_warned) in [
        (format!("equal={two}"), 1, true),
        (format!("from={two}"), 1, true),
        (format!("equal=%22{two}%22"), 1, false),
        (format!("equal={two}e0"), 3, false),
    ] {
        let url = format!("/v1/tables/t/records?by=gold&{query}");
        let (_, page) = ask_json(&at, "get", &url, "").await;
        let found = (page["records"].as_array().unwrap().len(), page["warning"].is_string());
        assert_eq!(found, (count, is_warned), "{query}");
    }
}

#[tokio::test]
async fn a_range_that_is_compared_as_strings_gets_a_warning() {
    let (_directory, at) = node().await;
    let declaration = json!({
        "indexes": [["month"], ["day"], ["zip"], ["typed"], ["goals"]],
        "columns": { "zip": "string", "typed": "date" },
    });
    assert_eq!(ask(&at, "put", "/v1/tables/t", "", &declaration.to_string()).await.0, 204);
    let record =
        r#"{"month":"02/2006","day":"2006-02-01","zip":"10001","typed":"02/2006","goals":2006}"#;
    assert_eq!(ask(&at, "put", "/v1/tables/t/records/14.08.2021", "", record).await.0, 201);
    for (query, is_warned) in [
        ("by=month&from=01/2006&to=12/2006", true),
        ("by=month&from=2006-01&to=2006-12", true),
        ("by=month&from=2006", true),
        ("by=zip&to=9999", true),
        ("from=2021-08-01", true),
        ("by=month&equal=02/2006", false),
        ("by=day&from=2006-01-01", false),
        ("by=zip&from=a", false),
        ("by=typed&from=01/2006", false),
        ("by=goals&from=2000", false),
    ] {
        let (status, _, body) =
            ask(&at, "get", &format!("/v1/tables/t/records?{query}"), "", "").await;
        let has_warning = body.contains("the range is alphabetical");
        assert_eq!((status, has_warning), (200, is_warned), "{query}: {body}");
    }
}

/// Returns the keys that a query finds in the table `t`.
async fn keys(at: &Listening, query: &str) -> Value {
    let (status, page) = ask_json(at, "get", &format!("/v1/tables/t/records?{query}"), "").await;
    assert_eq!(status, 200, "{query}: {page}");
    page["records"].as_array().unwrap().iter().map(|row| row["key"].clone()).collect()
}

#[tokio::test]
async fn an_integer_key_can_be_written_as_a_string() {
    let (_directory, at) = node().await;
    let once = "Idempotency-Key: a\r\n";
    for (method, path, headers, body, status, part) in [
        ("put", "", "", r#"{"key":["id"],"unique":[["name"]]}"#, 204, ""),
        ("put", "", "", r#"{"columns":{"name":"string"}}"#, 204, ""),
        ("put", "/records/9", "", r#"{"name":"number"}"#, 201, ""),
        ("put", "/records/%229%22", "", r#"{"name":"text"}"#, 201, ""),
        ("put", "", "", r#"{"columns":{"id":"integer"}}"#, 204, ""),
        ("get", "/records/9", "", "", 200, "number"),
        ("get", "/records/%229%22", "", "", 200, "text"),
        ("delete", "/records/%229%22", once, "", 204, ""),
        ("delete", "/records/%229%22", once, "", 204, ""),
        ("get", "/records/%229%22", "", "", 200, "number"),
        ("put", "/records/%229%22", "", r#"{"name":"number"}"#, 200, ""),
        ("get", "/records/%2209%22", "", "", 404, ""),
        ("put", "/records/%227%22", "", "{}", 201, ""),
        ("put", "/records/7", "", r#"{"name":"new"}"#, 200, ""),
        ("get", "/records/%227%22", "", "", 200, "new"),
        ("put", "/records/%228%22", "", "{}", 201, ""),
        ("delete", "/records/8", "", "", 204, ""),
    ] {
        expect(&at, (method, &format!("/v1/tables/t{path}"), headers, body), status, part).await;
    }
    // A node of 0.1.2 finds a record only under the key that its creator wrote.
    assert_eq!(keys(&at, "limit=9").await, json!([9, "7"]));
    assert_eq!(keys(&at, "equal=7").await, json!(["7"]));
    assert_eq!(keys(&at, "equal=%229%22").await, json!([9]));
}

#[tokio::test]
async fn a_list_that_an_index_skips_gets_a_warning() {
    let (_directory, at) = node().await;
    for (name, columns, teams, is_warned) in [
        ("list", json!({}), json!([{ "id": 1 }]), true),
        ("long", json!({}), (0..300).map(|id| json!({ "id": id })).collect(), true),
        ("object", json!({}), json!({ "id": 1, "tags": [1] }), false),
        ("typed", json!({ "id": "integer" }), json!([{ "id": 1 }]), false),
    ] {
        let url = format!("/v1/tables/{name}");
        let declaration = json!({ "indexes": [["teams.id"]], "columns": columns }).to_string();
        expect(&at, ("put", &url, "", &declaration), 204, "").await;
        for (method, path, body, expected) in [
            ("put", "records/1", json!({ "teams": teams }).to_string(), 201),
            ("get", "records?by=teams.id&equal=2", String::new(), 200),
        ] {
            let (status, reply) = ask_json(&at, method, &format!("{url}/{path}"), &body).await;
            assert_eq!(
                (status, reply["warning"].is_string()),
                (expected, is_warned),
                "{name}: {reply}"
            );
        }
    }
}
