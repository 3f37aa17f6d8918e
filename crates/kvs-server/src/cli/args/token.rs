//! Arguments of `kvs token`.

use std::path::PathBuf;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use kvs_frontend::parse::period::Period;
use kvs_terminal::paths;

#[derive(Debug, Args)]
pub(crate) struct TokenArgs {
    /// The file of `kvs serve --token-key-file`; its first key signs the token
    #[arg(long, env = "KVS_TOKEN_KEY_FILE", hide_env_values = true, value_name = "FILE")]
    #[arg(value_parser = paths::parser())]
    pub(crate) key_file: PathBuf,
    /// Names that the token may read; repeatable
    #[arg(long = "prefix", value_name = "PREFIX", required_unless_present = "member", num_args = 1..)]
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) prefixes: Vec<String>,
    /// A member whose own view of the boards in --board the token may read: its entry, neighbours, cohort and results
    #[arg(long, requires = "boards")]
    pub(crate) member: Option<String>,
    /// Boards of the member's view; repeatable
    #[arg(long = "board", value_name = "PREFIX", requires = "member", num_args = 1..)]
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) boards: Vec<String>,
    /// Other members that the view includes; repeatable
    #[arg(long = "friend", value_name = "MEMBER", requires = "member", num_args = 1..)]
    pub(crate) friends: Vec<String>,
    /// Number of best entries that the view includes [default: 0]
    #[arg(long, value_name = "N", requires = "member")]
    pub(crate) top: Option<u32>,
    /// Time until the token expires, e.g. 30s, 12h or 7d
    #[arg(long, value_name = "TIME", default_value = "1h")]
    pub(crate) ttl: Period,
}
