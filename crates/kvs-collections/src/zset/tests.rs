//! Sorted sets, compared with a sorted list, and the work that their commands do.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Included, Unbounded};

use xxhash_rust::xxh3::xxh3_64;

use super::*;
use crate::fixture::Fixture;
use crate::member::HEAD_BYTES;

impl Fixture {
    async fn add(&self, members: impl IntoIterator<Item = ScoredMember>) {
        let (members, condition) = (Vec::from_iter(members), AddCondition::default());
        for members in members.chunks(2_000).map(<[_]>::to_vec) {
            let _: Added = self.run(ZSetCommand::Add { members, condition }).await;
        }
    }

    async fn page(&self, range: ZRange, offset: u64, limit: u64) -> Vec<ScoredMember> {
        self.run(ZSetCommand::Range { range, is_reversed: false, offset, limit }).await
    }
}

fn short(n: u64) -> Bytes {
    Bytes(format!("{n:06}").into())
}

/// Returns a member that differs from the others only in its tail.
fn long(n: u64) -> Bytes {
    Bytes([vec![b'x'; 2 * HEAD_BYTES], short(n).0].concat())
}

#[tokio::test]
async fn stored_format_is_stable() {
    let f = Fixture::new();
    let member = vec![b'x'; HEAD_BYTES + 1];
    f.add([(Bytes("a".into()), -2.0), (Bytes(member.clone()), 2.0)]).await;
    let stored = f.stored().await;
    assert!(stored[0].1.starts_with(b"\x01\x04zset\x01\x01") && stored[0].1.ends_with(&[2]));
    let prefix = &stored[1].0[..9];
    assert_eq!(prefix[0], 0x90);

    let (minus_two, two) = (&b"\x3F\xFF\xFF\xFF\xFF\xFF\xFF\xFF"[..], &b"\xC0\0\0\0\0\0\0\0"[..]);
    let (head, label) = (&member[..128], &b"\x01\x80\0\0\0\0\0\0\0\0"[..]);
    let digest = blake3::hash(&member).as_bytes().to_vec();
    let row = |id: &[u8]| [prefix, &[0], &xxh3_64(id).to_be_bytes()[2..], id].concat();
    for expected in [
        (row(b"a"), minus_two.to_vec()),
        (row(&[head, &digest].concat()), [two, label, b"x"].concat()),
        ([prefix, &[1, 2], minus_two, b"a"].concat(), vec![]),
        ([prefix, &[1, 2], two, head, label, &digest].concat(), vec![]),
    ] {
        assert!(stored.contains(&expected), "{expected:?} is not in {stored:?}");
    }
}

#[tokio::test]
async fn the_order_is_that_of_a_sort_for_members_of_any_length() {
    let (f, mut model) = (Fixture::new(), BTreeMap::new());
    let random = |below: u64| f.env.random.next_u64() % below;
    let member = || match random(4) {
        0 => Bytes([vec![b'x'; HEAD_BYTES - 1], vec![0; random(4) as usize]].concat()),
        1 => Bytes(vec![b'x'; [0, HEAD_BYTES, HEAD_BYTES + 1, 5_000][random(4) as usize]]),
        _ => long(random(60)),
    };
    let scores = [f64::NEG_INFINITY, -1.5, -0.0, 0.0, 0.0, f64::MIN_POSITIVE, f64::INFINITY];
    for _ in 0..200 {
        let added: Vec<_> =
            (0..random(8)).map(|_| (member(), scores[random(7) as usize])).collect();
        model.extend(added.clone());
        f.add(added).await;
        let members = vec![member(), member()];
        let existed = members.iter().filter(|member| model.remove(*member).is_some()).count();
        assert_eq!(f.run::<u64>(ZSetCommand::Remove { members }).await, existed as u64);

        let mut sorted = Vec::from_iter(model.clone());
        sorted.sort_by(|(_, one), (_, other)| one.partial_cmp(other).unwrap());
        assert_eq!(f.page(ZRange::ALL, 0, u64::MAX).await, sorted);
        let member = member();
        let rank = sorted.iter().rev().position(|(other, _)| *other == member);
        let found: Option<u64> = f.run(ZSetCommand::Rank { member, is_reversed: true }).await;
        assert_eq!(found, rank.map(|rank| rank as u64));
        let count = f.run::<u64>(ZSetCommand::Count { range: ZRange::scores(-0.0..f64::INFINITY) });
        let is_within = |score: &&f64| (0.0..f64::INFINITY).contains(*score);
        assert_eq!(count.await, model.values().filter(is_within).count() as u64);
    }
}

