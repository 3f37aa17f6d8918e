//! Patterns, as `KEYS` and `CONFIG GET` take them.
//!
//! `*` stands for any bytes, `?` for one, `[a-c_]` for one of these and `[^a-c_]` for another one. Behind `\` each
//! stands for itself.

/// Whether a text is like `pattern`. Goes back to the latest star only, so it takes no more than their lengths'
/// product.
pub(crate) fn matches(pattern: &[u8], text: &[u8], any_case: bool) -> bool {
    let (mut p, mut t) = (0, 0);
    let mut star = None;
    while let Some(byte) = text.get(t) {
        let rest = pattern.get(p..).unwrap_or_default();
        if let [b'*', ..] = rest {
            p += 1;
            star = Some((p, t));
        } else if let Some(length) = element(rest, *byte, any_case) {
            p += length;
            t += 1;
        } else if let Some((after, taken)) = star {
            (p, t) = (after, taken + 1);
            star = Some((p, t));
        } else {
            return false;
        }
    }
    pattern.get(p..).unwrap_or_default().iter().all(|byte| *byte == b'*')
}

/// What every text begins with that is like `pattern`.
pub(crate) fn beginning(pattern: &[u8]) -> &[u8] {
    let length = pattern.iter().position(|byte| b"*?[\\".contains(byte));
    length.and_then(|length| pattern.get(..length)).unwrap_or(pattern)
}

/// The length of what `pattern` begins with, if that stands for `byte`.
fn element(pattern: &[u8], byte: u8, any_case: bool) -> Option<usize> {
    let is = |letter: u8| letter == byte || any_case && letter.eq_ignore_ascii_case(&byte);
    match pattern {
        [] => None,
        [b'?', ..] => Some(1),
        [b'[', b'^', class @ ..] => {
            let (holds, length) = of_class(class, byte, any_case);
            (!holds).then_some(2 + length)
        }
        [b'[', class @ ..] => {
            let (holds, length) = of_class(class, byte, any_case);
            holds.then_some(1 + length)
        }
        [b'\\', letter, ..] => is(*letter).then_some(2),
        [letter, ..] => is(*letter).then_some(1),
    }
}

/// Whether `byte` is one of those up to the closing bracket, or the end; and how long that is.
fn of_class(class: &[u8], byte: u8, any_case: bool) -> (bool, usize) {
    let cased = |byte: u8| if any_case { byte.to_ascii_lowercase() } else { byte };
    let (mut holds, mut rest) = (false, class);
    loop {
        rest = match rest {
            [b'\\', letter, rest @ ..] => {
                holds |= *letter == byte;
                rest
            }
            [b']', rest @ ..] => return (holds, class.len() - rest.len()),
            [] => return (holds, class.len()),
            [from, b'-', to, rest @ ..] => {
                let (from, to) = (cased(*from.min(to)), cased(*from.max(to)));
                holds |= (from..=to).contains(&cased(byte));
                rest
            }
            [letter, rest @ ..] => {
                holds |= cased(*letter) == cased(byte);
                rest
            }
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_match_as_in_redis() {
        let cases = [
            ("save", "save", true),
            ("SAVE", "save", true),
            ("*", "save", true),
            ("", "save", false),
            ("s?ve", "save", true),
            ("s?ve", "sve", false),
            ("max*s", "maxclients", true),
            ("max*x", "maxclients", false),
            ("*a*b*", "xxaxxbxx", true),
            ("*ab", "aab", true),
            ("s[a-c]ve", "sAve", true),
            ("s[^c-a]ve", "save", false),
            ("s[^a", "sb", true),
            (r"s\*ve", "save", false),
            (r"s\*ve", "s*ve", true),
            (r"[\]]", "]", true),
            ("save", "sav", false),
        ];
        for (pattern, name, expected) in cases {
            let found = matches(pattern.as_bytes(), name.as_bytes(), true);
            assert_eq!(found, expected, "{pattern} {name}");
        }
    }
}
