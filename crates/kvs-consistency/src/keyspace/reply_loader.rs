//! Writes the stored replies of one name, in commands of a bounded size.

use std::mem::take;

use kvs_core::Result;
use kvs_core::codec::Bytes;

use crate::executor::Entity;
use crate::protocol::{EntityRows, ReplyCommand};
use crate::registry::Command;

/// The buffered rows are written when they reach either limit.
const BYTES_AT_ONCE: usize = 1 << 20;
const ROWS_AT_ONCE: usize = 1_000;

pub(super) struct ReplyLoader {
    entity: Entity,
    /// Whether the existing replies are still to be deleted.
    must_clear: bool,
    rows: Vec<(Bytes, Bytes)>,
    bytes: usize,
}

impl ReplyLoader {
    pub(super) fn new(entity: Entity, must_clear: bool) -> Self {
        Self { entity, must_clear, rows: Vec::new(), bytes: 0 }
    }

    pub(super) async fn add(&mut self, clustering: Vec<u8>, value: Vec<u8>) -> Result<()> {
        let bytes = clustering.len() + value.len();
        if self.bytes + bytes > BYTES_AT_ONCE || self.rows.len() >= ROWS_AT_ONCE {
            self.flush().await?;
        }
        self.bytes += bytes;
        self.rows.push((Bytes(clustering), Bytes(value)));
        Ok(())
    }

    /// Writes the buffered rows.
    pub(super) async fn flush(&mut self) -> Result<()> {
        if take(&mut self.must_clear) {
            // Most names have no replies, and a query is cheaper than a write.
            let read = Command::Replies(ReplyCommand::Read { after: None });
            let existing: EntityRows = self.entity.run(read).await?;
            if !existing.rows.is_empty() {
                clear(&self.entity).await?;
            }
        }
        if self.rows.is_empty() {
            return Ok(());
        }
        self.bytes = 0;
        let add = Command::Replies(ReplyCommand::Add { rows: take(&mut self.rows) });
        Ok(self.entity.run::<()>(add).await?)
    }
}

/// Deletes all stored replies of `entity`.
pub(super) async fn clear(entity: &Entity) -> Result<()> {
    let mut page = ReplyCommand::Clear { after: None, token: None };
    loop {
        let (after, token): (Option<Bytes>, [u8; 8]) = entity.run(Command::Replies(page)).await?;
        if after.is_none() {
            return Ok(());
        }
        page = ReplyCommand::Clear { after, token: Some(token) };
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use kvs_core::entity::LocalEntities;
    use kvs_core::env::Env;
    use kvs_core::{CallOptions, CommandId, RowKind, Store};

    use super::*;
    use crate::executor::Executor;

    #[tokio::test]
    async fn a_delayed_duplicate_of_a_page_deletes_nothing() {
        let (env, _) = Env::manual(1_000, 7);
        let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
        let entities = Executor::local(Arc::new(store), env.clone());
        let with_id = || CallOptions::default().command(CommandId::new(&env));
        let (first, second, order) = (with_id(), with_id(), with_id());
        let clear = async |options: &CallOptions| {
            let page = Command::Replies(ReplyCommand::Clear { after: None, token: Some([9; 8]) });
            let entity = entities.entity("n").with(options.clone());
            entity.run::<(Option<Bytes>, [u8; 8])>(page).await.unwrap();
        };
        clear(&first).await;
        clear(&second).await;
        let counter = entities.register::<i64>("n").with(order);
        counter.increment(1).await.unwrap();
        clear(&first).await;
        assert_eq!(counter.increment(1).await.unwrap(), 1);
    }
}
