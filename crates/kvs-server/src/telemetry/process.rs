//! The process and its machine, as Linux tells in `/proc`. Elsewhere these metrics are missing.

/// Notes how things are now. What can't be read is left out.
#[cfg(not(target_os = "linux"))]
pub(super) fn look() {}

/// Notes how things are now. What can't be read is left out.
#[cfg(target_os = "linux")]
pub(super) fn look() {
    use kvs::env::open_files_max;
    use metrics::{counter, gauge};
    use procfs::process::Process;
    use procfs::{Current as _, CurrentSI as _, KernelStats, Meminfo, WithCurrentSystemInfo as _};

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
        if let Some(available) = memory.mem_available {
            gauge!("kvs_machine_memory_available_bytes").set(available as f64);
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

/// How many files and sockets this process has open, as far as that can be found out.
#[cfg(target_os = "linux")]
fn open_files() -> Option<usize> {
    procfs::process::Process::myself().and_then(|process| process.fd_count()).ok()
}

#[cfg(not(target_os = "linux"))]
fn open_files() -> Option<usize> {
    None
}

/// What to do if this process can hardly open another file.
pub(crate) fn few_files_left() -> Option<String> {
    let (open, most) = (open_files()?, kvs::env::open_files_max());
    (open >= most - most / 20).then(|| {
        format!(
            "this process has {open} of the {most} files and sockets open that it may have; raise the limit \
             (ulimit -n, LimitNOFILE), or have clients close connections"
        )
    })
}
