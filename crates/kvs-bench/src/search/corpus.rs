//! A deterministic corpus of documents and queries.

use serde::{Deserialize, Serialize};

use super::catalog::Rng;

/// The size of the vocabulary.
const WORDS: u64 = 20_000;

/// A match report of about 400 bytes.
#[derive(Serialize, Deserialize)]
pub(super) struct Document {
    number: u64,
    pub(super) title: String,
    pub(super) text: String,
    pub(super) team: String,
    pub(super) date: String,
    pub(super) goals: i64,
}

impl Rng {
    /// Returns a word from a skewed distribution.
    fn word(&mut self) -> String {
        let most = self.below(WORDS) + 1;
        word(self.below(most))
    }

    fn words(&mut self, count: u64) -> String {
        (0..count).map(|_| self.word()).collect::<Vec<_>>().join(" ")
    }
}

fn word(mut number: u64) -> String {
    const SYLLABLES: [&str; 16] = [
        "ba", "ke", "li", "mo", "nu", "ra", "se", "ti", "vo", "zu", "pa", "de", "gi", "fo", "hu",
        "ja",
    ];
    let mut word = String::new();
    for _ in 0..4 {
        word += SYLLABLES.get((number % 16) as usize).copied().unwrap_or_default();
        number /= 16;
    }
    word
}

impl Document {
    pub(super) fn new(number: u64) -> Self {
        let mut rng = Rng(number);
        let (title, text) = (rng.words(5), rng.words(35));
        let (year, month, day) = (2000 + rng.below(20), 1 + rng.below(12), 1 + rng.below(28));
        let (team, date) = (word(rng.below(500)), format!("{year}-{month:02}-{day:02}"));
        Self { number, title, text, team, date, goals: rng.below(8) as i64 }
    }

    pub(super) fn key(&self) -> String {
        format!("report/{}", self.number)
    }
}

/// Returns queries of varying selectivity.
pub(super) fn queries() -> Vec<String> {
    let mut rng = Rng(7);
    let mut queries = Vec::new();
    for _ in 0..10 {
        let (one, other, team) = (rng.word(), rng.word(), word(rng.below(500)));
        queries.extend([
            one.clone(),
            format!("{one} {other}"),
            format!("{one} OR {other}"),
            format!("\"{one} {other}\""),
            format!("{one} goals:[5 TO *]"),
            format!("team:{team} {one}"),
        ]);
    }
    queries
}
