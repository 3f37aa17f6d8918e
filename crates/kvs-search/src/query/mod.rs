//! Parses user queries.
//!
//! The grammar is tantivy's, parsed leniently so that `M'gladbach` is one word. This module handles what tantivy would
//! silently drop or misread: wildcards, fuzzy terms and dangling operators. It also rejects queries that are too
//! expensive.

mod hashes;
mod negation;
mod rewrite;
mod terms;
mod tree;

use tantivy::Searcher;
use tantivy::query::{EmptyQuery, Query};
use tantivy::query_grammar::parse_query_lenient;

use crate::error::{Result, SearchError};
use crate::fields::Fields;
use tree::QueryBuilder;

pub use hashes::{HASH_QUERY_BYTES_MAX, HashQuery};
pub(crate) use hashes::{order_of, read_hashes};
pub(crate) use terms::{QueryTerm, Word};

/// The maximum length of a query, in bytes.
pub const QUERY_BYTES_MAX: usize = 4 << 10;
/// The limit on a query's parentheses, and on its `NOT` operators.
pub const QUERY_DEPTH_MAX: usize = 64;

/// A parsed query.
pub(crate) struct ParsedQuery {
    pub(crate) query: Box<dyn Query>,
    /// The terms to highlight.
    pub(crate) wanted: Vec<QueryTerm>,
}

/// Parses `text` for an index with these fields.
pub(crate) fn read(text: &str, fields: &Fields, searcher: &Searcher) -> Result<ParsedQuery> {
    check_size(text)?;
    let rewrite = rewrite::rewrite(text)?;
    let (tree, errors) = parse_query_lenient(&rewrite.text);
    if let Some(error) = errors.into_iter().next() {
        let problem = format!("{}; words with punctuation need quotation marks", error.message);
        return Err(refused(character(text, rewrite.original(error.pos)), problem));
    }
    let mut builder = QueryBuilder::new(text, fields, searcher);
    let query = builder.query(tree, true)?;
    Ok(ParsedQuery { query: query.unwrap_or_else(|| Box::new(EmptyQuery)), wanted: builder.wanted })
}

/// Limits the query's size, because tantivy's parser recurses for each parenthesis and `NOT`.
fn check_size(text: &str) -> Result<()> {
    if text.len() > QUERY_BYTES_MAX {
        let problem = format!("it has {} bytes, the limit is {QUERY_BYTES_MAX}", text.len());
        return Err(refused(1, problem));
    }
    let deep = |at: usize, what| Err(refused(at, format!("more than {QUERY_DEPTH_MAX} {what}")));
    let opened = text.match_indices('(').nth(QUERY_DEPTH_MAX);
    let is_word =
        |at: usize| text.get(at + 3..).is_some_and(|rest| rest.starts_with(char::is_whitespace));
    let negated = text.match_indices("NOT").filter(|(at, _)| is_word(*at)).nth(QUERY_DEPTH_MAX);
    match (opened, negated) {
        (Some((at, _)), _) => deep(character(text, at), "parentheses"),
        (_, Some((at, _))) => deep(character(text, at), "NOT operators"),
        _ => Ok(()),
    }
}

/// Converts a byte offset to a 1-based character position.
fn character(text: &str, byte: usize) -> usize {
    text.char_indices().take_while(|(at, _)| *at < byte).count() + 1
}

fn refused(at: usize, problem: impl Into<String>) -> SearchError {
    SearchError::Query { at, problem: problem.into() }
}
