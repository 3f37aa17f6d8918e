//! Programs that implement or call `EntityStore` as it was released, before it had capabilities.

#![expect(deprecated, reason = "these methods must keep working")]

use std::sync::Arc;

use async_trait::async_trait;
use futures_util::future::BoxFuture;
use kvs_consistency::Executor;
// Glob imports must not make a method call ambiguous.
use kvs_core::entity::*;
use kvs_core::env::Env;
use kvs_core::*;

/// A store that overrides some of the released methods, and calls them on a concrete store.
struct Wrapper(LocalEntities);

#[async_trait]
impl EntityStore for Wrapper {
    async fn begin(&self, name: Arc<[u8]>, options: &CallOptions) -> Result<Begun> {
        self.0.begin(name, options).await
    }

    fn submit(&self, turn: Turn, writes: Batch, result: Vec<u8>) -> BoxFuture<'static, Result<()>> {
        self.0.submit(turn, writes, result)
    }

    fn rows(&self) -> Arc<dyn Dba> {
        self.0.rows()
    }

    async fn names(
        &self,
        prefix: &[u8],
        cursor: &Place,
        limit: usize,
        options: &CallOptions,
    ) -> Result<Names> {
        self.0.names(prefix, cursor, limit, options).await
    }

    async fn gone(&self, _: &Place, _: usize) -> Result<Gone> {
        Ok((vec![b"deleted".to_vec()], None))
    }

    fn ledgers(&self) -> Vec<Arc<[u8]>> {
        self.0.ledgers()
    }
}

#[tokio::test]
async fn overrides_of_released_methods_take_effect() {
    let local = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
    let store: Arc<dyn EntityStore> = Arc::new(Wrapper(local));
    let entities = Executor::local(store.clone(), Env::system());
    entities.register::<u8>("a").set(&1).await.unwrap();

    let page = entities.names_from(b"", Place::default(), 10).await.unwrap();
    assert_eq!(page.names, [EntityName { name: b"a".to_vec(), kind: "register".to_owned() }]);
    assert_eq!(store.catalog().survey(&Place::default(), 10).await.unwrap().gone, [b"deleted"]);
    assert_eq!(store.change_logs().logs(), [changelog::name(0)]);

    // The other methods keep their defaults.
    assert_eq!((store.ledger(b"a"), store.part_of(b"a")), (None, Some(0)));
    let begun = store.begin_all([Arc::from(*b"a")].into(), &CallOptions::default()).await;
    assert!(matches!(begun, Err(DbaError::Unsupported { .. })));
}
