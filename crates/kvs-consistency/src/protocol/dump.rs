//! Commands that dump and restore the rows of an entity of any type.

use kvs_core::codec::Bytes;
use serde::{Deserialize, Serialize};

/// A command that dumps or restores the rows of an entity.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum WholeCommand {
    /// Returns a page of [`EntityRows`].
    Read {
        /// The clustering key to start after; `None` starts with the header.
        after: Option<Bytes>,
    },
    /// Starts a load without an id, and deletes a page of existing rows. Returns whether more remain. Used to remove an
    /// entity whose load was interrupted, and to load one in a transaction.
    Clear,
    /// Adds rows if the name is free or has a load without an id. Returns whether it did. Writing the header ends the
    /// load.
    Write {
        /// Clustering keys and values.
        rows: Vec<(Bytes, Bytes)>,
    },
    /// Writes a complete entity if the name is free. Returns whether it did.
    Put {
        /// Clustering keys and values, including the header.
        rows: Vec<(Bytes, Bytes)>,
    },
    /// Starts or continues a load that replaces the entity, and deletes a page of existing rows. Returns the load's id
    /// (`u64`) and whether more rows remain, or `None` if this load has been superseded.
    Begin {
        /// The load's id; `None` starts a new load.
        load: Option<u64>,
    },
    /// Adds rows unless the load has been superseded. Returns whether it did. Writing the header ends the load.
    Add {
        /// The load's id.
        load: u64,
        /// Clustering keys and values.
        rows: Vec<(Bytes, Bytes)>,
    },
    /// Replaces the entity with a complete one, unless the name has more than a page of rows. Returns whether it did. Safe
    /// to repeat.
    Replace {
        /// Clustering keys and values, including the header.
        rows: Vec<(Bytes, Bytes)>,
    },
}

/// A page of an entity's rows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EntityRows {
    /// Clustering keys and values.
    pub rows: Vec<(Bytes, Bytes)>,
    /// Whether more rows follow.
    pub more: bool,
}

impl WholeCommand {
    pub(crate) fn is_query(&self) -> bool {
        matches!(self, Self::Read { .. })
    }
}
