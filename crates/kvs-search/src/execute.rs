//! Executes queries against the local copy of an index.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use kvs_core::env::{blocking, quick, uncancelled};
use kvs_core::{DbaError, limits};
use metrics::{counter, histogram};
use tantivy::collector::sort_key::{SortBySimilarityScore, SortByString};
use tantivy::collector::{Count, SortKeyComputer, TopDocs};
use tantivy::query::{BooleanQuery, Occur, Query, RangeQuery};
use tantivy::schema::Value;
use tantivy::{DocAddress, Order, Searcher, TantivyDocument, Term};

use crate::error::{Result, SearchError};
use crate::facets::{self, Counts};
use crate::fields::{Fields, Kind};
use crate::hashes::EXPIRY_FIELD;
use crate::highlight::Highlighter;
use crate::indexes::SEARCHES_MAX;
use crate::query::{self, order_of, read_hashes};
use crate::search::{ANSWER_BYTES_MAX, Found, HITS_MAX, Hit, QuerySpec};
use crate::shared::{Shared, Snapshot};
use crate::sort::ByNumber;
use crate::top_k::TopK;

/// The maximum number of expired hashes removed from the index per batch.
const EXPIRED_MAX: usize = 1_000;
/// A query runs inline only if words × text fields × documents is at most this.
const QUICK_STEPS: u64 = 2_000_000;
/// An inline query is also limited to this many hits, and to this average document size.
const QUICK_HITS: usize = 20;
const QUICK_BYTES: u64 = 16 << 10;

impl Shared {
    /// Runs a query on the local copy, and returns the documents as JSON.
    pub(crate) async fn find(self: &Arc<Self>, spec: QuerySpec) -> Result<Found<String>> {
        let hits = spec.limit.saturating_add(spec.offset);
        limits::at_most("hits in a search result", hits, HITS_MAX).map_err(DbaError::from)?;
        // All searches share the catch-up, so one caller must not cancel it.
        let this = self.clone();
        uncancelled(async move { this.follow().await }).await?;
        let snapshot = self.load(spec.changes).await?;
        // The semaphore is never closed. The permit is held until the query finishes, even if the caller stops waiting.
        let running = self.searches.clone().acquire_owned().await.ok();
        let (began, now_ms) = (self.env.clock.monotonic(), self.env.clock.now_ms());
        // Run inline only if no other query is running: concurrent queries need the blocking pool's threads.
        let is_alone = self.searches.available_permits() + 1 == SEARCHES_MAX;
        let is_quick = is_alone
            && snapshot.document_bytes <= QUICK_BYTES
            && is_quick(&spec, &snapshot.fields, snapshot.searcher.num_docs());
        let find = move || {
            let _running = running;
            find(&snapshot, spec, now_ms)
        };
        let found = if is_quick { quick(find).await } else { blocking(find).await };
        let duration = self.env.clock.monotonic().saturating_sub(began);
        histogram!("kvs_search_query_duration_seconds").record(duration);
        if found.is_err() {
            counter!("kvs_search_query_errors_total").increment(1);
        }
        found
    }
}

/// Returns whether the query takes a few milliseconds at most. Such a query runs on the caller's thread, because a
/// round trip to another thread takes about 0.1 ms.
fn is_quick(spec: &QuerySpec, fields: &Fields, documents: u64) -> bool {
    let QuerySpec { query, limit, offset, counts, highlights, hashes, .. } = spec;
    let words = query.split(|letter: char| !letter.is_alphanumeric());
    let words = words.filter(|word| !word.is_empty()).count();
    let texts = fields.iter().filter(|(_, kind)| kind.is_text()).count();
    // A text range can expand to many terms, but a numeric range visits each document at most once.
    let is_numeric_range = |(at, _): (usize, &str)| {
        let before = query.get(..at).unwrap_or_default().trim_end_matches([':', ' ', '<', '>']);
        let name = before.rsplit([' ', '(', '+', '-']).next().unwrap_or_default();
        matches!(fields.kind(name), Some(Kind::Integer | Kind::Number))
    };
    let patterns = query.replace("* TO ", "").replace(" TO *", "");
    ((words * texts) as u64).saturating_mul(documents) <= QUICK_STEPS
        && limit + offset <= QUICK_HITS
        && query.match_indices(['[', '{', '<', '>']).all(is_numeric_range)
        && !patterns.contains(['*', '?', '~'])
        && counts.is_empty()
        && !highlights
        && hashes.is_none()
}

