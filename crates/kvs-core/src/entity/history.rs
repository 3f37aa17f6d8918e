//! Stored command results, which make commands with an id idempotent.
//!
//! This module is for implementations of `EntityStore`: [`begin`](super::EntityStore::begin) looks a result up, and
//! [`submit`](super::EntityStore::submit) adds one to the command's writes.
//!
//! An id without a result is known not to have run only if no result from around its time was evicted. A busy entity
//! would quickly evict recent results, and then refuse clients whose clocks are slightly behind. Results are therefore
//! kept for three minutes, up to [`RECENT_KEPT_MAX`] of them: clocks may be a minute ahead or behind, and a command may
//! be retried for another minute.
//!
//! Results are evicted in id order, so no id between two consecutive evictions was ever evicted. The widest such gap is
//! recorded to handle clock jumps. If an owner and its clients were a year ahead for a while, the last evicted ids are
//! from next year. Ids from the corrected clocks then fall into the gap, where they are known not to have run.

use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::batch::{Batch, Op};
use crate::codec::{Initial, Schema, Value, Versioned};
use crate::command_id::CommandId;
use crate::dba::Dba;
use crate::error::{DbaError, Result};
use crate::key::Key;
use crate::scan::Scan;

/// The minimum number of results that an entity keeps. Older ids may already have run, so they are refused.
pub const RESULTS_KEPT: usize = 1_024;

/// The maximum number of results that an entity keeps from the last three minutes: 364 commands per second.
pub const RECENT_KEPT_MAX: usize = 1 << 16;

/// How far an id may be ahead of the owner's clock. Suits machines synchronized by NTP.
pub const AHEAD_MAX: Duration = Duration::from_secs(60);

/// The first byte of the result rows' keys. All of an entity's own rows, except its header, sort after them.
pub(super) const PREFIX: u8 = 0x00;
/// The first byte of no accepted id, which would be thousands of years ahead. The rows of
/// [idempotency keys](super::idempotency) start there.
pub(super) const END: u8 = 0xFF;
/// The key of the summary row, which sorts before all results.
pub(super) const SUMMARY: [u8; 1] = [PREFIX];

type Id = [u8; 16];

/// The number of stored results, and the range of evicted ids.
#[derive(Default, Serialize, Deserialize)]
struct Summary {
    kept: u64,
    /// The newest evicted id.
    floor: Option<Id>,
    /// The widest pair of ids between which none was evicted, if it is wider than the allowed clock skew.
    gap: Option<(Id, Id)>,
}

#[derive(Serialize, Deserialize)]
struct SummaryV1 {
    kept: u64,
    floor: Option<Id>,
}

impl Schema for SummaryV1 {
    const VERSION: u32 = 1;
    type Previous = Initial;

    fn migrate(previous: Initial) -> Self {
        match previous {}
    }
}

impl Schema for Summary {
    const VERSION: u32 = 2;
    type Previous = SummaryV1;

    fn migrate(SummaryV1 { kept, floor }: SummaryV1) -> Self {
        Self { kept, floor, gap: None }
    }
}

impl Summary {
    /// Returns whether a command without a stored result may have run.
    fn may_have_run(&self, id: Id) -> bool {
        let is_in_gap = self.gap.is_some_and(|(from, to)| from < id && id < to);
        self.floor.is_some_and(|floor| id <= floor) && !is_in_gap
    }

    /// Records the eviction of `oldest`, the oldest stored result.
    fn dropped(&mut self, oldest: Id) {
        match (self.floor, &mut self.gap) {
            // A late id. The floor must never fall, or evicted commands could run again.
            (Some(floor), gap) if oldest < floor => {
                if let Some((from, to)) = gap
                    && oldest < *to
                {
                    *from = oldest.max(*from);
                }
            }
            (Some(floor), gap) => {
                let width = |from, to| made_ms(to).saturating_sub(made_ms(from));
                let widest = gap.map_or(ahead_max_ms(), |(from, to)| width(from, to));
                if width(floor, oldest) > widest {
                    *gap = Some((floor, oldest));
                }
                self.floor = Some(oldest);
            }
            (None, _) => self.floor = Some(oldest),
        }
    }
}

