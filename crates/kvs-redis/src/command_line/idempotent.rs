//! Commands with an idempotency key. Where it can, such a command runs as `MULTI`, the command and `EXEC ID key`.

use kvs::Database;
use kvs_frontend::access::users::User;
use kvs_frontend::port::RedisStrings;
use kvs_frontend::port::command_line::Effect;

use crate::call::{Flag, Server, access};
use crate::commands::registry;
use crate::wire::inline;

/// Returns what `line` would change.
pub(super) fn effect(server: &Server, user: &User, database: Database, line: &str) -> Effect {
    let request = inline::words(line.as_bytes()).unwrap_or_default();
    let Some(command) = request.first().and_then(|name| registry::find(name)) else {
        return Effect::None;
    };
    let is_script = command.has(Flag::RunsScript);
    let is_refused = user.is_read_only_password()
        || !command.accepts_arity(request.len())
        || access::check(user, user.resolve(database), command, &request).is_err();
    if is_refused || !command.may_write(&request) {
        return Effect::None;
    }
    // Outside of a transaction, a command such as `MSET` may have keys in several buckets.
    let mut keys = command.keys(&request);
    let is_in_one_bucket =
        keys.next().is_some_and(|first| is_script || keys.all(|key| key == first));
    let allows_multi = server.strings == RedisStrings::Entity
        && !command.has(Flag::NoMulti)
        && !command.has(Flag::OtherDatabases);
    if is_in_one_bucket && allows_multi {
        Effect::Transaction
    } else if command.has(Flag::Admin) {
        Effect::Admin
    } else {
        Effect::Other
    }
}
