//! Access to entities by their stored shapes, for code that doesn't have the Rust type.

use kvs_core::codec::Shapes;
use kvs_core::entity::typed::Claim;
use kvs_core::{CallOptions, Result};

use super::Executor;
use crate::protocol::KeyCommand;
use crate::registry::Command;

impl Executor {
    /// Returns the shapes that the entity `name` stores. It has none if it was created as raw bytes, with a type that can't be
    /// traced, or by a release without shapes.
    ///
    /// ```
    /// # use std::sync::Arc;
    /// # use kvs_consistency::Executor;
    /// # use kvs_core::{CallOptions, RowKind, Store, codec::ordered::OrderedBytes, entity::LocalEntities, env::Env};
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
    /// # let kvs = Executor::local(Arc::new(store), Env::system());
    /// kvs.sorted::<u64>("ids").insert(&7).await?;
    /// let shapes = kvs.shapes("ids", &CallOptions::default()).await?.unwrap();
    /// let first = kvs.sorted::<OrderedBytes>("ids").first().await?.unwrap();
    /// assert_eq!(shapes.member_to_json(&first)?, 7);
    ///
    /// // The copy stores the same shapes.
    /// kvs.with_shapes(&shapes).sorted::<OrderedBytes>("copy").insert(&first).await?;
    /// assert!(kvs.as_text().sorted::<OrderedBytes>("copy").first().await.is_err());
    /// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
    /// ```
    pub async fn shapes(
        &self,
        name: impl Into<Vec<u8>>,
        options: &CallOptions,
    ) -> Result<Option<Shapes>> {
        let entity = self.entity(name).with(options.clone()).without_command();
        Ok(entity.run(Command::Key(KeyCommand::Shapes)).await?)
    }

    /// Returns an executor whose handles act as the type with these shapes, whatever their own type is. Use it with handles
    /// of [`Raw`](kvs_core::codec::Raw) or [`OrderedBytes`](kvs_core::codec::ordered::OrderedBytes): a new entity stores the
    /// shapes, and one with incompatible shapes refuses the call. See [`shapes`](Self::shapes) for an example.
    #[must_use]
    pub fn with_shapes(&self, shapes: &Shapes) -> Self {
        Self(self.router(), Some(Claim::of(shapes)), self.2)
    }

    /// Like [`with_shapes`](Self::with_shapes), for plain strings. Its handles are refused by every entity whose shapes aren't
    /// those of a string, even if it is empty.
    #[must_use]
    pub fn as_text(&self) -> Self {
        Self(self.router(), Some(Claim::TEXT), self.2)
    }
}
