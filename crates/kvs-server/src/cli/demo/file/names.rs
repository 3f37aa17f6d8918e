//! Names of teams and divisions.

use icu_normalizer::{ComposingNormalizerBorrowed, DecomposingNormalizerBorrowed};

/// The one spelling of a name: its letters composed, one space between words, and plain apostrophes and
/// hyphens.
///
/// What can't be seen, as a zero-width space, is left out.
pub(in crate::cli::demo) fn tidy(name: &str) -> String {
    const NFC: ComposingNormalizerBorrowed<'static> = ComposingNormalizerBorrowed::new_nfc();
    let seen: String = name.chars().filter(|letter| !is_unseen(*letter)).map(plain).collect();
    let words: Vec<_> = seen.split_whitespace().collect();
    NFC.normalize(&words.join(" ")).into_owned()
}

/// What word processors put in place of an apostrophe and a hyphen.
fn plain(letter: char) -> char {
    match letter {
        '’' | 'ʼ' => '\'',
        '\u{2010}' | '\u{2011}' => '-',
        letter => letter,
    }
}

/// The letters and digits of a name, in lower case and without accents: names that have the same may be one.
pub(in crate::cli::demo) fn letters(name: &str) -> String {
    const NFKD: DecomposingNormalizerBorrowed<'static> = DecomposingNormalizerBorrowed::new_nfkd();
    let letters = NFKD.normalize(name);
    letters.chars().filter(|letter| letter.is_alphanumeric()).flat_map(char::to_lowercase).collect()
}

/// Soft hyphens, zero-width spaces, and marks of direction. Joiners stay: they change how letters look.
fn is_unseen(letter: char) -> bool {
    matches!(
        letter,
        '\u{ad}'
            | '\u{200b}'
            | '\u{200e}'
            | '\u{200f}'
            | '\u{202a}'..='\u{202e}'
            | '\u{2060}'..='\u{2069}'
            | '\u{feff}'
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_with_the_same_letters_are_alike() {
        for name in ["Saint-Étienne F.C.", "saint etienne fc", "ＳＡＩＮＴ Etienne FC"] {
            assert_eq!(letters(name), "saintetiennefc");
        }
        assert_ne!(letters("東京"), letters("大阪"));
    }

    #[test]
    fn one_name_has_one_spelling() {
        assert_eq!(tidy("Nott’m\u{2011}Forest"), "Nott'm-Forest");
        for name in [
            "Café FC",
            "Cafe\u{301} FC",
            "Café\u{a0}FC",
            "Café  FC",
            "\u{feff}Café \u{2009}FC\u{200b}\n",
            "\u{202a}Café\u{ad} FC\u{202c}",
        ] {
            assert_eq!(tidy(name), "Café FC", "{name:?}");
        }
        for name in ["Cafe FC", "CAFÉ FC", "東京 \"FC\"", "می\u{200c}خواهم", "a\u{7}b"] {
            assert_eq!(tidy(name), name);
        }
    }
}
