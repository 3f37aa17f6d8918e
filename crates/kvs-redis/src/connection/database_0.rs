//! Prepares a request while the keys of database 0 [are moving](crate::commands::database_0).

use std::time::Duration;

use kvs::Database;
use kvs::internal::{MovePhase, RedisSettings};
use tokio::time::{Instant, timeout};

use super::outage;
use crate::call::{Client, Command, Flag};
use crate::commands::database_0::{needs_all_keys, pull, still_moving};
use crate::wire::{CommandResult, Request};

/// How long a request waits for the settings, or for a phase of the move.
const WAIT_MAX: Duration = Duration::from_secs(10);
/// How long a connection's requests fail without waiting after one has timed out, so that a pipeline waits only once.
const FAIL_FAST_FOR: Duration = Duration::from_secs(1);

/// Returns whether the client's requests need no preparation.
pub(super) fn is_settled(client: &Client) -> bool {
    client.server.settings.confirmed().is_some_and(|it| {
        it.phase == MovePhase::Idle && client.database_0.is_none_or(|known| known == it.database)
    })
}

/// Waits until the keys of `request` are in the client's database. No command may be in flight.
pub(super) async fn prepare(
    client: &mut Client,
    command: &Command,
    request: &Request,
) -> CommandResult {
    let server = client.server.clone();
    if client.authenticated && server.is_refused_by_standby(command, request) {
        return Err(kvs::DbaError::Standby.into());
    }
    loop {
        client.update_database_0();
        let mut commands = client.about_to_run(command, request);
        commands.retain(|(_, it, _)| {
            (it.accesses_data() || it.has_keys()) && !it.has(Flag::OnlyDatabase0)
        });
        let may_be_stale = client.session.is_some()
            && !commands.iter().any(|(_, it, request)| it.may_write(request));
        let usable = || match server.settings.get() {
            Some(it) if may_be_stale && it.phase == MovePhase::Idle => Some(it),
            _ => server.settings.confirmed(),
        };
        let settings = usable();
        if let Some(RedisSettings { database, phase, .. }) = settings {
            if client.database_0.is_some_and(|known| known != database) {
                continue;
            }
            let reaches =
                |from: Database, it: &Command| from == database || it.has(Flag::OtherDatabases);
            commands.retain(|(from, it, _)| phase != MovePhase::Idle && reaches(*from, it));
            let waits = commands.iter().any(|(_, it, request)| needs_all_keys(it, request));
            if phase == MovePhase::Moving && !waits {
                let keys = commands
                    .iter()
                    .flat_map(|(_, it, request)| it.keys(request))
                    .cloned()
                    .collect();
                return pull(server, database, keys).await;
            }
        }
        if commands.is_empty() {
            return Ok(());
        }
        if client.authenticated {
            outage::check(client, command)?;
        }
        if let Some((at, error)) = &client.settings_timeout
            && at.elapsed() < FAIL_FAST_FOR
        {
            return Err(error.clone());
        }
        if timeout(WAIT_MAX, server.settings.wait_for(|| usable() != settings)).await.is_err() {
            let error = server.check_settings().await.err().unwrap_or_else(still_moving);
            client.settings_timeout = Some((Instant::now(), error.clone()));
            return Err(error);
        }
    }
}
