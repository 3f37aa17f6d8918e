//! Recognizes a copy of an entity. Its rows may be in another generation, and a copied feed has its own epoch.

use futures_util::{StreamExt, TryStreamExt};
use kvs_core::entity::header;
use kvs_core::entity::lifecycle::{KeyRange, RowLayout};
use kvs_core::entity::operation::LifecycleStep;
use kvs_core::{BoxStream, Result};
use kvs_macros::boxed;

use crate::executor::Executor;
use crate::registry::{DataType, Row};

impl Executor {
    /// Returns whether the entity `name` has the same contents as `other_name` in `other`.
    ///
    /// Use this to verify a copy while neither entity changes. It compares stored rows, so entities that got equal values
    /// through different writes may differ.
    ///
    /// ```
    /// # use kvs_core::{RowKind, Store, entity::LocalEntities, env::Env};
    /// # tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap().block_on(async {
    /// # let store = LocalEntities::new(std::sync::Arc::new(Store::memory().rows(RowKind::Entity)));
    /// # let kvs = kvs_consistency::Executor::local(std::sync::Arc::new(store), Env::system());
    /// kvs.register::<u32>("home").set(&2).await?;
    /// kvs.register::<u32>("away").set(&1).await?;
    /// assert!(!kvs.has_same_contents(b"home", &kvs, b"away").await?);
    /// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
    /// ```
    #[boxed]
    pub async fn has_same_contents(
        &self,
        name: &[u8],
        other: &Self,
        other_name: &[u8],
    ) -> Result<bool> {
        let (mut ours, mut theirs) = (self.contents(name), other.contents(other_name));
        loop {
            match (ours.try_next().await?, theirs.try_next().await?) {
                (None, None) => return Ok(true),
                (ours, theirs) if ours != theirs => return Ok(false),
                _ => {}
            }
        }
    }

    /// Does the garbage collector's pending work inside the entity `name`, such as deleting removed items and closing a board's
    /// periods. An entity and its copy may differ until both have had this done.
    ///
    /// ```
    /// # use kvs_core::{RowKind, Store, entity::LocalEntities, env::Env};
    /// # tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap().block_on(async {
    /// # let store = LocalEntities::new(std::sync::Arc::new(Store::memory().rows(RowKind::Entity)));
    /// # let kvs = kvs_consistency::Executor::local(std::sync::Arc::new(store), Env::system());
    /// let goals = kvs.feed::<u32>("goals");
    /// let disallowed = goals.add(&9).await?;
    /// goals.remove(disallowed).await?;
    /// kvs.clean_up(b"goals").await?;
    /// assert_eq!(goals.len().await?, 0);
    /// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
    /// ```
    #[boxed]
    pub async fn clean_up(&self, name: &[u8]) -> Result<()> {
        let data_type = self.type_of(name).await?.as_deref().and_then(DataType::named);
        if let Some(cleanup) = data_type.and_then(|it| (it.lifecycle)(LifecycleStep::Cleanup)) {
            while let (_, true) = self.entity(name).run::<(u64, bool)>(cleanup.clone()).await? {}
        }
        Ok(())
    }

    /// Streams the header and the live rows, without their generation and epoch.
    fn contents(&self, name: &[u8]) -> BoxStream<'static, Row> {
        let rows = self.rows_of(name).map_ok(|page| futures_util::stream::iter(page).map(Ok));
        let mut live = None::<KeyRange>;
        Box::pin(rows.try_flatten().try_filter_map(move |(clustering, value)| {
            std::future::ready(match &live {
                None => shared_header(value).map(|(header, rows)| {
                    live = Some(rows);
                    Some((clustering, header))
                }),
                Some(live) => Ok(live.contains(&clustering).then(|| {
                    (clustering.strip_prefix(&*live.start).unwrap_or(&clustering).to_vec(), value)
                })),
            })
        }))
    }
}

/// Returns the part of a header that all copies share, and the range of the entity's live rows.
fn shared_header(stored: Vec<u8>) -> Result<(Vec<u8>, KeyRange)> {
    let data_type = DataType::named(&header::kind(&stored)?);
    let Some((data_type, layout)) = data_type.and_then(|it| Some((it, it.layout?))) else {
        return Ok((stored, Vec::new()..vec![u8::MAX]));
    };
    let (live, with_generation) =
        ((layout.live_rows)(&stored)?, data_type.with_epoch.or(layout.with_generation));
    Ok((RowLayout { with_generation, ..layout }.regenerate(stored, 0)?, live))
}
