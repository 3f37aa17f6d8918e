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

/// Prints `failure` on stderr and returns its exit code.
pub fn report(failure: &Failure, json: bool) -> ExitCode {
    let code = exit_code(failure);
    if code != ExitCode::SUCCESS {
        let error = one_line(failure);
        let applied = match failure.outcome() {
            Outcome::NotApplied => "no",
            Outcome::Unknown => "unknown",
        };
        if json {
            print_json(&Report { error: &error, retryable: failure.is_retryable(), applied });
        } else {
            // A failure to write to stderr cannot be reported anywhere.
            let _ = writeln!(io::stderr(), "kvs: {error}");
        }
    }
    code
}

/// Prints a usage error or the requested help, and returns the exit code.
pub fn report_usage(usage: &clap::Error) -> ExitCode {
    // Parsing failed, so look for the flag directly.
    let json = std::env::args_os().any(|arg| arg == "--json");
    if json && usage.use_stderr() {
        print_json(&Report { error: &problem(usage), retryable: false, applied: "no" });
    } else {
        let _ = usage.print();
    }
    u8::try_from(usage.exit_code()).map_or(ExitCode::FAILURE, ExitCode::from)
}

fn print_json(report: &Report<'_>) {
    if let Ok(json) = serde_json::to_string(report) {
        let _ = writeln!(io::stderr(), "{json}");
    }
}

fn exit_code(failure: &Failure) -> ExitCode {
    match failure {
        Failure::Output(error) if error.kind() == ErrorKind::BrokenPipe => ExitCode::SUCCESS,
        Failure::NotFound(_) => ExitCode::from(3),
        Failure::Usage(_) => ExitCode::from(2),
        _ => ExitCode::FAILURE,
    }
}
