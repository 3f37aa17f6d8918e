//! The `redis` table.

use mlua::{Error, Lua, Result, Table, Value};

use super::convert::{self, tagged};
use super::host::Context;
use super::libraries::function::{Arguments, as_number, define};
use super::source::digest;
use super::stop::{self, Stop};
use crate::wire::{ErrorReply, Limits, Protocol, REDIS_VERSION, Response};

const TARGET: &str = "kvs::resp::script::redis";

const CONSTANTS: [(&str, u8); 9] = [
    ("LOG_DEBUG", 0),
    ("LOG_VERBOSE", 1),
    ("LOG_NOTICE", 2),
    ("LOG_WARNING", 3),
    ("REPL_NONE", 0),
    ("REPL_AOF", 1),
    ("REPL_SLAVE", 2),
    ("REPL_REPLICA", 2),
    ("REPL_ALL", 3),
];
const WRONG_ARGUMENT: &str = "ERR Lua redis lib command arguments must be strings or integers";
/// The maximum length of a logged message.
const LOG_BYTES_MAX: usize = 1_024;

/// An error that scripts see as a table with the field `err`. Its text starts with a code such as `ERR`.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(super) struct CommandError(pub(super) String);

fn raise<T>(text: &str) -> Result<T> {
    Err(Error::external(CommandError(format!("ERR {text}"))))
}

pub(super) fn library(lua: &Lua) -> Result<Table> {
    let redis = lua.create_table_from(CONSTANTS)?;
    let parts = REDIS_VERSION.split('.').filter_map(|part| part.parse().ok());
    redis.raw_set("REDIS_VERSION_NUM", parts.fold(0, |number, part: u32| (number << 8) | part))?;
    redis.raw_set("REDIS_VERSION", REDIS_VERSION)?;

    define(lua, &redis, "call", call)?;
    define(lua, &redis, "pcall", pcall)?;
    define(lua, &redis, "acl_check_cmd", acl_check_cmd)?;
    define(lua, &redis, "breakpoint", |_| Ok(false))?;
    define(lua, &redis, "debug", |_| Ok(()))?;
    define(lua, &redis, "error_reply", |arguments| reply_table(arguments, "err", with_code))?;
    define(lua, &redis, "log", log)?;
    define(lua, &redis, "replicate_commands", |_| Ok(true))?;
    define(lua, &redis, "set_repl", set_repl)?;
    define(lua, &redis, "setresp", setresp)?;
    define(lua, &redis, "sha1hex", sha1hex)?;
    define(lua, &redis, "status_reply", |arguments| reply_table(arguments, "ok", <[u8]>::to_vec))?;
    Ok(redis)
}

fn call(arguments: &Arguments<'_>) -> Result<Value> {
    let reply = execute(arguments)?;
    let Some(error) = reply.error() else { return convert::from_reply(arguments.lua, &reply) };
    // A script sees the same single line as a client.
    let text = error.text().trim_ascii_end().replace(['\r', '\n'], " ");
    Err(Error::external(CommandError(text)))
}

fn pcall(arguments: &Arguments<'_>) -> Result<Value> {
    let reply = execute(arguments)?;
    convert::from_reply(arguments.lua, &reply)
}

/// Runs a command and returns its reply.
fn execute(arguments: &Arguments<'_>) -> Result<Response> {
    let (lua, limit) = (arguments.lua, Limits::FULL.request_bytes);
    let (mut request, mut bytes) = (Vec::with_capacity(arguments.values.len()), 0);
    for value in &arguments.values {
        let word = match (value, as_number(value)) {
            (Value::String(text), _) => text.as_bytes().to_vec(),
            (_, Some(number)) => convert::format(number).into_bytes(),
            _ => return Ok(ErrorReply::new(WRONG_ARGUMENT).into()),
        };
        // One long string can be passed thousands of times.
        bytes += word.len();
        if bytes > limit {
            return Err(stop::because(
                lua,
                format!("a command of the script exceeds {limit} bytes"),
            ));
        }
        request.push(word);
    }
    let context = Context::of(lua)?;
    let reply = context.execute(request);
    if context.host.has_failed() {
        return Err(stop::because(lua, "the script's transaction failed"));
    }
    if let Some(error) = reply.error() {
        context.note_error(error);
    }
    Ok(reply)
}

