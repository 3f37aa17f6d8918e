//! The cache of a change log's subscribers.

use std::sync::Arc;

use kvs_consistency::{Command, Entities, Executor, Follower, LedgerCommand, Marks, WholeCommand};
use kvs_core::codec::Bytes;
use kvs_core::entity::LocalEntities;
use kvs_core::entity::changelog::{FOLLOWERS, SubscriberCache};
use kvs_core::env::Env;
use kvs_core::{CallOptions, Dba, EntityStore, Key, RowKind, Store, Value};

use crate::sessions::cluster::Cluster;

fn follower() -> Follower {
    Follower { index: "squad".to_owned(), number: 7, prefixes: vec![Bytes::default()] }
}

/// Returns the row that lists [`follower`].
fn followers_row() -> Vec<u8> {
    vec![(follower(), false)].to_bytes().unwrap()
}

/// The hash `h` and its change log.
struct Logged<'a> {
    kvs: &'a Executor,
    store: Arc<dyn EntityStore>,
}

impl Logged<'_> {
    fn log(&self) -> Arc<[u8]> {
        self.store.change_logs().log_of(b"h").unwrap()
    }

    fn is_cached(&self) -> bool {
        self.store.change_logs().subscriber_cache(b"h").is_some_and(SubscriberCache::is_empty)
    }

    async fn run<A: Value>(&self, command: Command) -> A {
        let (log, options) = (self.log(), CallOptions::default());
        self.kvs.execute(&log, command.to_bytes().unwrap(), &options).await.unwrap().take().unwrap()
    }

    async fn follow(&self) {
        let follow = LedgerCommand::Follow { follower: follower(), place: None };
        self.run::<Option<kvs_core::entity::Place>>(Command::Ledger(follow)).await;
    }

    /// Writes to the hash, and returns whether the change log has recorded that.
    async fn write(&self) -> bool {
        self.kvs.hash::<u8>("h").put("goals", &1).await.unwrap();
        let marked = Command::Ledger(LedgerCommand::Marked { number: 7 });
        self.run::<Option<Marks>>(marked).await.is_some_and(|it| it.marks.len() == 1)
    }

    /// Checks that a write finds no subscriber, and caches that.
    async fn assert_unsubscribed(&self) {
        assert!(!self.write().await && self.is_cached());
    }

    async fn unfollow(&self) {
        let unfollow = || Command::Ledger(LedgerCommand::Unfollow { index: follower().index });
        while self.run::<bool>(unfollow()).await {}
        self.assert_unsubscribed().await;
    }

    async fn assert_sees_new_subscribers(&self) {
        self.assert_unsubscribed().await;
        self.follow().await;
        assert!(self.write().await && !self.is_cached());
        self.unfollow().await;

        let rows = vec![(Bytes(FOLLOWERS.to_vec()), Bytes(followers_row()))];
        assert!(self.run::<bool>(Command::Whole(WholeCommand::Put { rows })).await);
        assert!(self.write().await, "the subscriber was restored");
        self.unfollow().await;
    }
}

#[tokio::test]
async fn an_embedded_store_sees_new_subscribers() {
    let rows = Arc::new(Store::memory().rows(RowKind::Entity));
    let store = Arc::new(LocalEntities::new(rows.clone()));
    let kvs = Executor::local(store.clone(), Env::system());
    let hash = Logged { kvs: &kvs, store: store.clone() };
    hash.assert_sees_new_subscribers().await;

    let loading = store.loading().await;
    rows.put(&Key::new(&*hash.log(), FOLLOWERS), followers_row()).await.unwrap();
    drop(loading);
    assert!(hash.write().await);
}

#[tokio::test(start_paused = true)]
async fn an_owner_sees_new_subscribers_also_after_a_flush() {
    let cluster = Cluster::new(3).await;
    let owner = cluster.replicas("h")[0];
    let hash = Logged { kvs: cluster.entities(owner), store: cluster.logs(owner).entities() };
    hash.assert_sees_new_subscribers().await;
    hash.store.cluster().flush(b"h", &CallOptions::default()).await.unwrap();
    hash.assert_sees_new_subscribers().await;
}

#[tokio::test(start_paused = true)]
async fn a_former_owner_does_not_miss_the_subscriber_of_its_successor() {
    let cluster = Cluster::new(3).await;
    let replicas = cluster.replicas("h");
    let [first, second] = [replicas[0], replicas[1]]
        .map(|node| Logged { kvs: cluster.entities(node), store: cluster.logs(node).entities() });
    let wait_for_owner = async |kvs: &Executor| {
        for _ in 0..100 {
            if kvs.hash::<u8>("h").len().await.is_ok() {
                return;
            }
        }
        panic!("the bucket has no owner");
    };
    first.assert_unsubscribed().await;

    cluster.kill(replicas[0]);
    wait_for_owner(second.kvs).await;
    second.follow().await;
    cluster.heal();
    wait_for_owner(first.kvs).await;
    cluster.kill(replicas[1]);
    wait_for_owner(first.kvs).await;
    assert!(first.write().await && !first.is_cached());
}
