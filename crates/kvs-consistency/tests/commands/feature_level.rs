//! The owner's check of a command's feature level.

use std::sync::Arc;

use async_trait::async_trait;
use futures_util::future::BoxFuture;
use kvs_consistency::{Command, Entities, Executor, KeyCommand};
use kvs_core::entity::capability::Transactions;
use kvs_core::entity::operation::Since;
use kvs_core::entity::{Begun, LocalEntities, Turn};
use kvs_core::env::Env;
use kvs_core::{Batch, CallOptions, Dba, EntityStore, IdempotencyKey, Result, RowKind, Store};
use kvs_sort::board::{Alteration, Cycle, League, Rules};
use kvs_sort::table::{Column, ColumnType, Indexes};
use serde_json::{Value, json};

use crate::commands::Owner;

/// A store whose ring is at this level.
struct AtLevel(Arc<LocalEntities>, Since);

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

/// Returns views of one store at these levels.
fn at_levels<const N: usize>(levels: [Since; N]) -> [Executor; N] {
    let local = Arc::new(LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity))));
    levels.map(|level| {
        let store = Arc::new(AtLevel(local.clone(), level));
        Executor::remote(Arc::new(Owner { store, env: Env::system() }))
    })
}

#[tokio::test]
async fn the_owner_refuses_a_command_of_a_higher_level() {
    let (name, options) = (Arc::from(*b"a"), CallOptions::default());
    let check = async |kvs: &Executor| -> Result<()> {
        Ok(kvs.run(&name, Command::Key(KeyCommand::CheckLevel3), &options).await?.take()?)
    };
    for level in [Since::Level2, Since::Level3] {
        let [kvs] = at_levels([level]);
        kvs.register::<u8>("a").set(&1).await.unwrap();
        let direct = check(&kvs).await;
        let transaction = kvs.transaction(["a"], &options).await.unwrap();
        for result in [direct, check(&transaction).await] {
            let advice = result.err().map(|it| it.to_string().contains("kvs ring upgrade"));
            assert_eq!(advice, (level == Since::Level2).then_some(true));
        }
    }
}

#[tokio::test]
async fn a_board_stores_nothing_new_below_level_5() {
    let [old, new] = at_levels([Since::Level4, Since::Level5]);
    let (rules, options) = (Rules::default().periods([Cycle::Season]), CallOptions::default());
    for (kvs, closings) in [(&old, 0), (&new, 1)] {
        let board = kvs.board::<String, i64>("b", &rules).await.unwrap();
        let declared = kvs.board::<String, i64>("c", &rules.clone().winners(1)).await;
        for error in [board.alter(Alteration::default().winners(1)).await.err(), declared.err()] {
            let advice = error.map(|it| it.to_string().contains("kvs ring upgrade"));
            assert_eq!(advice, (closings == 0).then_some(true));
        }
        let transaction = kvs.transaction(["b"], &options).await.unwrap();
        transaction.existing_board::<String, i64>("b").close_season().await.unwrap();
        transaction.remove("b", &options).await.unwrap();
        transaction.commit().await.unwrap();
        board.publish_closings().await.unwrap();
        assert_eq!(board.closings().len().await.unwrap(), closings);
    }
}

#[tokio::test]
async fn a_league_works_at_level_3_without_the_newer_calls() {
    let [old, new] = at_levels([Since::Level3, Since::Level4]);
    let rules =
        Rules::default().periods([Cycle::Season]).league(League::new(4).tiers(2).promote(1));
    let board = old.board::<String, i64>("b", &rules).await.unwrap();
    let closed = board.period(board.close_season().await.unwrap().id);
    for error in [
        board.set_tier("ann", 2).await.err(),
        board.alter(Alteration::default().tiers(3)).await.err(),
        closed.replacement().await.err(),
        old.board::<String, i64>("c", &rules.clone().promote_min(1)).await.err(),
    ] {
        assert!(error.unwrap().to_string().contains("kvs ring upgrade"));
    }

    let transaction = old.transaction(["b"], &CallOptions::default()).await.unwrap();
    let inside = transaction.existing_board::<String, i64>("b");
    assert_eq!(inside.info().await.unwrap().unwrap().rules, rules);
    inside.best("ann", 1).data("first").await.unwrap();
    transaction.commit().await.unwrap();

    // The retry arrives after the level has been raised.
    let keyed = CallOptions::default().idempotency_key(IdempotencyKey::new("run").unwrap());
    for kvs in [old, new] {
        let board = kvs.existing_board::<String, i64>("b").with(keyed.clone());
        let reply = board.best("ann", 2).data("second").await.unwrap();
        assert_eq!((reply.is_changed, reply.rank_before, reply.displaced), (true, Some(1), None));
    }
}

#[tokio::test]
async fn a_table_keeps_the_older_formats_at_level_4() {
    let levels = at_levels([Since::Level4, Since::Level5]);
    for (kvs, (name, key, outdated)) in
        levels.iter().zip([("a", json!("7"), 1), ("b", json!(7), 0)])
    {
        let indexes = Indexes::new().key(["id"]).on(["n"]);
        let table = kvs.table::<Value, Value>(name, &indexes).await.unwrap();
        let types = [("id".to_owned(), Column::declared(ColumnType::Integer))].into();
        table.declare_columns(&types).await.unwrap();
        assert_eq!(table.outdated_indexes().await.unwrap().len(), outdated);
        assert_eq!(table.canonical_key(&json!("7")).await.unwrap(), key);
        table.put(&key, &json!({ "n": 1e30 })).await.unwrap();
        let query = || table.find(["n"]).equal(10_u128.pow(30));
        assert_eq!((query().await.unwrap().len(), query().page().await.unwrap().0.len()), (1, 1));
    }
}
