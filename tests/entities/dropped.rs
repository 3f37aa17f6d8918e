//! Commands that are cancelled by dropping their future.

use std::sync::Arc;

use futures_util::FutureExt;
use kvs_core::entity::LocalEntities;
use kvs_core::env::{Env, Random, SystemRandom};
use kvs_core::{CallOptions, CommandId, Durability, EntityStore, RowKind};
use kvs_tests::Engine;
use tempfile::tempdir;

use crate::entities::counter;

/// Every write waits for an fsync, so a command can be cancelled at any stage: before it has the lock, before it
/// submits its writes, or during the write. The next command must see either all of its writes or none, and that
/// outcome is final.
#[tokio::test(flavor = "multi_thread")]
async fn the_next_command_sees_all_of_it_or_nothing() {
    for engine in Engine::DURABLE {
        let dir = tempdir().unwrap();
        let store = engine.open_with(dir.path(), Durability::Always, Env::system()).unwrap();
        let entities = LocalEntities::new(Arc::new(store.rows(RowKind::Entity)));
        let env = Env::system();
        let mut acknowledged = Vec::new();
        for number in 0..200 {
            let options = CallOptions::default();
            let with_id = options.clone().command(CommandId::new(&env));
            let options = if number % 2 == 0 { options } else { with_id };
            let mut command = Box::pin(counter::add(&entities, "one", number, &options));
            // Run some commands to completion, including the last one.
            let random = SystemRandom.next_u64() % 8;
            let polls = if random > 5 || number == 199 { u64::MAX } else { random };
            for _ in 0..polls {
                if let Some(before) = (&mut command).now_or_never() {
                    acknowledged.push((number, before.unwrap()));
                    break;
                }
                tokio::task::yield_now().await;
            }
        }
        let mut seen = counter::seen(&entities, "one").await;
        for reply in &acknowledged {
            assert!(seen.contains(reply), "{engine:?}: command {} was acknowledged", reply.0);
        }
        // Every applied command saw the result of its predecessor.
        seen.sort_by_key(|(_, before)| *before);
        let count = counter::value(&*entities.rows(), "one").await.unwrap();
        assert!(seen.iter().map(|(_, before)| *before).eq(0..count), "{engine:?}: {seen:?}");
        assert!(seen.is_sorted_by_key(|(number, _)| *number), "{engine:?}: out of order: {seen:?}");
    }
}
