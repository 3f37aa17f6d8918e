//! Which databases a client may select, and what it may do in them.

use kvs::{Database, DbaError};

use super::{Command, CommandResult, ErrorReply, Request, ordering};
use crate::frontend::RedisStrings;
use crate::resp::request::decimal;
use crate::resp::server::Server;

/// The prefixes of the commands that belong to no numbered database: those on records, and those of
/// typed clients, which send stored names.
const ONLY_IN_DATABASE_0: [&str; 2] = ["ENTITY.", "RING."];

/// Parses the number of a database that `server` can use.
pub(super) fn parse(server: &Server, word: &[u8]) -> Result<Database, ErrorReply> {
    let number: i64 = decimal(word).ok_or_else(ErrorReply::integer)?;
    let database = u8::try_from(number).ok().and_then(Database::new);
    let database = database.ok_or_else(|| ErrorReply::new("ERR DB index is out of range"))?;
    if database.is_zero() {
        return Ok(database);
    }
    let operation = "a database other than 0";
    if server.strings == RedisStrings::Ring {
        return Err(ordering::unavailable(operation));
    }
    if server.kvs.node().is_some_and(|node| !node.entities().is_upgraded()) {
        return Err(DbaError::Unsupported { operation, on: "before `kvs ring upgrade`" }.into());
    }
    Ok(database)
}

/// Returns the database that a `SELECT` request names.
pub(super) fn selected_by(server: &Server, request: &[Vec<u8>]) -> Result<Database, ErrorReply> {
    parse(server, request.get(1).ok_or_else(|| ErrorReply::arity("select"))?)
}

/// Rejects a request that would reach data outside `database`.
pub(crate) fn check(database: Database, command: &Command, request: &Request) -> CommandResult {
    let name = command.name;
    if database.is_zero() {
        if command.keys(request).any(|key| Database::is_reserved(key))
            && !name.starts_with("ENTITY.")
        {
            return Err(ErrorReply::new(
                "ERR the key starts with a prefix that is reserved for databases 1 to 15; nothing was changed",
            ));
        }
    } else if command.accesses_data() && ONLY_IN_DATABASE_0.iter().any(|it| name.starts_with(it)) {
        return Err(ErrorReply(format!(
            "ERR {name} works only in database 0; nothing was changed; send SELECT 0 first"
        )));
    }
    Ok(())
}
