//! Detects and decodes the text encoding of input files.

use std::borrow::Cow;
use std::io::{self, BufRead, Read, Write};

pub const UTF_8_BOM: &[u8] = b"\xEF\xBB\xBF";
/// The number of bytes of a data file that are decoded at a time. It is even, for UTF-16.
const CHUNK_BYTES: u64 = 64 << 10;
/// The characters beyond ASCII that have the same byte in the Western, Central European, Turkish and Baltic code pages of Windows.
/// `\u{80}` stands for `€`. Dashes and curly quotes are left out, because they are letters in Mac OS Roman.
const SHARED_CHARACTERS: &str = "\u{80}\u{a0}¤¦§©«¬\u{ad}®°±´µ¶·»ÄÉÓÖ×Üßäéóö÷ü";
/// The length of the word that an error quotes.
const WORD_BYTES_MAX: usize = 40;

/// Reads a UTF-16 code unit in one of the two byte orders.
type Unit = fn([u8; 2]) -> u16;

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
pub fn unicode(bytes: &[u8]) -> Option<Cow<'_, str>> {
    if let Some(text) = unmarked_utf_16(bytes).and_then(|unit| utf_16(bytes, unit)) {
        return Some(Cow::Owned(text));
    }
    match strip_bom(bytes) {
        Cow::Borrowed(bytes) => str::from_utf8(bytes).ok().map(Cow::Borrowed),
        Cow::Owned(bytes) => String::from_utf8(bytes).ok().map(Cow::Owned),
    }
}

/// Detects UTF-16 without a BOM by the zero bytes of the first two characters, which are ASCII in practice.
fn unmarked_utf_16(bytes: &[u8]) -> Option<Unit> {
    match bytes {
        [1..=0x7F, 0, 1..=0x7F, 0, ..] => Some(u16::from_le_bytes),
        [0, 1..=0x7F, 0, 1..=0x7F, ..] => Some(u16::from_be_bytes),
        _ => None,
    }
}

/// The text encoding of a data file.
#[derive(Clone, Copy)]
pub enum Encoding {
    Utf8,
    Utf16(Unit),
    Windows1252,
}

impl Encoding {
    /// Detects the encoding of `input`, which may mean reading all of it.
    ///
    /// # Errors
    /// [`InvalidData`](io::ErrorKind::InvalidData) says what the file appears to be, and what to do.
    pub fn of(mut input: impl Read) -> io::Result<Self> {
        let mut head = Vec::new();
        input.by_ref().take(4).read_to_end(&mut head)?;
        let unit: Option<Unit> = match head.as_slice() {
            [b'P', b'K', 3, 4] => {
                return Err(invalid("a zip archive, possibly a spreadsheet; export it as CSV"));
            }
            [0x1F, 0x8B, ..] => return Err(invalid("compressed; decompress it first")),
            [0xFF, 0xFE, ..] => Some(u16::from_le_bytes),
            [0xFE, 0xFF, ..] => Some(u16::from_be_bytes),
            head => unmarked_utf_16(head),
        };
        if let Some(unit) = unit {
            return Ok(Self::Utf16(unit));
        }
        let (mut offset, mut first_invalid, mut has_multi_byte) = (0, None, false);
        Self::Utf8.chunks(head.as_slice().chain(input), |bytes| {
            for chunk in bytes.utf8_chunks() {
                has_multi_byte |= !chunk.valid().is_ascii();
                offset += chunk.valid().len();
                if !chunk.invalid().is_empty() {
                    first_invalid.get_or_insert(offset);
                }
            }
            Ok(())
        })?;
        match first_invalid {
            None => Ok(Self::Utf8),
            // Damaged UTF-8: reading it as Windows-1252 would garble its valid multi-byte characters.
            Some(at) if has_multi_byte => {
                Err(invalid(&format!("not valid UTF-8 (at byte {at}); save it as UTF-8")))
            }
            Some(_) => Ok(Self::Windows1252),
        }
    }

