//! The flags of scheduled backups.

use std::path::{Path, PathBuf};

use clap::Args;
use kvs_frontend::parse::period::Period;
use kvs_terminal::paths;
use kvs_transfer::location::Location;

use crate::backups::{BackupSchedule, ScheduleError};
use crate::s3_flags::S3Args;

/// The backup options of `kvs serve`.
#[derive(Clone, Debug, Args)]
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

impl BackupOptions {
    /// Validates the options. Returns `None` if there is no schedule.
    pub(super) fn schedule(&self, staging_dir: &Path) -> Result<Option<BackupSchedule>, String> {
        let Some(to) = &self.backup_to else {
            if self.backup_every.or(self.backup_timeout).is_some() || self.backup_keep.is_some() {
                return Err(
                    "--backup-every, --backup-keep and --backup-timeout require --backup-to"
                        .to_owned(),
                );
            }
            return Ok(None);
        };
        let explain = |error| explain(error, to);
        let schedule = match to.strip_prefix("pipe:") {
            Some(command) => BackupSchedule::to_command(command),
            None => BackupSchedule::to(expand(to).map_err(|it| format!("--backup-to: {it}"))?),
        };
        let mut schedule = schedule.map_err(explain)?;
        if let Some(Period(interval)) = self.backup_every {
            schedule = schedule.every(interval).map_err(explain)?;
        }
        if let Some(count) = self.backup_keep {
            schedule = schedule.keep(count).map_err(explain)?;
        }
        if let Some(Period(timeout)) = self.backup_timeout {
            schedule = schedule.timeout(timeout);
        }
        let schedule = schedule.s3(self.s3.options()).staging_dir(staging_dir);
        Ok(Some(schedule.timeout_flag("--backup-timeout")))
    }
}

/// Names the flag that `error` is about. `to` is the value of `--backup-to`.
fn explain(error: ScheduleError, to: &str) -> String {
    match error {
        ScheduleError::EmptyCommand => "--backup-to: pipe: must be followed by a command".into(),
        ScheduleError::Interval => format!("--backup-every: {error}"),
        ScheduleError::KeepsNothing => format!("--backup-keep: {error}"),
        ScheduleError::KeepWithCommand => {
            "--backup-keep cannot be used with pipe:, because only the command knows where the archives are".into()
        }
        _ => format!("--backup-to: {to:?} is not a directory, s3://BUCKET/PREFIX or pipe:COMMAND"),
    }
}

/// Checks the syntax of a destination, and expands `~` in a path.
fn expand(text: &str) -> Result<PathBuf, String> {
    match Location::parse(text.into())? {
        Location::Path(path) => paths::parse(&path),
        _ => Ok(text.into()),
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
        let schedule = flags.options.schedule(Path::new("archives"))?;
        Ok(serde_json::to_string(&schedule.as_ref().map(BackupSchedule::summary)).unwrap())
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
