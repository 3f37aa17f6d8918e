//! Pins, which keep retention from deleting a scheduled backup.
//!
//! A pin is an empty file beside its archive: `.ARCHIVE.pin`, `.ARCHIVE.until-TIME.pin` or `.ARCHIVE.until-TIME.auto.pin`. Its name says
//! everything, so a listing that shows an archive also shows its pins, whichever account has created them.

use std::fmt;

use super::name::{BackupName, format_time, parse_time, timestamp};

const PREFIX: &str = ".";
const SUFFIX: &str = ".pin";
const AUTOMATIC: &str = ".auto";
const UNTIL: &str = ".until-";

/// A pin. It is displayed as its file name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pin {
    /// The file name of the archive.
    pub archive: String,
    /// When it expires, if ever. Only whole seconds are stored.
    pub until_ms: Option<u64>,
    /// Whether the cluster has created it.
    pub is_automatic: bool,
}

impl Pin {
    /// Parses a file name. A pin whose time is malformed never expires.
    pub fn parse(file: &str) -> Option<Self> {
        let rest = file.strip_prefix(PREFIX)?.strip_suffix(SUFFIX)?;
        let (rest, is_automatic) =
            rest.strip_suffix(AUTOMATIC).map_or((rest, false), |it| (it, true));
        let (archive, until) = rest.split_once(UNTIL).unwrap_or((rest, ""));
        BackupName::parse(archive)?;
        let until_ms = parse_time(until).and_then(|time| time.as_millisecond().try_into().ok());
        Some(Self { archive: archive.to_owned(), until_ms, is_automatic })
    }

    /// Returns whether the pin no longer protects its archive.
    pub fn has_expired(&self, now_ms: u64) -> bool {
        self.until_ms.is_some_and(|ms| ms <= now_ms)
    }
}

impl fmt::Display for Pin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{PREFIX}{}", self.archive)?;
        if let Some(ms) = self.until_ms {
            write!(f, "{UNTIL}{}", format_time(timestamp(ms)))?;
        }
        write!(f, "{}{SUFFIX}", if self.is_automatic { AUTOMATIC } else { "" })
    }
}

/// Creates and deletes pins.
#[cfg(feature = "s3")]
mod files {
    use std::fs::File;
    use std::io::{self, ErrorKind};
    use std::path::Path;

    use kvs_frontend::error::{Failure, Result};
    use kvs_macros::boxed;

    use super::{BackupName, Pin};
    use crate::location::{Bucket, Entry, Location, S3Options, local};

    impl Location {
        /// Pins the archive at this location until `until_ms`, or forever. The pin replaces the archive's earlier ones.
        #[boxed]
        pub async fn pin(&self, until_ms: Option<u64>, s3: &S3Options) -> Result<Pin> {
            let (dir, archive) = self.split_archive()?;
            let files = dir.list(s3).await?;
            if !files.iter().any(|file| file.name == archive) {
                return Err(Failure::not_found(format!("{self} does not exist")));
            }
            let mut earlier = pins_of(&archive, files);
            let pin = Pin { archive, until_ms, is_automatic: false };
            let name = pin.to_string();
            earlier.retain(|file| *file != name);
            dir.add_pin(&pin, s3).await?;
            dir.delete(earlier, s3).await?;
            Ok(pin)
        }

        /// Deletes all pins of the archive at this location. The next run of retention may delete the archive.
        #[boxed]
        pub async fn unpin(&self, s3: &S3Options) -> Result {
            let (dir, archive) = self.split_archive()?;
            let pins = pins_of(&archive, dir.list(s3).await?);
            if pins.is_empty() {
                return Err(Failure::not_found(format!("{self} is not pinned")));
            }
            dir.delete(pins, s3).await
        }

        /// Durably adds a pin to this directory, unless it exists.
        #[boxed]
        pub async fn add_pin(&self, pin: &Pin, s3: &S3Options) -> Result {
            let file = self.join(&pin.to_string());
            let created = match &file {
                Self::Path(path) => {
                    let path = path.clone();
                    local::detached(move || create_empty(&path)).await
                }
                Self::Stdio => Err(ErrorKind::NotADirectory.into()),
                Self::S3 { bucket, key } => {
                    Bucket::open(bucket, s3)?.create(key, Vec::new()).await.map(drop)
                }
            };
            created.map_err(file.failed("write"))
        }

