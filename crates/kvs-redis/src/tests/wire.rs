//! Wire-level tests: exact replies, pipelines, inline commands, fragmented requests and malformed input.

use super::*;

#[tokio::test]
async fn commands_answer_as_redis_does() {
    let (_listening, mut raw) =
        start_connected(server_of(Kvs::memory(), RedisStrings::Ring, None)).await;
    for (request, reply) in [
        ("PING", "+PONG"),
        ("ping 'a b'", "$3\r\na b"),
        ("PING a b", "-ERR wrong number of arguments for 'ping' command"),
        ("ECHO", "-ERR wrong number of arguments for 'echo' command"),
        ("ECHO hello", "$5\r\nhello"),
        ("NOPE a b", "-ERR unknown command 'NOPE', with args beginning with: 'a' 'b' "),
        ("SELECT 0", "+OK"),
        ("SELECT 16", "-ERR DB index is out of range"),
        ("SELECT 0", "+OK"),
        ("EXEC", "-ERR EXEC without MULTI"),
        ("DISCARD", "-ERR DISCARD without MULTI"),
        ("GET k", "$-1"),
        ("SET k v", "+OK"),
        ("GET k", "$1\r\nv"),
        ("RING.GET k", "$1\r\nv"),
        ("EXISTS k k none", ":2"),
        ("MGET k none k", "*3\r\n$1\r\nv\r\n$-1\r\n$1\r\nv"),
        ("DEL k k none", ":1"),
        ("RING.PUT k w", "+OK"),
        ("GET k", "$1\r\nw"),
        ("RING.DELETE k", "+OK"),
        ("RING.DELETE k", "+OK"),
        ("EXISTS k", ":0"),
        ("GET", "-ERR wrong number of arguments for 'get' command"),
        ("GET a b", "-ERR wrong number of arguments for 'get' command"),
        ("RING.PUT a", "-ERR wrong number of arguments for 'ring.put' command"),
        ("SET k", "-ERR wrong number of arguments for 'set' command"),
        (
            "set k v nx",
            "-ERR SET with NX needs ordered writes, which --redis-strings ring does not provide; nothing was changed",
        ),
        ("SET k v EX 10", "+OK"),
        ("GET k", "$1\r\nv"),
        ("SET k v PXAT 1", "+OK"),
        ("GET k", "$-1"),
        ("PSETEX k 60000 v", "+OK"),
        ("RING.GET k", "$1\r\nv"),
        ("RING.PUT k w EXAT 1", "+OK"),
        ("RING.PUT k w EX 0", "-ERR invalid expire time in 'ring.put' command"),
        ("RING.PUT k w ROW r EX 60", "+OK"),
        ("RING.WRITE k EXAT 1 PUT s w", "+OK"),
        ("RING.SCAN k", "*2\r\n$-1\r\n*1\r\n*2\r\n$1\r\nr\r\n$1\r\nw"),
        ("RING.DELETE k ROW r", "+OK"),
        ("SET k v WAT", "-ERR syntax error"),
        ("EXISTS k", ":0"),
        (
            "incr k",
            "-ERR INCR needs ordered writes, which --redis-strings ring does not provide; nothing was changed",
        ),
        (
            "GETSET k v",
            "-ERR GETSET needs ordered writes, which --redis-strings ring does not provide; nothing was changed",
        ),
        ("DBSIZE", "-ERR keys can't be listed with --redis-strings ring; nothing was changed"),
        ("SET '' v", "-ERR length in bytes of an empty key or name is 0, the limit is 1"),
        ("CLIENT GETNAME", "$-1"),
        ("CLIENT SETNAME me", "+OK"),
        ("CLIENT GETNAME", "$2\r\nme"),
        (
            "CLIENT SETNAME 'a b'",
            "-ERR Client names cannot contain spaces, newlines or special characters.",
        ),
        ("CLIENT ID", ":1"),
        ("CLIENT ID x", "-ERR wrong number of arguments for 'client|id' command"),
        ("CLIENT KILL", "-ERR wrong number of arguments for 'client|kill' command"),
        ("CLIENT SETINFO lib-name test", "+OK"),
        ("CONFIG GET max*s", "*2\r\n$10\r\nmaxclients\r\n$5\r\n10000"),
        ("CONFIG SET a b", "-ERR Unknown option or number of arguments for CONFIG SET - 'a'"),
        (
            "CONFIG HELP",
            "*4\r\n+CONFIG <subcommand> [<arg> ...]. Subcommands are:\r\n+GET pattern…\r\n+RESETSTAT\r\n+SET parameter value",
        ),
        ("COMMAND INFO nope", "*1\r\n$-1"),
        ("COMMAND DOCS nope", "*0"),
        (
            "COMMAND DOCS feed.len",
            "*2\r\n$8\r\nfeed.len\r\n*6\r\n$7\r\nsummary\r\n$30\r\nReturns the number of entries.\r\n$5\r\ngroup\r\n$4\r\n\
             feed\r\n$9\r\narguments\r\n*1\r\n*4\r\n$4\r\nname\r\n$3\r\nfid\r\n$4\r\ntype\r\n$6\r\nstring",
        ),
        (
            "COMMAND INFO get",
            "*1\r\n*10\r\n$3\r\nget\r\n:2\r\n*2\r\n+readonly\r\n+fast\r\n:1\r\n:1\r\n:1\r\n\
             *3\r\n+@read\r\n+@string\r\n+@fast\r\n*0\r\n\
             *1\r\n*6\r\n$5\r\nflags\r\n*2\r\n+RO\r\n+access\r\n\
             $12\r\nbegin_search\r\n*4\r\n$4\r\ntype\r\n$5\r\nindex\r\n$4\r\nspec\r\n*2\r\n$5\r\nindex\r\n:1\r\n\
             $9\r\nfind_keys\r\n*4\r\n$4\r\ntype\r\n$5\r\nrange\r\n$4\r\nspec\r\n\
             *6\r\n$7\r\nlastkey\r\n:0\r\n$7\r\nkeystep\r\n:1\r\n$5\r\nlimit\r\n:0\r\n*0",
        ),
        ("COMMAND GETKEYS MSET a 1 b 2", "*2\r\n$1\r\na\r\n$1\r\nb"),
        ("COMMAND GETKEYSANDFLAGS FEED.ADD f v", "*1\r\n*2\r\n$1\r\nf\r\n*2\r\n+RW\r\n+insert"),
        ("COMMAND GETKEYS PING a", "-ERR The command has no key arguments"),
        (
            "AUTH secret",
            "-ERR AUTH <password> called without any password configured for the default user. Are you sure \
             your configuration is correct?",
        ),
        ("HELLO 4", "-NOPROTO unsupported protocol version"),
        ("HELLO 3 WAT", "-ERR Syntax error in HELLO option 'WAT'"),
        ("RESET", "+RESET"),
        ("CLIENT GETNAME", "$-1"),
    ] {
        raw.assert_reply(format!("{request}\r\n"), format!("{reply}\r\n")).await;
    }
    raw.send("QUIT\r\nPING\r\n").await;
    raw.expect_last("+OK\r\n").await;
}