fn find(snapshot: &Arc<Snapshot>, mut spec: QuerySpec, now_ms: u64) -> Result<Found<String>> {
    let Snapshot { fields, searcher, .. } = &**snapshot;
    let mut parsed = match (&spec.hashes, &snapshot.hashes) {
        (None, _) => query::read(&spec.query, fields, searcher)?,
        (Some(query), Some(schema)) => {
            spec.sort = query.sort.as_ref().map(|by| order_of(by, schema)).transpose()?;
            read_hashes(query, schema, fields, searcher)?
        }
        (Some(_), None) => return Err(SearchError::NoIndex),
    };
    if snapshot.hashes.is_some() {
        parsed.query = without_expired(parsed.query, searcher, now_ms)?;
    }
    spec.counts.sort_unstable();
    spec.counts.dedup();
    let spec = &spec;
    for field in &spec.counts {
        check_field(fields, field, "counted", |kind| kind == Kind::Keyword)?;
    }
    let ranked = rank(snapshot, &*parsed.query, spec)?;
    let highlighter = spec.highlights.then(|| Highlighter::new(snapshot, parsed.wanted));
    let (mut hits, mut bytes) = (Vec::with_capacity(ranked.hits.len()), 0);
    for (score, address) in ranked.hits {
        let (key, record) = document(snapshot, address)?;
        bytes += record.len();
        limits::at_most("bytes of documents in a search result", bytes, ANSWER_BYTES_MAX)
            .map_err(DbaError::from)?;
        let highlights = match &highlighter {
            Some(highlighter) => highlighter.of(&record)?,
            None => BTreeMap::new(),
        };
        hits.push(Hit { key, record, score, highlights });
    }
    let counts = spec.counts.iter().zip(ranked.counts);
    let counts = counts.map(|(field, found)| {
        Ok((field.clone(), facets::as_written(snapshot, field, facets::most(found))?))
    });
    Ok(Found { total: ranked.total as u64, hits, counts: counts.collect::<Result<_>>()? })
}

/// Restricts `query` to hashes that have not expired.
fn without_expired(
    query: Box<dyn Query>,
    searcher: &Searcher,
    now_ms: u64,
) -> Result<Box<dyn Query>> {
    let expired = Box::new(expired_query(searcher, now_ms)?);
    Ok(Box::new(BooleanQuery::new(vec![(Occur::Must, query), (Occur::MustNot, expired)])))
}

fn expired_query(searcher: &Searcher, now_ms: u64) -> Result<RangeQuery> {
    let now = i64::try_from(now_ms).unwrap_or(i64::MAX);
    let now = Term::from_field_i64(searcher.schema().get_field(EXPIRY_FIELD)?, now);
    Ok(RangeQuery::new(Bound::Unbounded, Bound::Included(now)))
}

/// Returns the names of up to [`EXPIRED_MAX`] expired hashes.
pub(crate) fn expired(snapshot: &Snapshot, now_ms: u64) -> Result<Vec<String>> {
    let some = TopDocs::with_limit(EXPIRED_MAX).order_by_score();
    let found = snapshot.searcher.search(&expired_query(&snapshot.searcher, now_ms)?, &some)?;
    found.into_iter().map(|(_, address)| Ok(document(snapshot, address)?.0)).collect()
}

/// The total, the facet counts and the ordered hits of a query.
struct Ranked {
    total: usize,
    counts: facets::Found,
    /// The score and address of each hit.
    hits: Vec<(f32, DocAddress)>,
}

fn rank(snapshot: &Snapshot, query: &dyn Query, spec: &QuerySpec) -> Result<Ranked> {
    let order = if spec.is_descending { Order::Desc } else { Order::Asc };
    let Some(field) = &spec.sort else {
        return top(snapshot, query, spec, SortBySimilarityScore, |score| *score);
    };
    match check_field(&snapshot.fields, field, "sorted by", Kind::is_sorted)? {
        Kind::Keyword => {
            top(snapshot, query, spec, (SortByString::for_field(field), order), |_| 0.0)
        }
        _ => top(snapshot, query, spec, (ByNumber::new(field), order), |_| 0.0),
    }
}

