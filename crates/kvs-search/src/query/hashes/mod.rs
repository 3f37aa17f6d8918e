//! Queries of hashes, as RediSearch has them: read into the same tree as all others.
//!
//! Punctuation is no error here, and neither are stop words, also within tags.

mod grammar;
mod leaves;

use std::collections::BTreeMap;

use tantivy::Searcher;
use tantivy::query::{EmptyQuery, Occur};
use tantivy::query_grammar::{UserInputAst, UserInputLeaf};

use super::tree::Reading;
use super::{Asked, refused};
use crate::error::{Result, SearchError};
use crate::fields::{Fields, KEY};
use crate::hashes::HashSchema;
use grammar::Parser;

/// Longest query of hashes, in bytes.
pub const HASH_QUERY_BYTES_MAX: usize = 64 << 10;

/// What is asked of an index of hashes.
///
/// | query | finds hashes |
/// |---|---|
/// | `austria wien` | with both words, or others with their stems, in any of the texts |
/// | `köln \| mainz`, `köln -mainz` | with one of them; with one and without the other |
/// | `köln ~mainz` | with the first one; those that have the other, too, come first |
/// | `"austria wien"`, `'austria wien'` | with these words next to each other |
/// | `sal*`, `*burg`, `*zbu*`, `w'm?ller'` | with words that begin, end or look like that |
/// | `%salzbrug%`, `%%salzbrug%%` | with words in which one letter, or two, are others, missing or too many |
/// | `@home:köln`, `@home\|away:(köln \| mainz)` | with this in some attributes |
/// | `@division:{serie a \| la liga}` | with one of these tags |
/// | `@score:[5 +inf]`, `@score:[(5 8]`, `@score>5` | with a number in a range; `(` leaves out the number itself |
/// | `(köln \| mainz)=>{$weight: 2}` | as said, and it counts twice as much |
/// | `$p`, `$p*`, `@score:[-$p $p]` | by the value of the [parameter](Self::parameters) `p` |
/// | `*` | all |
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct HashQuery {
    /// The query.
    pub text: String,
    /// What `$name` stands for in it.
    pub parameters: BTreeMap<String, String>,
    /// Whether only the words themselves are looked for, and not others with their stems.
    pub is_verbatim: bool,
    /// Whether stop words have to be there, too.
    pub wants_stop_words: bool,
    /// The attributes in which words are looked for that name none; all texts if there are none here.
    pub attributes: Vec<String>,
    /// Ranges that numbers have to be in: attribute, first, last, each as in `[5 (8]`.
    pub ranges: Vec<(String, String, String)>,
    /// The names of the hashes that may be found; any unless it is said.
    pub names: Option<Vec<String>>,
    /// The attribute by which they are sorted; the best come first unless it is said.
    pub sort: Option<String>,
    /// Whether the highest come first then.
    pub is_descending: bool,
    /// How many hashes are wanted.
    pub limit: usize,
    /// How many are left out before them.
    pub offset: usize,
}

impl HashQuery {
    /// A query of at most 10 hashes.
    pub fn new(text: impl Into<String>) -> Self {
        Self { text: text.into(), limit: 10, ..Self::default() }
    }
}

/// What a query asks of an index of hashes.
pub(crate) fn read_hashes(
    query: &HashQuery,
    schema: &HashSchema,
    fields: &Fields,
    searcher: &Searcher,
) -> Result<Asked> {
    if query.text.len() > HASH_QUERY_BYTES_MAX {
        let length = query.text.len();
        let problem = format!("it has {length} bytes, the limit is {HASH_QUERY_BYTES_MAX}");
        return Err(refused(1, problem));
    }
    let mut parser = Parser::new(query, schema)?;
    let mut all = vec![(Some(Occur::Must), parser.whole()?)];
    for (name, first, last) in &query.ranges {
        all.push((Some(Occur::Must), parser.range(name, first, last)?));
    }
    if let Some(names) = &query.names {
        let (field, elements) = (Some(KEY.to_owned()), names.clone());
        all.push((Some(Occur::Must), UserInputLeaf::Set { field, elements }.into()));
    }
    let mut reading = Reading::new(&query.text, fields, searcher);
    let found = reading.query(UserInputAst::Clause(all), true)?;
    Ok(Asked { query: found.unwrap_or_else(|| Box::new(EmptyQuery)), wanted: reading.wanted })
}

/// The index's field by which hashes are sorted.
pub(crate) fn order_of(name: &str, schema: &HashSchema) -> Result<String> {
    let refused = |problem| SearchError::Field { name: name.to_owned(), problem };
    let name = name.strip_prefix('@').unwrap_or(name);
    let found = schema.attributes().iter().find(|attribute| attribute.name() == name);
    let attribute = found.ok_or_else(|| refused("there is no such attribute".to_owned()))?;
    attribute
        .order()
        .ok_or_else(|| refused("a text is sorted by only if it is SORTABLE".to_owned()))
}
