//! Runs other programs. Each command is printed before it runs, and named in its error.

use std::fmt::{Display, Write as _};
use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::process::{Command, ExitStatus, Stdio};

/// A longer argument, such as a list of tests, is cut short when its command is printed.
const SHOWN_CHARS_MAX: usize = 200;

/// Why a task failed.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Error {
    /// An error message for the user.
    Message(String),
    /// A child process has already reported the error, so only its exit code is passed on.
    Exit(u8),
}

impl Error {
    /// Returns an error about the file or directory at `path`.
    pub(crate) fn at(path: &Path, why: impl Display) -> Self {
        Self::Message(format!("{}: {why}", path.display()))
    }
}

impl From<String> for Error {
    fn from(message: String) -> Self {
        Self::Message(message)
    }
}

pub(crate) type Result<T = ()> = std::result::Result<T, Error>;

/// Prints and runs a command, and fails if the command does.
pub(crate) fn run(command: &mut Command) -> Result {
    let status = announce_and_run(command)?;
    check_status(command, status)
}

/// Like [`run`], but writes the output to `log` and prints it at the end, so that several commands can run at once.
pub(crate) fn run_logged(command: &mut Command, log: &Path) -> Result {
    let failed = |e: io::Error| Error::at(log, e);
    let file = File::create(log).map_err(failed)?;
    command.stdin(Stdio::null()).stdout(file.try_clone().map_err(failed)?).stderr(file);
    eprintln!("writing {}", log.display());
    let status = announce_and_run(command)?;
    let output = fs::read(log).map_err(failed)?;
    eprint!("\n{}:\n{}", log.display(), String::from_utf8_lossy(&output));
    check_status(command, status)
}

fn check_status(command: &Command, status: ExitStatus) -> Result {
    if status.success() {
        return Ok(());
    }
    Err(Error::Message(format!("`{}` failed: {status}", shown(command))))
}

/// Prints and runs a command that reports its own errors, and passes on its exit code.
pub(crate) fn hand_over_to(command: &mut Command) -> Result {
    let status = announce_and_run(command)?;
    match status.code() {
        Some(0) => Ok(()),
        Some(code) => Err(Error::Exit(u8::try_from(code).unwrap_or(1))),
        None => Err(Error::Message(format!("`{}` was terminated: {status}", shown(command)))),
    }
}

/// Runs a command silently, and returns its output if it succeeded.
pub(crate) fn ask(command: &mut Command) -> Option<String> {
    let output = command.stdin(Stdio::null()).output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.trim_end().to_owned())
}

/// Runs a command silently and returns its output. On failure, the error includes its stderr.
pub(crate) fn read(command: &mut Command) -> Result<String> {
    let output = command.stdin(Stdio::null()).output().map_err(|e| spawn_error(command, &e))?;
    if !output.status.success() {
        let why = String::from_utf8_lossy(&output.stderr);
        return Err(Error::Message(format!("`{}` failed: {}", shown(command), why.trim_end())));
    }
    String::from_utf8(output.stdout)
        .map_err(|e| Error::Message(format!("`{}` printed invalid UTF-8: {e}", shown(command))))
}

/// Waits until no other task has locked `path`, and locks it until the returned file is dropped.
pub(crate) fn lock(path: &Path) -> Result<File> {
    let failed = |e: io::Error| Error::at(path, e);
    let lock = File::create(path.with_added_extension("lock")).map_err(failed)?;
    if lock.try_lock().is_err() {
        eprintln!("another command is using {}; waiting for it", path.display());
        lock.lock().map_err(failed)?;
    }
    Ok(lock)
}

fn announce_and_run(command: &mut Command) -> Result<ExitStatus> {
    eprintln!("$ {}", shown(command));
    command.status().map_err(|e| spawn_error(command, &e))
}

fn spawn_error(command: &Command, error: &io::Error) -> Error {
    Error::Message(format!("cannot run `{}`: {error}", shown(command)))
}

/// Formats a command as a shell line: environment variables, program and arguments.
fn shown(command: &Command) -> String {
    let mut line = String::new();
    for (name, value) in command.get_envs() {
        if let Some(value) = value {
            let _ = write!(line, "{}={} ", name.display(), quoted(&value.to_string_lossy()));
        }
    }
    let program = Path::new(command.get_program());
    line += &program.file_stem().unwrap_or(program.as_os_str()).to_string_lossy();
    for arg in command.get_args() {
        line.push(' ');
        line += &quoted(&shortened(&arg.to_string_lossy()));
    }
    line
}

fn shortened(arg: &str) -> String {
    match arg.char_indices().nth(SHOWN_CHARS_MAX) {
        Some((end, _)) => format!("{}...", &arg[..end]),
        None => arg.to_owned(),
    }
}

fn quoted(word: &str) -> String {
    if word.is_empty() || word.contains(|c: char| c.is_whitespace() || "\"'$*".contains(c)) {
        format!("{word:?}")
    } else {
        word.to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_is_shown_as_typed() {
        let mut command = Command::new("bin/cargo");
        command.env("RUSTDOCFLAGS", "-D warnings").env_remove("GONE").args(["doc", "", "a b"]);
        assert_eq!(shown(&command), r#"RUSTDOCFLAGS="-D warnings" cargo doc "" "a b""#);
    }

    #[test]
    fn a_long_argument_is_cut_short() {
        let longest = "é".repeat(SHOWN_CHARS_MAX);
        assert_eq!(shown(Command::new("a").arg(&longest)), format!("a {longest}"));
        assert_eq!(shown(Command::new("a").arg(format!("{longest}é"))), format!("a {longest}..."));
    }

    #[test]
    fn the_error_names_the_failed_command() {
        let failed = run(Command::new("false").arg("--now"));
        assert!(matches!(failed, Err(Error::Message(m)) if m.starts_with("`false --now` failed")));

        let absent = run(&mut Command::new("no-such-program"));
        assert!(matches!(absent, Err(Error::Message(m)) if m.contains("`no-such-program`")));
    }

    #[test]
    fn a_log_has_both_outputs_of_a_failed_command() {
        let log = std::env::temp_dir().join(format!("xtask-{}.log", std::process::id()));
        let failed = run_logged(Command::new("sh").args(["-c", "echo a; echo b >&2; false"]), &log);
        assert!(matches!(failed, Err(Error::Message(m)) if m.contains("failed: exit status: 1")));
        assert_eq!(fs::read_to_string(&log).unwrap(), "a\nb\n");
        fs::remove_file(log).unwrap();
    }

    #[test]
    fn an_exit_code_is_passed_on() {
        let run = |script| hand_over_to(Command::new("sh").args(["-c", script]));
        assert_eq!(run("exit 0"), Ok(()));
        assert_eq!(run("exit 3"), Err(Error::Exit(3)));
        assert!(matches!(run("kill -9 $$"), Err(Error::Message(_))));
    }
}
