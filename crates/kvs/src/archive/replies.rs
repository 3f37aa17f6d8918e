//! Loads an archive's rows into an embedded store.
//!
//! A feed gets a new epoch, as in a cluster. The stored replies of deleted entities are added separately, because the
//! store's own load replaces each name that it gets a row of. That would delete an entity that was created after the backup.

use std::sync::Arc;

use kvs_core::entity::Rows;
use kvs_core::env::Env;
use kvs_core::format::envelope::Envelope;
use kvs_core::format::stored_key;
use kvs_core::internal::replies;
use kvs_core::{BoxStream, Dba, Result, RowKind, Snapshot, Store, StoredRow, stream};
use kvs_feed::FeedCommand;

use super::live_rows::{is_header, is_reply};

type Pages = BoxStream<'static, Vec<StoredRow>>;

/// Loads `pages` into `store`, and returns the number of rows. Replies without an entity are added to the existing ones, and not counted.
pub(super) async fn load_embedded(store: &Store, pages: Pages) -> Result<u64> {
    let entities = Arc::new(store.rows(RowKind::Entity));
    let incoming = Incoming { pages, entities, env: store.env().clone(), header: None };
    let others: Pages = stream::pages(incoming, |mut incoming: Incoming| {
        Box::pin(async move {
            let page = incoming.next().await?;
            Ok(page.map_or_else(|| (Vec::new(), None), |page| (vec![page], Some(incoming))))
        })
    });
    store.sync_once(store.load(others)).await
}

struct Incoming {
    pages: Pages,
    entities: Arc<dyn Dba>,
    env: Env,
    /// The stored key of the last header, which is the prefix of that entity's other keys.
    header: Option<Vec<u8>>,
}

impl Incoming {
    /// Writes the next page's replies that have no entity, and returns its other rows.
    async fn next(&mut self) -> Result<Option<Vec<StoredRow>>> {
        let Some(page) = stream::next(&mut self.pages).await.transpose()? else { return Ok(None) };
        let mut others = Vec::with_capacity(page.len());
        for mut row in page {
            if RowKind::of(&row.key)? == RowKind::Entity && is_header(&row.key) {
                self.header = Some(row.key.clone());
                let envelope = Envelope::decode(&row.value)?;
                if let Some(header) = FeedCommand::restored_header(envelope.payload, &self.env) {
                    row.value = Envelope { payload: &header, ..envelope }.encode();
                }
            }
            if !is_reply(&row.key) || self.header.as_ref().is_some_and(|it| row.key.starts_with(it))
            {
                others.push(row);
                continue;
            }
            let (_, key) = stored_key::decode(&row.key)?;
            let reply = (key.clustering().to_vec(), Envelope::decode(&row.value)?.payload.to_vec());
            replies::add(&Rows::new(self.entities.clone(), key.partition()), vec![reply]).await?;
        }
        Ok(Some(others))
    }
}