#[tokio::test]
async fn ranks_counts_and_offsets_do_not_scan() {
    const LEN: u64 = 6_000;
    // The entries of long members don't stay in the cache of blocks.
    for (member, warm_max) in [(short as fn(u64) -> Bytes, LEN / 4), (long, 2 * LEN / 3)] {
        let f = Fixture::new();
        f.add((0..LEN).map(|n| (member(n), 0.0))).await;
        let last = LEN - 1;
        let from_middle = || ZRange::Lex(Included(member(LEN / 2)), Unbounded);
        // The first round loads the counts.
        for rows_max in [usize::MAX, warm_max as usize] {
            f.take_cost();
            let rank = ZSetCommand::Rank { member: member(last), is_reversed: false };
            assert_eq!(f.run::<Option<u64>>(rank).await, Some(last));
            for (range, count) in [(from_middle(), LEN / 2), (ZRange::scores(0.0..=0.0), LEN)] {
                assert_eq!(f.run::<u64>(ZSetCommand::Count { range }).await, count);
            }
            assert_eq!(f.page(ZRange::scores(0.0..), last, 5).await, [(member(last), 0.0)]);
            let rows_read = f.take_cost()[0];
            assert!(rows_read < rows_max, "read {rows_read} rows, expected under {rows_max}");
        }
    }
}

#[tokio::test]
async fn a_new_score_reads_two_rows_and_writes_four() {
    let f = Fixture::new();
    f.add((0..1_001).map(|n| (short(n), 0.0))).await;
    f.take_cost();
    for n in 1..=34 {
        f.add([(short(n), 1.0)]).await;
        // The member's row and the journal, and then both entries. A full journal adds the checkpoint.
        let checkpoints = usize::from(n.is_multiple_of(17));
        assert_eq!(f.take_cost(), [2 + checkpoints, 4 + checkpoints, 0], "score {n}");
    }
}

#[tokio::test]
async fn a_long_member_among_ties_costs_a_few_reads() {
    const LEN: u64 = 3_000;
    let (f, condition) = (Fixture::new(), AddCondition::default());
    let job = |n: u64| long(xxh3_64(&n.to_be_bytes()));
    let rows_read = || f.take_cost()[0] as u64;
    f.add((0..LEN).map(|n| (job(n), 1.0))).await;
    f.add((LEN..LEN + 50).map(|n| (job(n), 0.0))).await;

    rows_read();
    for n in 0..50 {
        f.add([(job(2 * LEN + n), 1.0)]).await;
        let increment = ZSetCommand::Increment { member: job(LEN + n), by: 1.0, condition };
        assert_eq!(f.run::<Option<f64>>(increment).await, Some(1.0));
    }
    let each = rows_read() / 100;
    assert!(each < 100, "an add read {each} rows");

    f.add((3 * LEN..3 * LEN + 1_000).map(|n| (job(n), 1.0))).await;
    let all = rows_read();
    assert!(all < 4 * LEN, "an add of 1,000 members read {all} rows");

    let sorted = Vec::from_iter(f.page(ZRange::ALL, 0, u64::MAX).await.into_iter().map(|it| it.0));
    assert!(sorted.is_sorted() && sorted.len() as u64 == LEN + 1_100);
    // The highest score makes the second round search the whole set.
    for more in 0..2 {
        rows_read();
        for (rank, member) in sorted.iter().enumerate().step_by(205) {
            let range = ZRange::Lex(Included(member.clone()), Unbounded);
            let count: u64 = f.run(ZSetCommand::Count { range }).await;
            assert_eq!(count, (sorted.len() - rank + more) as u64);
        }
        let each = rows_read() / 20;
        assert!(each < 500, "a count from a member read {each} rows");
        f.add([(Bytes("z".into()), 2.0)]).await;
    }

    rows_read();
    let sample = ZSetCommand::Sample { count: 1_000, is_distinct: false };
    assert_eq!(f.run::<Vec<ScoredMember>>(sample).await.len(), 1_000);
    let all = rows_read();
    assert!(all < 5 * LEN, "a sample of 1,000 members read {all} rows");
}

