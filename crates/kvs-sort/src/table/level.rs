//! Recognizes the stored tables that need feature level 5.

use kvs_core::Versioned;
use kvs_core::entity::header;

use super::Table;
use super::state::{State, is_exact};

/// Returns whether this is the header of a table whose indexes release 0.1.2 can't maintain.
pub fn is_level_5_table(header: &[u8]) -> bool {
    header::is_kind(header, Table::TYPE)
        && header::state::<Versioned<State>>(header)
            .is_ok_and(|it| it.indexes.iter().any(|index| is_exact(index.number)))
}
