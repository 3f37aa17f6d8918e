//! Reads passwords and keys from files.

use std::fmt;
use std::path::Path;

use crate::error::{Failure, Result};
use crate::parse::encoding;

/// Reads the client password from `path`, trimming surrounding whitespace.
///
/// # Errors
/// Fails if the file is unreadable or empty. Also fails if it is not Unicode, because clients would encode the same
/// characters differently.
pub fn password(path: &Path) -> Result<String> {
    password_of(path, "--password-file")
}

/// Like [`password`], but names `flag` in errors.
pub fn password_of(path: &Path, flag: &str) -> Result<String> {
    let bytes = read(path, flag)?;
    let text = encoding::unicode(&bytes).filter(|text| !text.contains('\0'));
    let text = text.ok_or_else(|| {
        let name = path.display();
        Failure::Refused(format!("{flag}: {name} is not valid UTF-8; save it as UTF-8"))
    })?;
    Ok(non_empty(text.trim_ascii(), path, flag)?.to_owned())
}

fn read(path: &Path, flag: &str) -> Result<Vec<u8>> {
    let failed = |source| Failure::input(format!("{flag}: cannot read {}", path.display()), source);
    std::fs::read(path).map_err(failed)
}

fn non_empty<'a, T: AsRef<[u8]> + ?Sized>(secret: &'a T, path: &Path, flag: &str) -> Result<&'a T> {
    match secret.as_ref().is_empty() {
        true => Err(Failure::Refused(format!("{flag}: {} is empty", path.display()))),
        false => Ok(secret),
    }
}

/// A password or key. Its `Debug` output is redacted.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(Vec<u8>);

impl Secret {
    /// Reads a key of arbitrary bytes from `path`, removing surrounding whitespace and a byte-order mark.
    ///
    /// # Errors
    /// Fails if the file is unreadable or empty.
    pub fn read(path: &Path, flag: &str) -> Result<Self> {
        let bytes = read(path, flag)?;
        Ok(Self(non_empty(encoding::strip_bom(&bytes).trim_ascii(), path, flag)?.to_vec()))
    }

    /// Returns the secret's bytes.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// Compares `given` with this secret in constant time. The timing reveals only the length.
    pub fn matches(&self, given: &[u8]) -> bool {
        constant_time_eq(&self.0, given)
    }
}

/// Compares two secrets. The timing reveals only their lengths.
pub(crate) fn constant_time_eq(one: &[u8], other: &[u8]) -> bool {
    let pairs = one.iter().zip(other);
    let difference = pairs.fold(0, |difference, (a, b)| std::hint::black_box(difference | (a ^ b)));
    one.len() == other.len() && difference == 0
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(…)")
    }
}

impl From<&str> for Secret {
    fn from(text: &str) -> Self {
        Self(text.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_trimmed() {
        let dir = tempfile::tempdir().unwrap();
        let file = |content: &[u8]| {
            let path = dir.path().join("secret");
            std::fs::write(&path, content).unwrap();
            Secret::read(&path, "--password-file")
        };
        let secret = file(b" pass word\n").unwrap();
        assert_eq!(format!("{secret:?}"), "Secret(…)");
        for (given, right) in [
            ("pass word", true),
            ("pass worD", false),
            ("pass wor", false),
            ("pass word ", false),
            ("", false),
        ] {
            assert_eq!(secret.matches(given.as_bytes()), right, "{given:?}");
        }
        let utf_16: Vec<u8> =
            "\u{feff}pass word\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
        for content in [&b"\xEF\xBB\xBFpass word\r\n"[..], &utf_16] {
            assert_eq!(file(content).unwrap(), secret);
        }
        let binary = b"\x00\x9f\xff\xfe\x01";
        assert!(file(binary).unwrap().matches(binary));
        let empty = file(b" \n").unwrap_err().to_string();
        assert!(empty.starts_with("--password-file: ") && empty.ends_with("is empty"), "{empty}");
        let missing = Secret::read(&dir.path().join("none"), "--password-file").unwrap_err();
        assert!(missing.to_string().contains("--password-file: cannot read "), "{missing}");
    }

    #[test]
    fn a_password_is_text_for_servers_and_clients() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("password");
        let saved = |content: &[u8]| {
            std::fs::write(&path, content).unwrap();
            password(&path).map_err(|error| error.to_string())
        };
        let utf_16 =
            |text: &str| text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>();
        for content in ["pässwörd\r\n".as_bytes(), &utf_16("\u{feff}pässwörd\r\n")] {
            assert_eq!(saved(content).unwrap(), "pässwörd");
        }
        assert_eq!(saved(&utf_16("pass wörd\r\n")).unwrap(), "pass wörd");
        for content in [&b"p\xe4ssw\xf6rd\r\n"[..], &utf_16("pässwörd\r\n"), &utf_16("a東")] {
            let refused = saved(content).unwrap_err();
            assert!(
                refused.ends_with("password is not valid UTF-8; save it as UTF-8"),
                "{refused}"
            );
        }
        assert!(saved(b" \n").unwrap_err().ends_with("is empty"));
    }
}
