//! Glob patterns, as in `KEYS` and `CONFIG GET`.
//!
//! `*` matches any bytes, `?` any one byte, `[a-c_]` one byte in the class and `[^a-c_]` one byte outside it. `\`
//! escapes the next byte.

/// Returns whether `text` matches `pattern`. Backtracks only to the latest star, so the time is bounded by the product
/// of their lengths.
pub fn matches(pattern: &[u8], text: &[u8], ignore_case: bool) -> bool {
    let mut steps = usize::MAX;
    matches_within(pattern, text, ignore_case, &mut steps) == Some(true)
}

/// Like [`matches()`], but takes one of `steps` for each byte of the pattern that it reads. Returns `None` if they run out.
pub fn matches_within(
    pattern: &[u8],
    text: &[u8],
    ignore_case: bool,
    steps: &mut usize,
) -> Option<bool> {
    let (mut p, mut t) = (0, 0);
    let mut star = None;
    loop {
        let rest = pattern.get(p..).unwrap_or_default();
        let (is_match, length) = match (rest, text.get(t)) {
            ([b'*'], _) | ([], None) => return Some(true),
            ([b'*', ..], _) => {
                *steps = steps.checked_sub(1)?;
                p += 1;
                star = Some((p, t));
                continue;
            }
            (_, None) => return Some(false),
            (_, Some(byte)) => element(rest, *byte, ignore_case),
        };
        *steps = steps.checked_sub(length)?;
        if is_match {
            (p, t) = (p + length, t + 1);
        } else if let Some((after, taken)) = star {
            (p, t) = (after, taken + 1);
            star = Some((p, t));
        } else {
            return Some(false);
        }
    }
}

/// Returns the literal prefix that every match of `pattern` starts with.
pub fn literal_prefix(pattern: &[u8]) -> &[u8] {
    let length = pattern.iter().position(|byte| b"*?[\\".contains(byte));
    length.and_then(|length| pattern.get(..length)).unwrap_or(pattern)
}

/// Returns whether the pattern's first element matches `byte`, and the element's length.
fn element(pattern: &[u8], byte: u8, ignore_case: bool) -> (bool, usize) {
    let is = |letter: u8| letter == byte || ignore_case && letter.eq_ignore_ascii_case(&byte);
    match pattern {
        [] => (false, 1),
        [b'?', ..] => (true, 1),
        [b'[', b'^', class @ ..] => {
            let (is_member, length) = match_class(class, byte, ignore_case);
            (!is_member, 2 + length)
        }
        [b'[', class @ ..] => {
            let (is_member, length) = match_class(class, byte, ignore_case);
            (is_member, 1 + length)
        }
        [b'\\', letter, ..] => (is(*letter), 2),
        [letter, ..] => (is(*letter), 1),
    }
}

/// Returns whether `byte` is in the class, and the class' length up to and including `]`, or to the end of the pattern.
fn match_class(class: &[u8], byte: u8, ignore_case: bool) -> (bool, usize) {
    let cased = |byte: u8| if ignore_case { byte.to_ascii_lowercase() } else { byte };
    let (mut is_member, mut rest) = (false, class);
    loop {
        rest = match rest {
            [b'\\', letter, rest @ ..] => {
                is_member |= *letter == byte;
                rest
            }
            [b']', rest @ ..] => return (is_member, class.len() - rest.len()),
            [] => return (is_member, class.len()),
            [from, b'-', to, rest @ ..] => {
                let (from, to) = (cased(*from.min(to)), cased(*from.max(to)));
                is_member |= (from..=to).contains(&cased(byte));
                rest
            }
            [letter, rest @ ..] => {
                is_member |= cased(*letter) == cased(byte);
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
