//! The keyspace events of each command, as Redis names and orders them.

use kvs::Database;

use crate::call::{Command, Flag};
use crate::wire::{Request, is, is_absent, values};
use Condition::*;

/// An event that a command may have caused.
pub(super) struct Event {
    /// The stored name of the key.
    pub(super) name: Vec<u8>,
    /// The letter that enables the event.
    pub(super) class: char,
    /// The event's name, which is published in lowercase.
    pub(super) event: &'static str,
    pub(super) condition: Condition,
}

/// What must be true of the key, before or after the command.
#[derive(Clone, Copy)]
pub(super) enum Condition {
    Always,
    Existed,
    WasMissing,
    Exists,
    IsGone,
    /// The stream is no longer than before.
    IsTrimmed,
}

/// Returns the letter for the events of the command's type. The types that Redis lacks count as those of a module.
pub(super) fn class_of(command: &Command) -> char {
    match command.group {
        _ if command.name.contains('.') => 'd',
        "string" | "bitmap" | "hyperloglog" => '$',
        "list" => 'l',
        "set" => 's',
        "hash" => 'h',
        "sorted-set" | "geo" => 'z',
        "stream" => 't',
        _ => 'g',
    }
}

/// Returns whether the events of `command` depend on which keys existed before it.
pub(super) fn needs_earlier_keys(command: &Command) -> bool {
    matches!(
        command.name,
        "DEL" | "UNLINK" | "LTRIM" | "BITOP" | "SORT" | "GEORADIUS" | "GEORADIUSBYMEMBER"
    ) || command.name.ends_with("STORE")
}

/// The events of one command so far.
struct Events {
    class: char,
    all: Vec<Event>,
}

impl Events {
    fn add(&mut self, name: &[u8], class: char, event: &'static str, condition: Condition) {
        self.all.push(Event { name: name.to_vec(), class, event, condition });
    }

    /// Adds the event of a command that may have created the key.
    fn wrote(&mut self, name: &[u8], event: &'static str) {
        self.add(name, 'n', "new", WasMissing);
        self.add(name, self.class, event, Always);
    }

    /// Adds the event of a command that may have emptied the key.
    fn removed(&mut self, name: &[u8], event: &'static str) {
        self.add(name, self.class, event, Always);
        self.add(name, 'g', "del", IsGone);
    }

    /// Adds the event of a command that stores a result, or deletes the key if that is empty.
    fn stored(&mut self, name: &[u8], event: &'static str, is_empty: bool) {
        if is_empty { self.add(name, 'g', "del", Existed) } else { self.wrote(name, event) }
    }

    /// Adds the event of a new TTL. One that has passed deletes the key.
    fn expires(&mut self, name: &[u8]) {
        self.add(name, 'g', "expire", Exists);
        self.add(name, 'g', "del", IsGone);
    }
}

