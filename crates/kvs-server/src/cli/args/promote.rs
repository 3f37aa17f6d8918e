//! Arguments of the `kvs dump` commands that change a running cluster: `promote`, `switch`, `resume` and `now`.

use std::path::PathBuf;

use clap::Args;
use kvs::client::Address;
use kvs_frontend::parse::period::Period;
use kvs_terminal::paths;

use super::UntilArg;

/// Make a standby accept writes after the loss of its primary; needs --connect
///
/// The standby applies the rest of the backup, and then stops following it permanently. The promotion continues if this
/// command is interrupted. If the primary is still running, use `kvs dump switch`, which loses no write.
///
/// The promotion is refused if the data would have a part of a restore, a flush or a transaction, or if the backup has forked.
///
/// The promotion is recorded at the backup's location, and waits a few seconds for the old primary to see that and stop. An
/// old primary that can't reach the location keeps running, so keep its clients away from it too.
#[derive(Debug, Args)]
pub(crate) struct PromoteArgs {
    /// Apply the backup up to TIME: `latest`, 2026-05-30T19:00:00Z, Unix milliseconds, or @ and Unix seconds. Required if the
    /// standby has a delay [default: latest]
    #[arg(long, value_name = "TIME")]
    pub(crate) until: Option<UntilArg>,
    /// If the backup has forked, use the side that has chain N. If the standby has followed the other side, it reloads its data
    #[arg(long, value_name = "N")]
    pub(crate) chain: Option<u64>,
    /// Promote with the data that the standby already has, even if that is incomplete, or the backup is unreachable or damaged
    #[arg(long, conflicts_with_all = ["until", "chain"])]
    pub(crate) force: bool,
    /// Let the primary keep accepting writes, for a failover drill or to make a copy
    #[arg(long)]
    pub(crate) rehearsal: bool,
}

/// Move the writes from the primary in --connect to its standby, without losing any
///
/// Both clusters are checked before anything changes. Then the primary stops accepting writes and ships the last ones, and
/// the standby applies them and is promoted. Writes pause for a few seconds.
///
/// After a failure or an interruption, run the command again. To cancel a switch whose standby has not been promoted,
/// use `kvs dump resume`.
#[derive(Debug, Args)]
pub(crate) struct SwitchArgs {
    /// The Redis port of a node of the standby; repeat the flag to list nodes for failover
    #[arg(long, required = true, value_name = "HOST:PORT", value_delimiter = ',')]
    pub(crate) to: Vec<Address>,
    /// Log in to the standby as this user [default: --user]
    #[arg(long, value_name = "NAME")]
    pub(crate) to_user: Option<String>,
    /// File that contains the password for the standby [default: --password-file]
    #[arg(long, value_name = "FILE", value_parser = paths::parser())]
    pub(crate) to_password_file: Option<PathBuf>,
    /// Connect to the standby with TLS, trusting the CA certificate in this PEM file [default: --connect-ca]
    #[arg(long, value_name = "FILE", value_parser = paths::parser())]
    pub(crate) to_ca: Option<PathBuf>,
    /// Don't start if the standby is further behind than this, because writes pause until it has caught up
    #[arg(long, default_value = "10s", value_name = "TIME")]
    pub(crate) max_lag: Period,
    /// How long to wait for the standby to catch up, and then for its promotion
    #[arg(long, default_value = "60s", value_name = "TIME")]
    pub(crate) timeout: Period,
}

/// Make a primary accept writes again after an unfinished `kvs dump switch`; needs --connect
#[derive(Debug, Args)]
pub(crate) struct ResumeArgs {
    /// Resume even if a standby has been promoted, or the backup is unreachable. Stop a promoted cluster first: the writes of two
    /// clusters can't be merged
    #[arg(long)]
    pub(crate) force: bool,
}

/// Take a scheduled backup now, and wait for its result; needs --connect
///
/// The cluster stores the archive at its --backup-to location. With --backup-continuous, the archive becomes a new base.
/// The backup continues if this command is interrupted.
#[derive(Debug, Args)]
pub(crate) struct NowArgs {
    /// How long to wait for the result
    #[arg(long, default_value = "1h", value_name = "TIME")]
    pub(crate) timeout: Period,
    /// Only request the backup; `kvs dump status` shows its result
    #[arg(long, conflicts_with = "timeout")]
    pub(crate) no_wait: bool,
}
