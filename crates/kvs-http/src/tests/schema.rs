//! Validates JSON against the subset of JSON Schema that the OpenAPI document uses.

use super::*;

/// Checks that the document describes a response of the route at `path`: its status, media type and body.
pub(super) fn assert_documented(
    document: &Value,
    (method, path): (&str, &str),
    (status, head, body): &(u16, String, String),
) {
    let responses = &document["paths"][path][method]["responses"];
    let key = if *status < 400 { status.to_string() } else { "default".to_owned() };
    let response = resolve(document, &responses[&key]);
    assert!(response.is_object(), "{method} {path}: status {status} is not documented");
    let media_type = head.lines().find_map(|line| line.strip_prefix("content-type: "));
    let Some(media_type) = media_type.and_then(|it| it.split(';').next()) else {
        return assert!(response["content"].is_null(), "{method} {path} has no body");
    };
    let schema = &response["content"][media_type]["schema"];
    assert!(schema.is_object(), "{method} {path}: {media_type} is not documented");
    if media_type == "application/json" {
        let result = validate(document, schema, &serde_json::from_str(body).unwrap());
        assert_eq!(result, Ok(()), "{method} {path}: {body}");
    }
}

/// Follows a `$ref`, if `value` is one. Returns null if it has no target.
pub(super) fn resolve<'a>(document: &'a Value, value: &'a Value) -> &'a Value {
    match value["$ref"].as_str() {
        Some(target) => document.pointer(target.trim_start_matches('#')).unwrap_or(&Value::Null),
        None => value,
    }
}

/// Validates `value`. Unlike JSON Schema, this also rejects an undeclared field.
pub(super) fn validate(document: &Value, schema: &Value, value: &Value) -> Result<(), String> {
    let schema = resolve(document, schema);
    validate_declared(document, schema, value)?;
    let parts = items(&schema["allOf"]).map(|part| resolve(document, part)).chain([schema]);
    let declared: Vec<_> = parts.filter_map(|part| part["properties"].as_object()).collect();
    let mut fields = value.as_object().into_iter().flat_map(|fields| fields.keys());
    match fields.find(|field| declared.iter().all(|part| !part.contains_key(*field))) {
        Some(field) if !declared.is_empty() => Err(format!("{field} is not declared")),
        _ => Ok(()),
    }
}

fn validate_declared(document: &Value, schema: &Value, value: &Value) -> Result<(), String> {
    let require = |holds: bool, keyword: &str| match holds || schema[keyword].is_null() {
        true => Ok(()),
        false => Err(format!("{value} violates {keyword}: {}", schema[keyword])),
    };
    let mut types = items(&schema["type"]).chain([&schema["type"]]).filter_map(Value::as_str);
    require(types.any(|name| has_type(value, name)), "type")?;
    require(items(&schema["enum"]).any(|it| it == value), "enum")?;
    let matches = items(&schema["oneOf"]).filter(|it| validate(document, it, value).is_ok());
    require(matches.count() == 1, "oneOf")?;
    require(items(&schema["anyOf"]).any(|it| validate(document, it, value).is_ok()), "anyOf")?;
    if schema["if"].is_object() {
        let holds = validate(document, &schema["if"], value).is_ok();
        validate(document, &schema[if holds { "then" } else { "else" }], value)?;
    }
    for part in items(&schema["allOf"]) {
        validate_declared(document, resolve(document, part), value)?;
    }
    items(value).try_for_each(|item| validate(document, &schema["items"], item))?;
    let Some(fields) = value.as_object() else { return Ok(()) };
    let mut required = items(&schema["required"]).filter_map(Value::as_str);
    require(required.all(|name| fields.contains_key(name)), "required")?;
    let count = Some(fields.len() as u64);
    require(count >= schema["minProperties"].as_u64(), "minProperties")?;
    require(count <= schema["maxProperties"].as_u64(), "maxProperties")?;
    fields.iter().try_for_each(|(name, field)| {
        if let Some(dependent) = schema["dependentSchemas"].get(name) {
            validate(document, dependent, value)?;
        }
        let schema = schema["properties"].get(name).unwrap_or(&schema["additionalProperties"]);
        validate(document, schema, field).map_err(|problem| format!("{name}: {problem}"))
    })
}

fn has_type(value: &Value, name: &str) -> bool {
    match value {
        Value::Null => name == "null",
        Value::Bool(_) => name == "boolean",
        Value::Number(number) => name == "number" || name == "integer" && !number.is_f64(),
        Value::String(_) => name == "string",
        Value::Array(_) => name == "array",
        Value::Object(_) => name == "object",
    }
}

/// Iterates over an array. Other values have no items.
pub(super) fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

#[test]
fn mismatches_are_found() {
    let schema = json!({
        "type": "object",
        "required": ["ids"],
        "properties": {
            "ids": { "type": "array", "items": { "$ref": "#/id" } },
            "state": { "oneOf": [{ "type": "null" }, { "enum": ["up"] }] },
        },
    });
    let document = json!({ "id": { "type": ["integer", "null"] } });
    for (value, is_valid) in [
        (json!({ "ids": [1, null], "state": "up" }), true),
        (json!({ "ids": [], "state": null }), true),
        (json!({ "ids": [1.5] }), false),
        (json!({ "ids": [], "state": "down" }), false),
        (json!({ "ids": [], "more": true }), false),
        (json!({}), false),
        (json!([]), false),
    ] {
        assert_eq!(validate(&document, &schema, &value).is_ok(), is_valid, "{value}");
    }
}
