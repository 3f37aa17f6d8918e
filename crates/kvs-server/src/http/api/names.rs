//! What there is.

use kvs::EntityName;
use kvs::entities::Place;
use serde_json::{Value, json};

use crate::http::cursor::Cursor;
use crate::http::request::{Parameters, Path, Store};
use crate::http::response::{Answer, Refused, json};

/// How many names are read at a time.
const PAGE: u32 = 1_024;

fn shown(EntityName { name, kind, .. }: &EntityName) -> Value {
    json!({ "name": String::from_utf8_lossy(name), "type": kind })
}

/// Some names with their types, and where to go on.
pub(in crate::http) async fn list(Store(kvs): Store, mut parameters: Parameters) -> Answer {
    let (prefix, kind) = (parameters.take("prefix").unwrap_or_default(), parameters.take("type"));
    let mut place = parameters.parse("after")?.map_or(Ok(Place::default()), place_of)?;
    let limit = parameters.limit()?;
    let mut names = Vec::new();
    let next = 'read: loop {
        let page = kvs.entities().names_from(prefix.as_bytes(), place.clone(), PAGE).await?;
        for found in page.names {
            let is_wanted = kind.as_ref().is_none_or(|kind| *kind == found.kind);
            if is_wanted && names.len() >= limit {
                break 'read Some(place);
            }
            if is_wanted {
                names.push(shown(&found));
            }
            place = Place { part: page.part, after: found.name };
        }
        match page.next {
            Some(next) => place = next,
            None => break None,
        }
    };
    json(json!({ "names": names, "more": next.is_some(), "next": next.map(cursor) }))
}

/// The part, and the last name that was seen there.
fn cursor(Place { part, after }: Place) -> Cursor {
    Cursor([&part.to_be_bytes()[..], &after].concat())
}

fn place_of(Cursor(bytes): Cursor) -> Result<Place, Refused> {
    let short = || Refused::bad("after: it takes what `next` of the page before says");
    let (part, after) = bytes.split_first_chunk().ok_or_else(short)?;
    Ok(Place { part: u32::from_be_bytes(*part), after: after.to_vec() })
}

/// What a name is.
pub(in crate::http) async fn get(Store(kvs): Store, Path(name): Path<String>) -> Answer {
    match kvs.type_of(&name).await? {
        Some(kind) => json(json!({ "name": name, "type": kind })),
        None => Err(Refused::nothing(format!("there is nothing called {name:?}"))),
    }
}
