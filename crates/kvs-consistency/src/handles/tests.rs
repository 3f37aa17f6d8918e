//! The lifecycle suite. Every test runs for every row of the registry, so a new data type must be added to
//! [`Fixture::add`] and [`Fixture::items`].

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures_util::TryStreamExt;
use kvs_collections::list::End;
use kvs_collections::register::Condition;
use kvs_collections::stream::StreamId;
use kvs_collections::zset::ZRange;
use kvs_core::entity::expiry::{Expiry, ExpiryCondition};
use kvs_core::entity::{LocalEntities, header};
use kvs_core::env::{Env, ManualClock};
use kvs_core::file::{Files, source};
use kvs_core::{CallOptions, Dba, DbaError, Key, Order, RowKind, Scan, Store};
use kvs_feed::Eid;
use kvs_sort::board::{Mode, Rules};
use kvs_sort::table::Indexes;
use serde_json::{Value as Json, json};

use crate::executor::Executor;
use crate::gc::collect_garbage;
use crate::registry::DataType;

const HOUR: Duration = Duration::from_secs(3_600);
/// More items than a deletion removes at once.
const MEDIUM: Range<u64> = 0..200;
/// More items than one step of the garbage collector deletes, and enough for a leaderboard to store its counts.
const LARGE: Range<u64> = 0..1_250;
/// Items that the others don't contain.
const SMALL: Range<u64> = 5_000..5_003;

struct Fixture {
    kvs: Executor,
    store: Arc<LocalEntities>,
    /// The same rows, without the header cache.
    rows: Arc<dyn Dba>,
    chunks: Arc<dyn Dba>,
    env: Env,
    clock: Arc<ManualClock>,
}

impl Fixture {
    fn new() -> Self {
        let (env, clock) = Env::manual(1_000_000, 7);
        let store = Store::memory();
        let rows: Arc<dyn Dba> = Arc::new(store.rows(RowKind::Entity));
        let chunks = Arc::new(store.rows(RowKind::Chunk));
        let store = Arc::new(LocalEntities::new(rows.clone()).with_clock(env.clock.clone()));
        Self { kvs: Executor::local(store.clone(), env.clone()), store, rows, chunks, env, clock }
    }

    /// Returns the same store as seen through a transaction.
    fn through(&self, kvs: &Executor) -> Self {
        let (store, rows, chunks) = (self.store.clone(), self.rows.clone(), self.chunks.clone());
        let (env, clock) = (self.env.clone(), self.clock.clone());
        Self { kvs: kvs.clone(), store, rows, chunks, env, clock }
    }

    fn files(&self, name: &str) -> Files {
        self.kvs.files(name, self.chunks.clone(), self.env.clone())
    }

    /// Adds items to the entity `name`, and creates it if necessary.
    async fn add(&self, kind: &str, name: &str, items: Range<u64>) {
        let kvs = &self.kvs;
        for items in items.collect::<Vec<_>>().chunks(250) {
            let each = || items.iter().copied();
            match kind {
                "feed" => drop(kvs.feed::<u64>(name).add_all(items).await.unwrap()),
                "sorted" => drop(kvs.sorted::<u64>(name).insert_all(items).await.unwrap()),
                "leaderboard" => {
                    let scores: Vec<_> = each().map(|n| (n, -(n as f64))).collect();
                    kvs.leaderboard::<u64>(name).set_all(&scores).await.unwrap();
                }
                "board" => {
                    let board = kvs.board::<u64, i64>(name, &Rules::default()).await.unwrap();
                    board.submit_all(Mode::Set, each().map(|n| (n, n as i64))).await.unwrap();
                }
                "table" => {
                    let table = kvs.table(name, &Indexes::new().on(["n"])).await.unwrap();
                    let records: Vec<_> = each().map(|n| (n, json!({ "n": n }))).collect();
                    table.put_all(&records).await.unwrap();
                }
                "hash" => {
                    let fields = each().map(|n| (n.to_string(), n));
                    kvs.hash::<u64>(name).put_all(fields).await.unwrap();
                }
                "zset" => {
                    let members = each().map(|n| (n.to_string(), n as f64));
                    kvs.zset::<String>(name).add_all(members).await.unwrap();
                }
                "stream" => {
                    for n in each() {
                        kvs.stream::<String>(name).add([("n", n.to_string())]).await.unwrap();
                    }
                }
                "list" => {
                    let elements = each().map(|n| n.to_string());
                    kvs.list::<String>(name).push_all(End::Back, elements).await.unwrap();
                }
                "set" => {
                    kvs.set::<String>(name).add_all(each().map(|n| n.to_string())).await.unwrap();
                }
                "timeline" => {
                    kvs.timeline::<u64>(name).follow(each().map(|n| n.to_string())).await.unwrap();
                }
                "register" => {
                    let all = [self.items(kind, name).await, items.to_vec()].concat();
                    let register = kvs.register::<Vec<u64>>(name);
                    register.set_until(&all, Condition::Always, Expiry::Kept).await.unwrap();
                }
                "directory" => {
                    for n in each() {
                        self.files(name).put(&n.to_string(), source::bytes(b"")).await.unwrap();
                    }
                }
                kind => panic!("the registered type {kind} has no sample"),
            }
        }
    }

