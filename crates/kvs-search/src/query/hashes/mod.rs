//! RediSearch-style queries on hashes, parsed into the same syntax tree as native queries.
//!
//! Punctuation and stop words are never errors here, even inside tags.

mod grammar;
mod leaves;

use std::collections::BTreeMap;

use tantivy::Searcher;
use tantivy::query::{EmptyQuery, Occur};
use tantivy::query_grammar::{UserInputAst, UserInputLeaf};

use super::tree::QueryBuilder;
use super::{ParsedQuery, refused};
use crate::error::{Result, SearchError};
use crate::fields::{Fields, KEY};
use crate::hashes::HashSchema;
use grammar::Parser;

/// The maximum length of a query on hashes, in bytes.
pub const HASH_QUERY_BYTES_MAX: usize = 64 << 10;

/// A query on an index of hashes.
///
/// | query | matches hashes that have |
/// |---|---|
/// | `austria wien` | both words, or words with the same stems, in any text attribute |
/// | `köln \| mainz`, `köln -mainz` | either word; the first word but not the second |
/// | `köln ~mainz` | the first word; hashes that also have the second rank higher |
/// | `"austria wien"`, `'austria wien'` | this phrase |
/// | `sal*`, `*burg`, `*zbu*`, `w'm?ller'` | a word that matches the wildcard pattern |
/// | `%salzbrug%`, `%%salzbrug%%` | a word within one or two edits |
/// | `@home:köln`, `@home\|away:(köln \| mainz)` | the value in the named attributes |
/// | `@division:{serie a \| la liga}` | one of these tags |
/// | `@score:[5 +inf]`, `@score:[(5 8]`, `@score>5` | a number in the range; `(` excludes the bound |
/// | `(köln \| mainz)=>{$weight: 2}` | either word, with twice the score |
/// | `$p`, `$p*`, `@score:[-$p $p]` | the value of the [parameter](Self::parameters) `p` |
/// | `*` | anything: all hashes match |
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct HashQuery {
    /// The query string.
    pub text: String,
    /// The values of the `$name` parameters.
    pub parameters: BTreeMap<String, String>,
    /// Whether to disable stemming.
    pub is_verbatim: bool,
    /// Whether stop words must match too.
    pub wants_stop_words: bool,
    /// The attributes searched by terms that name none. If empty, all text attributes are searched.
    pub attributes: Vec<String>,
    /// Numeric filters, as attribute, minimum and maximum. Bounds are written as in `[5 (8]`.
    pub ranges: Vec<(String, String, String)>,
    /// If set, only hashes with these names can match.
    pub names: Option<Vec<String>>,
    /// The attribute to sort by. By default the best matches come first.
    pub sort: Option<String>,
    /// Whether to sort in descending order.
    pub is_descending: bool,
    /// The maximum number of hits.
    pub limit: usize,
    /// The number of hits to skip.
    pub offset: usize,
}

impl HashQuery {
    /// Creates a query with a limit of 10 hits.
    pub fn new(text: impl Into<String>) -> Self {
        Self { text: text.into(), limit: 10, ..Self::default() }
    }
}

/// Parses a query on an index of hashes.
pub(crate) fn read_hashes(
    query: &HashQuery,
    schema: &HashSchema,
    fields: &Fields,
    searcher: &Searcher,
) -> Result<ParsedQuery> {
    if query.text.len() > HASH_QUERY_BYTES_MAX {
        let length = query.text.len();
        let problem = format!("it has {length} bytes, the limit is {HASH_QUERY_BYTES_MAX}");
        return Err(refused(1, problem));
    }
    let mut parser = Parser::new(query, schema)?;
    let mut all = vec![(Some(Occur::Must), parser.parse_query()?)];
    for (name, first, last) in &query.ranges {
        all.push((Some(Occur::Must), parser.range(name, first, last)?));
    }
    if let Some(names) = &query.names {
        let (field, elements) = (Some(KEY.to_owned()), names.clone());
        all.push((Some(Occur::Must), UserInputLeaf::Set { field, elements }.into()));
    }
    let mut builder = QueryBuilder::new(&query.text, fields, searcher);
    let found = builder.query(UserInputAst::Clause(all), true)?;
    Ok(ParsedQuery { query: found.unwrap_or_else(|| Box::new(EmptyQuery)), wanted: builder.wanted })
}

/// Returns the internal field for sorting by the attribute `name`.
pub(crate) fn order_of(name: &str, schema: &HashSchema) -> Result<String> {
    let refused = |problem| SearchError::Field { name: name.to_owned(), problem };
    let name = name.strip_prefix('@').unwrap_or(name);
    let found = schema.attributes().iter().find(|attribute| attribute.name() == name);
    let attribute = found.ok_or_else(|| refused("there is no such attribute".to_owned()))?;
    attribute
        .order()
        .ok_or_else(|| refused("sorting by a TEXT attribute requires SORTABLE".to_owned()))
}
