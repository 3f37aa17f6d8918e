//! `kvs completions` and `kvs man`: shell completions and man pages, generated from the argument definitions.

use clap::CommandFactory;
use clap_complete::Shell;
use clap_mangen::Man;
use kvs_frontend::error::{Failure, Result};
use kvs_terminal::Output;

use crate::binary::Binary;
use crate::cli::args::Cli;

/// Prints the completion script for `shell`.
pub(crate) fn completions(shell: Shell, out: &mut Output) -> Result {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "kvs", &mut script);
    out.bytes(&script)
}

/// Prints the man page of the subcommand named by `words`.
pub(crate) fn page(words: &[String], out: &mut Output) -> Result {
    let mut command = Cli::command();
    command.build();
    for word in words {
        let found = command.find_subcommand(word).cloned();
        command = found.ok_or_else(|| Failure::Usage(format!("unknown command {word}")))?;
    }
    let mut page = Vec::new();
    let rendered =
        Man::new(command).source(format!("kvs {}", Binary::current().version)).render(&mut page);
    rendered.map_err(|source| Failure::input("cannot render the man page", source))?;
    out.bytes(&page)
}
