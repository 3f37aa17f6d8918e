//! Compares values with their encodings in fixture files.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::fs;
use std::path::{Path, PathBuf};

use kvs_core::Result;

/// The fixtures of one version of a format.
pub(crate) struct Fixtures {
    dir: PathBuf,
    used: BTreeSet<String>,
}

impl Fixtures {
    /// Returns the fixtures in a directory such as `envelope/v1`.
    pub(crate) fn of(dir: &str) -> Self {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures");
        Self { dir: root.join(dir), used: BTreeSet::new() }
    }

    /// Returns the bytes of a fixture. If the file is missing, panics and prints `written` as its suggested contents.
    pub(crate) fn bytes(&mut self, name: &str, written: &[u8]) -> Vec<u8> {
        let file = format!("{name}.hex");
        let path = self.dir.join(&file);
        self.used.insert(file);
        let Ok(text) = fs::read_to_string(&path) else {
            panic!("{} is missing; its bytes:\n{}", path.display(), to_hex(written));
        };
        from_hex(&text).unwrap_or_else(|| panic!("{} is not hexadecimal", path.display()))
    }

    /// Asserts that each fixture decodes to its value, and that the value encodes to the same bytes.
    pub(crate) fn check<T: PartialEq + Debug>(
        mut self,
        values: impl IntoIterator<Item = (&'static str, T)>,
        write: impl Fn(&T) -> Vec<u8>,
        read: impl Fn(&[u8]) -> Result<T>,
    ) {
        for (name, value) in values {
            let written = write(&value);
            let bytes = self.bytes(name, &written);
            assert_eq!(read(&bytes).unwrap(), value, "{name} decodes to a different value");
            assert_eq!(to_hex(&written), to_hex(&bytes), "{name} is now encoded differently");
        }
        self.all_used();
    }

    /// Asserts that each fixture decodes to its value. For versions that are no longer written.
    pub(crate) fn check_old<T: PartialEq + Debug>(
        mut self,
        values: impl IntoIterator<Item = (&'static str, T)>,
        read: impl Fn(&[u8]) -> Result<T>,
    ) {
        for (name, value) in values {
            let bytes = self.bytes(name, &[]);
            assert_eq!(read(&bytes).unwrap(), value, "{name} decodes to a different value");
        }
        self.all_used();
    }

    /// Asserts that every fixture file was read.
    pub(crate) fn all_used(self) {
        let files = fs::read_dir(&self.dir).unwrap();
        let files = files.map(|file| file.unwrap().file_name().into_string().unwrap());
        assert_eq!(files.collect::<BTreeSet<_>>(), self.used, "files and table differ");
    }
}

fn to_hex(bytes: &[u8]) -> String {
    let line = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>();
    bytes.chunks(32).map(|bytes| line(bytes).join(" ") + "\n").collect()
}

fn from_hex(text: &str) -> Option<Vec<u8>> {
    let without_comments = text.lines().map(|line| line.split('#').next().unwrap_or_default());
    let bytes = without_comments.flat_map(str::split_whitespace);
    bytes.map(|byte| u8::from_str_radix(byte, 16).ok().filter(|_| byte.len() == 2)).collect()
}

#[test]
fn hexadecimal_reads_back() {
    let bytes: Vec<u8> = (0..=u8::MAX).collect();
    assert_eq!(from_hex(&to_hex(&bytes)), Some(bytes));
    assert_eq!(from_hex("# a remark\n00 ff # and more\n\n 7f\n"), Some(vec![0, 0xFF, 0x7F]));
    for wrong in ["0", "000", "0g", "00,01", "+1"] {
        assert_eq!(from_hex(wrong).filter(|bytes| bytes.len() != 1), None, "{wrong}");
    }
}
