//! The owner's part in log shipping: applies another ring's entries on a standby, and logs copies of record writes.

use std::collections::BTreeMap;
use std::sync::Arc;

use kvs_core::entity::capability::{ChangeLogs, Transactions};
use kvs_core::entity::{Begun, changelog};
use kvs_core::internal::two_phase::{Decision, Intent, Row};
use kvs_core::store::Priority;
use kvs_core::{Batch, CallOptions, Dba, DbaError, Key, Outcome, Result, Value};

use super::commit::commit;
use super::{Entities, unpack};
use crate::hash::Bucket;
use crate::log::bucket::BucketLog;
use crate::log::disk::format;
use crate::log::disk::writes::Writes;
use crate::log::entry::{Epoch, Payload};
use crate::log::error;
use crate::log::shipping::{Applied, Step};

const WHAT: &str = "position of a standby";

/// The last value of each row, by entity and clustering key.
type Merged<'a> = BTreeMap<&'a [u8], BTreeMap<&'a [u8], Option<&'a [u8]>>>;

impl Entities {
    /// Commits a copy of writes to records.
    pub(crate) async fn append_records(&self, copy: Writes, options: &CallOptions) -> Result<()> {
        let records =
            copy.records().ok_or_else(|| DbaError::decode("copy of records", "it has none"));
        let (partition, until) = (records?.entity()?, self.until(options)?);
        let mut bucket = self.driver.bucket_of(partition).await?;
        let epoch = self.driver.own(&mut bucket, partition, until).await?;
        self.driver.participation.clock.pass(until).await?;
        // These small entries must not keep a flush or a cleanup from reclaiming space.
        let priority = if copy.makes_room() { Priority::Vital } else { Priority::Data };
        self.driver.admit(&bucket, copy.size(), priority).await?;
        self.append(&bucket, epoch, copy, options.restore, until).await
    }

    /// Commits a copy of records that were read in `epoch`, or fails if that has ended. `job` is the ring's current one.
    pub(crate) async fn append_states(
        &self,
        bucket: &Arc<BucketLog>,
        epoch: Epoch,
        copy: Writes,
        job: Option<u64>,
    ) -> Result<()> {
        let until = self.until(&CallOptions::default())?;
        self.driver.participation.clock.pass(until).await?;
        self.driver.admit(bucket, copy.size(), copy.priority()).await?;
        self.append(bucket, epoch, copy, job, until).await
    }

    /// Commits the rows of `step` together with its position, unless the bucket has reached that. Returns the bucket's position.
    pub(crate) async fn apply(
        &self,
        bucket: Bucket,
        step: &Step,
        options: &CallOptions,
    ) -> Result<Applied> {
        let log = self.driver.change_log(bucket)?;
        let (mut merged, position) = (merge(&step.writes)?, format::encode(WHAT, &step.position)?);
        merged.entry(&log).or_default().insert(&changelog::APPLIED, Some(&position));
        let mut writes = batches(merged, step.writes.iter().all(Writes::makes_room));

        let names = writes.iter().map(|(name, _)| name.clone()).collect();
        let Begun::Turn(turn) = self.begin_all(names, options).await? else {
            return Err(error::lost(Outcome::NotApplied));
        };
        let (name, _, guard) = unpack(turn)?;
        let stored = self.tail().get(&Key::new(&*log, changelog::APPLIED)).await?;
        let reached =
            stored.map_or(Ok(Applied::default()), |bytes| format::decode(WHAT, &bytes))?;
        if reached >= step.position {
            // That position may be uncommitted, so it needs the confirmation of a read.
            return commit(&self.driver, &name, guard, &mut []).await.map(|()| reached);
        }
        if let Some(subscribers) = self.subscriber_cache(&log) {
            subscribers.invalidate();
        }
        if step.is_flush {
            let flush = Writes::flush_to(&writes)?;
            self.append(&guard.bucket, guard.epoch, flush, guard.restore, guard.until).await?;
        } else {
            commit(&self.driver, &name, guard, &mut writes).await?;
        }
        Ok(step.position)
    }

    /// Returns writes that would store the intents and decisions of a standby's bucket. The intents lack their entities.
    pub(crate) async fn open_transactions(
        &self,
        bucket: Bucket,
        options: &CallOptions,
    ) -> Result<Vec<Writes>> {
        let log = self.driver.change_log(bucket)?;
        let Begun::Turn(turn) = self.begin_all([log.clone()].into(), options).await? else {
            return Err(error::lost(Outcome::NotApplied));
        };
        let ((name, _, guard), mut rows) = (unpack(turn)?, Vec::new());
        self.driver.read_rows(&guard.bucket, |row| rows.push(row)).await?;
        commit(&self.driver, &name, guard, &mut []).await?;
        let mut writes = Vec::new();
        for row in rows {
            let (key, value) = match row {
                Row::Intent(id, Some(intent)) => {
                    let intent = Intent { entities: Vec::new(), events: Vec::new(), ..intent };
                    (Intent::key(id), intent.to_bytes()?)
                }
                Row::Decision(id, Some(decision)) => (Decision::key(id), decision.to_bytes()?),
                Row::Intent(_, None) | Row::Decision(_, None) => continue,
            };
            writes.push(Writes::new(&log, &Batch::new().put(key, value))?);
        }
        Ok(writes)
    }
}

fn merge(entries: &[Writes]) -> Result<Merged<'_>> {
    let mut merged = Merged::new();
    for part in entries.iter().flat_map(Writes::parts) {
        let rows = merged.entry(part.entity()?).or_default();
        part.for_each(|clustering, value| _ = rows.insert(clustering, value))?;
    }
    Ok(merged)
}

fn batches(merged: Merged<'_>, makes_room: bool) -> Vec<(Arc<[u8]>, Batch)> {
    let empty = if makes_room { Batch::new().making_room() } else { Batch::new() }.folded();
    let add = |batch: Batch, (clustering, value): (&[u8], Option<&[u8]>)| match value {
        Some(value) => batch.put(clustering, value),
        None => batch.delete(clustering),
    };
    merged
        .into_iter()
        .map(|(name, rows)| (name.into(), rows.into_iter().fold(empty.clone(), add)))
        .collect()
}
