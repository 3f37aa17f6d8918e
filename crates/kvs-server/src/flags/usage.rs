//! Usage errors.

use kvs_frontend::error::join_lines;

/// Returns the message of a usage error as one line.
pub(crate) fn problem(usage: &clap::Error) -> String {
    // Keep the message and any tip, and drop the usage text that follows them.
    let text = usage.to_string();
    let is_problem = |part: &&str| !part.starts_with("Usage") && !part.starts_with("For more");
    let problem: Vec<_> = text.split("\n\n").take_while(is_problem).collect();
    join_lines(problem.join("\n").trim_start_matches("error: "))
}
