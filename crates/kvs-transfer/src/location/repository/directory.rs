//! A continuous backup in a directory, which several machines may share.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::join_all;
use kvs::archive::shipping::{LocalFile, Storage};
use kvs::env::private;
use tempfile::TempPath;
use tokio::sync::Semaphore;

use super::{Reserve, check_name, delete_leftovers, temporary_file};
use crate::location::local;

/// The most threads that a hung mount can block. Further calls wait for one of them. A replay reads 32 objects at a time.
const THREADS_MAX: usize = 40;
/// The number of threads that delete files. On a network file system, each deletion is a round trip.
const DELETING_THREADS: usize = 4;
/// Objects leave an eighth of the file system free, up to this much. Segments would otherwise fill it while archives fail.
const FREE_BYTES_MAX: u64 = 1 << 30;
const DRAFT_PREFIX: &str = ".draft-";
/// A draft of this age has no writer. If it does have one, that writer fails and retries.
const DRAFT_AGE_MAX: Duration = Duration::from_secs(600);

pub(super) struct Directory {
    root: PathBuf,
    reserve: Reserve,
    threads: Arc<Semaphore>,
    /// Abandoned drafts are deleted before the first write, and whenever retention runs.
    has_written: AtomicBool,
}

impl Directory {
    pub(super) fn new(root: PathBuf, reserve: Reserve) -> Self {
        let threads = Arc::new(Semaphore::new(THREADS_MAX));
        Self { root, reserve, threads, has_written: AtomicBool::new(false) }
    }

    /// Calls `work` with the path of `name`, on a thread that counts against the limit even if this call is cancelled.
    async fn with_path<T: Send + 'static>(
        &self,
        name: &str,
        work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let path = self.root.join(name);
        let permit = self.threads.clone().acquire_owned().await.map_err(io::Error::other)?;
        local::detached(move || {
            let _permit = permit;
            work(&path)
        })
        .await
    }

    /// Writes a durable draft, which `publish` moves to the path of `name`.
    async fn write<T: Send + 'static>(
        &self,
        name: &str,
        bytes: Vec<u8>,
        publish: fn(TempPath, &Path) -> io::Result<T>,
    ) -> io::Result<T> {
        let (root, reserve) = (self.root.clone(), (self.reserve)());
        let is_first = !self.has_written.swap(true, Ordering::Relaxed);
        let written = self.with_path(name, move |path| {
            let dir = parent(path);
            create_dirs(&root, dir)?;
            if is_first {
                delete_drafts(dir);
            }
            check_free_space(dir, bytes.len() as u64)?;
            let (file, draft) = temporary_file(dir, DRAFT_PREFIX)?.into_parts();
            let mut file = reserve.guard(file);
            file.write_all(&bytes)?;
            file.into_inner().sync_all()?;
            let published = publish(draft, path)?;
            File::open(dir)?.sync_all()?;
            Ok(published)
        });
        written.await.map_err(local::quota_as_full)
    }
}

#[async_trait]
impl Storage for Directory {
    fn describe(&self, name: &str) -> String {
        match name {
            "" => self.root.display().to_string(),
            name => self.root.join(name).display().to_string(),
        }
    }

    async fn create(&self, name: &str, bytes: Vec<u8>) -> io::Result<bool> {
        // This is a rename that doesn't replace, or a hard link on file systems without one, such as NFS.
        self.write(name, bytes, |draft, path| match draft.persist_noclobber(path) {
            Ok(()) => Ok(true),
            Err(failed) if failed.error.kind() == ErrorKind::AlreadyExists => Ok(false),
            Err(failed) => Err(failed.error),
        })
        .await
    }

    async fn replace(&self, name: &str, bytes: Vec<u8>) -> io::Result<bool> {
        self.write(name, bytes, |draft, path| Ok(draft.persist(path)?)).await?;
        Ok(false)
    }

    async fn read(&self, name: &str, bytes_max: u64) -> io::Result<Option<Vec<u8>>> {
        self.with_path(name, move |path| {
            let Some(file) = if_exists(File::open(path))? else { return Ok(None) };
            let size = file.metadata()?.len();
            if size > bytes_max {
                return Err(io::Error::other(format!("the file exceeds {bytes_max} bytes")));
            }
            let mut bytes = Vec::with_capacity(usize::try_from(size).map_err(io::Error::other)?);
            file.take(bytes_max).read_to_end(&mut bytes)?;
            Ok(Some(bytes))
        })
        .await
    }

    async fn list(&self, dir: &str, after: &str) -> io::Result<Vec<String>> {
        let after = after.to_owned();
        self.with_path(dir, move |dir| {
            let mut names = Vec::new();
            for file in if_exists(fs::read_dir(dir))?.into_iter().flatten() {
                let file = file?;
                if let Ok(name) = file.file_name().into_string()
                    && name > after
                    && !name.starts_with(DRAFT_PREFIX)
                    && !file.file_type().is_ok_and(|it| it.is_dir())
                {
                    names.push(name);
                }
            }
            Ok(names)
        })
        .await
    }

    async fn exists(&self, name: &str) -> io::Result<bool> {
        self.with_path(name, Path::try_exists).await
    }

    async fn delete(&self, dir: &str, files: Vec<String>) -> io::Result<()> {
        let mut deletions = Vec::new();
        for share in files.chunks(files.len().div_ceil(DELETING_THREADS).max(1)) {
            let share = share.to_vec();
            deletions.push(self.with_path(dir, move |dir| local::delete_files(dir, &share)));
        }
        let results = join_all(deletions).await;
        self.with_path(dir, move |dir| {
            delete_drafts(dir);
            results.into_iter().collect::<io::Result<()>>()?;
            // A deleted base must not return after a crash, when its segments are gone.
            if_exists(File::open(dir))?.map_or(Ok(()), |dir| dir.sync_all())
        })
        .await
    }

