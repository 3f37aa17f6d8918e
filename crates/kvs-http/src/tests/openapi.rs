//! The OpenAPI document. [`api`](super::api) compares it with the response to each example.

use std::collections::BTreeSet;

use super::schema::{assert_documented, items, resolve, validate};
use super::*;
use crate::openapi::document;
use crate::route_table::routes;

/// Calls `visit` with each object in `value`.
fn walk(value: &Value, visit: &mut impl FnMut(&Value)) {
    if let Some(members) = value.as_object() {
        visit(value);
        members.values().for_each(|member| walk(member, visit));
    }
    items(value).for_each(|item| walk(item, visit));
}

#[test]
fn names_are_unique_and_references_resolve() {
    let routes = routes();
    let document = document(&routes);
    let mut ids = BTreeSet::new();
    for route in &routes {
        let (id, operation) = (route.id, &route.operation);
        assert!(ids.insert(id), "two routes have the ID {id}");
        assert!(id.chars().all(|it| it.is_ascii_lowercase() || it == '_'), "{id}");
        assert_eq!(route.path.matches('{').count(), operation.path.len(), "{id}");
        for (name, schema) in &operation.schemas {
            let published = &document["components"]["schemas"][name];
            assert_eq!(json!(schema), *published, "two types have the name {name}");
        }
    }
    walk(&document, &mut |object| {
        assert!(resolve(&document, object).is_object(), "{object} has no target");
        assert!(object["prefixItems"].is_null(), "client generators can't read a tuple: {object}");
    });
}

#[test]
fn examples_match_their_schemas() {
    let document = document(&routes());
    walk(&document["paths"], &mut |object| {
        if let Some(example) = object.get("example") {
            assert_eq!(validate(&document, &object["schema"], example), Ok(()), "{object}");
        }
    });
}

#[test]
fn board_scores_can_be_64_bit_integers() {
    let document = document(&routes());
    for name in ["ScoreColumn", "JsonScore"] {
        let schema = &document["components"]["schemas"][name];
        assert_eq!(schema["anyOf"][0]["format"], "int64", "{name}");
        for score in [json!(i64::MAX), json!(0.5), json!("7")] {
            assert_eq!(validate(&document, schema, &score), Ok(()), "{name}");
        }
        assert!(validate(&document, schema, &json!(true)).is_err(), "{name}");
    }
}

/// The responses that the examples of the routes don't produce.
#[tokio::test]
async fn rare_responses_are_documented() {
    let (kvs, document) = (Kvs::memory(), document(&routes()));
    kvs.feed::<(u8, u8)>("typed").add(&(3, 0)).await.unwrap();
    kvs.register("typed/r").set(&vec![1_u32, 300]).await.unwrap();
    kvs.zset::<Vec<u8>>("z").add(vec![0xFF], f64::INFINITY).await.unwrap();
    kvs.set::<Vec<u8>>("s").add(vec![0xFF]).await.unwrap();
    let at = serve(app(&kvs), None);
    let rules = r#"{"columns":[{"name":"points","type":"i64"}],"periods":["all","year"],"start":"aug","cohort":2}"#;
    let submit = r#"{"mode":"set","score":7,"data":[255]}"#;
    let many = r#"{"mode":"set","entries":[{"board":"none","member":"ann","score":7}]}"#;
    let cohort = "/v1/boards/{board}/members/{member}/cohort";
    let (file, member) = ("/v1/files/{directory}/{file}", "/v1/boards/{board}/members/{member}");
    for (method, path, url, header, body, status) in [
        ("post", "/v1/feeds/{feed}", "/v1/feeds/f?key=k", "", "one", 201),
        ("post", "/v1/feeds/{feed}", "/v1/feeds/f?key=k", "", "one", 200),
        ("post", "/v1/feeds/{feed}", "/v1/feeds/f?if_head=9", "", "two", 409),
        ("put", "/v1/feeds/{feed}/keys/{key}", "/v1/feeds/f/keys/k", "", "two", 200),
        ("get", "/v1/feeds/{feed}/entries", "/v1/feeds/typed/entries", "", "", 200),
        ("get", "/v1/merge", "/v1/merge?feed=f&feed=typed", "", "", 200),
        ("get", "/v1/timelines/{timeline}/unread", "/v1/timelines/t/unread", "", "", 200),
        ("get", "/v1/registers/{register}", "/v1/registers/typed%2Fr", "", "", 200),
        ("get", "/v1/zsets/{zset}", "/v1/zsets/z", "", "", 200),
        ("get", "/v1/zsets/{zset}", "/v1/zsets/s", "", "", 409),
        ("get", "/v1/sets/{set}", "/v1/sets/s", "", "", 200),
        ("get", "/v1/export/{name}", "/v1/export/f", "", "", 200),
        ("put", "/v1/boards/{board}", "/v1/boards/b", "", rules, 201),
        ("put", "/v1/boards/{board}", "/v1/boards/b", "", rules, 200),
        ("post", member, "/v1/boards/b/members/ann", "", submit, 200),
        ("get", member, "/v1/boards/b/members/ann?strings", "", "", 200),
        ("get", "/v1/boards/{board}", "/v1/boards/b", "", "", 200),
        ("get", cohort, "/v1/boards/b/members/nobody/cohort", "", "", 200),
        ("post", "/v1/submit-many", "/v1/submit-many", "", many, 200),
        ("put", file, "/v1/files/d/f", "", "0123", 201),
        ("get", file, "/v1/files/d/f", "Range: bytes=1-2\r\n", "", 206),
        ("get", file, "/v1/files/d/f", "If-None-Match: *\r\n", "", 304),
    ] {
        let response = ask(&at, method, url, header, body).await;
        assert_eq!(response.0, status, "{method} {url}: {}", response.2);
        assert_documented(&document, (method, path), &response);
    }
}
