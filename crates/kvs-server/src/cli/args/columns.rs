//! Options on how to read a file of records.

use clap::Args;
use kvs::{Column, DateOrder, DecimalMark};
use kvs_transfer::columns::{self, DurationUnits, ReadOptions, RowOptions};
use kvs_transfer::export::TotalRows;

/// Declared column types.
#[derive(Debug, Args)]
pub(crate) struct TypeArgs {
    /// Declare a column's type, e.g. zip=string; repeatable
    ///
    /// The types are integer, number, duration (a number of seconds), boolean, date, datetime and string. A date can
    /// specify its order, as in born=date:mdy, and a number its decimal mark, as in fee=number:comma.
    #[arg(long = "type", value_name = "COLUMN=TYPE", value_parser = columns::declaration)]
    pub(crate) types: Vec<(String, Column)>,
}

/// Options that decide what a file leaves open.
#[derive(Debug, Args)]
pub(crate) struct ReadArgs {
    #[command(flatten)]
    types: TypeArgs,
    /// How to read a date such as 01/02/03: dmy, mdy or ymd [default: what the file shows]
    #[arg(long, value_name = "ORDER", value_parser = columns::date_order)]
    date_order: Option<DateOrder>,
    /// Read two-digit years as this year or one of the next 99, e.g. 1930 [default: 00 to 29 and 69 to 99 need no flag]
    #[arg(long, value_name = "YEAR", value_parser = columns::first_year)]
    years_from: Option<i16>,
    /// The decimal mark: point (1,234.5) or comma (1.234,5) [default: what the file shows]
    #[arg(long, value_name = "MARK", value_parser = columns::decimal_mark)]
    decimal: Option<DecimalMark>,
    /// How to read a duration such as 1:30: m:s (minutes and seconds) or h:m (hours and minutes)
    #[arg(long, value_name = "UNITS")]
    durations: Option<DurationUnits>,
    /// Skip and count rows without a member, score or key, or with a value such as DNF that doesn't fit a declared type
    #[arg(long)]
    skip_invalid: bool,
    /// What to do with a row such as a spreadsheet's Total: skip or keep
    #[arg(long, value_name = "CHOICE")]
    totals: Option<TotalRows>,
    /// Treat this text as a missing value, in all columns; repeatable
    #[arg(long = "null", value_name = "TEXT", allow_hyphen_values = true)]
    nulls: Vec<String>,
    /// Path to the array of records inside a JSON object, e.g. data.players [default: the array whose records have the
    /// key fields]
    #[arg(long, value_name = "PATH")]
    records: Option<String>,
    /// The encoding of a file that isn't UTF-8 or UTF-16: windows-1252
    #[arg(long, value_name = "NAME", value_parser = columns::encoding)]
    encoding: Option<&'static str>,
}

impl From<ReadArgs> for (ReadOptions, RowOptions) {
    fn from(args: ReadArgs) -> Self {
        let ReadArgs {
            types,
            date_order,
            years_from,
            decimal,
            durations,
            skip_invalid,
            totals,
            nulls,
            records,
            encoding,
        } = args;
        let types = types.types.into_iter().collect();
        let mut rows = RowOptions::default();
        (rows.durations, rows.skip_invalid, rows.totals) = (durations, skip_invalid, totals);
        let (first_year, decimal_mark, is_windows_1252) = (years_from, decimal, encoding.is_some());
        (
            ReadOptions {
                types,
                date_order,
                first_year,
                decimal_mark,
                nulls,
                records,
                is_windows_1252,
            },
            rows,
        )
    }
}
