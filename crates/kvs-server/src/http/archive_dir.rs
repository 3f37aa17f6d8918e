//! The directory that holds this node's backup archives.

use std::path::{Path, PathBuf};
use std::time::Duration;

use kvs::Kvs;
use tokio::time::sleep;

use super::response::ApiError;

/// The maximum length of an archive name.
const NAME_BYTES_MAX: usize = 200;
/// How often free disk space is checked while an archive is written.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// The file name suffix of an archive that is still being written.
const PARTIAL_SUFFIX: &str = ".partial";

/// Returns the path of the archive `name` in `dir`.
///
/// # Errors
/// Rejects a name that could escape the directory or refer to a partial archive.
pub(super) fn path(dir: &Path, name: &str) -> Result<PathBuf, ApiError> {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    if (1..=NAME_BYTES_MAX).contains(&name.len())
        && name.chars().all(is_plain)
        && !name.starts_with('.')
        && !name.ends_with(PARTIAL_SUFFIX)
    {
        return Ok(dir.join(name));
    }
    Err(ApiError::bad_request(format!(
        "invalid archive name {name:?}: use up to {NAME_BYTES_MAX} letters, digits, `-`, `_` and `.`, e.g. monday.zip; \
         it must not start with `.` or end with `{PARTIAL_SUFFIX}`"
    )))
}

/// Runs `work`, which writes to disk, and cancels it before it uses up the space that the store needs.
///
/// # Errors
/// Fails once free disk space drops below the store's reserve.
pub(super) async fn unless_disk_full<T>(
    kvs: &Kvs,
    work: impl Future<Output = T>,
) -> Result<T, String> {
    let is_full = || {
        let space = kvs.node().and_then(|node| node.store().disk_room());
        space.is_some_and(|space| space.free < space.reserve)
    };
    let filled = async {
        while !is_full() {
            sleep(CHECK_INTERVAL).await;
        }
    };
    tokio::select! {
        biased;
        () = filled => Err("free disk space is below the store's reserve".to_owned()),
        done = work => Ok(done),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_cannot_escape_the_directory() {
        let dir = Path::new("archives");
        assert_eq!(path(dir, "monday-1.zip").unwrap(), dir.join("monday-1.zip"));
        let long = "a".repeat(NAME_BYTES_MAX + 1);
        for name in
            ["", ".", "..", "../a", "a/b", "a\\b", "/etc/passwd", ".hidden", "a\0", "ä", &long]
        {
            assert!(path(dir, name).is_err(), "{name:?}");
        }
    }
}
