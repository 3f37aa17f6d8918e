//! Encrypts the segments of a storage, and decrypts whatever it reads.
//!
//! The other small objects hold no user data, and stay unencrypted, so that retention needs no key. Archives are encrypted
//! before they are stored. A storage without a key is wrapped too, so that it doesn't take an encrypted object for damage.

use std::io::{self, ErrorKind};

use async_trait::async_trait;
use kvs::archive::shipping::{LocalFile, Storage, cluster_of_first_segment, is_segment};
use kvs::env::blocking;

use super::staging::Staging;
use crate::location::encryption::{self, KeyFile};
use crate::location::name::BackupName;

pub(super) struct Encrypted {
    pub(super) inner: Box<dyn Storage>,
    pub(super) keys: Option<KeyFile>,
    pub(super) staging: Staging,
}

impl Encrypted {
    /// Fails if `name` begins a chain in plaintext, although its cluster has an encrypted archive here. For a later segment, the
    /// shipper has had to read the one before it.
    async fn check_missing_key(&self, name: &str) -> io::Result<()> {
        let Some(cluster) = cluster_of_first_segment(name).filter(|_| self.keys.is_none()) else {
            return Ok(());
        };
        let is_encrypted_backup = |file: &&String| {
            BackupName::parse(file).is_some_and(|it| it.is_encrypted && it.cluster_id == cluster)
        };
        match self.inner.list("", "").await?.iter().find(is_encrypted_backup) {
            Some(archive) => Err(explain_missing_key(io::Error::new(
                ErrorKind::PermissionDenied,
                format!("this node has no --backup-key-file, but {archive} is encrypted"),
            ))),
            None => Ok(()),
        }
    }

    /// Returns a decrypted copy of an archive, or the archive itself if it isn't encrypted.
    async fn decrypt(&self, stored: LocalFile) -> io::Result<LocalFile> {
        let encrypted = encryption::open_if_encrypted((*stored).as_ref()).await?;
        let Some(encrypted) = encrypted else { return Ok(stored) };
        let (archive, output) = self.staging.create().await?;
        encryption::decrypt_to_file(self.keys.clone(), encrypted, output).await?;
        Ok(Box::new(archive))
    }

    /// Returns the bytes to store for an object.
    async fn seal(&self, name: &str, bytes: Vec<u8>) -> io::Result<Vec<u8>> {
        let Some(keys) = self.keys.clone().filter(|_| is_segment(name)) else {
            return Ok(bytes);
        };
        blocking(move || -> io::Result<Vec<u8>> {
            let mut encrypted = Vec::new();
            keys.encrypt(bytes.into())?.copy_to(&mut encrypted)?;
            Ok(encrypted)
        })
        .await
    }
}

/// Says how to continue without a segment's key. A shipper never does that automatically: it would hide a wrong setting, and might
/// store plaintext.
fn explain_missing_key(error: io::Error) -> io::Error {
    if error.kind() != ErrorKind::PermissionDenied {
        return error;
    }
    let advice = "If the key is lost, or to stop encrypting, give the primary a new --backup-to";
    io::Error::new(error.kind(), format!("{error}. {advice}"))
}

#[async_trait]
impl Storage for Encrypted {
    fn describe(&self, name: &str) -> String {
        self.inner.describe(name)
    }

    async fn create(&self, name: &str, bytes: Vec<u8>) -> io::Result<bool> {
        self.check_missing_key(name).await?;
        let bytes = self.seal(name, bytes).await?;
        self.inner.create(name, bytes).await
    }

    async fn replace(&self, name: &str, bytes: Vec<u8>) -> io::Result<bool> {
        let bytes = self.seal(name, bytes).await?;
        self.inner.replace(name, bytes).await
    }

    async fn read(&self, name: &str, bytes_max: u64) -> io::Result<Option<Vec<u8>>> {
        let stored = self.inner.read(name, encryption::encrypted_size_max(bytes_max)).await?;
        let Some(mut bytes) = stored else { return Ok(None) };
        if encryption::is_encrypted(&bytes) {
            let (keys, encrypted) = (self.keys.clone(), bytes);
            let decrypted = blocking(move || {
                let mut plain = Vec::with_capacity(encrypted.len());
                encryption::decrypt(keys.as_ref(), encrypted.as_slice(), &mut plain).map(|()| plain)
            });
            bytes = decrypted.await.map_err(explain_missing_key)?;
        }
        if bytes.len() as u64 > bytes_max {
            return Err(io::Error::other(format!("the object exceeds {bytes_max} bytes")));
        }
        Ok(Some(bytes))
    }

    async fn list(&self, dir: &str, after: &str) -> io::Result<Vec<String>> {
        self.inner.list(dir, after).await
    }

