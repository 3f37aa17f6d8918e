//! The outboxes of deleted and expired entities, which a move of database 0 leaves behind.
//!
//! Their feeds are in the move's target. The courier knows that only while database 0 is closed, so these outboxes must be empty
//! before it is reopened.

use futures_util::TryStreamExt;
use kvs_core::entity::{EntityName, Names};
use kvs_core::{Database, DbaError, Result};

use super::list::{ANY, walk};
use crate::executor::Executor;
use crate::outbox::deliver_after_move;
use crate::registry::{Command, DataType};

/// An entity whose outbox can't be emptied.
#[derive(Debug)]
pub struct Undelivered {
    /// The entity's name.
    pub name: Vec<u8>,
    /// The cause, such as a key of another type in the feed's place.
    pub error: DbaError,
}

/// Empties all outboxes that a finished move to `target` has left behind. Stops at the first one whose feed refuses an entry, and
/// returns it.
pub async fn deliver_left_behind(
    entities: &Executor,
    target: Database,
) -> Result<Option<Undelivered>> {
    let entities = entities.all_databases();
    let (router, any) = (entities.router(), entities.entity(ANY));
    let mut remnants = walk(move |place| {
        let any = any.clone();
        async move {
            let page: Names = any.run(Command::Remnants { place }).await?;
            Ok((page.names, page.next))
        }
    });
    while let Some(EntityName { name, kind }) = remnants.try_next().await? {
        if let Some(data_type) = DataType::named(&kind)
            && let Err(failure) =
                deliver_after_move(&router, &name.as_slice().into(), data_type, target).await
        {
            let (is_refusal, error) = (failure.is_refusal(), failure.into());
            return if is_refusal { Ok(Some(Undelivered { name, error })) } else { Err(error) };
        }
    }
    Ok(None)
}
