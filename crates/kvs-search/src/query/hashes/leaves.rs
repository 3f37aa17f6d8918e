//! Builds the syntax tree nodes of a query on hashes.

use tantivy::query_grammar::{
    Delimiter, UserInputAst, UserInputBound, UserInputLeaf, UserInputLiteral,
};

use crate::fields::KEY;
use crate::hashes::{Attribute, AttributeKind};

/// The characters that are special in a pattern.
pub(super) const WILDCARDS: [char; 3] = ['*', '?', '~'];

/// A word or phrase.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Word {
    /// A literal.
    Exact(String),
    /// A wildcard pattern: `*` matches any characters, and `?` matches one.
    Wildcard(String),
    /// A prefix, suffix or infix, taken literally.
    Affix { any_before: bool, text: String, any_after: bool },
    /// A fuzzy term, with its maximum edit distance.
    Fuzzy(String, usize),
}

/// A range bound.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum End {
    Open,
    Included(f64),
    Excluded(f64),
}

/// Returns a node that matches no document.
pub(super) fn nothing() -> UserInputAst {
    UserInputLeaf::Set { field: Some(KEY.to_owned()), elements: Vec::new() }.into()
}

/// Returns the disjunction of the nodes.
pub(super) fn any(mut of: Vec<UserInputAst>) -> UserInputAst {
    match of.len() {
        0 => nothing(),
        1 => of.remove(0),
        _ => UserInputAst::or(of),
    }
}

/// Returns a node that searches a text or tag attribute for `word`.
pub(super) fn word(attribute: &Attribute, word: &Word, is_verbatim: bool) -> UserInputAst {
    let name = attribute.name().to_owned();
    let found = match word {
        Word::Exact(phrase) => {
            let stems = attribute.stems().filter(|_| !is_verbatim);
            let in_stems =
                stems.map(|stems| literal(stems, phrase.clone(), Delimiter::DoubleQuotes));
            let as_it_is = literal(name, phrase.clone(), Delimiter::DoubleQuotes);
            any([as_it_is].into_iter().chain(in_stems).collect())
        }
        Word::Wildcard(pattern) => literal(name, pattern.clone(), Delimiter::None),
        Word::Affix { any_before, text, any_after } => {
            let star = |is_there: &bool| if *is_there { "*" } else { "" };
            // In text, these characters are punctuation that separates words.
            let text = text.replace(WILDCARDS, " ");
            literal(name, [star(any_before), &text, star(any_after)].concat(), Delimiter::None)
        }
        Word::Fuzzy(word, letters) => literal(name, format!("{word}~{letters}"), Delimiter::None),
    };
    match attribute.kind {
        AttributeKind::Text { weight, .. } => weighted(found, weight),
        _ => found,
    }
}

/// Multiplies a node's score by `weight`.
pub(super) fn weighted(found: UserInputAst, weight: f64) -> UserInputAst {
    if weight == 1.0 { found } else { UserInputAst::Boost(Box::new(found), weight.into()) }
}

/// Returns a node for a numeric range.
pub(super) fn range(attribute: &Attribute, first: End, last: End) -> UserInputAst {
    let field = attribute.name().to_owned();
    // Indexed numbers are finite.
    let is =
        |end, infinity: f64| matches!(end, End::Included(at) | End::Excluded(at) if at == infinity);
    if is(first, f64::INFINITY) || is(last, f64::NEG_INFINITY) {
        return nothing();
    }
    let first = if is(first, f64::NEG_INFINITY) { End::Open } else { first };
    let last = if is(last, f64::INFINITY) { End::Open } else { last };
    if (first, last) == (End::Open, End::Open) {
        return UserInputLeaf::Exists { field }.into();
    }
    let bound = |end| match end {
        End::Open => UserInputBound::Unbounded,
        End::Included(number) => UserInputBound::Inclusive(written(number)),
        End::Excluded(number) => UserInputBound::Exclusive(written(number)),
    };
    UserInputLeaf::Range { field: Some(field), lower: bound(first), upper: bound(last) }.into()
}

/// Formats a bound, normalizing -0.0 as the indexer does.
fn written(number: f64) -> String {
    (number + 0.0).to_string()
}

fn literal(field: String, phrase: String, delimiter: Delimiter) -> UserInputAst {
    let field_name = Some(field);
    let literal = UserInputLiteral { field_name, phrase, delimiter, slop: 0, prefix: false };
    UserInputLeaf::Literal(literal).into()
}
