//! Builds a tantivy query from a syntax tree.

use tantivy::query::{
    AllQuery, BooleanQuery, BoostQuery, ConstScoreQuery, DisjunctionMaxQuery, EmptyQuery,
    FuzzyTermQuery, Occur, Query, QueryParser, QueryParserError, RegexQuery, TermQuery,
};
use tantivy::query_grammar::{
    Delimiter, UserInputAst, UserInputBound, UserInputLeaf, UserInputLiteral,
};
use tantivy::schema::{Field, IndexRecordOption};
use tantivy::tokenizer::{Language, TokenizerManager};
use tantivy::{Searcher, Term};

use super::negation::Excluded;
use super::terms::{QueryTerm, Word};
use super::{character, refused};
use crate::analysis::{FOR_PHRASES, FOR_WORDS, is_in_word, keyword, words};
use crate::error::{Result, SearchError};
use crate::fields::{Fields, Kind};

/// The maximum edit distance of a fuzzy term, as in `word~2`.
const EDITS_MAX: u8 = 2;
/// The maximum length of a fuzzy term in characters, because its automaton grows with the length.
const FUZZY_LEN_MAX: usize = 64;

/// The maximum number of wildcard and fuzzy patterns in a query, counted once per searched field. Each one uses memory.
const PATTERNS_MAX: usize = 256;

/// Converts one query's syntax tree.
pub(super) struct QueryBuilder<'a> {
    text: &'a str,
    fields: &'a Fields,
    searcher: &'a Searcher,
    patterns: usize,
    /// The non-negated terms seen so far, for highlighting.
    pub(super) wanted: Vec<QueryTerm>,
}

impl<'a> QueryBuilder<'a> {
    pub(super) fn new(text: &'a str, fields: &'a Fields, searcher: &'a Searcher) -> Self {
        Self { text, fields, searcher, patterns: 0, wanted: Vec::new() }
    }

    /// Converts a subtree, and records its terms if `wanted`. Returns `None` if it has no searchable terms, as in `&`.
    pub(super) fn query(
        &mut self,
        tree: UserInputAst,
        wanted: bool,
    ) -> Result<Option<Box<dyn Query>>> {
        match tree {
            UserInputAst::Clause(clauses) => self.clauses(clauses, wanted),
            UserInputAst::Boost(tree, by) => {
                let query = self.query(*tree, wanted)?;
                let boosted = |query| Box::new(BoostQuery::new(query, by.into_inner() as f32));
                Ok(query.map(|query| boosted(query) as Box<dyn Query>))
            }
            UserInputAst::Leaf(leaf) => match *leaf {
                UserInputLeaf::Literal(word) if word.delimiter == Delimiter::None => {
                    self.word(word, wanted)
                }
                UserInputLeaf::Regex { .. } => {
                    Err(refused(1, "regular expressions are not supported; use * and ?"))
                }
                UserInputLeaf::Exists { field }
                | UserInputLeaf::Range {
                    field: Some(field),
                    lower: UserInputBound::Unbounded,
                    upper: UserInputBound::Unbounded,
                } => self.exists(field),
                leaf => self.leaf(leaf, wanted),
            },
        }
    }

    fn clauses(
        &mut self,
        clauses: Vec<(Option<Occur>, UserInputAst)>,
        wanted: bool,
    ) -> Result<Option<Box<dyn Query>>> {
        let mut parts: Vec<(Occur, Box<dyn Query>)> = Vec::new();
        for (occur, tree) in clauses {
            let occur = occur.unwrap_or(Occur::Must);
            let is_excluded = occur == Occur::MustNot;
            let is_group = !matches!(tree, UserInputAst::Leaf(_));
            let Some(query) = self.query(tree, wanted && !is_excluded)? else { continue };
            parts.push((
                occur,
                match is_excluded && is_group {
                    true => Box::new(Excluded(query.into())),
                    false => query,
                },
            ));
        }
        if parts.is_empty() {
            return Ok(None);
        }
        // A purely negative query matches all other documents.
        if parts.iter().all(|(occur, _)| *occur == Occur::MustNot) {
            parts.push((Occur::Must, Box::new(AllQuery)));
        }
        Ok(Some(match <[_; 1]>::try_from(parts) {
            Ok([(_, query)]) => query,
            Err(parts) => Box::new(BooleanQuery::new(parts)),
        }))
    }

    /// Builds a query for documents that have any value in `field`.
    fn exists(&mut self, field: String) -> Result<Option<Box<dyn Query>>> {
        let Some(kind) = self.fields.kind(&field) else { return Err(self.no_field(&field)) };
        if !kind.is_text() {
            return self.leaf(UserInputLeaf::Exists { field }, false);
        }
        let at = self.position(&field);
        let field = self.searcher.schema().get_field(&field)?;
        Ok(Some(matching(field, &Word::Wildcard("*".to_owned()), at)?))
    }

