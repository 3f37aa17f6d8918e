//! Shows arbitrary bytes as text that is unambiguous and safe on a terminal.

/// Returns `bytes` with each backslash doubled, and with `\xNN` for each byte that isn't part of a visible character.
pub(crate) fn printable(bytes: &[u8]) -> String {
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
    fn only_visible_characters_stay_as_they_are() {
        assert_eq!(printable("1. FC Köln".as_bytes()), "1. FC Köln");
        assert_eq!(printable(b"\xff\x1b[2J\n"), r"\xff\x1b[2J\x0a");
        assert_eq!(printable(br"\xff"), r"\\xff");
        assert_eq!(printable("\u{9b}\u{202e}".as_bytes()), r"\xc2\x9b\xe2\x80\xae");
    }
}
