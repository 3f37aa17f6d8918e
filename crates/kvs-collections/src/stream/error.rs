//! The refusals of stream commands.

use kvs_core::entity::CollectionState;
use kvs_core::entity::operation::TypeError;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::State;

/// Why a stream refused a command. Not applied; final.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error, Serialize, Deserialize)]
#[non_exhaustive]
pub enum StreamError {
    /// The command needs a stream that exists.
    #[error("the stream does not exist")]
    NoStream,
    /// The stream has no group of this name.
    #[error("the stream has no consumer group of this name")]
    NoGroup,
    /// The stream already has a group of this name.
    #[error("the stream already has a consumer group of this name")]
    GroupExists,
    /// The id of a new entry doesn't exceed the stream's last id.
    #[error("the id of a new entry must be greater than the stream's last id")]
    IdTooSmall,
    /// The stream's last id is the highest possible one.
    #[error("the stream has used the highest possible id")]
    IdsExhausted,
    /// The last id would be set below the id of an entry.
    #[error("the last id must not be smaller than the id of the last entry")]
    LastIdTooSmall,
    /// The number of added entries would be set below the length.
    #[error("the number of added entries must not be smaller than the stream's length")]
    EntriesAddedTooSmall,
}

impl TypeError for StreamError {
    const TYPE: &'static str = State::TYPE;
}
