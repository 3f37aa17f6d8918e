//! Splits text into units, each of which takes one position in the index.

use std::ops::Range;

use super::words::is_in_word;

/// A word, or one Chinese, Japanese or Korean (CJK) character.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Unit {
    pub(crate) range: Range<usize>,
    pub(crate) is_cjk: bool,
}

impl Unit {
    /// Returns whether `next` forms a bigram with this unit.
    pub(crate) fn pairs_with(&self, next: &Self) -> bool {
        self.is_cjk && next.is_cjk && self.range.end == next.range.start
    }
}

/// An iterator over the units of a text.
#[derive(Clone)]
pub(crate) struct Units<'a> {
    text: &'a str,
    at: usize,
    /// If `false`, a run of CJK characters is an ordinary word.
    splits_cjk: bool,
}

impl<'a> Units<'a> {
    pub(super) fn new(text: &'a str, splits_cjk: bool) -> Self {
        Self { text, at: 0, splits_cjk }
    }
}

impl Iterator for Units<'_> {
    type Item = Unit;

    fn next(&mut self) -> Option<Unit> {
        let mut letters = self.text.get(self.at..)?.char_indices();
        let (start, first) = letters.find(|(_, letter)| letter.is_alphanumeric())?;
        let is_split = |letter| self.splits_cjk && is_cjk(letter);
        let is_cjk = is_split(first);
        let end = letters.find(|(_, letter)| match is_cjk {
            true => !is_combining(*letter),
            false => !is_in_word(*letter) || is_split(*letter),
        });
        let range = self.at + start..end.map_or(self.text.len(), |(end, _)| self.at + end);
        self.at = range.end;
        Some(Unit { range, is_cjk })
    }
}

/// Returns whether a character is in one of the Unicode blocks for Han, kana or Hangul.
fn is_cjk(letter: char) -> bool {
    !letter.is_ascii()
        && matches!(
            u32::from(letter),
            0x1100..=0x11FF
                | 0x3005..=0x3007
                | 0x3040..=0x31FF
                | 0x3400..=0x9FFF
                | 0xAC00..=0xD7FF
                | 0xF900..=0xFAFF
                | 0xFF66..=0xFFDC
                | 0x2_0000..=0x3_FFFF
        )
}

/// Returns whether a character belongs to the CJK character before it: a voicing mark of kana, or the vowel or final
/// consonant of a decomposed Hangul syllable.
fn is_combining(letter: char) -> bool {
    matches!(u32::from(letter), 0x1160..=0x11FF | 0x3099 | 0x309A | 0xFF9E | 0xFF9F)
}
