//! The data types that Redis has too.

/// A data type that `DUMP`, `RESTORE` and RDB files can hold. As with `SET`, only keys of these types are ever replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RedisType {
    /// A register.
    String,
    /// A list.
    List,
    /// A set.
    Set,
    /// A hash.
    Hash,
    /// A Redis sorted set.
    ZSet,
    /// A stream.
    Stream,
}

/// Each data type, with its counterpart in Redis if it has one.
const TYPES: &[(&str, Option<RedisType>)] = &[
    ("board", None),
    ("directory", None),
    ("feed", None),
    ("hash", Some(RedisType::Hash)),
    ("leaderboard", None),
    ("list", Some(RedisType::List)),
    ("register", Some(RedisType::String)),
    ("set", Some(RedisType::Set)),
    ("sorted", None),
    ("stream", Some(RedisType::Stream)),
    ("table", None),
    ("timeline", None),
    ("zset", Some(RedisType::ZSet)),
];

impl RedisType {
    /// Returns the counterpart of the data type `kind`, if Redis has one.
    pub fn of(kind: &str) -> Option<Self> {
        TYPES.iter().find(|(name, _)| *name == kind)?.1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_data_type_says_whether_redis_has_it() {
        let mut registered = Vec::from_iter(kvs::type_names());
        registered.sort_unstable();
        assert_eq!(Vec::from_iter(TYPES.iter().map(|(name, _)| *name)), registered);
    }
}
