//! The embedded store of a build, and raw RocksDB. Each build links its own store, so this runs the `kvs-bench` next to
//! the build's `kvs`.

use std::process::Command;

use serde::Deserialize;

use super::columns::Column;
use super::options::Options;
use super::table::{Figure, RATE};
use crate::Result;
use crate::cluster::process;

/// The measurements to keep, by their names in the `embedded` suite.
const WANTED: [&str; 3] = ["put", "get", "feed add"];
/// The fewest keys that the suite accepts.
const KEYS_MIN: u64 = 2_000;

/// A line of that suite's JSON output.
#[derive(Deserialize)]
struct Line {
    what: String,
    /// The name and rate of the raw engine's equivalent.
    reference: (String, f64),
    ours: f64,
}

pub(super) fn measure(column: Column, options: &Options) -> Result<Vec<Figure>> {
    let bench = column.kvs(options)?.with_file_name("kvs-bench");
    let keys = options.commands.max(KEYS_MIN).to_string();
    let mut figures = Vec::new();
    for part in ["records", "features"] {
        let flags = ["embedded", "--json", "--backend", "rocksdb", "--keys", &keys, "--only", part];
        for line in process::output(Command::new(&bench).args(flags))?.lines() {
            let Line { what, reference: (_, raw), ours } = serde_json::from_str(line)?;
            if WANTED.contains(&what.as_str()) {
                let rate = if column == Column::Rocksdb { raw } else { ours };
                figures.push(Figure::new(&format!("embedded {what}"), RATE, rate));
            }
        }
    }
    Ok(figures)
}
