//! The directory that holds this node's backup archives.

use std::path::{Path, PathBuf};

use super::response::ApiError;

/// The maximum length of an archive name.
const NAME_BYTES_MAX: usize = 200;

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

/// What to do if the directory can't be written.
pub(super) const UNWRITABLE: &str =
    "the node needs a writable --archive-dir that outlives its data directory";

/// Returns a warning if the archive at `path` is inside a data directory. It blocks.
pub(super) fn location_warning(path: &Path) -> Option<&'static str> {
    let path = path.canonicalize().ok()?;
    path.ancestors().skip(1).any(|dir| kvs::Options::exists(dir).unwrap_or(false)).then_some(
        "the archive is inside the data directory, and would be lost with it; download it, or set --archive-dir",
    )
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
