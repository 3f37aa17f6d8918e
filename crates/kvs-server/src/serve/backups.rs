//! The flags of backups and of a standby.

use std::path::{Path, PathBuf};

use clap::Args;
use clap::builder::BoolishValueParser;
use kvs_frontend::parse::period::Period;
use kvs_terminal::paths;
use kvs_transfer::location::{Location, S3Options};

use crate::backups::{BackupSchedule, ScheduleError, StandbyOptions};
use crate::s3_flags::{KeyArgs, S3Args};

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
    /// Also ship the logs to --backup-to every few seconds, so that you can restore to any time and run a standby [default: false]
    #[arg(long, env = "KVS_BACKUP_CONTINUOUS", hide_env_values = true)]
    #[arg(num_args = 0..=1, default_missing_value = "true", require_equals = true)]
    #[arg(value_name = "BOOL", value_parser = BoolishValueParser::new(), hide_possible_values = true)]
    backup_continuous: Option<bool>,
    /// Follow the continuous backup in a directory or under s3://BUCKET/PREFIX, and refuse writes until `kvs dump promote`. Use it
    /// on all nodes of an empty cluster
    #[arg(long, env = "KVS_STANDBY_OF", hide_env_values = true, value_name = "LOCATION")]
    standby_of: Option<String>,
    /// How far the standby stays behind, e.g. 1h, so that you can stop a mistake before it arrives [default: none]
    #[arg(long, env = "KVS_STANDBY_DELAY", hide_env_values = true, value_name = "TIME")]
    standby_delay: Option<Period>,
    /// ID of the cluster to follow, if --standby-of has the backups of several; `kvs dump list` shows the IDs
    #[arg(long, env = "KVS_STANDBY_CLUSTER", hide_env_values = true, value_name = "ID")]
    standby_cluster: Option<String>,
    /// URL of the S3-compatible server of --standby-of. If it needs other credentials, set KVS_STANDBY_AWS_ACCESS_KEY_ID and
    /// KVS_STANDBY_AWS_SECRET_ACCESS_KEY [default: --s3-endpoint]
    #[arg(long, env = "KVS_STANDBY_S3_ENDPOINT", hide_env_values = true, value_name = "URL")]
    standby_s3_endpoint: Option<String>,
    /// Region of the bucket in --standby-of [default: AWS_REGION]
    #[arg(long, env = "KVS_STANDBY_S3_REGION", hide_env_values = true, value_name = "REGION")]
    standby_s3_region: Option<String>,
    #[command(flatten)]
    s3: S3Args,
    #[command(flatten)]
    keys: KeyArgs,
}

