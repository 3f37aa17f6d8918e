//! Reports a failed command: one line on stderr, and an exit code.

use std::io::{self, ErrorKind, Write};
use std::process::ExitCode;

use kvs::Outcome;
use kvs_frontend::error::Failure;
use kvs_frontend::message::one_line;
use serde::Serialize;

use crate::usage::problem;

/// The JSON form of an error, for `--json`.
#[derive(Serialize)]
struct Report<'a> {
    error: &'a str,
    retryable: bool,
    applied: &'static str,
}

impl Report<'_> {
    fn line(&self) -> String {
        serde_json::to_string(self).unwrap_or_default() + "\n"
    }
}

/// Prints `failure` on stderr and returns its exit code.
pub fn report(failure: &Failure, json: bool) -> ExitCode {
    report_with(failure, json, print)
}

/// Like [`report`], but passes the line to `print`.
pub fn report_with(failure: &Failure, json: bool, print: impl FnOnce(String)) -> ExitCode {
    let code = exit_code(failure);
    if code != ExitCode::SUCCESS {
        let error = one_line(failure);
        let applied = match failure.outcome() {
            Outcome::NotApplied => "no",
            Outcome::Unknown => "unknown",
        };
        print(match json {
            true => Report { error: &error, retryable: failure.is_retryable(), applied }.line(),
            false => format!("kvs: {error}\n"),
        });
    }
    code
}

/// Prints a usage error or the requested help, and returns the exit code.
pub fn report_usage(usage: &clap::Error) -> ExitCode {
    // Parsing failed, so look for the flag directly.
    let json = std::env::args_os().any(|arg| arg == "--json");
    if json && usage.use_stderr() {
        print(Report { error: &problem(usage), retryable: false, applied: "no" }.line());
    } else {
        let _ = usage.print();
    }
    u8::try_from(usage.exit_code()).map_or(ExitCode::FAILURE, ExitCode::from)
}

fn print(line: String) {
    // A failure to write to stderr cannot be reported anywhere.
    let _ = io::stderr().write_all(line.as_bytes());
}

fn exit_code(failure: &Failure) -> ExitCode {
    match failure {
        Failure::Output(error) if error.kind() == ErrorKind::BrokenPipe => ExitCode::SUCCESS,
        Failure::NotFound(_) => ExitCode::from(3),
        Failure::Usage(_) => ExitCode::from(2),
        _ => ExitCode::FAILURE,
    }
}
