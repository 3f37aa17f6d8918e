//! Streams, compared with a model, and the work that their commands do.

use std::collections::BTreeMap;

use kvs_core::Value;
use kvs_core::codec::Bytes;
use kvs_core::entity::operation::Operation;
use kvs_core::env::Env;

use super::*;
use crate::fixture::Fixture;

impl Fixture {
    /// Runs a command of the group `g`.
    async fn in_group<T: Value>(&self, command: GroupCommand) -> T {
        self.run(StreamCommand::Group { name: bytes("g"), command }).await
    }

    async fn add_entry(&self, ms: u64, trim: Option<Trim>) -> StreamId {
        self.run::<Option<Appended>>(add(NewId::AtMs(ms), trim)).await.unwrap().id
    }

    async fn fill(&self, ms: Range<u64>) {
        let items = ms.map(|ms| StreamItem::Entry(entry(StreamId::new(ms, 0)))).collect();
        self.run(StreamCommand::Restore { items }).await
    }

    async fn create_group(&self) {
        let (name, after) = (bytes("g"), Some(StreamId::MIN));
        self.run(StreamCommand::CreateGroup { name, after, entries_read: None, may_create: true })
            .await
    }

    async fn deliver(&self, consumer: Bytes, limit: u64) -> Vec<StreamId> {
        ids(self.in_group(GroupCommand::Deliver { consumer, limit, needs_ack: true }).await)
    }

    async fn dump(&self) -> Vec<StreamItem> {
        let (mut items, mut next) = (Vec::new(), Some(DumpCursor::default()));
        while let Some(cursor) = next {
            let page: DumpPage = self.run(StreamCommand::Dump(cursor)).await;
            items.extend(page.items);
            next = page.next;
        }
        items
    }

    async fn clean_up_stream(&self) {
        while self.run::<(u64, bool)>(StreamCommand::Cleanup).await.1 {}
    }

    fn take_rows_written(&self) -> usize {
        self.take_cost()[1]
    }

    /// Returns the ids at which the scans since the last call started.
    fn take_scans(&self) -> Vec<StreamId> {
        use std::ops::Bound::{Excluded, Included};
        let ids = self.rows.take_ranges().into_iter().filter_map(|range| match range {
            (Included(key) | Excluded(key), Included(_) | Excluded(_)) => {
                Some(StreamId::from_bits(u128::from_be_bytes(*key.last_chunk().unwrap())))
            }
            _ => None,
        });
        ids.collect()
    }
}

fn bytes(text: &str) -> Bytes {
    Bytes(text.into())
}

fn entry(id: StreamId) -> StreamEntry {
    StreamEntry { id, fields: vec![(bytes("f"), bytes("v"))] }
}

fn ids(entries: Vec<StreamEntry>) -> Vec<StreamId> {
    entries.iter().map(|entry| entry.id).collect()
}

fn add(id: NewId, trim: Option<Trim>) -> StreamCommand {
    StreamCommand::Add { id, fields: entry(StreamId::MIN).fields, may_create: true, trim }
}

#[tokio::test]
async fn stored_format_is_stable() {
    let f = Fixture::new();
    f.create_group().await;
    f.add_entry(2, None).await;
    f.deliver(bytes("c"), 1).await;
    let stored = f.stored().await;
    let state = [1, 2, 0, 2, 0, 2, 0, 0, 0, 1, 0, 0, 0, 1, 1, 0, 0];
    assert!(stored[0].1.starts_with(b"\x01\x06stream\x01\x01") && stored[0].1.ends_with(&state));
    let prefix = &stored[1].0[..9];
    assert_eq!(prefix[0], 0xD0);

    let (id, zero) = (&(2_u128 << 64).to_be_bytes()[..], &[0; 8][..]);
    let key = |parts: &[&[u8]]| [prefix, &parts.concat()].concat();
    let expected = [
        (key(&[&[0, 0, 0, 0, 0], id]), vec![1, 1, 1, 1, b'f', 1, b'v']),
        (key(&[b"\x01g"]), vec![1, 1, 0, 2, 0, 1, 1, 1, 1, 1, 2, 0, 2, 0, 0]),
        (key(&[&[2], zero, b"\0c"]), vec![1, 1, 0, 0, 1, 2, 0, 2, 0, 0]),
        (key(&[&[2], zero, &[1], id]), vec![1, 1, 1, b'c', 0, 1]),
        (key(&[&[2], zero, &[2], zero, id]), vec![]),
    ];
    assert_eq!(stored[1..], expected);
}

