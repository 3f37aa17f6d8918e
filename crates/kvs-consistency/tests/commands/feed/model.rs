//! Seeded random writes. Reads must match a model, and so must each reader that replays the changes.

use std::collections::BTreeMap;

use kvs_core::env::{Clock, Random, SeededRandom};
use kvs_feed::{Eid, EntryRef, FeedChange, FeedEvent, FeedPosition, FeedStart, Retention};

use super::*;

type Entries = BTreeMap<Eid, FeedItem<u64>>;

#[derive(Default)]
struct Model {
    entries: Entries,
    head: u64,
    retention: Retention,
}

impl Model {
    fn add(&mut self, key: Option<String>, value: u64, now_ms: u64) {
        self.head += 1;
        let eid = Eid(self.head);
        self.entries.insert(eid, FeedItem { eid, time_ms: Some(now_ms), key, revision: 1, value });
    }

    fn find(&self, target: &EntryRef) -> Option<Eid> {
        let is_target = |item: &&FeedItem<u64>| match target {
            EntryRef::Eid(eid) => item.eid == *eid,
            EntryRef::Key(key) => item.key.as_ref() == Some(key),
        };
        self.entries.values().find(is_target).map(|item| item.eid)
    }

    fn edit(&mut self, target: &EntryRef, value: u64) -> Option<Eid> {
        let eid = self.find(target)?;
        let item = self.entries.get_mut(&eid)?;
        (item.value, item.revision) = (value, item.revision + 1);
        Some(eid)
    }

    /// Removes the entries that fail `keep`, and returns their number.
    fn retain(&mut self, keep: impl Fn(&FeedItem<u64>) -> bool) -> u64 {
        let before = self.entries.len();
        self.entries.retain(|_, item| keep(item));
        (before - self.entries.len()) as u64
    }

    fn apply_retention(&mut self, now_ms: u64) {
        let age_ms = self.retention.max_age.map_or(u64::MAX, |age| age.as_millis() as u64);
        self.retain(|item| now_ms - item.time_ms.unwrap() < age_ms);
        while self.entries.len() as u64 > self.retention.max_entries.unwrap_or(u64::MAX) {
            self.entries.pop_first();
        }
    }
}

/// A copy of the feed that is built from its changes.
#[derive(Clone, Default)]
struct Reader {
    entries: Entries,
    position: FeedPosition,
    last_added: Eid,
}

impl Reader {
    /// Applies a change, and checks that it neither repeats an add nor repeats or skips a revision.
    fn apply(&mut self, change: &FeedChange<u64>) {
        match &change.event {
            FeedEvent::Added(item) => {
                assert!(item.eid > self.last_added, "{change:?}");
                self.last_added = item.eid;
                self.entries.insert(item.eid, item.clone());
            }
            FeedEvent::Edited(item) => {
                let before = self.entries.insert(item.eid, item.clone());
                assert_eq!(before.unwrap().revision + 1, item.revision, "{change:?}");
            }
            FeedEvent::Removed { eid, .. } => drop(self.entries.remove(eid)),
            FeedEvent::Trimmed { through } => self.entries.retain(|eid, _| eid > through),
            FeedEvent::Reset(_) => *self = Self::default(),
        }
        self.position = change.position.to_string().parse().unwrap();
    }

    /// Reads a page and disconnects after its first `taken` changes.
    async fn read_some(&mut self, feed: &Feed<u64>, limit: usize, taken: usize) {
        let page = feed.read_changes(FeedStart::After(self.position), limit).await.unwrap();
        page.changes.iter().take(taken).for_each(|change| self.apply(change));
    }

    /// Reads until there is no more, and returns the changes.
    async fn catch_up(&mut self, feed: &Feed<u64>, limit: usize) -> Vec<FeedChange<u64>> {
        let mut all = Vec::new();
        loop {
            let page = feed.read_changes(FeedStart::After(self.position), limit).await.unwrap();
            page.changes.iter().for_each(|change| self.apply(change));
            self.position = page.position;
            all.extend(page.changes);
            if !page.more {
                return all;
            }
        }
    }
}

struct Run {
    f: Fixture,
    model: Model,
    random: SeededRandom,
}

impl Run {
    fn below(&self, limit: u64) -> u64 {
        self.random.next_u64() % limit
    }

