//! The owner's check of a command's feature level.

use std::sync::Arc;

use async_trait::async_trait;
use futures_util::future::BoxFuture;
use kvs_consistency::{Command, Entities, Executor, KeyCommand};
use kvs_core::entity::capability::Transactions;
use kvs_core::entity::operation::Since;
use kvs_core::entity::{Begun, LocalEntities, Turn};
use kvs_core::env::Env;
use kvs_core::{Batch, CallOptions, Dba, EntityStore, Result, RowKind, Store};

use crate::commands::Owner;

/// A store whose ring is at this level.
struct AtLevel(LocalEntities, Since);

#[async_trait]
impl EntityStore for AtLevel {
    async fn begin(&self, name: Arc<[u8]>, options: &CallOptions) -> Result<Begun> {
        self.0.begin(name, options).await
    }

    fn submit(&self, turn: Turn, writes: Batch, result: Vec<u8>) -> BoxFuture<'static, Result<()>> {
        self.0.submit(turn, writes, result)
    }

    fn rows(&self) -> Arc<dyn Dba> {
        self.0.rows()
    }

    fn as_transactions(&self) -> Option<&dyn Transactions> {
        self.0.as_transactions()
    }

    fn supports(&self, _: &[u8], since: Since) -> bool {
        since <= self.1
    }
}

#[tokio::test]
async fn the_owner_refuses_a_command_of_a_higher_level() {
    let (name, options) = (Arc::from(*b"a"), CallOptions::default());
    let check = async |kvs: &Executor| -> Result<()> {
        Ok(kvs.run(&name, Command::Key(KeyCommand::CheckLevel3), &options).await?.take()?)
    };
    for level in [Since::Level2, Since::Level3] {
        let local = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
        let owner = Owner { store: Arc::new(AtLevel(local, level)), env: Env::system() };
        let kvs = Executor::remote(Arc::new(owner));
        kvs.register::<u8>("a").set(&1).await.unwrap();
        let direct = check(&kvs).await;
        let transaction = kvs.transaction(["a"], &options).await.unwrap();
        for result in [direct, check(&transaction).await] {
            let advice = result.err().map(|it| it.to_string().contains("kvs ring upgrade"));
            assert_eq!(advice, (level == Since::Level2).then_some(true));
        }
    }
}
