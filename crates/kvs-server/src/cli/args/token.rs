//! Arguments of `kvs token`.

use std::path::PathBuf;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use kvs_frontend::parse::period::Period;
use kvs_terminal::paths;

#[derive(Debug, Args)]
pub(crate) struct TokenArgs {
    /// File with the signing key, the same as the nodes' --token-key-file; if it has two keys, the first one signs
    #[arg(long, env = "KVS_TOKEN_KEY_FILE", hide_env_values = true, value_name = "FILE")]
    #[arg(value_parser = paths::parser())]
    pub(crate) key_file: PathBuf,
    /// Allow reading the keys under this prefix; repeatable
    #[arg(long = "prefix", value_name = "PREFIX", required_unless_present = "member", num_args = 1..)]
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) prefixes: Vec<String>,
    /// Allow reading this member's own entry, neighbours, cohort and results on the boards in --board
    #[arg(long, requires = "boards")]
    pub(crate) member: Option<String>,
    /// With --member: prefix of the boards that the member may read; repeatable
    #[arg(long = "board", value_name = "PREFIX", requires = "member", num_args = 1..)]
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) boards: Vec<String>,
    /// With --member: also allow ranking the member among these friends; repeatable
    #[arg(long = "friend", value_name = "MEMBER", requires = "member", num_args = 1..)]
    pub(crate) friends: Vec<String>,
    /// With --member: also allow reading the best N entries [default: 0]
    #[arg(long, value_name = "N", requires = "member")]
    pub(crate) top: Option<u32>,
    /// Time until the token expires, e.g. 30s, 12h or 7d
    #[arg(long, value_name = "TIME", default_value = "1h")]
    pub(crate) ttl: Period,
}
