//! Starts `kvs serve`, uses it, and stops it with a signal.

use std::io::{Read, Write};
use std::net::TcpStream;

use crate::store::Store;
use crate::support::{assert_fails, node};

/// A running node, with its addresses as command-line arguments. It is killed on drop.
pub(crate) struct Node {
    pub(crate) process: node::Node,
    pub(crate) rpc: String,
    pub(crate) resp: String,
    pub(crate) http: String,
}

impl Node {
    /// Starts a node on the store's data directory.
    pub(crate) fn start(store: &Store, flags: &[&str]) -> Self {
        Self::named(store, "data", flags)
    }

    /// Starts a node on the data directory `name`.
    pub(crate) fn named(store: &Store, name: &str, flags: &[&str]) -> Self {
        // `stop` returns the log of this run only.
        store.write(&format!("{name}.log"), "");
        let process = node::Node::started_in(&store.path(""), name, flags);
        let node::Addresses { rpc, resp, http } = process.addresses();
        let [rpc, resp, http] = [rpc, resp, http].map(ToString::to_string);
        Self { process, rpc, resp, http }
    }

    /// Starts a node, and returns a store whose commands connect to it.
    pub(crate) fn with_client() -> (Store, Self) {
        let store = Store::new();
        let node = Self::start(&store, &[]);
        (node.client(&store), node)
    }

    /// Returns a handle to the directory of `store` whose commands connect to this node.
    pub(crate) fn client(&self, store: &Store) -> Store {
        store.with(&["--connect", &self.resp])
    }

    pub(crate) fn redis(&self, commands: &str) -> String {
        self.process.redis(commands)
    }

    pub(crate) fn http(&self, path: &str) -> String {
        self.process.get(path)
    }

    /// Sends `signal` and returns the node's exit code and log.
    pub(crate) fn stop(mut self, signal: &str) -> (Option<i32>, String) {
        self.process.signal(signal);
        (self.process.wait_for_exit().code(), self.process.log())
    }
}

#[test]
fn writes_survive_a_restart() {
    let store = Store::new();
    for (signal, before) in [("-TERM", "$-1"), ("-INT", "$5\r\nhello"), ("-TERM", "$5\r\nhello")] {
        let node = Node::start(&store, &[]);
        let answer = node.redis("GET greeting\r\nSET greeting hello");
        assert_eq!(answer, format!("{before}\r\n+OK\r\n+OK\r\n"));
        assert!(node.http("/readyz").starts_with("HTTP/1.1 200 "));
        let ring = node.http("/v1/ring");
        assert!(ring.contains(r#""state":"healthy""#), "{ring}");
        let mut idle = TcpStream::connect(&node.resp).unwrap();
        // A reply proves that the node has accepted the connection.
        idle.write_all(b"PING\r\n").unwrap();
        idle.read_exact(&mut [0; b"+PONG\r\n".len()]).unwrap();
        let (code, log) = node.stop(signal);
        assert_eq!(code, Some(0), "{log}");
        assert!(log.contains("serving") && log.contains("stopped"), "{log}");
        assert_eq!(idle.read(&mut [0]).unwrap(), 0);
    }
}

#[test]
fn a_password_is_asked_for_and_logs_can_be_json() {
    let store = Store::new();
    // Saved the way some editors do.
    let file = store.write("password", "\u{feff}secret\r\n");
    let node = Node::start(&store, &["--password-file", &file, "--log-format", "json"]);
    let answer = node.redis("GET k\r\nAUTH secret\r\nGET k");
    assert_eq!(answer, "-NOAUTH Authentication required.\r\n+OK\r\n$-1\r\n+OK\r\n");
    assert!(node.http("/v1/ring").starts_with("HTTP/1.1 401 "));
    assert!(node.http("/healthz").starts_with("HTTP/1.1 200 "));
    let (_, log) = node.stop("-TERM");
    assert!(!log.is_empty() && !log.contains("secret"), "{log}");
    for line in log.lines() {
        serde_json::from_str::<serde_json::Value>(line).unwrap();
    }
}

#[test]
fn a_node_that_cannot_start_says_why() {
    let store = Store::new();
    let empty = store.write("empty", " \n");
    let windows = store.write("windows", b"p\xe4ssw\xf6rd\r\n");
    let file = store.write("kvs.toml", "resp-adr = \"127.0.0.1:0\"\n");
    for (args, problem) in [
        (["--resp-addr", "0.0.0.0:0"], "--password-file"),
        (["--password-file", &empty], "empty is empty"),
        (["--password-file", "none"], "cannot read none"),
        (["--password-file", &windows], "windows is not valid UTF-8; save it as UTF-8"),
        (["--config", &file], "'--resp-adr'"),
        (["--http-addr", "192.0.2.1:0"], "--password-file"),
    ] {
        store.run(["serve"].into_iter().chain(args)).failed(1, problem);
        assert!(!store.data().exists(), "{args:?}");
    }
    let node = Node::start(&store, &[]);
    let taken = node.resp.as_str();
    let any = "127.0.0.1:0";
    let other = ["serve", "--data-dir", "other", "--rpc-addr", any, "--http-addr", any];
    let failed = store.run(other.into_iter().chain(["--resp-addr", taken]));
    assert!(failed.code == 1 && failed.err.contains("cannot listen on"), "{failed:?}");
    let failed = store.run(["serve", "--http-addr", any]);
    assert!(failed.code == 1 && failed.err.contains("data directory"), "{failed:?}");
    let join = ["serve", "--data-dir", "joining", "--rpc-addr", any, "--http-addr", any];
    for (port, whose) in [(&node.http, "HTTP"), (&node.resp, "Redis clients")] {
        let failed = store.run(join.iter().chain(&["--join", port.as_str()]));
        let problem = format!("that is the port for {whose}");
        assert!(failed.code == 1 && failed.err.contains(&problem), "{failed:?}");
    }
}

#[test]
fn environment_variables_replace_flags() {
    let store = Store::new();
    for (args, variable, value, error) in [
        (&["serve"][..], "KVS_QUORUM", "3,1,1", "--quorum: quorum 3,1,1"),
        (&["serve"], "KVS_LOG", "DEBG", "KVS_LOG: \"DEBG\" is not a log level; use off, error"),
        (&["serve", "--quorum", "4,1,1"], "KVS_QUORUM", "3,1,1", "--quorum: quorum 4,1,1"),
    ] {
        assert_fails(&store.command(args).env(variable, value).output().unwrap(), error);
    }
}
