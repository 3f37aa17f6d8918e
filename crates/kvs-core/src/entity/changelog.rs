//! Ledgers: rows that change in the same step as the entities beside them.
//!
//! Each part of a store has one, a bucket on a ring. It is a partition without a [header](super::header), so it is no
//! entity, and no list of names has it. Whoever has the turn on an entity may write to the ledger of its part along with
//! its own rows ([`start_beside`](super::start_beside)).

use std::sync::Arc;

/// What the keys of a ledger's rows begin with. No entity has such rows.
pub const ROWS: u8 = 0xF0;

/// The key of the row that says who follows hashes. Who finds that it has gone begins anew.
pub const FOLLOWERS: [u8; 1] = [ROWS];

/// What the names of ledgers begin with.
const FRONT: &[u8] = b"\0ledger/";

/// The name of the ledger with this number.
pub fn name(number: u32) -> Arc<[u8]> {
    [FRONT, &number.to_be_bytes()].concat().into()
}