    /// Reads the items of the entity `name`, in ascending order. A missing entity has none.
    async fn items(&self, kind: &str, name: &str) -> Vec<u64> {
        let kvs = &self.kvs;
        let mut items: Vec<u64> = match kind {
            "feed" => {
                let entries = kvs.feed::<u64>(name).all(None);
                entries.map_ok(|entry| entry.value).try_collect().await.unwrap()
            }
            "sorted" => kvs.sorted::<u64>(name).flatten().try_collect().await.unwrap(),
            "leaderboard" => {
                let board = kvs.leaderboard::<u64>(name);
                let standings: Vec<_> = board.standings().try_collect().await.unwrap();
                if let Some(last) = standings.last() {
                    assert_eq!(board.rank(&last.member).await.unwrap(), Some(last.rank));
                }
                standings.iter().map(|standing| standing.member).collect()
            }
            "board" | "table" if kvs.type_of(name).await.unwrap().is_none() => Vec::new(),
            "board" => {
                let (board, mut entries) = (kvs.existing_board::<u64, i64>(name), Vec::new());
                for rank in (1..=board.len().await.unwrap()).step_by(1_000) {
                    entries.extend(board.page(rank, 1_000).await.unwrap().entries);
                }
                if let Some(last) = entries.last() {
                    assert_eq!(board.get(&last.member).await.unwrap().as_ref(), Some(last));
                }
                entries.iter().map(|entry| entry.member).collect()
            }
            "table" => {
                let table = kvs.existing_table::<u64, Json>(name);
                assert_eq!(table.verify().await.unwrap().problems, [""; 0]);
                table.find(["n"]).stream().map_ok(|row| row.key).try_collect().await.unwrap()
            }
            "hash" => kvs.hash::<u64>(name).all().map_ok(|(_, n)| n).try_collect().await.unwrap(),
            "zset" => {
                let set = kvs.zset::<String>(name);
                let members = set.range(ZRange::ALL, Order::Ascending).await.unwrap();
                if let Some((last, _)) = members.last() {
                    assert_eq!(set.rank(&**last, Order::Descending).await.unwrap(), Some(0));
                }
                members.iter().map(|(member, _)| member.parse().unwrap()).collect()
            }
            "stream" => {
                let all = StreamId::MIN..=StreamId::MAX;
                let entries = kvs.stream::<String>(name).entries(all, Order::Ascending);
                entries
                    .map_ok(|it| it.fields[0].1.parse::<u64>().unwrap())
                    .try_collect()
                    .await
                    .unwrap()
            }
            "list" | "set" => {
                let all = if kind == "list" { kvs.list(name).all() } else { kvs.set(name).all() };
                all.map_ok(|item: String| item.parse::<u64>().unwrap()).try_collect().await.unwrap()
            }
            "timeline" => {
                let feeds = kvs.timeline::<u64>(name).following().await.unwrap();
                feeds.iter().map(|feed| str::from_utf8(feed).unwrap().parse().unwrap()).collect()
            }
            "register" => kvs.register(name).get().await.unwrap().unwrap_or_default(),
            "directory" => {
                let files = self.files(name).list("").await.unwrap();
                files.map_ok(|file| file.name.parse::<u64>().unwrap()).try_collect().await.unwrap()
            }
            kind => panic!("the registered type {kind} has no sample"),
        };
        items.sort_unstable();
        items
    }

    async fn assert_items(&self, kind: &str, name: &str, expected: Range<u64>) {
        assert_eq!(self.kvs.type_of(name).await.unwrap().as_deref(), Some(kind));
        assert_eq!(self.items(kind, name).await, expected.collect::<Vec<_>>(), "{kind}");
    }

