//! The flags of the `peers` suite, which `server`, `scale` and `boards` take too.

use std::path::PathBuf;

use clap::{Parser, ValueEnum, value_parser};

use super::columns::Column;
use super::rows::Row;
use crate::Result;
use crate::cluster::pipeline::{KEY_SPACE, Load};
use crate::cluster::process;
use crate::report::note;

/// The most bytes of values that a workload stores or sends at once.
const DATA_BYTES_MAX: u64 = 256 << 20;

/// Options of the benchmark.
#[derive(Parser)]
pub(crate) struct Options {
    /// Prints JSON lines instead of tables.
    #[arg(long)]
    pub(crate) json: bool,
    /// The workloads. Default for `peers`: those from `get` to `embedded`.
    #[arg(long, value_delimiter = ',')]
    rows: Vec<Row>,
    /// The servers. Default for `peers`: all that are available, with Redis only in place of Valkey. Without `--rows`,
    /// some of them then get only GET and SET.
    #[arg(long, value_delimiter = ',')]
    columns: Vec<Column>,
    /// The `kvs` binary to measure. Default: the one next to this binary.
    #[arg(long, value_name = "PATH")]
    kvs: Option<PathBuf>,
    /// The `kvs` binary of the baseline columns.
    #[arg(long, value_name = "PATH")]
    pub(super) baseline: Option<PathBuf>,
    /// The build profile of that binary, if xtask built it.
    #[arg(long, hide = true)]
    pub(super) baseline_profile: Option<String>,
    /// Each figure is the median of this many runs. Default: 3, and 1 for `scale`.
    #[arg(long, value_parser = value_parser!(u32).range(1..=99))]
    runs: Option<u32>,
    /// More flags for each `kvs serve`, such as "--read-lease 2s".
    #[arg(long, allow_hyphen_values = true, value_name = "FLAGS")]
    serve_flags: Option<String>,
    /// The length of keys, fields and members.
    #[arg(long, default_value = "16", value_parser = value_parser!(u32).range(16..=1_024))]
    key_bytes: u32,
    /// The length of values.
    #[arg(long, default_value = "100", value_parser = value_parser!(u32).range(1..=1 << 20))]
    value_bytes: u32,
    /// The number of commands in a pipeline.
    #[arg(long, default_value = "16", value_parser = value_parser!(u32).range(1..=1_000))]
    pub(super) pipeline: u32,
    /// The most commands in one measurement.
    #[arg(long, default_value = "300000", value_parser = value_parser!(u64).range(1_000..KEY_SPACE))]
    pub(super) commands: u64,
    /// A slow server gets fewer commands, so that a measurement takes about this long.
    #[arg(long, default_value = "2", value_parser = value_parser!(u32).range(1..))]
    pub(super) seconds: u32,
    /// The sizes of the sorted set or leaderboard.
    #[arg(long, value_delimiter = ',', default_value = "200000")]
    #[arg(value_parser = value_parser!(u64).range(1_000..KEY_SPACE))]
    pub(super) members: Vec<u64>,
    /// Adds the row `scale`, which is slow.
    #[arg(long)]
    scale: bool,
    /// The numbers of keys in `scale`. 50 million incompressible values take about 8 GB of temporary files.
    #[arg(long, value_delimiter = ',', default_value = "1000000,10000000,50000000")]
    #[arg(value_parser = value_parser!(u64).range(1_000..KEY_SPACE))]
    pub(super) keys: Vec<u64>,
    /// The kinds of values in `scale`.
    #[arg(long, value_delimiter = ',', default_value = "small")]
    pub(super) values: Vec<Values>,
    /// The backends of kvs in `scale`.
    #[arg(long, value_delimiter = ',', default_value = "rocksdb")]
    #[arg(value_parser = ["rocksdb", "fjall"])]
    pub(super) backend: Vec<String>,
    /// The number of reads at each size in `scale`. As many untimed reads warm the caches first.
    #[arg(long, default_value = "500000", value_parser = value_parser!(u64).range(1..))]
    pub(super) gets: u64,
}

