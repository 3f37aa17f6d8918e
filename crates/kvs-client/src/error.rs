//! Client errors, and their mapping from Redis errors.

use std::error::Error as _;

use kvs_core::Outcome;
use redis::{ErrorKind, RedisError};
use thiserror::Error;

use crate::Address;

/// The error of a request to a server.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ClientError {
    /// The list of servers is empty.
    #[error("no server address was given")]
    Nowhere,
    /// Connecting failed. Nothing changed; retry, or try another server.
    #[error("{address} can't be reached")]
    Unreachable {
        /// The server's address.
        address: Address,
        /// The I/O error.
        source: RedisError,
    },
    /// The password is missing or wrong. Nothing changed.
    #[error("{address} requires a valid password: {reply}")]
    Password {
        /// The server's address.
        address: Address,
        /// The server's error message.
        reply: String,
    },
    /// The server rejected the request. Nothing changed, and a retry would fail too.
    #[error("{address} refused: {reply}")]
    Refused {
        /// The server's address.
        address: Address,
        /// The server's error message.
        reply: String,
    },
    /// The server can't serve the request right now. Nothing changed; retry.
    #[error("{address} is temporarily unavailable: {reply}")]
    Unavailable {
        /// The server's address.
        address: Address,
        /// The server's error message.
        reply: String,
    },
    /// A write may have been applied, or may still be. Read to find out, or repeat the same write.
    #[error("{address} reports an unknown outcome: {reply}")]
    Unknown {
        /// The server's address.
        address: Address,
        /// The server's error message.
        reply: String,
    },
    /// The connection broke or timed out before the reply. A write may have been applied.
    #[error("no reply from {address}{}", if *writing { "; the write may have been applied" } else { "" })]
    Lost {
        /// The server's address.
        address: Address,
        /// Whether the request was a write.
        writing: bool,
        /// The underlying error.
        source: RedisError,
    },
    /// The peer doesn't speak the Redis protocol. Nothing changed.
    #[error(
        "{address} doesn't speak the Redis protocol, or requires TLS: use the port of --resp-addr, not the HTTP or \
         peer port, and pass --connect-ca if the server has a certificate"
    )]
    Stranger {
        /// The server's address.
        address: Address,
    },
    /// The server's release has another node protocol than this client. Nothing changed; retry after the upgrade.
    #[error(
        "{address} runs a release with another node protocol than this client; nothing was changed. Use the client of the \
         cluster's release, or upgrade the cluster"
    )]
    Protocol {
        /// The server's address.
        address: Address,
    },
    /// The reply doesn't have the expected form.
    #[error("{address} sent an unexpected reply: {problem}")]
    Answer {
        /// The server's address.
        address: Address,
        /// Whether the request was a write.
        writing: bool,
        /// The problem with the reply.
        problem: String,
    },
}

/// The reason of a [`ClientError::Refused`].
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    UnknownCommand,
    /// The user lacks a permission.
    DeniedToUser,
    /// The cluster is a standby.
    Standby,
    Other,
}

impl ClientError {
    /// Converts an error that occurred while connecting.
    pub(crate) fn from_connect(address: &Address, error: RedisError) -> Self {
        let address = address.clone();
        match error.kind() {
            ErrorKind::Io => Self::Unreachable { address, source: error },
            ErrorKind::AuthenticationFailed => {
                Self::Password { address, reply: "the password was rejected".to_owned() }
            }
            // A connection that breaks in the middle of a reply gives `Io`, not `Parse`.
            ErrorKind::Parse => Self::Stranger { address },
            _ => Self::from_request(&address, false, error),
        }
    }

    /// Converts the error of a command.
    pub(crate) fn from_request(address: &Address, writing: bool, error: RedisError) -> Self {
        let address = address.clone();
        let reply = || error.detail().unwrap_or_default().to_owned();
        match (error.code(), error.kind()) {
            (Some("NOAUTH" | "WRONGPASS"), _) => Self::Password { address, reply: reply() },
            (Some("UNAVAILABLE"), _) => Self::Unavailable { address, reply: reply() },
            (Some("UNKNOWN"), _) => Self::Unknown { address, reply: reply() },
            (Some("ERR"), _) => Self::Refused { address, reply: reply() },
            (Some(code), _) => Self::Refused { address, reply: format!("{code} {}", reply()) },
            (None, ErrorKind::Io | ErrorKind::Parse) => {
                Self::Lost { address, writing, source: error }
            }
            (None, _) => Self::Answer { address, writing, problem: error.to_string() },
        }
    }

    /// Formats the error and its source as one line.
    pub(crate) fn to_line(&self) -> String {
        let cause = self.source().map(|cause| format!(": {cause}"));
        let text = format!("{self}{}", cause.unwrap_or_default());
        text.split_whitespace().collect::<Vec<_>>().join(" ")
    }

    /// Returns whether the server doesn't know the command, probably because it runs an older release.
    pub fn is_unknown_command(&self) -> bool {
        self.refusal() == Some(Refusal::UnknownCommand)
    }

    /// Decodes the reason of a refusal. No other code reads the text of a reply.
    pub(crate) fn refusal(&self) -> Option<Refusal> {
        let Self::Refused { reply, .. } = self else { return None };
        // The Redis protocol has no error code for an unknown command, and `NOPERM` also covers the read-only password.
        Some(if reply.starts_with("unknown command") {
            Refusal::UnknownCommand
        } else if reply.starts_with("NOPERM") && !reply.contains("password is read-only") {
            Refusal::DeniedToUser
        } else if reply.starts_with("READONLY") && reply.contains("standby") {
            Refusal::Standby
        } else {
            Refusal::Other
        })
    }

    /// Returns whether the request may have been applied.
    pub fn outcome(&self) -> Outcome {
        match self {
            Self::Unknown { .. } => Outcome::Unknown,
            Self::Lost { writing: true, .. } | Self::Answer { writing: true, .. } => {
                Outcome::Unknown
            }
            _ => Outcome::NotApplied,
        }
    }

    /// Returns whether a retry may succeed, on this server or another. After an unknown outcome, only the identical
    /// write may be retried.
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Nowhere | Self::Stranger { .. } => false,
            Self::Password { .. } | Self::Refused { .. } | Self::Answer { .. } => false,
            Self::Unreachable { .. } | Self::Unavailable { .. } => true,
            Self::Unknown { .. } | Self::Lost { .. } => true,
            // The next server may be a standby on this release, or the ring may be restarting with it.
            Self::Protocol { .. } => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusals_are_classified() {
        for (reply, expected) in [
            ("unknown command 'ACL'", Refusal::UnknownCommand),
            (
                "NOPERM User ada has no permissions to run the 'ring.writes' command",
                Refusal::DeniedToUser,
            ),
            ("NOPERM this password is read-only; nothing was changed", Refusal::Other),
        ] {
            let address = "127.0.0.1:6380".parse().unwrap();
            let error = ClientError::Refused { address, reply: reply.to_owned() };
            assert_eq!(error.refusal(), Some(expected), "{reply}");
        }
    }
}
