//! Results of commands, by id, among the rows of their entity.
//!
//! For stores of entities: what [`EntityStore::begin`](super::EntityStore::begin) looks up, and
//! what [`submit`](super::EntityStore::submit) adds to a command's writes.
//!
//! Of an id that isn't listed it is only known that it didn't run if none from around its time was dropped. Busy
//! entities would soon drop those of a moment ago, and refuse whoever has a clock that is a little late. So
//! results stay for three minutes, up to [`RECENT_KEPT_MAX`] of them: clocks may be a minute ahead or behind, and a
//! command may be repeated for as long.
//!
//! Results are dropped from the oldest id on. So of two ids that were dropped one after the other, none between
//! them ever was, and the widest such gap is remembered. For clocks may jump: once an entity's owner and its
//! clients were a year ahead, the ids dropped last are of the next year, and those of clocks that are right
//! again fall into the gap, where it is known that they didn't run.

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

/// How many results an entity keeps at least. Of the ids below the oldest one kept it isn't known whether
/// they ran, so they are never run again.
pub const RESULTS_KEPT: usize = 1_024;

/// How many results an entity keeps at most, if that many are of the last three minutes: 364 commands a second.
pub const RECENT_KEPT_MAX: usize = 1 << 16;

/// How far ahead of its own clock the owner of an entity lets an id be made. Suits machines whose
/// clocks are kept by NTP.
pub const AHEAD_MAX: Duration = Duration::from_secs(60);

/// Before all that is kept of commands; an entity's own rows, but for its header, come later.
pub(super) const PREFIX: u8 = 0x00;
/// Where the summary is: before all results.
const SUMMARY: [u8; 1] = [PREFIX];

type Id = [u8; 16];

/// How many results there are, and which were dropped.
#[derive(Default, Serialize, Deserialize)]
struct Summary {
    kept: u64,
    /// The newest id that was dropped.
    floor: Option<Id>,
    /// Two ids between which none was dropped: of all such pairs the one that is furthest apart, if that is
    /// more than clocks may differ.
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
    /// Whether a command that isn't listed may have run.
    fn may_have_run(&self, id: Id) -> bool {
        let is_in_gap = self.gap.is_some_and(|(from, to)| from < id && id < to);
        self.floor.is_some_and(|floor| id <= floor) && !is_in_gap
    }

    /// `oldest`, the oldest of those that are listed, no longer is.
    fn dropped(&mut self, oldest: Id) {
        match (self.floor, &mut self.gap) {
            // It came late: the floor never falls, or what was dropped before it would run again.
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

/// Whether two ids may have been made within a minute, by clocks that are a minute ahead and a minute behind.
fn are_near(one: Id, other: Id) -> bool {
    made_ms(one).abs_diff(made_ms(other)) <= 3 * ahead_max_ms()
}

fn clustering(id: CommandId) -> Vec<u8> {
    [&[PREFIX], id.as_bytes().as_slice()].concat()
}

/// The result of the command `id`, if it was applied.
///
/// # Errors
/// [`DbaError::CommandForgotten`] if the id is older than the results that are kept.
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

/// Refuses a new id that was made too far ahead of `now_ms`, the clock of whoever owns the entity.
///
/// Ids of the far future would stay the newest ones. Once they were all that is kept, every id that
/// is made by a clock that is right would be older.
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

/// With a result of no more than that, writes that make room still do; larger ones are kept by their number
/// alone.
const SMALL_BYTES: usize = 1 << 10;

/// How many results a command drops at most. As it adds one, there are soon no more than there should be.
const DROPPED_MAX: usize = 2;

/// Adds the result of `id` to the command's own writes, and drops the oldest results if there are
/// too many.
pub async fn record(
    dba: &dyn Dba,
    name: &[u8],
    id: CommandId,
    result: Vec<u8>,
    writes: &mut Batch,
) -> Result<()> {
    let is_small = result.len() <= SMALL_BYTES;
    if writes.makes_room() && is_small {
        *writes = std::mem::take(writes).making_room();
    }
    let mut summary = summary(dba, name).await?;
    summary.kept += 1;
    let spare = summary.kept.saturating_sub(RESULTS_KEPT as u64).min(DROPPED_MAX as u64) as usize;
    if spare > 0 {
        // An id below the floor is in the gap: what is above the floor came of clocks that were ahead.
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
        let has_room = is_small && summary.kept <= RECENT_KEPT_MAX as u64;
        for old in oldest {
            if has_room && are_near(old, *id.as_bytes()) {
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
    let value = match summary.0 {
        // Most entities never have a gap, and need no more than ever.
        Summary { kept, floor, gap: None } => SummaryV1 { kept, floor }.to_bytes()?,
        _ => summary.to_bytes()?,
    };
    writes.push(Op::Put { clustering: SUMMARY.to_vec(), value });
    writes.push(Op::Put { clustering: clustering(id), value: result });
    Ok(())
}

/// [`record`] for a command that writes to several entities, of which `name` keeps the result.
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

/// The oldest ids that are listed behind a clustering key, up to so many.
async fn first_after(dba: &dyn Dba, name: &[u8], after: &[u8], limit: usize) -> Result<Vec<Id>> {
    let range = (Bound::Excluded(after.to_vec()), Bound::Excluded(vec![PREFIX + 1]));
    let page = dba.scan(name, &Scan::range(range).limit(limit)).await?;
    Ok(page.rows().filter_map(|row| row.clustering.get(1..)?.try_into().ok()).collect())
}

async fn summary(dba: &dyn Dba, name: &[u8]) -> Result<Versioned<Summary>> {
    match dba.get(&Key::new(name, SUMMARY)).await? {
        Some(bytes) => Versioned::from_bytes(&bytes),
        None => Ok(Versioned::default()),
    }
}
