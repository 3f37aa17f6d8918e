//! Verifies an archive, and reports what it holds.

use std::collections::BTreeMap;
use std::path::Path;

use kvs_core::entity::header;
use kvs_core::format::envelope::Envelope;
use kvs_core::format::stored_key;
use kvs_core::{Database, RowKind, StoredRow};
use serde::Serialize;

use super::read::{ArchiveReader, Visitor};
use super::users;
use crate::error::Result;

/// The contents of an archive; see [`verify`]. The counts include data that has expired since the backup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Summary {
    /// When the backup began, in milliseconds since 1970 UTC. Archives of older releases don't record it.
    pub taken_ms: Option<u64>,
    /// In an archive that was replayed from a continuous backup, the time of its records, which may be earlier.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub records_ms: Option<u64>,
    /// The number of rows of all kinds.
    pub rows: u64,
    /// The number of entities, by database and type.
    pub entities: BTreeMap<Database, BTreeMap<String, u64>>,
    /// The number of records.
    pub records: u64,
    /// The total size of the contents of files and search indexes.
    pub file_bytes: u64,
    /// Whether the archive holds a cluster's users.
    pub has_users: bool,
}

/// Reads the whole archive `path`, checks every checksum and count, and returns what it holds. Needs no store.
///
/// ```
/// # use kvs::{Database, Kvs};
/// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
/// # let temp = tempfile::tempdir().unwrap();
/// # let path = temp.path().join("backup.zip");
/// let kvs = Kvs::memory();
/// kvs.feed::<String>("goals").add(&"12' Saka".to_owned()).await?;
/// kvs.save(&path, |_| {}).await?;
///
/// let summary = kvs::archive::verify(&path).await?;
/// assert_eq!(summary.entities[&Database::ZERO]["feed"], 1);
/// # Ok::<(), kvs::Error>(()) }).unwrap();
/// ```
///
/// # Errors
/// Fails with an [`ArchiveError`](super::ArchiveError) if the archive can't be read, or is damaged.
pub async fn verify(path: impl AsRef<Path>) -> Result<Summary> {
    let (archive, summary) = ArchiveReader::open(path.as_ref(), Summary::default()).await?;
    Ok(Summary { taken_ms: archive.taken_ms, records_ms: archive.records_ms, ..summary })
}

impl Visitor for Summary {
    fn visit(&mut self, row: &StoredRow) -> kvs_core::Result<()> {
        let (kind, key) = stored_key::decode(&row.key)?;
        let value = Envelope::decode(&row.value)?.payload;
        self.rows += 1;
        match kind {
            RowKind::Plain if !crate::internal::is_script(&key) => self.records += 1,
            RowKind::Chunk => self.file_bytes += value.len() as u64,
            RowKind::Entity if key.clustering().is_empty() => {
                let (database, name) = Database::split(key.partition());
                self.has_users |= users::in_header(key.partition(), value).is_some();
                if !name.is_empty() {
                    let types = self.entities.entry(database).or_default();
                    *types.entry(header::kind(value)?).or_default() += 1;
                }
            }
            _ => {}
        }
        Ok(())
    }
}
