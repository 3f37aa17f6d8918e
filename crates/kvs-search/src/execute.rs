//! Executes queries against the local copy of an index.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use kvs_core::env::{blocking, quick};
use kvs_core::{DbaError, limits};
use metrics::{counter, histogram};
use tantivy::collector::sort_key::{SortBySimilarityScore, SortByString};
use tantivy::collector::{Collector, Count, SortKeyComputer, TopDocs};
use tantivy::query::{AllQuery, BooleanQuery, ConstScoreQuery, Occur, Query, RangeQuery};
use tantivy::{DocAddress, Order, Searcher, Term};

use crate::error::{Result, SearchError};
use crate::facets::{self, Counts};
use crate::fields::{Fields, KEY, Kind};
use crate::hashes::EXPIRY_FIELD;
use crate::highlight::Highlighter;
use crate::query::{self, ParsedQuery, QueryTerm, order_of, read_hashes};
use crate::results::{Found, Hit};
use crate::shared::{SEARCHES_MAX, Shared};
use crate::skipped;
use crate::snapshot::{Snapshot, document};
use crate::sort::ByNumber;
use crate::spec::{ANSWER_BYTES_MAX, HITS_MAX, QuerySpec, SearchOptions};
use crate::text::{Matches, Rank, TextSearch};
use crate::top_k::TopK;

/// The maximum number of expired hashes removed from the index per batch.
const EXPIRED_MAX: usize = 1_000;
/// A page of a stream ends once its documents have this many bytes.
const PAGE_BYTES: usize = 8 << 20;
/// A query runs inline only if words × text fields × documents is at most this.
const QUICK_STEPS: u64 = 2_000_000;
/// An inline query is also limited to this many hits, and to this average document size.
const QUICK_HITS: usize = 20;
const QUICK_BYTES: u64 = 16 << 10;

impl Shared {
    /// Runs a query on the local copy, and returns the documents as JSON. The index may lag, but never returns a deleted record.
    pub(crate) async fn find(
        self: &Arc<Self>,
        spec: QuerySpec,
        options: SearchOptions,
    ) -> Result<Found<String>> {
        let hits = spec.limit.saturating_add(spec.offset);
        limits::at_most("hits in a search result", hits, HITS_MAX).map_err(DbaError::from)?;
        let snapshot = self.snapshot_for(spec.changes, options.is_fresh).await?;
        let is_standby = self.is_standby();
        let may_lag = is_standby || !(options.is_fresh || self.pause.is_zero());
        if !may_lag || snapshot.followed.is_none() {
            return self.find_in(snapshot, spec, options).await;
        }
        let mut found = self.find_in(snapshot.clone(), spec.clone(), options.clone()).await?;
        let deleted = self.deleted(snapshot.followed.as_ref(), &found.hits).await?;
        if !deleted.is_empty() && !is_standby {
            match self.snapshot_for(0, true).await {
                Ok(snapshot) => return self.find_in(snapshot, spec, options).await,
                Err(error) if error.is_retryable() && self.is_any_disk_full() => {}
                Err(error) => return Err(error),
            }
        }
        // An index that can't catch up returns a shorter page.
        found.hits.retain(|hit| !deleted.contains(&hit.key));
        found.total = found.total.saturating_sub(deleted.len() as u64);
        Ok(found)
    }

    /// Returns a snapshot with at least `changes` changes, or with all earlier writes if `is_fresh`.
    async fn snapshot_for(self: &Arc<Self>, changes: u64, is_fresh: bool) -> Result<Arc<Snapshot>> {
        self.follow_anywhere(is_fresh).await?;
        if is_fresh { self.latest().await } else { self.load(changes).await }
    }

