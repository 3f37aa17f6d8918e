//! Selects the scheduled backups to delete after a good one.
//!
//! Only older backups of the same cluster are candidates, so this is safe even if another node has claimed the next
//! backup.

use kvs_transfer::location::name::BackupName;

/// Returns the `files` to delete so that `keep` backups remain, counting `new`. The newest `keep` of the continuous backup's `bases`
/// remain too, however many other archives have followed them. So does the first base of each of the last `keep` intervals of
/// `every_ms`, or the extra bases after a few gaps would displace the whole history.
///
/// Only older backups of the same cluster, by name and id, are candidates. So a cluster that starts empty after a
/// disaster never deletes its predecessor's backups. Unfinished copies that a crash left behind are always deleted.
pub(super) fn obsolete(
    files: impl IntoIterator<Item = String>,
    bases: &[String],
    new: &BackupName,
    (keep, every_ms): (u32, u64),
) -> Vec<String> {
    let is_earlier = |file: &str| {
        BackupName::parse(file).is_some_and(|old| {
            old.cluster == new.cluster && old.cluster_id == new.cluster_id && old.time < new.time
        })
    };
    let (mut complete, unfinished): (Vec<_>, Vec<_>) = files
        .into_iter()
        .filter(|file| is_earlier(file.strip_suffix(".partial").unwrap_or(file)))
        .partition(|file| file.ends_with(".zip"));
    // These names differ only in their times, which sort like strings.
    complete.sort_unstable();
    complete.push(new.to_string());
    let bases = Vec::from_iter(complete.iter().filter(|file| bases.contains(file)).cloned());
    let interval = |file: &str| {
        BackupName::parse(file).map(|it| it.time.as_millisecond().unsigned_abs() / every_ms)
    };
    let firsts =
        bases.chunk_by(|one, next| interval(one) == interval(next)).filter_map(<[_]>::first);
    let kept_bases = Vec::from_iter(
        firsts.rev().take(keep as usize).chain(bases.iter().rev().take(keep as usize)),
    );
    complete.truncate(complete.len().saturating_sub(keep as usize));
    complete.retain(|file| !kept_bases.contains(&file));
    [complete, unfinished].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY_MS: u64 = 86_400_000;

    fn own(day: u8) -> String {
        format!("kvs-aaaaaaaaaaaa-202601{day:02}T000000Z.zip")
    }

    #[test]
    fn the_bases_after_gaps_do_not_displace_earlier_days() {
        let extra = |hour: u8| own(3).replace("T00", &format!("T{hour:02}"));
        let bases = [own(1), own(2), own(3), extra(1), extra(2), extra(3)];
        let new = BackupName::parse(&extra(3)).unwrap();
        assert_eq!(obsolete(bases.clone(), &bases, &new, (2, DAY_MS)), [own(1), extra(1)]);
    }

    #[test]
    fn other_archives_do_not_displace_bases() {
        let new = BackupName::parse(&own(6)).unwrap();
        for (bases, days) in
            [([1, 2, 3], &[1, 4][..]), ([1, 2, 6], &[1, 3, 4]), ([4, 5, 6], &[1, 2, 3, 4])]
        {
            let expected: Vec<_> = days.iter().copied().map(own).collect();
            assert_eq!(obsolete((1..=6).map(own), &bases.map(own), &new, (2, DAY_MS)), expected);
        }
    }

    #[test]
    fn only_older_backups_of_the_same_cluster_are_deleted() {
        let others = [
            "kvs-bbbbbbbbbbbb-20250101T000000Z.zip",
            "eu-kvs-aaaaaaaaaaaa-20250101T000000Z.zip",
            "kvs-aaaaaaaaaaaa-20250101T000000Z.zip.keep",
            "manual.zip",
        ];
        let partial = own(4) + ".partial";
        let mut files = [3, 1, 5, 2, 6].map(own).to_vec();
        files.extend(others.map(str::to_owned));
        files.extend([partial.clone(), own(7) + ".partial"]);
        let new = BackupName::parse(&own(5)).unwrap();
        for (keep, days) in [(1, &[1, 2, 3][..]), (3, &[1]), (4, &[]), (100, &[])] {
            let expected: Vec<_> = days.iter().copied().map(own).chain([partial.clone()]).collect();
            assert_eq!(obsolete(files.clone(), &[], &new, (keep, DAY_MS)), expected, "{keep}");
        }
    }
}
