//! The command tables, compared with a real Redis server.

use redis::aio::MultiplexedConnection;
use redis::{Value, cmd};

use super::registry;
use super::server::command::write_info;
use crate::call::Flag::*;
use crate::call::KeyFlag::*;
use crate::call::{Command, Flag, Handler, KeySpec, key};
use crate::tests::{Redis, command_of, resp2, server, start};
use crate::wire::Reply;

/// Sends a request whose arguments are separated by spaces. An error reply becomes its text.
async fn send(connection: &mut MultiplexedConnection, request: &str) -> Result<Value, String> {
    command_of(request).query_async(connection).await.map_err(|error| error.to_string())
}

/// Returns a command's entry in `COMMAND INFO`, or `None` if the server doesn't have the command.
async fn info(connection: &mut MultiplexedConnection, name: &str) -> Option<Vec<Value>> {
    let reply = cmd("COMMAND").arg("INFO").arg(name).query_async(connection).await;
    let [entry]: [Option<Vec<Value>>; 1] = reply.unwrap();
    entry
}

/// Extracts the flags that affect clients, the legacy key range, and the key specs without their notes.
fn comparable(entry: &[Value]) -> (Vec<String>, &[Value], Vec<&[Value]>) {
    let relevant = ["write", "readonly", "admin", "blocking", "no_auth", "movablekeys"];
    let mut flags: Vec<String> = redis::from_redis_value_ref(&entry[2]).unwrap();
    flags.retain(|flag| relevant.contains(&flag.as_str()));
    let specs = entry[8].as_sequence().unwrap().iter().map(|spec| {
        let fields = spec.as_sequence().unwrap();
        &fields[fields.len() - 6..]
    });
    (flags, &entry[3..6], specs.collect())
}

#[tokio::test]
async fn key_specs_and_getkeys_match_redis_for_every_shared_command() {
    let Some(redis) = Redis::start().await else { return };
    let listening = start(server(None)).await;
    let ours = &mut resp2(listening.address()).await;
    let theirs = &mut resp2(redis.address).await;
    let mut compared = 0;
    // Redis 8 includes RediSearch, which declares index names as keys.
    for command in registry::all().iter().filter(|command| !command.name.starts_with("FT.")) {
        let name = command.name;
        let Some(mut expected) = info(theirs, name).await else { continue };
        let found = info(ours, name).await.unwrap();
        if name == "EXEC" {
            // It also takes `ID text`.
            expected[1] = Value::Int(-1);
        }
        assert_eq!(found[..2], expected[..2], "the name and arity of {name}");
        if name == "PFCOUNT" {
            // Its keys are `RW` in Redis, which caches the estimate in the string.
            continue;
        }
        if name.starts_with("WAIT") {
            // Whether it has the flag `blocking` depends on the version of Redis.
            continue;
        }
        // Redis describes each subcommand separately, and one of them stands for the command here.
        let subcommand = match name {
            "ACL" => "ACL CAT",
            "CLIENT" => "CLIENT ID",
            "CLUSTER" => "CLUSTER INFO",
            "COMMAND" => "COMMAND INFO",
            "SCRIPT" => "SCRIPT EXISTS",
            "CONFIG" => "CONFIG GET",
            "FUNCTION" => "FUNCTION LIST",
            "MEMORY" => "MEMORY USAGE",
            "LATENCY" => "LATENCY RESET",
            "OBJECT" => "OBJECT ENCODING",
            "SLOWLOG" => "SLOWLOG GET",
            "PUBSUB" => "PUBSUB NUMSUB",
            "XGROUP" => "XGROUP CREATE",
            "XINFO" => "XINFO STREAM",
            _ => name,
        };
        if subcommand != name {
            expected = info(theirs, &subcommand.replace(' ', "|")).await.unwrap();
        }
        assert_eq!(comparable(&found), comparable(&expected), "{name}");
        for arguments in ["a", "a b", "a b c", "a b get", "a b c d", "a b c d e"] {
            let count = arguments.split(' ').count();
            if (name == "XGROUP" && count < 3) || (name == "OBJECT" && count > 1) {
                // Redis checks the arity of the subcommand.
                continue;
            }
            for question in ["GETKEYS", "GETKEYSANDFLAGS"] {
                let request = format!("COMMAND {question} {subcommand} {arguments}");
                assert_eq!(send(ours, &request).await, send(theirs, &request).await, "{request}");
            }
        }
        compared += 1;
    }
    assert!(compared >= 79, "only {compared} commands were compared");
    for arguments in [
        "GETKEYS",
        "GETKEYSANDFLAGS",
        "GETKEYS nope a",
        "COUNT x",
        "HELP x",
        "NOPE",
        "LIST x",
        "LIST FILTERBY x y",
        "LIST FILTERBY MODULE x",
        "LIST FILTERBY PATTERN STRL?N",
    ] {
        let request = format!("COMMAND {arguments}");
        assert_eq!(send(ours, &request).await, send(theirs, &request).await, "{request}");
    }
}

