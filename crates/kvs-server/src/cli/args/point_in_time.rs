//! Arguments of `kvs dump changes`, `replay` and `resolve`, and those that select a time in a continuous backup.

use std::num::NonZeroU64;
use std::str::FromStr;

use clap::Args;
use kvs::archive::shipping::{Selector, Until};
use kvs_frontend::parse::time::Time;
use kvs_transfer::location::Location;

use super::backups::location_parser;
use crate::s3_flags::{KeyArgs, S3Args};

/// The arguments that name a continuous backup.
#[derive(Debug, Args)]
pub(crate) struct BackupArgs {
    /// The continuous backup: the directory or s3://BUCKET/PREFIX that the cluster has in --backup-to
    #[arg(value_parser = location_parser())]
    pub(crate) location: Location,
    /// The cluster's id from `kvs dump list`, if the location has the backups of several clusters
    #[arg(long, value_name = "ID")]
    pub(crate) cluster: Option<String>,
    #[command(flatten)]
    pub(crate) s3: S3Args,
    #[command(flatten)]
    pub(crate) keys: KeyArgs,
}

/// The arguments that name a continuous backup, and optionally one side of its fork.
#[derive(Debug, Args)]
pub(crate) struct SourceArgs {
    #[command(flatten)]
    pub(crate) backup: BackupArgs,
    /// A chain from `kvs dump list`, to choose its side of a fork
    #[arg(long, value_name = "N")]
    chain: Option<u64>,
}

impl SourceArgs {
    pub(crate) fn selector(&self) -> Selector {
        Selector { cluster: self.backup.cluster.clone(), chain: self.chain, target: None }
    }
}

#[derive(Debug, Args)]
pub(crate) struct ResolveArgs {
    /// A chain on the side to keep, from `kvs dump list`. On a running cluster, `kvs dump status` shows its chain
    #[arg(long, value_name = "N")]
    pub(crate) chain: u64,
    #[command(flatten)]
    pub(crate) backup: BackupArgs,
}

#[derive(Debug, Args)]
pub(crate) struct ChangesArgs {
    /// List the changes to this key, in the database of --db or else in all
    #[arg(long, value_name = "KEY", conflicts_with = "prefix")]
    pub(crate) name: Option<String>,
    /// List the changes to the keys that start with this prefix; '' selects all keys
    #[arg(long)]
    pub(crate) prefix: Option<String>,
    /// Only changes at or after TIME: 2026-05-30, 2026-05-30T19:00:00Z, Unix milliseconds, or @ and Unix seconds
    #[arg(long, value_name = "TIME")]
    pub(crate) since: Option<Time>,
    /// Only changes at or before TIME
    #[arg(long, value_name = "TIME", default_value = "latest")]
    pub(crate) until: UntilArg,
    /// Stop after this many changes
    #[arg(long, value_name = "N")]
    pub(crate) limit: Option<NonZeroU64>,
    #[command(flatten)]
    pub(crate) source: SourceArgs,
}

#[derive(Debug, Args)]
pub(crate) struct ReplayArgs {
    /// The time of the archive: `latest`, 2026-05-30T19:00:00Z, Unix milliseconds, or @ and Unix seconds
    #[arg(long, value_name = "TIME", default_value = "latest")]
    pub(crate) until: UntilArg,
    #[command(flatten)]
    pub(crate) source: SourceArgs,
    /// The archive to write: a file, a FIFO, `-` for stdout, or s3://BUCKET/KEY
    #[arg(value_parser = location_parser())]
    pub(crate) archive: Location,
}

/// The value of `--until`: a time, or `None` for `latest`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct UntilArg(Option<Time>);

impl UntilArg {
    pub(crate) fn resolve(self) -> Until {
        self.0.map_or(Until::Latest, |time| Until::Time(time.unix_ms().unwrap_or(0)))
    }
}

impl FromStr for UntilArg {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text.trim().eq_ignore_ascii_case("latest") {
            return Ok(Self(None));
        }
        let time = text
            .parse()
            .map_err(|problem| format!("{problem}. For the newest data, use `latest`"))?;
        Ok(Self(Some(time)))
    }
}
