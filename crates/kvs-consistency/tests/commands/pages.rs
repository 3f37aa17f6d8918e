//! Size limits and snapshot consistency of pages.

use std::sync::Arc;

use async_trait::async_trait;
use futures_util::TryStreamExt;
use kvs_consistency::{Answer, Command, Entities, Executor};
use kvs_core::codec::Bytes;
use kvs_core::limits::VALUE_BYTES_MAX;
use kvs_core::{CallOptions, Order, Result, Session};

use crate::commands::Setup;

const MIB: usize = 1 << 20;

/// The part of a write's 16 MiB that keys and headers use.
const ENTRY_OVERHEAD: usize = 128;

#[tokio::test]
async fn a_page_ends_at_its_size_limit() {
    for setup in Setup::all() {
        let feed = setup.entities.feed::<Bytes>("large");
        let sizes = [14 * MIB, 4 * MIB - 9, 1, VALUE_BYTES_MAX - ENTRY_OVERHEAD, 3 * MIB];
        for size in sizes {
            feed.add(&Bytes(vec![7; size])).await.unwrap();
        }
        let newest_first: Vec<_> = sizes.into_iter().rev().collect();
        let read = feed.all(None).map_ok(|entry| entry.value.0.len());
        assert_eq!(read.try_collect::<Vec<_>>().await.unwrap(), newest_first);

        assert_eq!(feed.page(None, 1).await.unwrap().len(), 1);
        let error = feed.page(None, 2).await.unwrap_err().to_string();
        assert_eq!(error, "entries in a reply of 16 MiB is 2, the limit is 1");
    }
}

#[tokio::test]
async fn the_largest_entry_fits_in_a_command_and_a_reply() {
    for setup in Setup::all() {
        let entry = Bytes(vec![7; VALUE_BYTES_MAX - ENTRY_OVERHEAD]);
        let options = CallOptions::default().session(Session::new());
        let feed = setup.entities.feed::<Bytes>("large").with(options);
        let eid = feed.add(&entry).await.unwrap();
        assert_eq!(feed.get(eid).await.unwrap().unwrap().value, entry);
        let error = feed.add(&Bytes(vec![7; VALUE_BYTES_MAX])).await.unwrap_err().to_string();
        assert!(error.contains("the limit is 16777216"), "{error}");
    }
}

#[tokio::test]
async fn a_page_has_a_limit() {
    for setup in Setup::all() {
        let (feed, set) = (setup.entities.feed::<u8>("f"), setup.entities.sorted::<u8>("s"));
        assert!(feed.page(None, 10_000).await.unwrap().is_empty());
        assert!(set.page(.., Order::Ascending, 10_000).await.unwrap().is_empty());
        let error = feed.page(None, 10_001).await.unwrap_err().to_string();
        assert_eq!(error, "items in a reply is 10001, the limit is 10000");
        assert!(set.page(.., Order::Ascending, 10_001).await.is_err());

        feed.add(&1).await.unwrap();
        set.insert(&1).await.unwrap();
        assert!(feed.page(None, 0).await.unwrap().is_empty());
        assert!(set.page(.., Order::Ascending, 0).await.unwrap().is_empty());
    }
}

/// A router that clears the entity after each query.
struct ClearsAfterQuery(Executor);

#[async_trait]
impl Entities for ClearsAfterQuery {
    async fn execute(
        &self,
        name: &Arc<[u8]>,
        command: Vec<u8>,
        options: &CallOptions,
    ) -> Result<Answer> {
        let is_query = Command::from_bytes(&command)?.is_query();
        let answer = self.0.execute(name, command, options).await;
        if is_query {
            match &**name {
                b"feed" => self.0.feed::<u32>("feed").clear().await?,
                b"set" => self.0.sorted::<u32>("set").clear().await?,
                _ => self.0.leaderboard::<u32>("board").clear().await?,
            };
        }
        answer
    }
}

#[tokio::test]
async fn a_page_is_a_snapshot() {
    let restless = Executor::remote(Arc::new(ClearsAfterQuery(Setup::new(false).entities)));
    let feed = restless.feed::<u32>("feed");
    let (set, board) = (restless.sorted::<u32>("set"), restless.leaderboard::<u32>("board"));
    let numbers: Vec<u32> = (0..2_000).collect();
    let newest_first: Vec<u32> = numbers.iter().rev().copied().collect();
    for n in &numbers {
        feed.add(n).await.unwrap();
        set.insert(n).await.unwrap();
        board.set(n, f64::from(*n)).await.unwrap();
    }
    let entries = feed.page(None, 5_000).await.unwrap();
    assert!(entries.iter().map(|entry| entry.value).eq(newest_first.iter().copied()));
    assert_eq!(set.page(.., Order::Ascending, 5_000).await.unwrap(), numbers);
    let best = board.top(5_000).await.unwrap();
    assert!(best.iter().map(|line| line.member).eq(newest_first));
    assert_eq!((feed.len().await.unwrap(), set.len().await.unwrap()), (0, 0));
}
