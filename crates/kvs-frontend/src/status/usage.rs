//! The resource usage of a node. That of its process is read from `/proc`, and unknown on systems other than Linux.

use kvs::cluster::Node;

/// Returns the size of the storage engine's tables and write buffers, if the engine reports it.
pub fn data_bytes(node: &Node) -> Option<u64> {
    let stats = node.store().engine_stats();
    Some(stats.tables_bytes? + stats.write_buffer_bytes.unwrap_or(0))
}

/// The memory and processor time that the process uses.
#[derive(Clone, Copy, Debug, Default)]
pub struct Usage {
    pub resident_bytes: u64,
    pub peak_resident_bytes: u64,
    /// The memory of the whole machine.
    pub machine_bytes: u64,
    pub user_seconds: f64,
    pub system_seconds: f64,
}

impl Usage {
    #[cfg(target_os = "linux")]
    pub fn now() -> Option<Self> {
        use procfs::Current as _;

        let process = procfs::process::Process::myself().ok()?;
        let (stat, status) = (process.stat().ok()?, process.status().ok()?);
        let seconds = |ticks: u64| ticks as f64 / procfs::ticks_per_second() as f64;
        Some(Self {
            resident_bytes: status.vmrss? << 10,
            peak_resident_bytes: status.vmhwm? << 10,
            machine_bytes: procfs::Meminfo::current().map_or(0, |memory| memory.mem_total),
            user_seconds: seconds(stat.utime),
            system_seconds: seconds(stat.stime),
        })
    }

    #[cfg(not(target_os = "linux"))]
    pub fn now() -> Option<Self> {
        None
    }
}

/// Returns the number of open file descriptors, if it is available.
#[cfg(target_os = "linux")]
pub fn open_files() -> Option<usize> {
    procfs::process::Process::myself().and_then(|process| process.fd_count()).ok()
}

#[cfg(not(target_os = "linux"))]
pub fn open_files() -> Option<usize> {
    None
}

/// Returns a readiness problem if the process has used 95% of its open-file limit.
pub fn open_files_warning() -> Option<String> {
    let (open, max) = (open_files()?, kvs::env::open_files_max());
    (open >= max - max / 20).then(|| {
        format!(
            "the process is using {open} of its {max} file descriptors; raise the open-file limit (ulimit -n, \
             LimitNOFILE) or close client connections"
        )
    })
}