    /// Copies `input` to `output` as UTF-8.
    pub fn convert(self, input: impl Read, output: &mut impl Write) -> io::Result<()> {
        self.chunks(input, |bytes| {
            let text = match self {
                Self::Utf8 => return output.write_all(bytes),
                Self::Utf16(unit) => utf_16(bytes, unit),
                Self::Windows1252 => windows_1252(bytes),
            };
            let text = text.ok_or_else(|| invalid("not text in UTF-8, UTF-16 or Windows-1252"))?;
            output.write_all(text.as_bytes())
        })
    }

    /// Passes `input` to `visit` in chunks that split no character.
    fn chunks(
        self,
        mut input: impl Read,
        mut visit: impl FnMut(&[u8]) -> io::Result<()>,
    ) -> io::Result<()> {
        let mut bytes = Vec::new();
        while input.by_ref().take(CHUNK_BYTES).read_to_end(&mut bytes)? > 0 {
            let unfinished = match (self, bytes.last_chunk()) {
                (Self::Utf8, _) => {
                    let start = bytes.iter().rev().take(4).position(|byte| byte & 0xC0 != 0x80);
                    start.map_or(0, |start| start + 1)
                }
                (Self::Utf16(unit), Some(last)) if (0xD800..0xDC00).contains(&unit(*last)) => 2,
                _ => 0,
            };
            let rest = bytes.split_off(bytes.len() - unfinished);
            visit(&std::mem::replace(&mut bytes, rest))?;
        }
        visit(&bytes)
    }
}

/// Finds the first word that Windows-1252 and another code page read differently. Returns its line, and the word in Windows-1252.
pub fn ambiguous_word(input: impl BufRead) -> io::Result<Option<(u64, String)>> {
    let (mut line, mut previous, mut word, mut is_ambiguous) = (1, 0, Vec::new(), false);
    for byte in input.bytes() {
        let byte = byte?;
        let is_separator = byte.is_ascii() && !byte.is_ascii_alphanumeric();
        if is_separator || word.len() == WORD_BYTES_MAX {
            if is_ambiguous {
                break;
            }
            word.clear();
        }
        if !is_separator {
            word.push(byte);
            is_ambiguous |= !byte.is_ascii() && !SHARED_CHARACTERS.contains(char::from(byte));
        }
        line += u64::from(byte == b'\r' || byte == b'\n' && previous != b'\r');
        previous = byte;
    }
    Ok(is_ambiguous.then(|| (line, windows_1252(&word).unwrap_or_default())))
}

fn invalid(found: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("the file is {found}"))
}

fn utf_16(bytes: &[u8], unit: Unit) -> Option<String> {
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
    fn characters_survive_chunk_boundaries() {
        let text = format!("abc{}", "🏆é".repeat(CHUNK_BYTES as usize / 2));
        for bytes in [text.as_bytes().to_vec(), in_utf_16(&text, u16::to_be_bytes)] {
            let mut read = Vec::new();
            Encoding::of(&bytes[..]).unwrap().convert(&bytes[..], &mut read).unwrap();
            assert!(read == text.as_bytes());
        }
    }

    #[test]
    fn only_letters_that_differ_between_code_pages_are_ambiguous() {
        let word = |bytes: &[u8]| ambiguous_word(bytes).unwrap();
        assert_eq!(word(b"Jos\xe9,M\xfcller,5 \x80\n"), None);
        // Łukasz in Windows-1250, and Martínez in Mac OS Roman.
        assert_eq!(word(b"Jos\xe9\r\n7,\xa3ukasz,9"), Some((2, "£ukasz".to_owned())));
        assert_eq!(word(b"a\rb\rMart\x92nez"), Some((3, "Mart’nez".to_owned())));
    }

    #[test]
    fn windows_1252_is_decoded() {
        assert_eq!(windows_1252(b"Caf\xe9 \x80 \x9e").as_deref(), Some("Café € ž"));
        assert_eq!(windows_1252(b"\x81"), None);
        assert_eq!(windows_1252(b"a\0"), None);
    }
}
