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
