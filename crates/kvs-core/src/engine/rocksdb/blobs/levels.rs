//! Shrinks the tables and levels of a kind as far as its blobs outweigh them.
//!
//! A table and its blobs then have about the usual size of a table. That bounds the steps of a manual compaction, during which
//! level 0 may have to wait.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use rocksdb::DB;

use super::super::family;
use super::Usage;
use crate::engine::{EngineError, EngineResult};
use crate::format::stored_key::RowKind;

const DIVISOR_MAX: u64 = 1_024;

/// The target sizes without blobs.
#[derive(Clone, Copy)]
pub(in super::super) struct LevelSizes {
    pub(in super::super) table_bytes: u64,
    pub(in super::super) first_level_bytes: u64,
}

pub(in super::super) struct Levels {
    sizes: LevelSizes,
    /// The number by which each kind's sizes are divided.
    divisors: Mutex<BTreeMap<RowKind, u64>>,
}

impl Levels {
    pub(in super::super) fn new(sizes: LevelSizes) -> Self {
        Self { sizes, divisors: Mutex::default() }
    }

    pub(in super::super) fn adapt(&self, db: &DB) -> EngineResult<()> {
        let mut divisors = self.divisors.lock();
        for kind in RowKind::ALL {
            let (usage, divisor) = (Usage::of(db, &[kind])?, divisors.entry(kind).or_insert(1));
            let has_many = usage.live_bytes() > self.sizes.table_bytes;
            let ratio = usage.live_bytes().checked_div(usage.table_bytes).filter(|_| has_many);
            let wanted = ratio.unwrap_or(1).clamp(1, DIVISOR_MAX);
            // Each change rewrites RocksDB's options file.
            if wanted < 2 * *divisor && *divisor < 2 * wanted {
                continue;
            }
            let LevelSizes { table_bytes, first_level_bytes } = self.sizes;
            let [table, level] =
                [table_bytes, first_level_bytes].map(|it| (it / wanted).to_string());
            let options =
                [("target_file_size_base", &*table), ("max_bytes_for_level_base", &*level)];
            db.set_options_cf(family(db, &[kind as u8])?, &options).map_err(EngineError::read)?;
            *divisor = wanted;
        }
        Ok(())
    }
}