    /// Checks that no reader finds the entity `name`, which is the only one in the store.
    async fn assert_absent(&self, kind: &str, name: &str) {
        assert_eq!(self.kvs.type_of(name).await.unwrap(), None, "{kind}");
        assert_eq!(self.items(kind, name).await, [0_u64; 0], "{kind}");
        assert_eq!(self.ttl(name).await, None, "{kind}");
        assert_eq!(self.dump(name).await, [], "{kind}");
        assert_eq!(self.kvs.names("").try_collect::<Vec<_>>().await.unwrap(), [], "{kind}");
        assert_eq!(self.kvs.count().await.unwrap().keys, 0, "{kind}");
    }

    /// Collects garbage, and checks that only the rows of the current entity remain, if there is one.
    async fn assert_collected(&self, name: &str) {
        collect_garbage(&*self.store, &self.env).await;
        assert_eq!(self.stored_rows(name).await, self.dump(name).await.len());
    }

    async fn stored_rows(&self, name: &str) -> usize {
        let rows = self.rows.stream(name.as_bytes(), Scan::all());
        rows.try_collect::<Vec<_>>().await.unwrap().len()
    }

    async fn dump(&self, name: &str) -> Vec<(Vec<u8>, Vec<u8>)> {
        self.kvs.rows_of(name).try_concat().await.unwrap()
    }

    async fn remove(&self, name: &str) -> Result<bool, DbaError> {
        self.kvs.remove(name, &CallOptions::default()).await
    }

    async fn expire(&self, name: &str, expiry: Expiry) -> Result<bool, DbaError> {
        self.kvs.expire(name, expiry, ExpiryCondition::Always, &CallOptions::default()).await
    }

    async fn ttl(&self, name: &str) -> Option<Option<Duration>> {
        self.kvs.lifetime(name, &CallOptions::default()).await.unwrap().map(|it| it.left)
    }
}

/// Returns the types that can be deleted, expired and renamed.
fn kinds_with_layout() -> impl Iterator<Item = &'static str> {
    DataType::ALL.iter().filter(|it| it.layout.is_some()).map(|it| it.name)
}

#[tokio::test]
async fn a_deletion_is_one_small_write_and_the_rows_go_later() {
    for kind in kinds_with_layout() {
        let f = Fixture::new();
        f.add(kind, "k", LARGE).await;
        f.assert_items(kind, "k", LARGE).await;
        let before = f.stored_rows("k").await;
        assert!(f.remove("k").await.unwrap() && !f.remove("k").await.unwrap(), "{kind}");
        assert!(before - f.stored_rows("k").await <= 129, "{kind}");
        f.assert_absent(kind, "k").await;
        f.assert_collected("k").await;

        // This reuses the first keys, and whatever the store has cached about them.
        f.add(kind, "k", SMALL).await;
        f.assert_items(kind, "k", SMALL).await;
        assert!(f.remove("k").await.unwrap());
        assert_eq!(f.stored_rows("k").await, 0, "a small {kind} leaves no garbage");
    }
}

#[tokio::test]
async fn writes_keep_the_ttl_and_an_expired_entity_is_absent() {
    for kind in kinds_with_layout() {
        let f = Fixture::new();
        assert!(!f.expire("k", Expiry::After(HOUR)).await.unwrap());
        f.add(kind, "k", 0..100).await;
        assert_eq!(f.ttl("k").await, Some(None), "{kind}");
        assert!(f.expire("k", Expiry::After(HOUR)).await.unwrap());
        assert!(f.expire("k", Expiry::Never).await.unwrap());
        f.clock.advance(2 * HOUR);
        f.assert_collected("k").await;

        assert!(f.expire("k", Expiry::After(HOUR)).await.unwrap());
        f.add(kind, "k", 100..LARGE.end).await;
        f.assert_collected("k").await;
        assert_eq!(f.ttl("k").await, Some(Some(HOUR)), "{kind}");
        assert_eq!(f.kvs.count().await.unwrap().expiring, 1, "{kind}");
        f.assert_items(kind, "k", LARGE).await;

        f.clock.advance(HOUR);
        f.assert_absent(kind, "k").await;
        f.clock.advance(HOUR);
        collect_garbage(&*f.store, &f.env).await;
        assert!(f.stored_rows("k").await <= usize::from(kind == "register"), "{kind}");

        f.add(kind, "k", MEDIUM).await;
        assert_eq!(f.ttl("k").await, Some(None), "{kind}");
        assert!(f.expire("k", Expiry::AtMs(1)).await.unwrap());
        f.assert_absent(kind, "k").await;
        f.assert_collected("k").await;
    }
}

