//! Reads the cluster key files.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use kvs::cluster::{KeyError, KeyFingerprints};
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::parse::secret::Secret;

const TARGET: &str = "kvs::serve::cluster_keys";

/// Returns the default path of the alternate key: that of the cluster key, with `.alt` appended.
pub(super) fn alternate_path(key_file: &Path) -> PathBuf {
    let mut path = key_file.as_os_str().to_owned();
    path.push(".alt");
    path.into()
}

/// The contents of the key files. Each file is one key, however many lines it has.
pub(super) struct ClusterKeys {
    key: Secret,
    alternate: Option<Secret>,
}

impl ClusterKeys {
    /// Reads both files. The second one exists only during a rotation.
    pub(super) fn read(key_file: &Path, alternate_file: Option<&Path>) -> Result<Self> {
        let is_absent = |path: &Path| {
            path.symlink_metadata().is_err_and(|error| error.kind() == ErrorKind::NotFound)
        };
        let alternate = alternate_file.filter(|path| !is_absent(path));
        Ok(Self {
            key: Secret::read(key_file, "--cluster-key-file")?,
            alternate: alternate
                .map(|path| Secret::read(path, "--alt-cluster-key-file"))
                .transpose()?,
        })
    }

    /// Returns the key to send with.
    pub(super) fn key(&self) -> &[u8] {
        self.key.as_bytes()
    }

    /// Returns the key that is only accepted.
    pub(super) fn alternate(&self) -> Option<&[u8]> {
        self.alternate.as_ref().map(Secret::as_bytes)
    }

    /// Names the file that `error` is about.
    pub(super) fn invalid(&self, error: KeyError) -> Failure {
        let is_key = error == KeyError::Short(self.key().len());
        let flag = if is_key { "--cluster-key-file" } else { "--alt-cluster-key-file" };
        Failure::Refused(format!("{flag}: {error}"))
    }
}

/// Logs the fingerprints of the keys in use.
pub(super) fn log(message: &str, keys: &KeyFingerprints) {
    let accepted = keys.alternates.first().map(tracing::field::display);
    tracing::info!(target: TARGET, sending = %keys.sending, accepted, "{message}");
}