#[tokio::test]
async fn a_queue_that_keeps_emptying_leaves_no_rows_and_never_scans_its_past() {
    let f = Fixture::new();
    for n in 0..300 {
        f.add((0..=n % 3).map(|more| (short(3 * n + more), n as f64))).await;
        let pop = ZSetCommand::Pop { count: u64::MAX, is_reversed: false };
        assert_eq!(f.run::<Vec<ScoredMember>>(pop).await.len() as u64, 1 + n % 3);
        assert_eq!(f.stored().await, []);
    }
    for range in f.rows.take_ranges() {
        let (Included(start) | Excluded(start), Included(end) | Excluded(end)) = &range else {
            panic!("an unbounded scan: {range:?}");
        };
        assert!(
            start.len() > 9 && start.get(..9) == end.get(..9),
            "several generations: {range:?}"
        );
    }
}

#[tokio::test]
async fn scans_and_samples_return_each_member_once() {
    let f = Fixture::new();
    let all: BTreeSet<_> = (0..200).flat_map(|n| [short(n), long(n)]).collect();
    f.add(all.iter().map(|member| (member.clone(), 1.0))).await;
    let (mut scanned, mut next) = (Vec::new(), Some(0));
    while let Some(from) = next {
        let page: ZSetPage = f.run(ZSetCommand::Scan { from, limit: 7 }).await;
        scanned.extend(page.members.into_iter().map(|(member, _)| member));
        next = page.next;
    }
    scanned.sort_unstable();
    assert!(scanned.iter().eq(&all));

    for (count, is_distinct, len) in [(399, true, 399), (u64::MAX, true, 400), (900, false, 900)] {
        let sample: Vec<ScoredMember> = f.run(ZSetCommand::Sample { count, is_distinct }).await;
        let distinct: BTreeSet<_> = sample.iter().map(|(member, _)| member.clone()).collect();
        assert_eq!((sample.len(), distinct.len() == len), (len, is_distinct));
        assert!(distinct.is_subset(&all));
    }
}

#[tokio::test]
async fn refused_commands_change_nothing() {
    let (f, condition) = (Fixture::new(), AddCondition::default());
    f.add([(short(0), f64::INFINITY)]).await;
    let (before, huge) = (f.stored().await, Bytes(vec![0; MEMBER_BYTES_MAX + 1]));
    let increment = ZSetCommand::Increment { member: short(0), by: f64::NEG_INFINITY, condition };
    for (command, reason) in [
        (increment, "not a number"),
        (
            ZSetCommand::Add { members: vec![(short(1), 1.0), (short(2), f64::NAN)], condition },
            "NaN",
        ),
        (ZSetCommand::Add { members: vec![(huge, 1.0)], condition }, "length in bytes of a member"),
        (ZSetCommand::RemoveRange { range: ZRange::scores(f64::NAN..) }, "NaN"),
        (ZSetCommand::Sample { count: u64::MAX, is_distinct: false }, "number of random members"),
    ] {
        let error = f.try_run::<()>(command).await.unwrap_err().to_string();
        assert!(error.contains(reason), "{error}");
        assert_eq!(f.stored().await, before);
    }
}
