//! Writes a base and segments to the buckets of a standby.
//!
//! Each bucket stores its position in the same entry as the rows, and ignores what it has passed. So everything here can be
//! repeated, even by two nodes at once. The position of the first bucket is also the ring's *checkpoint*: a segment is recorded
//! there before any bucket gets it, and a round once all buckets have it.

use std::collections::BTreeMap;

use futures_util::stream::{self, StreamExt, TryStreamExt};
use kvs_core::format::envelope::Envelope;
use kvs_core::{Batch, DbaError, Key, RowKind, StoredRow};
use kvs_macros::boxed;
use kvs_rng::hash::{Bucket, Hashing};
use kvs_rng::layout::Loading;
use kvs_rng::log::Writes;
use kvs_rng::log::shipping::{Applied, Run, Step};
use kvs_rng::node::Node;

use super::import::resume_ttls;
use super::records::{RecordSync, write_records};
use super::state::StandbyStatus;
use crate::archive::cluster::ring_key;
use crate::archive::read::{ArchiveReader, Visitor};
use crate::archive::shipping::entries::{Cut, Selected};
use crate::archive::shipping::error::Result;
use crate::archive::shipping::format::SEGMENT_BYTES;
use crate::chunks;
use crate::internal::USERS;
use crate::jobs::singleton::Singleton;
use crate::kvs::Kvs;
use crate::shipped_records::for_each_record;

/// The index in the checkpoint of a complete round.
pub(super) const DONE: u64 = Applied::DONE;
/// The number of buckets that are written concurrently.
const AT_ONCE: usize = 128;
/// Entries share a step up to this size.
const STEP_BYTES: usize = 128 << 10;

/// The writes of one follower.
pub(super) struct Writer<'a> {
    kvs: &'a Kvs,
    node: &'a Node,
    pub(super) hashing: Hashing,
    pub(super) id: u64,
    pub(super) load: u64,
}

/// The row of a base that has the users, if it has any.
#[derive(Default)]
pub(super) struct BaseUsers(Vec<Writes>);

impl Visitor for BaseUsers {
    fn visit(&mut self, row: &StoredRow) -> kvs_core::Result<()> {
        if let (RowKind::Entity, key) = ring_key(&row.key)?
            && key.partition() == USERS
            && key.clustering().is_empty()
        {
            self.0.push(Writes::new(
                USERS,
                &Batch::new().put([], Envelope::decode(&row.value)?.payload),
            )?);
        }
        Ok(())
    }
}

/// The next steps of each bucket, each with its size.
#[derive(Default)]
struct Steps {
    by_bucket: BTreeMap<Bucket, Vec<(usize, Step)>>,
    bytes: usize,
}

impl Steps {
    fn add(&mut self, bucket: Bucket, position: Applied, writes: Writes) {
        let (steps, size, is_flush) =
            (self.by_bucket.entry(bucket).or_default(), writes.as_bytes().len(), writes.is_flush());
        self.bytes += size;
        match steps.last_mut() {
            Some((bytes, step)) if !is_flush && !step.is_flush && *bytes + size <= STEP_BYTES => {
                (*bytes, step.position) = (*bytes + size, position);
                step.writes.push(writes);
            }
            _ => steps.push((size, Step { position, is_flush, writes: vec![writes] })),
        }
    }
}

impl<'a> Writer<'a> {
    pub(super) fn new(task: &'a Singleton<StandbyStatus>, id: u64, load: u64) -> Result<Self> {
        let (node, layout) = task.ring()?;
        Ok(Self { kvs: &task.kvs, node, hashing: layout.hashing(), id, load })
    }

    pub(super) async fn checkpoint(&self) -> Result<Applied> {
        self.step(Bucket(0), Step::default()).await
    }

    /// Advances the checkpoint, and returns it.
    pub(super) async fn set_checkpoint(
        &self,
        segment: u64,
        index: u64,
        time_ms: u64,
    ) -> Result<Applied> {
        let position = Applied { load: self.load, segment, index, time_ms };
        self.step(Bucket(0), Step { position, ..Step::default() }).await
    }

    /// Makes the ring refuse reads of `keys`, and serve all others.
    pub(super) async fn set_loading(&self, keys: Option<Loading>) -> Result<()> {
        Ok(self.node.set_loading(self.id, keys).await?)
    }

    async fn step(&self, bucket: Bucket, step: Step) -> Result<Applied> {
        Ok(self.node.logs().apply_shipped(self.id, bucket, step).await?)
    }

    #[boxed]
    async fn run(&self, steps: Steps) -> Result<()> {
        let in_order = |(bucket, steps): (Bucket, Vec<(usize, Step)>)| async move {
            for (_, step) in steps {
                self.step(bucket, step).await?;
            }
            Ok(())
        };
        stream::iter(steps.by_bucket).map(Ok).try_for_each_concurrent(AT_ONCE, in_order).await
    }

