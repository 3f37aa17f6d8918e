//! The `--redis-strings` setting.

use serde::Serialize;

/// How the Redis port stores string keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum RedisStrings {
    /// As entities: the commands on a key run in one order.
    #[default]
    Entity,
    /// As records: quorum reads and writes, without a leader.
    Ring,
}
