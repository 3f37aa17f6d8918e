//! Errors for commands that need totally ordered writes, which leaderless records don't provide.

use crate::wire::ErrorReply;

/// Returns the error for a command or option that `redis_strings = ring` rules out.
pub(crate) fn unavailable(what: &str) -> ErrorReply {
    ErrorReply::new(format!(
        "ERR {what} needs ordered writes, which --redis-strings ring does not provide; nothing was changed"
    ))
}
