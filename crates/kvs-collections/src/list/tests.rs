//! Lists, compared with a vector, and the work that their commands do.

use kvs_core::DbaError;
use kvs_core::codec::Bytes;
use kvs_core::entity::operation::OperationError;

use super::*;
use crate::array::clamp;
use crate::fixture::Fixture;

const ALL: ListCommand = ListCommand::Range { first: 0, last: -1 };

fn text(n: impl ToString) -> Bytes {
    Bytes(n.to_string().into())
}

impl Fixture {
    async fn push(&self, end: End, elements: impl IntoIterator<Item = Bytes>) -> u64 {
        let elements = elements.into_iter().collect();
        self.run(ListCommand::Push { end, elements, must_exist: false }).await
    }

    async fn pop(&self, end: End, count: u64) -> Vec<Bytes> {
        self.run(ListCommand::Pop { end, count }).await
    }

    async fn remove_all(&self, element: Bytes) -> u64 {
        self.run(ListCommand::Remove { element, from: End::Front, count: u64::MAX }).await
    }

    async fn clean_up(&self) {
        while self.run::<(u64, bool)>(ListCommand::Cleanup).await.1 {}
    }

    /// Returns the number of stored elements.
    async fn element_rows(&self) -> usize {
        let stored = self.stored().await;
        stored.iter().filter(|(key, _)| key.get(9) == Some(&ELEMENTS)).count()
    }
}

#[tokio::test]
async fn stored_format_is_stable() {
    let f = Fixture::new();
    f.push(End::Back, [text('b'), text('c'), text('d')]).await;
    f.push(End::Front, [text('a')]).await;
    f.remove_all(text('c')).await;
    let stored = f.stored().await;
    // The length; low -1, high 3 and the next page; the runs -1..1 and 2..3; no garbage.
    let state = [3, 1, 6, 0, 2, 0, 1, 2, 0, 4, 1, 0];
    assert!(stored[0].1.starts_with(b"\x01\x04list\x01\x01") && stored[0].1.ends_with(&state));
    let prefix = &stored[1].0[..9];
    assert_eq!(prefix[0], 0xC0);
    let row = |kind, number: u64, value: &[u8]| {
        ([prefix, &[kind], &number.to_be_bytes()].concat(), value.to_vec())
    };
    let zero = 1 << 63;
    assert_eq!(stored[1..], [row(0, zero - 1, b"a"), row(0, zero, b"b"), row(0, zero + 2, b"d")]);

    // These make 25 runs, of which the inner 17 move to the first page.
    f.push(End::Back, (0..46).map(|n| text(n % 2))).await;
    f.remove_all(text(0)).await;
    let runs = (4..21).flat_map(|n| [0, 4 * n, 1]);
    let page: Vec<u8> = [1, 1, 17].into_iter().chain(runs).collect();
    assert_eq!(f.stored().await.pop(), Some(row(1, zero, &page)));
}

#[tokio::test]
async fn random_commands_agree_with_a_vector() {
    let (f, mut model) = (Fixture::new(), Vec::<Bytes>::new());
    for step in 0..1_500 {
        let (end, element) = ([End::Front, End::Back][f.below(2)], text(f.below(12)));
        let len = model.len();
        let index = || f.below(2 * len + 4) as i64 - len as i64 - 2;
        // The model works from the front.
        let flip = |model: &mut Vec<Bytes>| {
            if end == End::Back {
                model.reverse();
            }
        };
        match f.below(10) {
            0..=2 => {
                let count = if step % 300 == 150 { 1_500 } else { f.below(12) };
                let elements: Vec<_> = (0..count).map(|_| text(f.below(12))).collect();
                flip(&mut model);
                model.splice(..0, elements.iter().rev().cloned());
                flip(&mut model);
                assert_eq!(f.push(end, elements).await, model.len() as u64);
            }
            3 => {
                let count = f.below(12);
                flip(&mut model);
                let popped: Vec<_> = model.drain(..count.min(len)).collect();
                flip(&mut model);
                assert_eq!(f.pop(end, count as u64).await, popped);
            }
            4 => {
                let count = [1, 2, 40, u64::MAX][f.below(4)];
                let mut left = count;
                flip(&mut model);
                model.retain(|it| {
                    *it != element || left.checked_sub(1).map(|it| left = it).is_none()
                });
                flip(&mut model);
                let removed: u64 = f.run(ListCommand::Remove { element, from: end, count }).await;
                assert_eq!(removed, count - left);
            }
            5 => {
                let (pivot, element) = (element, text(f.below(12)));
                let expected = match model.iter().position(|it| *it == pivot) {
                    Some(index) => {
                        model.insert(index + usize::from(end == End::Back), element.clone());
                        Inserted::Len(model.len() as u64)
                    }
                    None if len == 0 => Inserted::NoList,
                    None => Inserted::NoPivot,
                };
                let inserted: Inserted =
                    f.run(ListCommand::Insert { pivot, side: end, element }).await;
                assert_eq!(inserted, expected);
            }
            6 => {
                let index = index();
                let found = clamp(index, index, len as u64).next();
                let result =
                    f.try_run::<()>(ListCommand::Set { index, element: element.clone() }).await;
                assert_eq!(result.is_ok(), found.is_some());
                found.into_iter().for_each(|index| model[index as usize] = element.clone());
            }
            7 => {
                let (first, last) =
                    (f.below(4), if len > 1_200 { 90 } else { len - f.below(4).min(len) });
                f.run::<()>(ListCommand::Trim { first: first as i64, last: last as i64 }).await;
                model.truncate(last + 1);
                model.drain(..first.min(model.len()));
            }
            8 => {
                let (skip, count, within) = (f.below(3), f.below(5), f.below(len + 2));
                let mut indexes: Vec<_> = (0..len as u64).collect();
                indexes.sort_by_key(|index| if end == End::Back { !index } else { *index });
                let found =
                    indexes.into_iter().take(within).filter(|it| model[*it as usize] == element);
                let expected: Vec<_> = found.skip(skip).take(count).collect();
                let [skip, count, within] = [skip, count, within].map(|it| it as u64);
                let search = Search { from: end, skip, count, within };
                assert_eq!(
                    f.run::<Vec<u64>>(ListCommand::Find { element, search }).await,
                    expected
                );
            }
            _ => {
                let (first, last) = (index(), index());
                let range = clamp(first, last, len as u64);
                let found: Vec<Bytes> = f.run(ListCommand::Range { first, last }).await;
                assert_eq!(found, model[range.start as usize..range.end as usize]);
                let _: (u64, bool) = f.run(ListCommand::Cleanup).await;
            }
        }
        if step % 10 == 0 {
            assert_eq!(f.run::<Vec<Bytes>>(ALL).await, model, "after step {step}");
        }
    }
}

