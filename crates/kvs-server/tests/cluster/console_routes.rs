//! The routes of the console's key browser, command line and graphs.

use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::node::Node;
use crate::support::basic_auth;

const ADMIN: &str = "default:admin-secret";
const READ_ONLY: &str = "default:read-secret";
const APP: &str = "app:app-secret";

struct Server(Node);

impl Server {
    fn start() -> Self {
        let mut node = Node::temporary(&["--audit-writes"]);
        node.add_file("--password-file", "full", "admin-secret");
        node.add_file("--read-password-file", "read", "read-secret");
        node.start();
        Self(node)
    }

    /// Sends `request`, a method and a URL, and returns the status and the JSON body.
    fn ask(&self, login: &str, request: &str, body: &str) -> (u16, Value) {
        let response = self.0.request(request, &basic_auth(login), body);
        let (head, body) = response.split_once("\r\n\r\n").unwrap();
        let status = head.split(' ').nth(1).unwrap().parse().unwrap();
        (status, serde_json::from_str(body).unwrap_or_default())
    }

    /// Runs a command, and returns its output or the reason why it was refused.
    fn run(&self, login: &str, database: u8, command: &str) -> String {
        let request = format!("POST /v1/commands?db={database}");
        let (_, body) = self.ask(login, &request, &json!({ "command": command }).to_string());
        body["output"].as_str().or(body["error"].as_str()).unwrap().to_owned()
    }

    #[track_caller]
    fn prepare(&self, database: u8, command: &str) {
        let output = self.run(ADMIN, database, command);
        assert!(output == "OK" || output.starts_with("(integer)"), "{command}: {output}");
    }

    fn list(&self, login: &str, query: &str) -> Vec<String> {
        self.read(login, &format!("/v1/keys?{query}"))
    }

    /// Reads all pages of a listing. Returns the prefix of each group, and the name and type of each key, sorted.
    fn read(&self, login: &str, url: &str) -> Vec<String> {
        let (mut items, mut after) = (Vec::new(), String::new());
        loop {
            let (status, page) = self.ask(login, &format!("GET {url}&after={after}"), "");
            assert_eq!(status, 200, "{page}");
            let text = |value: &Value| value.as_str().unwrap().to_owned();
            items.extend(page["groups"].as_array().unwrap().iter().map(|it| text(&it["prefix"])));
            let keys = page["keys"].as_array().unwrap().iter();
            items.extend(keys.map(|it| format!("{} {}", text(&it["key"]), text(&it["type"]))));
            if page["next"].is_null() {
                items.sort();
                return items;
            }
            after = text(&page["next"]);
        }
    }
}

