//! The audit log of client activity.

use crate::cluster::Cluster;
use crate::node::Node;
use crate::raw::Raw;
use crate::support::{basic_auth, write};
use crate::until_contains;

#[test]
fn clients_are_logged_and_cannot_forge_lines() {
    let node = Node::with_password();
    for login in ["ann\nFORGED \x1b[31m status=200:secret", "ann:guess"] {
        node.request("DELETE /v1/ring/members/n8?gone", &basic_auth(login), "");
    }
    node.redis("AUTH guess\r\nAUTH secret\r\nRING.REMOVE n9 ACCEPT-LOSS");
    node.get("/v1/users");
    node.redis("FLUSHALL\r\nHELLO 3\r\nsecret");
    for expected in [
        r#"user="ann\nFORGED \u{1b}[31m status=200""#,
        r#"path=/v1/ring/members/n8 query="gone" status=400"#,
        r#"wrong password port="http" from=127."#,
        r#"wrong password port="redis" from=127."#,
        r#"command="RING.REMOVE" arguments=["n9", "ACCEPT-LOSS"]"#,
        r#"user="(none)" reason="auth" object="GET /v1/users""#,
        r#"user="(none)" reason="auth" object="flushall""#,
        r#"user="(none)" reason="auth" object="hello""#,
        r#"user="(none)" reason="auth" object="(unknown)""#,
    ] {
        node.wait_for_log(expected);
    }
    let log = node.log();
    for unwanted in ["\nFORGED", "\x1b", "guess", "secret"] {
        assert!(!log.contains(unwanted), "{unwanted}");
    }
}

#[test]
fn data_writes_are_logged_only_on_request() {
    for (flags, is_logged) in [(&[][..], false), (&["--audit-writes"], true)] {
        let mut node = Node::started(flags);
        node.request("POST /v1/feeds/ann", "", "goal");
        node.request("POST /v1/commands", "", r#"{"command":"SET bob 1"}"#);
        node.request("DELETE /v1/jobs/7", "", "");
        node.terminate();
        let log = node.log();
        assert!(log.contains("path=/v1/jobs/7"), "{log}");
        for write in ["path=/v1/feeds/ann", r#"key="bob""#] {
            assert_eq!(log.contains(write), is_logged, "{write}: {log}");
        }
    }
}

#[test]
fn a_change_is_logged_when_its_client_disconnects() {
    let cluster = Cluster::start(3, &["--audit-writes"]);
    // Without a quorum, the handler is still waiting when the client disconnects.
    cluster[1].freeze();
    cluster[2].freeze();
    let head = "PUT /v1/registers/left HTTP/1.1\r\nHost: kvs\r\nExpect: 100-continue\r\nContent-Length: 3\r\n";
    let mut client = Raw::send(cluster[0].addresses().http, head);
    client.skip_through("");
    client.write("v");
    drop(client);
    cluster[0].wait_for_log("method=PUT path=/v1/registers/left ");
}

#[test]
fn administrative_requests_and_refusals_are_logged_without_secrets() {
    let mut node = Node::started(&["--buckets", "8"]);
    let directory = node.directory();
    node.redis(
        "ACL SETUSER app on >secret ~app:* +@all\r\nACL SETUSER app secret\r\nACL SETUSER carol on >secret ~* &* +@all",
    );
    node.redis(
        "AUTH carol secret\r\nSET key secret\r\nCONFIG SET tls-key-file-pass secret\r\nCLIENT KILL ID 999\r\n\
         AUTH secret secret\r\nAUTH app secret\r\nSET other secret\r\nFLUSHALL\r\n\
         EVAL \"return redis.call('GET', 'hidden')\" 0",
    );
    let (file, archive) = (write(directory, "carol", "secret"), directory.join("backup.zip"));
    let archive = archive.to_str().unwrap();
    for (step, expected) in [
        (&["save", archive][..], r#"command="RING.SNAPSHOT" arguments=["TAKE"]"#),
        (&["load", archive, "--name", "key"], r#"command="ENTITY.EXEC" arguments=["load keys"]"#),
        (
            &["load", archive, "--replace", "--delete-current-data"],
            r#"command="RING.RESTORE" arguments=["begin"]"#,
        ),
    ] {
        let words = [&["dump"], step, &["--user", "carol", "--password-file", &file]].concat();
        node.run(&words);
        node.wait_for_log(&format!(r#"user="carol" {expected}"#));
    }
    for (login, url) in [
        ("carol:secret", "/v1/archives/old.zip"),
        ("app:secret", "/v1/registers/other"),
        ("app:secret", "/v1/feeds/other?token=secret"),
    ] {
        node.request(&format!("GET {url}"), &basic_auth(login), "");
    }
    let log = until_contains("GET /v1/feeds/other", || node.log());
    for expected in [
        r#"user="default" command="ACL" arguments=["SETUSER", "app", "on", ">...", "~app:*", "+@all"]"#,
        r#"user="default" command="ACL" error="ERR""#,
        r#"user="carol" command="CONFIG" arguments=["SET", "tls-key-file-pass", "(redacted)"]"#,
        r#"user="carol" command="CLIENT" arguments=["KILL", "ID", "999"]"#,
        r#"user="(unknown)""#,
        r#"user="app" reason="key" object="other""#,
        r#"user="app" reason="command" object="flushall""#,
        r#"user="app" reason="key" object="eval""#,
        "method=GET path=/v1/archives/old.zip status=404",
        r#"user="app" reason="command" object="GET /v1/registers/other""#,
        r#"user="(token)" reason="auth" object="GET /v1/feeds/other""#,
    ] {
        assert!(
            log.lines().any(|line| line.contains(expected) && line.contains(" from=127.")),
            "{expected}: {log}"
        );
    }
    assert!(!log.contains("secret") && !log.contains("pbkdf2"), "{log}");

    node.redis(&format!("AUTH app secret{}", "\r\nGET other".repeat(1_000)));
    node.terminate();
    assert!(node.log().matches("refused a request").count() <= 200);
}
