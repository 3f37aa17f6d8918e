//! Shows arbitrary bytes as text that is unambiguous and safe on a terminal.

/// Returns `bytes` with each backslash doubled, and with `\xNN` for each byte that isn't part of a visible character.
pub fn printable(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    let escape = |text: &mut String, bytes: &[u8]| {
        text.extend(bytes.iter().map(|byte| format!("\\x{byte:02x}")));
    };
    for chunk in bytes.utf8_chunks() {
        for character in chunk.valid().chars() {
            match character {
                '\\' => text.push_str("\\\\"),
                _ if is_visible(character) => text.push(character),
                _ => escape(&mut text, character.encode_utf8(&mut [0; 4]).as_bytes()),
            }
        }
        escape(&mut text, chunk.invalid());
    }
    text
}

/// The inverse of [`printable`]. A backslash that starts no escape stands for itself.
pub fn unescape(text: &str) -> Vec<u8> {
    let digit = |byte: &u8| char::from(*byte).to_digit(16).unwrap_or_default() as u8;
    let (mut bytes, mut rest) = (Vec::new(), text.as_bytes());
    loop {
        let (byte, after) = match rest {
            [b'\\', b'x', high, low, after @ ..]
                if high.is_ascii_hexdigit() && low.is_ascii_hexdigit() =>
            {
                ((digit(high) << 4) | digit(low), after)
            }
            [b'\\', byte @ b'\\', after @ ..] | [byte, after @ ..] => (*byte, after),
            [] => return bytes,
        };
        bytes.push(byte);
        rest = after;
    }
}

fn is_visible(character: char) -> bool {
    // These have no width, or change the direction of the text.
    let is_formatting = matches!(
        character,
        '\u{ad}' | '\u{61c}' | '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{feff}'
    );
    character == ' ' || !(character.is_control() || character.is_whitespace() || is_formatting)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unescape_restores_any_bytes() {
        for bytes in [(0..=u8::MAX).collect(), br"\xff\\x".to_vec(), "Köln\u{202e}".into()] {
            assert_eq!(unescape(&printable(&bytes)), bytes);
        }
        assert_eq!(unescape(r"C:\dir\xZZ\"), br"C:\dir\xZZ\");
    }

    #[test]
    fn only_visible_characters_stay_as_they_are() {
        assert_eq!(printable("1. FC Köln".as_bytes()), "1. FC Köln");
        assert_eq!(printable(b"\xff\x1b[2J\n"), r"\xff\x1b[2J\x0a");
        assert_eq!(printable(br"\xff"), r"\\xff");
        assert_eq!(printable("\u{9b}\u{202e}".as_bytes()), r"\xc2\x9b\xe2\x80\xae");
    }
}
