//! Expiry of registers.

use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use kvs_consistency::{Condition, Executor, Expiry, ExpiryCondition};
use kvs_core::entity::LocalEntities;
use kvs_core::env::Env;
use kvs_core::{Compact, DbaError, Order, RowKind, Store};

use crate::commands::entity_store;

const SECOND: Duration = Duration::from_secs(1);

#[tokio::test]
async fn an_expired_value_is_absent() {
    let (env, clock) = Env::manual(1_000, 7);
    let entities = Executor::local(entity_store(&env), env);
    let session = entities.register::<i64>("session");
    let left = async || session.lifetime().await.unwrap().map(|it| it.left);
    assert_eq!(left().await, None);
    session.set_until(&7, Condition::Always, Expiry::After(2 * SECOND)).await.unwrap();
    clock.advance(SECOND);
    assert_eq!(left().await, Some(Some(SECOND)));
    // Modifying a value keeps its TTL; setting it doesn't.
    assert_eq!(session.increment(1).await.unwrap(), 8);
    assert!(session.compare_and_set(Some(&8), Some(&9)).await.unwrap());
    assert_eq!(left().await, Some(Some(SECOND)));
    let feed = entities.feed::<i64>("session");
    assert!(matches!(feed.add(&1).await, Err(DbaError::WrongType { .. })));

    clock.advance(SECOND);
    assert_eq!((session.get().await.unwrap(), left().await), (None, None));
    assert!(!session.exists().await.unwrap() && !session.delete().await.unwrap());
    assert_eq!(entities.type_of("session").await.unwrap(), None);
    assert!(!session.expire(Expiry::Never, ExpiryCondition::Always).await.unwrap());
    assert!(session.set_if(&1, Condition::IfAbsent).await.unwrap());
    assert_eq!(left().await, Some(None));

    let over = Expiry::AtMs(1);
    assert_eq!(session.get_and_expire(over).await.unwrap(), Some(1));
    assert_eq!(feed.add(&1).await.unwrap().0, 1, "the name is free");
}

#[tokio::test]
async fn compaction_drops_expired_registers() {
    let store = Store::memory();
    let entities = LocalEntities::new(Arc::new(store.rows(RowKind::Entity)));
    let entities = Executor::local(Arc::new(entities), Env::system());
    for (name, expiry) in [("over", Expiry::After(SECOND / 100)), ("lasting", Expiry::Never)] {
        let value = entities.register::<i64>(name);
        value.set_until(&7, Condition::Always, expiry).await.unwrap();
    }
    let all = || (Bound::Unbounded, Bound::Unbounded);
    let raw = store.raw();
    let rows = || raw.scan(all(), Order::Ascending, 10, 1 << 20);
    assert_eq!(rows().await.unwrap().len(), 2);
    while entities.register::<i64>("over").exists().await.unwrap() {
        tokio::task::yield_now().await;
    }
    store.compact().await.unwrap();
    assert_eq!(rows().await.unwrap().len(), 1);
    assert_eq!(entities.register("lasting").get().await.unwrap(), Some(7));
}
