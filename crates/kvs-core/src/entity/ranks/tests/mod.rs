mod budget;

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::Arc;

use proptest::prelude::*;

use super::index::{Index, Needs, Rank, Selected, Unread};
use super::keys::Keys;
use super::*;
use crate::batch::Batch;
use crate::dba::Dba;
use crate::entity::EntityStore;
use crate::entity::{self, LocalEntities, Rows};
use crate::error::DbaError;
use crate::format::stored_key::RowKind;
use crate::options::CallOptions;
use crate::scan::Order;
use crate::store::Store;

const NAME: &[u8] = b"name";
const PREFIX: &[u8] = &[0x10, 0x02];

fn block_on<T>(future: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap().block_on(future)
}

pub(super) fn part(options: &CallOptions) -> Part<'_> {
    Part { name: NAME, prefix: PREFIX, by: None, counts: None, in_turn: false, options }
}

/// Applies `changes` in one command, and checks rank queries inside it against `model`.
async fn change(store: &LocalEntities, changes: &[(Vec<u8>, bool)], model: &BTreeSet<Vec<u8>>) {
    let options = CallOptions::default();
    let command = entity::run(store, NAME, &options, |scope| async move {
        for (key, is_put) in changes {
            let row = [PREFIX, key].concat();
            let batch = Batch::new();
            let batch = if *is_put { batch.put(row, []) } else { batch.delete(row) };
            scope.write(NAME, batch).await?;
        }
        check(&*scope, model, changes.iter().map(|(key, _)| key)).await;
        Ok::<_, DbaError>(())
    });
    command.await.unwrap();
}

/// Compares all queries about `keys` with the model.
async fn check<'a>(
    rows: &dyn Dba,
    model: &BTreeSet<Vec<u8>>,
    keys: impl Iterator<Item = &'a Vec<u8>>,
) {
    let options = CallOptions::default();
    let (part, ranks) = (part(&options), entity::ranks(rows).unwrap());
    for (n, key) in keys.enumerate() {
        let before = model.range::<Vec<u8>, _>(..key).count();
        let is_there = model.contains(key);
        for is_there in [false, is_there] {
            assert_eq!(ranks.rank(part, key, is_there).await.unwrap(), before as u64);
        }
        let selected = ranks.select(part, before as u64).await.unwrap();
        assert_eq!(selected.as_ref(), model.iter().nth(before));
        for n in [n % 7, 300] {
            let found = ranks.beyond(part, key, Order::Descending, n).await.unwrap();
            let expected: Vec<_> = model.range::<Vec<u8>, _>(..key).rev().take(n).collect();
            assert_eq!(found.iter().collect::<Vec<_>>(), expected);
            let found = ranks.beyond(part, key, Order::Ascending, n).await.unwrap();
            let expected: Vec<_> = model.iter().filter(|it| *it > key).take(n).collect();
            assert_eq!(found.iter().collect::<Vec<_>>(), expected);
        }
    }
    let beyond_all = ranks.select(part, model.len() as u64).await.unwrap();
    assert_eq!(beyond_all, None);
}

