//! `kvs dump`: backup and restore of the whole store as one zip file.

use kvs_frontend::error::Result;
use kvs_terminal::Output;

use super::{backups, restore};
use crate::cli::args::DumpCommand;
use crate::cli::target::Target;

pub(crate) async fn run(command: DumpCommand, target: &Target, out: &mut Output) -> Result {
    #[cfg(feature = "server")]
    crate::cli::warnings::print_from(kvs_transfer::location::LOG_TARGET, out.is_json());
    match command {
        DumpCommand::Save(args) => backups::save(args, target, out).await,
        DumpCommand::List(args) => backups::list(args, out).await,
        #[cfg(feature = "server")]
        DumpCommand::Status => backups::status(target, out).await,
        DumpCommand::Load(args) => restore::load(args, target, out).await,
        DumpCommand::Verify(args) => restore::verify(args, out).await,
        DumpCommand::Abort => restore::abort(target, out).await,
    }
}