    async fn find_in(
        &self,
        snapshot: Arc<Snapshot>,
        spec: QuerySpec,
        options: SearchOptions,
    ) -> Result<Found<String>> {
        // The semaphore is never closed. The permit is held until the query finishes, even if the caller stops waiting.
        let running = self.searches.clone().acquire_owned().await.ok();
        let (began, now_ms) = (self.env.clock.monotonic(), self.env.clock.now_ms());
        // Run inline only if no other query is running: concurrent queries need the blocking pool's threads.
        let is_alone = self.searches.available_permits() + 1 == SEARCHES_MAX;
        let is_quick = is_alone
            && !options.is_text
            && options.filter.is_none()
            && snapshot.document_bytes <= QUICK_BYTES
            && is_quick(&spec, &snapshot.fields, snapshot.searcher.num_docs());
        let find = move || {
            let _running = running;
            find(&snapshot, spec, &options, now_ms)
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

fn find(
    snapshot: &Arc<Snapshot>,
    mut spec: QuerySpec,
    options: &SearchOptions,
    now_ms: u64,
) -> Result<Found<String>> {
    let (selection, wanted) = select(snapshot, &mut spec, options, now_ms)?;
    spec.counts.sort_unstable();
    spec.counts.dedup();
    let spec = &spec;
    for field in &spec.counts {
        snapshot.fields.check(field, "counted", |kind| kind == Kind::Keyword)?;
    }
    let is_stream = options.cursor.is_some();
    let ranked = match is_stream {
        true => {
            top(snapshot, &selection, spec, (SortByString::for_field(KEY), Order::Asc), |_| 0.0)?
        }
        false => rank(snapshot, &selection, spec)?,
    };
    let highlighter = spec.highlights.then(|| Highlighter::new(snapshot, wanted));
    let (mut hits, mut bytes) = (Vec::with_capacity(ranked.hits.len()), 0);
    for (score, address) in ranked.hits {
        if is_stream && bytes >= PAGE_BYTES {
            break;
        }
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

/// The documents that a search matches.
enum Selection {
    Query(Box<dyn Query>),
    Text(Matches),
}

impl Selection {
    fn collect<C: Collector>(&self, searcher: &Searcher, collector: &C) -> Result<C::Fruit> {
        Ok(match self {
            Self::Query(query) => searcher.search(query, collector)?,
            Self::Text(matches) => matches.collect(searcher, collector)?,
        })
    }
}

/// Returns the matching documents and the terms to highlight. Sets the sort order if the query implies one.
fn select(
    snapshot: &Snapshot,
    spec: &mut QuerySpec,
    options: &SearchOptions,
    now_ms: u64,
) -> Result<(Selection, Vec<QueryTerm>)> {
    let Snapshot { fields, searcher, .. } = snapshot;
    let mut filters = Vec::new();
    if let Some(filter) = &options.filter {
        filters.push(required(query::read(filter, fields, searcher)?.query));
    }
    if options.is_skipped {
        filters.push(required(skipped::markers(&snapshot.handles)));
    } else if snapshot.markers > 0 {
        filters.push((Occur::MustNot, skipped::markers(&snapshot.handles)));
    }
    if snapshot.hashes.is_some() {
        filters.push((Occur::MustNot, Box::new(expired_query(searcher, now_ms)?)));
    }
    let page =
        options.cursor.as_ref().filter(|cursor| **cursor != Bound::Unbounded).map(|cursor| {
            let first = cursor.as_ref().map(|key| Term::from_field_text(snapshot.handles.key, key));
            RangeQuery::new(first, Bound::Unbounded)
        });
    let ParsedQuery { query, wanted } = if !options.is_text {
        parse(snapshot, spec, options)?
    } else if let Some(mut search) = TextSearch::new(snapshot, &spec.query, options)? {
        let filter = (!filters.is_empty()).then(|| filtered(Box::new(AllQuery), filters));
        search.find(filter.as_deref())?;
        // Unlike a filter, the page must not influence which fallback the search takes.
        if let Some(page) = &page {
            search.restrict(page)?;
        }
        let is_ranked = spec.sort.is_none() && spec.limit > 0 && options.cursor.is_none();
        let wanted = if spec.highlights { search.terms() } else { Vec::new() };
        return Ok((Selection::Text(search.into_matches(is_ranked)?), wanted));
    } else {
        // Without words, all documents are tied.
        if spec.sort.is_none() {
            (spec.sort, spec.is_descending) = (options.tie_break.clone(), true);
        }
        ParsedQuery { query: Box::new(AllQuery), wanted: Vec::new() }
    };
    filters.extend(page.map(|page| required(Box::new(page))));
    Ok((Selection::Query(filtered(query, filters)), wanted))
}

/// Parses a query in the native syntax or in that of RediSearch.
fn parse(
    snapshot: &Snapshot,
    spec: &mut QuerySpec,
    options: &SearchOptions,
) -> Result<ParsedQuery> {
    let Snapshot { fields, searcher, .. } = snapshot;
    if let Some(name) = options.weights.keys().chain(&options.tie_break).next() {
        let problem = "only a text search has weights and a tie-break field".to_owned();
        return Err(SearchError::Field { name: name.clone(), problem });
    }
    match (&spec.hashes, &snapshot.hashes) {
        (None, _) => query::read(&spec.query, fields, searcher),
        (Some(query), Some(schema)) => {
            spec.sort = query.sort.as_ref().map(|by| order_of(by, schema)).transpose()?;
            read_hashes(query, schema, fields, searcher)
        }
        (Some(_), None) => Err(SearchError::NoIndex),
    }
}

/// Returns a clause that documents must match, and that doesn't change their scores.
fn required(query: Box<dyn Query>) -> (Occur, Box<dyn Query>) {
    (Occur::Must, Box::new(ConstScoreQuery::new(query, 0.0)))
}

fn filtered(query: Box<dyn Query>, mut filters: Vec<(Occur, Box<dyn Query>)>) -> Box<dyn Query> {
    if filters.is_empty() {
        return query;
    }
    filters.insert(0, (Occur::Must, query));
    Box::new(BooleanQuery::new(filters))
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

fn rank(snapshot: &Snapshot, selection: &Selection, spec: &QuerySpec) -> Result<Ranked> {
    let order = if spec.is_descending { Order::Desc } else { Order::Asc };
    let Some(field) = &spec.sort else {
        return match selection {
            Selection::Query(_) => top(snapshot, selection, spec, SortBySimilarityScore, |it| *it),
            Selection::Text(matches) => {
                top(snapshot, selection, spec, matches.clone(), Rank::score)
            }
        };
    };
    match snapshot.fields.check(field, "sorted by", Kind::is_sorted)? {
        Kind::Keyword => {
            top(snapshot, selection, spec, (SortByString::for_field(field), order), |_| 0.0)
        }
        _ => top(snapshot, selection, spec, (ByNumber::new(field), order), |_| 0.0),
    }
}

/// Returns the top documents ordered by `by`. Ties are broken by key, so that merges, which reorder segments, don't
/// change the result.
fn top<S: SortKeyComputer + Send + 'static>(
    Snapshot { searcher, keys, .. }: &Snapshot,
    selection: &Selection,
    spec: &QuerySpec,
    by: S,
    score: fn(&S::SortKey) -> f32,
) -> Result<Ranked> {
    let counted = Counts(spec.counts.clone());
    if spec.limit == 0 {
        let (total, counts) = selection.collect(searcher, &(Count, counted))?;
        return Ok(Ranked { total, counts, hits: Vec::new() });
    }
    let limit = spec.offset + spec.limit;
    let by = (by, keys.clone());
    let order = by.comparator();
    let first = TopK { each: TopDocs::with_limit(limit).order_by(by), order, limit };
    let (total, counts, hits) = selection.collect(searcher, &(Count, counted, first))?;
    let hits = hits.into_iter().skip(spec.offset);
    let hits = hits.map(|((by, _), address)| (score(&by), address)).collect();
    Ok(Ranked { total, counts, hits })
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
