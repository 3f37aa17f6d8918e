//! The events of expired keys on a cluster.

use std::time::Duration;

use kvs_collections::register::Condition;
use kvs_consistency::{Expiry, ExpiryCondition};
use kvs_core::CallOptions;
use kvs_core::internal::key_events::Topic;
use tokio::time::sleep;

use crate::sessions::cluster::Cluster;

const HOUR: Duration = Duration::from_secs(3_600);

/// An owner that has just started, or is cut off from the subscribers, doesn't know that the events are wanted.
#[tokio::test(start_paused = true)]
async fn a_key_that_is_deleted_without_a_subscriber_does_not_expire() {
    for pause in [Duration::ZERO, Duration::from_secs(10)] {
        let (cluster, options) = (Cluster::new(3).await, CallOptions::default());
        let (entities, store) = (cluster.entities(0), cluster.logs(0).entities());
        let events = store.change_logs().key_events().cloned().unwrap();
        let tag = cluster.owned_by(0);
        let name = |key: &str| format!("{{{tag}}}{key}");
        let set = async |key, ttl| {
            let register = entities.register::<u64>(name(key));
            register.set_until(&1, Condition::Always, Expiry::After(ttl)).await.unwrap();
        };
        // The owner learns that the bucket has no timers.
        set("early", 9 * HOUR).await;
        sleep(pause).await;

        let subscription = events.subscribe(&[Topic::Expiries]);
        for key in ["deleted", "renewed", "in a transaction", "kept"] {
            set(key, HOUR).await;
        }
        let hash = entities.hash::<u64>(name("hash"));
        hash.put_all((0..1_000).map(|n| (n.to_string(), n))).await.unwrap();
        assert!(hash.expire(Expiry::After(HOUR), ExpiryCondition::Always).await.unwrap());
        drop(subscription);
        sleep(pause).await;

        set("renewed", 2 * HOUR).await;
        for key in ["deleted", "renewed"] {
            assert!(entities.register::<u64>(name(key)).delete().await.unwrap());
        }
        assert!(entities.remove(name("hash"), &options).await.unwrap());
        let step = entities.transaction([name("in a transaction")], &options).await.unwrap();
        assert!(step.remove(name("in a transaction"), &options).await.unwrap());
        step.commit().await.unwrap();

        let subscription = events.subscribe(&[Topic::Expiries]);
        cluster.clock.advance(3 * HOUR);
        sleep(Duration::from_secs(10)).await;
        let expired = subscription.next().await.events.into_iter().map(|(name, _)| name.0);
        assert_eq!(Vec::from_iter(expired.flat_map(String::from_utf8)), [name("kept")]);
    }
}