fn key() -> impl Strategy<Value = Vec<u8>> {
    prop_oneof![
        prop::collection::vec(0..3_u8, 1..5),
        any::<u16>().prop_map(|n| [&[7; 9], n.to_be_bytes().as_slice()].concat()),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(16))]

    /// Checks inside commands, between them, with a partly built index, and after invalidation.
    #[test]
    fn ranks_are_those_of_a_set(
        first in prop::collection::btree_set(key(), 0..3_000),
        commands in prop::collection::vec(prop::collection::vec(key(), 1..6), 1..40),
    ) {
        block_on(async {
            let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
            let mut model = BTreeSet::new();
            let rows = first.iter().fold(Batch::new(), |rows, key| rows.put([PREFIX, key].concat(), []));
            store.rows().write(NAME, rows).await.unwrap();
            model.extend(first);
            for (n, keys) in commands.iter().enumerate() {
                // Toggle each key. One that occurs twice ends up unchanged.
                let mut changes = Vec::new();
                for key in keys {
                    let is_put = model.insert(key.clone());
                    if !is_put {
                        model.remove(key);
                    }
                    changes.push((key.clone(), is_put));
                }
                change(&store, &changes, &model).await;
                check(&*store.rows(), &model, keys.iter()).await;
                if n % 16 == 15 {
                    store.forget();
                }
            }
        });
    }

    /// In an index too large for all keys, fingerprints resolve most ranks and the rows resolve the rest.
    #[test]
    fn fingerprints_resolve_most_ranks(
        seed: u64, common in 0..12_usize, removed in 0..4_000_usize,
    ) {
        let key = |n: u64| {
            let number = (n ^ seed).wrapping_mul(0x9E37_79B9_7F4A_7C15).to_be_bytes();
            [vec![b'x'; common], number.to_vec(), vec![b'y'; 60]].concat()
        };
        let mut model: BTreeSet<_> = (0..6_000).map(key).collect();
        let mut index = Index::new(PREFIX, None);
        model.iter().for_each(|key| index.push(key));
        index.counted(None);
        index.compress(usize::MAX);
        for key in (6_000..12_000).map(key) {
            assert!(index.insert(&key) && model.insert(key));
        }
        for key in model.iter().step_by(3).take(removed).cloned().collect::<Vec<_>>() {
            assert!(index.remove(&key) && model.remove(&key));
        }
        index.compress(usize::MAX);
        assert!(index.bytes() < (160 << 10) + 3 * model.len(), "{} bytes", index.bytes());

        let sorted: Vec<_> = model.iter().collect();
        let before = |key: &[u8]| sorted.partition_point(|other| other.as_slice() < key);
        let (mut resolved, mut queried) = (0, 0);
        for _ in 0..2 {
            (resolved, queried) = (0, 0);
            for (position, key) in sorted.iter().enumerate().step_by(7) {
                queried += 1;
                match index.rank(key, true) {
                    Rank::Exact(before) => {
                        assert_eq!(before, position as u64);
                        resolved += 1;
                    }
                    Rank::AtLeast(lower, from) => {
                        assert_eq!(before(&from) as u64, lower);
                        assert!(from <= **key);
                    }
                    Rank::InBlock(block) => {
                        let (start, end) = (before(&block.start), block.end.as_deref());
                        assert_eq!(start as u64, block.before);
                        let mut keys = Keys::default();
                        let end = end.map_or(sorted.len(), before);
                        sorted[start..end].iter().for_each(|key| keys.push(key));
                        assert!((start..end).contains(&position) && index.learn(&block, keys));
                        index.compress(usize::MAX);
                    }
                }
                if let Some(Selected::Key(selected)) = index.select(position as u64) {
                    assert_eq!(&selected, *key);
                }
            }
        }
        assert!(resolved * 20 > 19 * queried, "{resolved} of {queried} ranks");
    }
}

#[test]
fn the_compressed_index_of_a_million_entries_takes_less_than_two_mib() {
    let entry = |n: u64| [n.wrapping_mul(0x9E37_79B9_7F4A_7C15), n].map(u64::to_be_bytes).concat();
    let mut entries: Vec<_> = (0..1_000_000).map(entry).collect();
    entries.sort_unstable();
    let mut index = Index::new(PREFIX, None);
    for (n, block) in entries.chunks(3_000).enumerate() {
        index.push_block(if n == 0 { Vec::new() } else { block[0].clone() }, block.len());
    }
    for block in entries.chunks(3_000) {
        let (unread, mut keys) = (index.unread_for(Needs::Key(&block[0])), Keys::default());
        block.iter().for_each(|entry| keys.push(entry));
        assert!(index.learn(&unread.unwrap(), keys));
        index.compress(usize::MAX);
    }
    for n in 0..50_000 {
        assert!(index.remove(&entry(n)) && index.insert(&entry(1_000_000 + n)));
    }
    index.compress(usize::MAX);
    assert!(index.bytes() < 2 << 20, "{} bytes", index.bytes());
}

