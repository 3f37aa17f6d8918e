//! The objects that an idle cluster stores in its continuous backup.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use tokio::time::sleep;

use super::{Settings, rings};
use crate::Result;
use crate::report::Report;

/// Five rounds of shipping, and one audit.
const DURATION: Duration = Duration::from_secs(15);

pub(super) async fn measure(settings: &Settings, report: &mut Report) -> Result {
    let backup = tempfile::tempdir()?;
    let primary = rings::primary(settings, 3, backup.path()).await?;
    rings::write(&primary, "last").await?;
    rings::until_shipped(&primary).await?;

    let before = objects(backup.path())?;
    sleep(DURATION).await;
    let after = objects(backup.path())?;
    // Storing nothing counts only if the idle time can be restored.
    rings::until_shipped(&primary).await?;

    let added = after.keys().filter(|path| !before.contains_key(*path)).count();
    let overwritten =
        before.iter().filter(|(path, time)| after.get(*path).is_some_and(|it| it != *time)).count();
    for (verb, count) in [("added", added), ("overwritten", overwritten)] {
        let what = format!("objects {verb} in {} idle seconds", DURATION.as_secs());
        report.value(&what, "objects", count as f64);
    }
    Ok(())
}

/// Returns the modification time of each file below `directory`. Hidden files are drafts, and are left out.
fn objects(directory: &Path) -> Result<BTreeMap<PathBuf, SystemTime>> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if entry.file_name().as_encoded_bytes().starts_with(b".") {
            continue;
        }
        let metadata = entry.metadata()?;
        if metadata.is_dir() {
            found.extend(objects(&entry.path())?);
        } else {
            found.insert(entry.path(), metadata.modified()?);
        }
    }
    Ok(found)
}
