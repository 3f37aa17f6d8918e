//! A parser for RediSearch's query dialect 2.
//!
//! ```text
//! any      = all { "|" all }
//! all      = { { "-" | "~" } one [ "=>" "{" "$weight:" number "}" ] }
//! one      = "(" any ")" | "*" | [ "*" ] term [ "*" ] | "@" name { "|" name } ":" value
//! term     = word | "$" parameter | '"' words '"' | "'" words "'"
//! value    = "{" tag { "|" tag } "}" | "[" number number "]" | one
//! ```
//!
//! Any other punctuation is part of the word, as in `M'gladbach` or `ada@example.com`. The word is then tokenized the
//! same way as indexed text.

use tantivy::query::Occur;
use tantivy::query_grammar::{UserInputAst, UserInputLeaf};

use super::HashQuery;
use super::leaves::{self, End, WILDCARDS, Word};
use crate::error::{Result, SearchError};
use crate::hashes::{Attribute, AttributeKind, HashSchema};
use crate::query::{QUERY_DEPTH_MAX, character, refused};

/// The maximum number of words in a query, counted once per searched attribute.
const WORDS_MAX: usize = 20_000;
/// The characters that end a word.
const ENDS_WORD: &[char] = &['(', ')', '|', '"', '{', '}', '[', ']'];

/// A recursive descent parser for one query.
pub(super) struct Parser<'a> {
    query: &'a HashQuery,
    schema: &'a HashSchema,
    /// The current byte offset.
    at: usize,
    depth: usize,
    words: usize,
}

/// The attributes to search.
type Within<'a> = Vec<&'a Attribute>;

/// One clause of a conjunction.
struct Item {
    occur: Occur,
    tree: UserInputAst,
    /// Whether the clause is dropped if there are others.
    is_stop_word: bool,
}

impl<'a> Parser<'a> {
    pub(super) fn new(query: &'a HashQuery, schema: &'a HashSchema) -> Result<Self> {
        Ok(Self { query, schema, at: 0, depth: 0, words: 0 })
    }

    /// Parses the whole query.
    pub(super) fn parse_query(&mut self) -> Result<UserInputAst> {
        let within = match self.query.attributes.as_slice() {
            [] => {
                let texts = self.schema.attributes().iter();
                texts.filter(|it| matches!(it.kind, AttributeKind::Text { .. })).collect()
            }
            names => names.iter().map(|name| self.attribute(name)).collect::<Result<_>>()?,
        };
        let tree = self.any(&within)?;
        match self.peek() {
            None => Ok(tree),
            Some(letter) => Err(self.refused(format!("{letter:?} is not expected here"))),
        }
    }

    /// Parses a range that was given as an option instead of in the query.
    pub(super) fn range(&self, name: &str, first: &str, last: &str) -> Result<UserInputAst> {
        let attribute = self.numeric(self.attribute(name)?)?;
        Ok(leaves::range(attribute, self.end(first)?, self.end(last)?))
    }