#[derive(Clone, Copy, ValueEnum)]
pub(super) enum Values {
    /// One repeated byte, so that an SSTable holds millions of keys.
    Small,
    /// Random bytes.
    Incompressible,
}

impl Options {
    /// Returns the default options, with an output format and a baseline.
    pub(crate) fn new(json: bool, baseline: Option<PathBuf>) -> Self {
        Self { json, baseline, ..Self::parse_from(["peers"]) }
    }

    /// Returns the path of the `kvs` binary under test.
    pub(crate) fn kvs(&self) -> Result<PathBuf> {
        self.kvs.clone().map_or_else(process::kvs, Ok)
    }

    pub(crate) fn serve_flags(&self) -> Vec<&str> {
        self.serve_flags.iter().flat_map(|flags| flags.split_whitespace()).collect()
    }

    /// Returns whether the flags name rows or columns.
    pub(crate) fn has_selection(&self) -> bool {
        !self.rows.is_empty() || !self.columns.is_empty()
    }

    pub(super) fn rows_or(&self, defaults: &[Row]) -> Vec<Row> {
        let mut rows = if self.rows.is_empty() { defaults.to_vec() } else { self.rows.clone() };
        if self.scale && !rows.contains(&Row::Scale) {
            rows.push(Row::Scale);
        }
        rows
    }

    /// Returns the selected columns. An unavailable column is an error if it was named, and is otherwise skipped.
    pub(super) fn columns_or(&self, defaults: &[Column]) -> Result<Vec<Column>> {
        let is_default = self.columns.is_empty();
        let mut columns = Vec::new();
        for &column in if is_default { defaults } else { self.columns.as_slice() } {
            match column.check(self) {
                Ok(()) => columns.push(column),
                Err(error) if is_default => note(format_args!("skipping {column}: {error}")),
                Err(error) => return Err(format!("{column}: {error}").into()),
            }
        }
        Ok(columns)
    }

    /// Returns the number of runs of each cell in `row`.
    pub(super) fn runs(&self, row: Row) -> u32 {
        self.runs.unwrap_or(if row == Row::Scale { 1 } else { 3 })
    }

    /// Applies the sizes of keys, values and pipelines to `load`.
    pub(super) fn sized<'a>(&self, load: Load<'a>) -> Load<'a> {
        let (key_bytes, value_bytes) = (self.key_bytes as usize, self.value_bytes as usize);
        Load { key_bytes, value_bytes, depth: self.pipeline as usize, ..load }
    }

    /// Reduces a number of values so that they fit in [`DATA_BYTES_MAX`].
    pub(super) fn limited(&self, count: u64) -> u64 {
        count.min(DATA_BYTES_MAX / u64::from(self.value_bytes))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(flags: &str) -> Options {
        Options::parse_from(["peers"].into_iter().chain(flags.split_whitespace()))
    }

    #[test]
    fn flags_replace_the_default_rows() {
        assert_eq!(parse("").rows_or(&[Row::Get]), [Row::Get]);
        assert_eq!(parse("--scale").rows_or(&[Row::Get]), [Row::Get, Row::Scale]);
        assert_eq!(parse("--rows top10,scale --scale").rows_or(&[]), [Row::Top10, Row::Scale]);
    }

    #[test]
    fn a_missing_baseline_is_an_error_only_if_its_column_is_named() {
        let defaults = [Column::BaselineOne];
        assert!(parse("").columns_or(&defaults).unwrap().is_empty());
        assert!(parse("--columns baseline-one").columns_or(&defaults).is_err());
    }

    #[test]
    fn a_column_is_skipped_if_the_serve_flags_have_its_flag() {
        let options = parse("--kvs / --serve-flags --read-lease=1s");
        let columns = options.columns_or(&[Column::ThreeLeases, Column::ThreeBuckets64]);
        assert_eq!(columns.unwrap(), [Column::ThreeBuckets64]);
    }

    #[test]
    fn only_scale_runs_once_by_default() {
        let runs = |flags| [Row::Get, Row::Scale].map(|row| parse(flags).runs(row));
        assert_eq!((runs(""), runs("--runs 5")), ([3, 1], [5, 5]));
    }
}
