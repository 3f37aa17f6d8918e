//! Which databases a client may select, and what it may do in them.

use kvs::Database;
use kvs_frontend::access::users::User;
use kvs_frontend::port::RedisStrings;

use super::client::Client;
use super::flag::Flag;
use super::ordering;
use super::server::Server;
use super::spec::Command;
use crate::wire::{CommandResult, ErrorReply, Request, decimal};

/// Returns the database in which the client's next command runs. A user with a home database can't select the real database
/// 0, so its commands that work only there run there directly.
pub(crate) fn of(client: &Client, command: Option<&Command>) -> Database {
    if let Some(queue) = &client.transaction {
        return queue.database;
    }
    let Some(command) = command.filter(|_| !client.database.is_zero()) else {
        return client.database;
    };
    let is_unmapped = client.database == client.home() && command.has(Flag::OnlyDatabase0)
        || client.follows_ring() && command.has(Flag::NeverMoved);
    if is_unmapped { Database::ZERO } else { client.database }
}

/// Parses the number of a database that `server` and `user` can use. The number 0 means the user's home database.
pub(crate) fn parse(server: &Server, user: &User, word: &[u8]) -> Result<Database, ErrorReply> {
    let number: i64 = decimal(word).ok_or_else(ErrorReply::integer)?;
    let database = u8::try_from(number).ok().and_then(Database::new);
    let database = database.ok_or_else(|| ErrorReply::new("ERR DB index is out of range"))?;
    let database = if database.is_zero() { user.home_or(server.database_0()) } else { database };
    user.check_database(database)?;
    if !database.is_zero() && server.strings == RedisStrings::Ring {
        return Err(ordering::unavailable("a database other than 0"));
    }
    Ok(database)
}

/// Returns the database that a `SELECT` request names.
pub(crate) fn selected_by(
    server: &Server,
    user: &User,
    request: &[Vec<u8>],
) -> Result<Database, ErrorReply> {
    parse(server, user, request.get(1).ok_or_else(|| ErrorReply::arity("select"))?)
}

/// Rejects a request that would reach data outside `database`.
pub(crate) fn check(database: Database, command: &Command, request: &Request) -> CommandResult {
    let name = command.name;
    if database.is_zero() {
        if !command.has(Flag::StoredNames) {
            command.keys(request).try_for_each(|key| check_key(database, key))?;
        }
    } else if command.has(Flag::OnlyDatabase0) {
        return Err(ErrorReply::new(format!(
            "ERR {name} works only in database 0; nothing was changed; send SELECT 0 first"
        )));
    }
    Ok(())
}

/// Rejects a key of database 0 that would be one of another database.
pub(crate) fn check_key(database: Database, key: &[u8]) -> CommandResult {
    match database.is_zero() && Database::is_reserved(key) {
        true => Err(ErrorReply::new(
            "ERR the key starts with a prefix that is reserved for databases 1 to 15; nothing was changed",
        )),
        false => Ok(()),
    }
}

/// Returns whether `command` does the same in a transaction on its keys as outside one.
pub(crate) fn fits_transaction(command: &Command) -> bool {
    command.accesses_data()
        && ![Flag::Blocking, Flag::NoMulti, Flag::OwnTransactions].iter().any(|it| command.has(*it))
}

impl Client {
    /// Returns the commands that `request` will run, each with its database: none if it is queued, and the queued ones for `EXEC`.
    pub(crate) fn about_to_run<'a>(
        &'a self,
        command: &'a Command,
        request: &'a Request,
    ) -> Vec<(Database, &'a Command, &'a Request)> {
        match &self.transaction {
            Some(queue) if command.name == "EXEC" => Vec::from_iter(queue.commands()),
            None if self.authenticated => vec![(of(self, Some(command)), command, request)],
            _ => Vec::new(),
        }
    }
}
