//! Stored values and members as fields of a row.

use kvs::entities::Executor;
use kvs::{CallOptions, DbaError, Kvs, OrderedBytes, Raw, Shapes, Value as _};
use kvs_frontend::error::Result;
use kvs_frontend::parse::json;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::import::Job;
use super::row::{self, Row};

/// The field with a value's schema version, unless that is 1.
const VERSION: &str = "version";

/// What an export declares about the type of its values or members.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
struct Declaration {
    /// The shapes of any type but strings.
    shapes: Option<Shapes>,
    /// Whether the stored shape is that of strings.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    strings: bool,
}

/// Converts the values or members of one entity.
///
/// With the shapes of a Rust type they are JSON, and otherwise strings. Whatever wouldn't convert back to the same bytes
/// is written as Base64.
#[derive(Clone)]
pub(super) struct Values {
    declared: Declaration,
    /// The schema version of a row that names none. `None` is the newest.
    version: Option<u32>,
    is_from_export: bool,
}

impl Values {
    /// Reads the shapes of the entity `name`.
    pub(super) async fn of(kvs: &Kvs, name: &str) -> Result<Self> {
        let shapes = kvs.entities().shapes(name, &CallOptions::default()).await?;
        let strings = shapes.as_ref().is_some_and(Shapes::is_text);
        Ok(Self {
            declared: Declaration { shapes: shapes.filter(|_| !strings), strings },
            version: None,
            is_from_export: false,
        })
    }

    /// Returns the conversion for an import: that of the export, or else that of the entity.
    pub(super) async fn for_import(job: &Job) -> Result<Self> {
        let is_from_export = job.input.description.is_some();
        let exported = Self { declared: job.declaration()?, version: Some(1), is_from_export };
        if exported.is_known() {
            return Ok(exported);
        }
        Ok(Self { is_from_export, ..Self::of(&job.kvs, &job.name).await? })
    }

    /// Returns an executor whose writes check the entity's type, and store it if the entity is new.
    pub(super) fn entities(&self, job: &Job) -> Executor {
        self.typed(job.kvs.entities())
    }

    /// Like [`entities`](Self::entities), for another executor such as a transaction.
    pub(super) fn typed(&self, entities: &Executor) -> Executor {
        match &self.declared.shapes {
            Some(shapes) => entities.with_shapes(shapes),
            // An export without shapes may hold any type.
            None if self.is_from_export && !self.declared.strings => entities.clone(),
            None => entities.as_text(),
        }
    }

    /// Returns the declaration of an export: the fields of the JSON object `others`, and those for the values.
    pub(super) fn declaration(&self, others: Value) -> Value {
        let objects = [others, json!(self.declared)].into_iter().filter_map(|it| match it {
            Value::Object(fields) => Some(fields),
            _ => None,
        });
        Value::Object(objects.flatten().collect())
    }

    /// Returns whether the entity stores the shape of its type.
    pub(super) fn is_known(&self) -> bool {
        self.declared.strings || self.declared.shapes.is_some()
    }

    /// Appends a stored value as the field `value`.
    pub(super) fn with_value(&self, row: Row, bytes: &[u8]) -> Row {
        let json = match &self.declared.shapes {
            Some(shapes) => shapes.value_to_json(bytes).ok(),
            None => String::from_bytes(bytes).ok().map(|text| (1, text.into())),
        };
        let is_exact = |(version, json): &(u32, Value)| {
            self.encode_value(Some(*version), json).is_ok_and(|encoded| encoded == bytes)
        };
        match json.filter(is_exact) {
            Some((version, json)) => {
                row.with("value", json).with_some(VERSION, (version != 1).then_some(version))
            }
            None => row.with_base64("value", bytes),
        }
    }

    /// Takes the value in the field `name`.
    pub(super) fn value(&self, row: &mut Row, name: &str) -> Result<Raw, String> {
        if let Some(bytes) = row.base64(name)? {
            return Ok(Raw(bytes));
        }
        let version = self
            .version
            .map(|first| row.parse(VERSION).map(|it| it.unwrap_or(first)))
            .transpose()?;
        self.take(row, name, |json| self.encode_value(version, json)).map(Raw)
    }

    /// Appends a member as the field `name`.
    pub(super) fn with_member(&self, row: Row, name: &str, member: &OrderedBytes) -> Row {
        let json = match &self.declared.shapes {
            Some(shapes) => shapes.member_to_json(member).ok(),
            None => member.decode::<String>().ok().map(Value::String),
        };
        match json.filter(|json| self.encode_member(json).is_ok_and(|encoded| encoded == *member)) {
            Some(json) => row.with(name, json),
            None => row.with_base64(name, &member.0),
        }
    }

    /// Takes the member in the field `name`.
    pub(super) fn member(&self, row: &mut Row, name: &str) -> Result<OrderedBytes, String> {
        match row.base64(name)? {
            Some(bytes) => Ok(OrderedBytes(bytes)),
            None => self.take(row, name, |json| self.encode_member(json)),
        }
    }

    /// Returns whether `null` is a member, as it is for an `Option`.
    pub(super) fn has_null_member(&self) -> bool {
        self.declared.shapes.is_some() && self.encode_member(&Value::Null).is_ok()
    }

    fn encode_value(&self, version: Option<u32>, json: &Value) -> Result<Vec<u8>, DbaError> {
        match &self.declared.shapes {
            Some(shapes) => shapes.value_from_json(version, json),
            None => json.as_str().unwrap_or_default().to_owned().to_bytes(),
        }
    }

    fn encode_member(&self, json: &Value) -> Result<OrderedBytes, DbaError> {
        match &self.declared.shapes {
            Some(shapes) => shapes.member_from_json(json),
            None => OrderedBytes::new(json.as_str().unwrap_or_default()),
        }
    }

    /// Takes a field and encodes it. A string that doesn't fit the shape is tried as JSON, because CSV has no types.
    fn take<T>(
        &self,
        row: &mut Row,
        name: &str,
        encode: impl Fn(&Value) -> Result<T, DbaError>,
    ) -> Result<T, String> {
        if self.declared.shapes.is_none() {
            return encode(&row.required(name)?.into()).map_err(|error| row::invalid(name, error));
        }
        let field = row.take(name).ok_or_else(|| row::missing(name))?;
        let json: Value =
            json::read(field.get()).map_err(|error| row::invalid(name, row::problem(&error)))?;
        encode(&json).or_else(|error| {
            let inner = json.as_str().and_then(|text| json::read(text).ok());
            inner.and_then(|inner| encode(&inner).ok()).ok_or_else(|| row::invalid(name, error))
        })
    }
}
