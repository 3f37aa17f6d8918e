//! Stands in for encryption in a build without the `encryption` feature. A key is refused, so that nothing is written unencrypted.

use std::io::{self, ErrorKind, Read, Write};
use std::path::{Path, PathBuf};

use kvs_frontend::error::{Failure, Result};

use crate::location::Payload;

const PROBLEM: &str = "encrypted backups need a build with the `encryption` feature";

/// A key file, which this build can't read.
#[derive(Clone, Debug)]
pub struct KeyFile;

impl KeyFile {
    pub fn new(_: PathBuf) -> Self {
        Self
    }

    pub fn generate(_: &Path) -> Result<String> {
        Self.check()
    }

    pub fn check(&self) -> Result<String> {
        Err(Failure::Refused(PROBLEM.to_owned()))
    }

    pub(in crate::location) fn encrypt(&self, _: Payload) -> io::Result<Payload> {
        Err(io::Error::new(ErrorKind::Unsupported, PROBLEM))
    }
}

/// Fails as for a missing key, so that no caller takes the object for lost or damaged.
pub(in crate::location) fn decrypt(
    _: Option<&KeyFile>,
    _: impl Read,
    _: &mut impl Write,
) -> io::Result<()> {
    Err(io::Error::new(ErrorKind::PermissionDenied, PROBLEM))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_use_of_a_key_is_refused() {
        let keys = KeyFile::new("backup.key".into());
        assert!(keys.check().is_err() && KeyFile::generate(Path::new("backup.key")).is_err());
        assert!(keys.encrypt(Payload::from(b"plain".to_vec())).is_err());
        let refused = decrypt(Some(&keys), io::empty(), &mut io::sink()).unwrap_err();
        assert_eq!(refused.kind(), ErrorKind::PermissionDenied);
    }
}
