//! Recognizes the stored leagues that need feature level 4.

use kvs_core::Value;
use kvs_core::entity::{Collection, header};

use super::tiers::{TIERS, TierRow};
use crate::board::TYPE;
use crate::board::state::State;

/// Reads the rows of entities, each header first, and finds those that release 0.1.1 can't read.
#[derive(Default)]
pub struct Level4Rows {
    /// The start of the keys of the current board's tier rows.
    tiers: Option<Vec<u8>>,
}

impl Level4Rows {
    /// Returns whether the next row is such a row.
    pub fn includes(&mut self, clustering: &[u8], value: &[u8]) -> bool {
        if !clustering.is_empty() {
            return self.tiers.as_ref().is_some_and(|tiers| clustering.starts_with(tiers))
                && TierRow::from_bytes(value).is_ok_and(|row| row.placed_in > 0);
        }
        let board = header::is_kind(value, TYPE).then(|| header::state::<Collection<State>>(value));
        let board = board.and_then(Result::ok);
        self.tiers = board.as_ref().map(|it| it.key_of(&[&[TIERS]]));
        board.is_some_and(|it| it.state.needs_level_4())
    }
}
