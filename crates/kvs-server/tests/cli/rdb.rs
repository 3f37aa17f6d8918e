//! `kvs import dump.rdb`.

use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::process::{Command, Stdio};
use std::{env, fs, thread};

use kvs_testkit::blocking::retry;
use kvs_testkit::{Need, Process, signal, skip};

use crate::serve::Node;
use crate::store::Store;

/// Makes a real Redis server run `commands` and save `dump.rdb` next to the store. Returns `false` if none is installed.
fn save_with_redis(store: &Store, commands: &str) -> bool {
    let binary = env::var_os("TEST_REDIS_SERVER").unwrap_or_else(|| "redis-server".into());
    let mut redis = Command::new(binary);
    redis.args(["--port", "0", "--unixsocket", "socket", "--save", ""]).current_dir(store.path(""));
    let Ok(_redis) = redis.stdout(Stdio::null()).spawn().map(Process) else {
        skip(Need::Redis, "redis-server is required");
        return false;
    };
    let mut socket = retry("Redis does not start", || UnixStream::connect(store.path("socket")));
    socket.write_all(format!("{commands}\r\nSAVE\r\nQUIT\r\n").as_bytes()).unwrap();
    let mut replies = String::new();
    socket.read_to_string(&mut replies).unwrap();
    assert!(!replies.contains("-ERR"), "{replies}");
    true
}

