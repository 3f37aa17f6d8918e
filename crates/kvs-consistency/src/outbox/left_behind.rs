//! The outboxes of deleted and expired entities, which a move of database 0 leaves behind.
//!
//! Their feeds are in the move's target. The courier knows that only while database 0 is closed, so these outboxes must be empty
//! before it is reopened.

use std::sync::Arc;

use async_trait::async_trait;
use futures_util::TryStreamExt;
use kvs_core::entity::{EntityName, Names, Place};
use kvs_core::{CallOptions, Database, DbaError, EntityStore, Result};

use super::{Sender, type_at};
use crate::executor::Executor;
use crate::keyspace::{ANY, walk};
use crate::registry::{Command, DataType, Failure};
use crate::reply::Answer;

/// The number of entities that one page of a listing examines.
const PAGE_NAMES: usize = 256;

/// An entity whose outbox can't be emptied.
#[derive(Debug)]
pub struct Undelivered {
    /// The entity's name.
    pub name: Vec<u8>,
    /// The cause, such as a key of another type in the feed's place.
    pub error: DbaError,
}

/// Sends the commands for all names but `entity` to the move's target.
struct AfterMove<'a> {
    sender: &'a dyn Sender,
    entity: &'a [u8],
    target: Database,
}

#[async_trait]
impl Sender for AfterMove<'_> {
    async fn send(
        &self,
        name: &Arc<[u8]>,
        command: Command,
        options: &CallOptions,
    ) -> Result<Answer, Failure> {
        let moved = (**name != *self.entity).then(|| Arc::from(self.target.qualify(name)));
        self.sender.send(moved.as_ref().unwrap_or(name), command, options).await
    }
}

/// Empties the outbox of the entity `name` in database 0 into its feeds in `target`.
pub(super) async fn deliver(
    sender: &dyn Sender,
    name: &Arc<[u8]>,
    data_type: &DataType,
    target: Database,
) -> Result<(), Failure> {
    let sender = AfterMove { sender, entity: name, target };
    super::deliver(&sender, name, data_type, &CallOptions::default(), false).await.map(drop)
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
            && let Err(failure) = deliver(&router, &name.as_slice().into(), data_type, target).await
        {
            let (is_refusal, error) = (failure.is_refusal(), failure.into());
            return if is_refusal { Ok(Some(Undelivered { name, error })) } else { Err(error) };
        }
    }
    Ok(None)
}

/// Runs [`Command::Remnants`].
pub(crate) async fn list_remnants(
    store: &dyn EntityStore,
    place: &Place,
    options: &CallOptions,
) -> Result<Names> {
    let page = store.catalog().partitions(b"", place, PAGE_NAMES, options).await?;
    let mut names = Vec::new();
    for EntityName { name, kind } in page.names {
        if kind.is_empty()
            && Database::of(&name).is_zero()
            && let Some(data_type) = type_at(store, &name).await?
        {
            names.push(EntityName { name, kind: data_type.name.to_owned() });
        }
    }
    Ok(Names { names, next: page.next.map(Place::skip_databases), ..page })
}