#[tokio::test]
async fn queues_and_stacks_write_one_row_and_never_scan() {
    for (backlog, pop_at) in [(0, End::Back), (5, End::Back), (5, End::Front)] {
        let f = Fixture::new();
        f.push(End::Front, (0..backlog).map(text)).await;
        f.take_cost();
        for n in 0..100 {
            f.push(End::Front, [text(n)]).await;
            f.pop(pop_at, 1).await;
            let [reads, writes, scans] = f.take_cost();
            assert!(reads <= 2 && writes == 4 && scans == 0, "{reads} {writes} {scans}");
        }
        assert_eq!(f.stored().await.len(), if backlog == 0 { 0 } else { 6 });
    }
}

#[tokio::test]
async fn a_pop_reads_its_element_and_writes_two_rows() {
    let f = Fixture::new();
    f.push(End::Back, (0..3).map(text)).await;
    f.take_cost();
    for (end, element) in [(End::Back, 2), (End::Front, 0), (End::Back, 1)] {
        assert_eq!(f.pop(end, 1).await, [text(element)]);
        assert_eq!(f.take_cost(), [1, 2, 0]);
    }
}

#[tokio::test]
async fn a_fragmented_list_has_cheap_indexes_and_leaves_no_rows() {
    let f = Fixture::new();
    f.push(End::Back, (0..4_000).flat_map(|n| [text(n), text("hole")])).await;
    assert_eq!(f.remove_all(text("hole")).await, 4_000);
    f.clean_up().await;
    assert_eq!(f.element_rows().await, 4_000);
    for index in [0, 1_234, 2_000, 3_999] {
        f.take_cost();
        let found: Vec<Bytes> = f.run(ListCommand::Range { first: index, last: index }).await;
        assert!(found == [text(index)] && f.take_cost()[0] <= 5);
    }

    f.run::<()>(ListCommand::Trim { first: 1_500, last: 1_999 }).await;
    assert!(f.take_cost()[1] < 20, "a large trim is a small write");
    // These must not take the positions of the garbage.
    f.push(End::Front, [text(1_499)]).await;
    f.push(End::Back, [text(2_000)]).await;
    f.clean_up().await;
    for n in 1_499..=2_000 {
        assert_eq!(f.pop(End::Front, 1).await, [text(n)]);
    }
    assert_eq!(f.stored().await, []);
}

#[tokio::test]
async fn replies_and_pushes_have_limits() {
    let f = Fixture::new();
    for _ in 0..3 {
        f.push(End::Back, [Bytes(vec![7; 6 << 20])]).await;
    }
    let push = |elements| ListCommand::Push { end: End::Back, elements, must_exist: false };
    for command in [
        ALL,
        ListCommand::Pop { end: End::Front, count: 3 },
        push(vec![text(""); ELEMENTS_AT_ONCE_MAX + 1]),
        push(vec![Bytes(vec![0; ELEMENT_BYTES_MAX + 1])]),
    ] {
        let result = f.try_run::<()>(command).await;
        assert!(matches!(result, Err(OperationError::Dba(DbaError::Limit(_)))));
    }
    let (page, next): (Vec<Bytes>, Option<u64>) =
        f.run(ListCommand::Page { from: 0, limit: 9 }).await;
    assert_eq!((page.len(), next), (2, Some(2)));
    assert_eq!(f.push(End::Back, vec![text(""); 10_001]).await, 10_004, "more than one batch");
}
