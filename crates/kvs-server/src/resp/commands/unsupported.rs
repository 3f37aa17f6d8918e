//! The Redis features that kvs doesn't have, and their errors.

use super::{ErrorReply, is};

/// Each feature with its commands.
const FEATURES: &[(&str, &[&str])] = &[
    (
        "geospatial indexes",
        &[
            "GEOADD",
            "GEODIST",
            "GEOHASH",
            "GEOPOS",
            "GEORADIUS",
            "GEORADIUSBYMEMBER",
            "GEORADIUSBYMEMBER_RO",
            "GEORADIUS_RO",
            "GEOSEARCH",
            "GEOSEARCHSTORE",
        ],
    ),
    (
        "HyperLogLog (a set counts exactly: SADD, SCARD)",
        &["PFADD", "PFCOUNT", "PFDEBUG", "PFMERGE", "PFSELFTEST"],
    ),
    ("functions (use a script: EVAL)", &["FCALL", "FCALL_RO", "FUNCTION"]),
];

/// Returns the error for the command `name` if it is `SWAPDB` or belongs to one of the [`FEATURES`].
pub(super) fn command(name: &[u8]) -> Option<ErrorReply> {
    if is(name, "SWAPDB") {
        return Some(ErrorReply::new(
            "ERR SWAPDB is not supported, because it would move every key; nothing was changed",
        ));
    }
    FEATURES.iter().find_map(|(feature, commands)| {
        Some(error(commands.iter().find(|command| is(name, command))?, feature))
    })
}

/// Returns the error for an attempt to enable keyspace notifications.
pub(super) fn keyspace_notifications() -> ErrorReply {
    error("notify-keyspace-events", "keyspace notifications (send your own with PUBLISH)")
}

fn error(name: &str, feature: &str) -> ErrorReply {
    ErrorReply(format!("ERR {name} is not supported: kvs has no {feature}; nothing was changed"))
}
