//! Full-text search over JSON documents, stored in any kvs store.
//!
//! ```
//! # use std::sync::Arc;
//! use kvs_search::{Fields, Indexes};
//! use serde::{Deserialize, Serialize};
//! # use kvs_core::{RowKind, Store, entity::LocalEntities, file::Files};
//!
//! #[derive(Serialize, Deserialize)]
//! struct Match { home: String, away: String, goals: [u32; 2] }
//!
//! # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
//! # let store = Store::memory();
//! # let entities = Arc::new(LocalEntities::new(Arc::new(store.rows(RowKind::Entity))));
//! # let chunks = Arc::new(store.rows(RowKind::Chunk));
//! # let files = Files::new(entities, chunks, Indexes::directory("matches"), store.env().clone());
//! # let indexes = Indexes::new(store.copies(), store.env().clone());
//! let fields = Fields::new().text("home").text("away").integer("goals");
//! let matches = indexes.open::<Match>("matches", files, Some(&fields)).await?;
//! let played = [Match { home: "1. FC Köln".into(), away: "M'gladbach".into(), goals: [2, 1] }];
//! matches.put(played.iter().map(|it| (format!("{}-{}", it.home, it.away), it))).await?;
//!
//! let found = matches.search("koln goals:[2 TO *]").await?;
//! assert_eq!((found.total, found.hits[0].record.away.as_str()), (1, "M'gladbach"));
//! # Ok::<(), kvs_search::SearchError>(()) }).unwrap();
//! ```
//!
//! # Queries
//! | query | matches documents that have |
//! |---|---|
//! | `austria wien` | both words, in any text field |
//! | `köln OR mainz` | either word |
//! | `köln OR mainz date:2015*` | either word, and that year: explicit operators bind tighter than the implicit `AND` |
//! | `köln NOT mainz`, `köln -mainz` | the first word but not the second |
//! | `"austria wien"` | this phrase; `"…"~2` allows up to two words in between |
//! | `sal*`, `*burg`, `m?ller` | a word that matches the wildcard pattern |
//! | `salzbrug~`, `salzbrug~2` | a word within one or two edits (substitution, insertion, deletion or transposition) |
//! | `home:köln`, `division:"serie a"` | the value in the named field |
//! | `home_score:[5 TO *]`, `date:{2015-08-01 TO 2016-01-01]` | a value in the range; `{` and `}` exclude the bound |
//! | `division: IN [bundesliga "serie a"]` | one of these values |
//! | `salzburg AND (home_score:5 OR away_score:5)` | the word, and either score |
//! | `*` | anything: all documents match |
//! | `NOT köln` | no such word |
//!
//! Matching ignores case and accents. `||`, `&&` and `!` are aliases for `OR`, `AND` and `-`. A query can have at most
//! 4 KiB, 64 opening parentheses and 64 `NOT` operators.
//!
//! A [`Search`] can also [sort](Search::sort) the hits, compute [facet counts](Search::count), and
//! [highlight](Search::highlight) the matching words.
//!
//! # Text search
//! [`Index::search_text`] takes what people type into a search box. It has no syntax, treats the last word as a prefix,
//! and tolerates typos.
//!
//! # How it works
//! tantivy indexes and searches in a local directory. Each commit is uploaded to the store as immutable files plus a
//! manifest, and every process that searches downloads them into its own local copy. Queries read that copy, and see
//! each commit atomically. The index therefore takes disk space twice. One process writes at a time: a new writer
//! fences off the previous one.
//!
//! # Modules
//!
//! - `published` stores an index as opaque files, `local` keeps the local copy of those files, and `directory` gives
//!   tantivy access to that copy.
//! - `commit` combines the changes of many callers into one commit.
//! - `execute` runs queries (`query`) and searches for typed text (`text`).
//! - `analysis` turns text into terms, and `rebuild` moves an index to the newest version of that analysis.
//! - `request` defines what clients and other nodes can ask of a node, and `forward` runs those requests.

mod analysis;
mod batch;
mod commit;
mod directory;
mod document;
mod error;
mod execute;
mod facets;
mod fields;
mod follow;
mod follow_state;
mod forward;
mod hashes;
mod highlight;
mod index;
mod indexes;
mod local;
mod published;
mod purge;
mod query;
mod rebuild;
mod replacement;
mod request;
mod reset;
mod results;
mod search;
mod shared;
mod skipped;
mod snapshot;
mod sort;
mod source;
mod spec;
#[cfg(test)]
mod test_support;
mod text;
mod top_k;
mod verify;
mod watermark;
mod wire_error;
mod writer;

pub use analysis::LANGUAGES;
pub use document::{DOCUMENT_BYTES_MAX, KEY_BYTES_MAX, KEYWORD_BYTES_MAX};
pub use error::{Result, SearchError};
pub use fields::{FIELDS_MAX, Fields};
pub use hashes::{Attribute, HashSchema};
pub use highlight::Highlight;
pub use index::Index;
pub use indexes::{IndexSource, Indexes};
pub use query::{HASH_QUERY_BYTES_MAX, HashQuery, QUERY_BYTES_MAX, QUERY_DEPTH_MAX};
pub use replacement::Replacement;
pub use request::{Answer, Remote, Request};
pub use results::{Found, Hit, Verified};
pub use search::Search;
pub use source::{Moment, News, Source};
pub use spec::{ANSWER_BYTES_MAX, COUNTS_MAX, HITS_MAX};
pub use tantivy::tokenizer::Language;
