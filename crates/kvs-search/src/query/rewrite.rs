//! Rewrites a user's query so that tantivy's parser reads it as intended.
//!
//! - Adjacent terms must all match, and explicit operators bind tighter: `köln OR mainz wien` means `(köln OR mainz)
//!   wien`. tantivy's parser would require only `wien`, so parentheses are added.
//! - Operator aliases from other search engines are translated.
//! - Punctuation that is part of a word is escaped: the apostrophe in `'s-Hertogenbosch`, and the colons in `http://`
//!   and `10:30`. Quoted range bounds are unquoted and escaped.

use super::{character, refused};
use crate::error::Result;

/// A rewritten query.
pub(super) struct Rewritten {
    pub(super) text: String,
    /// For each byte of `text`, its offset in the original query.
    offsets: Vec<usize>,
}

impl Rewritten {
    /// Maps an offset in the rewritten query to the original query.
    pub(super) fn original(&self, at: usize) -> usize {
        self.offsets.get(at).copied().unwrap_or(at)
    }
}

/// Each accepted operator, with tantivy's spelling.
const OPERATORS: [(&str, &str); 5] =
    [("AND", "AND"), ("&&", "AND"), ("OR", "OR"), ("||", "OR"), ("|", "OR")];

/// Rewrites `text`. Leaves unclosed parentheses and ranges for tantivy's parser to report.
///
/// # Errors
/// Fails on an operator without an operand, an unclosed phrase, or misplaced punctuation.
pub(super) fn rewrite(text: &str) -> Result<Rewritten> {
    let (read, offsets) = (String::new(), Vec::new());
    let mut scanner = Scanner { text, at: 0, read, offsets, refused: None };
    let is_complete = scanner.group(false).is_some() && scanner.at == text.len();
    if let Some((at, problem)) = scanner.refused {
        return Err(refused(character(text, at), problem));
    }
    Ok(match is_complete {
        true => Rewritten { text: scanner.read, offsets: scanner.offsets },
        false => Rewritten { text: text.to_owned(), offsets: Vec::new() },
    })
}

struct Scanner<'a> {
    text: &'a str,
    at: usize,
    read: String,
    offsets: Vec<usize>,
    /// The offset and message of a syntax error.
    refused: Option<(usize, String)>,
}

/// The span of a required clause, and whether it contains explicit operators.
struct Part {
    start: usize,
    end: usize,
    is_joined: bool,
}

