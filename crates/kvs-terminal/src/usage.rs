//! Parsing arguments, and their errors.

use std::ffi::OsStr;

use clap::Command;
use kvs_frontend::message::join_lines;

/// Makes `command` ignore environment variables that are set but empty.
pub fn ignore_empty_env(command: Command) -> Command {
    let is_empty = |name: &OsStr| std::env::var_os(name).is_some_and(|value| value.is_empty());
    let command = command.mut_args(|argument| match argument.get_env().is_some_and(is_empty) {
        true => argument.env(None::<&str>),
        false => argument,
    });
    command.mut_subcommands(ignore_empty_env)
}

/// Returns the message of a usage error as one line.
pub fn problem(usage: &clap::Error) -> String {
    // Keep the message and any tip, and drop the usage text that follows them.
    let text = usage.to_string();
    let is_problem = |part: &&str| !part.starts_with("Usage") && !part.starts_with("For more");
    let problem: Vec<_> = text.split("\n\n").take_while(is_problem).collect();
    join_lines(problem.join("\n").trim_start_matches("error: "))
}
