//! The memory limits of the control groups that contain this process, such as that of its container.

use std::fs;
use std::path::{Path, PathBuf};

/// No limit is `max` in version 2, and a number beyond this in version 1.
const LIMIT_BYTES_MAX: u64 = 1 << 50;

/// The names that one version of cgroups uses.
#[cfg_attr(not(target_os = "linux"), allow(dead_code, reason = "only Linux has these metrics"))]
struct Version {
    mount: &'static str,
    limits: &'static [&'static str],
    usage: &'static str,
    /// The fields of `memory.stat` that count as usage, although the kernel reclaims them on demand.
    reclaimable: &'static [&'static str],
}

const V1: Version = Version {
    mount: "sys/fs/cgroup/memory",
    limits: &["memory.limit_in_bytes"],
    usage: "memory.usage_in_bytes",
    reclaimable: &["total_active_file", "total_inactive_file"],
};
const V2: Version = Version {
    mount: "sys/fs/cgroup",
    limits: &["memory.max", "memory.high"],
    usage: "memory.current",
    reclaimable: &["active_file", "inactive_file", "slab_reclaimable"],
};

/// A group with a memory limit.
#[cfg_attr(not(target_os = "linux"), allow(dead_code, reason = "only Linux has these metrics"))]
pub struct Cgroup {
    /// In bytes.
    pub limit: u64,
    directory: PathBuf,
    version: &'static Version,
}

impl Cgroup {
    /// Returns the bytes that the group's processes can still allocate. The page cache fills any group whose processes
    /// use files, so it counts as available, as it does in the machine's `MemAvailable`.
    #[cfg(any(target_os = "linux", test))]
    pub(super) fn available(&self) -> u64 {
        let stat = fs::read_to_string(self.directory.join("memory.stat")).unwrap_or_default();
        let fields = stat.lines().filter_map(|line| line.split_once(' '));
        let reclaimable = fields.filter(|(name, _)| self.version.reclaimable.contains(name));
        let reclaimable = reclaimable.filter_map(|(_, bytes)| bytes.parse().ok());
        let usage = read_number(&self.directory.join(self.version.usage)).unwrap_or(0);
        self.limit.saturating_sub(reclaimable.fold(usage, u64::saturating_sub))
    }
}

/// Returns those of this process's groups and their ancestors that have a limit, from `proc` and `sys` under `root`.
pub fn limited(root: &Path) -> Vec<Cgroup> {
    let lines = fs::read_to_string(root.join("proc/self/cgroup")).unwrap_or_default();
    let groups = lines.lines().filter_map(parse_line).flat_map(|(version, path)| {
        // A container may have its own group mounted as the root, so directories may be missing.
        path.ancestors().filter_map(move |path| {
            let directory = root.join(version.mount).join(path);
            let limits = version.limits.iter().filter_map(|it| read_number(&directory.join(it)));
            let limit = limits.min().filter(|limit| *limit <= LIMIT_BYTES_MAX)?;
            Some(Cgroup { limit, directory, version })
        })
    });
    groups.collect()
}

/// Parses a line of `/proc/self/cgroup`. Returns `None` for a hierarchy that doesn't control memory.
fn parse_line(line: &str) -> Option<(&'static Version, &Path)> {
    let (controllers, group) = line.split_once(':')?.1.split_once(':')?;
    let version = match controllers {
        "" => &V2,
        _ if controllers.split(',').any(|it| it == "memory") => &V1,
        _ => return None,
    };
    Some((version, Path::new(group.trim_start_matches('/'))))
}

fn read_number(file: &Path) -> Option<u64> {
    fs::read_to_string(file).ok()?.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the limit and the available memory of each group.
    fn groups(lines: &str, files: &[(&str, &str)]) -> Vec<(u64, u64)> {
        let root = tempfile::tempdir().unwrap();
        let write = |path: &str, content: &str| {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, format!("{content}\n")).unwrap();
        };
        write("proc/self/cgroup", lines);
        files.iter().for_each(|(path, text)| write(&format!("sys/fs/cgroup/{path}"), text));
        limited(root.path()).iter().map(|group| (group.limit, group.available())).collect()
    }

    #[test]
    fn the_page_cache_counts_as_available() {
        let v2 = [
            ("memory.max", "max"),
            ("pod/memory.max", "2000"),
            ("pod/memory.current", "2100"),
            ("pod/kvs/memory.max", "1000"),
            ("pod/kvs/memory.current", "990"),
            ("pod/kvs/memory.stat", "anon 600\nshmem 90\ninactive_file 200\nactive_file 100"),
        ];
        assert_eq!(groups("0::/pod/kvs", &v2), [(1_000, 310), (2_000, 0)]);
        let v1 = [
            ("memory/memory.limit_in_bytes", "1000"),
            ("memory/memory.usage_in_bytes", "990"),
            ("memory/memory.stat", "active_file 7\ntotal_active_file 20\ntotal_rss 970"),
        ];
        assert_eq!(groups("5:cpu:/\n4:memory:/docker/c0\n0::/", &v1), [(1_000, 30)]);
    }
}
