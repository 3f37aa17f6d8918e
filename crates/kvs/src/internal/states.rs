//! Keeps the [state](DatabaseState) of each database in step with moves and imports. An embedded store has no states.
//!
//! A move stores its state with the Redis settings, so every archive, base and standby has it. The layout enforces a copy.

use kvs_consistency::{MovePhase, RedisSettings};
use kvs_core::codec::Raw;
use kvs_core::{Database, Result, Value};
use kvs_macros::boxed;

use crate::cluster::DatabaseState;
use crate::kvs::Kvs;

/// The position of the [`Access`] among the bits of the notifications.
const ACCESS_SHIFT: u32 = 14;

/// What a move has closed to all clients but the Redis ports.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Access {
    /// Nothing.
    #[default]
    Open,
    /// Database 0 and the target.
    Moving,
    /// Database 0.
    Moved,
}

/// The whole value of the register of the Redis settings.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StoredSettings {
    /// What the Redis ports use.
    pub ports: RedisSettings,
    /// What the layout enforces.
    pub access: Access,
}

impl StoredSettings {
    /// Decodes the register's value.
    pub fn decode(stored: Option<&Raw>) -> Result<Self> {
        let Some(Raw(bytes)) = stored else { return Ok(Self::default()) };
        let access = match RedisSettings::from_bytes(bytes)?.notifications >> ACCESS_SHIFT {
            0 => Access::Open,
            1 => Access::Moving,
            _ => Access::Moved,
        };
        Ok(Self { ports: RedisSettings::decode(stored)?, access })
    }

    /// Encodes the register's value.
    pub fn encode(self) -> Result<Raw> {
        let notifications = self.ports.notifications | ((self.access as u16) << ACCESS_SHIFT);
        RedisSettings { notifications, ..self.ports }.encode()
    }

    /// Reads the register.
    pub async fn read(kvs: &Kvs) -> Result<Self> {
        let register = kvs.entities().all_databases().register::<Raw>(RedisSettings::NAME);
        Self::decode(register.get().await?.as_ref())
    }

    /// Returns the state of database 0. A move that an earlier release has stored may lack `access`.
    pub fn state(self) -> DatabaseState {
        let RedisSettings { database: to, phase, .. } = self.ports;
        if self.access == Access::Open || to.is_zero() {
            DatabaseState::Open
        } else if self.access == Access::Moving && phase != MovePhase::Idle {
            DatabaseState::Moving { to }
        } else {
            DatabaseState::Moved { to }
        }
    }
}

/// Returns the state of `database`, as this node knows it.
pub fn of(kvs: &Kvs, database: Database) -> DatabaseState {
    let layout = kvs.node().and_then(|node| node.layout());
    layout.map(|it| it.states().of(database)).unwrap_or_default()
}

/// Gives database 0 the state that the stored settings have.
#[boxed]
pub async fn apply_stored(kvs: &Kvs) -> Result<()> {
    let Some(node) = kvs.node() else { return Ok(()) };
    // The layout is read first, so the change fails if another node has applied newer settings.
    while let Some(seen) = node.layout() {
        let current = seen.states().of(Database::ZERO);
        let is_closed =
            matches!(current, DatabaseState::Moving { .. } | DatabaseState::Moved { .. });
        if !is_closed && !node.logs().is_used(RedisSettings::NAME).await? {
            break;
        }
        let next = StoredSettings::read(kvs).await?.state();
        if next == current || next == DatabaseState::Open && !is_closed {
            break;
        }
        let changed = node.set_states(&seen, seen.states().with(Database::ZERO, next)).await;
        let was_outdated = changed.is_err()
            && node.catch_up_layout().await
            && node.layout().is_some_and(|it| it.states() != seen.states());
        if !was_outdated {
            return changed;
        }
    }
    Ok(())
}

/// Returns the databases that follow an import.
pub fn following(kvs: &Kvs) -> Vec<Database> {
    Database::all().filter(|it| of(kvs, *it) == DatabaseState::Following).collect()
}

/// Makes exactly these `databases` follow an import. One that has moved keeps that state.
pub async fn set_following(kvs: &Kvs, databases: &[Database]) -> Result<()> {
    let Some(node) = kvs.node() else { return Ok(()) };
    let Some(seen) = node.layout() else { return Ok(()) };
    let mut next = seen.states().clone();
    for database in Database::all() {
        next = match (next.of(database), databases.contains(&database)) {
            (DatabaseState::Open, true) => next.with(database, DatabaseState::Following),
            (DatabaseState::Following, false) => next.with(database, DatabaseState::Open),
            _ => next,
        };
    }
    if next == *seen.states() { Ok(()) } else { node.set_states(&seen, next).await }
}
