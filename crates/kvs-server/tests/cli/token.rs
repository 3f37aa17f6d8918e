//! `kvs token`, and a server that accepts its tokens.

use crate::serve::Node;
use crate::store::Store;

#[test]
fn a_token_allows_reads_and_stays_out_of_the_log() {
    let store = Store::new();
    let (old, new) = ("o".repeat(32), "n".repeat(32));
    let keys = store.write("keys", format!("{new}\n{old}\n"));
    let password = store.write("password", "secret");
    let node = Node::start(&store, &["--token-key-file", &keys, "--password-file", &password]);

    let key = store.write("old", old);
    let issued = store.run(["token", "--key-file", &key, "--prefix", "a", "--prefix", "b"]).done();
    let token = issued.text().trim();
    for (request, status) in
        [("GET /v1/feeds/b", 200), ("GET /v1/feeds/c", 403), ("POST /v1/feeds/a", 403)]
    {
        let response = node.process.request(&format!("{request}?token={token}"), "", "");
        assert!(response.starts_with(&format!("HTTP/1.1 {status}")), "{response}");
    }
    let (_, log) = node.stop("-TERM");
    assert!(log.contains("serving") && !log.contains(token) && !log.contains(&new), "{log}");

    let short = store.write("short", "secret");
    store.run(["token", "--key-file", &short, "--prefix", "a"]).failed(1, "shorter than 32 bytes");
}

#[test]
fn a_token_can_be_limited_to_the_view_of_a_member() {
    let store = Store::new();
    let key = store.write("key", "k".repeat(32));
    let node = Node::start(&store, &["--token-key-file", &key]);
    node.client(&store).kvs("board declare xp --columns xp --cohort 2").done();
    let issued =
        store.kvs("token --key-file key --member ann --board xp --friend bob --top 3").done();
    let token = issued.text().trim();
    for (path, status) in [
        ("members/ann/cohort?", 200),
        ("members/bob/cohort?", 403),
        ("among?member=bob&", 200),
        ("top?limit=3&", 200),
        ("top?limit=4&", 403),
    ] {
        let response =
            node.process.request(&format!("GET /v1/boards/xp/{path}token={token}"), "", "");
        assert!(response.starts_with(&format!("HTTP/1.1 {status}")), "{path}: {response}");
    }
    store.kvs("token --key-file key --member ann").failed(2, "--board");
    store.kvs("token --key-file key --prefix a --top 3").failed(2, "--member");
}