    fn rest(&self) -> &'a str {
        self.query.text.get(self.at..).unwrap_or_default()
    }

    fn peek(&self) -> Option<char> {
        self.rest().chars().next()
    }

    /// Consumes `token` if it comes next.
    fn eat(&mut self, token: &str) -> bool {
        let is_next = self.rest().starts_with(token);
        self.at += if is_next { token.len() } else { 0 };
        is_next
    }

    fn expect(&mut self, token: &str) -> Result<()> {
        self.skip_space();
        if self.eat(token) { Ok(()) } else { Err(self.refused(format!("{token} is missing"))) }
    }

    fn skip_space(&mut self) {
        let rest = self.rest();
        self.at += rest.len() - rest.trim_start().len();
    }

    /// Consumes input until `ends` matches. Returns the unescaped text, and the offsets of the characters that were not
    /// escaped.
    fn take_until(&mut self, ends: impl Fn(&str) -> bool) -> (String, Vec<usize>) {
        let (mut taken, mut plain) = (String::new(), Vec::new());
        while let Some(letter) = self.peek() {
            let mut letter = letter;
            if letter == '\\' {
                self.at += 1;
                let Some(escaped) = self.peek() else { break };
                letter = escaped;
            } else if ends(self.rest()) {
                break;
            } else {
                plain.push(taken.len());
            }
            taken.push(letter);
            self.at += letter.len_utf8();
        }
        (taken, plain)
    }

    fn refused(&self, problem: impl Into<String>) -> SearchError {
        refused(character(&self.query.text, self.at), problem)
    }

    fn any(&mut self, within: &Within<'a>) -> Result<UserInputAst> {
        let mut found = vec![self.all(within)?];
        while self.eat("|") {
            found.push(self.all(within)?);
        }
        Ok(leaves::any(found))
    }

    fn all(&mut self, within: &Within<'a>) -> Result<UserInputAst> {
        let mut items = Vec::new();
        loop {
            self.skip_space();
            match self.peek() {
                None | Some(')' | '|') => break,
                _ => items.extend(self.item(within)?),
            }
        }
        if items.iter().any(|item: &Item| !item.is_stop_word) {
            items.retain(|item| !item.is_stop_word);
        }
        // Optional and negated clauses restrict or rank all documents if no clause is required.
        if !items.is_empty() && items.iter().all(|item| item.occur != Occur::Must) {
            let (occur, tree) = (Occur::Must, UserInputLeaf::All.into());
            items.push(Item { occur, tree, is_stop_word: false });
        }
        Ok(match items.len() {
            0 => leaves::nothing(),
            _ => {
                let items = items.into_iter().map(|item| (Some(item.occur), item.tree));
                UserInputAst::Clause(items.collect())
            }
        })
    }

    fn item(&mut self, within: &Within<'a>) -> Result<Option<Item>> {
        let (mut is_negated, mut is_optional) = (false, false);
        while let Some(sign @ ('-' | '~')) = self.peek() {
            self.at += 1;
            is_negated ^= sign == '-';
            is_optional |= sign == '~';
            // A lone sign is punctuation.
            if self.peek().is_none_or(|next| next.is_whitespace() || matches!(next, ')' | '|')) {
                return Ok(None);
            }
        }
        let (tree, is_stop_word) = self.one(within)?;
        let tree = self.weighted(tree)?;
        let (occur, tree) = match (is_optional, is_negated) {
            (true, true) => (Occur::Should, tree.unary(Occur::MustNot)),
            (true, false) => (Occur::Should, tree),
            (false, true) => (Occur::MustNot, tree),
            (false, false) => (Occur::Must, tree),
        };
        Ok(Some(Item { occur, tree, is_stop_word: is_stop_word && occur == Occur::Must }))
    }

    /// Parses the optional `=>{…}` suffix.
    fn weighted(&mut self, tree: UserInputAst) -> Result<UserInputAst> {
        if !self.rest().trim_start().starts_with("=>") {
            return Ok(tree);
        }
        self.expect("=>")?;
        self.skip_space();
        if self.peek() == Some('[') {
            return Err(self.refused("vectors are not supported"));
        }
        self.expect("{")?;
        let (text, _) = self.take_until(|rest| rest.starts_with('}'));
        let mut last = None;
        for option in text.split(';').map(str::trim).filter(|option| !option.is_empty()) {
            let (name, value) = option.split_once(':').unwrap_or((option, ""));
            let value = self.parameter(value.trim().to_owned())?;
            let weight = value.parse::<f64>().ok().filter(|weight| *weight >= 0.0);
            match (name.trim(), weight) {
                ("$weight", Some(weight)) => last = Some(weight),
                ("$weight", None) => return Err(self.refused("$weight is not a number")),
                (name, _) => return Err(self.refused(format!("{name} is not supported"))),
            }
        }
        self.expect("}")?;
        Ok(leaves::weighted(tree, last.unwrap_or(1.0)))
    }

    /// Parses one operand, and returns whether it is a stop word.
    fn one(&mut self, within: &Within<'a>) -> Result<(UserInputAst, bool)> {
        let rest = self.rest();
        if rest.starts_with(['(', '@']) {
            self.depth += 1;
            if self.depth > QUERY_DEPTH_MAX {
                return Err(self.refused(format!("more than {QUERY_DEPTH_MAX} parentheses")));
            }
            let tree = match self.eat("(") {
                true => {
                    let tree = self.any(within)?;
                    self.expect(")")?;
                    tree
                }
                false => self.attributes()?,
            };
            self.depth -= 1;
            return Ok((tree, false));
        }
        let is_all = |rest: &str| {
            let ends = |next: char| next.is_whitespace() || matches!(next, ')' | '|');
            rest.is_empty() || rest.starts_with(ends) || rest.starts_with("=>")
        };
        if rest.strip_prefix('*').is_some_and(is_all) {
            self.at += 1;
            return Ok((UserInputLeaf::All.into(), false));
        }
        let is_phrase = opening_quote(rest).is_some();
        let word = self.word()?;
        let is_stop_word = match &word {
            Word::Exact(word) => {
                !is_phrase && !self.query.wants_stop_words && self.schema.is_stop_word(word)
            }
            _ => false,
        };
        Ok((self.within(within, &word, is_phrase)?, is_stop_word))
    }

    /// Builds a query for `word` in any of the attributes.
    fn within(
        &mut self,
        within: &Within<'a>,
        word: &Word,
        is_phrase: bool,
    ) -> Result<UserInputAst> {
        self.words += within.len();
        if self.words > WORDS_MAX {
            return Err(self.refused("there are too many words for the number of attributes"));
        }
        let is_verbatim = self.query.is_verbatim || is_phrase;
        let found = within.iter().map(|attribute| match (&attribute.kind, word) {
            (AttributeKind::Numeric, Word::Exact(number)) => {
                let end = self.end(number)?;
                Ok(leaves::range(attribute, end, end))
            }
            (AttributeKind::Numeric, _) => {
                Err(self
                    .refused(format!("{} is NUMERIC, so patterns don't apply", attribute.name())))
            }
            (AttributeKind::Tag { .. }, Word::Affix { text, .. }) if text.contains(WILDCARDS) => {
                Err(self.refused("a part of a tag can't contain *, ? or ~"))
            }
            _ => Ok(leaves::word(attribute, word, is_verbatim)),
        });
        Ok(leaves::any(found.collect::<Result<_>>()?))
    }

    /// Reads the text up to the closing `quote`.
    fn quoted(&mut self, quote: &str) -> Result<String> {
        self.expect(quote)?;
        let (text, _) = self.take_until(|rest| rest.starts_with(quote));
        self.expect(quote)?;
        Ok(text)
    }

    fn word(&mut self) -> Result<Word> {
        let rest = self.rest();
        if let Some(quote) = opening_quote(rest.strip_prefix('*').unwrap_or(rest)) {
            let (any_before, text) = (self.eat("*"), self.quoted(quote)?);
            return Ok(match (any_before, self.eat("*")) {
                (false, false) => Word::Exact(self.parameter(text)?),
                (any_before, any_after) => Word::Affix { any_before, text, any_after },
            });
        }
        if let Some(quote) =
            rest.get(1..2).filter(|_| rest.starts_with("w'") || rest.starts_with("w\""))
        {
            self.at += 1;
            let pattern = self.quoted(quote)?;
            return Ok(Word::Wildcard(self.parameter(pattern)?));
        }
        let letters = rest.len() - rest.trim_start_matches('%').len();
        let like = rest.get(letters..).and_then(|rest| rest.split('%').next());
        if letters > 0 && like.is_some_and(|word| !word.is_empty() && !word.contains(' ')) {
            self.at += letters;
            let (word, _) = self.take_until(|rest| rest.starts_with('%'));
            self.expect(&"%".repeat(letters))?;
            return Ok(Word::Fuzzy(self.parameter(word)?, letters));
        }
        let ends = |rest: &str| {
            rest.starts_with(char::is_whitespace)
                || rest.starts_with(ENDS_WORD)
                || rest.starts_with("=>")
        };
        let (word, plain) = self.take_until(ends);
        if word.is_empty() {
            return Err(self.refused(match self.peek() {
                Some(letter) => format!("{letter:?} is not expected here"),
                None => "a word is missing at the end".to_owned(),
            }));
        }
        self.plain_or_wild(word, &plain)
    }

    /// Interprets the `*` and `$` of an unquoted word. `plain` has the offsets of its unescaped characters.
    fn plain_or_wild(&self, word: String, plain: &[usize]) -> Result<Word> {
        let unescaped = |sign: char| {
            let found = word.match_indices(sign).map(|(at, _)| at);
            found.filter(|at| plain.binary_search(at).is_ok()).collect::<Vec<_>>()
        };
        let stars = unescaped('*');
        let dollar = unescaped('$').first().copied().filter(|_| !self.query.parameters.is_empty());
        let any_before = stars.first() == Some(&0);
        let any_after = stars.last().is_some_and(|at| at + 1 == word.len());
        let (start, end) = (usize::from(any_before), word.len() - usize::from(any_after));
        match (dollar, stars.is_empty()) {
            (Some(0), true) => Ok(Word::Exact(self.parameter(word)?)),
            (_, true) => Ok(Word::Exact(word)),
            (None, false) => Ok(Word::Wildcard(word)),
            (Some(at), false) if at == start => {
                let text = self.parameter(word.get(start..end).unwrap_or_default().to_owned())?;
                Ok(Word::Affix { any_before, text, any_after })
            }
            (Some(_), false) => {
                Err(self.refused("a parameter can't be part of a pattern; use $p*, *$p or w'$p'"))
            }
        }
    }

    /// Substitutes the parameter's value if `text` is `$name`.
    fn parameter(&self, text: String) -> Result<String> {
        match text.strip_prefix('$') {
            Some(name) if !self.query.parameters.is_empty() => {
                let value = self.query.parameters.get(name);
                value.cloned().ok_or_else(|| self.refused(format!("there is no parameter {name}")))
            }
            _ => Ok(text),
        }
    }

    fn attribute(&self, name: &str) -> Result<&'a Attribute> {
        let all = self.schema.attributes();
        let name = name.strip_prefix('@').unwrap_or(name);
        all.iter().find(|attribute| attribute.name() == name).ok_or_else(|| {
            let all: Vec<_> = all.iter().map(Attribute::name).collect();
            self.refused(format!(
                "there is no attribute {name:?}; the attributes are {}",
                all.join(", ")
            ))
        })
    }

    fn numeric(&self, attribute: &'a Attribute) -> Result<&'a Attribute> {
        match attribute.kind {
            AttributeKind::Numeric => Ok(attribute),
            _ => Err(self.refused(format!("{} is not NUMERIC", attribute.name()))),
        }
    }

    /// Parses an `@attribute` clause.
    fn attributes(&mut self) -> Result<UserInputAst> {
        let (start, mut within) = (self.at, Vec::new());
        self.at += 1;
        loop {
            let ends = |rest: &str| {
                rest.starts_with(|next: char| next.is_whitespace() || ":|=!<>()".contains(next))
            };
            let (name, _) = self.take_until(ends);
            let behind = std::mem::replace(&mut self.at, start);
            within.push(self.attribute(&name)?);
            self.at = behind;
            if !self.eat("|") {
                break;
            }
        }
        self.skip_space();
        if self.eat(":") {
            self.skip_space();
            return self.value(&within);
        }
        let operators = ["==", "!=", ">=", "<=", ">", "<"];
        let Some(operator) = operators.into_iter().find(|operator| self.eat(operator)) else {
            return Err(self.refused("a colon is missing after the attribute"));
        };
        self.skip_space();
        let (number, _) = self.take_until(|rest| {
            rest.starts_with(char::is_whitespace) || rest.starts_with(ENDS_WORD)
        });
        let number = self.number(&number)?;
        let attribute = within.first().ok_or_else(|| self.refused("an attribute is missing"))?;
        let attribute = self.numeric(attribute)?;
        let (first, last) = match operator {
            ">=" => (End::Included(number), End::Open),
            "<=" => (End::Open, End::Included(number)),
            ">" => (End::Excluded(number), End::Open),
            "<" => (End::Open, End::Excluded(number)),
            _ => (End::Included(number), End::Included(number)),
        };
        let range = leaves::range(attribute, first, last);
        Ok(if operator == "!=" { range.unary(Occur::MustNot) } else { range })
    }

    /// Parses the value after `@attribute:`.
    fn value(&mut self, within: &Within<'a>) -> Result<UserInputAst> {
        if self.eat("[") {
            let (text, _) = self.take_until(|rest| rest.starts_with(']'));
            let ends: Vec<_> = text.split([' ', ',']).filter(|end| !end.is_empty()).collect();
            let (first, last) = match ends.as_slice() {
                [one] => (*one, *one),
                [first, last] => (*first, *last),
                _ => return Err(self.refused("a range needs two numbers, as in [5 8]")),
            };
            let (first, last) = (self.end(first)?, self.end(last)?);
            self.expect("]")?;
            let found = within.iter().map(|it| Ok(leaves::range(self.numeric(it)?, first, last)));
            return Ok(leaves::any(found.collect::<Result<_>>()?));
        }
        if self.eat("{") {
            let texts = within.iter().find(|it| !matches!(it.kind, AttributeKind::Tag { .. }));
            if let Some(text) = texts {
                let problem = format!("{} is not a TAG: braces are only for tags", text.name());
                return Err(self.refused(problem));
            }
            let mut found = vec![self.tag(within)?];
            while self.eat("|") {
                found.push(self.tag(within)?);
            }
            self.expect("}")?;
            return Ok(leaves::any(found));
        }
        let is_negated = self.eat("-");
        let (tree, _) = self.one(within)?;
        Ok(if is_negated { tree.unary(Occur::MustNot) } else { tree })
    }

    /// Parses one tag inside braces.
    fn tag(&mut self, within: &Within<'a>) -> Result<UserInputAst> {
        self.skip_space();
        let rest = self.rest();
        let is_quoted = opening_quote(rest.strip_prefix(['*', 'w']).unwrap_or(rest)).is_some();
        let word = if is_quoted || rest.starts_with('%') || rest.starts_with("w'") {
            let word = self.word()?;
            self.skip_space();
            word
        } else {
            let (tag, plain) = self.take_until(|rest| rest.starts_with(['|', '}']));
            self.plain_or_wild(tag.trim_end().to_owned(), &plain)?
        };
        self.within(within, &word, true)
    }

    /// Parses a range bound: `5`, `(5`, `-inf` or a parameter.
    fn end(&self, text: &str) -> Result<End> {
        let (text, is_excluded) = match text.strip_prefix('(') {
            Some(text) => (text, true),
            None => (text, false),
        };
        Ok(match self.number(text)? {
            number if is_excluded => End::Excluded(number),
            number => End::Included(number),
        })
    }

    /// Parses a number, infinity or a parameter, each with an optional sign.
    fn number(&self, text: &str) -> Result<f64> {
        let (sign, text) = match text.split_at_checked(1) {
            Some(("-", name)) if name.starts_with('$') => (-1.0, name),
            Some(("+", name)) if name.starts_with('$') => (1.0, name),
            _ => (1.0, text),
        };
        let text = self.parameter(text.to_owned())?;
        match text.parse::<f64>() {
            Ok(number) if number.is_nan() => Err(self.refused("NaN is not a valid bound")),
            Ok(number) => Ok(sign * number),
            Err(_) => Err(self.refused(format!("{text:?} is not a number"))),
        }
    }
}

/// Returns the quotation mark that `text` starts with, if any.
///
/// An apostrophe counts only if the next one ends a word, so that `'t Hooft M'gladbach` remains three words.
fn opening_quote(text: &str) -> Option<&'static str> {
    if text.starts_with('"') {
        return Some("\"");
    }
    let mut letters = text.strip_prefix('\'')?.chars();
    loop {
        match letters.next()? {
            '\\' => _ = letters.next(),
            '\'' => {
                return letters.next().is_none_or(|next| !next.is_alphanumeric()).then_some("'");
            }
            _ => {}
        }
    }
}