#[tokio::test]
async fn a_poll_marks_a_consumer_as_seen_and_a_delivery_as_active() {
    let (mut f, (env, clock)) = (Fixture::new(), Env::manual(0, 7));
    f.env = env;
    f.create_group().await;
    for (after_ms, has_entry, expected) in [
        (5, false, (5, None)),
        (0, true, (5, Some(5))),
        (99, false, (5, Some(5))),
        (1, false, (105, Some(5))),
        (100, false, (205, Some(5))),
    ] {
        clock.advance(std::time::Duration::from_millis(after_ms));
        if has_entry {
            f.add_entry(1, None).await;
        }
        f.deliver(bytes("c"), 1).await;
        let found: Vec<(ConsumerInfo, Option<u64>)> = f.in_group(GroupCommand::Activity).await;
        assert_eq!((found[0].0.seen_ms, found[0].1), expected);
    }
    let (key, value) = f.stored().await.pop().unwrap();
    assert_eq!(key[9..], [2, 0, 0, 0, 0, 0, 0, 0, 0, 3, 0, 0, 0, 0, 0, 0, 0, 0]);
    assert_eq!(value, [1, 1, 1, 5]);
    f.in_group::<Removed>(GroupCommand::DeleteConsumer { consumer: bytes("c") }).await;
    assert_eq!(f.stored().await.len(), 3, "the header, the entry and the group");
}

/// A stream with one group.
#[derive(Default)]
struct Model {
    entries: Vec<StreamId>,
    last_delivered: StreamId,
    /// The consumer and the number of deliveries.
    pending: BTreeMap<StreamId, (Bytes, u64)>,
}

impl Model {
    fn trim(&mut self, trim: Trim) -> u64 {
        let len = self.entries.len();
        let excess = match trim.keep {
            Keep::Newest(kept) => len.saturating_sub(kept as usize),
            Keep::From(id) => self.entries.partition_point(|entry| *entry < id),
        };
        let due = excess.min(trim.limit.map_or(len, |limit| limit as usize));
        let removed = if trim.is_approximate && due < len { due - due % 100 } else { due };
        self.entries.drain(..removed).len() as u64
    }

    fn pending_of(&self, consumer: &Bytes) -> Vec<StreamId> {
        self.pending.iter().filter(|(_, (owner, _))| owner == consumer).map(|(id, _)| *id).collect()
    }

    async fn assert_matches(&self, f: &Fixture) {
        let (mut entries, mut pending) = (Vec::new(), BTreeMap::new());
        for item in f.dump().await {
            match item {
                StreamItem::Entry(entry) => entries.push(entry.id),
                StreamItem::Pending { entry, .. } => {
                    _ = pending.insert(entry.id, (entry.consumer, entry.deliveries))
                }
                _ => {}
            }
        }
        assert_eq!((&entries, &pending), (&self.entries, &self.pending));
        let info = f.run::<Option<StreamInfo>>(StreamCommand::Info).await.unwrap();
        let ends = [entries.first(), entries.last()].map(|id| id.copied().unwrap_or_default());
        assert_eq!(
            (info.len, [info.first_entry_id, info.last_entry_id]),
            (entries.len() as u64, ends)
        );
        let summary: PendingSummary = f.in_group(GroupCommand::PendingSummary).await;
        assert_eq!(summary.ids, pending.keys().next().copied().zip(pending.keys().last().copied()));
        assert_eq!(summary.len, pending.len() as u64);
        for consumer in summary.consumers {
            assert_eq!(consumer.pending, self.pending_of(&consumer.name).len() as u64);
        }
    }
}

