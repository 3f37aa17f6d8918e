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
