//! The declaration of a query parameter.

use serde_json::{Value, json};

/// The largest page size that a client may request.
pub(super) const LIMIT_MAX: usize = 10_000;
/// The largest TTL or expiry time, so that Redis clients can read it as a signed 64-bit integer.
pub(super) const TIME_MS_MAX: u128 = 1 << 62;

/// A query parameter. Its handler parses the value and checks the range.
#[derive(Clone, Copy)]
pub(super) struct Parameter {
    pub(super) name: &'static str,
    pub(super) description: &'static str,
    kind: Kind,
    pub(super) is_repeatable: bool,
    pub(super) is_required: bool,
}

#[derive(Clone, Copy)]
enum Kind {
    String,
    /// A string that matches this regular expression.
    Pattern(&'static str),
    Keyword(&'static [&'static str]),
    Flag,
    Integer {
        min: u64,
        max: Option<u64>,
    },
    Number,
}

impl Parameter {
    pub(super) const DATABASE: Self = Self::integer("db", "the database; default 0").range(0, 15);
    pub(super) const LIMIT: Self =
        Self::integer("limit", "page size; default 100").range(0, LIMIT_MAX as u64);
    pub(super) const AFTER: Self = Self::string(
        "after",
        "the `next` cursor of the previous page; keep the other parameters unchanged",
    );
    pub(super) const PREFIX: Self = Self::string("prefix", "only names with this prefix");
    pub(super) const DESCENDING: Self = Self::flag("descending", "reverses the order");
    pub(super) const STRINGS: Self = Self::flag(
        "strings",
        "returns members of any type as strings, in the form that a path takes",
    );
    pub(super) const TTL: Self =
        Self::string("for", "the TTL, e.g. 30s, 12h or 7d").pattern("^[0-9]+(ms|s|m|h|d)$");

    pub(super) const MAX_AGE: Self =
        Self::string("max_age", "accepts a cached response up to this age, e.g. 500ms or 2s")
            .pattern("^[0-9]+(ms|s|m|h|d)$");

    const fn new(name: &'static str, description: &'static str, kind: Kind) -> Self {
        Self { name, description, kind, is_repeatable: false, is_required: false }
    }

    pub(super) const fn string(name: &'static str, description: &'static str) -> Self {
        Self::new(name, description, Kind::String)
    }

    pub(super) const fn flag(name: &'static str, description: &'static str) -> Self {
        Self::new(name, description, Kind::Flag)
    }

    /// Declares a non-negative integer.
    pub(super) const fn integer(name: &'static str, description: &'static str) -> Self {
        Self::new(name, description, Kind::Integer { min: 0, max: None })
    }

    pub(super) const fn number(name: &'static str, description: &'static str) -> Self {
        Self::new(name, description, Kind::Number)
    }

    /// Restricts an integer to `min..=max`.
    pub(super) const fn range(self, min: u64, max: u64) -> Self {
        Self { kind: Kind::Integer { min, max: Some(max) }, ..self }
    }

    /// Restricts an integer to `min..`.
    pub(super) const fn at_least(self, min: u64) -> Self {
        Self { kind: Kind::Integer { min, max: None }, ..self }
    }

    /// Restricts a string to the matches of a regular expression.
    pub(super) const fn pattern(self, pattern: &'static str) -> Self {
        Self { kind: Kind::Pattern(pattern), ..self }
    }

    /// Restricts a string to these keywords.
    pub(super) const fn one_of(self, keywords: &'static [&'static str]) -> Self {
        Self { kind: Kind::Keyword(keywords), ..self }
    }

    /// Allows the parameter more than once.
    pub(super) const fn repeatable(self) -> Self {
        Self { is_repeatable: true, ..self }
    }

    /// Marks a parameter without which the handler fails.
    pub(super) const fn required(self) -> Self {
        Self { is_required: true, ..self }
    }

    /// Returns whether the parameter may have no value, which means true.
    pub(super) fn is_flag(self) -> bool {
        matches!(self.kind, Kind::Flag)
    }

    /// Returns the JSON schema.
    pub(super) fn schema(self) -> Value {
        let value = match self.kind {
            Kind::String => json!({ "type": "string" }),
            Kind::Pattern(pattern) => json!({ "type": "string", "pattern": pattern }),
            Kind::Keyword(keywords) => json!({ "type": "string", "enum": keywords }),
            Kind::Flag => json!({ "type": "boolean" }),
            Kind::Integer { min, max: None } => {
                json!({ "type": "integer", "format": "int64", "minimum": min })
            }
            Kind::Integer { min, max: Some(max) } => {
                json!({ "type": "integer", "format": "int64", "minimum": min, "maximum": max })
            }
            Kind::Number => json!({ "type": "number", "format": "double" }),
        };
        match self.is_repeatable {
            true => {
                json!({ "type": "array", "items": value, "minItems": u8::from(self.is_required) })
            }
            false => value,
        }
    }
}
