//! The terms of a query, which the highlighter looks for in documents.

use tantivy::schema::Field;

/// A query term in one field.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct QueryTerm {
    pub(crate) field: Field,
    pub(crate) word: Word,
}

/// A pattern for indexed (folded) words.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Word {
    /// Exactly this word.
    Exact(String),
    /// A wildcard pattern: `*` matches any characters, and `?` matches one.
    Wildcard(String),
    /// Any word within this many edits (substitution, insertion, deletion or transposition).
    Fuzzy(String, u8),
    /// Any word that starts with this one, give or take this many edits.
    Prefix(String, u8),
}

impl Word {
    /// Returns whether a document's word matches.
    pub(crate) fn is(&self, found: &str) -> bool {
        match self {
            Self::Exact(word) => word == found,
            Self::Wildcard(pattern) => {
                let (pattern, found): (Vec<char>, Vec<char>) =
                    (pattern.chars().collect(), found.chars().collect());
                is_wild(&pattern, &found)
            }
            Self::Prefix(word, 0) => found.starts_with(word),
            Self::Prefix(word, edits) => {
                let (length, edits) = (word.chars().count(), usize::from(*edits));
                (length.saturating_sub(edits)..=length + edits).any(|length| {
                    let start: String = found.chars().take(length).collect();
                    strsim::osa_distance(word, &start) <= edits
                })
            }
            Self::Fuzzy(word, letters) => {
                strsim::osa_distance(word, found) <= usize::from(*letters)
            }
        }
    }
}

/// Matches a wildcard pattern. Backtracks only to the last `*`, so it takes O(pattern × word) steps.
fn is_wild(pattern: &[char], found: &[char]) -> bool {
    let (mut at, mut next, mut star) = (0, 0, None);
    while next < found.len() {
        match pattern.get(at) {
            Some('*') => {
                star = Some((at, next));
                at += 1;
            }
            Some(letter) if *letter == '?' || found.get(next) == Some(letter) => {
                (at, next) = (at + 1, next + 1);
            }
            _ => match &mut star {
                Some((place, taken)) => {
                    *taken += 1;
                    (at, next) = (*place + 1, *taken);
                }
                None => return false,
            },
        }
    }
    pattern.iter().skip(at).all(|letter| *letter == '*')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_are_recognised() {
        let wild = |pattern: &str| Word::Wildcard(pattern.to_owned());
        let like = |word: &str, letters| Word::Fuzzy(word.to_owned(), letters);
        for (word, found, is_it) in [
            (Word::Exact("koln".to_owned()), "koln", true),
            (Word::Exact("koln".to_owned()), "kolner", false),
            (wild("sal*"), "salzburg", true),
            (wild("sal*"), "sal", true),
            (wild("*burg"), "salzburger", false),
            (wild("s*z*g"), "salzburg", true),
            (wild("m?ller"), "muller", true),
            (wild("m?ller"), "mueller", false),
            (wild("*"), "", true),
            (wild("a*b*c"), "aabbcbc", true),
            (like("salzbrug", 1), "salzburg", true),
            (like("salzburg", 1), "salzbrg", true),
            (like("salzburg", 1), "salburgo", false),
            (like("salzburg", 2), "salburgo", true),
        ] {
            assert_eq!(word.is(found), is_it, "{word:?} {found}");
        }
    }
}