/// Returns the events of a request that has succeeded with `reply`. `names` are the stored names of its keys.
pub(super) fn events(
    command: &Command,
    request: &Request,
    database: Database,
    names: &[Vec<u8>],
    reply: &[u8],
) -> Vec<Event> {
    let Some((first, last)) = names.first().zip(names.last()) else { return Vec::new() };
    let mut events = Events { class: class_of(command), all: Vec::new() };
    let (is_zero, is_null) = (reply == b":0\r\n", is_absent(reply) && !reply.starts_with(b":"));
    let is_at = |index: usize, word| request.get(index).is_some_and(|it| is(it, word));
    let has = |from: usize, word| request.iter().skip(from).any(|it| is(it, word));
    let has_ttl = |from| ["EX", "PX", "EXAT", "PXAT"].into_iter().any(|it| has(from, it));
    // The reply of a pop from several keys starts with the key, and its end follows the keys.
    let popped = || database.qualify(values(reply).next().unwrap_or_default());
    let end = 2 + usize::from(command.is_blocking()) + names.len();
    match command.name {
        _ if !command.has(Flag::Write) => {
            names.iter().for_each(|it| events.add(it, 'm', "keymiss", WasMissing))
        }
        name if events.class == 'd' => {
            names.iter().for_each(|it| events.add(it, 'd', name, Always))
        }
        "DEL" | "UNLINK" => names.iter().for_each(|it| events.add(it, 'g', "del", Existed)),
        "SET" if has(3, "NX") && is_null != has(3, "GET") || has(3, "XX") && is_null => {}
        "SET" | "GETSET" if !has_ttl(3) => events.wrote(first, "set"),
        "SET" | "SETEX" | "PSETEX" => {
            events.wrote(first, "set");
            events.add(first, 'g', "expire", Always);
        }
        "XACK" | "XCLAIM" | "XAUTOCLAIM" | "XREADGROUP" => {}
        _ if is_null => {}

        "INCR" | "INCRBY" | "DECR" | "DECRBY" => events.wrote(first, "incrby"),
        "HSET" | "HMSET" => events.wrote(first, "hset"),
        name @ ("APPEND" | "HINCRBY" | "SETBIT") => events.wrote(first, name),
        "BITFIELD" if has(2, "SET") || has(2, "INCRBY") => events.wrote(first, "setbit"),
        "ZADD" | "GEOADD" if reply.starts_with(b":") => events.wrote(first, "zadd"),
        "ZADD" | "ZINCRBY" => events.wrote(first, "zincr"),
        "BITOP" => events.stored(first, "set", is_zero),
        "GEORADIUS" | "GEORADIUSBYMEMBER" if names.len() > 1 => {
            events.stored(last, "georadiusstore", is_zero)
        }
        "SORT" if names.len() > 1 => {
            events.class = 'l';
            events.stored(last, "sortstore", is_zero);
        }
        name if name.ends_with("STORE") => events.stored(first, name, is_zero),
        "XGROUP" if is_at(1, "DELCONSUMER") => events.wrote(first, "xgroup-delconsumer"),
        "BITFIELD" | "GEORADIUS" | "GEORADIUSBYMEMBER" | "SORT" => {}
        _ if is_zero || reply == b":-1\r\n" => {}

        "SETRANGE" if is_at(3, "") => {}
        "SETNX" | "MSET" | "MSETNX" => names.iter().for_each(|it| events.wrote(it, "set")),
        "GETDEL" => events.add(first, 'g', "del", Always),
        "GETEX" if request.len() == 2 => {}
        "GETEX" if is_at(2, "PERSIST") => events.add(first, 'g', "persist", Always),
        "GETEX" | "EXPIRE" | "PEXPIRE" | "EXPIREAT" | "PEXPIREAT" => events.expires(first),
        "RENAME" | "SMOVE" if first == last => {}
        name @ ("RENAME" | "RENAMENX" | "MOVE") => {
            let (from, to) = if name == "MOVE" {
                ("move_from", "move_to")
            } else {
                ("rename_from", "rename_to")
            };
            events.add(last, 'n', "new", Always);
            events.add(first, 'g', from, Always);
            events.add(last, 'g', to, Always);
        }
        "COPY" => events.wrote(last, "copy_to"),
        "HSETNX" => events.wrote(first, "hset"),
        "PFMERGE" => events.wrote(first, "pfadd"),
        "LPUSHX" => events.wrote(first, "lpush"),
        "RPUSHX" => events.wrote(first, "rpush"),
        "LTRIM" => events.removed(first, "ltrim"),
        "LMOVE" | "BLMOVE" | "RPOPLPUSH" | "BRPOPLPUSH" => {
            events.wrote(last, if is_at(4, "RIGHT") { "rpush" } else { "lpush" });
            events.removed(first, if is_at(3, "LEFT") { "lpop" } else { "rpop" });
        }
        "SMOVE" => {
            events.removed(first, "srem");
            events.wrote(last, "sadd");
        }
        name @ ("BLPOP" | "BRPOP" | "BZPOPMIN" | "BZPOPMAX") => {
            events.removed(&popped(), name.trim_start_matches('B'))
        }
        "LMPOP" | "BLMPOP" => {
            events.removed(&popped(), if is_at(end, "LEFT") { "lpop" } else { "rpop" })
        }
        "ZMPOP" | "BZMPOP" => {
            events.removed(&popped(), if is_at(end, "MIN") { "zpopmin" } else { "zpopmax" })
        }
        name if name == "HDEL" || name.contains("REM") || name.contains("POP") => {
            events.removed(first, name)
        }
        "XADD" => {
            events.wrote(first, "xadd");
            events.add(first, 't', "xtrim", IsTrimmed);
        }
        "XGROUP" if is_at(1, "CREATE") => events.wrote(first, "xgroup-create"),
        "XGROUP" if is_at(1, "SETID") => events.wrote(first, "xgroup-setid"),
        "XGROUP" if is_at(1, "DESTROY") => events.wrote(first, "xgroup-destroy"),
        "XGROUP" => events.wrote(first, "xgroup-createconsumer"),
        name => events.wrote(first, name),
    }
    events.all
}