impl<'a> Scanner<'a> {
    fn rest(&self) -> &'a str {
        self.text.get(self.at..).unwrap_or_default()
    }

    fn peek(&self) -> Option<char> {
        self.rest().chars().next()
    }

    fn write(&mut self, letter: char) {
        self.read.push(letter);
        self.offsets.resize(self.read.len(), self.at);
    }

    fn copy(&mut self) -> Option<()> {
        let letter = self.peek()?;
        self.write(letter);
        self.at += letter.len_utf8();
        Some(())
    }

    fn spaces(&mut self) {
        while self.peek().is_some_and(char::is_whitespace) {
            self.copy();
        }
    }

    /// Records a syntax error at the offset `at`, and stops the scan.
    fn refuse(&mut self, at: usize, problem: String) -> Option<()> {
        self.refused = Some((at, problem));
        None
    }

    /// Returns the next operator, if any. `AND` and `OR` must be whole words.
    fn operator(&self) -> Option<(&'static str, &'static str)> {
        let ends = |next: char| next.is_whitespace() || matches!(next, '(' | ')');
        OPERATORS.into_iter().find(|(original, _)| {
            self.rest().strip_prefix(original).is_some_and(|rest| {
                !original.starts_with(char::is_alphabetic)
                    || rest.is_empty()
                    || rest.starts_with(ends)
            })
        })
    }

    /// Scans up to the closing parenthesis or the end of the query. Returns `None` if something is unclosed or invalid.
    /// `has_field` says whether the group is the value of a field.
    fn group(&mut self, has_field: bool) -> Option<()> {
        let (mut parts, mut last) = (Vec::<Part>::new(), None);
        loop {
            self.spaces();
            if self.peek().is_none_or(|next| next == ')') {
                break;
            }
            if let Some((original, known)) = self.operator() {
                if parts.is_empty() || last.is_some() {
                    return self.refuse(self.at, format!("there is nothing before {original}"));
                }
                last = Some((self.at, original));
                let range_or_list = if self.read.ends_with(char::is_whitespace) { "" } else { " " };
                [range_or_list, known, " "].concat().chars().for_each(|letter| self.write(letter));
                let behind = self.rest().get(original.len()..).unwrap_or_default();
                self.at = self.text.len() - behind.trim_start().len();
                continue;
            }
            let start = self.read.len();
            self.operand(start, has_field)?;
            let (end, is_joined) = (self.read.len(), last.take().is_some());
            match parts.last_mut().filter(|_| is_joined) {
                Some(part) => (part.end, part.is_joined) = (end, true),
                None => parts.push(Part { start, end, is_joined: false }),
            }
        }
        if let Some((at, original)) = last {
            return self.refuse(at, format!("there is nothing after {original}"));
        }
        if parts.len() > 1 {
            for Part { start, end, .. } in parts.iter().rev().filter(|part| part.is_joined) {
                for (at, parenthesis) in [(*end, ')'), (*start, '(')] {
                    self.read.insert(at, parenthesis);
                    self.offsets.insert(at, self.offsets.get(at).copied().unwrap_or(self.at));
                }
            }
        }
        Some(())
    }

    fn operand(&mut self, start: usize, has_field: bool) -> Option<()> {
        // Whether a value or field name starts here, and whether a field name was seen.
        let (mut starts_value, mut is_named) = (true, false);
        while let Some(letter) = self.peek() {
            match letter {
                ')' => break,
                '|' | '&' if self.is_between(is_named) => break,
                '!' if self.read.len() == start && self.is_negation() => {
                    self.write('-');
                    self.at += letter.len_utf8();
                }
                '(' if starts_value => {
                    self.copy()?;
                    self.group(has_field || is_named)?;
                    if self.peek()? != ')' {
                        return None;
                    }
                    self.copy()?;
                    starts_value = false;
                }
                '"' | '\'' if starts_value => {
                    self.quoted(self.is_compared())?;
                    starts_value = false;
                }
                '/' if starts_value => {
                    let problem =
                        "a word that starts with / needs quotation marks; use * and ? for patterns";
                    return self.refuse(self.at, problem.to_owned());
                }
                '<' | '>' | '[' | '{' if starts_value && !is_named && !has_field => {
                    let problem = format!(
                        "there is no field before {letter} to compare; if it is part of a word, use quotation marks"
                    );
                    return self.refuse(self.at, problem);
                }
                '[' | '{' if starts_value => {
                    self.range_or_list()?;
                    starts_value = false;
                }
                '\\' => {
                    self.copy()?;
                    self.copy()?;
                    starts_value = false;
                }
                ':' => {
                    starts_value = !is_named && !self.rest().starts_with("://");
                    if !starts_value {
                        self.write('\\');
                    }
                    self.copy()?;
                    is_named = true;
                }
                letter if letter.is_whitespace() => {
                    if !self.wants_more(start) {
                        break;
                    }
                    self.spaces();
                    starts_value = true;
                }
                letter => {
                    self.copy()?;
                    starts_value =
                        starts_value && matches!(letter, '-' | '+') || self.is_compared();
                }
            }
        }
        Some(())
    }

    /// Returns whether an operator without spaces ends the word here. A field's value may contain a single `|`.
    fn is_between(&self, is_named: bool) -> bool {
        let rest = self.rest();
        rest.starts_with("||") || rest.starts_with("&&") || rest.starts_with('|') && !is_named
    }

    /// Returns whether the `!` at the cursor negates an operand, as opposed to being punctuation.
    fn is_negation(&self) -> bool {
        let next = self.rest().chars().nth(1);
        next.is_some_and(|next| next.is_alphanumeric() || matches!(next, '(' | '"' | '\'' | '*'))
    }

    /// Returns whether the last token was a comparison operator.
    fn is_compared(&self) -> bool {
        ["<", ">", "<=", ">="].iter().any(|sign| self.read.ends_with(sign))
    }

    /// Returns whether the operand continues after a space, as in `NOT köln` or `division: IN [bundesliga]`.
    fn wants_more(&self, start: usize) -> bool {
        let last = self.read.get(start..).unwrap_or_default();
        let word = last.rsplit([' ', ':']).next();
        last.ends_with(':')
            || self.rest().trim_start().starts_with(':')
            || self.is_compared()
            || word == Some("NOT")
            || word == Some("IN") && self.rest().trim_start().starts_with('[')
    }

    /// Scans a phrase. If it is a range bound, drops the quotation marks.
    fn quoted(&mut self, is_bound: bool) -> Option<()> {
        let (start, mark) = (self.at, self.peek()?);
        if mark == '\'' && !self.is_quotation() {
            self.write('\\');
            return self.copy();
        }
        let skip_or_copy = |this: &mut Self| match is_bound {
            true => this.at += mark.len_utf8(),
            false => drop(this.copy()),
        };
        skip_or_copy(self);
        loop {
            match self.peek() {
                None => return self.refuse(start, format!("the closing {mark} is missing")),
                Some(letter) if letter == mark => break,
                Some('\\') => self.copy()?,
                // Escape characters that would end the bound.
                Some(letter)
                    if is_bound
                        && (letter.is_whitespace() || matches!(letter, ']' | '}' | ')')) =>
                {
                    self.write('\\')
                }
                Some(_) => {}
            }
            self.copy();
        }
        skip_or_copy(self);
        Some(())
    }

    /// Returns whether the `'` at the cursor has a closing one at the end of a word. Otherwise it is an apostrophe.
    fn is_quotation(&self) -> bool {
        let mut letters = self.rest().chars().skip(1);
        while let Some(letter) = letters.next() {
            match letter {
                '\\' => drop(letters.next()),
                '\'' => return letters.next().is_none_or(|next| !next.is_alphanumeric()),
                _ => {}
            }
        }
        false
    }

    /// Scans a range, or the list after `IN`.
    fn range_or_list(&mut self) -> Option<()> {
        let is_range = !self.read.trim_end().ends_with("IN");
        let mut starts_value = true;
        self.copy()?;
        loop {
            let letter = self.peek()?;
            match letter {
                '"' | '\'' if starts_value => self.quoted(is_range)?,
                '\\' => {
                    self.copy()?;
                    self.copy()?;
                }
                _ => self.copy()?,
            }
            if matches!(letter, ']' | '}') {
                return Some(());
            }
            starts_value = letter.is_whitespace();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_query_is_written_for_the_parser() {
        for (original, expected) in [
            ("köln mainz", "köln mainz"),
            ("köln OR mainz", "köln OR mainz"),
            ("köln OR mainz wien", "(köln OR mainz) wien"),
            ("köln mainz AND wien", "köln (mainz AND wien)"),
            ("a OR b c OR d", "(a OR b) (c OR d)"),
            ("(a OR b c)^2 d AND NOT e f", "((a OR b) c)^2 (d AND NOT e) f"),
            ("a -b OR \"c OR d\" e", "a (-b OR \"c OR d\") e"),
            ("n: IN [a \"b c\"] OR d e", "(n: IN [a \"b c\"] OR d) e"),
            ("M'gladbach OR f:(a b) c", "(M'gladbach OR f:(a b)) c"),
            ("n:[1 TO 2} OR s:>=5 c", "(n:[1 TO 2} OR s:>=5) c"),
            ("n:>=\"la liga\" a", "n:>=la\\ liga a"),
            ("n:[\"1. liga\" TO *] a", "n:[1.\\ liga TO *] a"),
            ("n : a OR b c", "(n : a OR b) c"),
            ("n:[\"la liga\" TO *] a", "n:[la\\ liga TO *] a"),
            ("a OR b\\ c d", "(a OR b\\ c) d"),
            ("köln || mainz wien", "(köln OR mainz) wien"),
            ("köln|mainz&&!wien", "köln OR mainz AND -wien"),
            ("a ||b | c OR(d e)", "a OR b OR c OR (d e)"),
            ("!\"a b\" !(c d) !n:a so! !", "-\"a b\" -(c d) -n:a so! !"),
            ("or a & b n:a|b", "or a & b n:a|b"),
            ("'s-Hertogenbosch 'a b'", "\\'s-Hertogenbosch 'a b'"),
            ("n: IN ['t 'a b']", "n: IN [\\'t 'a b']"),
            ("n:10:30 http://x.de:80/a", "n:10\\:30 http\\://x.de\\:80/a"),
            ("n:(>5 OR [1 TO 2])", "n:(>5 OR [1 TO 2])"),
            // Unbalanced parentheses are left for tantivy to report.
            ("a OR (b c", "a OR (b c"),
            ("a OR b) c", "a OR b) c"),
        ] {
            let Rewritten { text, offsets } = rewrite(original).unwrap();
            assert_eq!(text, expected, "{original}");
            assert!(
                offsets.is_sorted() && offsets.iter().all(|at| *at <= original.len()),
                "{original}"
            );
        }
        for (query, reason) in [
            ("OR a", "character 1: there is nothing before OR"),
            ("b (AND a)", "character 4: there is nothing before AND"),
            ("ö || | a", "character 6: there is nothing before |"),
            ("ö (a &&) b", "character 6: there is nothing after &&"),
            ("a OR \"b c", "character 6: the closing \" is missing"),
            ("a -<5", "character 4: there is no field before <"),
            ("a [1 TO 2]", "character 3: there is no field before ["),
            ("n:/a.*/", "character 3: a word that starts with /"),
        ] {
            let error = rewrite(query).err().unwrap().to_string();
            assert!(error.contains(reason), "{query}: {error}");
        }
    }
}
