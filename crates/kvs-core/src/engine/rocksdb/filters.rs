//! Chooses between whole and partitioned filters and indexes for new tables.
//!
//! A lookup probes a whole filter directly, whereas it must first search for a partition, in every table that it visits.
//! But a whole filter or index can have several MiB, and must be read again after each eviction. So tables get whole ones
//! only while all of them together take a small part of the block cache. Both kinds live in that cache, and therefore
//! never exceed the memory budget.

use parking_lot::Mutex;
use rocksdb::{BlockBasedIndexType, BlockBasedOptions, DB, properties};

use crate::engine::{EngineError, EngineResult};
use crate::format::stored_key::RowKind;

/// A smaller cache always gets partitions. Building a whole filter alone takes eight bytes per row.
const CACHE_BYTES_MIN: usize = 128 << 20;
/// Whole filters and indexes may take this fraction of the cache. They spread unevenly over its shards.
const CACHE_PART: u64 = 4;
/// Indexes take about this fraction of the tables, unless the values are large.
const TABLE_PART: u64 = 128;
/// The options of [`table_format`] for partitions, in the form that an open database accepts.
const PARTITIONED: [(&str, &str); 1] =
    [("block_based_table_factory", "{index_type=kTwoLevelIndexSearch;partition_filters=true;}")];

/// Returns whether a store with this cache starts with partitions.
pub(super) fn needs_partitions(cache_bytes: usize) -> bool {
    cache_bytes < CACHE_BYTES_MIN
}

/// Returns the options that determine how a table is written.
pub(super) fn table_format(is_partitioned: bool) -> BlockBasedOptions {
    let mut blocks = BlockBasedOptions::default();
    blocks.set_bloom_filter(10.0, false);
    if is_partitioned {
        blocks.set_index_type(BlockBasedIndexType::TwoLevelIndexSearch);
        blocks.set_partition_filters(true);
    }
    blocks
}

/// Switches a growing store to partitions, until it is opened again.
pub(super) struct Filters {
    pub(super) bytes_max: u64,
    /// The size of the tables when their filters were last measured, or `None` once new tables get partitions.
    measured: Mutex<Option<u64>>,
}

impl Filters {
    pub(super) fn new(cache_bytes: usize) -> Self {
        let measured = Mutex::new((!needs_partitions(cache_bytes)).then_some(0));
        Self { bytes_max: cache_bytes as u64 / CACHE_PART, measured }
    }

    /// Gives new tables partitions if the filters and indexes have outgrown their part of the cache. `tables_bytes` is the
    /// size of all tables.
    pub(super) fn adapt(&self, db: &DB, tables_bytes: u64) -> EngineResult<()> {
        let mut measured = self.measured.lock();
        // Measuring reads from every table that is not open.
        if measured.is_none_or(|before| before.abs_diff(tables_bytes) <= before / 8) {
            return Ok(());
        }
        let fits =
            tables_bytes / TABLE_PART <= self.bytes_max && metadata_bytes(db)? <= self.bytes_max;
        if !fits {
            for family in RowKind::ALL.iter().filter_map(|kind| db.cf_handle(kind.name())) {
                db.set_options_cf(family, &PARTITIONED).map_err(EngineError::read)?;
            }
        }
        *measured = fits.then_some(tables_bytes);
        Ok(())
    }
}

/// Returns the size of all filters and indexes.
fn metadata_bytes(db: &DB) -> EngineResult<u64> {
    Ok(table_property(db, "filter block size")? + table_property(db, "index block size")?)
}

/// Returns the sum over all tables of the property whose name starts with `prefix`.
pub(super) fn table_property(db: &DB, prefix: &str) -> EngineResult<u64> {
    let mut sum = 0;
    for family in RowKind::ALL.iter().filter_map(|kind| db.cf_handle(kind.name())) {
        let text = db.property_value_cf(family, properties::AGGREGATED_TABLE_PROPERTIES);
        let text = text.map_err(EngineError::read)?.unwrap_or_default();
        let property = text.split("; ").find(|property| property.starts_with(prefix));
        sum += property.and_then(|it| it.rsplit_once('=')?.1.parse::<u64>().ok()).unwrap_or(0);
    }
    Ok(sum)
}