        /// Returns the directory and the name of a scheduled backup.
        fn split_archive(&self) -> Result<(Self, String)> {
            let (dir, name) = match self {
                Self::Path(path) => {
                    let name = path.file_name().and_then(|it| it.to_str()).unwrap_or_default();
                    (Self::Path(parent(path).to_owned()), name)
                }
                Self::Stdio => (Self::Stdio, ""),
                Self::S3 { bucket, key } => {
                    let (prefix, name) = key.rsplit_once('/').unwrap_or(("", key.as_str()));
                    (Self::S3 { bucket: bucket.clone(), key: prefix.to_owned() }, name)
                }
            };
            if BackupName::parse(name).is_none() {
                return Err(Failure::Usage(format!(
                    "{self} is not a scheduled backup, and retention deletes no other file; `kvs dump list` shows the archives"
                )));
            }
            Ok((dir, name.to_owned()))
        }
    }

    /// Returns the file names of the pins of `archive`.
    fn pins_of(archive: &str, files: Vec<Entry>) -> Vec<String> {
        let names = files.into_iter().map(|file| file.name);
        names.filter(|name| Pin::parse(name).is_some_and(|pin| pin.archive == archive)).collect()
    }

    fn parent(path: &Path) -> &Path {
        path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."))
    }

    fn create_empty(path: &Path) -> io::Result<()> {
        match kvs::env::private::options(path).write(true).create_new(true).open(path) {
            Err(error) if error.kind() != ErrorKind::AlreadyExists => Err(error),
            _ => File::open(parent(path))?.sync_all(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ARCHIVE: &str = "kvs-abababababab-19700102T000101Z.zip";

    fn pin(until_ms: Option<u64>, is_automatic: bool) -> Pin {
        Pin { archive: ARCHIVE.to_owned(), until_ms, is_automatic }
    }

    #[test]
    fn the_names_are_stable_and_reversible() {
        for (pin, suffix) in [
            (pin(None, false), ".pin"),
            (pin(Some(61_000), false), ".until-19700101T000101Z.pin"),
            (pin(Some(61_000), true), ".until-19700101T000101Z.auto.pin"),
        ] {
            assert_eq!(pin.to_string(), format!(".{ARCHIVE}{suffix}"));
            assert_eq!(Pin::parse(&pin.to_string()), Some(pin));
        }
        assert_eq!(Pin::parse(&format!(".{ARCHIVE}.until-monday.pin")), Some(pin(None, false)));
        assert_eq!([ARCHIVE, ".monday.zip.pin"].map(Pin::parse), [None, None]);
    }

    #[cfg(feature = "s3")]
    #[tokio::test]
    async fn a_pin_replaces_earlier_ones_and_needs_its_archive() {
        use kvs_frontend::error::Failure;

        use crate::location::{Location, S3Options};

        let (temporary, s3) = (tempfile::tempdir().unwrap(), &S3Options::default());
        let dir = Location::Path(temporary.path().to_owned());
        let archive = dir.join(ARCHIVE);
        assert!(matches!(archive.pin(None, s3).await, Err(Failure::NotFound(_))));
        assert!(matches!(dir.join("monday.zip").pin(None, s3).await, Err(Failure::Usage(_))));

        std::fs::write(temporary.path().join(ARCHIVE), "").unwrap();
        dir.add_pin(&pin(Some(1_000), true), s3).await.unwrap();
        for until_ms in [None, None, Some(2_000)] {
            archive.pin(until_ms, s3).await.unwrap();
            let files = dir.list(s3).await.unwrap();
            let pins = Vec::from_iter(files.iter().filter_map(|file| Pin::parse(&file.name)));
            assert_eq!(pins, [pin(until_ms, false)]);
        }
        archive.unpin(s3).await.unwrap();
        assert!(matches!(archive.unpin(s3).await, Err(Failure::NotFound(_))));
        assert_eq!(dir.list(s3).await.unwrap().len(), 1);
    }
}
