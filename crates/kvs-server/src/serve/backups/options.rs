//! The settings of scheduled backups.

use std::path::Path;
use std::time::Duration;

use clap::Args;
use kvs_frontend::error::Result;
use kvs_frontend::parse::period::Period;
use kvs_frontend::status::backups::BackupSchedule;
use kvs_transfer::location::{Location, S3Options};
use serde::{Serialize, Serializer};

use crate::flags::paths;
use crate::flags::s3::S3Args;

const EVERY_DEFAULT: Duration = Duration::from_secs(24 * 3_600);
const TIMEOUT_DEFAULT: Duration = Duration::from_secs(12 * 3_600);
const KEEP_DEFAULT: u32 = 7;

/// The backup options of `kvs serve`.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct BackupOptions {
    /// Back up the cluster on a schedule to a directory, to s3://BUCKET/PREFIX, or to pipe:COMMAND, a shell command that
    /// reads the archive on stdin. Use the same backup settings on all nodes
    #[arg(long, env = "KVS_BACKUP_TO", hide_env_values = true, value_name = "DESTINATION")]
    backup_to: Option<String>,
    /// Interval between scheduled backups, e.g. 30s, 15m or 6h [default: 1d]
    #[arg(long, env = "KVS_BACKUP_EVERY", hide_env_values = true, value_name = "TIME")]
    backup_every: Option<Period>,
    /// Number of this cluster's scheduled backups to keep; older ones are deleted after each good backup [default: 7]
    #[arg(long, env = "KVS_BACKUP_KEEP", hide_env_values = true, value_name = "N")]
    backup_keep: Option<u32>,
    /// Time after which a scheduled backup is stopped and counts as failed [default: 12h]
    #[arg(long, env = "KVS_BACKUP_TIMEOUT", hide_env_values = true, value_name = "TIME")]
    backup_timeout: Option<Period>,
    #[command(flatten)]
    s3: S3Args,
}

/// A validated schedule.
#[derive(Clone, Debug)]
pub(in crate::serve) struct Schedule {
    pub(super) to: Destination,
    pub(super) every_ms: u64,
    pub(super) timeout: Duration,
    pub(super) s3: S3Options,
}

/// Where scheduled backups go.
#[derive(Clone, Debug)]
pub(super) enum Destination {
    /// A directory or an S3 prefix, and the number of archives to keep there.
    Directory { location: Location, keep: u32 },
    /// A shell command that reads the archive on stdin.
    Command(String),
}

impl BackupOptions {
    /// Fills in unset options from `fallback`.
    pub(in crate::serve) fn or(self, fallback: Self) -> Self {
        let (s3, other) = (self.s3, fallback.s3);
        Self {
            backup_to: self.backup_to.or(fallback.backup_to),
            backup_every: self.backup_every.or(fallback.backup_every),
            backup_keep: self.backup_keep.or(fallback.backup_keep),
            backup_timeout: self.backup_timeout.or(fallback.backup_timeout),
            s3: S3Args {
                s3_endpoint: s3.s3_endpoint.or(other.s3_endpoint),
                s3_instance_credentials: s3
                    .s3_instance_credentials
                    .or(other.s3_instance_credentials),
            },
        }
    }