#[tokio::test]
async fn random_commands_agree_with_a_model() {
    for seed in 0..3 {
        let (f, mut model, mut next_ms) = (Fixture::new(), Model::default(), 1);
        let random = Env::manual(0, seed).0.random;
        let below = |limit: u64| random.next_u64() % limit;
        f.create_group().await;
        for step in 0..250 {
            let consumer = bytes(["a", "b", ""][below(3) as usize]);
            let near = |ids: Vec<StreamId>| {
                let start = [0, ids.len().saturating_sub(2), below(ids.len() as u64 + 1) as usize];
                let count = [1, 3, 120][below(3) as usize];
                Vec::from_iter(ids.into_iter().skip(start[below(3) as usize]).take(count))
            };
            let keep = match below(2) {
                0 => Keep::Newest([0, 5, 150, 1_200][below(4) as usize]),
                _ => Keep::From(StreamId::new((next_ms + 1_u64).saturating_sub(below(400)), 0)),
            };
            let trim = match below(3) {
                0 => Trim::exact(keep),
                1 => Trim::approximate(keep),
                _ => Trim { limit: Some(250), ..Trim::approximate(keep) },
            };
            match below(14) {
                0..3 => {
                    let added =
                        next_ms..next_ms + [1, 2, 30, 30, 130, 130, 1_100][below(7) as usize];
                    model.entries.extend(added.clone().map(|ms| StreamId::new(ms, 0)));
                    next_ms = added.end;
                    f.fill(added).await;
                }
                3 => {
                    model.entries.push(f.add_entry(next_ms, Some(trim)).await);
                    model.trim(trim);
                    next_ms += 1;
                }
                4 => assert_eq!(
                    f.run::<Removed>(StreamCommand::Trim(trim)).await.entries,
                    model.trim(trim)
                ),
                5 => {
                    let ids = near(model.entries.clone());
                    model.entries.retain(|id| ids.binary_search(id).is_err());
                    assert_eq!(ids.len() as u64, f.run::<u64>(StreamCommand::Delete { ids }).await);
                }
                6 | 7 => {
                    let unread = model.entries.iter().filter(|id| **id > model.last_delivered);
                    let expected = Vec::from_iter(unread.take(70).copied());
                    assert_eq!(f.deliver(consumer.clone(), 70).await, expected);
                    model.last_delivered = expected.last().copied().unwrap_or(model.last_delivered);
                    model
                        .pending
                        .extend(expected.into_iter().map(|id| (id, (consumer.clone(), 1))));
                }
                8 => {
                    let ids = near(model.pending.keys().copied().collect());
                    model.pending.retain(|id, _| ids.binary_search(id).is_err());
                    assert_eq!(
                        ids.len() as u64,
                        f.in_group::<u64>(GroupCommand::Acknowledge { ids }).await
                    );
                }
                9 => {
                    let claimed = near(model.pending.keys().copied().collect());
                    for id in &claimed {
                        let (_, deliveries) = model.pending.remove(id).unwrap();
                        if model.entries.binary_search(id).is_ok() {
                            model.pending.insert(*id, (consumer.clone(), deliveries + 1));
                        }
                    }
                    let claim =
                        GroupCommand::Claim { consumer, ids: claimed, options: Box::default() };
                    f.in_group::<Vec<StreamEntry>>(claim).await;
                }
                10 => {
                    let expected = model.pending_of(&consumer);
                    for id in expected.iter().filter(|id| model.entries.binary_search(id).is_ok()) {
                        model.pending.get_mut(id).unwrap().1 += 1;
                    }
                    let again =
                        GroupCommand::Redeliver { consumer, after: StreamId::MIN, limit: u64::MAX };
                    assert_eq!(ids(f.in_group(again).await), expected);
                }
                11 => {
                    let expected = model.pending_of(&consumer).len() as u64;
                    model.pending.retain(|_, (owner, _)| *owner != consumer);
                    let removed: Removed =
                        f.in_group(GroupCommand::DeleteConsumer { consumer }).await;
                    assert_eq!(removed, Removed { entries: expected, has_more: false });
                }
                12 => {
                    // An emptied stream may reuse the ids of rows that are still waiting for the garbage collector.
                    let last_id = model.entries.last().copied().unwrap_or_default();
                    let set = StreamCommand::SetLastId {
                        last_id,
                        entries_added: None,
                        max_deleted_id: None,
                    };
                    f.run::<()>(set).await;
                    f.in_group::<()>(GroupCommand::Seek {
                        after: Some(StreamId::MIN),
                        entries_read: None,
                    })
                    .await;
                    (next_ms, model.last_delivered) = (last_id.ms + 1, StreamId::MIN);
                }
                _ => _ = f.run::<(u64, bool)>(StreamCommand::Cleanup).await,
            }
            if step % 10 == 9 {
                model.assert_matches(&f).await;
            }
        }
        assert!(f.run::<bool>(StreamCommand::DestroyGroup { name: bytes("g") }).await);
        f.clean_up_stream().await;
        assert_eq!(f.stored().await.len(), 1 + model.entries.len(), "seed {seed}");
    }
}