fn made_ms(id: Id) -> u64 {
    CommandId::from_bytes(id).made_ms()
}

fn ahead_max_ms() -> u64 {
    u64::try_from(AHEAD_MAX.as_millis()).unwrap_or(u64::MAX)
}

/// Returns whether two ids may have been created within a minute, by clocks that are a minute ahead and a minute
/// behind.
fn are_near(one: Id, other: Id) -> bool {
    made_ms(one).abs_diff(made_ms(other)) <= 3 * ahead_max_ms()
}

fn clustering(id: CommandId) -> Vec<u8> {
    [&[PREFIX], id.as_bytes().as_slice()].concat()
}

/// Returns the result of the command `id`, if it was applied.
///
/// # Errors
/// [`DbaError::CommandForgotten`] if the id is older than the stored results.
pub async fn find(dba: &dyn Dba, name: &[u8], id: CommandId) -> Result<Option<Vec<u8>>> {
    if let Some(result) = dba.get(&Key::new(name, clustering(id))).await? {
        return Ok(Some(result));
    }
    if summary(dba, name).await?.may_have_run(*id.as_bytes()) {
        return Err(DbaError::CommandForgotten {
            id: id.to_string(),
            name: name.escape_ascii().to_string(),
            kept: RESULTS_KEPT,
        });
    }
    Ok(None)
}

/// Refuses a new id that is too far ahead of `now_ms`, the owner's clock.
///
/// Ids from the far future would never be evicted. Once they filled the history, every id from a correct clock would be
/// too old.
///
/// # Errors
/// [`DbaError::CommandAhead`].
pub fn check_time(name: &[u8], id: CommandId, now_ms: u64) -> Result<()> {
    let ahead_ms = id.made_ms().saturating_sub(now_ms);
    let limit_ms = ahead_max_ms();
    if ahead_ms > limit_ms {
        let name = name.escape_ascii().to_string();
        return Err(DbaError::CommandAhead { id: id.to_string(), name, ahead_ms, limit_ms });
    }
    Ok(())
}

/// The largest result that gets the three-minute retention.
const SMALL_BYTES: usize = 1 << 10;

/// The maximum number of evictions per command. Each command adds one result, so the history soon shrinks to its limit.
const DROPPED_MAX: usize = 2;

/// Adds the result of `id` to the command's writes, and evicts the oldest results if there are too many.
pub async fn record(
    dba: &dyn Dba,
    name: &[u8],
    id: CommandId,
    result: Vec<u8>,
    writes: &mut Batch,
) -> Result<()> {
    let is_small = result.len() <= SMALL_BYTES;
    // The result must not keep a removal from using the disk reserve.
    if writes.is_empty() || writes.makes_room() {
        *writes = std::mem::take(writes).making_room();
    }
    // A command that restores results writes the summary too. It evicts nothing, because `dba` lacks its writes.
    let written = writes.ops().iter().rfind(|op| *op.clustering() == SUMMARY);
    let written = written.map(|op| decode(op.value())).transpose()?;
    let may_evict = written.is_none();
    let mut summary = match written {
        Some(written) => written,
        None => summary(dba, name).await?,
    };
    summary.kept += 1;
    let spare = summary.kept.saturating_sub(RESULTS_KEPT as u64).min(DROPPED_MAX as u64) as usize;
    if may_evict && spare > 0 {
        // An id below the floor is in the gap, so the results above the floor came from clocks that were ahead. Evict
        // those first.
        let floor = summary.floor.filter(|floor| id.as_bytes() < floor);
        let ahead = match floor {
            Some(floor) => {
                let floor = clustering(CommandId::from_bytes(floor));
                first_after(dba, name, &floor, spare).await?
            }
            None => Vec::new(),
        };
        let is_ahead = !ahead.is_empty();
        let oldest = if is_ahead { ahead } else { first_after(dba, name, &SUMMARY, spare).await? };
        let has_capacity = is_small && summary.kept <= RECENT_KEPT_MAX as u64;
        for old in oldest {
            if has_capacity && are_near(old, *id.as_bytes()) {
                break;
            }
            if is_ahead {
                summary.floor = Some(old);
            } else {
                summary.dropped(old);
            }
            summary.kept -= 1;
            writes.push(Op::Delete { clustering: clustering(CommandId::from_bytes(old)) });
        }
    }
    writes.push(Op::Put { clustering: SUMMARY.to_vec(), value: encode(&summary)? });
    writes.push(Op::Put { clustering: clustering(id), value: result });
    Ok(())
}

