//! Errors for commands that need totally ordered writes, which leaderless records don't provide.

use super::{ErrorReply, is};
use crate::frontend::RedisStrings;

/// Redis commands that need ordered writes and are not implemented.
const UNIMPLEMENTED: &[&str] = &[
    "LINSERT", "LMOVE", "LPOP", "LPUSH", "LREM", "LSET", "LTRIM", "RPOP", "RPUSH", "SADD", "SPOP",
    "SREM", "XADD",
];

/// Returns the error for the command `name` if it is one of [`UNIMPLEMENTED`].
pub(super) fn unimplemented(name: &[u8], strings: RedisStrings) -> Option<ErrorReply> {
    let name = UNIMPLEMENTED.iter().find(|command| is(name, command))?;
    Some(match strings {
        RedisStrings::Ring => unavailable(name),
        RedisStrings::Entity => {
            ErrorReply(format!("ERR {name} is not supported; nothing was changed"))
        }
    })
}

/// Returns the error for a command or option that `redis_strings = ring` rules out.
pub(super) fn unavailable(what: &str) -> ErrorReply {
    ErrorReply(format!(
        "ERR {what} needs ordered writes, which --redis-strings ring does not provide; nothing was changed"
    ))
}