#[tokio::test]
async fn a_pipeline_is_answered_in_order() {
    let (_listening, mut raw) = start_connected(server(None)).await;
    let (mut requests, mut replies) = (String::new(), String::new());
    for i in 0..1_000 {
        requests.push_str(&format!("SET key{i} {i}\r\nGET key{i}\r\nNOPE\r\n"));
        let length = i.to_string().len();
        replies.push_str(&format!("+OK\r\n${length}\r\n{i}\r\n"));
        replies.push_str("-ERR unknown command 'NOPE', with args beginning with: \r\n");
    }
    raw.assert_reply(requests, replies).await;
}

#[tokio::test]
async fn fragmented_requests_are_reassembled() {
    let (listening, mut raw) = start_connected(server(None)).await;
    let mut other = Raw::connect(&listening).await;
    for byte in b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$4\r\na\r\nb\r\n" {
        raw.send([*byte]).await;
        other.assert_reply("PING\r\n", "+PONG\r\n").await;
    }
    raw.expect("+OK\r\n").await;
    other.assert_reply("GET k\r\n", "$4\r\na\r\nb\r\n").await;
    // An incomplete request has no effect.
    raw.send("*2\r\n$3\r\nDEL\r\n$1\r\nk").await;
    drop(raw);
    other.assert_reply("GET k\r\n", "$4\r\na\r\nb\r\n").await;
}