#[tokio::test]
async fn large_removals_write_little_and_the_cleanup_deletes_their_rows() {
    let f = Fixture::new();
    f.fill(1..3_001).await;
    f.create_group().await;
    assert_eq!(f.deliver(bytes("c"), 1_500).await.len(), 1_500);
    let (items, copy) = (f.dump().await, Fixture::new());
    for batch in items.chunks(1_000).chain(items.chunks(2_000).skip(1)) {
        copy.run::<()>(StreamCommand::Restore { items: batch.to_vec() }).await;
    }
    assert_eq!(copy.dump().await, items);

    f.take_rows_written();
    assert_eq!(
        f.run::<Removed>(StreamCommand::Trim(Trim::exact(Keep::Newest(2)))).await.entries,
        2_998
    );
    assert!(f.run::<bool>(StreamCommand::DestroyGroup { name: bytes("g") }).await);
    assert!(f.take_rows_written() < 1_010);
    f.create_group().await;
    assert_eq!(f.deliver(bytes("c"), 10).await, [2_999, 3_000].map(|ms| StreamId::new(ms, 0)));
    f.clean_up_stream().await;
    // The header, the group and the consumer, and three rows for each entry.
    assert_eq!(f.stored().await.len(), 3 + 2 * 3);
}

#[tokio::test]
async fn capped_adds_scan_once_in_a_hundred() {
    let window = |ms: u64| Keep::From(StreamId::new(ms.saturating_sub(200), 0));
    for keep in [window as fn(u64) -> Keep, |_| Keep::Newest(200)] {
        let f = Fixture::new();
        for ms in 1..=1_000 {
            f.add_entry(ms, Some(Trim::approximate(keep(ms)))).await;
        }
        assert!(f.take_scans().len() <= 10);
        assert!((201..=301).contains(&f.stored().await.len()));
    }
}

#[tokio::test]
async fn a_busy_group_never_scans_far_into_its_past() {
    let f = Fixture::new();
    f.create_group().await;
    for ms in 1..=500 {
        // One entry is always pending.
        f.add_entry(ms, Some(Trim::exact(Keep::Newest(2)))).await;
        f.deliver(bytes("c"), 10).await;
        f.in_group::<u64>(GroupCommand::Acknowledge { ids: vec![StreamId::new(ms - 1, 0)] }).await;
        for consumer in [None, Some(bytes("c"))] {
            let filter = Box::new(PendingFilter { consumer, ..PendingFilter::default() });
            assert_eq!(
                f.in_group::<PendingPage>(GroupCommand::Pending(filter)).await.entries.len(),
                1
            );
        }
        assert!(f.take_scans().iter().all(|start| start.ms + 101 >= ms), "at {ms}");
    }
    assert_eq!(f.stored().await.len(), 7);

    // The first poll creates the consumer.
    f.deliver(bytes("idle"), 10).await;
    f.take_rows_written();
    assert_eq!(f.deliver(bytes("idle"), 10).await, []);
    assert_eq!((f.take_rows_written(), f.take_scans()), (0, vec![]));
}

#[test]
fn an_add_needs_only_the_header_and_ids_outrun_a_slower_clock() {
    let mut header: Option<Vec<u8>> = None;
    for (now_ms, expected) in [(9, (9, 0)), (9, (9, 1)), (3, (9, 2)), (10, (10, 0))] {
        let add = add(NewId::Auto, Some(Trim::approximate(Keep::Newest(1))));
        assert!(add.is_header_only() && !header.as_ref().is_some_and(|it| add.needs_rows(it)));
        let (output, batch) =
            add.apply_to_header(b"s", header.as_deref(), &Env::manual(now_ms, 7).0).unwrap();
        let id = output.take::<Option<Appended>>().unwrap().unwrap().id;
        assert_eq!(((id.ms, id.seq), batch.len()), (expected, 2));
        header = batch.ops()[1].value().map(<[u8]>::to_vec);
    }
}
