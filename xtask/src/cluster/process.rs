//! Manages the node processes, which outlive the xtask command that starts them.

use std::env;
use std::fs::{self, File};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use super::plan::{Node, Plan};
use super::ready;
use crate::sh::{self, Error, Result};

/// How long to wait for a new process to become identifiable.
const START_TIMEOUT: Duration = Duration::from_secs(5);

/// Starts a node.
pub(super) fn start(program: &Path, plan: &Plan, node: &Node) -> Result {
    let log = File::options().create(true).append(true).open(&node.log);
    let log = log.map_err(|e| Error::at(&node.log, e))?;
    let err = log.try_clone().map_err(|e| Error::at(&node.log, e))?;
    let mut command = Command::new(program);
    // Don't inherit `KVS_*` settings from the environment, except the log level.
    for (name, _) in env::vars_os() {
        if name.to_string_lossy().starts_with("KVS_") && name != "KVS_LOG" {
            command.env_remove(name);
        }
    }
    command.arg("serve").args(["--node-name", &node.name]).arg("--data-dir").arg(&node.data);
    for (flag, port) in
        [("--rpc-addr", node.rpc), ("--resp-addr", node.resp), ("--http-addr", node.http)]
    {
        command.args([flag, &format!("127.0.0.1:{port}")]);
    }
    let settings = &plan.settings;
    command.args(["--backend", settings.backend.name(), "--bootstrap"]);
    command.args(settings.quorum.iter().flat_map(|quorum| ["--quorum", quorum]));
    // With all nodes as seeds, any node can rejoin after losing its data, and the first bootstraps only if all are empty.
    for seed in plan.nodes() {
        command.args(["--join", &format!("127.0.0.1:{}", seed.rpc)]);
    }
    command.args(&settings.args).stdin(Stdio::null()).stdout(log).stderr(err);
    // Use a separate process group, so that Ctrl-C doesn't reach the node.
    #[cfg(unix)]
    std::os::unix::process::CommandExt::process_group(&mut command, 0);
    let mut child = command.spawn().map_err(|e| Error::at(program, e))?;
    eprintln!("{}: process {}, {}", node.name, child.id(), node.log.display());
    fs::write(&node.pid, format!("{}\n", child.id())).map_err(|e| Error::at(&node.pid, e))?;
    // The command line of a new process, by which `running` identifies it, is briefly unreadable.
    let has_exited = |child: &mut Child| !matches!(child.try_wait(), Ok(None));
    ready::until(START_TIMEOUT, || running(node).is_some() || has_exited(&mut child));
    Ok(())
}

/// Returns the node's process id, if it is running.
///
/// To guard against pid reuse, the process's command line must contain the node's data directory.
pub(super) fn running(node: &Node) -> Option<u32> {
    let id: u32 = fs::read_to_string(&node.pid).ok()?.trim().parse().ok()?;
    let dir = node.data.to_string_lossy();
    // The command line of a zombie process is empty.
    let is_ours = match fs::read(format!("/proc/{id}/cmdline")) {
        Ok(words) => String::from_utf8_lossy(&words).split('\0').any(|word| word == dir),
        Err(_) => sh::ask(Command::new("ps").args(["-o", "args=", "-p", &id.to_string()]))?
            .contains(&*dir),
    };
    is_ours.then_some(id)
}

/// Sends a signal, such as `TERM`, to a process. Does nothing if the process has exited.
pub(super) fn signal(id: u32, signal: &str) {
    let _ = sh::ask(Command::new("kill").args([&format!("-{signal}"), &id.to_string()]));
}

/// Deletes the pid file of a process that has exited.
pub(super) fn forget(node: &Node) {
    // A stale pid file is harmless: see `running`.
    let _ = fs::remove_file(&node.pid);
}

/// Returns the last lines of a node's log.
pub(super) fn tail(node: &Node) -> String {
    const LINES: usize = 20;
    let log = fs::read(&node.log).unwrap_or_default();
    let log = String::from_utf8_lossy(&log);
    let lines: Vec<_> = log.lines().collect();
    lines.get(lines.len().saturating_sub(LINES)..).unwrap_or_default().join("\n")
}
