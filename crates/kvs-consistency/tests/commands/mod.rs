//! Tests of commands with local, remote and sharded executors.

mod board;
mod equivalence;
mod expiry;
mod feed;
mod hash;
mod idempotency;
mod pages;
mod refused;
mod schema_upgrade;
mod slow_disk;
mod string;
mod table;
mod timeline;
mod watching;
mod zset;

use std::sync::Arc;

use async_trait::async_trait;
use kvs_consistency::{Answer, Entities, EntityHandler, Executor, REGION, execute};
use kvs_core::entity::LocalEntities;
use kvs_core::env::Env;
use kvs_core::{CallOptions, EntityStore, Result, RowKind, Snapshot, Store};
use kvs_sharding::LocalSharding;

/// An owner that is reached through encoded commands, over a lossless link.
struct Owner {
    store: Arc<dyn EntityStore>,
    env: Env,
}

#[async_trait]
impl Entities for Owner {
    async fn execute(
        &self,
        name: &Arc<[u8]>,
        command: Vec<u8>,
        options: &CallOptions,
    ) -> Result<Answer> {
        let answer = execute(&*self.store, name.clone(), &command, options, &self.env).await;
        Ok(Answer::from_bytes(answer.into_bytes()))
    }
}

/// An executor with its own store. All setups use the same random seed.
struct Setup {
    store: Store,
    entities: Executor,
    env: Env,
}

impl Setup {
    /// Creates a setup that routes through an in-process region.
    fn sharded() -> Self {
        let mut setup = Self::new(false);
        let store = LocalEntities::new(Arc::new(setup.store.rows(RowKind::Entity)));
        let handler = EntityHandler::new(Arc::new(store), setup.env.clone());
        let region = LocalSharding::default().start(REGION, handler).unwrap();
        setup.entities = Executor::remote(Arc::new(region));
        setup
    }

    /// Returns a local, a remote and a sharded setup.
    fn all() -> [Self; 3] {
        [Self::new(false), Self::new(true), Self::sharded()]
    }

    fn new(is_remote: bool) -> Self {
        let (env, _) = Env::manual(1_000, 7);
        let store = Store::memory();
        let entities: Arc<dyn EntityStore> =
            Arc::new(LocalEntities::new(Arc::new(store.rows(RowKind::Entity))));
        let entities = if is_remote {
            Executor::remote(Arc::new(Owner { store: entities, env: env.clone() }))
        } else {
            Executor::local(entities, env.clone())
        };
        Self { store, entities, env }
    }

    /// Returns all stored rows.
    async fn rows(&self) -> Vec<kvs_core::StoredRow> {
        futures_util::TryStreamExt::try_concat(self.store.save()).await.unwrap()
    }
}

/// Returns an in-memory entity store on the clock of `env`.
fn entity_store(env: &Env) -> Arc<LocalEntities> {
    let rows = Arc::new(Store::memory().rows(RowKind::Entity));
    Arc::new(LocalEntities::new(rows).with_clock(env.clock.clone()))
}

fn block_on<T>(future: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap().block_on(future)
}