impl BackupOptions {
    /// Validates the options. Returns `None` if there is no schedule.
    pub(super) fn schedule(&self, staging_dir: &Path) -> Result<Option<BackupSchedule>, String> {
        let is_continuous = self.backup_continuous.unwrap_or_default();
        let Some(to) = &self.backup_to else {
            if is_continuous {
                return Err("--backup-continuous requires --backup-to".to_owned());
            }
            if self.backup_every.or(self.backup_timeout).is_some() || self.backup_keep.is_some() {
                return Err(
                    "--backup-every, --backup-keep and --backup-timeout require --backup-to"
                        .to_owned(),
                );
            }
            if self.keys.backup_key_file.is_some() && self.standby_of.is_none() {
                return Err("--backup-key-file requires --backup-to or --standby-of".to_owned());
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
        if is_continuous {
            schedule = schedule.continuous().map_err(explain)?;
        }
        schedule.keys.clone_from(&self.keys.backup_key_file);
        let schedule = schedule.s3(self.s3.options()).staging_dir(staging_dir);
        Ok(Some(schedule.timeout_flag("--backup-timeout")))
    }

    /// Validates the options of a standby. Returns `None` if the node is not to be one.
    pub(super) fn standby(&self, staging_dir: &Path) -> Result<Option<StandbyOptions>, String> {
        let Some(of) = &self.standby_of else {
            if self.standby_delay.is_some() || self.standby_cluster.is_some() {
                return Err("--standby-delay and --standby-cluster require --standby-of".to_owned());
            }
            if self.standby_s3_endpoint.is_some() || self.standby_s3_region.is_some() {
                return Err(
                    "--standby-s3-endpoint and --standby-s3-region require --standby-of".to_owned()
                );
            }
            return Ok(None);
        };
        let location = expand(of).map_err(|problem| format!("--standby-of: {problem}"))?;
        let options = StandbyOptions::of(location).ok().filter(|_| !of.starts_with("pipe:"));
        let mut options =
            options.ok_or("--standby-of must be a directory or s3://BUCKET/PREFIX")?;
        if let Some(Period(delay)) = self.standby_delay {
            options = options.delay(delay);
        }
        if let Some(id) = &self.standby_cluster {
            if id.is_empty() || !id.chars().all(|c| c.is_ascii_hexdigit() || c == '-') {
                return Err(format!(
                    "--standby-cluster: {id:?} is not a cluster's ID; `kvs dump list` shows the IDs"
                ));
            }
            options = options.cluster(id);
        }
        if let Some(region) = &self.standby_s3_region {
            options = options.s3_region(region);
        }
        options.keys.clone_from(&self.keys.backup_key_file);
        let shared = self.s3.options();
        let s3 =
            S3Options { endpoint: self.standby_s3_endpoint.clone().or(shared.endpoint), ..shared };
        let options = with_own_credentials(options, |name| std::env::var(name).ok())?;
        Ok(Some(options.s3(s3).staging_dir(staging_dir)))
    }
}

/// Adds the standby's own S3 credentials, if the environment has any. They have no flags, which other users could see.
fn with_own_credentials(
    options: StandbyOptions,
    variable: impl Fn(&str) -> Option<String>,
) -> Result<StandbyOptions, String> {
    const ID: &str = "KVS_STANDBY_AWS_ACCESS_KEY_ID";
    const SECRET: &str = "KVS_STANDBY_AWS_SECRET_ACCESS_KEY";
    const TOKEN: &str = "KVS_STANDBY_AWS_SESSION_TOKEN";
    match [ID, SECRET, TOKEN].map(|name| variable(name).filter(|value| !value.is_empty())) {
        [None, None, None] => Ok(options),
        [Some(id), Some(secret), token] => {
            Ok(options.s3_credentials(&id, &secret, token.as_deref()))
        }
        _ => Err(format!(
            "the standby's own S3 credentials are incomplete; set both {ID} and {SECRET}"
        )),
    }
}

/// Names the flag that `error` is about. `to` is the value of `--backup-to`.
fn explain(error: ScheduleError, to: &str) -> String {
    match error {
        ScheduleError::EmptyCommand => "--backup-to: pipe: must be followed by a command".into(),
        ScheduleError::Interval => format!("--backup-every: {error}"),
        ScheduleError::KeepsNothing => format!("--backup-keep: {error}"),
        ScheduleError::ContinuousWithCommand => format!("--backup-continuous: {error}"),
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
        let _standby = flags.options.standby(Path::new("archives"))?;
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
    fn a_standby_has_a_whole_key_of_its_own_or_none() {
        for (suffixes, expected) in [
            (&[][..], Some(false)),
            (&["_ID", "_KEY"], Some(true)),
            (&["_ID", "_KEY", "_TOKEN"], Some(true)),
            (&["_ID"], None),
            (&["_TOKEN"], None),
        ] {
            let variable =
                |name: &str| suffixes.iter().any(|it| name.ends_with(it)).then(|| "x".to_owned());
            let options = with_own_credentials(StandbyOptions::of("s3://b").unwrap(), variable);
            let has_own = options.ok().and_then(|it| it.summary()["has_own_credentials"].as_bool());
            assert_eq!(has_own, expected, "{suffixes:?}");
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
            ("--backup-key-file k", "requires --backup-to or --standby-of"),
            ("--backup-continuous", "requires --backup-to"),
            ("--backup-to pipe:cat --backup-continuous", "not a command"),
            ("--standby-delay 1h", "require --standby-of"),
            ("--standby-s3-region eu-west-1", "require --standby-of"),
            ("--standby-of pipe:cat", "must be a directory"),
            ("--standby-of d --standby-cluster kvs", "not a cluster's ID"),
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