    /// Validates the options. Returns `None` if there is no schedule.
    pub(in crate::serve) fn schedule(self) -> Result<Option<Schedule>, String> {
        let Some(to) = self.backup_to else {
            if self.backup_every.or(self.backup_timeout).is_some() || self.backup_keep.is_some() {
                return Err(
                    "--backup-every, --backup-keep and --backup-timeout require --backup-to"
                        .to_owned(),
                );
            }
            return Ok(None);
        };
        let every = self.backup_every.map_or(EVERY_DEFAULT, |period| period.0);
        // Archive names have a resolution of one second.
        if every.subsec_nanos() != 0 {
            return Err("--backup-every: the interval must be a whole number of seconds".to_owned());
        }
        let to = match (to.strip_prefix("pipe:"), self.backup_keep) {
            (Some(command), _) if command.trim().is_empty() => {
                return Err("--backup-to: pipe: must be followed by a command".to_owned());
            }
            (Some(command), None) => Destination::Command(command.to_owned()),
            (Some(_), Some(_)) => {
                return Err("--backup-keep cannot be used with pipe:, because only the command knows where the \
                            archives are"
                    .to_owned());
            }
            (None, Some(0)) => return Err("--backup-keep: keep at least 1 backup".to_owned()),
            (None, keep) => Destination::Directory {
                location: directory(&to).map_err(|problem| format!("--backup-to: {problem}"))?,
                keep: keep.unwrap_or(KEEP_DEFAULT),
            },
        };
        Ok(Some(Schedule {
            to,
            every_ms: every.as_secs().saturating_mul(1_000),
            timeout: self.backup_timeout.map_or(TIMEOUT_DEFAULT, |period| period.0),
            s3: self.s3.options(),
        }))
    }
}

/// Parses the location of a directory. It need not exist yet.
fn directory(text: &str) -> Result<Location, String> {
    let is_file = |path: &Path| path.exists() && !path.is_dir();
    match Location::parse(text.into())? {
        Location::Path(path) if !text.is_empty() && !is_file(&path) => {
            paths::parse(&path).map(Location::Path)
        }
        bucket @ Location::S3 { .. } => Ok(bucket),
        _ => Err(format!("{text:?} is not a directory, s3://BUCKET/PREFIX or pipe:COMMAND")),
    }
}

impl Schedule {
    /// Checks the S3 settings and the presence of credentials. An unreachable server doesn't stop a node from starting.
    pub(in crate::serve) fn check_destination(&self) -> Result {
        match &self.to {
            Destination::Directory { location, .. } => location.check_settings(&self.s3),
            Destination::Command(_) => Ok(()),
        }
    }

    /// Describes the schedule. A command is left out, because it might contain a secret.
    pub(super) fn summary(&self) -> BackupSchedule {
        let (to, keep) = match &self.to {
            Destination::Directory { location, keep } => (location.to_string(), Some(*keep)),
            Destination::Command(_) => ("pipe".to_owned(), None),
        };
        BackupSchedule { to, every_ms: self.every_ms, keep }
    }
}

impl Serialize for Schedule {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.summary().serialize(serializer)
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Flags {
        #[command(flatten)]
        options: BackupOptions,
    }

    /// Returns the schedule as it is logged.
    fn schedule(flags: &str) -> Result<String, String> {
        let flags = Flags::parse_from(["serve"].into_iter().chain(flags.split_whitespace()));
        Ok(serde_json::to_string(&flags.options.schedule()?).unwrap())
    }

    #[test]
    fn schedules_have_defaults_and_hide_commands() {
        for (flags, expected) in [
            ("", "null"),
            ("--backup-to s3://b/p", r#"{"to":"s3://b/p","every_ms":86400000,"keep":7}"#),
            (
                "--backup-to pipe:secret --backup-every 2s",
                r#"{"to":"pipe","every_ms":2000,"keep":null}"#,
            ),
        ] {
            assert_eq!(schedule(flags).unwrap(), expected);
        }
    }

    #[test]
    fn invalid_schedules_are_refused() {
        for (flags, expected) in [
            ("--backup-every 1h", "require --backup-to"),
            ("--backup-to d --backup-every 500ms", "whole number of seconds"),
            ("--backup-to d --backup-keep 0", "at least 1"),
            ("--backup-to pipe:cat --backup-keep 2", "cannot be used with pipe:"),
            ("--backup-to pipe:", "followed by a command"),
            ("--backup-to=", "is not a directory"),
            ("--backup-to -", "is not a directory"),
            ("--backup-to /dev/null", "is not a directory"),
            ("--backup-to $HOME/backups", "without quotes, variables"),
            ("--backup-to ftp://host/x", "s3://"),
        ] {
            let problem = schedule(flags).unwrap_err();
            assert!(problem.contains(expected), "{flags}: {problem}");
        }
    }
}