/// A block read concurrently with a write may or may not include it.
#[test]
fn a_block_read_during_a_write_is_not_cached() {
    let key = |n: u32| [n.to_be_bytes().as_slice(), &[7; 60]].concat();
    let mut index = Index::new(PREFIX, None);
    (0..20_000).for_each(|n| index.push(&key(n)));
    index.counted(None);
    index.compress(usize::MAX);
    let unread = |index: &Index| {
        let block = index.select(10_000);
        if let Some(Selected::In(block)) = block { Some(block) } else { None }
    };
    let read = |block: &Unread| {
        let mut keys = Keys::default();
        let inside = (0..20_000).map(key).filter(|it| *it >= block.start);
        let inside = inside.filter(|it| block.end.as_ref().is_none_or(|end| it < end));
        inside.for_each(|it| keys.push(&it));
        keys
    };
    let block = unread(&index).unwrap();
    index.is_writing = true;
    assert!(index.learn(&block, read(&block)));
    index.is_writing = false;
    assert!(unread(&index).is_some());

    assert!(index.remove(&key(10_000)));
    assert!(index.learn(&block, read(&block)));
    let block = unread(&index).unwrap();
    assert!(!index.learn(&block, read(&block)), "there is a key that was not counted");

    assert!(index.insert(&key(10_000)));
    let block = unread(&index).unwrap();
    assert!(index.learn(&block, read(&block)));
    assert!(unread(&index).is_none());
}

/// Removals can leave a count-only last block while the initial count is still incomplete.
#[test]
fn counting_continues_after_removals() {
    let key = |n: u32| [n.to_be_bytes().as_slice(), &[7; 60]].concat();
    let mut index = Index::new(PREFIX, None);
    (0..10_000).for_each(|n| index.push(&key(n)));
    index.counted(Some(key(10_000)));
    index.compress(usize::MAX);
    assert!((0..9_900).all(|n| index.remove(&key(n))));
    (10_000..20_000).for_each(|n| index.push(&key(n)));
    index.counted(None);
    assert!(index.select(5_000).is_some());
    assert!(matches!(index.rank(&key(19_999), true), Rank::Exact(10_099)));
}

/// Applies `keys` as toggles to a ranking and its model, and compares all queries before the ranking is written.
async fn toggle(rows: &Rows, prefix: u8, keys: &[Vec<u8>], model: &mut BTreeSet<Vec<u8>>) {
    let mut ranking = Ranking::new(rows, vec![prefix], model.len() as u64);
    for key in keys {
        if model.remove(key) {
            ranking.remove(key);
        } else {
            model.insert(key.clone());
            ranking.insert(key);
        }
    }
    let sorted: Vec<_> = model.iter().cloned().collect();
    assert_eq!(ranking.page(0..u64::MAX, Order::Ascending).await.unwrap(), sorted);
    for key in keys.iter().take(6) {
        let at = sorted.partition_point(|other| other < key);
        let rank = at as u64;
        assert_eq!(ranking.count_before(key).await.unwrap(), rank);
        if model.contains(key) {
            assert_eq!(ranking.rank(key).await.unwrap(), rank);
        }
        assert_eq!(ranking.select(rank).await.unwrap().as_ref(), sorted.get(at));
        let above: Vec<_> = sorted[..at].iter().rev().take(3).cloned().collect();
        assert_eq!(ranking.beyond(key, Order::Descending, 3).await.unwrap(), above);
        let page = ranking.page(rank.saturating_sub(3)..rank, Order::Descending).await;
        assert_eq!(page.unwrap(), above);
        let after = rank + u64::from(model.contains(key));
        let ranks = ranking.ranks_of((Bound::Excluded(key.clone()), Bound::Unbounded)).await;
        assert_eq!(ranks.unwrap(), after..sorted.len() as u64);
        let inverted = (Bound::Included(key.clone()), Bound::Excluded(vec![0]));
        assert_eq!(ranking.ranks_of(inverted).await.unwrap(), rank..rank);
    }
    let mut batch = Batch::new();
    assert_eq!(ranking.finish(&mut batch).await.unwrap(), model.len() as u64);
    rows.write(batch).await.unwrap();
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(8))]

    /// Two rankings of one entity change several times per command, with and without counts in memory.
    #[test]
    fn rankings_are_those_of_sets(
        first in prop::collection::vec(key(), 0..3_000),
        commands in prop::collection::vec(prop::collection::vec(key(), 1..30), 1..12),
    ) {
        block_on(async {
            let bare: Arc<dyn Dba> = Arc::new(Store::memory().rows(RowKind::Entity));
            let (store, options) = (LocalEntities::new(bare.clone()), CallOptions::default());
            let mut models = [BTreeSet::new(), BTreeSet::new()];
            for keys in [&first].into_iter().chain(&commands) {
                let [one, other] = &mut models;
                let command = entity::run(&store, NAME, &options, |scope| async move {
                    let rows = Rows::new(scope, NAME);
                    toggle(&rows, 0x10, keys, one).await;
                    toggle(&rows, 0x11, &keys[keys.len() / 3..], other).await;
                    toggle(&rows, 0x10, &keys[..keys.len() / 4], one).await;
                    Ok::<_, DbaError>(())
                });
                command.await.unwrap();
                for (prefix, model) in (0x10..).zip(&mut models) {
                    // Toggling each key twice writes nothing.
                    let twice = [&keys[..], &keys[..]].concat();
                    toggle(&Rows::new(bare.clone(), NAME), prefix, &twice, model).await;
                    toggle(&Rows::new(store.rows(), NAME), prefix, &twice, model).await;
                }
            }
        });
    }
}

