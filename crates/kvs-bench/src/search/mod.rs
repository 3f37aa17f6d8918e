//! Full-text indexes in a store, against plain tantivy on its own directory, and the quality and speed of text search.

mod baseline;
#[path = "../../../kvs-search/tests/search/catalog.rs"]
mod catalog;
mod corpus;
mod text;

use std::time::Duration;

use clap::Args;
use kvs::search::{Fields, Index};
use kvs::{Backend, Kvs};

use crate::Result;
use crate::cluster::indexes::Nodes;
use crate::measure::{Speed, now, percentile};
use crate::report::Report;
use baseline::Bare;
use corpus::Document;

/// Options of the benchmark.
#[derive(Args)]
pub(crate) struct Settings {
    /// Prints JSON lines instead of a table.
    #[arg(long)]
    json: bool,
    /// The number of documents.
    #[arg(long, default_value_t = 200_000, value_parser = clap::value_parser!(u64).range(10_000..))]
    documents: u64,
    /// Skips the cluster measurements.
    #[arg(long)]
    quick: bool,
    /// The number of titles on which the latency of text search is measured.
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u64).range(1_000..))]
    titles: u64,
    /// Measures only text search.
    #[arg(long)]
    text_only: bool,
}

/// The number of documents per batch.
const BATCH: u64 = 10_000;
/// The number of single-document updates.
const UPDATES: u64 = 100;
/// The number of times that each query runs.
const ROUNDS: u64 = 20;

/// The name of the baseline.
const BASELINE: &str = "tantivy";

/// Runs the benchmark.
pub(crate) fn run(settings: &Settings) -> Result {
    if !settings.text_only {
        let report = Report::new(&format!("{} documents", settings.documents), settings.json);
        report.fill(async |report| measure(settings, report).await)?;
    }
    let report = Report::new("text search", settings.json);
    report.fill(async |report| text::measure(settings.titles, report).await)
}

fn fields() -> Fields {
    Fields::new().text("title").text("text").keyword("team").keyword("date").integer("goals")
}

async fn put(index: &Index<Document>, numbers: std::ops::Range<u64>) -> Result {
    let documents: Vec<_> = numbers.map(Document::new).collect();
    Ok(index.put(documents.iter().map(|one| (one.key(), one))).await?)
}

async fn measure(settings: &Settings, report: &mut Report) -> Result {
    let directory = tempfile::tempdir()?;
    let open = || async {
        crate::raw::like_peers().backend(Backend::RocksDb).open(directory.path()).await
    };
    let mut kvs: Kvs = open().await?;
    let index = kvs.index::<Document>("bench", &fields()).await?;
    let mut bare = Bare::new()?;

    let (mut ours, mut theirs) = (Speed::default(), Speed::default());
    for start in (0..settings.documents).step_by(BATCH as usize) {
        let part = start..settings.documents.min(start + BATCH);
        let count = part.end - part.start;
        let began = now();
        bare.put(part.clone())?;
        theirs.join(Speed::new(count, began.elapsed()));
        let began = now();
        put(&index, part).await?;
        ours.join(Speed::new(count, began.elapsed()));
    }
    let bare_speed = theirs.per_second();
    report.compare("documents indexed", (BASELINE, theirs), ours, Some(0.8));
    kvs.shutdown().await;
    bare.merge()?;

    let (mut ours, mut theirs) = (Vec::new(), Vec::new());
    for n in 0..UPDATES {
        let one = n * (settings.documents / UPDATES);
        let began = now();
        bare.put(one..one + 1)?;
        theirs.push(began.elapsed());
        let began = now();
        put(&index, one..one + 1).await?;
        ours.push(began.elapsed());
    }
    compare(report, "commit of one update, p50", &mut theirs, &mut ours, 50, 1.0);

    // Round 0 is not timed; it warms both sides' caches.
    let queries = corpus::queries();
    let (mut ours, mut theirs) = (Vec::new(), Vec::new());
    for round in 0..=ROUNDS {
        for query in &queries {
            let began = now();
            let expected = bare.find(query)?;
            let took = began.elapsed();
            let began = now();
            let found = index.search(query).await?;
            if found.total != expected {
                return Err(
                    format!("{query} has {} matches, expected {expected}", found.total).into()
                );
            }
            if round > 0 {
                ours.push(began.elapsed());
                theirs.push(took);
            }
        }
    }
    compare(report, "warm query, p50", &mut theirs, &mut ours, 50, 1.15);
    compare(report, "warm query, p99", &mut theirs, &mut ours, 99, 1.3);

    let stored = index.verify().await?.bytes;
    let mib = |bytes: u64| bytes as f64 / f64::from(1 << 20);
    let baseline = Some((BASELINE.to_owned(), mib(bare.bytes()?)));
    report.add("index size", "MiB", baseline, mib(stored), Some(1.05));

    let (mut ours, mut theirs) = (Vec::new(), Vec::new());
    drop(index);
    for query in &queries {
        drop(kvs);
        kvs = open().await?;
        let began = now();
        kvs.existing_index::<Document>("bench").await?.search(query).await?;
        ours.push(began.elapsed());
        theirs.push(bare.first(query)?);
    }
    compare(report, "first query after opening, p50", &mut theirs, &mut ours, 50, 1.5);
    drop(kvs);

    if !settings.quick {
        let nodes = Nodes::start().await?;
        let index = nodes.kvs.index::<Document>("bench", &fields()).await?;
        let began = now();
        for start in (0..settings.documents).step_by(5 * BATCH as usize) {
            put(&index, start..settings.documents.min(start + 5 * BATCH)).await?;
        }
        let speed = Speed::new(settings.documents, began.elapsed()).per_second();
        let baseline = Some((BASELINE.to_owned(), bare_speed));
        report.add("documents indexed, three nodes", "operations/s", baseline, speed, Some(0.5));
        let seconds = nodes.found("bench", settings.documents).await?.as_secs_f64();
        report.bounded("time until searchable on all nodes", "ms", 2_000.0, 1e3 * seconds);
    }
    Ok(())
}

/// Reports a latency percentile in microseconds. `goal` is the highest acceptable ratio to the baseline.
fn compare(
    report: &mut Report,
    what: &str,
    theirs: &mut [Duration],
    ours: &mut [Duration],
    percent: usize,
    goal: f64,
) {
    let theirs = Some((BASELINE.to_owned(), percentile(theirs, percent)));
    report.add(what, "µs", theirs, percentile(ours, percent), Some(goal));
}
