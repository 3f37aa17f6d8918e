//! The rows of a leaderboard that is written all at once. This module is for the other `kvs` crates.

use kvs_core::internal::RankedRows;
use kvs_core::{Result, Value};

use super::standing::{checked, key};
use super::state::{MEMBERS, Representation, State};
use super::write::finite;
use super::{Leaderboard, LeaderboardError};
use crate::generation::Generation;

/// Returns the header of a leaderboard with `len` members, in a generation that is derived from `random`.
pub fn header(random: u64, len: u64) -> Result<Vec<u8>> {
    let (generation, representation) =
        (Generation::from_random(random), Representation::IndexRows { len, has_nodes: false });
    State { generation, representation, expires_at_ms: None }.header(Leaderboard::<()>::TYPE)
}

/// Returns the rows of an encoded member of the leaderboard `name`.
pub fn rows(name: &[u8], member: Vec<u8>, score: f64) -> Result<RankedRows, LeaderboardError> {
    let member = checked(member)?;
    let score = finite(name, &member, score)?;
    Ok(RankedRows {
        sort_key: key(score, &member)?,
        member_key: [&[MEMBERS][..], &member].concat(),
        value: score.to_bytes()?,
    })
}
