//! Checks a request against the rights of a user, as its row [declares](Needs).
//!
//! A connection checks each request before it runs or queues it, and a script checks each of its calls. Keys that a request
//! doesn't name are left to its handler, which has the user in its [`Call`].

use kvs::{Board, BoardError, CallOptions, Database, DbaError};
use kvs_frontend::access::users::refusals::Reason;
use kvs_frontend::access::users::{Denied, Right, User};
use kvs_frontend::access::{check_key, may_read};

use super::context::Call;
use super::flag::Flag;
use super::key_spec::KeyFlag;
use super::spec::{Command, Needs};
use crate::wire::{CommandResult, Request, shown};

/// Checks that `user` may send `request` in `database`. For the read-only password, see [`Command::is_read_only`] instead.
pub(crate) fn check(
    user: &User,
    database: Database,
    command: &Command,
    request: &Request,
) -> Result<(), Denied> {
    if user.is_unrestricted() || user.is_read_only_password() || command.has(Flag::NoAuth) {
        return Ok(());
    }
    let info = command.info_of(request);
    user.check_command(&info)?;
    match command.needs_for(info.subcommand) {
        Needs::Login | Needs::Keys => {
            refused_key(user, database, command, request).map_or(Ok(()), |(denied, _)| Err(denied))
        }
        Needs::Database => user.check_database(database),
        Needs::Custom(check) => check(user, database, request),
        Needs::Admin | Needs::Subcommands(_) => user.check_admin(),
    }
}

/// Checks the keys of the command's key specs. If one is refused, returns why, and that key if it can be located.
pub(crate) fn refused_key<'a>(
    user: &User,
    database: Database,
    command: &Command,
    request: &'a Request,
) -> Option<(Denied, Option<&'a Vec<u8>>)> {
    for spec in command.key_specs.iter().filter(|spec| spec.is_key()) {
        let Some(keys) = spec.keys(request) else {
            // A handler may accept a count that the spec doesn't, such as `01`. `OBJECT HELP` is too short for a key.
            return (request.len() > 2 && !user.is_admin()).then_some((Denied::Key, None));
        };
        let flags = spec.flags_for(request);
        let writes = !flags.contains(&KeyFlag::RO);
        let reads = !writes || flags.contains(&KeyFlag::Access);
        // Scripts get an empty key in place of one that they won't use.
        for key in keys.filter(|key| !key.is_empty() || !command.has(Flag::RunsScript)) {
            for (is_needed, right) in [(reads, Right::Read), (writes, Right::Write)] {
                if is_needed && let Err(denied) = check_key(user, right, database, key) {
                    return Some((denied, Some(key)));
                }
            }
        }
    }
    None
}

/// Returns the key or channel for which a request was refused, or else its command.
pub(crate) fn refused_object(
    reason: Reason,
    user: &User,
    database: Database,
    command: &Command,
    request: &Request,
) -> String {
    let is_refused_channel = |channel: &&Vec<u8>| match command.name {
        "PSUBSCRIBE" => user.check_channel_pattern(channel).is_err(),
        _ => user.check_channel(channel).is_err(),
    };
    let name = match reason {
        Reason::Key => refused_key(user, database, command, request).and_then(|it| it.1),
        Reason::Channel => request.iter().skip(1).find(is_refused_channel),
        _ => None,
    };
    name.map_or_else(|| command.info_of(request).full_name(), |name| shown(name))
}

/// Checks that the user may both read and write `key`.
pub(crate) fn check_read_write(user: &User, database: Database, key: &[u8]) -> Result<(), Denied> {
    [Right::Read, Right::Write].into_iter().try_for_each(|it| check_key(user, it, database, key))
}

/// Returns the first argument of a request, which most commands take as their key.
pub(crate) fn first_argument(request: &Request) -> &[u8] {
    request.get(1).map_or(&[], Vec::as_slice)
}

impl Call {
    /// Checks that the user has `right` to a key of the selected database.
    pub(crate) fn check_key(&self, right: Right, key: &[u8]) -> Result<(), Denied> {
        check_key(&self.user, right, self.database, key)
    }

    /// If the key with the stored name `source` is a board with a shared feed, checks that the user may write that feed in `target`,
    /// as a copy of the board will.
    pub(crate) async fn check_shared_feed(
        &self,
        source: &[u8],
        target: Database,
        options: CallOptions,
    ) -> CommandResult {
        if self.user.is_admin() {
            return Ok(());
        }
        let board: Board = self.entities().all_databases().existing_board(source).with(options);
        let info = match Box::pin(board.info()).await {
            Err(BoardError::Dba(DbaError::WrongType { .. })) => None,
            info => info?,
        };
        let feed = info.as_ref().and_then(|it| it.rules.shared_feed());
        Ok(feed
            .map_or(Ok(()), |feed| check_key(&self.user, Right::Write, target, feed.as_bytes()))?)
    }

    /// Returns whether the user may read a key of the selected database.
    pub(crate) fn may_read(&self, key: &[u8]) -> bool {
        may_read(&self.user, self.database, key)
    }
}
