//! The rows of a sorted set that is written all at once. This module is for the other `kvs` crates.

use kvs_core::Result;
use kvs_core::entity::operation::OperationError;
use kvs_core::entity::{CollectionState, header};
use kvs_core::internal::RankedRows;

use super::label::Label;
use super::rows::MemberRow;
use super::{Header, MEMBERS, NotANumber, State};
use crate::member::{HEAD_BYTES, MemberId};

/// What follows the generation in the prefix of the ranking.
pub const RANKING: &[u8] = &[super::RANKING];

/// Returns the header of a set with `len` members.
pub fn header(generation: u64, len: u64) -> Result<Vec<u8>> {
    let mut set = Header::new(generation);
    set.len = len;
    header::encode(State::TYPE, &set)
}

/// Returns the rows of a member. A long member has none here, because its place depends on the others: add it with a command.
pub fn rows(member: &[u8], score: f64) -> Result<Option<RankedRows>, OperationError> {
    if score.is_nan() {
        return Err(NotANumber.into());
    }
    Ok((member.len() <= HEAD_BYTES).then(|| {
        let (id, row) =
            (MemberId::of(member), MemberRow { score, label: Label::default(), tail: Vec::new() });
        let member_key = [&[MEMBERS][..], &id.cursor(), member].concat();
        RankedRows { sort_key: id.entry_key(&row), member_key, value: row.encode() }
    }))
}
