//! Rewrites the derived schemas into equivalent ones that OpenAPI Generator turns into working Go, Java and C#.
//!
//! | derived schema | what the generator makes of it | published schema |
//! |---|---|---|
//! | a union with an array | Java that doesn't parse | `if`, `then` and `else`, which it reads as any value |
//! | a union of objects with one field each | types with numbers for names | one object with `maxProperties: 1` |
//! | a union of named objects | Java that matches every variant, and so fails | one object with `dependentSchemas` |
//! | a union of scalars | the same | `anyOf` |
//! | enums that share a value | Go constants with the same name | `x-enum-varnames` |
//! | an integer without a format | 32 bits | `int64` |
//!
//! The generators of our own clients restore the first three unions.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

/// Schemas by name.
pub(super) type Schemas<'a> = BTreeMap<&'a str, Value>;

/// The enums whose constants need a prefix, because `BoardMovement` also has `up` and `down`.
const PREFIXES: [(&str, &str); 2] = [("MemberState", "MEMBER"), ("NodeState", "NODE")];

/// Returns the schemas to publish.
pub(super) fn reshape<'a>(derived: &Schemas<'a>) -> Schemas<'a> {
    let mut published = derived.clone();
    for (name, schema) in &mut published {
        if let Some(schema) = schema.as_object_mut() {
            replace_union(schema, derived);
            prefix_constants(schema, name);
        }
        widen_integers(schema);
    }
    published
}

fn replace_union(schema: &mut Map<String, Value>, derived: &Schemas) {
    let Some(Value::Array(variants)) = schema.get("oneOf").or(schema.get("anyOf")) else { return };
    // The generator reads a union with null as a nullable type.
    if variants.iter().any(|it| it["type"] == "null") {
        return;
    }
    let replacement = conditional(variants)
        .or_else(|| single_field(variants))
        .or_else(|| merged(variants, derived))
        .unwrap_or_else(|| json!({ "anyOf": variants }));
    schema.retain(|keyword, _| keyword != "oneOf" && keyword != "anyOf");
    schema.extend(replacement.as_object().cloned().unwrap_or_default());
}

/// Describes a union of an array and other types.
fn conditional(variants: &[Value]) -> Option<Value> {
    let (arrays, others): (Vec<_>, Vec<_>) = variants.iter().partition(|it| it["type"] == "array");
    let [array] = arrays[..] else { return None };
    Some(json!({ "if": { "type": "array" }, "then": array, "else": { "anyOf": others } }))
}

/// Describes a union of objects that have one field each, which is how serde tags the variants of an enum.
fn single_field(variants: &[Value]) -> Option<Value> {
    let mut properties = Map::new();
    for variant in variants {
        properties.extend(variant["properties"].as_object().filter(|it| it.len() == 1)?.clone());
    }
    Some(json!({
        "type": "object",
        "properties": properties,
        "additionalProperties": false,
        "minProperties": 1,
        "maxProperties": 1,
    }))
}

/// Describes a union of named objects that share no field. The first required field of each identifies it.
fn merged(variants: &[Value], derived: &Schemas) -> Option<Value> {
    let (mut properties, mut by_field) = (Map::new(), Map::new());
    for variant in variants {
        let object = derived.get(variant["$ref"].as_str()?.rsplit('/').next()?)?;
        for (field, schema) in object["properties"].as_object()? {
            if properties.insert(field.clone(), schema.clone()).is_some() {
                return None;
            }
        }
        by_field.insert(object["required"].get(0)?.as_str()?.to_owned(), variant.clone());
    }
    Some(json!({
        "type": "object",
        "properties": properties,
        "dependentSchemas": by_field,
        "minProperties": 1,
    }))
}

fn prefix_constants(schema: &mut Map<String, Value>, name: &str) {
    let Some((_, prefix)) = PREFIXES.iter().find(|(it, _)| *it == name) else { return };
    let Some(Value::Array(values)) = schema.get("enum") else { return };
    let values = values.iter().filter_map(Value::as_str);
    let names = values.map(|value| format!("{prefix}_{}", value.to_uppercase())).collect();
    schema.insert("x-enum-varnames".to_owned(), names);
}

/// Adds the format that `usize` lacks.
fn widen_integers(value: &mut Value) {
    match value {
        Value::Object(members) => {
            let kind = members.get("type").map(|kind| kind.get(0).unwrap_or(kind));
            if kind.is_some_and(|kind| kind == "integer") {
                members.entry("format").or_insert(json!("int64"));
            }
            members.values_mut().for_each(widen_integers);
        }
        Value::Array(items) => items.iter_mut().for_each(widen_integers),
        _ => {}
    }
}