/// Rows that are loaded without counts get them over several writes, none of which scans them all.
#[tokio::test]
async fn missing_counts_are_built_in_steps() {
    const LEN: u32 = 100_000;
    let rows = Rows::new(Arc::new(Store::memory().rows(RowKind::Entity)), NAME);
    let row = |n: u32| [PREFIX, &n.to_be_bytes()].concat();
    for first in (0..LEN).step_by(10_000) {
        let batch = (first..first + 10_000).fold(Batch::new(), |it, n| it.put(row(n), []));
        rows.write(batch).await.unwrap();
    }
    let options = CallOptions::default();
    let part = Part { counts: Some(&[0x10]), ..part(&options) };
    let mut largest = Vec::new();
    for len in (LEN..).step_by(40).take(4) {
        let (mut ranking, mut batch) = (Ranking::new(&rows, vec![0x10], len.into()), Batch::new());
        (len..len + 40).for_each(|n| ranking.insert(&n.to_be_bytes()));
        let len = ranking.finish(&mut batch).await.unwrap();
        rows.write(batch).await.unwrap();
        let blocks = stored::blocks(rows.dba(), part).await.unwrap();
        assert_eq!(blocks.iter().map(|block| block.count).sum::<u64>(), len);
        largest.extend(blocks.iter().map(|block| block.count).max());
    }
    assert!(largest[0] > 60_000 && largest[3] <= 4_096, "{largest:?}");
}

#[test]
fn blocks_start_where_ties_end() {
    let key =
        |n: u32| [u64::from(n / 700) << 48, 7, u64::from(n).wrapping_mul(0x9E37_79B9_7F4A_7C15)];
    let mut sorted: Vec<_> = (0..70_000).map(|n| key(n).map(u64::to_be_bytes).concat()).collect();
    sorted.sort_unstable();
    let (mut index, mut keys) = (Index::new(PREFIX, None), Keys::default());
    index.push_block(Vec::new(), sorted.len());
    sorted.iter().for_each(|key| keys.push(key));
    assert!(index.learn(&index.unread_for(Needs::Keys(1)).unwrap(), keys));
    index.compress(usize::MAX);
    let exact = sorted.iter().filter(|key| matches!(index.rank(key, true), Rank::Exact(_))).count();
    assert!(exact * 10 > 9 * sorted.len(), "{exact} ranks need no read");
}
