//! Full-text search over documents, in any kvs store.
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
//! | query | finds documents |
//! |---|---|
//! | `austria wien` | with both words, in any of the text fields |
//! | `köln OR mainz` | with one of them |
//! | `köln OR mainz date:2015*` | with one of them, and of that year: operators bind closer than no operator |
//! | `köln NOT mainz`, `köln -mainz` | with one and without the other |
//! | `"austria wien"` | with these words next to each other; `"…"~2` lets two words be between them |
//! | `sal*`, `*burg`, `m?ller` | with words that begin, end or look like that |
//! | `salzbrug~`, `salzbrug~2` | with words in which one letter, or two, are others, missing, too many, or in each other's place |
//! | `home:köln`, `division:"serie a"` | with this in one field |
//! | `home_score:[5 TO *]`, `date:{2015-08-01 TO 2016-01-01]` | with a value between two; `{` and `}` leave out the value itself |
//! | `division: IN [bundesliga "serie a"]` | with one of these values |
//! | `salzburg AND (home_score:5 OR away_score:5)` | as said |
//! | `*` | all |
//! | `NOT köln` | all others |
//!
//! Case and accents don't matter. `||`, `&&` and `!` are `OR`, `AND` and `-`. A query has at most 4 KiB, 64 parentheses
//! and 64 times `NOT`.
//!
//! Besides, a [`Search`] can [sort](Search::sort) the documents, [count](Search::count) those that match by keywords,
//! and [show](Search::highlight) where in a document the words are.
//!
//! # How it works
//! tantivy indexes and searches in a folder of its own. What it commits is copied into the store, as files that never
//! change and a list of them, and from there to each process that searches. Queries read that copy, and see all of a
//! commit or nothing of it. The index is on disk twice, and one process writes at a time: who writes next takes over.

mod analysis;
mod changed;
mod commit;
mod counts;
mod directory;
mod document;
mod error;
mod fields;
mod find;
mod first;
mod follow;
mod hashes;
mod highlight;
mod index;
mod indexes;
mod local;
mod published;
mod query;
mod rebuild;
mod replacement;
mod request;
#[cfg(test)]
mod scene;
mod search;
mod shared;
mod sort;
mod told;
mod verify;
mod words;
mod writer;

pub use analysis::LANGUAGES;
pub use document::{DOCUMENT_BYTES_MAX, KEY_BYTES_MAX, KEYWORD_BYTES_MAX};
pub use error::{Result, SearchError};
pub use fields::{FIELDS_MAX, Fields};
pub use follow::{Moment, News, Source};
pub use hashes::{Attribute, HashSchema};
pub use highlight::Highlight;
pub use index::Index;
pub use indexes::Indexes;
pub use query::{HASH_QUERY_BYTES_MAX, HashQuery, QUERY_BYTES_MAX, QUERY_DEPTH_MAX};
pub use replacement::Replacement;
pub use request::{Answer, Remote, Request};
pub use search::{ANSWER_BYTES_MAX, COUNTS_MAX, Found, HITS_MAX, Hit, Search};
pub use tantivy::tokenizer::Language;
pub use verify::Verified;
