//! Carries stored replies along with their entities, so that a retry counts once after a restore or a move.

use futures_util::TryStreamExt;
use kvs_core::codec::Bytes;
use kvs_core::entity::{EntityName, Names, Place};
use kvs_core::internal::replies::{IDEMPOTENCY_KEYS, are_carried};
use kvs_core::{BoxStream, Database, Result, Value, stream};

use super::dump::EntityLoader;
use super::list::{ANY, walk};
use super::reply_loader::{self, ReplyLoader};
use crate::executor::Executor;
use crate::protocol::{EntityRows, ReplyCommand};
use crate::registry::{Command, NO_PART, Row};

/// The stored replies of all databases, by stored names.
#[derive(Clone)]
pub struct StoredReplies(Executor);

impl StoredReplies {
    /// Returns the replies of a store, or `None` if it refuses the access to a user who isn't an
    /// administrator. On a node, this sends no message.
    pub async fn of(entities: &Executor) -> Result<Option<Self>> {
        let this = Self(entities.all_databases());
        match this.names_from(Vec::new(), Place::part(NO_PART)).await {
            Ok(_) => Ok(Some(this)),
            Err(error) if error.is_retryable() => Err(error),
            Err(_) => Ok(None),
        }
    }

    /// Streams the names with `prefix` that have replies, each with its bucket. The type is empty if the entity doesn't exist.
    pub fn names(&self, prefix: Vec<u8>) -> BoxStream<'static, (u32, EntityName)> {
        let this = self.clone();
        walk(move |place| {
            let (this, prefix) = (this.clone(), prefix.clone());
            async move {
                let Names { part, names, next } = this.names_from(prefix, place).await?;
                Ok((names.into_iter().map(|found| (part, found)).collect(), next))
            }
        })
    }

    /// Streams the replies of `name`, in pages of rows.
    pub fn rows_of(&self, name: Vec<u8>) -> BoxStream<'static, Vec<Row>> {
        match are_carried(&name) {
            true => self.rows_after(name, None),
            false => Box::pin(futures_util::stream::empty()),
        }
    }

    /// Deletes the replies of `name`.
    pub async fn clear(&self, name: &[u8]) -> Result<()> {
        reply_loader::clear(&self.0.entity(name)).await
    }

    /// Deletes the replies of all names in `bucket`.
    pub async fn clear_bucket(&self, bucket: u32) -> Result<()> {
        let mut next = Some(Place::part(bucket));
        while let Some(place) = next.filter(|place| place.part == bucket) {
            let page = self.names_from(Vec::new(), place).await?;
            if page.part != bucket {
                break;
            }
            for found in page.names {
                self.clear(&found.name).await?;
            }
            next = page.next;
        }
        Ok(())
    }

    /// Like [`Executor::load`], but also loads the replies among the rows. If it `replaces`, it first deletes the existing ones.
    pub fn load(&self, name: &[u8], replaces: bool) -> EntityLoader {
        let replies = are_carried(name).then(|| ReplyLoader::new(self.0.entity(name), replaces));
        self.0.load(name).with_replies(replies)
    }

    /// Copies the idempotency keys of `name` in database 0 to the same name in `target`, page by page. Calls may be repeated, and may
    /// overlap. After the first one, they only read one row in database 0.
    ///
    /// The originals stay until they expire, because files and records, which don't move, may use the same name.
    pub async fn copy_to(&self, name: &[u8], target: Database) -> Result<()> {
        let last: Option<Bytes> = self.run(name, ReplyCommand::Uncopied { target }).await?;
        let Some(last) = last else { return Ok(()) };
        let mut copy = ReplyLoader::new(self.0.entity(target.qualify(name)), false);
        let mut pages = self.rows_after(name.to_vec(), Some(Bytes(IDEMPOTENCY_KEYS.to_vec())));
        while let Some(page) = pages.try_next().await? {
            for (clustering, value) in page {
                copy.add(clustering, value).await?;
            }
        }
        copy.flush().await?;
        self.run(name, ReplyCommand::MarkCopied { last, target }).await
    }

    async fn names_from(&self, prefix: Vec<u8>, place: Place) -> Result<Names> {
        self.run(ANY, ReplyCommand::Names { prefix: Bytes(prefix), place }).await
    }

    fn rows_after(&self, name: Vec<u8>, after: Option<Bytes>) -> BoxStream<'static, Vec<Row>> {
        let entity = self.0.entity(name);
        stream::pages(after, move |after| {
            let entity = entity.clone();
            Box::pin(async move {
                let page: EntityRows =
                    entity.run(Command::Replies(ReplyCommand::Read { after })).await?;
                let next = page.rows.last().filter(|_| page.more).map(|row| Some(row.0.clone()));
                let rows: Vec<Row> =
                    page.rows.into_iter().map(|(key, value)| (key.0, value.0)).collect();
                Ok((if rows.is_empty() { Vec::new() } else { vec![rows] }, next))
            })
        })
    }

    async fn run<A: Value>(&self, name: &[u8], command: ReplyCommand) -> Result<A> {
        Ok(self.0.entity(name).run(Command::Replies(command)).await?)
    }
}