/// Returns the top documents ordered by `by`. Ties are broken by key, so that merges, which reorder segments, don't
/// change the result.
fn top<S: SortKeyComputer + Send + 'static>(
    Snapshot { searcher, keys, .. }: &Snapshot,
    query: &dyn Query,
    spec: &QuerySpec,
    by: S,
    score: fn(&S::SortKey) -> f32,
) -> Result<Ranked> {
    let counted = Counts(spec.counts.clone());
    if spec.limit == 0 {
        let (total, counts) = searcher.search(query, &(Count, counted))?;
        return Ok(Ranked { total, counts, hits: Vec::new() });
    }
    let limit = spec.offset + spec.limit;
    let by = (by, keys.clone());
    let order = by.comparator();
    let first = TopK { each: TopDocs::with_limit(limit).order_by(by), order, limit };
    let (total, counts, hits) = searcher.search(query, &(Count, counted, first))?;
    let hits = hits.into_iter().skip(spec.offset);
    let hits = hits.map(|((by, _), address)| (score(&by), address)).collect();
    Ok(Ranked { total, counts, hits })
}

/// Returns the kind of the field `name` if `is_allowed` accepts it, and otherwise an error that lists the fields it
/// does accept.
fn check_field(
    fields: &Fields,
    name: &str,
    action: &str,
    is_allowed: impl Fn(Kind) -> bool,
) -> Result<Kind> {
    fields.kind(name).filter(|kind| is_allowed(*kind)).ok_or_else(|| {
        let right = fields.iter().filter(|(_, kind)| is_allowed(*kind)).map(|(name, _)| name);
        let right = right.collect::<Vec<_>>().join(", ");
        let problem = format!("only these fields can be {action}: {right}");
        SearchError::Field { name: name.to_owned(), problem }
    })
}

/// Reads the key and the JSON of the document at `address`.
pub(crate) fn document(snapshot: &Snapshot, address: DocAddress) -> Result<(String, String)> {
    let document: TantivyDocument = snapshot.searcher.doc(address)?;
    let key = document.get_first(snapshot.handles.key).and_then(|key| key.as_str());
    let record = document.get_first(snapshot.handles.record).and_then(|record| record.as_bytes());
    let record = String::from_utf8(record.unwrap_or_default().to_vec())
        .map_err(|error| DbaError::decode("indexed document", error))?;
    Ok((key.unwrap_or_default().to_owned(), record))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expensive_queries_do_not_run_inline() {
        let spec =
            |query: &str| QuerySpec { query: query.to_owned(), limit: 10, ..QuerySpec::default() };
        let fields = Fields::new().text("home_team").text("away_team").integer("home_score");
        for (query, documents, expected) in [
            ("salzburg", 1_000_000, true),
            ("salzburg", 1_000_001, false),
            ("salzburg OR linz", 300_000, true),
            ("salzburg OR linz", 400_000, false),
            ("salzburg.linz.wien", 400_000, false),
            ("salzburg home_score:[5 TO *]", 1_000, true),
            ("salzburg home_score:>=5", 1_000, true),
            ("home_team:[a TO z]", 1_000, false),
            ("home_team:[* TO z]", 1_000, false),
            ("home_team:>=a", 1_000, false),
            ("home_team:[0 TO *]", 1_000, false),
            ("salz*", 1_000, false),
            ("sal?burg", 1_000, false),
            ("salzbrug~", 1_000, false),
        ] {
            let is_quick = is_quick(&spec(query), &fields, documents);
            assert_eq!(is_quick, expected, "{query} {documents}");
        }
        let slower = [
            QuerySpec { limit: QUICK_HITS, offset: 1, ..spec("linz") },
            QuerySpec { counts: vec!["division".to_owned()], ..spec("linz") },
            QuerySpec { highlights: true, ..spec("linz") },
        ];
        assert!(slower.iter().all(|spec| !is_quick(spec, &fields, 1_000)));
    }
}
