//! [`Row`]: one record of an export, independent of the file format.

use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
pub(super) use kvs_frontend::parse::json::problem;
use kvs_frontend::parse::score;
use serde::de::{DeserializeOwned, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::value::{RawValue, to_raw_value};

/// The suffix of a field that holds bytes in Base64.
pub(super) const BASE64: &str = "_base64";

/// Named fields in order. Values stay JSON text, so numbers keep every digit.
///
/// The methods that take a field return a message for the user if it is missing or malformed.
#[derive(Clone, Debug, Default)]
pub(crate) struct Row(pub(super) Vec<(String, Box<RawValue>)>);

impl Row {
    /// Appends a field.
    pub(super) fn with(mut self, name: impl Into<String>, value: impl Serialize) -> Self {
        self.0.push((name.into(), to_raw_value(&value).unwrap_or_default()));
        self
    }

    /// Appends a field if it has a value.
    pub(super) fn with_some(self, name: &str, value: Option<impl Serialize>) -> Self {
        match value {
            Some(value) => self.with(name, value),
            None => self,
        }
    }

    /// Appends a score. JSON has no infinities, so they become strings.
    pub(super) fn with_score(self, name: &str, score: f64) -> Self {
        if score.is_finite() { self.with(name, score) } else { self.with(name, score.to_string()) }
    }

    /// Appends bytes as a string if they are text, and as Base64 otherwise.
    pub(super) fn with_bytes(self, name: &str, bytes: &[u8]) -> Self {
        let is_binary = |it: char| it.is_control() && !matches!(it, '\t' | '\n' | '\r');
        match str::from_utf8(bytes) {
            Ok(text) if !text.contains(is_binary) => self.with(name, text),
            _ => self.with_base64(name, bytes),
        }
    }

    /// Appends bytes as the field `<name>_base64`.
    pub(super) fn with_base64(self, name: &str, bytes: &[u8]) -> Self {
        self.with(format!("{name}{BASE64}"), STANDARD.encode(bytes))
    }

    /// Returns the approximate size in bytes.
    pub(super) fn size(&self) -> usize {
        self.0.iter().map(|(name, value)| name.len() + value.get().len()).sum()
    }

    /// Returns the fields that are strings or numbers, with JSON's escapes still in them.
    pub(super) fn cells(&self) -> impl Iterator<Item = &str> {
        let scalars =
            self.0.iter().map(|(_, it)| it.get()).filter(|it| !it.starts_with(['{', '[']));
        scalars.map(|it| it.trim_matches('"'))
    }

    /// Returns a field. If its name repeats, the last one counts, as in a JSON parser.
    pub(super) fn get(&self, name: &str) -> Option<&RawValue> {
        self.0.iter().rfind(|(found, _)| found == name).map(|(_, value)| &**value)
    }

    /// Removes and returns a field.
    pub(super) fn take(&mut self, name: &str) -> Option<Box<RawValue>> {
        let index = self.0.iter().position(|(found, _)| found == name)?;
        Some(self.0.remove(index).1)
    }

    /// Takes an optional field of type `T`. `null` counts as missing.
    pub(super) fn parse<T: DeserializeOwned>(&mut self, name: &str) -> Result<Option<T>, String> {
        let Some(value) = self.take(name) else { return Ok(None) };
        serde_json::from_str(value.get()).map_err(|error| invalid(name, problem(&error)))
    }

    /// Takes an optional field as text. A value that is not a string yields its JSON.
    pub(super) fn text(&mut self, name: &str) -> Option<String> {
        self.take(name).filter(|value| value.get() != "null").map(|value| text(&value))
    }

    /// Takes a required field as text.
    pub(super) fn required(&mut self, name: &str) -> Result<String, String> {
        self.text(name).ok_or_else(|| missing(name))
    }

    /// Takes a score.
    pub(super) fn score(&mut self, name: &str) -> Result<f64, String> {
        let text = self.required(name)?;
        match score::from_client(text.trim()) {
            Ok(score) if !score.is_nan() => Ok(score),
            Err(rounded) if text.parse::<f64>().is_ok() => Err(invalid(name, rounded)),
            _ => Err(not_a_number(name, &text)),
        }
    }

    /// Takes the optional field `<name>_base64`.
    pub(super) fn base64(&mut self, name: &str) -> Result<Option<Vec<u8>>, String> {
        let name = format!("{name}{BASE64}");
        let bytes = self.text(&name).map(|text| STANDARD.decode(text));
        bytes.transpose().map_err(|error| invalid(&name, error))
    }

    /// Takes optional bytes that [`with_bytes`](Self::with_bytes) appended.
    pub(super) fn bytes(&mut self, name: &str) -> Result<Option<Vec<u8>>, String> {
        Ok(self.base64(name)?.or_else(|| self.text(name).map(String::into_bytes)))
    }

    /// Takes required bytes.
    pub(super) fn required_bytes(&mut self, name: &str) -> Result<Vec<u8>, String> {
        self.bytes(name)?.ok_or_else(|| missing(name))
    }
}

/// Returns the contents of a JSON string, or the JSON text of any other value.
pub(super) fn text(value: &RawValue) -> String {
    string(value).unwrap_or_else(|| value.get().to_owned())
}

/// Returns the contents of a JSON string.
pub(super) fn string(value: &RawValue) -> Option<String> {
    Some(value.get())
        .filter(|json| json.starts_with('"'))
        .and_then(|json| serde_json::from_str(json).ok())
}

/// Describes a missing field.
pub(super) fn missing(name: &str) -> String {
    format!("the field {name:?} is missing")
}

/// Describes a score that is not a number.
pub(super) fn not_a_number(name: &str, text: &str) -> String {
    invalid(name, format_args!("\"{text:.40}\" is not a number"))
}

/// Describes a malformed field.
pub(super) fn invalid(name: &str, problem: impl fmt::Display) -> String {
    format!("the field {name:?} is invalid: {problem}")
}

impl Serialize for Row {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter().map(|(name, value)| (name, value)))
    }
}

impl<'de> Deserialize<'de> for Row {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self::default())
    }
}

impl<'de> Visitor<'de> for Row {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some(field) = map.next_entry()? {
            self.0.push(field);
        }
        Ok(self)
    }
}
