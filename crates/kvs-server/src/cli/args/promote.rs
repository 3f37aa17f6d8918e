//! Arguments of `kvs dump promote`.

use clap::Args;

use super::UntilArg;

/// Make a standby accept writes; needs --connect
///
/// First keep the old primary from taking writes, because a promotion doesn't stop it. The standby applies the rest of the
/// backup, and then stops following it permanently. The promotion continues if this command is interrupted.
#[derive(Debug, Args)]
pub(crate) struct PromoteArgs {
    /// Apply the backup up to TIME: `latest`, 2026-05-30T19:00:00Z, Unix milliseconds, or @ and Unix seconds. Required if the
    /// standby has a delay [default: latest]
    #[arg(long, value_name = "TIME")]
    pub(crate) until: Option<UntilArg>,
    /// Promote with the data that the standby already has, for when the backup is unreachable or damaged
    #[arg(long, conflicts_with = "until")]
    pub(crate) force: bool,
}
