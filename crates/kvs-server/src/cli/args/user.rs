//! The arguments of `kvs user`.

use std::path::PathBuf;

use clap::{ArgGroup, Args, Subcommand};
use kvs::Database;
use kvs_terminal::paths;

#[derive(Debug, Subcommand)]
pub(crate) enum UserCommand {
    /// Add a user, and print its generated password
    ///
    /// Without --prefix, --read and --write apply to all keys. Without --home or --databases, the user can access all
    /// databases except other users' home databases. Once the first admin is added, clients must log in.
    #[command(group(ArgGroup::new("any").args(["read", "write", "admin", "rules"]).multiple(true).required(true)))]
    Add {
        /// Name of the user
        name: String,
        #[command(flatten)]
        rights: Rights,
        #[command(flatten)]
        password: NewPassword,
    },
    /// Change a user's rights, or replace its passwords
    ///
    /// Settings that you omit stay unchanged, but --prefix and --databases replace the previous lists. The change also
    /// applies to open connections, and closes those that logged in with a replaced password.
    Set {
        /// Name of the user
        name: String,
        #[command(flatten)]
        rights: Rights,
        #[command(flatten)]
        password: NewPassword,
    },
    /// Rotate a user's password without downtime
    ///
    /// Adds a second password and prints it. Once all clients use the new password, remove the old one with --finish.
    Rotate {
        /// Name of the user
        name: String,
        /// Remove all passwords except the newest
        #[arg(long, conflicts_with = "new_password_file")]
        finish: bool,
        #[command(flatten)]
        password: NewPassword,
    },
    /// Let a disabled user log in again
    Enable {
        /// Name of the user
        name: String,
    },
    /// Refuse a user's logins, and close its connections
    ///
    /// Disabling the user `default` refuses all clients that don't log in. The passwords in the nodes' --password-file
    /// and --read-password-file keep working.
    Disable {
        /// Name of the user
        name: String,
    },
    /// Remove a user, and close its connections
    Remove {
        /// Name of the user
        name: String,
    },
    /// Print a user's state and rules
    Show {
        /// Name of the user
        name: String,
    },
    /// List all users
    List,
}

/// What a user may do.
#[derive(Debug, Args)]
pub(crate) struct Rights {
    /// Allow reads and subscriptions
    #[arg(long)]
    pub(crate) read: bool,
    /// Allow reads, writes, scripts and publishing
    #[arg(long)]
    pub(crate) write: bool,
    /// Allow everything, including FLUSHALL, ring changes, backups and changes to users
    #[arg(long, conflicts_with_all = ["prefixes", "home", "databases"])]
    pub(crate) admin: bool,
    /// Allow only keys and channels under this prefix; repeatable. player/1 covers player/1/bag, but not player/10. A prefix
    /// that ends in / or : covers all names that start with it, and an empty one all names
    #[arg(long = "prefix", value_name = "TEXT")]
    pub(crate) prefixes: Vec<String>,
    /// Serve this database to the user as database 0. The user can access no others, unless --databases lists them
    #[arg(long, value_name = "N")]
    pub(crate) home: Option<Database>,
    /// Allow only these databases, e.g. 1,2
    #[arg(long, value_name = "N,...", value_delimiter = ',')]
    pub(crate) databases: Vec<Database>,
    /// Also apply this rule of ACL SETUSER, e.g. -flushdb or '%R~shared:*'; repeatable
    #[arg(long = "rule", value_name = "RULE", allow_hyphen_values = true)]
    pub(crate) rules: Vec<String>,
}

/// Where a new password comes from.
#[derive(Debug, Args)]
pub(crate) struct NewPassword {
    /// Read the user's new password from this file, or from stdin for -
    #[arg(long, value_name = "FILE", value_parser = paths::parser())]
    pub(crate) new_password_file: Option<PathBuf>,
}
