//! The folder of archives, which jobs save and load.

use std::path::{Path, PathBuf};
use std::time::Duration;

use kvs::Kvs;
use tokio::time::sleep;

use super::response::Refused;

/// Longest name of an archive, in bytes.
const NAME_BYTES_MAX: usize = 200;
/// How often it is looked whether the disk still has room.
const LOOK_EVERY: Duration = Duration::from_millis(200);

/// What the names of archives end with that are being written.
const UNFINISHED: &str = ".partial";

/// Where the archive `name` is in `folder`, or would be.
///
/// # Errors
/// A name that could lead elsewhere, or to one that is being written.
pub(super) fn path(folder: &Path, name: &str) -> Result<PathBuf, Refused> {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    if (1..=NAME_BYTES_MAX).contains(&name.len())
        && name.chars().all(is_plain)
        && !name.starts_with('.')
        && !name.ends_with(UNFINISHED)
    {
        return Ok(folder.join(name));
    }
    Err(Refused::bad(format!(
        "{name:?} can't be the name of an archive: letters, digits, `-`, `_` and `.` can, as in monday.zip, \
         but for `{UNFINISHED}` at the end"
    )))
}

/// Does work that fills the disk, unless the store itself needs the room.
///
/// # Errors
/// There is no more than what the store keeps in reserve.
pub(super) async fn unless_full<T>(kvs: &Kvs, work: impl Future<Output = T>) -> Result<T, String> {
    let is_full = || {
        let room = kvs.node().and_then(|node| node.store().disk_room());
        room.is_some_and(|room| room.free < room.reserve)
    };
    let filled = async {
        while !is_full() {
            sleep(LOOK_EVERY).await;
        }
    };
    tokio::select! {
        biased;
        () = filled => Err("the disk has no more room than what the store keeps in reserve".to_owned()),
        done = work => Ok(done),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_lead_nowhere_else() {
        let folder = Path::new("archives");
        assert_eq!(path(folder, "monday-1.zip").unwrap(), folder.join("monday-1.zip"));
        let long = "a".repeat(NAME_BYTES_MAX + 1);
        for name in
            ["", ".", "..", "../a", "a/b", "a\\b", "/etc/passwd", ".hidden", "a\0", "ä", &long]
        {
            assert!(path(folder, name).is_err(), "{name:?}");
        }
    }
}
