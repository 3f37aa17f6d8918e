//! Deletes a key together with its outbox.

use kvs_core::{CallOptions, Result};

use crate::executor::Executor;
use crate::protocol::WholeCommand;
use crate::registry::{Command, DataType};

/// Like [`Executor::remove`], but also deletes the undelivered entries of an outbox. That suits a flush, and the source of a move,
/// whose copy delivers them. The entries of earlier entities of that name go too, but only if the current one has an outbox.
/// It is atomic only in a transaction.
pub async fn discard(entities: &Executor, name: &[u8], options: &CallOptions) -> Result<bool> {
    let kind = entities.type_of(name).await?;
    if kind.as_deref().and_then(DataType::named).is_some_and(|it| it.due_ms.is_some()) {
        // This replaces the header with one that has no outbox.
        let entity = entities.entity(name).with(options.clone()).without_command();
        let _has_more_rows: bool = entity.run(Command::Whole(WholeCommand::Clear)).await?;
    }
    entities.remove(name, options).await
}
