//! The file names of scheduled backups, such as `kvs-1a2b3c4d5e6f-20261226T150000Z.zip`. An encrypted one ends in `.zip.age`.

use std::fmt;

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;

/// The number of hex digits of a cluster's id in a name.
const ID_DIGITS: usize = 12;
const TIME_FORMAT: &str = "%Y%m%dT%H%M%SZ";
/// What the name of an encrypted archive ends in.
pub const ENCRYPTED_SUFFIX: &str = ".age";

/// The name of a scheduled backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupName {
    /// The cluster's name, with `_` in place of characters that are unsafe in file names.
    pub cluster: String,
    /// The start of the cluster's id. A cluster that is bootstrapped again keeps its name, but gets a new id.
    pub cluster_id: String,
    /// When the backup started, to the second.
    pub time: Timestamp,
    /// Whether the name has the suffix of an encrypted archive.
    pub is_encrypted: bool,
}

impl BackupName {
    /// Names the backup that a cluster starts at `now_ms`. `id` is the cluster's UUID.
    pub fn new(cluster: &str, id: impl fmt::Display, now_ms: u64) -> Self {
        let safe = |c: char| if c.is_ascii_alphanumeric() || c == '-' { c } else { '_' };
        Self {
            cluster: cluster.chars().map(safe).collect(),
            cluster_id: id.to_string().chars().filter(|c| *c != '-').take(ID_DIGITS).collect(),
            time: timestamp(now_ms),
            is_encrypted: false,
        }
    }

    /// Parses a file name. Returns `None` unless a schedule could have written exactly this name.
    pub fn parse(file: &str) -> Option<Self> {
        let plain = file.strip_suffix(ENCRYPTED_SUFFIX);
        let (rest, time) = plain.unwrap_or(file).strip_suffix(".zip")?.rsplit_once('-')?;
        let (cluster, id) = rest.rsplit_once('-')?;
        let time = parse_time(time)?;
        let name = Self {
            cluster: cluster.to_owned(),
            cluster_id: id.to_owned(),
            time,
            is_encrypted: plain.is_some(),
        };
        let is_id = id.len() == ID_DIGITS && id.bytes().all(|digit| digit.is_ascii_hexdigit());
        (is_id && name.to_string() == file).then_some(name)
    }
}

impl fmt::Display for BackupName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = format_time(self.time);
        let suffix = if self.is_encrypted { ENCRYPTED_SUFFIX } else { "" };
        write!(f, "{}-{}-{time}.zip{suffix}", self.cluster, self.cluster_id)
    }
}

/// Formats a time for a file name, as in `20261226T150000Z`.
pub(super) fn format_time(time: Timestamp) -> impl fmt::Display {
    time.strftime(TIME_FORMAT)
}

/// Parses the output of [`format_time`].
pub(super) fn parse_time(text: &str) -> Option<Timestamp> {
    TimeZone::UTC.to_timestamp(DateTime::strptime(TIME_FORMAT, text).ok()?).ok()
}

/// Converts a Unix time in milliseconds, rounding down to the second.
pub fn timestamp(ms: u64) -> Timestamp {
    Timestamp::from_second((ms / 1_000).cast_signed()).unwrap_or(Timestamp::MAX)
}

#[cfg(test)]
mod tests {
    use kvs::cluster::ClusterId;

    use super::*;

    #[test]
    fn names_are_pinned_and_reversible() {
        let name = BackupName::new("eu-1/ä", ClusterId::from_bytes([0xAB; 16]), 86_461_999);
        let file = "eu-1__-abababababab-19700102T000101Z.zip";
        assert_eq!(name.to_string(), file);
        assert_eq!(BackupName::parse(file), Some(name.clone()));
        let encrypted = BackupName { is_encrypted: true, ..name };
        assert_eq!(encrypted.to_string(), format!("{file}.age"));
        assert_eq!(BackupName::parse(&encrypted.to_string()), Some(encrypted));
        for other in [
            "monday.zip",
            "kvs-abab-19700102T000101Z.zip",
            "kvs-abababababab-19701302T000101Z.zip",
            "kvs-abababababab-19700102T000101Z.zip.keep",
            "kvs-abababababab-19700102T000101Z.age",
            "kvs-abababababab-19700102T000101Z-copy.zip",
        ] {
            assert_eq!(BackupName::parse(other), None, "{other}");
        }
    }
}
