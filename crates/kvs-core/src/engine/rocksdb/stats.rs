//! RocksDB's statistics.

use std::time::Duration;

use rocksdb::properties::{self, PropName};
use rocksdb::statistics::Ticker;
use rocksdb::{DB, Options};

use super::blobs::Usage;
use crate::engine::EngineStats;
use crate::format::stored_key::RowKind;

/// Collects the database's properties, and its tickers if statistics are enabled.
pub(super) fn of(db: &DB, counts: Option<&Options>) -> EngineStats {
    let property = |name: &PropName| db.property_int_value(name).ok().flatten();
    let sum = |name: &PropName| {
        RowKind::ALL.iter().try_fold(0, |sum, kind| {
            let family = db.cf_handle(kind.name())?;
            Some(sum + db.property_int_value_cf(family, name).ok()??)
        })
    };
    let count = |ticker: Ticker| counts.map(|counts| counts.get_ticker_count(ticker));
    let is_stopped = property(properties::IS_WRITE_STOPPED).map(|stopped| stopped > 0);
    let is_slowed = property(properties::ACTUAL_DELAYED_WRITE_RATE).map(|rate| rate > 0);
    EngineStats {
        tables_bytes: Usage::of(db, &RowKind::ALL)
            .ok()
            .map(|usage| usage.table_bytes + usage.blob_bytes),
        write_buffer_bytes: sum(properties::CUR_SIZE_ALL_MEM_TABLES),
        cache_bytes: property(properties::BLOCK_CACHE_USAGE),
        cache_hits: count(Ticker::BlockCacheHit),
        cache_misses: count(Ticker::BlockCacheMiss),
        compactions_running: property(properties::NUM_RUNNING_COMPACTIONS),
        compacted_bytes: count(Ticker::CompactWriteBytes),
        background_errors: property(properties::BACKGROUND_ERRORS),
        stalled: count(Ticker::StallMicros).map(Duration::from_micros),
        is_stalled: is_stopped.zip(is_slowed).map(|(stopped, slowed)| stopped || slowed),
    }
}
