//! A matcher for Lua 5.1 patterns.
//!
//! Lua's own matcher can backtrack for years, or overflow the C stack, and no hook interrupts it. This one backtracks too, but
//! checks the stop signal as it goes, and limits its depth.

use std::ops::Range;

use mlua::{Error, Lua, Result};

use crate::script::stop;

const CAPTURES_MAX: usize = 32;
/// The maximum number of repetitions and capture bounds that a match can backtrack to.
const DEPTH_MAX: usize = 1_000;
/// The number of steps between checks of the stop signal. A step is about one byte comparison.
const STEPS_PER_CHECK: usize = 100_000;

#[derive(Clone)]
pub(super) enum Capture {
    /// Its closing parenthesis hasn't been reached.
    Open(usize),
    Text(Range<usize>),
    /// The offset of an empty capture.
    Position(usize),
}

/// The end of a match, if there is one.
type End = Result<Option<usize>>;

pub(super) struct Matcher<'a> {
    lua: &'a Lua,
    pub(super) text: &'a [u8],
    /// The captures of the last match.
    pub(super) captures: Vec<Capture>,
    depth: usize,
    steps: usize,
}

impl<'a> Matcher<'a> {
    pub(super) fn new(lua: &'a Lua, text: &'a [u8]) -> Self {
        Self { lua, text, captures: Vec::new(), depth: 0, steps: 0 }
    }

    /// Counts work, and fails if the script must stop.
    pub(super) fn spend(&mut self, steps: usize) -> Result<()> {
        self.steps += steps;
        if self.steps < STEPS_PER_CHECK {
            return Ok(());
        }
        self.steps = 0;
        stop::check(self.lua)
    }

    /// Returns the first match that starts at one of the offsets `starts`.
    pub(super) fn find(
        &mut self,
        pattern: &[u8],
        starts: impl Iterator<Item = usize>,
    ) -> Result<Option<Range<usize>>> {
        for start in starts {
            self.captures.clear();
            if let Some(end) = self.attempt(pattern, start)? {
                return Ok(Some(start..end));
            }
        }
        Ok(None)
    }

    /// Returns the first occurrence of `needle` at or after the offset `from`.
    pub(super) fn find_plain(
        &mut self,
        needle: &[u8],
        from: usize,
    ) -> Result<Option<Range<usize>>> {
        for start in from..=self.text.len() {
            if needle.is_empty() || self.text.get(start) == needle.first() {
                self.spend(needle.len())?;
                if self.rest(start).starts_with(needle) {
                    return Ok(Some(start..start + needle.len()));
                }
            }
        }
        Ok(None)
    }

