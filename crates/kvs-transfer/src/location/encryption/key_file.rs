//! The file with the keys of backups. It is read for each use, so a rotation needs no restart.

use std::fmt;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use age::secrecy::ExposeSecret;
use kvs::env::{Env, private};
use kvs_frontend::error::{Failure, Result};

use super::keys::Keys;
use crate::location::LOG_TARGET;
use crate::location::name::timestamp;

/// The maximum size of a key file. That is over a hundred post-quantum keys with their comments.
const FILE_BYTES_MAX: u64 = 256 << 10;

/// An age identity file. Its first key encrypts, and all its keys decrypt. Clones share what was last read.
#[derive(Clone)]
pub struct KeyFile {
    path: PathBuf,
    /// Unlike that of `parking_lot`, this mutex keeps the server's public options `UnwindSafe`.
    last: Arc<Mutex<Option<Loaded>>>,
}

/// The content of the file, and its keys.
struct Loaded {
    bytes: Vec<u8>,
    keys: Arc<Keys>,
}

impl KeyFile {
    /// Refers to a file, without reading it.
    pub fn new(path: PathBuf) -> Self {
        Self { path, last: Arc::default() }
    }

    /// Writes a new X25519 key to a private file, which must not exist. Returns the public key.
    #[expect(deprecated, reason = "only recent releases of the age tools read post-quantum keys")]
    pub fn generate(path: &Path) -> Result<String> {
        let (key, name) = (age::x25519::Identity::generate(), path.display());
        let (public, now) = (key.to_public().to_string(), timestamp(Env::system().clock.now_ms()));
        let text = format!(
            "# created: {now}\n# public key: {public}\n{}\n",
            key.to_string().expose_secret()
        );
        match write_new(path, &text) {
            Ok(()) => Ok(public),
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {
                Err(Failure::Refused(format!(
                    "{name} exists, and backups may need its keys; to rotate, write the new key to another file, and append that one"
                )))
            }
            Err(source) => Err(Failure::input(format!("cannot write {name}"), source)),
        }
    }

    /// Reads the file, and returns the start of the public key that encrypts. It blocks.
    pub fn check(&self) -> Result<String> {
        Ok(self.keys()?.first.name.to_string())
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the current keys. It blocks.
    ///
    /// A file that has become unusable is an error. Continuing with its earlier keys would write backups that may be
    /// unreadable after a restart.
    pub(super) fn keys(&self) -> Result<Arc<Keys>> {
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        // A pipe can be read only once.
        let is_pipe = self.path.metadata().is_ok_and(|it| !it.is_file());
        if let Some(last) = last.as_ref().filter(|_| is_pipe) {
            return Ok(last.keys.clone());
        }
        let bytes = self.read()?;
        if let Some(last) = last.as_ref().filter(|it| it.bytes == bytes) {
            return Ok(last.keys.clone());
        }
        let keys = Arc::new(Keys::parse(&bytes).map_err(|problem| self.refused(&problem))?);
        tracing::info!(
            target: LOG_TARGET,
            file = %self.path.display(),
            encrypting = %keys.first.name,
            decrypting = %keys.names(),
            "loaded the backup keys"
        );
        *last = Some(Loaded { bytes, keys: keys.clone() });
        Ok(keys)
    }

    fn read(&self) -> Result<Vec<u8>> {
        let mut bytes = Vec::new();
        let read = File::open(&self.path)
            .and_then(|it| it.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes));
        read.map_err(|source| {
            // A key may have been passed in place of a path.
            if self.path.to_string_lossy().contains("AGE-SECRET-KEY-") {
                return Failure::Refused(
                    "--backup-key-file takes the path of a file, not a key".to_owned(),
                );
            }
            Failure::input(
                format!("--backup-key-file: cannot read {}", self.path.display()),
                source,
            )
        })?;
        if bytes.len() as u64 > FILE_BYTES_MAX {
            return Err(self.refused("is too large for a key file"));
        }
        Ok(bytes)
    }

    fn refused(&self, problem: &str) -> Failure {
        Failure::Refused(format!("--backup-key-file: {} {problem}", self.path.display()))
    }
}

impl fmt::Debug for KeyFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("KeyFile").field(&self.path).finish()
    }
}

/// Durably creates a private file.
fn write_new(path: &Path, text: &str) -> io::Result<()> {
    let mut file = private::options(path).write(true).create_new(true).open(path)?;
    if let Err(error) = file.write_all(text.as_bytes()).and_then(|()| file.sync_all()) {
        let _ = fs::remove_file(path);
        return Err(error);
    }
    let dir = path.parent().filter(|dir| !dir.as_os_str().is_empty());
    File::open(dir.unwrap_or(Path::new(".")))?.sync_all()
}
