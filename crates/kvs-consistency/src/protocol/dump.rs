//! Commands that dump and restore the rows of an entity of any type.

use kvs_core::codec::Bytes;
use serde::{Deserialize, Serialize};

/// A command about all rows of an entity.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum WholeCommand {
    /// Asks for rows: [`EntityRows`].
    Read {
        /// Behind which clustering key; `None` for the header and the first ones.
        after: Option<Bytes>,
    },
    /// Begins a load without a number: removes some of the rows that are there; answered with whether there are more.
    /// For removals, and for owners that don't know [`Begin`](Self::Begin).
    Clear,
    /// Adds rows, if there is no entity or one that is being loaded without a number; answered with whether that is so.
    /// The header ends the loading.
    Write {
        /// Clustering keys and values.
        rows: Vec<(Bytes, Bytes)>,
    },
    /// Puts a whole entity, if there is none, nor one that is being loaded; answered with whether that is so.
    Put {
        /// Clustering keys and values, the header among them.
        rows: Vec<(Bytes, Bytes)>,
    },
    /// Begins a load in the place of whatever is there, or goes on with that: removes some of the rows that are there.
    /// Answered with the load's number (`u64`) and whether there are more; `None` if it is the load's entity no longer.
    Begin {
        /// The load's number; `None` to begin.
        load: Option<u64>,
    },
    /// Adds rows, if the entity is still the load's; answered with whether that is so. The header ends the loading.
    Add {
        /// The load's number.
        load: u64,
        /// Clustering keys and values.
        rows: Vec<(Bytes, Bytes)>,
    },
}

/// A page of an entity's rows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EntityRows {
    /// Clustering keys and values.
    pub rows: Vec<(Bytes, Bytes)>,
    /// Whether there are more.
    pub more: bool,
}

impl WholeCommand {
    pub(crate) fn is_query(&self) -> bool {
        matches!(self, Self::Read { .. })
    }
}