/// `redis.error_reply(text)` and `redis.status_reply(text)`
fn reply_table(arguments: &Arguments<'_>, tag: &str, text: fn(&[u8]) -> Vec<u8>) -> Result<Value> {
    let lua = arguments.lua;
    match arguments.get(1).filter(|_| arguments.values.len() == 1) {
        Some(Value::String(given)) => tagged(lua, tag, lua.create_string(text(&given.as_bytes()))?),
        _ => tagged(lua, "err", "ERR wrong number or type of arguments"),
    }
}

/// Adds the code `ERR` to an error that is a single word.
fn with_code(text: &[u8]) -> Vec<u8> {
    let text = text.strip_prefix(b"-").unwrap_or(text);
    if text.contains(&b' ') { text.to_vec() } else { [b"ERR ", text].concat() }
}

fn sha1hex(arguments: &Arguments<'_>) -> Result<String> {
    if arguments.values.len() != 1 {
        return raise("wrong number of arguments");
    }
    Ok(arguments.string(1).map_or_else(|_| digest(b""), |text| digest(&text.as_bytes())))
}

fn log(arguments: &Arguments<'_>) -> Result<()> {
    if arguments.values.len() < 2 {
        return raise("redis.log() requires two arguments or more.");
    }
    let Ok(level) = arguments.number(1).map(|level| level as i64) else {
        return raise("First argument must be a number (log level).");
    };
    if !(0..=3).contains(&level) {
        return raise("Invalid debug level.");
    }
    if Stop::of(arguments.lua).is_inline() {
        return Err(stop::because(arguments.lua, "an interruption would repeat the message"));
    }
    if !Context::of(arguments.lua)?.may_log() {
        return Ok(());
    }
    let mut bytes = Vec::new();
    for word in (2..=arguments.values.len()).filter_map(|position| arguments.string(position).ok())
    {
        let capacity = LOG_BYTES_MAX - bytes.len();
        bytes.extend(word.as_bytes().iter().chain(b" ").take(capacity));
    }
    let text = String::from_utf8_lossy(bytes.trim_ascii_end());
    match level {
        3 => tracing::warn!(target: TARGET, ?text, "script log"),
        2 => tracing::info!(target: TARGET, ?text, "script log"),
        _ => tracing::debug!(target: TARGET, ?text, "script log"),
    }
    Ok(())
}

fn setresp(arguments: &Arguments<'_>) -> Result<()> {
    if arguments.values.len() != 1 {
        return raise("redis.setresp() requires one argument.");
    }
    let protocol = match arguments.integer_or(1, 0) {
        Ok(2) => Protocol::Resp2,
        Ok(3) => Protocol::Resp3,
        _ => return raise("RESP version must be 2 or 3."),
    };
    Context::of(arguments.lua)?.protocol.set(protocol);
    Ok(())
}

/// Only checks its argument: all writes are replicated.
fn set_repl(arguments: &Arguments<'_>) -> Result<()> {
    if arguments.values.len() != 1 {
        return raise("redis.set_repl() requires one argument.");
    }
    match arguments.integer_or(1, 0).unwrap_or_default() {
        0..=3 => Ok(()),
        _ => raise("Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE."),
    }
}

/// Returns whether the user may send a request, and whether it only reads if the script is read-only.
fn acl_check_cmd(arguments: &Arguments<'_>) -> Result<bool> {
    let context = Context::of(arguments.lua)?;
    if !context.host.has_command(&arguments.string(1)?.as_bytes()) {
        return raise("Invalid command passed to redis.acl_check_cmd()");
    }
    let (mut request, mut bytes) = (Vec::new(), 0);
    for position in 1..=arguments.values.len() {
        let word = arguments.string(position)?.as_bytes().to_vec();
        bytes += word.len();
        if bytes > Limits::FULL.request_bytes {
            return raise("The command passed to redis.acl_check_cmd() is too long");
        }
        request.push(word);
    }
    Ok(context.host.may_send(&request))
}
