//! Text search: how often it finds the wanted title, and how long it takes.

use kvs::search::{Fields, Index};
use kvs::{Backend, Kvs};
use serde_json::{Value, json};

use super::BATCH;
use super::catalog::{Rng, TYPINGS, titles};
use crate::Result;
use crate::measure::{now, percentile};
use crate::report::Report;

/// The number of titles on which quality is measured.
const CATALOG: usize = 5_000;
/// The number of titles that are typed in each way when latency is measured.
const TIMED: usize = 500;

/// Measures quality on a small catalog, and latency on one of `large` titles.
pub(super) async fn measure(large: u64, report: &mut Report) -> Result {
    let directory = tempfile::tempdir()?;
    let kvs = crate::raw::like_peers().backend(Backend::RocksDb).open(directory.path()).await?;
    let mut rng = Rng(7);

    let catalog = titles(CATALOG);
    let index = indexed(&kvs, "small", &catalog).await?;
    for typing in TYPINGS {
        let (mut typed, mut found) = (0, 0);
        for title in &catalog {
            let Some(text) = (typing.text)(title, &mut rng) else { continue };
            let hits = index.search_text(text).limit(3).await?.hits;
            typed += 1;
            found += u32::from(hits.iter().any(|hit| hit.key == *title));
        }
        let what = format!("in the first three of {CATALOG}: {}", typing.name);
        let goal = Some(("at least".to_owned(), 10.0 * f64::from(typing.percent_min)));
        report.add(&what, "‰", goal, 1e3 * f64::from(found) / f64::from(typed), Some(1.0));
    }

    let catalog = titles(usize::try_from(large)?);
    let index = indexed(&kvs, "large", &catalog).await?;
    let (mut words, mut texts) = (Vec::new(), Vec::new());
    for title in catalog.iter().step_by(catalog.len() / TIMED) {
        // The longest word, because an article would be much slower than what people search for.
        let word = title.split(|letter: char| !letter.is_alphanumeric()).max_by_key(|it| it.len());
        words.extend(word.map(str::to_lowercase));
        texts.extend(TYPINGS.iter().filter_map(|typing| (typing.text)(title, &mut rng)));
    }
    let (mut one_word, mut typed) = (Vec::new(), Vec::new());
    // The first round only warms the caches.
    for _ in 0..2 {
        (one_word, typed) = (Vec::new(), Vec::new());
        let by_word = words.iter().map(|word| (index.search(word), true));
        for (search, is_word) in
            by_word.chain(texts.iter().map(|it| (index.search_text(it), false)))
        {
            let began = now();
            search.await?;
            if is_word { &mut one_word } else { &mut typed }.push(began.elapsed());
        }
    }
    for (percent, goal) in [(50, None), (99, Some(50.0))] {
        let baseline = Some(("one-word query".to_owned(), percentile(&mut one_word, percent)));
        let what = format!("typed title among {large}, p{percent}");
        report.add(&what, "µs", baseline, percentile(&mut typed, percent), goal);
    }
    Ok(())
}

/// Creates an index of `titles`, which are their own keys, and waits for its merges.
async fn indexed(kvs: &Kvs, name: &str, titles: &[String]) -> Result<Index<Value>> {
    let index = kvs.index(name, &Fields::new().text("title")).await?;
    for part in titles.chunks(5 * BATCH as usize) {
        index.put(part.iter().map(|title| (title, json!({ "title": title })))).await?;
    }
    kvs.shutdown().await;
    Ok(index)
}
