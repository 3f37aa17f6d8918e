//! Generates the page of limits. Most limits are private constants, so their values are read from the source.
//!
//! `limits.txt` selects them. Each line is a heading (`# …`), a file under `crates`, or an indented constant of that file
//! with its label.

use std::fs;
use std::path::Path;

use super::{ROOT, header, row};

/// Units, largest first.
type Units = &'static [(u64, &'static str)];

const SIZES: Units = &[(1 << 30, " GiB"), (1 << 20, " MiB"), (1 << 10, " KiB"), (1, " bytes")];
const TIMES: Units = &[(86_400, " d"), (3_600, " h"), (1, " s")];
const COUNTS: Units = &[(1, "")];

pub(super) fn page() -> String {
    let mut page = "# Limits\n\nA request that is too large fails and changes nothing, but stream reads and `erase-all` continue on the next call. A small \
        [memory budget](../operating/memory.md) lowers the limits of buffers and concurrency. \
        Limits that depend on the data or on a setting are on the page of their topic.\n"
        .to_owned();
    let mut source = String::new();
    for line in include_str!("limits.txt").lines() {
        if let Some(title) = line.strip_prefix("# ") {
            page += &format!("\n## {title}\n\n{}", header(&["what", "at most"]));
        } else if let Some(limit) = line.strip_prefix("    ") {
            let (name, label) = limit.split_once(' ').unwrap();
            let value = value_of(name, &source).unwrap_or_else(|| panic!("cannot read {limit}"));
            page += &row(&[label, &value]);
        } else {
            source = fs::read_to_string(Path::new(ROOT).join("crates").join(line)).expect(line);
        }
    }
    page
}

/// Returns a constant's value in the largest unit that divides it.
fn value_of(name: &str, source: &str) -> Option<String> {
    let (_, definition) = source.split_once(&format!("const {name}:"))?;
    let expression = definition.split(['=', ';']).nth(1)?.trim();
    let (expression, units) = match expression.strip_prefix("Duration::from_secs(") {
        Some(seconds) => (seconds.strip_suffix(')')?, TIMES),
        None if name.contains("BYTES") => (expression, SIZES),
        None => (expression, COUNTS),
    };
    let value = evaluate(expression)?;
    let (size, unit) = units.iter().find(|(size, _)| value.is_multiple_of(*size))?;
    Some(with_commas(value / size) + unit)
}

/// Evaluates a shift or a product of literals.
fn evaluate(expression: &str) -> Option<u64> {
    match expression.split_once(" << ") {
        Some((value, bits)) => Some(evaluate(value)? << evaluate(bits)?),
        None => expression.split(" * ").map(|it| it.replace('_', "").parse::<u64>().ok()).product(),
    }
}

fn with_commas(number: u64) -> String {
    match number / 1_000 {
        0 => number.to_string(),
        thousands => format!("{},{:03}", with_commas(thousands), number % 1_000),
    }
}
