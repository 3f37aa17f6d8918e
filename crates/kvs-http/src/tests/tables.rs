//! `/v1/tables`.

use super::*;

#[tokio::test]
async fn long_integers_are_listed_and_queried_exactly() {
    let (_directory, at) = node().await;
    expect(&at, ("put", "/v1/tables/t", "", r#"{"unique":[["gold"]]}"#), 204, "").await;
    let long = |last: u32| format!("10000000000000000000{last}");
    for (key, gold) in (1..).zip([long(3), long(2), long(1), format!("\"{}\"", long(2))]) {
        let record = format!(r#"{{"gold":{gold}}}"#);
        expect(&at, ("put", &format!("/v1/tables/t/records/{key}"), "", &record), 201, "").await;
        expect(&at, ("get", "/v1/tables/t/records", "", ""), 200, &record).await;
    }
    let (two, three) = (long(2), long(3));
    for (query, expected, is_warned) in [
        (format!("equal={two}"), json!([2, 4]), false),
        (format!("equal=%22{two}%22"), json!([4]), false),
        (format!("from={two}"), json!([2, 1, 4]), true),
        (format!("from={three}"), json!([1]), false),
        (format!("from=5&to={two}"), json!([3, 2]), false),
        ("equal=1e20".to_owned(), json!([]), false),
    ] {
        assert_eq!(keys(&at, &format!("by=gold&{query}")).await, expected, "{query}");
        let (_, page) =
            ask_json(&at, "get", &format!("/v1/tables/t/records?by=gold&{query}"), "").await;
        assert_eq!(page["warning"].is_string(), is_warned, "{query}");
    }
}

#[tokio::test]
async fn converting_a_record_keeps_its_long_integers() {
    let (_directory, at) = node().await;
    let columns = r#"{"columns":{"code":"string","gold":"integer","id":"integer"}}"#;
    expect(&at, ("put", "/v1/tables/t", "", columns), 204, "").await;
    let with_long = |text: &str| text.replace('#', "100000000000000000001");
    let record = with_long(r##"{"code":#,"gold":#,"id":"7","more":[#,"#"]}"##);
    expect(&at, ("put", "/v1/tables/t/records/7", "", &record), 201, "").await;
    let stored = with_long(r##"{"code":"#","gold":#,"id":7,"more":[#,"#"]}"##);
    expect(&at, ("get", "/v1/tables/t/records/7", "", ""), 200, &stored).await;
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
    assert_eq!(keys(&at, "limit=9").await, json!([7, 9]));
    assert_eq!(keys(&at, "from=1&to=8").await, json!([7]));
    assert_eq!(keys(&at, "equal=%229%22").await, json!([9]));
}

#[tokio::test]
async fn an_untyped_table_indexes_lists_of_any_length() {
    let (_directory, at) = node().await;
    expect(&at, ("put", "/v1/tables/t", "", r#"{"indexes":[["teams.id"]]}"#), 204, "").await;
    for (key, teams) in [(1, 3), (2, 300), (3, 2)] {
        let teams: Vec<_> = (0..teams).map(|id| json!({ "id": id })).collect();
        let (url, body) = (format!("/v1/tables/t/records/{key}"), json!({ "teams": teams }));
        assert_eq!(
            ask_json(&at, "put", &url, &body.to_string()).await,
            (201, json!({ "added": true }))
        );
    }
    assert_eq!(keys(&at, "by=teams.id&equal=2").await, json!([1, 2]));
}
