//! Compiles the Rust blocks of `docs/guide/rust.md` as one program, and runs its tests.
//!
//! `extract.rs` writes the included file. Its line numbers are those of the guide.

mod crates;

include!(concat!(env!("OUT_DIR"), "/guide.rs"));

/// Fails to compile if the extraction missed the guide's program.
const _: fn() -> Result = main;
