//! The manifest, which describes the contents of an archive.

use serde::{Deserialize, Serialize};

use super::counts::Counts;

pub(super) const NAME: &str = "manifest.json";
/// The start of the manifest's zip comment, which continues with the time of the backup. Older releases ignore the comment, but
/// would refuse a new field.
pub(super) const TAKEN: &str = "taken_ms=";
/// What follows in a replayed archive, before the time of its records.
pub(super) const RECORDS_TAKEN: &str = " records_ms=";
/// A word in the zip comment of the first part, if the archive has the stored replies.
pub(super) const HAS_REPLIES: &str = "replies";
/// The manifest size that is always allowed, in bytes: enough for about half a million parts.
const BYTES_MAX: u64 = 64 << 20;
/// A larger archive may have a manifest of up to 1/16 of its size. A part takes 150 bytes in the manifest, and
/// thousands in the archive however well it compresses.
const ARCHIVE_TO_MANIFEST_RATIO: u64 = 16;
const FORMAT: &str = "kvs archive";
const VERSION: u32 = 2;
/// The version of an archive with keys of databases 1 to 15. Older releases refuse it, instead of misplacing those keys.
const VERSION_WITH_DATABASES: u32 = 3;
/// The version of the base of a continuous backup. It also has the rows that a restore must skip, such as those of unfinished builds.
const VERSION_OF_BASE: u32 = 4;

/// `manifest.json`, versions 2 to 4.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Manifest {
    format: String,
    version: u32,
    pub(super) groups: Vec<Group>,
}

/// Rows that can be verified independently: one bucket, or a whole embedded store.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Group {
    /// `None` for an embedded store, which has no buckets.
    pub(super) bucket: Option<u32>,
    pub(super) counts: Counts,
    pub(super) parts: Vec<Part>,
}

/// One file of rows in the zip archive.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Part {
    pub(super) name: String,
    pub(super) rows: u64,
    pub(super) bytes: u64,
    pub(super) blake3: String,
}

/// `manifest.json`, version 1.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ManifestV1 {
    format: String,
    version: u32,
    rows: u64,
    parts: Vec<Part>,
}

/// The two fields that every version has, which are read first.
#[derive(Deserialize)]
struct VersionHeader {
    format: String,
    version: u32,
}

/// Returns the maximum manifest size for an archive of this length.
pub(super) fn bytes_max(archive_bytes: u64) -> u64 {
    BYTES_MAX.max(archive_bytes / ARCHIVE_TO_MANIFEST_RATIO)
}

/// Returns the file name of the part with this number.
pub(super) fn part_name(number: usize) -> String {
    format!("rows/{number:08}")
}

impl Manifest {
    pub(super) fn new(groups: Vec<Group>, has_databases: bool) -> Self {
        let version = if has_databases { VERSION_WITH_DATABASES } else { VERSION };
        Self { format: FORMAT.to_owned(), version, groups }
    }

    /// Marks the archive as the base of a continuous backup.
    pub(super) fn into_base(self) -> Self {
        Self { version: VERSION_OF_BASE, ..self }
    }

    pub(super) fn is_base(&self) -> bool {
        self.version == VERSION_OF_BASE
    }

    /// Returns whether an archive of this kind has the stored replies even without [`HAS_REPLIES`]: a base, or an embedded store's.
    pub(super) fn implies_replies(&self) -> bool {
        self.is_base() || self.version > 1 && self.groups.iter().all(|it| it.bucket.is_none())
    }

    /// Parses a manifest of any known version. The error names an unknown version or format.
    pub(super) fn parse(json: &[u8]) -> Result<Self, String> {
        let wrong = |error: serde_json::Error| format!("its manifest can't be read: {error}");
        let VersionHeader { format, version } = serde_json::from_slice(json).map_err(wrong)?;
        if format != FORMAT {
            return Err(format!("its format is {format:?}, not {FORMAT:?}"));
        }
        let manifest = match version {
            1 => serde_json::from_slice::<ManifestV1>(json).map_err(wrong)?.into(),
            VERSION..=VERSION_OF_BASE => serde_json::from_slice::<Self>(json).map_err(wrong)?,
            _ => {
                return Err(format!(
                    "it has version {version}, but this release reads only up to version {VERSION_OF_BASE}: load it with a newer release"
                ));
            }
        };
        let mut names: Vec<&str> = manifest.parts().map(|part| part.name.as_str()).collect();
        names.sort_unstable();
        if names.into_iter().enumerate().any(|(number, name)| name != part_name(number)) {
            return Err(
                "its manifest lists unexpected file names: another program wrote it".to_owned()
            );
        }
        Ok(manifest)
    }

    /// Returns all parts, in load order.
    pub(super) fn parts(&self) -> impl Iterator<Item = &Part> {
        self.groups.iter().flat_map(|group| &group.parts)
    }

    /// Returns whether a group's `declared` counts match those `found`. Version 1 declares only the number of rows.
    pub(super) fn agrees(&self, declared: Counts, found: Counts) -> bool {
        declared == found || self.version == 1 && declared.rows == found.rows
    }
}

impl From<ManifestV1> for Manifest {
    fn from(ManifestV1 { format, version, rows, parts }: ManifestV1) -> Self {
        let counts = Counts { rows, ..Counts::default() };
        Self { format, version, groups: vec![Group { bucket: None, counts, parts }] }
    }
}

impl Group {
    /// Returns the group's name for error messages.
    pub(super) fn title(&self) -> String {
        self.bucket.map_or_else(|| "the store".to_owned(), |bucket| format!("bucket {bucket}"))
    }
}
