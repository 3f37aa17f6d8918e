//! Warns if the newest archive in a directory is probably not the one to restore.

use super::Entry;
use super::name::BackupName;

/// Returns a warning if another cluster has an earlier archive of over twice the size of the newest one. That happens when an empty
/// cluster replaces a lost one.
pub fn newest_archive_warning(files: &[Entry]) -> Option<String> {
    let archives = files.iter().filter_map(|file| Some((BackupName::parse(&file.name)?, file)));
    let (newest_name, newest) = archives.clone().max_by_key(|(name, _)| name.time)?;
    let larger = archives.filter(|(name, file)| {
        name.cluster_id != newest_name.cluster_id && file.size > newest.size.saturating_mul(2)
    });
    let (larger_name, larger) = larger.max_by_key(|(name, _)| name.time)?;
    Some(format!(
        "the newest archive is from cluster {}, and much smaller than one from cluster {}; if that cluster has lost its data, restore {}",
        newest_name.cluster_id, larger_name.cluster_id, larger.name
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry((cluster, day, size): (&str, u8, u64)) -> Entry {
        let name = format!("kvs-{}-202601{day:02}T000000Z.zip", cluster.repeat(12));
        Entry { name, size, modified_ms: 0 }
    }

    #[test]
    fn the_last_large_archive_of_another_cluster_is_named() {
        let warning = |newest| {
            newest_archive_warning(&[("a", 2, 900), newest, ("a", 1, 999), ("b", 3, 1)].map(entry))
        };
        assert!(warning(("c", 4, 1)).unwrap().ends_with(&entry(("a", 2, 0)).name));
        assert_eq!([("b", 4, 800), ("a", 4, 1)].map(warning), [None, None]);
        assert_eq!(newest_archive_warning(&[]), None);
    }
}
