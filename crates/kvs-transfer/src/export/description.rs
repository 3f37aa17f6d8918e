//! [`Description`]: what an export says about itself.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::row;

/// The field of the first JSON line, and the start of the CSV column name, that holds the description.
pub(super) const MARKER: &str = "_kvs";
/// The version of the export format.
const VERSION: u32 = 1;

/// The type and declaration of an exported entity.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Description {
    #[serde(rename = "export")]
    version: u32,
    #[serde(rename = "type")]
    pub(super) kind: String,
    /// The CSV columns whose cells are all strings, even those that look like JSON.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) text: Vec<String>,
    /// The fields that belong to the type, such as a board's rules.
    #[serde(flatten)]
    declaration: Map<String, Value>,
}

impl Description {
    /// Describes an entity of type `kind`. Its declaration is a JSON object, or `null` if it has none.
    pub(super) fn new(kind: &str, declaration: Value) -> Self {
        let mut declaration = match declaration {
            Value::Object(fields) => fields,
            _ => Map::new(),
        };
        declaration.retain(|_, value| !value.is_null());
        Self { version: VERSION, kind: kind.to_owned(), text: Vec::new(), declaration }
    }

    /// Parses a description.
    pub(super) fn parse(json: &str) -> Result<Self, String> {
        let this: Self = serde_json::from_str(json).map_err(invalid)?;
        match this.version {
            VERSION => Ok(this),
            version => Err(format!("export format {version} needs a newer release of kvs")),
        }
    }

    /// Returns the declaration.
    pub(super) fn declaration<T: DeserializeOwned>(&self) -> Result<T, String> {
        serde_json::from_value(self.declaration.clone().into()).map_err(invalid)
    }
}

fn invalid(error: serde_json::Error) -> String {
    format!("the description in {MARKER} is invalid: {}", row::problem(&error))
}
