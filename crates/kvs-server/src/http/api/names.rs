//! `/v1/names`: lists entities and their types.

use kvs::EntityName;
use kvs::entities::Place;
use serde_json::{Value, json};

use crate::http::cursor::Cursor;
use crate::http::request::{Parameters, Path, Store};
use crate::http::response::{ApiError, ApiResult, json};

/// The number of names per read from the store.
const PAGE: u32 = 1_024;

fn to_json(EntityName { name, kind, .. }: &EntityName) -> Value {
    json!({ "name": String::from_utf8_lossy(name), "type": kind })
}

/// Returns a page of names and types, with the cursor of the next page.
pub(in crate::http) async fn list(Store(kvs): Store, mut parameters: Parameters) -> ApiResult {
    let (prefix, kind) = (parameters.take("prefix").unwrap_or_default(), parameters.take("type"));
    let mut position = parameters.parse("after")?.map_or(Ok(Place::default()), decode_cursor)?;
    let limit = parameters.limit()?;
    let mut names = Vec::new();
    let next = 'read: loop {
        let page = kvs.entities().names_from(prefix.as_bytes(), position.clone(), PAGE).await?;
        for found in page.names {
            let is_wanted = kind.as_ref().is_none_or(|kind| *kind == found.kind);
            if is_wanted && names.len() >= limit {
                break 'read Some(position);
            }
            if is_wanted {
                names.push(to_json(&found));
            }
            position = Place { part: page.part, after: found.name };
        }
        match page.next {
            Some(next) => position = next,
            None => break None,
        }
    };
    json(json!({ "names": names, "more": next.is_some(), "next": next.map(cursor) }))
}

/// Encodes a scan position: the part number, then the last name returned from that part.
fn cursor(Place { part, after }: Place) -> Cursor {
    Cursor([&part.to_be_bytes()[..], &after].concat())
}

fn decode_cursor(Cursor(bytes): Cursor) -> Result<Place, ApiError> {
    let short = || {
        ApiError::bad_request("after: invalid cursor; pass the `next` value of the previous page")
    };
    let (part, after) = bytes.split_first_chunk().ok_or_else(short)?;
    Ok(Place { part: u32::from_be_bytes(*part), after: after.to_vec() })
}

/// Returns the type of an entity.
pub(in crate::http) async fn get(Store(kvs): Store, Path(name): Path<String>) -> ApiResult {
    match kvs.type_of(&name).await? {
        Some(kind) => json(json!({ "name": name, "type": kind })),
        None => Err(ApiError::not_found(format!("there is no entity named {name:?}"))),
    }
}
