//! Bytes from outside as text, in whichever encoding an editor has saved them.

use std::borrow::Cow;

const UTF_8_MARK: &[u8] = b"\xEF\xBB\xBF";

/// The bytes without the byte-order mark that they begin with, and those of UTF-16 as UTF-8.
///
/// Bytes without a mark stay as they are, whatever they are: a key needn't be text.
pub(crate) fn unmarked(bytes: &[u8]) -> Cow<'_, [u8]> {
    if let Some(rest) = bytes.strip_prefix(UTF_8_MARK) {
        return Cow::Borrowed(rest);
    }
    let text = match bytes {
        [0xFF, 0xFE, rest @ ..] => utf_16(rest, u16::from_le_bytes),
        [0xFE, 0xFF, rest @ ..] => utf_16(rest, u16::from_be_bytes),
        _ => None,
    };
    text.map_or(Cow::Borrowed(bytes), |text| Cow::Owned(text.into_bytes()))
}

/// The text of UTF-8 and UTF-16, with a byte-order mark or without; `None` for anything else.
pub(crate) fn unicode(bytes: &[u8]) -> Option<Cow<'_, str>> {
    // Without a mark, the zeros of the first two letters tell: texts that programs read begin in ASCII.
    let text = match bytes {
        [1..=0x7F, 0, 1..=0x7F, 0, ..] => utf_16(bytes, u16::from_le_bytes),
        [0, 1..=0x7F, 0, 1..=0x7F, ..] => utf_16(bytes, u16::from_be_bytes),
        _ => None,
    };
    if let Some(text) = text {
        return Some(Cow::Owned(text));
    }
    match unmarked(bytes) {
        Cow::Borrowed(bytes) => str::from_utf8(bytes).ok().map(Cow::Borrowed),
        Cow::Owned(bytes) => String::from_utf8(bytes).ok().map(Cow::Owned),
    }
}

/// The text of a file, and what is to be said about it.
///
/// # Errors
/// What the file is instead, and what to do.
pub(crate) fn decode(bytes: &[u8]) -> Result<(Cow<'_, str>, Option<String>), String> {
    if let Some(text) = unicode(bytes) {
        return Ok((text, None));
    }
    let found = match bytes {
        [b'P', b'K', 3, 4, ..] => "a zip archive, as spreadsheets are: save it as CSV".to_owned(),
        [0x1F, 0x8B, ..] => "compressed: unpack it first".to_owned(),
        // One letter of UTF-8 would be two or more.
        _ if bytes.utf8_chunks().any(|chunk| !chunk.valid().is_ascii()) => {
            let valid = bytes.utf8_chunks().next().map_or(0, |chunk| chunk.valid().len());
            format!("no UTF-8: byte {valid} begins no letter; save it as UTF-8")
        }
        _ => match windows_1252(bytes) {
            Some(text) => {
                let note = "the file isn't UTF-8: it was read as Windows-1252".to_owned();
                return Ok((Cow::Owned(text), Some(note)));
            }
            None => "no text in UTF-8, UTF-16 or Windows-1252".to_owned(),
        },
    };
    Err(format!("it is {found}"))
}

fn utf_16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Option<String> {
    let (pairs, []) = bytes.as_chunks() else { return None };
    char::decode_utf16(pairs.iter().copied().map(unit)).collect::<Result<_, _>>().ok()
}

/// The text of Windows-1252, which spreadsheets still write; `None` if a byte means nothing in it.
fn windows_1252(bytes: &[u8]) -> Option<String> {
    // What differs from Latin-1, whose bytes are the first characters of Unicode.
    const FROM_0X80: [char; 32] = [
        '€', '\0', '‚', 'ƒ', '„', '…', '†', '‡', 'ˆ', '‰', 'Š', '‹', 'Œ', '\0', 'Ž', '\0', //
        '\0', '‘', '’', '“', '”', '•', '–', '—', '˜', '™', 'š', '›', 'œ', '\0', 'ž', 'Ÿ',
    ];
    let letter = |byte: &u8| match byte {
        0 => None,
        0x80..=0x9F => {
            FROM_0X80.get(usize::from(byte - 0x80)).copied().filter(|letter| *letter != '\0')
        }
        byte => Some(char::from(*byte)),
    };
    bytes.iter().map(letter).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn in_utf_16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn unicode_is_read_with_a_mark_and_without() {
        let text = "{\"team\": \"Café 東京 🏆\"}\r\n";
        for text in [text, &format!("\u{feff}{text}")] {
            for bytes in [
                text.as_bytes().to_vec(),
                in_utf_16(text, u16::to_le_bytes),
                in_utf_16(text, u16::to_be_bytes),
            ] {
                let read = unicode(&bytes).unwrap();
                assert_eq!(
                    read.trim_start_matches('\u{feff}'),
                    text.trim_start_matches('\u{feff}')
                );
            }
        }
        assert_eq!(unicode(b"Caf\xe9"), None);
        assert_eq!(unicode(b"\xff\xfea\0b"), None);
    }

    #[test]
    fn bytes_without_a_mark_stay_as_they_are() {
        for bytes in
            [&b""[..], b"key", b"k\0e\0", b"\x00\x01\xff\xfe", b"\xff\xfea\0b", b"\xff\xfe\x00\xdc"]
        {
            assert_eq!(unmarked(bytes), bytes);
        }
        assert_eq!(&*unmarked(b"\xef\xbb\xbfkey"), b"key");
        assert_eq!(&*unmarked(b"\xff\xfek\0e\0"), b"ke");
        assert_eq!(&*unmarked(b"\xfe\xff\0k\0e"), b"ke");
    }

    #[test]
    fn what_spreadsheets_write_is_read() {
        assert_eq!(windows_1252(b"Caf\xe9 \x80 \x9e").as_deref(), Some("Café € ž"));
        assert_eq!(windows_1252(b"\x81"), None);
        assert_eq!(windows_1252(b"a\0"), None);
    }
}
