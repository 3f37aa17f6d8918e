//! Server child processes.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use crate::Result;
use crate::measure::now;

/// A child process, killed on drop.
pub(super) struct Server(Child);

/// Maximum time for a server to start listening.
const START_MAX: Duration = Duration::from_secs(60);
/// Linux reports CPU time in hundredths of a second, regardless of the kernel's tick rate.
const TICKS_PER_SECOND: f64 = 100.0;
/// The fields of a `stat` file in `/proc` with the user time of a process, and of its children. The system time follows each.
const OWN_TIME_FIELD: usize = 14;
const CHILDREN_TIME_FIELD: usize = 16;

impl Server {
    /// Starts `command` and waits until `address` accepts connections.
    pub(super) async fn start(command: &mut Command, address: SocketAddr) -> Result<Self> {
        let name = command.get_program().to_string_lossy().into_owned();
        let child = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        let mut server = Self(child.spawn().map_err(|error| format!("{name}: {error}"))?);
        let until = now() + START_MAX;
        while TcpStream::connect(address).is_err() {
            if let Some(status) = server.0.try_wait()? {
                return Err(format!("{name} exited with {status} during startup").into());
            }
            if now() > until {
                return Err(format!("{name} is not listening on {address}").into());
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        Ok(server)
    }

    pub(super) fn id(&self) -> u32 {
        self.0.id()
    }

    /// Sends SIGKILL, and doesn't wait for the exit.
    pub(super) fn kill(&mut self) -> Result {
        Ok(self.0.kill()?)
    }

    /// Returns the process's resident set size.
    pub(super) fn resident_kib(&self) -> Result<u64> {
        self.status_kib("VmRSS:")
    }

    /// Returns the largest resident set size that the process has had.
    pub(super) fn peak_resident_kib(&self) -> Result<u64> {
        self.status_kib("VmHWM:")
    }

    fn status_kib(&self, field: &str) -> Result<u64> {
        let status = fs::read_to_string(format!("/proc/{}/status", self.id()))?;
        number_in(&status, field)
    }

    /// Returns the CPU time that the process has used.
    pub(super) fn cpu_seconds(&self) -> Result<f64> {
        cpu_seconds_in(self.id(), OWN_TIME_FIELD)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Returns the CPU time of all child processes that have exited and been waited for.
pub(super) fn children_cpu_seconds() -> Result<f64> {
    cpu_seconds_in(std::process::id(), CHILDREN_TIME_FIELD)
}

fn cpu_seconds_in(process: u32, field: usize) -> Result<f64> {
    let stat = fs::read_to_string(format!("/proc/{process}/stat"))?;
    let (_, fields) = stat.rsplit_once(") ").ok_or("no fields in stat")?;
    // `fields` starts at field 3.
    let times = fields.split(' ').skip(field - 3).take(2).map(str::parse::<u64>);
    Ok(times.sum::<std::result::Result<u64, _>>()? as f64 / TICKS_PER_SECOND)
}

/// Returns the number in a field of a `status` file in `/proc`.
fn number_in(status: &str, field: &str) -> Result<u64> {
    let line = status.lines().find_map(|line| line.strip_prefix(field));
    Ok(line.and_then(|line| line.split_whitespace().next()).ok_or("no such field")?.parse()?)
}

/// The voluntary and involuntary context switches of some servers, by thread id.
///
/// Linux counts them per thread, so a plain sum would shrink whenever an idle thread exits.
pub(super) struct ContextSwitches(BTreeMap<OsString, u64>);

impl ContextSwitches {
    pub(super) fn of(servers: &[&Server]) -> Result<Self> {
        let mut counts = BTreeMap::new();
        for server in servers {
            for thread in fs::read_dir(format!("/proc/{}/task", server.id()))? {
                let thread = thread?;
                // The thread may have exited since it was listed.
                let Ok(status) = fs::read_to_string(thread.path().join("status")) else { continue };
                let voluntary = number_in(&status, "voluntary_ctxt_switches:")?;
                let involuntary = number_in(&status, "nonvoluntary_ctxt_switches:")?;
                counts.insert(thread.file_name(), voluntary + involuntary);
            }
        }
        Ok(Self(counts))
    }

    /// Returns the switches since `earlier`, without those of threads that have exited.
    pub(super) fn since(&self, earlier: &Self) -> u64 {
        let before = |thread: &OsString| earlier.0.get(thread).copied().unwrap_or(0);
        self.0.iter().map(|(thread, count)| count.saturating_sub(before(thread))).sum()
    }
}

/// Limits a node to a third of the cores (at least one thread) through the environment `variable`, unless that is
/// already set. Every system gets the same limit.
pub(super) fn share_cores(command: &mut Command, variable: &str) {
    if std::env::var_os(variable).is_none() {
        command.env(variable, (cores() / 3).max(1).to_string());
    }
}

pub(super) fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// Runs `command` until it exits, and returns its standard output.
pub(super) fn output(command: &mut Command) -> Result<String> {
    let name = command.get_program().to_string_lossy().into_owned();
    let output = command.stderr(Stdio::inherit()).output();
    let output = output.map_err(|error| format!("{name}: {error}"))?;
    if !output.status.success() {
        return Err(format!("{name} exited with {}", output.status).into());
    }
    Ok(String::from_utf8(output.stdout)?)
}

/// Like [`output`], and also returns the peak resident set size in KiB, as of at most 5 ms before the exit.
pub(super) async fn output_and_peak(command: &mut Command) -> Result<(String, u64)> {
    let output = tempfile::NamedTempFile::new()?;
    let mut child = Server(command.stdin(Stdio::null()).stdout(output.reopen()?).spawn()?);
    let mut peak_kib = 0;
    loop {
        peak_kib = child.peak_resident_kib().unwrap_or(peak_kib);
        match child.0.try_wait()? {
            Some(status) if status.success() => {
                return Ok((fs::read_to_string(output.path())?, peak_kib));
            }
            Some(status) => return Err(format!("{command:?} exited with {status}").into()),
            None => tokio::time::sleep(Duration::from_millis(5)).await,
        }
    }
}

/// Returns a loopback address whose port is currently free.
pub(super) fn free_address() -> Result<SocketAddr> {
    Ok(listen()?.local_addr()?)
}

/// Occupies a free port on the loopback address.
pub(super) fn listen() -> Result<TcpListener> {
    Ok(TcpListener::bind("127.0.0.1:0")?)
}

/// Returns the path of the `kvs` binary, which is next to this one.
pub(super) fn kvs() -> Result<PathBuf> {
    let path = std::env::current_exe()?.with_file_name("kvs");
    if !Path::exists(&path) {
        let path = path.display();
        return Err(format!("{path} does not exist: `cargo xtask bench` builds it").into());
    }
    Ok(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_thread_that_exits_does_not_reduce_the_context_switches() {
        let counts = |threads: [(&str, u64); 2]| {
            ContextSwitches(threads.map(|(id, count)| (id.into(), count)).into())
        };
        let (before, after) = (counts([("1", 10), ("2", 500)]), counts([("1", 14), ("3", 2)]));
        assert_eq!(after.since(&before), 6);
    }
}