#[tokio::test]
async fn any_type_can_reuse_a_name_at_once() {
    for (old, new) in
        kinds_with_layout().flat_map(|old| DataType::ALL.iter().map(move |it| (old, it.name)))
    {
        for how in ["deleted", "expired", "expired and compacted"] {
            let f = Fixture::new();
            f.add(old, "k", MEDIUM).await;
            if how == "deleted" {
                f.remove("k").await.unwrap();
            } else {
                f.expire("k", Expiry::After(HOUR)).await.unwrap();
                f.clock.advance(HOUR);
            }
            if how == "expired and compacted" {
                f.rows.delete(&Key::new("k", header::CLUSTERING)).await.unwrap();
            }
            for _ in 0..2 {
                f.add(new, "k", SMALL).await;
                f.assert_items(new, "k", SMALL).await;
                f.assert_collected("k").await;
                f.assert_items(new, "k", SMALL).await;
                assert_eq!(f.ttl("k").await, Some(None), "{new} after {old} was {how}");
                if f.remove("k").await.is_err() {
                    break;
                }
            }
        }
    }
}

#[tokio::test]
async fn a_rename_keeps_the_ttl_and_replaces_a_large_target_in_a_small_write() {
    for kind in kinds_with_layout() {
        let f = Fixture::new();
        f.add(kind, "to", LARGE).await;
        f.add(kind, "from", SMALL).await;
        f.expire("from", Expiry::After(HOUR)).await.unwrap();
        let before = f.stored_rows("to").await;
        let step =
            f.kvs.transaction(["from", "to", "copy"], &CallOptions::default()).await.unwrap();
        assert!(
            step.copy("from", "copy").await.unwrap() && step.rename("from", "to").await.unwrap()
        );
        step.commit().await.unwrap();

        assert!(f.stored_rows("to").await + 135 >= before, "{kind}");
        assert_eq!(f.stored_rows("from").await, 0, "{kind}");
        for name in ["to", "copy"] {
            f.assert_items(kind, name, SMALL).await;
            f.assert_collected(name).await;
            f.assert_items(kind, name, SMALL).await;
            assert_eq!(f.ttl(name).await, Some(Some(HOUR)), "{kind}");
        }
        f.clock.advance(HOUR);
        f.add(kind, "copy", 0..1).await;
        f.assert_items(kind, "copy", 0..1).await;
    }
}

#[tokio::test]
async fn a_dump_has_the_ttl_but_no_garbage() {
    for data_type in DataType::ALL {
        let (kind, from, to) = (data_type.name, Fixture::new(), Fixture::new());
        let can_expire = data_type.layout.is_some();
        for f in [&from, &to] {
            f.add("sorted", "k", MEDIUM).await;
            f.remove("k").await.unwrap();
        }
        from.add(kind, "k", SMALL).await;
        assert_eq!(from.expire("k", Expiry::After(HOUR)).await.is_ok(), can_expire, "{kind}");
        let rows = from.dump("k").await;
        assert!(rows.len() < 10, "{kind}");

        let mut loader = to.kvs.load("k");
        for (clustering, value) in rows {
            loader.add(clustering, value).await.unwrap();
        }
        loader.finish().await.unwrap();
        to.assert_items(kind, "k", SMALL).await;
        assert_eq!(to.ttl("k").await, Some(can_expire.then_some(HOUR)), "{kind}");
        if can_expire {
            to.clock.advance(HOUR);
            to.add(kind, "k", 0..1).await;
            to.assert_items(kind, "k", 0..1).await;
        }
    }
}

#[tokio::test]
async fn a_transaction_deletes_recreates_and_expires_atomically() {
    for kind in kinds_with_layout() {
        let f = Fixture::new();
        f.add(kind, "k", LARGE).await;
        for is_committed in [false, true] {
            f.assert_items(kind, "k", LARGE).await;
            let step = f.kvs.transaction(["k"], &CallOptions::default()).await.unwrap();
            let inside = f.through(&step);
            assert!(inside.remove("k").await.unwrap());
            inside.add(kind, "k", SMALL).await;
            assert!(inside.expire("k", Expiry::After(HOUR)).await.unwrap());
            inside.assert_items(kind, "k", SMALL).await;
            if is_committed {
                step.commit().await.unwrap();
            }
        }
        f.assert_collected("k").await;
        f.assert_items(kind, "k", SMALL).await;
        assert_eq!(f.ttl("k").await, Some(Some(HOUR)), "{kind}");
    }
}

