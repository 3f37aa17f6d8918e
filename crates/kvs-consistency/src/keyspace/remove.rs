//! Removing an entity, whatever it is.

use kvs_core::entity::header::LOADING;
use kvs_core::entity::operation::LifecycleStep;
use kvs_core::{CallOptions, DbaError, Result};

use crate::executor::{Entity, Executor};
use crate::protocol::WholeCommand;
use crate::registry::{Command, DataType, Failure};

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
        if kind == LOADING {
            while entity.run(Command::Whole(WholeCommand::Clear)).await? {}
            return Ok(entity.run(Command::Vacate { kind }).await?);
        }
        let data_type = DataType::named(&kind);
        let command = |step| (data_type?.lifecycle)(step);
        if let Some(delete) = command(LifecycleStep::Delete) {
            let (is_deleted, mut next) = delete_step(&entity, delete).await?;
            while let Some(delete) = next {
                (_, next) = delete_step(&entity, delete).await.map_err(halfway)?;
            }
            return Ok(is_deleted);
        }
        if let (Some(clear), Some(cleanup)) =
            (command(LifecycleStep::Clear), command(LifecycleStep::Cleanup))
        {
            let _items: u64 = entity.run(clear).await?;
            vacate(&entity, cleanup, kind).await.map_err(halfway)?;
            return Ok(true);
        }
        if data_type.is_some() && entity.run(Command::Vacate { kind: kind.clone() }).await? {
            return Ok(true);
        }
        let name = entity.name().escape_ascii().to_string();
        Err(DbaError::WrongType {
            name,
            found: kind,
            expected: "a key that can be deleted as a whole",
        })
    }
}

fn halfway(failure: Failure) -> DbaError {
    DbaError::Halfway { operation: "removing an entity", source: Box::new(failure.into()) }
}

/// Runs one [`LifecycleStep::Delete`] command. Returns whether it deleted the entity, and the next command.
async fn delete_step(entity: &Entity, delete: Command) -> Result<(bool, Option<Command>), Failure> {
    Ok(delete.continuation(entity.reply(delete.clone()).await?.into_output()?)?)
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