    /// Applies the entries of a segment that `cut` selects, on the way to `time_ms`.
    #[boxed]
    pub(super) async fn apply(
        &self,
        segment: u64,
        runs: Vec<Run>,
        cut: &mut Cut,
        time_ms: u64,
    ) -> Result<()> {
        if runs.is_empty() {
            return Ok(());
        }
        // Records have no position, so a follower that has been overtaken must not write them.
        let reached = self.set_checkpoint(segment, 0, time_ms).await?;
        if (reached.segment, reached.index) >= (segment, DONE) {
            return Ok(());
        }
        let (mut steps, mut records) = (Steps::default(), BTreeMap::new());
        for run in runs {
            let bucket = run.bucket;
            for Selected { seq: index, writes, .. } in cut.select(run) {
                for_each_record(&writes, |key, it| {
                    _ = records.insert(key, it.map(|it| it.encode()))
                })?;
                if writes.records().is_none() {
                    let writes = resume_ttls(writes)?;
                    steps.add(bucket, Applied { load: self.load, segment, index, time_ms }, writes);
                }
            }
        }
        let (stored, deleted) = records.into_iter().partition(|(_, value)| value.is_some());
        write_records(self.kvs, self.id, stored).await?;
        self.run(steps).await?;
        write_records(self.kvs, self.id, deleted).await
    }

    /// Writes the records among the entries that `cut` selects again, except for the chunks of files.
    #[boxed]
    pub(super) async fn apply_records(&self, runs: Vec<Run>, cut: &mut Cut) -> Result<()> {
        let mut records = BTreeMap::new();
        for Selected { writes, .. } in runs.into_iter().flat_map(|run| cut.select(run)) {
            for_each_record(&writes, |key, it| _ = records.insert(key, it.map(|it| it.encode())))?;
        }
        records.retain(|key, _| chunks::name(key).is_none());
        write_records(self.kvs, self.id, records.into_iter().collect()).await
    }

    /// Replaces all data with that of a base. Reads are refused until the caller [opens](Self::set_loading) the keys.
    #[boxed]
    pub(super) async fn load(&self, archive: ArchiveReader, users: BaseUsers) -> Result<()> {
        self.set_loading(Some(Loading::All)).await?;
        self.clear(users).await?;
        let (mut pages, mut records) =
            (archive.all_pages(|_| {}), RecordSync::new(self.kvs, self.id, self.hashing, true));
        let (mut steps, mut position) =
            (Steps::default(), Applied { load: self.load, ..Applied::default() });
        let mut add = |steps: &mut Steps, (key, value): (Key, Vec<u8>)| {
            let row = Batch::new().put(key.clustering(), Envelope::decode(&value)?.payload);
            position.index += 1;
            steps.add(
                self.hashing.bucket(key.partition()),
                position,
                resume_ttls(Writes::new(key.partition(), &row)?)?,
            );
            Ok::<_, DbaError>(())
        };
        // An entity's header is written last, so that no read finds a part of it.
        let mut header = None::<(Key, Vec<u8>)>;
        while let Some(page) = pages.try_next().await? {
            for row in page {
                match ring_key(&row.key)? {
                    (RowKind::Entity, key) if key.clustering().is_empty() => {
                        header
                            .replace((key, row.value))
                            .map_or(Ok(()), |row| add(&mut steps, row))?;
                    }
                    (RowKind::Entity, key) => add(&mut steps, (key, row.value))?,
                    (_, key) => records.add(key, row.value).await?,
                }
            }
            if steps.bytes >= SEGMENT_BYTES / 2 {
                self.run(std::mem::take(&mut steps)).await?;
            }
        }
        header.map_or(Ok(()), |row| add(&mut steps, row))?;
        self.run(steps).await?;
        records.finish().await
    }

    /// Replaces the records with those of a base, except for the chunks of files.
    #[boxed]
    pub(super) async fn load_records(&self, archive: ArchiveReader) -> Result<()> {
        let (mut pages, mut records) =
            (archive.all_pages(|_| {}), RecordSync::new(self.kvs, self.id, self.hashing, false));
        while let Some(page) = pages.try_next().await? {
            for row in page.into_iter().filter(|row| row.key.starts_with(&[RowKind::Plain as u8])) {
                records.add(ring_key(&row.key)?.1, row.value).await?;
            }
        }
        records.finish().await
    }

    /// Flushes the buckets that were used. The users are replaced in the same step, so the ring never has data without them.
    async fn clear(&self, BaseUsers(users): BaseUsers) -> Result<()> {
        let of_users = self.hashing.bucket(USERS);
        let flush = |bucket| Step {
            position: Applied { load: self.load, ..Applied::default() },
            is_flush: true,
            writes: if bucket == of_users { users.clone() } else { Vec::new() },
        };
        for bucket in [Bucket(0), of_users] {
            self.step(bucket, flush(bucket)).await?;
        }
        let mut steps = Steps::default();
        for bucket in self.used_buckets(1).await? {
            steps.by_bucket.insert(bucket, vec![(0, flush(bucket))]);
        }
        self.run(steps).await
    }

    /// Returns writes that would store the standby's intents and decisions.
    #[boxed]
    pub(super) async fn open_transactions(&self) -> Result<Vec<Writes>> {
        let (logs, buckets) = (self.node.logs(), self.used_buckets(0).await?);
        let reads =
            Vec::from_iter(buckets.into_iter().map(|it| logs.open_transactions(self.id, it)));
        Ok(stream::iter(reads).buffered(AT_ONCE).try_concat().await?)
    }

    /// Returns the buckets that may have rows, starting at the number `from`.
    async fn used_buckets(&self, mut from: u32) -> Result<Vec<Bucket>> {
        let (store, mut used) = (self.node.entities(), Vec::new());
        while let Some((bucket, _)) = store.cluster().part(from).await? {
            used.push(Bucket(bucket));
            from = bucket + 1;
        }
        Ok(used)
    }
}
