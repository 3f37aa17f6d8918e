//! Generates the OpenAPI document from the route table, so that the two always agree.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use super::operation::{Content, Header, Operation, Success};
use super::response::ErrorResponse;
use super::route::{Example, Route, resource};
use super::tokens;

mod reshape;

/// Returns the OpenAPI document for `routes`.
pub(super) fn document(routes: &[Route]) -> Value {
    let mut paths = BTreeMap::<_, Map<_, _>>::new();
    for route in routes {
        let methods = paths.entry(path(route)).or_default();
        methods.insert(route.method.to_owned(), operation(route));
    }
    let mut errors = Operation::default();
    let error = errors.json::<ErrorResponse>();
    let operations = routes.iter().map(|route| &route.operation).chain([&errors]);
    let derived = operations.flat_map(|it| &it.schemas);
    let derived = derived.map(|(name, schema)| (name.as_str(), json!(schema))).collect();
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "kvs",
            "version": env!("CARGO_PKG_VERSION"),
            "description": "The HTTP API of a kvs node. Encode a slash in a name as `%2F`.",
        },
        "paths": paths,
        "components": {
            "schemas": reshape::reshape(&derived),
            "securitySchemes": {
                "password": { "type": "http", "scheme": "basic", "description": "A user name and password" },
                "bearer": { "type": "http", "scheme": "bearer", "description": "The password of a password file, or a read token" },
                "token": { "type": "apiKey", "in": "query", "name": tokens::PARAMETER, "description": "A read token" },
            },
            "responses": {
                "Refused": {
                    "description": "The request failed",
                    "headers": headers(&[("Retry-After", "with status 503: the seconds to wait")]),
                    "content": content(&[error], ""),
                },
            },
        },
        "security": security(&[]),
    })
}

/// Returns the key of a route in the document. OpenAPI has no syntax for a path parameter that may contain slashes.
pub(super) fn path(route: &Route) -> String {
    route.path.replace("{*", "{")
}

/// Lists the usual ways to authenticate and `more`. The empty requirement stands for a node without passwords.
fn security(more: &[&str]) -> Value {
    let schemes = ["password", "bearer"].iter().chain(more);
    schemes.map(|&scheme| json!({ scheme: [] })).chain([json!({})]).collect()
}

fn operation(route: &Route) -> Value {
    let Example { url, body, status, response } = route.example;
    let responses = route.operation.responses.iter().map(|it| {
        (
            it.status.as_str().to_owned(),
            success(it, if it.status == status { response } else { "" }),
        )
    });
    let error = ("default".to_owned(), json!({ "$ref": "#/components/responses/Refused" }));
    let example = format!("For example `{} {url}`", route.method.to_uppercase());
    let request_body = route.operation.body.as_ref().map(|it| {
        // An empty body is a valid string of bytes.
        let is_required = it.media_type == Content::JSON;
        json!({ "required": is_required, "content": content(std::slice::from_ref(it), body) })
    });
    let takes_token = tokens::allows(route);
    object([
        ("operationId", Some(json!(route.id))),
        ("tags", Some(json!([resource(route.path)]))),
        ("summary", Some(json!(route.summary))),
        ("description", Some(json!(example))),
        ("parameters", Some(parameters(route))),
        ("requestBody", request_body),
        ("responses", Some(responses.chain([error]).collect())),
        ("security", takes_token.then(|| security(&["token"]))),
    ])
}

fn parameters(route: &Route) -> Value {
    let names = route.path.split('{').skip(1).filter_map(|rest| rest.split('}').next());
    let in_path = names.zip(&route.operation.path).map(|(name, schema)| {
        json!({ "name": name.trim_start_matches('*'), "in": "path", "required": true, "schema": schema })
    });
    let in_query = route.accepts.parameters.iter().map(|it| {
        object([
            ("name", Some(json!(it.name))),
            ("in", Some(json!("query"))),
            ("description", Some(json!(it.description))),
            ("required", Some(json!(it.is_required))),
            ("allowEmptyValue", it.is_flag().then_some(Value::Bool(true))),
            ("schema", Some(it.schema())),
        ])
    });
    let key = (
        "Idempotency-Key",
        "a retry with the same key gets the first response and changes nothing",
    );
    let key = route.is_write().then_some(&key);
    let in_header = key.into_iter().chain(&route.operation.headers).map(|(name, description)| {
        json!({ "name": name, "in": "header", "description": description, "schema": { "type": "string" } })
    });
    in_path.chain(in_query).chain(in_header).collect()
}

fn success(response: &Success, example: &str) -> Value {
    object([
        ("description", Some(json!(response.status.canonical_reason()))),
        ("headers", (!response.headers.is_empty()).then(|| headers(&response.headers))),
        ("content", (!response.content.is_empty()).then(|| content(&response.content, example))),
    ])
}

fn headers(headers: &[Header]) -> Value {
    let describe =
        |description| json!({ "description": description, "schema": { "type": "string" } });
    headers.iter().map(|&(name, description)| (name, describe(description))).collect()
}

/// Describes the possible bodies. A non-empty `example` belongs to the first.
fn content(bodies: &[Content], example: &str) -> Value {
    let mut example = Some(example).filter(|text| !text.is_empty());
    let describe = |Content { media_type, schema }: &Content| {
        let example = example.take().and_then(|text| match *media_type {
            Content::JSON => serde_json::from_str(text).ok(),
            _ => Some(json!(text)),
        });
        (*media_type, object([("schema", Some(schema.clone())), ("example", example)]))
    };
    bodies.iter().map(describe).collect()
}

/// Builds an object from the members that are present.
fn object<const N: usize>(members: [(&str, Option<Value>); N]) -> Value {
    members.into_iter().filter_map(|(name, value)| Some((name, value?))).collect()
}
