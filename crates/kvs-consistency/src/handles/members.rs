//! What the handles of Redis lists, sets and sorted sets share. All of them store their members as given.

use std::fmt::Display;

use kvs_core::codec::Bytes;
use kvs_core::entity::operation::PAGE_ITEMS_MAX;
use kvs_core::{BoxStream, DbaError, Result, Value, stream};

use crate::executor::{Entity, Paging};
use crate::protocol::KeyCommand;
use crate::registry::{Command, DataType};

/// Members, and the cursor of the next page if there is one.
pub(super) type Page = (Vec<Bytes>, Option<u64>);

pub(super) fn bytes(member: impl Into<Vec<u8>>) -> Bytes {
    Bytes(member.into())
}

pub(super) fn all_bytes(members: impl IntoIterator<Item = impl Into<Vec<u8>>>) -> Vec<Bytes> {
    members.into_iter().map(bytes).collect()
}

pub(super) fn convert<M: TryFrom<Vec<u8>, Error: Display>>(Bytes(member): Bytes) -> Result<M> {
    M::try_from(member).map_err(|error| DbaError::decode("member", error))
}

pub(super) fn convert_all<M: TryFrom<Vec<u8>, Error: Display>>(
    members: Vec<Bytes>,
) -> Result<Vec<M>> {
    members.into_iter().map(convert).collect()
}

/// Streams the members of all pages. `query` asks for a [`Page`] at a cursor, which starts at 0.
pub(super) fn all_pages<M: TryFrom<Vec<u8>, Error: Display> + Send + 'static>(
    entity: Entity,
    query: fn(from: u64, limit: u32) -> Command,
) -> BoxStream<'static, M> {
    stream::lazy_pages((0, Paging::FIRST), move |(from, mut paging)| {
        let entity = entity.clone();
        Box::pin(async move {
            let is_last = |(_, next): &Page| next.is_none();
            let (members, next) =
                paging.read(&entity, query(from, PAGE_ITEMS_MAX), is_last).await?;
            Ok((convert_all(members)?.into_iter().map(Ok), next.map(|next| (next, paging))))
        })
    })
}

/// Deletes the key if it holds any Redis type, and then runs `add`, which creates a key of the type `expected`.
pub(super) async fn overwrite<A: Value>(
    entity: &Entity,
    expected: &'static str,
    add: Command,
) -> Result<A> {
    add.check()?;
    let entity = entity.without_command();
    if let Some(found) = entity.run::<Option<String>>(Command::TypeOf).await? {
        if !DataType::is_replaced_by_set(&found) {
            let name = entity.name().escape_ascii().to_string();
            return Err(DbaError::WrongType { name, found, expected });
        }
        let _existed: bool = entity.run(Command::Key(KeyCommand::Delete)).await?;
    }
    Ok(entity.run(add).await?)
}