const fn row(name: &'static str, flags: &'static [Flag], specs: &'static [KeySpec]) -> Command {
    Command::new(name, -1, "", "", flags, specs, Handler::Sync(|_, _| Ok(())))
}

/// Requests, each with its keys.
type Examples = &'static [(&'static str, &'static str)];

/// Redis commands whose keys don't form one fixed range.
#[rustfmt::skip]
const IRREGULAR: &[(Command, Examples)] = &[
    (row("BLPOP", &[Write, Blocking], &[key(1, &[RW, Access, Delete]).range(-2, 1)]),
        &[("a b 0", "a b"), ("a 0", "a"), ("0", "")]),
    (row("EVAL", &[NoMandatoryKeys], &[key(2, &[RW, Access, Update]).counted()]),
        &[("s 2 a b c", "a b"), ("s 0 a", ""), ("s 2 a", ""), ("s -1 a", ""), ("s x a", ""), ("s", "")]),
    (row("XREAD", &[ReadOnly, Blocking], &[KeySpec::after_keyword("STREAMS", 1, &[RO, Access]).first_part(2)]),
        &[("COUNT 1 streams a b 0 0", "a b"), ("STREAMS streams 0", "streams"), ("STREAMS a", ""), ("COUNT 1", "")]),
    (row("ZMPOP", &[Write], &[key(1, &[RW, Access, Delete]).counted()]),
        &[("2 a b MIN", "a b"), ("9223372036854775807 a MIN", "")]),
    (row("ZUNIONSTORE", &[Write], &[key(1, &[OW, Update]), key(2, &[RO, Access]).counted()]),
        &[("a 2 b c WEIGHTS 1 2", "a b c")]),
];

#[test]
fn key_specs_find_counted_keys_and_keys_after_keywords() {
    for (command, examples) in IRREGULAR {
        for (arguments, expected) in *examples {
            let line = format!("{} {arguments}", command.name);
            let request: Vec<_> = line.split(' ').map(Vec::from).collect();
            let keys: Vec<_> =
                command.keys(&request).map(|key| str::from_utf8(key).unwrap()).collect();
            assert_eq!(keys.join(" "), *expected, "{line}");
        }
    }
}

#[tokio::test]
async fn irregular_key_specs_are_described_as_in_redis() {
    let Some(redis) = Redis::start().await else { return };
    let theirs = &mut resp2(redis.address).await;
    for (command, _) in IRREGULAR {
        let mut reply = Reply::default();
        write_info(command, &mut reply);
        let found = redis::parse_redis_value(&reply.take()).unwrap();
        let expected = info(theirs, command.name).await.unwrap();
        let found = comparable(found.as_sequence().unwrap());
        assert_eq!(found, comparable(&expected), "{}", command.name);
    }
}
