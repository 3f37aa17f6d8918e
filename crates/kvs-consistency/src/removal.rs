//! Removing an entity, whatever it is.

use kvs_core::codec::Raw;
use kvs_core::entity::header::LOADING;
use kvs_core::file::Files;
use kvs_core::{CallOptions, DbaError, Result};

use crate::cell::Cell;
use crate::command::Command;
use crate::command::lifecycle::Lifecycle;
use crate::command::whole::WholeCommand;
use crate::executor::Executor;
use crate::failure::Failure;
use crate::handles::Entity;
use crate::hash::Fields;

impl Executor {
    /// Removes the feed, sorted set, leaderboard, table, hash, register or empty directory `name`, and gives its
    /// name free for any type; `false` if there is nothing of that name. The numbers of a feed begin with 1 again.
    ///
    /// All is gone at one moment. What it leaves behind is deleted after that, a thousand rows at a time, and
    /// then the name is free, unless something was added meanwhile. It may be repeated; of the `options` a
    /// command id is not used.
    ///
    /// # Errors
    /// [`DbaError::Halfway`] if all is gone but what it left behind. [`DbaError::WrongType`] for a directory
    /// with files: they are removed one by one.
    pub async fn remove(&self, name: impl Into<Vec<u8>>, options: &CallOptions) -> Result<bool> {
        let entity = self.entity(name).with(options.clone()).without_command();
        let found: Option<String> = entity.run(Command::TypeOf).await?;
        let Some(kind) = found else { return Ok(false) };
        let Lifecycle { clear, cleanup } = if let Some(lifecycle) = Lifecycle::of(&kind) {
            lifecycle
        } else if kind == Cell::TYPE {
            return self
                .register::<Raw>(entity.name())
                .with(entity.options().clone())
                .delete()
                .await;
        } else if kind == Fields::TYPE {
            let hash = self.hash::<Raw>(entity.name()).with(entity.options().clone());
            return Ok(hash.clear().await? > 0);
        } else if kind == LOADING {
            while entity.run(Command::Whole(WholeCommand::Clear)).await? {}
            return Ok(entity.run(Command::Vacate { kind }).await?);
        } else if kind == Files::TYPE && entity.run(Command::Vacate { kind: kind.clone() }).await? {
            return Ok(true);
        } else {
            let name = entity.name().escape_ascii().to_string();
            return Err(DbaError::WrongType {
                name,
                found: kind,
                expected: "a list or a register",
            });
        };
        let _entries: u64 = entity.run(clear).await?;
        vacate(&entity, cleanup, kind).await.map_err(|failure| DbaError::Halfway {
            operation: "removing an entity",
            source: Box::new(failure.into()),
        })?;
        Ok(true)
    }
}

/// Deletes what a cleared entity left behind, and its name.
async fn vacate(entity: &Entity, cleanup: Command, kind: String) -> Result<(), Failure> {
    loop {
        // All types say how many rows were deleted, and whether there are more.
        let (_rows, more): (u64, bool) = entity.run(cleanup.clone()).await?;
        if !more {
            break;
        }
    }
    let _is_free: bool = entity.run(Command::Vacate { kind }).await?;
    Ok(())
}
