//! Sends an archive to a shell command.

use std::io::{self, Read};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use kvs_transfer::location::Payload;
use kvs_transfer::location::local::detached;
use rustix::process::{Pid, Signal, WaitOptions, kill_process_group, waitpid};
use tokio::time::{sleep, timeout};

/// Runs its first argument so that any unchecked failure fails it, even inside a pipeline. An older `sh` has no `pipefail`.
const STRICT_SHELL: &str = r#"
    if (set -o pipefail) 2> /dev/null; then shell=sh; else shell=bash; fi
    exec "$shell" -e -o pipefail -c "$1"
"#;
/// How often the command is checked for having exited.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How much of the end of the command's stderr an error quotes.
const STDERR_BYTES_MAX: usize = 500;
/// How long to wait for the end of stderr, which a background process may keep open.
const STDERR_TIMEOUT: Duration = Duration::from_secs(1);

/// Runs `command` with `archive` on its stdin, and `name` in `KVS_BACKUP_NAME`. Dropping the future kills the
/// command and its children.
///
/// # Errors
/// Fails unless the command reads the whole archive, and succeeds under [`STRICT_SHELL`].
pub(super) async fn send(archive: Payload, command: &str, name: &str) -> io::Result<()> {
    let ((mut unread, mut stdin), (errors, stderr)) = (io::pipe()?, io::pipe()?);
    let child = Command::new("sh")
        .args(["-c", STRICT_SHELL, "sh", command])
        .env("KVS_BACKUP_NAME", name)
        .stdin(unread.try_clone()?)
        .stdout(Stdio::null())
        .stderr(stderr)
        .process_group(0)
        .spawn()
        .map_err(|error| io::Error::other(format!("cannot start `sh` for the command: {error}")))?;
    let mut group = ProcessGroup(child);
    let sent = detached(move || archive.copy_to(&mut stdin));
    let errors = detached(move || tail(errors));
    let status = loop {
        match group.0.try_wait()? {
            Some(status) => break status,
            None => sleep(POLL_INTERVAL).await,
        }
    };
    if !status.success() {
        let errors = timeout(STDERR_TIMEOUT, errors).await.ok().and_then(Result::ok);
        let errors = errors.filter(|text| !text.is_empty()).map(|text| format!(": {text}"));
        let problem = format!("the command failed ({status}){}", errors.unwrap_or_default());
        return Err(io::Error::other(problem));
    }
    // A small archive fits in the pipe's buffer, so a successful write doesn't prove that the command read it.
    if detached(move || unread.read(&mut [0])).await? > 0 {
        return Err(io::Error::other("the command exited without reading the whole archive"));
    }
    sent.await
}

/// Reads a stream to its end, and returns its last bytes as one line.
fn tail(mut stream: impl Read) -> io::Result<String> {
    let mut last = Vec::new();
    while stream.by_ref().take(4_096).read_to_end(&mut last)? > 0 {
        last.drain(..last.len().saturating_sub(STDERR_BYTES_MAX));
    }
    Ok(String::from_utf8_lossy(&last).replace(char::is_control, " ").trim().to_owned())
}

/// The leader of a process group. Dropping it kills the group, unless the leader has exited.
struct ProcessGroup(Child);

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        if matches!(self.0.try_wait(), Ok(None)) {
            let leader = Pid::from_child(&self.0);
            let _ = kill_process_group(leader, Signal::KILL);
            // Reap it on another thread, because a process in uninterruptible I/O doesn't exit at once.
            drop(detached(move || Ok(waitpid(Some(leader), WaitOptions::empty())?)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_command_must_read_everything_and_succeed() {
        let dir = tempfile::tempdir().unwrap();
        for size in [100, 1 << 20] {
            let archive = || Payload::from(vec![7; size]);
            let copy = format!("cat > '{}'/$KVS_BACKUP_NAME", dir.path().display());
            send(archive(), &copy, "copy.zip").await.unwrap();
            assert_eq!(std::fs::read(dir.path().join("copy.zip")).unwrap(), vec![7; size]);
            for (command, expected) in [
                ("true", "without reading the whole archive"),
                ("cat; exit 3", "failed (exit status: 3)"),
                ("cat | (cat > /dev/null; exit 4) | cat", "failed (exit status: 4)"),
                ("cat > /dev/null; false; true", "failed (exit status: 1)"),
                ("echo no space >&2; exit 1", "failed (exit status: 1)"),
            ] {
                let error = send(archive(), command, "x").await.unwrap_err().to_string();
                assert!(error.contains(expected), "{command}: {error}");
            }
        }
    }

    #[test]
    fn the_container_image_has_a_shell() {
        let dockerfile = include_str!("../../../../deploy/Dockerfile");
        let base = dockerfile.lines().rfind(|line| line.starts_with("FROM ")).unwrap();
        assert!(base.starts_with("FROM debian:"), "{base}");
    }

    #[test]
    fn only_the_end_of_stderr_is_kept() {
        let text = tail(format!("{}\nno space\n", "x".repeat(10_000)).as_bytes()).unwrap();
        assert!(text.ends_with("x no space") && text.len() < STDERR_BYTES_MAX, "{text}");
    }
}
