//! `kvs token`: issues a read token.

use std::time::Duration;

use kvs::Database;
use kvs::env::{Clock, SystemClock};
use kvs_frontend::access::token::{MemberView, TokenKeys};
use kvs_frontend::error::{Failure, Result};
use kvs_terminal::Output;
use serde_json::json;

use crate::cli::args::TokenArgs;

/// Prints a token. It needs neither a store nor a server.
pub(crate) fn run(
    TokenArgs { key_file, prefixes, member, boards, friends, top, ttl }: TokenArgs,
    database: Database,
    out: &mut Output,
) -> Result {
    let now = Duration::from_millis(SystemClock::default().now_ms());
    let expires_s = (now + ttl.0).as_millis().div_ceil(1_000) as u64;
    let view = member.map(|member| MemberView { member, boards, friends, top: top.unwrap_or(0) });
    let token =
        TokenKeys::read(&key_file, "--key-file")?.issue_with(database, prefixes, view, expires_s);
    let token =
        token.map_err(|error| Failure::Refused(format!("cannot sign the token: {error}")))?;
    out.line(&token, &json!({ "token": token, "exp": expires_s }))
}