    /// Converts a leaf with tantivy's parser.
    fn leaf(&mut self, leaf: UserInputLeaf, wanted: bool) -> Result<Option<Box<dyn Query>>> {
        let field = match &leaf {
            UserInputLeaf::Literal(UserInputLiteral { field_name: field, .. })
            | UserInputLeaf::Range { field, .. }
            | UserInputLeaf::Set { field, .. } => field.clone().unwrap_or_default(),
            _ => String::new(),
        };
        let query = self.analyzed(leaf).map_err(|error| self.explain(error, &field))?;
        if query.is::<EmptyQuery>() {
            return Ok(None);
        }
        if wanted {
            query.query_terms(&mut |term, _| {
                if let Some(word) = term.value().as_str() {
                    let word = Word::Exact(word.to_owned());
                    self.wanted.push(QueryTerm { field: term.field(), word });
                }
            });
        }
        Ok(Some(query))
    }

    /// Analyzes the text of a leaf, and builds its query.
    fn analyzed(&self, leaf: UserInputLeaf) -> Result<Box<dyn Query>, QueryParserError> {
        let build = |analyzers: &TokenizerManager| {
            let schema = self.searcher.schema();
            let parser =
                QueryParser::new(schema.clone(), self.fields.texts(schema), analyzers.clone());
            parser.build_query_from_user_input_ast(leaf.clone().into())
        };
        let UserInputLeaf::Literal(UserInputLiteral { phrase, .. }) = &leaf else {
            return build(&FOR_WORDS);
        };
        let query = build(&FOR_PHRASES)?;
        // A word with accents has a second stem, which finds the documents that omit them.
        let has_two_stems = |language| match language {
            Language::Turkish => !phrase.is_ascii() || phrase.contains('I'),
            _ => !phrase.is_ascii(),
        };
        let mut languages = self.fields.iter().filter_map(|(_, kind)| kind.language());
        if query.is::<EmptyQuery>() || !languages.any(has_two_stems) {
            return Ok(query);
        }
        let either = [query].into_iter().chain(build(&FOR_WORDS).ok());
        Ok(Box::new(DisjunctionMaxQuery::new(either.collect())))
    }

    fn word(&mut self, mut word: UserInputLiteral, wanted: bool) -> Result<Option<Box<dyn Query>>> {
        let at = character(self.text, self.text.rfind(&word.phrase).unwrap_or_default());
        let is_operator = match word.phrase.as_str() {
            "AND" | "OR" | "NOT" => true,
            "IN" => word.field_name.is_some(),
            _ => false,
        };
        if is_operator {
            return Err(refused(at, format!("there is nothing after {}", word.phrase)));
        }
        if word.prefix {
            word.phrase.push('*');
        }
        let fuzzy = fuzzy(&word.phrase);
        if fuzzy.is_none() && !word.phrase.contains(['*', '?']) {
            return self.leaf(word.into(), wanted);
        }
        let fields = self.fields_of(&word)?;
        self.patterns += fields.len();
        if self.patterns > PATTERNS_MAX {
            let problem = "there are too many words with *, ? or ~ for the number of fields";
            return Err(refused(at, problem));
        }
        let mut any: Vec<Box<dyn Query>> = Vec::new();
        for (field, kind) in fields {
            let words = match fuzzy {
                Some((word, letters)) => fuzzy_words(word, letters, kind, at)?,
                None => wildcards(&word.phrase, kind),
            };
            let all = words.iter().map(|word| Ok((Occur::Must, matching(field, word, at)?)));
            let all: Vec<_> = all.collect::<Result<_>>()?;
            if !all.is_empty() {
                any.push(Box::new(BooleanQuery::new(all)));
            }
            if wanted {
                self.wanted.extend(words.into_iter().map(|word| QueryTerm { field, word }));
            }
        }
        Ok(match fuzzy {
            _ if any.is_empty() => None,
            // The closest word counts, so that typos in two fields don't add up to an exact match.
            Some(_) => Some(Box::new(DisjunctionMaxQuery::new(any))),
            None => Some(Box::new(BooleanQuery::union(any))),
        })
    }

    /// Returns the fields in which to search for `word`.
    fn fields_of(&self, word: &UserInputLiteral) -> Result<Vec<(Field, Kind)>> {
        let schema = self.searcher.schema();
        let found = |(name, kind): (&str, Kind)| Ok((schema.get_field(name)?, kind));
        let Some(name) = &word.field_name else {
            return self.fields.iter().filter(|(_, kind)| kind.is_text()).map(found).collect();
        };
        match self.fields.kind(name) {
            Some(Kind::Integer) => Err(refused(
                self.position(name),
                format!("{name} is an integer field, so *, ? and ~ don't apply"),
            )),
            Some(Kind::Number) => Err(refused(
                self.position(name),
                format!("{name} is a numeric field, so *, ? and ~ don't apply"),
            )),
            Some(kind) => Ok(vec![found((name, kind))?]),
            None => Err(self.no_field(name)),
        }
    }

