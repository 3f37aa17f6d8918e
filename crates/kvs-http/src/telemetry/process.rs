//! Metrics of the process and its host, read from `/proc`. They are absent on systems other than Linux.

/// Does nothing on this platform.
#[cfg(not(target_os = "linux"))]
pub(super) fn update() {}

/// Updates the process and host metrics, skipping any that cannot be read.
#[cfg(target_os = "linux")]
pub(super) fn update() {
    use std::path::Path;

    use kvs::env::open_files_max;
    use kvs_frontend::status::usage::open_files;
    use metrics::{counter, gauge};
    use procfs::process::Process;
    use procfs::{Current as _, CurrentSI as _, KernelStats, Meminfo, WithCurrentSystemInfo as _};

    use super::cgroup::{self, Cgroup};

    if let Ok(stat) = Process::myself().and_then(|process| process.stat()) {
        gauge!("kvs_process_resident_memory_bytes").set(stat.rss_bytes().get() as f64);
        gauge!("kvs_process_threads").set(stat.num_threads as f64);
        let ticks = stat.utime + stat.stime;
        counter!("kvs_process_cpu_seconds_total").absolute(ticks / procfs::ticks_per_second());
    }
    if let Some(files) = open_files() {
        gauge!("kvs_process_open_files").set(files as f64);
    }
    gauge!("kvs_process_open_files_limit").set(open_files_max() as f64);
    if let Ok(memory) = Meminfo::current() {
        gauge!("kvs_machine_memory_size_bytes").set(memory.mem_total as f64);
        let groups = cgroup::limited(Path::new("/"));
        let limit = groups.iter().map(|group| group.limit).fold(memory.mem_total, u64::min);
        gauge!("kvs_memory_limit_bytes").set(limit as f64);
        if let Some(available) = memory.mem_available {
            gauge!("kvs_machine_memory_available_bytes").set(available as f64);
            let available = groups.iter().map(Cgroup::available).fold(available, u64::min);
            gauge!("kvs_memory_available_bytes").set(available as f64);
        }
        gauge!("kvs_machine_swap_size_bytes").set(memory.swap_total as f64);
        let used = memory.swap_total.saturating_sub(memory.swap_free);
        gauge!("kvs_machine_swap_used_bytes").set(used as f64);
    }
    let processors = KernelStats::current().ok().map(|kernel| kernel.total);
    if let Some(wait) = processors.and_then(|total| total.iowait_duration()) {
        counter!("kvs_machine_io_wait_seconds_total").absolute(wait.as_secs());
    }
}
