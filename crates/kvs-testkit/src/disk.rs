//! A small tmpfs for tests of full disks, and copies of data directories.

use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;

use crate::{Need, skip};

/// A small mounted file system, unmounted on drop.
#[derive(Debug)]
pub struct Disk {
    path: PathBuf,
    /// The mount point, if the disk created a temporary one.
    temporary: Option<TempDir>,
}

impl Disk {
    /// Mounts `mib` MiB on a temporary directory. If that is not permitted, reports the skipped test and returns `None`.
    pub fn mount(mib: u64) -> Option<Self> {
        let directory = TempDir::new().unwrap();
        let mut disk = Self::mount_at(directory.path(), mib)?;
        disk.temporary = Some(directory);
        Some(disk)
    }

    /// Like [`mount`](Self::mount), but on `path`, which is created if needed.
    pub fn mount_at(path: &Path, mib: u64) -> Option<Self> {
        fs::create_dir_all(path).unwrap();
        let mount = Command::new("mount")
            .args(["-t", "tmpfs", "-o", &format!("size={mib}m"), "kvs-tests"])
            .arg(path)
            .output();
        let reason = match mount {
            Ok(output) if output.status.success() => {
                return Some(Self { path: path.to_owned(), temporary: None });
            }
            Ok(output) => String::from_utf8_lossy(&output.stderr).into_owned(),
            Err(error) => error.to_string(),
        };
        skip(Need::Root, &format!("mounting a tmpfs requires root: {}", reason.trim()));
        None
    }

    /// Returns the mount point.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns a path on the disk for a data directory.
    pub fn store(&self) -> PathBuf {
        self.path.join("store")
    }

    /// Raises the size to `mib` MiB.
    pub fn grow(&self, mib: u64) {
        let options = format!("remount,size={mib}m");
        let status = Command::new("mount").args(["-o", &options]).arg(&self.path).status();
        assert!(status.unwrap().success());
    }

    /// Fills the remaining space with one file, and returns its path.
    pub fn fill(&self) -> PathBuf {
        let ballast = self.path.join("ballast");
        let mut file = File::create(&ballast).unwrap();
        while file.write_all(&[0; 4096]).is_ok() {}
        ballast
    }

    /// Fills all but `mib` MiB, as another process would.
    pub fn fill_but(&self, mib: u64) {
        let ballast = self.path.join("ballast");
        let mut file = File::options().append(true).create(true).open(ballast).unwrap();
        while self.free_bytes() > mib << 20 {
            file.write_all(&vec![0; 64 << 10]).unwrap();
        }
    }

    /// Returns the free space.
    pub fn free_bytes(&self) -> u64 {
        let stat = rustix::fs::statvfs(&self.path).unwrap();
        stat.f_bavail * stat.f_frsize
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        // Unmount lazily, because a failed test may still have files open.
        let _ = Command::new("umount").arg("-l").arg(&self.path).status();
        drop(self.temporary.take());
    }
}

/// Copies a directory recursively.
pub fn copy_directory(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
        let (from, to) = (entry.path(), to.join(entry.file_name()));
        if from.is_dir() {
            copy_directory(&from, &to);
        } else {
            fs::copy(from, to).unwrap();
        }
    }
}

/// Returns all files under `dir`, recursively.
pub fn files_below(dir: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    let mut dirs = vec![dir.to_owned()];
    while let Some(dir) = dirs.pop() {
        // Ignore files that are created or removed concurrently.
        for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
            match entry.file_type() {
                Ok(kind) if kind.is_dir() => dirs.push(entry.path()),
                _ => files.push(entry.path()),
            }
        }
    }
    files
}

/// Returns the total length of the files under `dir` for which `counts` returns `true`.
pub fn file_bytes(dir: &Path, counts: impl Fn(&Path) -> bool) -> u64 {
    let files = files_below(dir).into_iter().filter(|file| counts(file));
    files.filter_map(|file| file.metadata().ok()).map(|metadata| metadata.len()).sum()
}