    /// Converts a parser error into a helpful message with a position.
    fn explain(&self, error: QueryParserError, field: &str) -> SearchError {
        let compared = |has: &str| {
            refused(self.position(field), format!("{field} can only be compared with {has}"))
        };
        match error {
            QueryParserError::FieldDoesNotExist(name) => self.no_field(&name),
            QueryParserError::ExpectedInt(_) => compared("64-bit integers"),
            QueryParserError::ExpectedFloat(_) => compared("numbers"),
            error => refused(1, error.to_string()),
        }
    }

    fn no_field(&self, name: &str) -> SearchError {
        let problem = format!(
            "there is no field {name:?}; the fields are {}. To search for it as text, put it in quotation marks",
            self.fields
        );
        refused(self.position(name), problem)
    }

    /// Returns the character position of the first occurrence of `part` in the query.
    fn position(&self, part: &str) -> usize {
        self.text.find(part).map_or(1, |at| character(self.text, at))
    }
}

/// Splits `word~` or `word~2` into the word and the edit distance.
fn fuzzy(phrase: &str) -> Option<(&str, u8)> {
    let (word, letters) = phrase.rsplit_once('~')?;
    let letters = if letters.is_empty() { 1 } else { letters.parse().ok()? };
    (!word.is_empty()).then_some((word, letters))
}

/// Analyzes `word` for a field of this kind, and returns a fuzzy pattern for each token.
fn fuzzy_words(word: &str, letters: u8, kind: Kind, at: usize) -> Result<Vec<Word>> {
    if letters > EDITS_MAX {
        let problem = format!("the edit distance can be at most {EDITS_MAX}, as in {word}~2");
        return Err(refused(at, problem));
    }
    if word.chars().count() > FUZZY_LEN_MAX {
        return Err(refused(
            at,
            format!("a word before ~ can have at most {FUZZY_LEN_MAX} letters"),
        ));
    }
    let mut analyzer = if kind.is_text() { words(kind.language()) } else { keyword() };
    let mut words = Vec::new();
    analyzer
        .token_stream(word)
        .process(&mut |token| words.push(Word::Fuzzy(token.text.clone(), letters)));
    Ok(words)
}

/// Folds and splits a wildcard pattern the same way as indexed values.
fn wildcards(text: &str, kind: Kind) -> Vec<Word> {
    let mut normal = String::new();
    keyword().token_stream(text).process(&mut |token| normal.push_str(&token.text));
    let is_part = |letter: char| is_in_word(letter) || matches!(letter, '*' | '?');
    if kind.is_text() {
        let parts = normal.split(|letter| !is_part(letter)).filter(|part| !part.is_empty());
        parts.map(|part| Word::Wildcard(part.to_owned())).collect()
    } else {
        vec![Word::Wildcard(normal)]
    }
}

/// Builds a query for documents whose `field` has a word that matches.
fn matching(field: Field, word: &Word, at: usize) -> Result<Box<dyn Query>> {
    Ok(match word {
        Word::Fuzzy(word, letters) => {
            // A word gets a share of the score for each edit distance that it is within. An exact match scores 1.
            let term = Term::from_field_text(field, word);
            let exact = Box::new(TermQuery::new(term.clone(), IndexRecordOption::Basic));
            let mut within: Vec<Box<dyn Query>> = vec![Box::new(ConstScoreQuery::new(exact, 1.0))];
            for edits in 1..=*letters {
                within.push(Box::new(FuzzyTermQuery::new(term.clone(), edits, true)));
            }
            let share = 1.0 / within.len() as f32;
            Box::new(BoostQuery::new(Box::new(BooleanQuery::union(within)), share))
        }
        Word::Prefix(word, edits) => {
            Box::new(FuzzyTermQuery::new_prefix(Term::from_field_text(field, word), *edits, true))
        }
        Word::Wildcard(word) | Word::Exact(word) => {
            // With the flag `s`, a dot also matches a newline.
            let pattern = word.chars().fold("(?s)".to_owned(), |pattern, letter| match letter {
                '*' => pattern + ".*",
                '?' => pattern + ".",
                letter if letter.is_ascii_punctuation() => {
                    format!("{pattern}\\x{{{:x}}}", letter as u32)
                }
                letter => format!("{pattern}{letter}"),
            });
            let query = RegexQuery::from_pattern(&pattern, field);
            Box::new(query.map_err(|_too_large| refused(at, "a word has too many * and ?"))?)
        }
    })
}
