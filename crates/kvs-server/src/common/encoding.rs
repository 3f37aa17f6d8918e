//! Detects and decodes the text encoding of input files.

use std::borrow::Cow;

const UTF_8_BOM: &[u8] = b"\xEF\xBB\xBF";

/// Removes a leading byte-order mark (BOM), and converts to UTF-8 if the BOM indicates UTF-16.
///
/// Input without a BOM is returned unchanged, because a key file may be binary.
pub(crate) fn strip_bom(bytes: &[u8]) -> Cow<'_, [u8]> {
    if let Some(rest) = bytes.strip_prefix(UTF_8_BOM) {
        return Cow::Borrowed(rest);
    }
    let text = match bytes {
        [0xFF, 0xFE, rest @ ..] => utf_16(rest, u16::from_le_bytes),
        [0xFE, 0xFF, rest @ ..] => utf_16(rest, u16::from_be_bytes),
        _ => None,
    };
    text.map_or(Cow::Borrowed(bytes), |text| Cow::Owned(text.into_bytes()))
}

/// Decodes UTF-8 or UTF-16, with or without a BOM. Returns `None` for any other input.
pub(crate) fn unicode(bytes: &[u8]) -> Option<Cow<'_, str>> {
    // Without a BOM, detect UTF-16 by the zero bytes of the first two characters, which are ASCII in practice.
    let text = match bytes {
        [1..=0x7F, 0, 1..=0x7F, 0, ..] => utf_16(bytes, u16::from_le_bytes),
        [0, 1..=0x7F, 0, 1..=0x7F, ..] => utf_16(bytes, u16::from_be_bytes),
        _ => None,
    };
    if let Some(text) = text {
        return Some(Cow::Owned(text));
    }
    match strip_bom(bytes) {
        Cow::Borrowed(bytes) => str::from_utf8(bytes).ok().map(Cow::Borrowed),
        Cow::Owned(bytes) => String::from_utf8(bytes).ok().map(Cow::Owned),
    }
}

/// Decodes a data file. Also returns a note for the user if the encoding had to be guessed.
///
/// # Errors
/// Returns a message that says what the file appears to be, and what to do.
pub(crate) fn decode(bytes: &[u8]) -> Result<(Cow<'_, str>, Option<String>), String> {
    if let Some(text) = unicode(bytes) {
        return Ok((text, None));
    }
    let found = match bytes {
        [b'P', b'K', 3, 4, ..] => {
            "a zip archive, possibly a spreadsheet; export it as CSV".to_owned()
        }
        [0x1F, 0x8B, ..] => "compressed; decompress it first".to_owned(),
        // Damaged UTF-8: reading it as Windows-1252 would garble its valid multi-byte characters.
        _ if bytes.utf8_chunks().any(|chunk| !chunk.valid().is_ascii()) => {
            let valid = bytes.utf8_chunks().next().map_or(0, |chunk| chunk.valid().len());
            format!("not valid UTF-8 (at byte {valid}); save it as UTF-8")
        }
        _ => match windows_1252(bytes) {
            Some(text) => {
                let note = "the file is not UTF-8, so it was read as Windows-1252".to_owned();
                return Ok((Cow::Owned(text), Some(note)));
            }
            None => "not text in UTF-8, UTF-16 or Windows-1252".to_owned(),
        },
    };
    Err(format!("the file is {found}"))
}

fn utf_16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Option<String> {
    let (pairs, []) = bytes.as_chunks() else { return None };
    char::decode_utf16(pairs.iter().copied().map(unit)).collect::<Result<_, _>>().ok()
}

/// Decodes Windows-1252, which spreadsheets still write. Returns `None` if a byte is zero or unassigned.
fn windows_1252(bytes: &[u8]) -> Option<String> {
    // The range that differs from Latin-1. All other bytes equal their Unicode code points.
    const FROM_0X80: [char; 32] = [
        '€', '\0', '‚', 'ƒ', '„', '…', '†', '‡', 'ˆ', '‰', 'Š', '‹', 'Œ', '\0', 'Ž', '\0', //
        '\0', '‘', '’', '“', '”', '•', '–', '—', '˜', '™', 'š', '›', 'œ', '\0', 'ž', 'Ÿ',
    ];
    let character = |byte: &u8| match byte {
        0 => None,
        0x80..=0x9F => {
            FROM_0X80.get(usize::from(byte - 0x80)).copied().filter(|character| *character != '\0')
        }
        byte => Some(char::from(*byte)),
    };
    bytes.iter().map(character).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn in_utf_16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn unicode_is_decoded_with_and_without_a_bom() {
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
    fn bytes_without_a_bom_are_unchanged() {
        for bytes in
            [&b""[..], b"key", b"k\0e\0", b"\x00\x01\xff\xfe", b"\xff\xfea\0b", b"\xff\xfe\x00\xdc"]
        {
            assert_eq!(strip_bom(bytes), bytes);
        }
        assert_eq!(&*strip_bom(b"\xef\xbb\xbfkey"), b"key");
        assert_eq!(&*strip_bom(b"\xff\xfek\0e\0"), b"ke");
        assert_eq!(&*strip_bom(b"\xfe\xff\0k\0e"), b"ke");
    }

    #[test]
    fn windows_1252_is_decoded() {
        assert_eq!(windows_1252(b"Caf\xe9 \x80 \x9e").as_deref(), Some("Café € ž"));
        assert_eq!(windows_1252(b"\x81"), None);
        assert_eq!(windows_1252(b"a\0"), None);
    }
}
