//! `--memory`: its syntax, and its default, which follows the memory that the process may use.

use std::fs;
use std::path::Path;
use std::str::FromStr;

use kvs::memory::MemoryBudget;
use kvs_http::telemetry::cgroup;
use serde::Serialize;

use crate::binary::Binary;

const TARGET: &str = "kvs::serve::memory";

/// The default on a system whose memory is unknown.
const FALLBACK_BYTES: u64 = 2 << 30;

/// A memory budget, written as a number of bytes with an optional unit. All units are powers of 1024.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(into = "u64")]
pub(crate) struct Memory(MemoryBudget);

impl FromStr for Memory {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let bytes = parse_size(text)
            .ok_or_else(|| format!("{text:?} is not a size; write it as in 512MiB or 2G"))?;
        MemoryBudget::new(bytes).map(Self).map_err(|error| error.to_string())
    }
}

impl From<Memory> for u64 {
    fn from(memory: Memory) -> Self {
        memory.0.bytes()
    }
}

fn parse_size(text: &str) -> Option<u64> {
    let text = text.trim().to_ascii_lowercase();
    let digits = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    let (number, unit) = text.split_at(digits);
    let power = match unit.trim_start() {
        "" | "b" => 0,
        "k" | "kb" | "ki" | "kib" => 1,
        "m" | "mb" | "mi" | "mib" => 2,
        "g" | "gb" | "gi" | "gib" => 3,
        "t" | "tb" | "ti" | "tib" => 4,
        _ => return None,
    };
    let bytes = number.parse::<f64>().ok()? * 1024_f64.powi(power);
    // Up to 1 PiB, which a float represents exactly.
    (bytes <= 1024_f64.powi(5)).then_some(bytes as u64)
}

/// The budget of the process, and where it came from.
pub(super) struct Installed {
    budget: MemoryBudget,
    source: &'static str,
    limits: Limits,
}

/// Installs the budget of the process. Without a `setting`, it follows the system's limits.
pub(super) fn install(setting: Option<Memory>) -> Installed {
    let limits = Limits::read(Path::new("/"));
    let (budget, source) = setting.map_or_else(|| limits.default_budget(), |it| (it.0, "--memory"));
    budget.install();
    (Binary::current().fit_allocator)(budget);
    Installed { budget, source, limits }
}

impl Installed {
    pub(super) fn log(&self) {
        let bytes = self.budget.bytes();
        tracing::info!(target: TARGET, bytes, source = self.source, "the memory budget is {} MiB", bytes >> 20);
        let available = self.limits.cgroup.into_iter().chain(self.limits.machine).min();
        if let Some(available) = available.filter(|available| *available < bytes) {
            tracing::warn!(target: TARGET,
                available,
                "the memory budget exceeds the memory that this process may use; it may be killed under load"
            );
        }
    }
}

/// The limits on the memory of this process, in bytes.
#[derive(Debug, PartialEq, Eq)]
struct Limits {
    /// The smallest limit of its cgroup and that group's ancestors.
    cgroup: Option<u64>,
    machine: Option<u64>,
}

impl Limits {
    /// Reads `proc` and `sys` under `root`.
    fn read(root: &Path) -> Self {
        let meminfo = fs::read_to_string(root.join("proc/meminfo")).unwrap_or_default();
        let total = meminfo.lines().find_map(|line| line.strip_prefix("MemTotal:"));
        Self {
            cgroup: cgroup::limited(root).iter().map(|group| group.limit).min(),
            machine: total.and_then(parse_size),
        }
    }

    /// Returns the default budget and its source. The rest is left to the page cache, and to other processes on the machine.
    fn default_budget(&self) -> (MemoryBudget, &'static str) {
        let cgroup = self.cgroup.map(|bytes| (bytes / 4 * 3, "3/4 of the cgroup limit"));
        let machine = self.machine.map(|bytes| (bytes / 2, "half of the machine's memory"));
        let smallest = cgroup.into_iter().chain(machine).min();
        let (bytes, source) = smallest.unwrap_or((FALLBACK_BYTES, "the default"));
        MemoryBudget::new(bytes).map_or((MemoryBudget::MIN, "the minimum"), |it| (it, source))
    }
}

#[cfg(test)]
mod tests {
    use kvs::memory::Pool;

    use super::*;

    #[test]
    fn sizes_have_binary_units() {
        for text in ["512MiB", "512m", " 512 MB ", "512Mi", "0.5G", "536870912", "524288k"] {
            assert_eq!(text.parse::<Memory>().map(u64::from), Ok(512 << 20), "{text}");
        }
        for text in ["", "MiB", "-1G", "1.2.3G", "2 cores", "50%", "1e9", "99999999999T"] {
            assert!(text.parse::<Memory>().unwrap_err().contains("as in 512MiB"), "{text}");
        }
        for text in ["0", "512", "191MiB"] {
            assert!(text.parse::<Memory>().unwrap_err().ends_with("the minimum is 192MiB"));
        }
    }

    #[test]
    fn the_default_follows_the_smallest_limit() {
        let default_mib = |groups: &str, files: &[(&str, &str)]| {
            let root = tempfile::tempdir().unwrap();
            let write = |path: &str, content: &str| {
                let path = root.path().join(path);
                fs::create_dir_all(path.parent().unwrap()).unwrap();
                fs::write(path, format!("{content}\n")).unwrap();
            };
            write("proc/meminfo", "MemTotal:        8388608 kB\nMemFree: 1 kB");
            write("proc/self/cgroup", groups);
            files.iter().for_each(|(path, limit)| write(&format!("sys/fs/cgroup/{path}"), limit));
            Limits::read(root.path()).default_budget().0.bytes() >> 20
        };
        let (gib, v1) = ("1073741824", "5:cpu:/\n4:memory:/docker/c0\n0::/");
        assert_eq!(default_mib("0::/a", &[("a/memory.max", "max")]), 4096);
        assert_eq!(default_mib("0::/", &[("memory.max", gib)]), 768);
        assert_eq!(
            default_mib("0::/a/b", &[("a/memory.max", gib), ("a/b/memory.max", "2147483648")]),
            768
        );
        assert_eq!(default_mib("0::/a", &[("a/memory.high", gib)]), 768);
        assert_eq!(default_mib("0::/", &[("memory.max", "1048576")]), 192);
        assert_eq!(default_mib(v1, &[("memory/memory.limit_in_bytes", gib)]), 768);
        assert_eq!(default_mib(v1, &[("memory/docker/c0/memory.limit_in_bytes", gib)]), 768);
        assert_eq!(
            default_mib(v1, &[("memory/memory.limit_in_bytes", "9223372036854771712")]),
            4096
        );
    }

    #[test]
    fn the_manual_lists_every_pool() {
        let manual = include_str!("../../../../docs/operating/memory.md");
        for pool in Pool::ALL {
            let mib = |budget: u64| MemoryBudget::new(budget << 20).unwrap().size_of(*pool) >> 20;
            let sizes = [256, 1024, 4096, 16_384].map(|budget| mib(budget).to_string());
            let row = format!("| {} | {} |", pool.description(), sizes.join(" | "));
            assert!(manual.contains(&row), "docs/operating/memory.md lacks {row}");
        }
    }
}
