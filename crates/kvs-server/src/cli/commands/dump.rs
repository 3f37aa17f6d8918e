//! `kvs dump`: backup and restore of the whole store as one zip file.

use kvs_frontend::error::Result;
use kvs_terminal::Output;

#[cfg(feature = "server")]
use super::point_in_time::{changes, replay, resolve};
use super::{backup_list, backups, restore, verify};
use crate::cli::args::DumpCommand;
use crate::cli::target::Target;

pub(crate) async fn run(command: DumpCommand, target: &Target, out: &mut Output) -> Result {
    #[cfg(feature = "server")]
    crate::cli::warnings::print_from(kvs_transfer::location::LOG_TARGET, out.is_json());
    match command {
        DumpCommand::Save(args) => backups::save(args, target, out).await,
        DumpCommand::List(args) => backup_list::run(args, out).await,
        #[cfg(feature = "server")]
        DumpCommand::Status => super::backup_status::run(target, out).await,
        #[cfg(feature = "server")]
        DumpCommand::Promote(args) => super::promote::run(args, target, out).await,
        #[cfg(feature = "server")]
        DumpCommand::Switch(args) => super::switch::run(args, target, out).await,
        #[cfg(feature = "server")]
        DumpCommand::Resume(args) => super::switch::resume(args, target, out).await,
        #[cfg(feature = "server")]
        DumpCommand::Now(args) => super::backup_now::run(args, target, out).await,
        DumpCommand::Load(args) => restore::load(args, target, out).await,
        #[cfg(feature = "server")]
        DumpCommand::Changes(args) => changes::run(args, target.database, out).await,
        #[cfg(feature = "server")]
        DumpCommand::Replay(args) => Box::pin(replay::run(args, target, out)).await,
        DumpCommand::Verify(args) => verify::run(&args, out).await,
        #[cfg(feature = "server")]
        DumpCommand::Resolve(args) => resolve::run(args, out).await,
        #[cfg(feature = "server")]
        DumpCommand::Pin(args) => super::pins::pin(args, out).await,
        #[cfg(feature = "server")]
        DumpCommand::Unpin(args) => super::pins::unpin(args, out).await,
        #[cfg(feature = "server")]
        DumpCommand::Keygen { file } => backups::keygen(&file, out),
        DumpCommand::Abort => restore::abort(target, out).await,
    }
}
