//! Detects a server of an older release behind a client connection.
//!
//! Nodes know each other's protocol version, but a client negotiates none. An older server rejects a newer command with a
//! decode error, which corrupt data can also cause. To tell the two apart, the client sends a no-op of the same release.

use std::sync::Arc;

use kvs_core::entity::operation::Since;
use kvs_core::{CallOptions, DbaError, Result};

use super::entities::Entities;
use crate::command::BEFORE_UPGRADE;
use crate::protocol::{KeyCommand, LeaseCommand, Several};
use crate::registry::{Command, Failure};
use crate::reply::Answer;

/// Sends `command` through `entities`. If the server is too old for it, the reply says so.
pub(super) async fn run<E: Entities + ?Sized>(
    entities: &E,
    name: &Arc<[u8]>,
    command: Command,
    options: &CallOptions,
) -> Result<Answer> {
    let mut reply = entities.execute(name, command.to_bytes()?, options).await?;
    let (command, claim) = command.split_claim();
    if claim.is_some() && reply.is_decode_failure() {
        // An older server knows no claims, and has no shapes to check them against.
        reply = entities.execute(name, command.to_bytes()?, options).await?;
    }
    // A transaction that gets no lease continues without one, whatever the reason.
    if !reply.is_decode_failure() || matches!(command, Command::Lease(_)) {
        return Ok(reply);
    }
    let too_new = || DbaError::Unsupported { operation: "this command", on: BEFORE_UPGRADE }.into();
    let keyed = command.clone().split_key().map(|(inner, _)| inner.since());
    let (no_op, failure) = match command.since().max(keyed.unwrap_or(Since::FirstRelease)) {
        Since::FirstRelease => return Ok(reply),
        Since::SecondRelease => {
            let empty = Several { is_query: true, commands: Vec::new() };
            (Command::Several(empty), Failure::unknown_command())
        }
        Since::Level2 => (Command::Lease(LeaseCommand::Release { id: 0 }), too_new()),
        _ => (Command::Key(KeyCommand::CheckLevel3), too_new()),
    };
    let probe = entities.execute(name, no_op.to_bytes()?, options).await;
    Ok(if probe.is_ok_and(|probe| probe.is_decode_failure()) { failure.into() } else { reply })
}