    async fn fetch(&self, name: &str) -> io::Result<LocalFile> {
        check_name(name)?;
        Ok(Box::new(self.with_path(name, |path| File::open(path).map(|_| path.to_owned())).await?))
    }
}

/// Fails if `bytes` more would nearly fill the file system of `dir`, unless that reports no size.
fn check_free_space(dir: &Path, bytes: u64) -> io::Result<()> {
    let Ok(stat) = rustix::fs::statvfs(dir) else { return Ok(()) };
    let [total, free] = [stat.f_blocks, stat.f_bavail].map(|it| it.saturating_mul(stat.f_frsize));
    let kept = (total / 8).min(FREE_BYTES_MAX);
    if total == 0 || free >= kept + bytes {
        return Ok(());
    }
    let problem = format!(
        "the disk is nearly full: {free} bytes are free, and {kept} must stay free; free up disk space, for example by deleting the oldest archives"
    );
    Err(io::Error::new(ErrorKind::StorageFull, problem))
}

/// Durably creates the missing directories from `root` down to `dir`, all of them private.
fn create_dirs(root: &Path, dir: &Path) -> io::Result<()> {
    if dir.try_exists()? {
        return Ok(());
    }
    if parent(dir).starts_with(root) {
        create_dirs(root, parent(dir))?;
    }
    private::create_dir_all(dir)?;
    File::open(parent(dir))?.sync_all()
}

fn delete_drafts(dir: &Path) {
    let age = |path: &Path| fs::metadata(path).ok()?.modified().ok()?.elapsed().ok();
    delete_leftovers(dir, DRAFT_PREFIX, |path| age(path) > Some(DRAFT_AGE_MAX));
}

fn parent(path: &Path) -> &Path {
    path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

fn if_exists<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt;
    use std::sync::Barrier;
    use std::time::UNIX_EPOCH;

    use futures_util::FutureExt;
    use tempfile::TempDir;

    use super::*;

    fn storage() -> (TempDir, Directory) {
        let parent = TempDir::new().unwrap();
        let storage =
            Directory::new(parent.path().join("backups"), Arc::new(kvs::ReserveGuard::default));
        (parent, storage)
    }

    #[tokio::test]
    async fn one_of_several_writers_creates_a_private_file() {
        let (_parent, storage) = storage();
        assert!(storage.list("log/a", "").await.unwrap().is_empty());
        assert_eq!(storage.read("log/a/1", 3).await.unwrap(), None);
        let created = join_all((0..8).map(|n| storage.create("log/a/1", vec![n; 3]))).await;
        let winners =
            Vec::from_iter((0..8).filter(|n| *created[usize::from(*n)].as_ref().unwrap()));
        assert_eq!(storage.read("log/a/1", 3).await.unwrap(), Some(winners.repeat(3)));
        assert!(storage.read("log/a/1", 2).await.is_err());
        assert_eq!(fs::read_dir(storage.root.join("log/a")).unwrap().count(), 1);
        for name in ["", "log", "log/a", "log/a/1"] {
            assert_eq!(fs::metadata(storage.root.join(name)).unwrap().mode() & 0o077, 0, "{name}");
        }
        assert!(storage.fetch("log/a/1").await.is_ok());
        assert!(storage.fetch("../backups/log/a/1").await.is_err());
    }

    #[tokio::test]
    async fn an_object_is_replaced_and_deleted_at_any_depth() {
        let (_parent, storage) = storage();
        for (dir, name) in [("", "a"), ("log", "log/a")] {
            for bytes in [&b"first"[..], &b"next"[..]] {
                assert!(!storage.replace(name, bytes.to_vec()).await.unwrap());
                assert_eq!(storage.read(name, 5).await.unwrap().unwrap(), bytes);
            }
            assert_eq!(fs::read_dir(storage.root.join(dir)).unwrap().count(), 1);
            storage.delete(dir, vec!["a".to_owned()]).await.unwrap();
            assert!(!storage.exists(name).await.unwrap());
        }
    }

    #[tokio::test]
    async fn drafts_are_not_listed_and_old_ones_are_deleted() {
        let (_parent, storage) = storage();
        for name in ["log/1", "log/2", "log/inner/3"] {
            storage.create(name, Vec::new()).await.unwrap();
        }
        let [old, new] =
            [(); 2].map(|()| temporary_file(&storage.root.join("log"), DRAFT_PREFIX).unwrap());
        old.as_file().set_modified(UNIX_EPOCH).unwrap();
        assert_eq!(storage.list("log", "1").await.unwrap(), ["2"]);
        storage.delete("log", vec!["0".to_owned(), "2".to_owned()]).await.unwrap();
        storage.delete("missing", Vec::new()).await.unwrap();
        assert_eq!(storage.list("log", "").await.unwrap(), ["1"]);
        assert!(!old.path().exists() && new.path().exists());
    }

    #[tokio::test]
    async fn cancelled_calls_block_a_limited_number_of_threads() {
        let ((_parent, storage), mount) = (storage(), Arc::new(Barrier::new(THREADS_MAX + 1)));
        for _ in 0..2 * THREADS_MAX {
            let mount = mount.clone();
            assert!(storage.with_path("", move |_| Ok(mount.wait())).now_or_never().is_none());
        }
        assert_eq!(Arc::strong_count(&mount), THREADS_MAX + 1);
        mount.wait();
        storage.list("", "").await.unwrap();
    }
}
