//! The parts of RocksDB's C API that blob files need, and that the bindings lack.

#![expect(unsafe_code, reason = "the bindings have no safe wrappers for these calls")]

use std::ffi::{CStr, CString, c_char, c_int, c_void};
use std::ptr;

use librocksdb_sys as sys;
use rocksdb::compaction_filter::{self, CompactionFilterCallback, CompactionFilterFn};
use rocksdb::{AsColumnFamilyRef, AsRawPtr, BottommostLevelCompaction, ColumnFamily, DB, Options};

const FILTER_NAME: &CStr = c"expired";
/// `BlobGarbageCollectionPolicy::kForce`.
const FORCE_BLOB_GC: c_int = 0;

/// Lets `create` choose the filter of each compaction, or none. Its argument says whether the compaction is manual.
pub(super) fn set_filter_factory<C, F>(options: &mut Options, create: C)
where
    C: Fn(bool) -> Option<F> + Send + Sync + 'static,
    F: CompactionFilterFn + Send + 'static,
{
    unsafe extern "C" fn destroy<C>(state: *mut c_void) {
        // SAFETY: `state` is the box made below, and RocksDB destroys a factory once, after its last use.
        drop(unsafe { Box::from_raw(state.cast::<C>()) });
    }

    unsafe extern "C" fn name(_state: *mut c_void) -> *const c_char {
        FILTER_NAME.as_ptr()
    }

    unsafe extern "C" fn filter<C: Fn(bool) -> Option<F>, F: CompactionFilterFn>(
        state: *mut c_void,
        context: *mut sys::rocksdb_compactionfiltercontext_t,
    ) -> *mut sys::rocksdb_compactionfilter_t {
        // SAFETY: both pointers are valid during the call, and `C` is `Sync`. The three callbacks expect a box of the type
        // that they get. RocksDB takes ownership of the filter, and reads a null pointer as no filter.
        unsafe {
            let is_manual = sys::rocksdb_compactionfiltercontext_is_manual_compaction(context) != 0;
            let Some(filter_fn) = (*state.cast::<C>())(is_manual) else { return ptr::null_mut() };
            let filter = CompactionFilterCallback { name: CString::from(FILTER_NAME), filter_fn };
            sys::rocksdb_compactionfilter_create(
                Box::into_raw(Box::new(filter)).cast(),
                Some(compaction_filter::destructor_callback::<CompactionFilterCallback<F>>),
                Some(compaction_filter::filter_callback::<CompactionFilterCallback<F>>),
                Some(compaction_filter::name_callback::<CompactionFilterCallback<F>>),
            )
        }
    }

    let state = Box::into_raw(Box::new(create)).cast();
    // SAFETY: the callbacks match the type behind `state`. The options are borrowed exclusively, and take ownership of the
    // factory.
    unsafe {
        let factory = sys::rocksdb_compactionfilterfactory_create(
            state,
            Some(destroy::<C>),
            Some(filter::<C, F>),
            Some(name),
        );
        sys::rocksdb_options_set_compaction_filter_factory(options.as_raw_ptr(), factory);
    }
}

/// Compacts the keys from `start` through `end` of one of `db`'s column families. The live blobs in the oldest
/// `relocated_share` of the blob files move to new files.
pub(super) fn compact_range(
    db: &DB,
    family: &ColumnFamily,
    [start, end]: [Option<&[u8]>; 2],
    last_level: BottommostLevelCompaction,
    relocated_share: f64,
) {
    let parts =
        |key: Option<&[u8]>| key.map_or((ptr::null(), 0), |it| (it.as_ptr().cast(), it.len()));
    let ((start, start_len), (end, end_len)) = (parts(start), parts(end));
    // SAFETY: the database, its column family and the keys are borrowed for the whole call. A null key means unbounded.
    // The options are created and destroyed here.
    unsafe {
        let options = sys::rocksdb_compactoptions_create();
        sys::rocksdb_compactoptions_set_bottommost_level_compaction(options, last_level as u8);
        sys::rocksdb_compactoptions_set_blob_garbage_collection_policy(options, FORCE_BLOB_GC);
        sys::rocksdb_compactoptions_set_blob_garbage_collection_age_cutoff(
            options,
            relocated_share,
        );
        let (db, family) = (db.as_raw_ptr(), family.inner());
        sys::rocksdb_compact_range_cf_opt(db, family, options, start, start_len, end, end_len);
        sys::rocksdb_compactoptions_destroy(options);
    }
}

/// Returns the number by which RocksDB's files name a column family.
pub(super) fn family_id(family: &ColumnFamily) -> u32 {
    // SAFETY: the handle is borrowed for the call.
    unsafe { sys::rocksdb_column_family_handle_get_id(family.inner()) }
}

/// Cancels all running manual compactions, and waits for them.
pub(super) fn cancel_manual_compactions(db: &DB) {
    // SAFETY: the database is borrowed, and both calls are thread-safe.
    unsafe {
        sys::rocksdb_disable_manual_compaction(db.as_raw_ptr());
        sys::rocksdb_enable_manual_compaction(db.as_raw_ptr());
    }
}
