//! Errors of sending a message and of starting a region.

use kvs_core::{DbaError, Outcome};
use serde::{Deserialize, Serialize};
use thiserror::Error;

/// The error of a message that got no reply.
///
/// [`outcome`](Self::outcome) says whether the handler may have run, and [`is_retryable`](Self::is_retryable) whether a
/// retry may succeed.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
#[error("message to {entity:?} in region {region}: {cause}")]
pub struct SendError {
    /// The region's name.
    pub region: String,
    /// The entity's id.
    pub entity: String,
    /// The reason.
    #[source]
    pub cause: Cause,
}

impl SendError {
    pub(crate) fn new(region: &str, entity: &[u8], cause: Cause) -> Self {
        Self { region: region.to_owned(), entity: entity.escape_ascii().to_string(), cause }
    }

    /// Returns whether the message may have been applied.
    pub fn outcome(&self) -> Outcome {
        self.cause.outcome()
    }

    /// Returns whether a retry may succeed. If the [outcome](Self::outcome) is *unknown*, retry only with the same
    /// command id.
    pub fn is_retryable(&self) -> bool {
        self.cause.is_retryable()
    }
}

impl From<SendError> for DbaError {
    fn from(error: SendError) -> Self {
        let SendError { region, entity, cause } = error;
        if cause == Cause::Fenced {
            return Self::Fenced;
        }
        Self::Ring {
            operation: "command",
            outcome: cause.outcome(),
            is_retryable: cause.is_retryable(),
            reason: format!("message to {entity:?} in region {region}: {}", cause.summary()),
        }
    }
}

/// Why a message got no reply.
// The order of the variants is part of the wire format. Append new ones.
#[derive(Clone, Debug, Error, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Cause {
    /// No node accepted the message before the deadline or the retry limit, because owners changed or were unreachable.
    /// Not applied; retryable.
    #[error("not applied: {reason}")]
    NotApplied {
        /// The error of the last attempt.
        reason: String,
    },

    /// The entity is overloaded: the message was queued until its deadline, or the mailbox was full. Not applied; retry
    /// after a delay.
    #[error("busy: {reason}; it was not applied")]
    Busy {
        /// The limit that was reached.
        reason: String,
    },

    /// Too few of the entity's replicas are up. Not applied; retryable.
    #[error("no majority: {reason}; it was not applied")]
    NoMajority {
        /// The missing replicas.
        reason: String,
    },

    /// The message was sent, but the response was lost. Outcome unknown; retry with the same command id.
    #[error("outcome unknown: {reason}")]
    Unknown {
        /// The underlying error.
        reason: String,
    },

    /// The handler was cancelled at the deadline, and the entity's state was dropped. Outcome unknown; retry with the
    /// same command id.
    #[error("outcome unknown: the handler did not finish before the deadline")]
    Deadline,

    /// The handler panicked, and the entity's state was dropped. Outcome unknown; not retryable, because it would
    /// probably panic again.
    #[error("outcome unknown: the handler panicked: {message}")]
    Panicked {
        /// The panic message, truncated to [`TEXT_BYTES_MAX`](crate::TEXT_BYTES_MAX) bytes.
        message: String,
    },

    /// The owner can't decode the message, which has another type or a newer version. Not applied; not retryable until
    /// the owner is upgraded.
    #[error("not applied: the handler can't decode the message: {detail}")]
    UnknownMessage {
        /// The decoder's error.
        detail: String,
    },

    /// The owner hasn't started the region. Not applied; retryable.
    #[error("not applied: the region is not started at {at}")]
    UnknownRegion {
        /// The owner.
        at: String,
    },

    /// The entity id or the message violates a limit. Not applied; not retryable.
    #[error("not applied: {what} is {found}, the limit is {limit}")]
    Limit {
        /// The limited quantity, with its unit.
        what: String,
        /// The actual value.
        found: u64,
        /// The allowed minimum or maximum.
        limit: u64,
    },

    /// The message can't be encoded. Not applied; not retryable.
    #[error("not applied: the message can't be encoded: {detail}")]
    Encode {
        /// The encoder's error.
        detail: String,
    },

    /// The handler ran and its effects stand, but its reply exceeds the size limit. Reported as unknown; not retryable.
    #[error("the message was handled, but its reply of {found} bytes exceeds the limit of {limit}")]
    ReplyTooLarge {
        /// The reply's size in bytes.
        found: u64,
        /// The limit in bytes.
        limit: u64,
    },

    /// The handler ran and its effects stand, but its reply can't be encoded or decoded. Reported as unknown; not
    /// retryable.
    #[error("the message was handled, but its reply can't be encoded or decoded: {detail}")]
    Reply {
        /// The codec's error.
        detail: String,
    },

    /// The entity is [fenced](DbaError::Fenced). Not applied; retryable.
    #[error("not applied: {}", DbaError::Fenced)]
    Fenced,
}

impl Cause {
    /// Describes the cause within another error, which states the outcome itself.
    pub(crate) fn summary(&self) -> String {
        match self {
            Self::Busy { reason } => format!("busy: {reason}"),
            Self::NoMajority { reason } => format!("no majority: {reason}"),
            Self::Unknown { reason } => reason.clone(),
            Self::Deadline => "the handler did not finish before the deadline".to_owned(),
            Self::Panicked { message } => format!("the handler panicked: {message}"),
            other => other.to_string(),
        }
    }

    /// Returns whether the message may have been applied.
    pub fn outcome(&self) -> Outcome {
        match self {
            Self::NotApplied { .. }
            | Self::Busy { .. }
            | Self::NoMajority { .. }
            | Self::UnknownMessage { .. }
            | Self::UnknownRegion { .. }
            | Self::Limit { .. }
            | Self::Encode { .. }
            | Self::Fenced => Outcome::NotApplied,
            Self::Unknown { .. }
            | Self::Deadline
            | Self::Panicked { .. }
            | Self::ReplyTooLarge { .. }
            | Self::Reply { .. } => Outcome::Unknown,
        }
    }

    /// Returns whether a retry may succeed.
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::NotApplied { .. }
            | Self::Busy { .. }
            | Self::NoMajority { .. }
            | Self::UnknownRegion { .. }
            | Self::Unknown { .. }
            | Self::Deadline
            | Self::Fenced => true,
            Self::Panicked { .. }
            | Self::UnknownMessage { .. }
            | Self::Limit { .. }
            | Self::Encode { .. }
            | Self::ReplyTooLarge { .. }
            | Self::Reply { .. } => false,
        }
    }
}

/// The error of starting a region. Nothing was changed.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
#[non_exhaustive]
pub enum StartError {
    /// A region with this name already exists.
    #[error("region {name:?} is already started")]
    Taken {
        /// The name.
        name: String,
    },
    /// The name is empty or too long.
    #[error("a region's name has {found} bytes; 1 to {limit} are allowed")]
    Name {
        /// The name's length in bytes.
        found: usize,
        /// The maximum length.
        limit: usize,
    },
    /// A limit in the [`Config`](crate::Config) is zero, or conflicts with another limit.
    #[error("invalid configuration: {detail}")]
    Config {
        /// The invalid setting.
        detail: &'static str,
    },
}
