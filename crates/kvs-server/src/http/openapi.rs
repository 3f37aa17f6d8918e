//! Generates the OpenAPI document from the route table, so that the two always agree.

use serde_json::{Map, Value, json};

use super::route::{Example, Route};
use super::tokens;

/// Returns the OpenAPI document for `routes`.
pub(super) fn document(routes: &[Route]) -> Value {
    let mut paths = Map::new();
    for route in routes {
        // OpenAPI has no syntax for a path parameter that may contain slashes.
        let path = route.path.replace("{*", "{");
        let methods = paths.entry(path).or_insert_with(|| json!({}));
        if let Some(methods) = methods.as_object_mut() {
            methods.insert(route.method.to_owned(), operation(route));
        }
    }
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "kvs",
            "version": env!("CARGO_PKG_VERSION"),
            "description": "The HTTP API of a kvs node. Encode a slash in a name as `%2F`.",
        },
        "paths": paths,
        "components": {
            "securitySchemes": {
                "password": { "type": "http", "scheme": "basic", "description": "Any user name" },
                "token": { "type": "apiKey", "in": "query", "name": tokens::PARAMETER, "description": "A read token" },
            },
            "responses": {
                "Refused": {
                    "description": "The request failed",
                    "content": { "application/json": { "schema": {
                        "type": "object",
                        "required": ["error"],
                        "properties": {
                            "error": { "type": "string" },
                            "changed": {
                                "enum": ["no", "unknown"],
                                "description": "whether anything may have changed",
                            },
                            "retry": {
                                "type": "boolean",
                                "description": "whether the same request may succeed later",
                            },
                        },
                    } } },
                },
            },
        },
        "security": [{ "password": [] }],
    })
}

fn operation(route: &Route) -> Value {
    let Example { url, body, status, response } = route.example;
    let in_path = route.path.split('{').skip(1).filter_map(|rest| rest.split('}').next());
    let in_path = in_path.map(|name| {
        let name = name.trim_start_matches('*');
        let kind = if ["eid", "id"].contains(&name) { "integer" } else { "string" };
        json!({ "name": name, "in": "path", "required": true, "schema": { "type": kind } })
    });
    let in_query = route.accepts.parameters().map(|(name, kind, summary)| {
        json!({ "name": name, "in": "query", "description": summary, "schema": { "type": kind } })
    });
    let in_header = route.accepts.idempotency_key.then(|| {
        let summary = "a retry with the same key gets the first response and changes nothing";
        json!({ "name": "Idempotency-Key", "in": "header", "description": summary, "schema": { "type": "string" } })
    });
    let summary = if status == 204 { "Success, no content" } else { "Success" };
    let mut success = Map::from_iter([("description".to_owned(), json!(summary))]);
    if !response.is_empty() {
        success.insert("content".to_owned(), content(response));
    }
    let responses = json!({
        status.to_string(): success,
        "default": { "$ref": "#/components/responses/Refused" },
    });
    let mut operation = Map::from_iter([
        ("summary".to_owned(), json!(route.summary)),
        (
            "description".to_owned(),
            json!(format!("For example `{} {url}`", route.method.to_uppercase())),
        ),
        ("parameters".to_owned(), in_path.chain(in_query).chain(in_header).collect()),
        ("responses".to_owned(), responses),
    ]);
    if route.method == "get" && tokens::is_readable(route.path) {
        operation.insert("security".to_owned(), json!([{ "password": [] }, { "token": [] }]));
    }
    if !body.is_empty() {
        let request_body = json!({ "required": true, "content": content(body) });
        operation.insert("requestBody".to_owned(), request_body);
    }
    Value::Object(operation)
}

/// Describes a request or response body, based on an example.
fn content(example: &str) -> Value {
    match serde_json::from_str::<Value>(example) {
        Ok(value) if value.is_object() => {
            json!({ "application/json": { "schema": schema(&value), "example": value } })
        }
        _ => json!({ "application/octet-stream": { "example": example } }),
    }
}

/// Infers a JSON schema from an example value.
fn schema(example: &Value) -> Value {
    match example {
        Value::Null => json!({}),
        Value::Bool(_) => json!({ "type": "boolean" }),
        Value::Number(number) if number.is_f64() => json!({ "type": "number" }),
        Value::Number(_) => json!({ "type": "integer" }),
        Value::String(_) => json!({ "type": "string" }),
        Value::Array(items) => json!({
            "type": "array",
            "items": items.first().map_or_else(|| json!({}), schema),
        }),
        Value::Object(members) => {
            let members = members.iter().map(|(name, value)| (name.clone(), schema(value)));
            json!({ "type": "object", "properties": members.collect::<Map<_, _>>() })
        }
    }
}
