//! Sets, compared with a `BTreeSet`, and the work that their commands do.

use std::collections::{BTreeMap, BTreeSet};

use kvs_core::codec::Bytes;
use kvs_core::entity::operation::OperationError;

use super::*;
use crate::fixture::Fixture;
use crate::member::HEAD_BYTES;

/// Every third member is long, and differs from the other long ones only in its tail.
fn member(n: usize) -> Bytes {
    let head = if n.is_multiple_of(3) { HEAD_BYTES } else { 0 };
    Bytes([vec![b'x'; head], n.to_string().into()].concat())
}

impl Fixture {
    async fn add_members(&self, numbers: impl IntoIterator<Item = usize>) -> u64 {
        self.run(SetCommand::Add { members: numbers.into_iter().map(member).collect() }).await
    }

    async fn pop_members(&self, count: u64) -> Vec<Bytes> {
        self.run(SetCommand::Pop { count }).await
    }
}

#[tokio::test]
async fn stored_format_is_stable() {
    let f = Fixture::new();
    f.add_members([1, 0]).await;
    let stored = f.stored().await;
    assert!(stored[0].1.starts_with(b"\x01\x03set\x01\x01") && stored[0].1.ends_with(&[2]));
    let prefix = &stored[1].0[..9];
    assert_eq!(prefix[0], 0xB0);
    let long = [&[b'x'; 128][..], blake3::hash(&member(0).0).as_bytes()].concat();
    let (first, second) = (0_u64.to_be_bytes(), 1_u64.to_be_bytes());
    let row = |kind, key: &[u8], value: &[u8]| ([prefix, &[kind], key].concat(), value.to_vec());
    let expected = [
        row(0, b"1", &first),
        row(0, &long, &second),
        row(1, &first, b"1"),
        row(1, &second, &long),
        row(2, &long, b"0"),
    ];
    assert_eq!(stored[1..], expected);
}

#[tokio::test]
async fn random_commands_agree_with_a_model() {
    let (f, mut model) = (Fixture::new(), BTreeSet::new());
    for _ in 0..1_000 {
        let members: Vec<_> = (0..f.below(8)).map(|_| member(f.below(30))).collect();
        match f.below(5) {
            0 | 1 => {
                let added = members.iter().filter(|it| model.insert((*it).clone())).count();
                assert_eq!(f.run::<u64>(SetCommand::Add { members }).await, added as u64);
            }
            2 => {
                let removed = members.iter().filter(|it| model.remove(*it)).count();
                assert_eq!(f.run::<u64>(SetCommand::Remove { members }).await, removed as u64);
            }
            3 => {
                let popped = f.pop_members(members.len() as u64).await;
                assert_eq!(popped.len(), members.len().min(model.len()));
                assert!(popped.iter().all(|it| model.remove(it)));
            }
            _ => {
                let expected: Vec<_> = members.iter().map(|it| model.contains(it)).collect();
                assert_eq!(f.run::<Vec<bool>>(SetCommand::Contains { members }).await, expected);
            }
        }
        let mut all: Vec<Bytes> = f.run(SetCommand::Members).await;
        all.sort();
        assert!(all.iter().eq(&model));
    }
    f.pop_members(u64::MAX).await;
    assert_eq!(f.stored().await, []);
}

#[tokio::test]
async fn pops_never_scan_and_samples_are_uniform_while_a_set_drains() {
    let f = Fixture::new();
    f.add_members(0..500).await;
    f.take_cost();
    for _ in 0..490 {
        f.pop_members(1).await;
        let [reads, writes, scans] = f.take_cost();
        assert!(reads <= 3 && writes <= 6 && scans == 0, "{reads} {writes} {scans}");
    }
    let mut counts = BTreeMap::<Bytes, u32>::new();
    let sample = SetCommand::Sample { count: 5_000, is_distinct: false };
    for member in f.run::<Vec<Bytes>>(sample).await {
        *counts.entry(member).or_default() += 1;
    }
    assert!(counts.len() == 10 && counts.values().all(|count| (400..600).contains(count)));
}

#[tokio::test]
async fn a_scan_finds_every_member_that_outlasts_it() {
    let f = Fixture::new();
    f.add_members(0..300).await;
    let (mut seen, mut next) = (BTreeSet::new(), Some(0));
    while let Some(from) = next {
        let page: Vec<Bytes>;
        (page, next) = f.run(SetCommand::Scan { from, limit: 7 }).await;
        seen.extend(page.into_iter().chain(f.pop_members(3).await));
        f.add_members([1_000 + from as usize]).await;
    }
    assert!((0..300).all(|n| seen.contains(&member(n))));
}

#[tokio::test]
async fn a_large_set_is_emptied_in_one_small_write_and_huge_counts_are_refused() {
    let f = Fixture::new();
    f.add_members(0..1_001).await;
    for command in [
        SetCommand::Sample { count: u64::MAX, is_distinct: false },
        SetCommand::Add { members: vec![member(1); MEMBERS_AT_ONCE_MAX + 1] },
        SetCommand::Add { members: vec![Bytes(vec![0; MEMBER_BYTES_MAX + 1])] },
    ] {
        let result = f.try_run::<()>(command).await;
        assert!(matches!(result, Err(OperationError::Dba(DbaError::Limit(_)))));
    }
    f.take_cost();
    assert_eq!(f.pop_members(u64::MAX).await.len(), 1_001);
    assert_eq!(f.take_cost()[1], 1);
    assert_eq!(f.add_members([1]).await, 1);
}
