//! Prints results as a table or as JSON lines.
#![expect(clippy::print_stdout, clippy::print_stderr, reason = "the output of a command")]

use std::fmt::Display;

use comfy_table::{CellAlignment, Table};
use serde::Serialize;
use tokio::runtime::Builder;

use crate::Result;
use crate::measure::Speed;

/// One measurement.
#[derive(Serialize)]
pub(crate) struct Line {
    engine: String,
    what: String,
    unit: &'static str,
    /// The name and value of the baseline.
    reference: Option<(String, f64)>,
    ours: f64,
    ratio: Option<f64>,
    /// The target ratio.
    target: Option<f64>,
    /// The build profile of the measured binary.
    #[serde(skip_serializing_if = "Option::is_none")]
    profile: Option<String>,
}

/// Collects measurements of one engine and prints them.
pub(crate) struct Report {
    engine: String,
    json: bool,
    profile: Option<String>,
    lines: Vec<Line>,
}

impl Report {
    pub(crate) fn new(engine: &str, json: bool) -> Self {
        Self { engine: engine.to_owned(), json, profile: None, lines: Vec::new() }
    }

    /// Adds a build profile to each JSON line.
    pub(crate) fn with_profile(self, profile: Option<String>) -> Self {
        Self { profile, ..self }
    }

    /// Records a throughput, its baseline and the target ratio.
    pub(crate) fn compare(
        &mut self,
        what: &str,
        (reference, theirs): (&str, Speed),
        ours: Speed,
        target: Option<f64>,
    ) {
        let reference = Some((reference.to_owned(), theirs.per_second()));
        self.add(what, "operations/s", reference, ours.per_second(), target);
    }

    /// Records memory use, given in bytes.
    pub(crate) fn memory(&mut self, what: &str, raw: u64, ours: u64) {
        let mib = |bytes: u64| bytes as f64 / f64::from(1 << 20);
        self.add(what, "MiB", Some(("raw".to_owned(), mib(raw))), mib(ours), None);
    }

    /// Records a value that should not exceed `limit`.
    pub(crate) fn bounded(&mut self, what: &str, unit: &'static str, limit: f64, ours: f64) {
        self.add(what, unit, Some(("at most".to_owned(), limit)), ours, None);
    }

    /// Records a value that has no baseline.
    pub(crate) fn value(&mut self, what: &str, unit: &'static str, ours: f64) {
        self.add(what, unit, None, ours, None);
    }

    /// Records a value in any unit.
    pub(crate) fn add(
        &mut self,
        what: &str,
        unit: &'static str,
        reference: Option<(String, f64)>,
        ours: f64,
        target: Option<f64>,
    ) {
        let ratio = reference.as_ref().map(|(_, theirs)| ours / theirs);
        let (engine, what) = (self.engine.clone(), what.to_owned());
        let profile = self.profile.clone();
        let line = Line { engine, what, unit, reference, ours, ratio, target, profile };
        if self.json {
            match serde_json::to_string(&line) {
                Ok(json) => println!("{json}"),
                Err(error) => fail(&error),
            }
        } else {
            eprintln!("{}: {} done", line.engine, line.what);
        }
        self.lines.push(line);
    }

    /// Runs `measure` and prints its results, including those recorded before a failure.
    pub(crate) fn fill(self, measure: impl AsyncFnOnce(&mut Self) -> Result) -> Result {
        self.fill_on(Builder::new_multi_thread(), measure)
    }

    /// Like [`fill`](Self::fill), with one thread for all clients, which leaves the other cores to the servers.
    pub(crate) fn fill_on_one_thread(
        self,
        measure: impl AsyncFnOnce(&mut Self) -> Result,
    ) -> Result {
        self.fill_on(Builder::new_current_thread(), measure)
    }

    fn fill_on(
        mut self,
        mut runtime: Builder,
        measure: impl AsyncFnOnce(&mut Self) -> Result,
    ) -> Result {
        let runtime = runtime.enable_all().build()?;
        let measured = runtime.block_on(measure(&mut self));
        self.print();
        measured
    }

    /// Prints the table.
    pub(crate) fn print(&self) {
        if self.json {
            return;
        }
        let header =
            [self.engine.as_str(), "unit", "baseline", "baseline value", "kvs", "ratio", "goal"];
        let mut rows = vec![header.map(str::to_owned).to_vec()];
        for line in &self.lines {
            let number = |number: Option<f64>, digits: usize| {
                number.map_or_else(String::new, |number| format!("{number:.digits$}"))
            };
            let (name, theirs) = line.reference.clone().unzip();
            rows.push(vec![
                line.what.clone(),
                line.unit.to_owned(),
                name.unwrap_or_default(),
                number(theirs, 0),
                number(Some(line.ours), 0),
                number(line.ratio, 2),
                number(line.target, 2),
            ]);
        }
        if self.lines.iter().all(|line| line.target.is_none()) {
            rows.iter_mut().for_each(|row| row.truncate(header.len() - 1));
        }
        print_table(rows, 3);
    }
}

/// Prints a table whose first row is its header, unless it has no other row. Numbers start at column `first_number`.
pub(crate) fn print_table(rows: Vec<Vec<String>>, first_number: usize) {
    let mut rows = rows.into_iter();
    let Some(header) = rows.next().filter(|_| rows.len() > 0) else { return };
    let mut table = Table::new();
    table.load_style(comfy_table::presets::ASCII_MARKDOWN);
    table.set_header(header).add_rows(rows);
    for column in table.column_iter_mut().skip(first_number) {
        column.set_cell_alignment(CellAlignment::Right);
    }
    println!("{table}\n");
}

/// Prints progress or a warning to stderr.
pub(crate) fn note(message: impl Display) {
    eprintln!("{message}");
}

/// Prints an error to stderr.
pub(crate) fn fail(error: &dyn std::error::Error) {
    eprintln!("kvs-bench: {error}");
}