    async fn list_until(&self, dir: &str, after: &str, last: &str) -> io::Result<Vec<String>> {
        self.inner.list_until(dir, after, last).await
    }

    async fn exists(&self, name: &str) -> io::Result<bool> {
        self.inner.exists(name).await
    }

    async fn delete(&self, dir: &str, files: Vec<String>) -> io::Result<()> {
        self.inner.delete(dir, files).await
    }

    async fn fetch(&self, name: &str) -> io::Result<LocalFile> {
        self.decrypt(self.inner.fetch(name).await?).await
    }

    async fn fetch_slowly(&self, name: &str) -> io::Result<LocalFile> {
        self.decrypt(self.inner.fetch_slowly(name).await?).await
    }
}

#[cfg(test)]
#[cfg(feature = "encryption")]
mod tests {
    use std::fs;
    use std::future::pending;
    use std::path::Path;
    use std::sync::Arc;

    use kvs::ReserveGuard;

    use super::*;
    use crate::location::repository::{Directory, Reserve};
    use crate::location::{Location, Payload, S3Options};

    /// Returns a storage in `dir` that uses the key file `key` there, and creates that file if necessary.
    fn storage(dir: &Path, key: Option<&str>) -> Encrypted {
        let reserve: Reserve = Arc::new(ReserveGuard::default);
        let key = key.map(|name| dir.join(name));
        if let Some(path) = key.as_ref().filter(|it| !it.exists()) {
            KeyFile::generate(path).unwrap();
        }
        Encrypted {
            inner: Box::new(Directory::new(dir.join("backups"), reserve.clone())),
            keys: key.map(KeyFile::new),
            staging: Staging::new(Some(dir.join("staging")), reserve),
        }
    }

    #[tokio::test]
    async fn a_node_without_the_key_begins_no_chain_beside_an_encrypted_archive() {
        let dir = tempfile::tempdir().unwrap();
        let plain = storage(dir.path(), None);
        plain.create("kvs-1a2b3c4d5e6f-20260530T190000Z.zip.age", Vec::new()).await.unwrap();
        let refused =
            plain.create("log/1a2b3c4d5e6f/000001-000000000001.segment", Vec::new()).await;
        assert_eq!(refused.unwrap_err().kind(), ErrorKind::PermissionDenied);
        assert!(plain.create("log/cd/000001-000000000001.segment", Vec::new()).await.unwrap());
    }

    #[tokio::test]
    async fn only_segments_are_encrypted_and_earlier_ones_stay_readable() {
        let dir = tempfile::tempdir().unwrap();
        let [plain, keyed, wrong] =
            [None, Some("key"), Some("wrong")].map(|it| storage(dir.path(), it));
        for (writer, name) in [(&plain, "1.segment"), (&keyed, "2.segment"), (&keyed, "2.base")] {
            assert!(writer.create(name, b"data".to_vec()).await.unwrap());
            assert_eq!(keyed.read(name, 4).await.unwrap().unwrap(), b"data");
            assert_eq!(keyed.read(name, 3).await.unwrap_err().kind(), ErrorKind::Other);
            for reader in [&plain, &wrong] {
                let error = reader.read(name, 4).await.err().map(|it| it.kind());
                assert_eq!(error, (name == "2.segment").then_some(ErrorKind::PermissionDenied));
            }
        }
        let error = plain.read("2.segment", 4).await.unwrap_err();
        assert!(error.to_string().ends_with("a new --backup-to"), "{error}");
    }

    #[tokio::test]
    async fn an_archive_is_decrypted_outside_the_storage() {
        let dir = tempfile::tempdir().unwrap();
        let storage = storage(dir.path(), Some("key"));
        let (zip, stored) = (dir.path().join("a.zip"), dir.path().join("backups/a.zip.age"));
        fs::write(&zip, "rows").unwrap();
        let payload = Payload::open(&zip, storage.keys.as_ref()).await.unwrap();
        let to = Location::Path(stored.clone());
        to.send(payload, &S3Options::default(), ReserveGuard::default(), pending()).await.unwrap();

        let fetched = storage.fetch("a.zip.age").await.unwrap();
        assert_eq!(fs::read((*fetched).as_ref()).unwrap(), b"rows");
        assert_eq!(storage.list("", "").await.unwrap(), ["a.zip.age"]);
        drop(fetched);
        let bytes = fs::read(&stored).unwrap();
        fs::write(&stored, &bytes[..bytes.len() - 1]).unwrap();
        assert_eq!(storage.fetch("a.zip.age").await.err().unwrap().kind(), ErrorKind::InvalidData);
        assert_eq!(fs::read_dir(dir.path().join("staging")).unwrap().count(), 0);
    }
}
