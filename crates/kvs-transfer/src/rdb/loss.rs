//! What an RDB file can hold, and kvs can't keep.

use std::fmt;

use kvs::Database;

/// Something that an import leaves out, or that can't be used as in Redis afterwards.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Loss {
    /// A value of the module type with this name.
    ModuleType(String),
    /// An array of Redis 8.8.
    Array,
    /// A key that is empty, too long or reserved.
    KeyName,
    /// A key in a database that kvs doesn't have.
    Database,
    /// A value with a `part` of more than `limit` bytes.
    TooLarge { part: &'static str, limit: usize },
    /// The TTLs of hash fields.
    FieldTtl,
    /// The ids with which a stream deduplicates `XADD … IDMP`.
    ProducerIds,
    /// Data that a module has attached to a key.
    KeyMetadata,
    /// The stored length of a stream, which differs from the number of its entries. Redis loads such a stream too.
    StreamLength,
    /// A stream whose last id is ahead of the clock, which is harmless if its ids aren't times.
    FutureIds,
    /// A library of functions.
    Functions,
    /// Module data that belongs to no key, such as the definitions of search indexes.
    ModuleData,
    /// The writes in the incremental files of an append-only directory.
    LaterWrites,
}

impl Loss {
    /// Returns whether the whole key is left out.
    pub(super) fn drops_key(&self) -> bool {
        matches!(
            self,
            Self::ModuleType(_)
                | Self::Array
                | Self::KeyName
                | Self::Database
                | Self::TooLarge { .. }
        )
    }

    /// Returns whether all data is kept, so that the loss needs a note but no consent.
    pub fn is_harmless(&self) -> bool {
        matches!(self, Self::StreamLength | Self::FutureIds)
    }

    /// Returns what an import does about the loss.
    pub fn consequence(&self) -> &'static str {
        match self {
            Self::FieldTtl => "the fields are kept, and never expire",
            Self::ProducerIds => "the entries and groups are kept",
            Self::KeyMetadata => "the values are kept",
            Self::StreamLength => "all entries are kept, and the length is corrected",
            Self::FutureIds => "kept; as in Redis, new ids continue from there, not from the clock",
            Self::LaterWrites => "left out; import a file that SAVE wrote to get them",
            _ => "left out",
        }
    }
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ModuleType(name) => write!(f, "values of the module type {name}"),
            Self::Array => f.write_str("arrays"),
            Self::KeyName => f.write_str("keys whose names are empty, too long or reserved"),
            Self::Database => write!(f, "keys in databases above {}", Database::COUNT - 1),
            Self::TooLarge { part, limit } => write!(f, "{part} of more than {limit} bytes"),
            Self::FieldTtl => f.write_str("TTLs of hash fields"),
            Self::ProducerIds => f.write_str("ids of idempotent stream producers"),
            Self::KeyMetadata => f.write_str("module metadata of keys"),
            Self::StreamLength => f.write_str("streams with a wrong stored length"),
            Self::FutureIds => f.write_str("streams with ids in the future"),
            Self::Functions => f.write_str("function libraries"),
            Self::ModuleData => f.write_str("global module data"),
            Self::LaterWrites => f.write_str("writes after this base file of an AOF"),
        }
    }
}
