//! Classifies a command for a database that isn't open.
//!
//! Commands that handle a key of any type as a whole use no value. Moves, backups, flushes and GC consist of those.

use kvs_core::entity::capability::Usage;
use kvs_core::entity::header;
use kvs_core::{EntityStore, Result};

use crate::protocol::{BuildCommand, KeyCommand};
use crate::registry::{Command, DataType};

impl Command {
    /// Returns how the command uses the entity `name`, which the caller has locked.
    pub(crate) async fn usage(&self, store: &dyn EntityStore, name: &[u8]) -> Result<Usage> {
        let unwrapped = match self {
            Self::At { query, .. } => Some(Self::from_bytes(&query.0)?),
            _ if self.has_key() => Some(self.clone().split_key()?.0),
            _ => None,
        };
        let command = unwrapped.as_ref().unwrap_or(self).untyped();
        let is_write = !command.is_query();
        let (uses_value, changes_redis_key) = match command {
            _ if command.is_invisible() => (false, false),
            // A move leaves the outbox of a deleted or expired entity behind.
            _ if command.is_outbox() && header::type_of(&*store.rows(), name).await?.is_none() => {
                (false, false)
            }
            Self::Key(KeyCommand::Overwrite { .. }) => (true, true),
            Self::Key(KeyCommand::Expire { .. }) | Self::Build(BuildCommand::Swap { .. }) => {
                (true, is_redis_key(store, name).await?)
            }
            Self::Key(KeyCommand::Lifetime { kind }) => (kind.is_some(), false),
            Self::Key(KeyCommand::Delete) | Self::Whole(_) if is_write => {
                (false, is_redis_key(store, name).await?)
            }
            Self::Become { other, .. } => {
                (true, is_redis_key(store, name).await? || is_redis_key(store, &other.0).await?)
            }
            _ => match command.data_type() {
                Some(it) => (it.is_movable, is_write && it.is_replaced_by_set),
                None => (false, false),
            },
        };
        let uses_key = matches!(
            command,
            Self::TypeOf | Self::Key(KeyCommand::Delete | KeyCommand::Lifetime { .. })
        );
        Ok(Usage::Command { uses_value, uses_key, changes_redis_key })
    }
}

async fn is_redis_key(store: &dyn EntityStore, name: &[u8]) -> Result<bool> {
    let rows = store.rows();
    let kind = header::type_of(&*rows, name).await?;
    Ok(kind.is_some_and(|kind| DataType::is_replaced_by_set(&kind)))
}
