//! Archives in files and pipes.
//!
//! A pipe or a network file system can block for any length of time, so all calls here run on [`detached`] threads.

use std::fs::{self, File};
use std::io;
use std::os::fd::AsFd;
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use kvs::file::Draft;
use kvs::{GuardedFile, ReserveGuard};
use tokio::sync::oneshot;
use tokio::time::sleep;

use super::payload::{ALTERED, Checksummed};
use super::{Entry, Payload};

pub(super) const COPY_BUFFER_BYTES: usize = 256 << 10;
/// How often the free space is checked while an archive is fetched.
const CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// Starts `work` on a new thread, and returns its result. Unlike the blocking pool, that thread doesn't delay the exit
/// of the process.
pub fn detached<T, F>(work: F) -> impl Future<Output = io::Result<T>> + Send
where
    T: Send + 'static,
    F: FnOnce() -> io::Result<T> + Send + 'static,
{
    let (sender, result) = oneshot::channel();
    let thread = std::thread::Builder::new().spawn(move || drop(sender.send(work())));
    async move {
        thread?;
        result.await.map_err(io::Error::other)?
    }
}

/// Waits until a file that is written through another handle has to stop growing, and returns the reason.
pub(super) async fn until_full(file: GuardedFile) -> io::Error {
    loop {
        if let Err(full) = file.check_space(0) {
            return full;
        }
        sleep(CHECK_INTERVAL).await;
    }
}

/// Gives an exceeded disk quota the same kind as a full disk.
pub(super) fn quota_as_full(error: io::Error) -> io::Error {
    match error.kind() {
        io::ErrorKind::QuotaExceeded => io::Error::new(io::ErrorKind::StorageFull, error),
        _ => error,
    }
}

pub(super) fn is_fifo(path: &Path) -> bool {
    fs::metadata(path).is_ok_and(|found| found.file_type().is_fifo())
}

/// Copies a FIFO, or stdin for `None`, into `file`.
pub(super) async fn read_pipe(fifo: Option<PathBuf>, mut file: File) -> io::Result<()> {
    detached(move || {
        match fifo {
            Some(path) => io::copy(&mut File::open(path)?, &mut file)?,
            None => io::copy(&mut io::stdin(), &mut file)?,
        };
        Ok(())
    })
    .await
}

/// Copies `archive` to a file or a FIFO, or to stdout for `None`. Missing directories are created. A file is
/// read back before it replaces another.
pub async fn write(
    archive: Payload,
    target: Option<PathBuf>,
    reserve: ReserveGuard,
) -> io::Result<()> {
    detached(move || {
        let mut pipe = match target {
            // The main thread holds the lock of `io::stdout()`.
            None => File::from(io::stdout().as_fd().try_clone_to_owned()?),
            // Opened only for writing, so that this waits for a reader, and fails if the reader exits.
            Some(path) if is_fifo(&path) => File::options().write(true).open(path)?,
            Some(path) => {
                kvs::env::private::create_dir_all(path.parent().unwrap_or(Path::new("")))?;
                let (draft, file) = Draft::create_private(&path)?;
                let mut file = reserve.guard(file);
                file.check_space(archive.size)?;
                let sent = Checksummed::new(archive.reader).copy_to(&mut file)?;
                let file = file.into_inner();
                if let Some(written) = draft.sync(&file)? {
                    let stored = Checksummed::new(Box::new(File::open(written)?));
                    if stored.copy_to(&mut io::sink())? != sent {
                        return Err(io::Error::other(ALTERED));
                    }
                }
                return draft.keep(&file);
            }
        };
        archive.copy_to(&mut pipe)
    })
    .await
    .map_err(quota_as_full)
}

/// Lists the regular files in a directory.
pub(super) async fn list(dir: PathBuf) -> io::Result<Vec<Entry>> {
    let describe = |file: fs::DirEntry| {
        // The file may have been deleted since it was listed.
        let metadata = fs::metadata(file.path()).ok().filter(fs::Metadata::is_file)?;
        let modified = metadata.modified().ok()?.duration_since(UNIX_EPOCH).unwrap_or_default();
        Some(Entry {
            name: file.file_name().into_string().ok()?,
            size: metadata.len(),
            modified_ms: u64::try_from(modified.as_millis()).ok()?,
        })
    };
    detached(move || fs::read_dir(dir)?.filter_map(|file| file.map(describe).transpose()).collect())
        .await
}

/// Deletes files in a directory, skipping those that don't exist. The caller provides the thread.
#[cfg(feature = "s3")]
pub(super) fn delete_files(dir: &Path, names: &[String]) -> io::Result<()> {
    let delete = |name| match fs::remove_file(dir.join(name)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        deleted => deleted,
    };
    // A file that can't be deleted doesn't spare the others.
    let results: Vec<_> = names.iter().map(delete).collect();
    results.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use super::*;

    /// An empty stream that overwrites a file when it is read.
    struct Damage(PathBuf);

    impl Read for Damage {
        fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
            fs::write(&self.0, "damaged, and longer").map(|()| 0)
        }
    }

    #[tokio::test]
    async fn a_copy_that_reads_back_damaged_replaces_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let (path, reserve) = (dir.path().join("a.zip"), ReserveGuard::default());
        write(b"good".to_vec().into(), Some(path.clone()), reserve).await.unwrap();
        let reader = Box::new(b"new".as_slice().chain(Damage(dir.path().join("a.zip.partial"))));
        let written = write(Payload { size: 3, reader }, Some(path.clone()), reserve).await;
        assert_eq!(written.unwrap_err().to_string(), ALTERED);
        assert_eq!(fs::read(path).unwrap(), b"good");
    }
}
