//! The settings that all Redis ports of a ring share.

use kvs_core::codec::Raw;
use kvs_core::{Database, Result, Value};
use serde::{Deserialize, Serialize};

/// The stored settings.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RedisSettings {
    /// The database that the ports serve as database 0.
    pub database: Database,
    /// The progress of moving the keys of database 0 there.
    pub phase: MovePhase,
    /// One bit for each letter of `notify-keyspace-events`.
    pub notifications: u16,
}

/// A step in moving the keys of database 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum MovePhase {
    /// No keys are moving.
    #[default]
    Idle,
    /// New commands wait until no node runs any in database 0. No key has moved yet.
    Draining,
    /// Each key moves before it is used, or in the background.
    Moving,
}

impl RedisSettings {
    /// The stored name of their register: the empty key of database 13, which no client can name.
    pub const NAME: &[u8] = b"\xFF\xFFkvsdb\x0D";

    /// Decodes the register's value.
    pub fn decode(stored: Option<&Raw>) -> Result<Self> {
        let all = stored.map_or(Ok(Self::default()), |Raw(bytes)| Self::from_bytes(bytes))?;
        // The two highest bits hold the state of database 0.
        Ok(Self { notifications: all.notifications & (u16::MAX >> 2), ..all })
    }

    /// Encodes the register's value.
    pub fn encode(self) -> Result<Raw> {
        self.to_bytes().map(Raw)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_format_is_frozen() {
        let settings = RedisSettings {
            database: Database::new(3).unwrap(),
            phase: MovePhase::Moving,
            notifications: 0x181,
        };
        assert_eq!(settings.encode().unwrap().0, [1, 1, 3, 2, 0x81, 3]);
        assert_eq!(RedisSettings::decode(Some(&Raw(vec![1, 1, 3, 2, 0x81, 3]))).unwrap(), settings);
        assert!(RedisSettings::decode(Some(&Raw(vec![2]))).is_err());
    }
}