#[tokio::test]
async fn malformed_input_closes_only_its_own_connection() {
    let (listening, mut other) = start_connected(server(None)).await;
    for (bytes, error) in [
        ("PING\r\n*x\r\n", "+PONG\r\n-ERR Protocol error: invalid multibulk length\r\n"),
        ("*1\r\n$-5\r\n", "-ERR Protocol error: invalid bulk length\r\n"),
        ("*1\r\n$99999999999\r\n", "-ERR Protocol error: invalid bulk length\r\n"),
        ("*1\r\n*1\r\n*1\r\n", "-ERR Protocol error: expected '$', got '*'\r\n"),
        ("SET \"a\r\n", "-ERR Protocol error: unbalanced quotes in request\r\n"),
        (
            "POST / HTTP/1.1\r\nSET k v\r\n",
            "-ERR unknown command 'POST', with args beginning with: '/' 'HTTP/1.1' \r\n",
        ),
    ] {
        let mut raw = Raw::connect(&listening).await;
        raw.send(bytes).await;
        raw.expect_last(error).await;
        other.assert_reply("PING\r\n", "+PONG\r\n").await;
    }
    let mut raw = Raw::connect(&listening).await;
    raw.send(b"\x16\x03\x01\x02\x00\x01\r\n").await;
    raw.expect_last("-ERR Protocol error: expected a line of text, got '\\x03'\r\n").await;
    other.assert_reply("EXISTS k\r\n", ":0\r\n").await;
}

#[tokio::test]
async fn resp3_has_its_own_types() {
    let (listening, mut raw) = start_connected(server(None)).await;
    let version = env!("CARGO_PKG_VERSION");
    let hello = format!(
        "%8\r\n$6\r\nserver\r\n$5\r\nredis\r\n$7\r\nversion\r\n$5\r\n7.2.0\r\n$11\r\nkvs_version\r\n\
         ${}\r\n{version}\r\n$4\r\nmode\r\n$10\r\nstandalone\r\n$4\r\nrole\r\n$6\r\nmaster\r\n$5\r\n\
         proto\r\n:3\r\n$2\r\nid\r\n:1\r\n$7\r\nmodules\r\n*0\r\n",
        version.len()
    );
    raw.assert_reply("HELLO 3\r\n", hello).await;
    raw.assert_reply("GET none\r\n", "_\r\n").await;
    raw.assert_reply("CONFIG GET save\r\n", "%1\r\n$4\r\nsave\r\n$0\r\n\r\n").await;
    raw.assert_reply("CLIENT LIST\r\n", "=").await;
    let mut raw = Raw::connect(&listening).await;
    raw.assert_reply("HELLO 3 SETNAME me\r\nRESET\r\n", "%8\r\n").await;
    raw.send("GET none\r\n").await;
    let mut found = Vec::new();
    while !found.ends_with(b"+RESET\r\n$-1\r\n") {
        found.push(timeout(SOON, raw.0.read_u8()).await.unwrap().unwrap());
    }
}

#[tokio::test]
async fn a_failed_select_blocks_data_commands() {
    let (_listening, mut raw) = start_connected(server(None)).await;
    raw.assert_reply("SET k zero\r\n", "+OK\r\n").await;
    let refused = "-ERR this connection selected a database that doesn't exist";
    for (leave, left) in [("SELECT 0", "+OK"), ("RESET", "+RESET")] {
        raw.assert_reply("SELECT 16\r\n", "-ERR DB index is out of range\r\n").await;
        for request in ["SET k one", "GET k", "DEL k", "FEED.ADD f a", "RING.PUT k one"] {
            raw.assert_reply(format!("{request}\r\n"), refused).await;
            while timeout(SOON, raw.0.read_u8()).await.unwrap().unwrap() != b'\n' {}
        }
        raw.assert_reply("PING\r\n", "+PONG\r\n").await;
        raw.assert_reply(format!("{leave}\r\n"), format!("{left}\r\n")).await;
        raw.assert_reply("GET k\r\nEXISTS f\r\n", "$4\r\nzero\r\n:0\r\n").await;
    }
}
