//! The flags that both `kvs serve` and `kvs dump` need to reach backups: S3-compatible storage, and keys.

use clap::Args;
use clap::builder::{BoolishValueParser, TypedValueParser};
use kvs_frontend::error::Result;
use kvs_terminal::paths;
use kvs_transfer::location::{KeyFile, S3Options};

/// How to reach S3-compatible storage. Credentials come only from the environment.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct S3Args {
    /// URL of the S3-compatible server for s3:// locations [default: AWS_ENDPOINT_URL, or Amazon S3]
    #[arg(long, env = "KVS_S3_ENDPOINT", hide_env_values = true, value_name = "URL")]
    pub(crate) s3_endpoint: Option<String>,
    /// If AWS_ACCESS_KEY_ID is not set, get S3 credentials from the instance or container metadata service [default:
    /// false]
    #[arg(long, env = "KVS_S3_INSTANCE_CREDENTIALS", hide_env_values = true)]
    #[arg(num_args = 0..=1, default_missing_value = "true", require_equals = true)]
    #[arg(value_name = "BOOL", value_parser = BoolishValueParser::new(), hide_possible_values = true)]
    pub(crate) s3_instance_credentials: Option<bool>,
}

impl S3Args {
    /// Returns the options, with defaults for the flags that weren't given.
    pub(crate) fn options(&self) -> S3Options {
        S3Options {
            endpoint: self.s3_endpoint.clone(),
            instance_credentials: self.s3_instance_credentials.unwrap_or_default(),
        }
    }
}

/// The keys that encrypt and decrypt backups.
#[derive(Clone, Debug, Args)]
pub(crate) struct KeyArgs {
    /// File with the age keys of backups, from `kvs dump keygen`. The first key encrypts, and all keys decrypt [default: no
    /// encryption]
    #[arg(long, env = "KVS_BACKUP_KEY_FILE", hide_env_values = true, value_name = "FILE")]
    #[arg(value_parser = paths::parser().map(KeyFile::new))]
    pub(crate) backup_key_file: Option<KeyFile>,
}

impl KeyArgs {
    /// Returns the key file, if there is one, after checking that it is usable.
    pub(crate) fn checked(&self) -> Result<Option<&KeyFile>> {
        self.backup_key_file.as_ref().map(|keys| keys.check().map(|_| keys)).transpose()
    }
}
