//! Opens the database, unless its files are damaged or synced writes are missing.

use std::fs::File;

use super::Tuning;
use super::database::{self, Database};
use super::files::{self, Depth};
use super::journal::Journal;
use super::unflushed::Unflushed;
use crate::data_dir::Folder;
use crate::engine::ExpiryHorizon;
use crate::engine::file_check::{in_file, open_error};
use crate::error::{Damage, Result};

const CANNOT_OPEN: &str = "fjall can't open its data";

/// Verifies what fjall would trust when it opens an existing database.
pub(super) fn check_files(dir: &Folder) -> Result<()> {
    files::verify(dir.data(), Depth::Metadata).map_err(|it| open_error(dir, CANNOT_OPEN, it))?;
    // fjall needs this empty file, but creates it only with a new database.
    let lock = File::options().create(true).append(true).open(dir.data().join("lock"));
    lock.map(drop).map_err(|error| dir.problem(CANNOT_OPEN, error))
}

/// Opens the database. Also returns the sequence number after the last batch in its journals.
pub(super) fn open(
    dir: &Folder,
    tuning: &Tuning,
    horizon: &ExpiryHorizon,
) -> Result<(Database, u64)> {
    let next = repair_journals(dir)?;
    let database = open_unchecked(dir, tuning, horizon)?;
    if dir.accepts_loss() && database.has_writes_from(next) {
        dir.check_gap()?;
    }
    // fjall syncs the journals during recovery.
    dir.synced(next);
    database.unflushed().save(dir.data());
    Ok((database, next))
}

/// Opens the database without reading its journals first.
pub(super) fn open_unchecked(
    dir: &Folder,
    tuning: &Tuning,
    horizon: &ExpiryHorizon,
) -> Result<Database> {
    Database::open(dir.data(), tuning, horizon).map_err(|error| match database::is_damage(&error) {
        true => dir.problem(CANNOT_OPEN, Damage::new(error)),
        false => dir.problem(CANNOT_OPEN, error),
    })
}

/// Truncates torn journals unless a synced write is missing. Returns the sequence number after their last batch, or 0
/// if the last journal is empty, because the others are deleted once they are flushed.
fn repair_journals(dir: &Folder) -> Result<u64> {
    let problem = |error| dir.problem("can't repair a journal", error);
    let unreadable = |error| open_error(dir, "can't read a journal", error);
    let mut expected = Unflushed::expected(dir.data()).map_err(unreadable)?;
    let (mut next, mut torn, mut broken) = (0, 0, Vec::new());
    let (mut is_fresh, mut is_last_empty, mut has_gap) = (true, true, false);
    for path in database::journals(dir.data()).map_err(unreadable)? {
        let journal =
            Journal::read(&path, &mut expected).map_err(|it| unreadable(in_file(&path, it)))?;
        is_fresh &= journal.valid_bytes == 0 && journal.has_tail && !journal.is_broken;
        is_last_empty = journal.valid_bytes == 0;
        // No checksum covers the number of a batch, but the numbers ascend from journal to journal.
        has_gap |= !is_last_empty && (!broken.is_empty() || journal.next < next);
        // Batches after a gap don't count.
        if broken.is_empty() {
            next = next.max(journal.next);
            torn = journal.torn.unwrap_or(0);
        }
        if journal.is_broken {
            broken.push((path, journal.valid_bytes));
        }
    }
    if !expected.are_all_found() {
        // If the last writes are there, earlier ones are missing.
        has_gap |= dir.reaches_synced(next);
        dir.check_synced(None)?;
    }
    if !dir.knows_synced() {
        return Ok(if is_last_empty { 0 } else { next });
    }
    if has_gap {
        // fjall syncs a journal before it starts the next one.
        dir.check_gap()?;
    }
    if !is_fresh {
        // Everything before the torn batch is in the journals or in tables.
        dir.check_synced(Some(next.max(torn)))?;
    }
    if is_last_empty {
        dir.forget_synced().map_err(problem)?;
        next = 0;
    }
    for (path, valid_bytes) in broken {
        dir.breaks_off(&path.display());
        database::truncate_journal(&path, valid_bytes).map_err(problem)?;
    }
    Ok(next)
}
