//! Normalizes the names of teams and divisions.

use unicode_normalization::UnicodeNormalization;

/// Returns the canonical spelling of a name: Unicode NFC, single spaces, and ASCII apostrophes and hyphens.
///
/// Invisible characters, such as a zero-width space, are removed.
pub fn normalize(name: &str) -> String {
    let seen: String = name.chars().filter(|letter| !is_invisible(*letter)).map(plain).collect();
    let words: Vec<_> = seen.split_whitespace().collect();
    words.join(" ").nfc().collect()
}

/// Replaces typographic apostrophes and hyphens with their ASCII forms.
fn plain(letter: char) -> char {
    match letter {
        '’' | 'ʼ' => '\'',
        '\u{2010}' | '\u{2011}' => '-',
        letter => letter,
    }
}

/// Returns the letters and digits of a name in lower case without accents, for detecting near-duplicates.
pub(crate) fn letters(name: &str) -> String {
    name.nfkd().filter(|letter| letter.is_alphanumeric()).flat_map(char::to_lowercase).collect()
}

/// Returns true for soft hyphens, zero-width spaces and direction marks. Joiners are kept because they change how
/// letters look.
fn is_invisible(letter: char) -> bool {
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
        assert_eq!(normalize("Nott’m\u{2011}Forest"), "Nott'm-Forest");
        for name in [
            "Café FC",
            "Cafe\u{301} FC",
            "Café\u{a0}FC",
            "Café  FC",
            "\u{feff}Café \u{2009}FC\u{200b}\n",
            "\u{202a}Café\u{ad} FC\u{202c}",
        ] {
            assert_eq!(normalize(name), "Café FC", "{name:?}");
        }
        for name in ["Cafe FC", "CAFÉ FC", "東京 \"FC\"", "می\u{200c}خواهم", "a\u{7}b"] {
            assert_eq!(normalize(name), name);
        }
    }
}