    async fn write(&mut self) {
        let (value, now_ms) = (self.random.next_u64(), self.f.clock.now_ms());
        let eid = Eid(self.model.head.saturating_sub(self.below(12)));
        let key = format!("k{}", self.below(8));
        let target = if self.below(2) == 0 { EntryRef::Eid(eid) } else { key.clone().into() };
        let (choice, size) = (self.below(100), self.below(20));
        let (feed, model) = (&self.f.feed, &mut self.model);
        match choice {
            0..25 => {
                model.add(None, value, now_ms);
                assert_eq!(feed.add(&value).await.unwrap(), Eid(model.head));
            }
            25..29 => {
                let values = vec![value; 4 * size as usize];
                values.iter().for_each(|value| model.add(None, *value, now_ms));
                feed.add_all(&values).await.unwrap();
            }
            29..49 => {
                let eid = model.edit(&key.clone().into(), value).unwrap_or_else(|| {
                    model.add(Some(key.clone()), value, now_ms);
                    Eid(model.head)
                });
                assert_eq!(feed.put(key, &value).await.unwrap().eid, eid);
            }
            49..61 => {
                let eid = model.edit(&target, value);
                assert_eq!(feed.edit(target, &value).await.unwrap().map(|it| it.eid), eid);
            }
            61..75 => {
                let eid = model.find(&target);
                model.retain(|item| Some(item.eid) != eid);
                assert_eq!(feed.remove_item(target).await.unwrap(), eid);
            }
            75..78 => {
                let removed = model.retain(|item| item.eid >= eid);
                assert_eq!(feed.remove_after(eid).await.unwrap(), removed);
            }
            78 => assert_eq!(feed.clear().await.unwrap(), model.retain(|_| false)),
            79..83 => {
                let max_age = (value % 3 == 0).then_some(10 * SECOND);
                model.retention = Retention { max_entries: (size > 3).then_some(size), max_age };
                feed.set_retention(model.retention).await.unwrap();
            }
            83 => {
                *model = Model::default();
                self.f.delete().await;
            }
            84 if feed.info().await.unwrap().position != FeedPosition::default() => {
                self.f.copy("f", "copy").await;
                self.f.copy("copy", "f").await;
            }
            85..89 => self.f.collect_garbage().await,
            _ => self.f.clock.advance(Duration::from_millis(250 * size)),
        }
        self.model.apply_retention(self.f.clock.now_ms());
    }

    async fn check_reads(&self) {
        let (feed, entries) = (&self.f.feed, &self.model.entries);
        assert_eq!(feed.len().await.unwrap(), entries.len() as u64);
        let all: Vec<_> = feed.all(None).map_ok(|entry| entry.eid).try_collect().await.unwrap();
        assert!(all.iter().eq(entries.keys().rev()));

        let since_ms = self.f.clock.now_ms() - 250 * self.below(60);
        let until_ms = since_ms + 250 * self.below(60);
        let is_within =
            |item: &&FeedItem<u64>| (since_ms..until_ms).contains(&item.stamp().time_ms);
        let expected: Vec<_> = entries.values().filter(is_within).cloned().collect();
        let range = FeedRange::default().since_ms(since_ms).until_ms(until_ms);
        let found: Vec<_> = feed.items(range.oldest_first()).try_collect().await.unwrap();
        assert_eq!(found, expected);
        let newest = feed.range(range, 3).await.unwrap();
        assert!(newest.items.iter().eq(expected.iter().rev().take(3)));
        assert_eq!(newest.next, expected.iter().rev().nth(3).map(|item| item.eid));
        assert_eq!(feed.count(range, 5).await.unwrap(), expected.len().min(5) as u64);
    }

    /// Checks that a reader can catch up by itself, and then continue on a shared stream that is behind it.
    async fn check_splice(&mut self, shared: &mut Reader, own: &Reader) {
        let mut own = own.clone();
        own.catch_up(&self.f.feed, 7).await;
        let (can_join, mut seen) = (shared.position <= own.position, Some(own.position));
        for _ in 0..3 {
            self.write().await;
        }
        for change in shared.catch_up(&self.f.feed, 5).await.iter().filter(|_| can_join) {
            seen = seen.filter(|_| !matches!(change.event, FeedEvent::Reset(_)));
            if !seen.is_some_and(|position| position.includes(change)) {
                own.apply(change);
            }
        }
        assert_eq!(shared.entries, self.model.entries);
        assert!(!can_join || own.entries == self.model.entries);
    }
}

async fn run(seed: u64) {
    eprintln!("seed {seed}");
    let mut run =
        Run { f: Fixture::new(), model: Model::default(), random: SeededRandom::new(seed) };
    let (mut shared, mut readers) = (Reader::default(), vec![Reader::default(); 3]);
    for step in 0..300 {
        run.write().await;
        run.check_reads().await;
        for (reader, pause) in readers.iter_mut().zip([1, 4, 20]) {
            let (limit, taken) = (1 + run.below(6) as usize, run.below(8) as usize);
            match run.below(4 * pause) {
                0 => {
                    reader.catch_up(&run.f.feed, limit).await;
                    assert_eq!(reader.entries, run.model.entries, "step {step}");
                }
                1..4 => reader.read_some(&run.f.feed, limit, taken).await,
                _ => {}
            }
        }
        if step % 10 == 0 {
            run.check_splice(&mut shared, &readers[1]).await;
        }
    }
    run.f.feed.clear().await.unwrap();
    run.f.clock.advance(DAY);
    run.f.collect_garbage().await;
    assert!(run.f.rows().await <= 1, "only the header is left");
}

#[tokio::test]
async fn reads_and_replays_match_the_model() {
    for seed in 0..12 {
        run(seed).await;
    }
}

#[tokio::test]
#[ignore = "a thousand seeds"]
async fn reads_and_replays_match_the_model_for_many_seeds() {
    for seed in 12..1_000 {
        run(seed).await;
    }
}