/// Like [`record`], for a command that writes to several entities. The result is stored with `name`.
pub async fn record_among(
    dba: &dyn Dba,
    name: &Arc<[u8]>,
    id: CommandId,
    result: Vec<u8>,
    writes: &mut Vec<(Arc<[u8]>, Batch)>,
) -> Result<()> {
    let own = writes.iter_mut().find(|(other, _)| other == name);
    match own {
        Some((_, own)) => record(dba, name, id, result, own).await,
        None => {
            let mut own = Batch::new();
            record(dba, name, id, result, &mut own).await?;
            writes.push((name.clone(), own));
            Ok(())
        }
    }
}

/// Returns up to `limit` of the oldest stored ids after a clustering key.
async fn first_after(dba: &dyn Dba, name: &[u8], after: &[u8], limit: usize) -> Result<Vec<Id>> {
    let range = (Bound::Excluded(after.to_vec()), Bound::Excluded(vec![PREFIX, END]));
    let page = dba.scan(name, &Scan::range(range).limit(limit)).await?;
    Ok(page.rows().filter_map(|row| row.clustering.get(1..)?.try_into().ok()).collect())
}

async fn summary(dba: &dyn Dba, name: &[u8]) -> Result<Versioned<Summary>> {
    decode(dba.get(&Key::new(name, SUMMARY)).await?.as_deref())
}

fn decode(summary: Option<&[u8]>) -> Result<Versioned<Summary>> {
    match summary {
        Some(bytes) => Versioned::from_bytes(bytes),
        None => Ok(Versioned::default()),
    }
}

fn encode(summary: &Versioned<Summary>) -> Result<Vec<u8>> {
    match summary.0 {
        // Most entities never have a gap, and keep the older format.
        Summary { kept, floor, gap: None } => SummaryV1 { kept, floor }.to_bytes(),
        _ => summary.to_bytes(),
    }
}

/// Returns the id in the key of a result's row.
pub(super) fn id_in(clustering: &[u8]) -> Option<CommandId> {
    let id: Id = clustering.strip_prefix(&[PREFIX])?.try_into().ok()?;
    (!id.starts_with(&[END])).then(|| CommandId::from_bytes(id))
}

/// Returns the encoded `summary` after the eviction of the `oldest` result.
pub(super) fn after_eviction(summary: &[u8], oldest: CommandId) -> Result<Vec<u8>> {
    let mut summary = decode(Some(summary))?;
    summary.dropped(*oldest.as_bytes());
    summary.kept = summary.kept.saturating_sub(1);
    encode(&summary)
}

/// Returns whether an encoded summary counts no results.
pub(super) fn is_empty(summary: &[u8]) -> bool {
    decode(Some(summary)).is_ok_and(|summary| summary.kept == 0)
}

/// Returns the encoded summary of `name` after it has received `added` results, and perhaps the summary, of an `other` history.
pub(super) async fn merged(
    dba: &dyn Dba,
    name: &[u8],
    other: Option<&[u8]>,
    added: u64,
) -> Result<Vec<u8>> {
    let (mut merged, other) = (summary(dba, name).await?, decode(other)?);
    merged.kept += added;
    if other.floor > merged.floor {
        // A gap must not include an id that this history has evicted.
        merged.gap = other.gap.map(|(from, to)| (from.max(merged.floor.unwrap_or(from)), to));
        merged.floor = other.floor;
    }
    encode(&merged)
}