#[test]
fn a_file_of_redis_moves_into_a_server() {
    let store = Store::new();
    let members: String = (0..2_100).map(|n| format!(" {n} m{n}")).collect();
    let commands = format!(
        "SET s v PXAT 99999999999999\r\nRPUSH l a b\r\nPEXPIREAT l 99999999999998\r\nSADD set 1 2\r\nHSET h f v\r\n\
         ZADD z{members}\r\nPEXPIREAT z 99999999999997\r\nXADD x 1-1 f v\r\nXGROUP CREATE x g 0\r\n\
         XREADGROUP GROUP g ann STREAMS x >\r\nSELECT 3\r\nMSET s three t four"
    );
    if !save_with_redis(&store, &commands) {
        return;
    }
    let node = Node::start(&store, &[]);
    let import = |more: &[&str]| node.client(&store).run([&["import", "dump.rdb"], more].concat());
    let check = || {
        let reads = "GET s\r\nPEXPIRETIME s\r\nLRANGE l 0 -1\r\nPEXPIRETIME l\r\nSCARD set\r\nHLEN h\r\n\
                     ZRANK z m2050\r\nPEXPIRETIME z\r\nXACK x g 1-1\r\nDBSIZE\r\nSELECT 3\r\nGET s";
        let expected = "$1 v :99999999999999 *2 $1 a $1 b :99999999999998 :2 :1 :2050 :99999999999997 :1 :6 +OK $5 three +OK ";
        assert_eq!(node.redis(reads).replace("\r\n", " "), expected);
    };
    assert!(import(&["--dry-run"]).done().text().starts_with("would import 8 keys\n"));
    assert_eq!(node.redis("DBSIZE"), ":0\r\n+OK\r\n");
    let summary = &import(&["--json"]).done().json()[0];
    assert_eq!(summary["databases"].to_string(), r#"{"0":6,"3":2}"#);
    check();

    import(&[]).failed(1, "and 5 more; add --replace or --keep-existing; nothing was changed");
    node.redis("DEL l\r\nHSET h more 1\r\nSET set text\r\nZREM z m0");
    assert_eq!(import(&["--keep-existing", "--json"]).done().json()[0]["keys"], 1);
    assert_eq!(node.redis("HLEN h\r\nZCARD z"), ":2\r\n:2099\r\n+OK\r\n");
    import(&["--replace"]).done();
    check();

    import(&["--db", "5"])
        .failed(1, "it has the databases 0 (6 keys), 3 (2 keys); choose one with --source-db");
    import(&["--db", "5", "--source-db", "3"]).done();
    assert_eq!(node.redis("SELECT 5\r\nGET t"), "+OK\r\n$4\r\nfour\r\n+OK\r\n");
}

/// Returns a file without a checksum.
pub(crate) fn file(body: &[u8]) -> Vec<u8> {
    [&b"VALKEY080"[..], body, b"\xFF\0\0\0\0\0\0\0\0"].concat()
}

#[test]
fn losses_are_named_before_anything_changes() {
    let store = Store::new();
    let hash = b"\x16\x01h\x01\x01f\x01v\0\0\0\0\0\x7F\0\0";
    let rest = b"\xF5\x0E#!lua name=lib\0\0\x01v\xFC\x01\0\0\0\0\0\0\0\0\x03old\x01v";
    let bytes = file(&[&hash[..], rest].concat());
    store.write("snapshot", &bytes);
    let refused = store.kvs("import snapshot");
    assert_eq!(refused.code, 1);
    for text in [
        "TTLs of hash fields: \"h\"",
        "function libraries: \"lib\"",
        "reserved: \"\"",
        "--skip-unsupported",
    ] {
        assert!(refused.err.contains(text), "{}", refused.err);
    }
    assert!(!store.data().exists());
    let imported =
        store.run_with(&["import", "-", "--skip-unsupported"], &bytes).noted("never expire");
    assert_eq!(
        imported.text(),
        "imported 1 key\ndatabase 0: 1 key\nhash: 1\nexpired: 1\nskipped: 1\n"
    );
    store.kvs("export h --bare").prints("{\"field\":\"f\",\"value\":\"v\"}\n");
}

#[test]
fn other_files_are_identified() {
    let store = Store::new();
    let valid = file(b"\0\x01k\x01v");
    for (bytes, code, error) in [
        (&b"\x1F\x8B\x08"[..], 1, "the gzip file is truncated or damaged"),
        (b"BZh9", 1, "bzip2 -dc"),
        (b"*2\r\n$6\r\nSELECT\r\n", 1, "append-only file"),
        (b"REDIS0099\xFF", 1, "unknown RDB version 99"),
        (
            &valid[..13],
            1,
            "truncated or damaged: it ends unexpectedly at byte 13; nothing was changed",
        ),
        (b"member,score\n", 2, "kvs import NAME PATH"),
    ] {
        store.run(["import", &store.write("dump.rdb", bytes)]).failed(code, error);
    }
    store.kvs("import .").failed(1, "appendonlydir");
    store.run(["import", "name", &store.write("dump.rdb", &valid)]).failed(2, "is an RDB file");
    store.kvs("import dump.rdb --as hash").failed(2, "<PATH>");
    assert!(!store.data().exists());
    store.write("rows.csv", "member,score\nada,1\n");
    store.kvs("import name rows.csv --as zset --force").failed(2, "need the option `replace`");
}

#[test]
fn an_interrupted_import_removes_its_temporary_directory() {
    let store = Store::new();
    // A list of 8,192 elements.
    store.write("dump.rdb", file(&[&b"\x01\x01l\x60\0"[..], &b"\x01a".repeat(8_192)].concat()));
    let temporary = store.path("tmp");
    fs::create_dir(&temporary).unwrap();
    let is_empty = || fs::read_dir(&temporary).unwrap().next().is_none();
    let mut child =
        store.command(["import", "dump.rdb"]).env("TMPDIR", &temporary).spawn().unwrap();
    while child.try_wait().unwrap().is_none() {
        if !is_empty() {
            signal(&child, "-INT");
            break;
        }
        thread::yield_now();
    }
    let output = child.wait_with_output().unwrap();
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() || error.contains("again with --keep-existing"), "{error}");
    assert!(is_empty());
    store.kvs("import dump.rdb --keep-existing").done();
    assert_eq!(store.kvs("export l --bare").done().text().lines().count(), 8_192);
}
