//! Commands in a cluster that still has nodes of older releases.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use futures_util::TryStreamExt;
use futures_util::future::BoxFuture;
use kvs_consistency::{
    Answer, Command, Entities, Executor, Expiry, ExpiryCondition, Failure, NodeEntities, REGION,
};
use kvs_core::codec::Raw;
use kvs_core::entity::operation::Since;
use kvs_core::entity::{Begun, Turn, header};
use kvs_core::env::Env;
use kvs_core::{Batch, CallOptions, Dba, DbaError, EntityStore, Outcome, Result, RowKind, Store};
use kvs_feed::{Eid, Entry};
use kvs_sharding::{Call, Handled, Handler, LocalSharding};
use kvs_sort::table::Indexes;

use crate::commands::Setup;

/// The store of a node that owns no entity, and has negotiated the protocol of this release with the owner.
struct NotOwner(Since);

#[async_trait]
impl EntityStore for NotOwner {
    async fn begin(&self, _: Arc<[u8]>, _: &CallOptions) -> Result<Begun> {
        Err(DbaError::NotOwner { name: String::new(), owner: None })
    }

    fn submit(&self, _: Turn, _: Batch, _: Vec<u8>) -> BoxFuture<'static, Result<()>> {
        unreachable!("`begin` never succeeds")
    }

    fn supports(&self, _: &[u8], since: Since) -> bool {
        since <= self.0
    }

    fn rows(&self) -> Arc<dyn Dba> {
        Arc::new(Store::memory().rows(RowKind::Entity))
    }
}

fn unavailable() -> DbaError {
    let (operation, reason) = ("command", "the owner is changing".to_owned());
    DbaError::Ring { operation, reason, outcome: Outcome::NotApplied, is_retryable: true }
}

/// An owner that fails to decode the commands that the first release doesn't know. Every third call fails, as during a
/// failover.
struct Owner(Executor, Arc<AtomicU32>);

#[async_trait]
impl Handler for Owner {
    type Message = Raw;
    type Reply = Raw;
    type State = ();

    async fn activate(&self, _entity: &[u8]) {}

    async fn handle(&self, (): &mut (), Raw(command): Raw, call: &Call) -> Handled<Raw> {
        let calls = self.1.fetch_add(1, Ordering::Relaxed);
        let reply = match command[1..] {
            _ if calls % 3 == 2 => Failure::from(unavailable()).into(),
            [9..=255, ..] | [1, 9..=255, ..] | [4, 6..=255, ..] => {
                Failure::from(DbaError::decode("bytes", "any text")).into()
            }
            _ => self.0.execute(call.entity(), command, &call.options()).await.unwrap(),
        };
        Handled::Now(Raw(Answer::into_bytes(reply)))
    }
}

/// Returns a node that forwards to `owner`, and the number of calls that reached the owner.
fn node(owner: Executor, release: Since) -> (Executor, Arc<AtomicU32>) {
    let calls = Arc::new(AtomicU32::new(0));
    let region = LocalSharding::default().start(REGION, Owner(owner, calls.clone())).unwrap();
    let node = NodeEntities::new(region, Arc::new(NotOwner(release)), Env::system());
    (Executor::remote(Arc::new(node)), calls)
}

#[tokio::test]
async fn an_owner_of_the_first_release_is_reported() {
    let node = || node(Setup::new(false).entities, Since::FirstRelease).0;
    let (soon, condition) = (Expiry::After(Duration::from_secs(1)), ExpiryCondition::Always);
    for error in [
        node().register::<i64>("r").expire(soon, condition).await.unwrap_err().to_string(),
        node().hash::<i64>("h").len().await.unwrap_err().to_string(),
        node()
            .table::<u32, serde_json::Value>("t", &Indexes::new())
            .await
            .err()
            .unwrap()
            .to_string(),
    ] {
        assert!(error.contains("upgrade all nodes first"), "{error}");
    }
}

#[tokio::test]
async fn a_decode_error_of_a_newer_owner_is_not_blamed_on_its_release() {
    let (node, _) = node(Setup::new(false).entities, Since::SecondRelease);
    let error = node.hash::<i64>("h").len().await.unwrap_err();
    assert!(matches!(error, DbaError::Decode { .. }), "{error}");
}