#[test]
fn keys_are_grouped_paged_and_filtered() {
    let server = Server::start();
    let pairs = |prefix: &str, count| {
        (0..count).map(|number| format!(" {prefix}{number} x")).collect::<String>()
    };
    // The keys with a hash tag share a bucket, and take more than one scan.
    for first in ["a", "b"] {
        server.prepare(0, &format!("MSET{}", pairs(&format!("{{big}}:{first}"), 600)));
    }
    server.prepare(0, &format!("MSET{}", pairs("app:", 40)));
    for command in [
        r#"HSET "app\xff\\" field value"#,
        "SET both entity EX 3600",
        "RING.PUT both record",
        "RING.PUT only/one row ROW first",
        "ACL SETUSER app on >app-secret ~app:1* ~b?th %R~photos +@read +@write db=0",
    ] {
        server.prepare(0, command);
    }
    server.prepare(0, &format!("FILE.PUT photos cat.jpg {}", "x".repeat(100_000)));
    server.prepare(3, "SET other 1");

    let top = [
        "app:",
        r"app\xff\\ hash",
        "both record",
        "both register",
        "only/one rows",
        "photos directory",
        "{big}:",
    ];
    assert_eq!(server.list(ADMIN, "limit=1"), top);
    assert_eq!(server.list(READ_ONLY, "limit=100"), top);
    assert_eq!(server.list(ADMIN, "db=3"), ["other register"]);
    assert_eq!(server.list(ADMIN, "db=15"), [""; 0], "the users are listed");
    assert_eq!(server.list(ADMIN, "type=record"), ["both record"]);
    assert_eq!(server.list(ADMIN, "prefix=app%5Cxff"), [r"app\xff\\ hash"]);
    let mut expected: Vec<_> = (0..40).map(|number| format!("app:{number} register")).collect();
    expected.sort();
    assert_eq!(server.list(ADMIN, "prefix=app:&limit=7"), expected);

    assert_eq!(server.list(APP, ""), ["app:", "both record", "both register", "photos directory"]);
    expected.retain(|key| key.starts_with("app:1"));
    assert_eq!(server.list(APP, "prefix=app&flat&limit=4"), expected);

    let search = |login: &str, pattern: &str| {
        server.read(login, &format!("/console/api/keys?pattern={pattern}"))
    };
    assert_eq!(search(ADMIN, "*:%3F599"), ["{big}:a599 register", "{big}:b599 register"]);
    assert_eq!(search(ADMIN, "a*%5Cxff%5C%5C*"), [r"app\xff\\ hash"]);
    assert_eq!(search(ADMIN, "b*&type=record"), ["both record"]);
    assert_eq!(search(APP, "app:%5B12%5D9"), ["app:19 register"]);

    let (_, page) = server.ask(ADMIN, "GET /v1/keys?prefix=app&limit=1", "");
    assert_eq!(page["groups"], json!([{ "prefix": "app:", "keys": 40, "more": false }]));
    let (_, both) = server.ask(APP, "GET /v1/keys/entry?key=both", "");
    assert!(both["found"][0]["details"]["ttl_ms"].is_u64() && both["writable"] == true, "{both}");
    assert_eq!(both["found"][1]["details"], json!({ "size_bytes": 6, "ttl_ms": null }));
    let (_, photos) = server.ask(APP, "GET /v1/keys/entry?key=photos", "");
    assert_eq!(photos["writable"], false);
    assert!(photos["found"][0]["details"]["size_bytes"].as_u64() > Some(100_000), "{photos}");
    let (_, nodes) = server.ask(APP, "GET /v1/nodes", "");
    assert_ne!(nodes["nodes"][0]["stats"]["data_bytes"], 0, "unflushed writes are left out");

    for (login, request, status) in [
        (APP, "GET /v1/keys/entry?key=app:2", 403),
        (APP, "GET /v1/keys?db=3", 403),
        (APP, "GET /console/api/keys?pattern=*&db=3", 403),
        (APP, "GET /console/api/backups", 403),
        (READ_ONLY, "POST /console/api/backups/a.zip/load", 403),
        (ADMIN, "GET /console/api/backups", 404),
        (ADMIN, "GET /v1/commands/usage?db=x", 400),
        (APP, "DELETE /v1/keys/entry?key=app:2", 403),
        (APP, "PUT /v1/keys/entry/ttl?key=photos&for=1s", 403),
        (READ_ONLY, "DELETE /v1/keys/entry?key=both", 403),
        (ADMIN, "DELETE /v1/keys/entry?key=&db=15", 400),
        (ADMIN, "GET /v1/keys/entry?key=%5Cxff%5Cxffkvsdb%5Cx03other", 400),
        (ADMIN, "PUT /v1/keys/entry/ttl?key=missing&record&for=1h", 404),
        (ADMIN, "DELETE /v1/keys/entry?key=app%5Cxff%5C%5C", 204),
        (APP, "PUT /v1/keys/entry/ttl?key=both&record&for=1h", 204),
        (APP, "DELETE /v1/keys/entry/ttl?key=both", 204),
    ] {
        assert_eq!(server.ask(login, request, "").0, status, "{login}: {request}");
    }
    assert_eq!(server.run(ADMIN, 0, r#"EXISTS "app\xff\\""#), "(integer) 0");
    let (_, both) = server.ask(APP, "GET /v1/keys/entry?key=both", "");
    let ttl = |at: usize| &both["found"][at]["details"]["ttl_ms"];
    assert!(ttl(0).is_null() && ttl(1).is_u64(), "{both}");
}

#[test]
fn commands_run_with_the_callers_rights() {
    let server = Server::start();
    server.prepare(0, "ACL SETUSER app on >app-secret ~app:* +@read +@write home=2");
    for (login, database, command, expected) in [
        (ADMIN, 0, r#"SET greeting "two words\n\xff""#, "OK"),
        (READ_ONLY, 0, "get greeting", r#""two words\n\xff""#),
        (READ_ONLY, 0, "DEL greeting", "NOPERM"),
        (READ_ONLY, 1, "GET greeting", "(nil)"),
        (APP, 0, "RPUSH app:list private-value b", "(integer) 2"),
        (ADMIN, 2, "LRANGE app:list 0 -1", "1) \"private-value\"\n2) \"b\""),
        (APP, 0, "GET greeting", "NOPERM"),
        (APP, 0, "FLUSHALL", "NOPERM"),
        (ADMIN, 0, "INFO server", "# Server\n"),
        (ADMIN, 0, "NOSUCH", "ERR unknown command"),
        (ADMIN, 0, "XREAD STREAMS block 0", "(nil)"),
        (ADMIN, 0, "XREAD BLOCK 0 STREAMS events $", "XREAD would block"),
        (ADMIN, 0, "BLPOP queue 0", "BLPOP would block"),
        (ADMIN, 0, "subscribe news", "SUBSCRIBE needs a connection"),
        (ADMIN, 0, "MULTI", "MULTI needs a connection"),
        (ADMIN, 0, "CLIENT REPLY OFF", "CLIENT REPLY needs a connection"),
        (APP, 0, "AUTH default admin-secret", "AUTH needs a connection"),
        (ADMIN, 0, "GET 'open", "a quote is not closed"),
        (ADMIN, 0, " ", "the command is empty"),
        (ADMIN, 0, "SETRANGE large 1000000 x", "(integer) 1000001"),
    ] {
        let output = server.run(login, database, command);
        assert!(output.starts_with(expected), "{login}: {command}: {output}");
    }
    for (login, command, status, code, changed) in [
        (ADMIN, "NOSUCH", 400, "invalid", "no"),
        (ADMIN, "LLEN greeting", 409, "wrong_type", "no"),
        (READ_ONLY, "DEL greeting", 403, "forbidden", "no"),
        (
            ADMIN,
            r#"EVAL "redis.call('SET', KEYS[1], 1) error('no')" 1 a"#,
            400,
            "invalid",
            "unknown",
        ),
    ] {
        let body = json!({ "command": command }).to_string();
        let (found, error) = server.ask(login, "POST /v1/commands", &body);
        assert!(found == status && error["code"] == code, "{command}: {found} {error}");
        assert_eq!(error["changed"], changed, "{command}");
    }
    // A refused database must not fall back to the user's own.
    assert!(server.run(APP, 1, "DEL app:list").contains("No permissions"));
    assert_eq!(server.run(APP, 0, "LLEN app:list"), "(integer) 2");
    assert!(server.run(ADMIN, 0, "GET large").ends_with("is not shown)"));

    let log = crate::until_contains(r#"command="RPUSH" key="app:list""#, || server.0.log());
    assert!(!log.contains("path=/v1/commands") && !log.contains(r#"command="GET""#), "{log}");
    assert!(!log.contains("-secret") && !log.contains("private-value"), "{log}");
}

#[test]
fn the_graphs_include_the_commands_of_other_nodes() {
    let cluster = Cluster::start(3, &["--buckets", "8"]);
    assert!(cluster[1].redis("NO-SUCH-COMMAND").contains("unknown command"));
    crate::until_true("the error is not in the history", || {
        let response = cluster[0].get("/console/api/traffic");
        let body: Value = serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap();
        let has_error = |point: &Value| point["errors"] != 0 && point["p99_us"].is_u64();
        body["missing_nodes"] == json!([])
            && body["points"].as_array().unwrap().iter().any(has_error)
    });
}
