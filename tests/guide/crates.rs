//! Runs each program of `docs/guide/crates.md` as a test.
//!
//! `extract.rs` writes the included file. Its line numbers are those of the page.

include!(concat!(env!("OUT_DIR"), "/crates.rs"));

/// Fails to compile if the page or the extraction misses a crate's program.
const _: [fn(); 7] = [
    kvs_core::runs,
    kvs_rng::runs,
    kvs_feed::runs,
    kvs_sort::runs,
    kvs_search::runs,
    kvs_sharding::runs,
    kvs_consistency::runs,
];