#[tokio::test]
async fn a_command_of_level_2_is_not_sent_before_the_upgrade() {
    let (node, calls) = node(Setup::new(false).entities, Since::SecondRelease);
    let (name, options) = (Arc::from(*b"a"), CallOptions::default());
    let decoded = node.run(&name, Command::Flush, &options).await;
    let encoded = node.execute(&name, Command::Flush.to_bytes().unwrap(), &options).await;
    for error in [decoded, encoded].map(Result::unwrap_err) {
        assert!(error.to_string().contains("before `kvs ring upgrade`"), "{error}");
    }
    assert_eq!(calls.load(Ordering::Relaxed), 0);
}

/// Sends commands to an owner, and refuses those on parts of a string, as a ring below feature level 2 does.
struct BeforeUpgrade(Executor);

#[async_trait]
impl Entities for BeforeUpgrade {
    async fn execute(
        &self,
        name: &Arc<[u8]>,
        command: Vec<u8>,
        options: &CallOptions,
    ) -> Result<Answer> {
        match command[1..] {
            [4, 9, ..] | [15, 10, ..] => {
                Err(DbaError::Unsupported { operation: "this command", on: "before the upgrade" })
            }
            _ => self.0.execute(name, command, options).await,
        }
    }
}

#[tokio::test]
async fn string_commands_give_the_same_results_before_the_upgrade() {
    let old = Executor::remote(Arc::new(BeforeUpgrade(Setup::new(false).entities)));
    for entities in [old, Setup::new(true).entities] {
        let (string, hash) = (entities.register::<Raw>("s"), entities.hash::<Raw>("h"));
        assert_eq!(string.append("1.").await.unwrap(), 2);
        // The executor's clock is in 1970, and the store's is real.
        let centuries = Expiry::After(Duration::from_secs(10_000_000_000));
        assert!(string.expire(centuries, ExpiryCondition::Always).await.unwrap());
        assert_eq!(string.set_range(2, "4").await.unwrap(), 3);
        assert!(!string.set_bit(23, true).await.unwrap());
        assert!(string.bit(23).await.unwrap());
        assert_eq!(string.increment_float("0.25").await.unwrap(), "1.75");
        assert!(string.increment_float("x").await.is_err());
        assert!(string.lifetime().await.unwrap().unwrap().left.is_some());
        for sum in ["0.1", "0.2"] {
            assert_eq!(hash.increment_float("f", "0.1").await.unwrap(), sum);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_watch_falls_back_for_an_owner_of_the_first_release() {
    let owner = Setup::new(false).entities;
    let feed = owner.feed::<u64>("f");
    let mut entries = node(owner, Since::FirstRelease).0.feed("f").watch(None);
    for n in 1..=20 {
        feed.add(&n).await.unwrap();
        assert_eq!(entries.try_next().await.unwrap(), Some(Entry { eid: Eid(n), value: n }));
    }
}

#[tokio::test]
async fn a_client_reports_a_server_that_is_too_old() {
    let client = || {
        let owner = Owner(Setup::new(false).entities, Arc::default());
        Executor::remote(Arc::new(LocalSharding::default().start(REGION, owner).unwrap()))
    };
    let error = client().hash::<i64>("h").len().await.unwrap_err();
    assert!(error.to_string().contains("upgrade all nodes first"), "{error}");
    let error = client().count().await.unwrap_err();
    assert!(error.to_string().contains("before `kvs ring upgrade`"), "{error}");
}

#[tokio::test]
async fn a_client_keeps_the_decode_error_of_a_current_server() {
    let server = Setup::new(true);
    let corrupt = Batch::new().put(header::CLUSTERING, [0xFF]);
    server.store.rows(RowKind::Entity).write(b"h", corrupt).await.unwrap();
    let error = server.entities.hash::<i64>("h").len().await.unwrap_err();
    assert!(matches!(error, DbaError::Decode { .. }), "{error}");
}
