//! The OpenAPI document. [`api`](super::api) compares it with the response to each example.

use std::collections::{BTreeMap, BTreeSet};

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
    let (mut ids, mut schemas) = (BTreeSet::new(), BTreeMap::new());
    for route in &routes {
        let (id, operation) = (route.id, &route.operation);
        assert!(ids.insert(id), "two routes have the ID {id}");
        assert!(id.chars().all(|it| it.is_ascii_lowercase() || it == '_'), "{id}");
        assert_eq!(route.path.matches('{').count(), operation.path.len(), "{id}");
        for (name, schema) in &operation.schemas {
            let first = schemas.entry(name).or_insert(schema);
            assert_eq!(json!(schema), json!(first), "two types have the name {name}");
        }
    }
    walk(&document, &mut |object| {
        assert!(resolve(&document, object).is_object(), "{object} has no target");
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
fn reshaped_unions_accept_only_their_variants() {
    let document = document(&routes());
    let (key, entry) = (json!({ "key": "k" }), json!({ "eid": 1, "revision": 0 }));
    for (name, valid, invalid) in [
        ("ScoreColumn", json!([i64::MAX, 0.5, "7"]), json!([true, [7]])),
        ("JsonScore", json!([i64::MAX, 0.5, "7", [7, "0.5"]]), json!([true, null, [[7]]])),
        ("TextOrBytes", json!(["text", [255]]), json!([7, null, ["text"]])),
        ("ExpectedValue", json!(["text", 7, null, [7], {}]), json!([])),
        (
            "TransactionStep",
            json!([{ "get": key }]),
            json!([{}, { "get": key, "delete": key }, { "jump": key }]),
        ),
        (
            "StepResult",
            json!([{ "sum": -1 }, entry]),
            json!([{}, { "eid": 1 }, { "sum": 1, "count": 1 }]),
        ),
    ] {
        let accepts = |it| validate(&document, &document["components"]["schemas"][name], it);
        items(&valid).for_each(|it| assert_eq!(accepts(it), Ok(()), "{name}"));
        items(&invalid).for_each(|it| assert!(accepts(it).is_err(), "{name} accepts {it}"));
    }
}

/// Generated Go has all types, their helpers and the constants of all enums in one package.
#[test]
fn names_do_not_collide_in_generated_go() {
    let mut names = BTreeSet::new();
    for (name, schema) in document(&routes())["components"]["schemas"].as_object().unwrap() {
        let helpers = ["", "New", "Nullable", "NewNullable"].map(|it| format!("{it}{name}"));
        let constants = items(schema.get("x-enum-varnames").unwrap_or(&schema["enum"]));
        let constants = constants.map(|it| it.as_str().unwrap().to_uppercase());
        for declared in helpers.into_iter().chain(constants) {
            assert!(names.insert(declared.clone()), "{name} declares {declared} again");
        }
    }
}

/// `cargo xtask test --thorough` runs the generator itself.
#[test]
fn schemas_avoid_what_client_generators_get_wrong() {
    let document = document(&routes());
    let has_type = |it: &Value, name| items(&it["type"]).chain([&it["type"]]).any(|it| it == name);
    walk(&document, &mut |object| {
        assert!(object["prefixItems"].is_null(), "a tuple is unreadable: {object}");
        let format = object["format"].as_str().unwrap_or_default();
        let is_narrow = has_type(object, "integer") && !["int32", "int64"].contains(&format)
            || has_type(object, "number") && format != "double";
        assert!(!is_narrow, "a number without a known format gets 32 bits: {object}");
        let is_nullable = items(&object["oneOf"]).any(|it| it["type"] == "null");
        let is_union = items(&object["oneOf"]).count() > if is_nullable { 2 } else { 0 };
        assert!(!is_union, "Java matches several variants of a oneOf: {object}");
        if let Some(equals) = object["properties"].get("equals") {
            assert!(equals["$ref"].is_string(), "Java can't have the setter equals(Object)");
        }
    });
    for (name, schema) in document["components"]["schemas"].as_object().unwrap() {
        for variant in items(&schema["anyOf"]).map(|it| resolve(&document, it)) {
            let is_scalar = !has_type(variant, "array") && !has_type(variant, "object");
            assert!(is_scalar, "Java can't tell the variants of {name} apart");
        }
        walk(&schema["properties"], &mut |field| {
            let is_anonymous =
                ["properties", "anyOf", "allOf"].iter().any(|it| !field[it].is_null());
            assert!(!is_anonymous, "a type inside {name} has no name: {field}");
        });
    }
}

#[test]
fn generated_clients_try_an_exact_type_before_a_float() {
    let document = document(&routes());
    let variants = &document["components"]["schemas"]["ScoreColumn"]["anyOf"];
    // Go tries named types first, and Java `BigDecimal`.
    let mut named = items(variants).map(|it| &resolve(&document, it)["anyOf"][0]);
    assert!(named.any(|it| it["format"] == "int64"));
    assert!(items(variants).any(|it| *it == json!({ "type": "string", "format": "number" })));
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
        ("post", "/v1/submit-many", "/v1/submit-many", "", many, 409),
        ("put", file, "/v1/files/d/f", "", "0123", 201),
        ("get", file, "/v1/files/d/f", "Range: bytes=1-2\r\n", "", 206),
        ("get", file, "/v1/files/d/f", "If-None-Match: *\r\n", "", 304),
    ] {
        let response = ask(&at, method, url, header, body).await;
        assert_eq!(response.0, status, "{method} {url}: {}", response.2);
        assert_documented(&document, (method, path), &response);
    }
}