    fn rest(&self, offset: usize) -> &'a [u8] {
        self.text.get(offset..).unwrap_or_default()
    }

    /// Matches `pattern` at `offset`, as a choice that may be undone.
    fn attempt(&mut self, pattern: &[u8], offset: usize) -> End {
        if self.depth == DEPTH_MAX {
            return Err(Error::runtime("pattern too complex"));
        }
        self.depth += 1;
        let end = self.sequence(pattern, offset);
        self.depth -= 1;
        end
    }

    fn sequence(&mut self, mut pattern: &[u8], mut offset: usize) -> End {
        loop {
            self.spend(1)?;
            let next;
            (next, pattern) = match pattern {
                [] => return Ok(Some(offset)),
                [b'$'] => return Ok((offset == self.text.len()).then_some(offset)),
                [b'(', b')', rest @ ..] => {
                    return self.open(Capture::Position(offset), rest, offset);
                }
                [b'(', rest @ ..] => return self.open(Capture::Open(offset), rest, offset),
                [b')', rest @ ..] => return self.close(rest, offset),
                [b'%', b'b', open, close, rest @ ..] => {
                    (self.balanced(*open, *close, offset)?, rest)
                }
                [b'%', b'b', ..] => return Err(Error::runtime("unbalanced pattern")),
                [b'%', b'f', rest @ ..] => self.frontier(rest, offset)?,
                [b'%', digit @ b'0'..=b'9', rest @ ..] => (self.repeated(*digit, offset)?, rest),
                _ => {
                    let (class, rest) = split_class(pattern)?;
                    let next = self.has(class, offset)?.then_some(offset + 1);
                    match (rest, next) {
                        ([b'*', rest @ ..], _) => return self.longest(class, rest, offset),
                        ([b'+', rest @ ..], Some(next)) => return self.longest(class, rest, next),
                        ([b'-', rest @ ..], _) => return self.shortest(class, rest, offset),
                        ([b'?', rest @ ..], _) => {
                            if let Some(next) = next
                                && let Some(end) = self.attempt(rest, next)?
                            {
                                return Ok(Some(end));
                            }
                            (Some(offset), rest)
                        }
                        _ => (next, rest),
                    }
                }
            };
            let Some(next) = next else { return Ok(None) };
            offset = next;
        }
    }

    /// Returns whether the text has a byte of `class` at `offset`.
    fn has(&mut self, class: &[u8], offset: usize) -> Result<bool> {
        self.spend(class.len())?;
        Ok(self.text.get(offset).is_some_and(|byte| contains(class, *byte)))
    }

    fn longest(&mut self, class: &[u8], rest: &[u8], start: usize) -> End {
        let mut last = start;
        while self.has(class, last)? {
            last += 1;
        }
        for offset in (start..=last).rev() {
            if let Some(end) = self.attempt(rest, offset)? {
                return Ok(Some(end));
            }
        }
        Ok(None)
    }

    fn shortest(&mut self, class: &[u8], rest: &[u8], mut offset: usize) -> End {
        loop {
            let end = self.attempt(rest, offset)?;
            if end.is_some() || !self.has(class, offset)? {
                return Ok(end);
            }
            offset += 1;
        }
    }

    fn open(&mut self, capture: Capture, rest: &[u8], offset: usize) -> End {
        if self.captures.len() == CAPTURES_MAX {
            return Err(Error::runtime("too many captures"));
        }
        self.captures.push(capture);
        let end = self.attempt(rest, offset)?;
        if end.is_none() {
            self.captures.pop();
        }
        Ok(end)
    }

    fn close(&mut self, rest: &[u8], offset: usize) -> End {
        let open =
            self.captures.iter().enumerate().rev().find_map(|(index, capture)| match capture {
                Capture::Open(start) => Some((index, *start)),
                _ => None,
            });
        let (index, start) = open.ok_or_else(|| Error::runtime("invalid pattern capture"))?;
        self.set_capture(index, Capture::Text(start..offset));
        let end = self.attempt(rest, offset)?;
        if end.is_none() {
            self.set_capture(index, Capture::Open(start));
        }
        Ok(end)
    }

    fn set_capture(&mut self, index: usize, capture: Capture) {
        if let Some(slot) = self.captures.get_mut(index) {
            *slot = capture;
        }
    }

    /// `%b()`
    fn balanced(&mut self, open: u8, close: u8, offset: usize) -> End {
        let Some(inner) = self.rest(offset).strip_prefix(&[open]) else { return Ok(None) };
        let mut unclosed = 1_usize;
        let length = inner.iter().position(|byte| {
            unclosed =
                if *byte == close { unclosed - 1 } else { unclosed + usize::from(*byte == open) };
            unclosed == 0
        });
        self.spend(length.unwrap_or(inner.len()))?;
        Ok(length.map(|length| offset + length + 2))
    }

    /// `%f[set]`. Also returns the rest of the pattern.
    fn frontier<'p>(
        &mut self,
        pattern: &'p [u8],
        offset: usize,
    ) -> Result<(Option<usize>, &'p [u8])> {
        if !pattern.starts_with(b"[") {
            return Err(Error::runtime("missing '[' after '%f' in pattern"));
        }
        let (set, rest) = split_class(pattern)?;
        self.spend(set.len())?;
        let is_in_set = |offset: Option<usize>| {
            contains(set, offset.and_then(|offset| self.text.get(offset)).copied().unwrap_or(0))
        };
        Ok(((!is_in_set(offset.checked_sub(1)) && is_in_set(Some(offset))).then_some(offset), rest))
    }

    /// `%1` to `%9`
    fn repeated(&mut self, digit: u8, offset: usize) -> End {
        let capture =
            digit.checked_sub(b'1').and_then(|index| self.captures.get(usize::from(index)));
        let captured = match capture {
            Some(Capture::Text(range)) => self.text.get(range.clone()).unwrap_or_default(),
            Some(Capture::Position(_)) => return Ok(None),
            _ => return Err(Error::runtime("invalid capture index")),
        };
        self.spend(captured.len())?;
        Ok(self.rest(offset).starts_with(captured).then_some(offset + captured.len()))
    }
}

/// Splits off the character class that `pattern` starts with: a byte, an escape such as `%d`, or a set in brackets.
fn split_class(pattern: &[u8]) -> Result<(&[u8], &[u8])> {
    let length = match pattern {
        [b'%'] => return Err(Error::runtime("malformed pattern (ends with '%')")),
        [b'%', ..] => 2,
        [b'[', set @ ..] => {
            // The first member may be a closing bracket.
            let mut rest = set.strip_prefix(b"^").unwrap_or(set);
            loop {
                rest = match rest {
                    [] => return Err(Error::runtime("malformed pattern (missing ']')")),
                    [b'%', _, rest @ ..] | [_, rest @ ..] => rest,
                };
                if rest.starts_with(b"]") {
                    break pattern.len() - rest.len() + 1;
                }
            }
        }
        _ => 1,
    };
    Ok(pattern.split_at(length))
}

/// Returns whether `byte` is in a class from [`split_class`].
fn contains(class: &[u8], byte: u8) -> bool {
    match class {
        [b'.'] => true,
        [b'%', letter] => matches_escape(*letter, byte),
        [b'[', b'^', members @ .., b']'] => !is_member(members, byte),
        [b'[', members @ .., b']'] => is_member(members, byte),
        _ => class == [byte],
    }
}

fn is_member(mut members: &[u8], byte: u8) -> bool {
    loop {
        let is_found;
        (is_found, members) = match members {
            [] => return false,
            [b'%', letter, rest @ ..] => (matches_escape(*letter, byte), rest),
            [low, b'-', high, rest @ ..] => ((*low..=*high).contains(&byte), rest),
            [member, rest @ ..] => (*member == byte, rest),
        };
        if is_found {
            return true;
        }
    }
}

/// Returns whether `byte` matches `%` followed by `letter`.
fn matches_escape(letter: u8, byte: u8) -> bool {
    let is_in_class = match letter.to_ascii_lowercase() {
        b'a' => byte.is_ascii_alphabetic(),
        b'c' => byte.is_ascii_control(),
        b'd' => byte.is_ascii_digit(),
        b'l' => byte.is_ascii_lowercase(),
        b'p' => byte.is_ascii_punctuation(),
        b's' => matches!(byte, b'\t'..=b'\r' | b' '),
        b'u' => byte.is_ascii_uppercase(),
        b'w' => byte.is_ascii_alphanumeric(),
        b'x' => byte.is_ascii_hexdigit(),
        b'z' => byte == 0,
        _ => return letter == byte,
    };
    is_in_class == letter.is_ascii_lowercase()
}