#[tokio::test]
async fn set_replaces_only_redis_types() {
    for data_type in DataType::ALL {
        let (kind, f) = (data_type.name, Fixture::new());
        f.add(kind, "k", MEDIUM).await;
        let _has_ttl = f.expire("k", Expiry::After(HOUR)).await;
        let (register, value) = (f.kvs.register::<Vec<u64>>("k"), SMALL.collect());
        assert!(!register.overwrite(&value, Condition::IfAbsent, Expiry::Never).await.unwrap());
        let result = register.overwrite(&value, Condition::IfPresent, Expiry::Kept).await;
        if !data_type.is_replaced_by_set {
            assert!(matches!(result, Err(DbaError::WrongType { .. })), "{kind}: {result:?}");
            f.assert_items(kind, "k", MEDIUM).await;
            continue;
        }
        assert!(result.unwrap(), "{kind}");
        f.assert_items("register", "k", SMALL).await;
        assert_eq!(f.ttl("k").await, Some(Some(HOUR)), "{kind}");
        f.assert_collected("k").await;
        f.remove("k").await.unwrap();
        assert!(!register.overwrite(&value, Condition::IfPresent, Expiry::Never).await.unwrap());
    }
}

#[tokio::test]
async fn a_type_without_a_layout_is_neither_deleted_nor_expired() {
    for data_type in DataType::ALL.iter().filter(|it| it.layout.is_none()) {
        let f = Fixture::new();
        f.add(data_type.name, "k", SMALL).await;
        for result in [f.remove("k").await, f.expire("k", Expiry::AtMs(1)).await] {
            assert!(matches!(result, Err(DbaError::WrongType { .. })), "{result:?}");
        }
        f.assert_collected("k").await;
        f.assert_items(data_type.name, "k", SMALL).await;
    }
}

#[tokio::test]
async fn the_removal_marks_of_a_deleted_feed_spare_its_successor() {
    let f = Fixture::new();
    f.add("feed", "k", MEDIUM).await;
    assert!(f.kvs.feed::<u64>("k").remove(Eid(2)).await.unwrap());
    f.remove("k").await.unwrap();
    f.add("feed", "k", SMALL).await;
    f.assert_collected("k").await;
    f.assert_items("feed", "k", SMALL).await;
}

#[tokio::test]
async fn clearing_a_copy_does_not_reach_the_generation_of_the_replaced_set() {
    let f = Fixture::new();
    let set = f.kvs.sorted::<u64>("to");
    f.add("sorted", "to", SMALL).await;
    set.clear().await.unwrap();
    f.add("sorted", "to", MEDIUM).await;
    f.add("sorted", "from", SMALL).await;
    let step = f.kvs.transaction(["from", "to"], &CallOptions::default()).await.unwrap();
    assert!(step.rename("from", "to").await.unwrap());
    step.commit().await.unwrap();
    set.clear().await.unwrap();
    f.add("sorted", "to", SMALL).await;
    f.assert_items("sorted", "to", SMALL).await;
}

#[tokio::test]
async fn a_cleared_set_or_leaderboard_loses_its_ttl_at_once() {
    let f = Fixture::new();
    for kind in ["sorted", "leaderboard"] {
        f.add(kind, kind, SMALL).await;
        f.expire(kind, Expiry::After(HOUR)).await.unwrap();
    }
    f.kvs.sorted::<u64>("sorted").clear().await.unwrap();
    f.kvs.leaderboard::<u64>("leaderboard").clear().await.unwrap();
    assert_eq!((f.ttl("sorted").await, f.ttl("leaderboard").await), (Some(None), Some(None)));
}

/// An application may keep rows without a header through `entity::run`.
#[tokio::test]
async fn rows_that_never_had_a_header_are_not_garbage() {
    let f = Fixture::new();
    f.rows.put(&Key::new("k", [0x10]), vec![7]).await.unwrap();
    collect_garbage(&*f.store, &f.env).await;
    assert_eq!(f.stored_rows("k").await, 1);
}
