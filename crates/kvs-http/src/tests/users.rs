//! Tests the rights of users on every route.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use kvs_frontend::access::users::Right;

use super::*;
use crate::route::{Needs, Route};
use crate::route_table;

/// The routes that answer a user who has none of the keys in their examples. They reveal no key, filter their
/// results, or check each command as the Redis port does.
const FOR_EVERY_USER: &[&str] = &[
    "/v1/commands",
    "/v1/commands/usage",
    "/v1/erase-all",
    "/v1/indexes",
    "/v1/keys",
    "/v1/memberships/{member}",
    "/v1/names",
    "/v1/nodes",
    "/v1/ring",
    "/v1/ring/owned",
    "/v1/top/big",
    "/v1/top/hot",
    "/v1/whoami",
];

fn serve(kvs: &Kvs, passwords: Passwords) -> (Users, Listening) {
    let users = Users::from(passwords);
    (users.clone(), open_port(AppState { users, ..app(kvs) }, 64))
}

fn login(credentials: &str) -> String {
    format!("Authorization: Basic {}\r\n", STANDARD.encode(credentials))
}

/// Sends a request as `user`, whose password is `pw`, and returns the status and the body.
async fn send(at: &Listening, user: &str, method: &str, url: &str, body: &str) -> (u16, String) {
    let (status, _, body) = ask(at, method, url, &login(&format!("{user}:pw")), body).await;
    (status, body)
}

async fn run_example(at: &Listening, user: &str, route: &Route) -> (u16, String) {
    send(at, user, route.method, route.example.url, route.example.body).await
}

#[tokio::test]
async fn a_node_that_cant_read_the_users_asks_clients_to_retry() {
    let (users, at) = serve(&Kvs::memory(), Passwords::default());
    users.forget_for_test();
    let (status, _, body) = ask(&at, "get", "/v1/whoami", "", "").await;
    assert_eq!(status, 503, "{body}");
}

#[tokio::test]
async fn the_first_check_that_fails_answers() {
    let kvs = Kvs::memory();
    let (users, at) = serve(&kvs, Passwords { full: Some("all".into()), read_only: None });
    users.set_for_test("reader", "on >pw ~* +@read");
    let (reader, admin) = (login("reader:pw"), login("default:all"));
    let (foreign, two_keys) =
        ("Origin: http://example.org\r\n", "Idempotency-Key: a\r\nIdempotency-Key: b\r\n");
    // Each request also fails all later checks.
    for (url, headers, status, part) in [
        ("/v1/records/a?typo&token=x", foreign, 403, "a read token allows only reads"),
        ("/v1/records/a?typo", foreign, 403, "cross-origin"),
        ("/v1/records/a?typo", "", 401, "password"),
        ("/v1/records/a?typo", &reader, 400, "unknown parameter"),
        ("/v1/records/a", &reader, 403, "nothing was done"),
        ("/v1/records/a", &admin, 400, "Idempotency-Key is given twice"),
        // These need no password.
        ("/v1/nowhere", "", 404, "no such route"),
        ("/v1/whoami", "", 405, "method not allowed"),
    ] {
        expect(&at, ("put", url, &format!("{headers}{two_keys}"), "v"), status, part).await;
    }
    // Neither does a cached response skip the checks.
    kvs.feed("goals").add(&"Saka".to_owned()).await.unwrap();
    users.set_for_test("stranger", "on >pw ~stranger:* +@all");
    for (user, status) in [("reader", 200), ("stranger", 403)] {
        assert_eq!(send(&at, user, "get", "/v1/feeds/goals?max_age=1h", "").await.0, status);
    }
}

#[tokio::test]
async fn every_route_refuses_a_user_without_its_keys_or_its_right() {
    let kvs = Kvs::memory();
    let (users, at) = serve(&kvs, Passwords::default());
    users.set_for_test("stranger", "on >pw ~stranger:* +@all");
    users.set_for_test("reader", "on >pw ~* +@read");
    users.set_for_test("narrow", "on >pw ~* +get +set");
    users.set_for_test("elsewhere", "on >pw ~* +@all db=7");
    // A multiplexed stream refuses each view in an event, which `events` tests.
    for route in route_table::routes().into_iter().filter(|route| route.id != "stream_views") {
        let name = format!("{} {}", route.method, route.example.url);
        let is_open = FOR_EVERY_USER.contains(&route.path);
        let (status, body) = run_example(&at, "stranger", &route).await;
        assert_eq!(status == 403, !is_open, "{name}: {status} {body}");
        if route.needs == Needs::Login {
            continue;
        }
        let only_reads = matches!(route.needs, Needs::Read | Needs::Key(Right::Read));
        assert!(route.method == "get" || !only_reads || route.path.ends_with("/among"), "{name}");
        let spans_databases = is_open && route.accepts.parameters.iter().all(|it| it.name != "db");
        let others = [(!only_reads).then_some("reader"), (!spans_databases).then_some("elsewhere")];
        for user in others.into_iter().flatten().chain(["narrow"]) {
            assert_eq!(run_example(&at, user, &route).await.0, 403, "{user}: {name}");
        }
    }
    let written = kvs.entities().all_databases().names_from(b"", Default::default(), 10).await;
    assert!(written.unwrap().names.is_empty());
}

#[tokio::test]
async fn every_route_on_keys_works_in_the_home_database() {
    let kvs = Kvs::memory();
    let (users, at) = serve(&kvs, Passwords::default());
    users.set_for_test("app", "on >pw ~* home=3 +@read +@write");
    for route in route_table::routes() {
        if matches!(route.needs, Needs::Key(_)) {
            let (status, body) = run_example(&at, "app", &route).await;
            // Records are in database 0.
            let expected =
                if route.path.starts_with("/v1/records") { 403 } else { route.example.status };
            assert_eq!(status, expected, "{} {}: {body}", route.method, route.example.url);
        }
    }
    let page = kvs.entities().all_databases().names_from(b"", Default::default(), 1_000).await;
    let mut names = page.unwrap().names;
    names.retain(|found| found.name != kvs::internal::ERASURES);
    assert!(!names.is_empty() && names.iter().all(|found| Database::of(&found.name).number() == 3));
    let erasures = kvs::internal::Erasure::all(kvs.entities()).await.unwrap();
    assert!(erasures.iter().all(|erasure| erasure.database.number() == 3));
    assert_eq!(send(&at, "app", "get", "/v1/names?db=4", "").await.0, 403);
}

#[tokio::test]
async fn every_step_of_a_transaction_needs_its_right() {
    let (users, at) = serve(&Kvs::memory(), Passwords::default());
    users.set_for_test("app", "on >pw ~both %R~read %W~write home=3 +@read +@write");
    users.set_for_test("reader", "on >pw ~* home=3 +@read");
    for (user, step, status) in [
        ("app", r#"{"set":{"key":"write","value":"1"}}"#, 200),
        ("app", r#"{"check":{"key":"read","exists":false}}"#, 200),
        ("app", r#"{"check":{"key":"write","at_least":2}}"#, 403),
        ("app", r#"{"increment":{"key":"write","by":0}}"#, 403),
        ("app", r#"{"increment":{"key":"write","record":1,"field":"xp","by":0}}"#, 403),
        ("app", r#"{"check":{"key":"write","member":"ann","column":"xp","at_most":2}}"#, 403),
        ("app", r#"{"delete":{"key":"read"}}"#, 403),
        ("app", r#"{"get":{"key":"other"}}"#, 403),
        ("reader", r#"{"delete":{"key":"write"}}"#, 403),
        ("reader", r#"{"check":{"key":"write","equals":"1"}}"#, 200),
    ] {
        let body = format!(r#"{{"steps":[{{"get":{{"key":"both"}}}},{step}]}}"#);
        let (found, response) = send(&at, user, "post", "/v1/transactions", &body).await;
        assert_eq!(found, status, "{user}: {step}: {response}");
        assert_eq!(response.contains(r#""step":1"#), status == 403, "{response}");
        assert_eq!(send(&at, user, "post", "/v1/transactions?db=4", &body).await.0, 403);
    }
}

#[tokio::test]
async fn the_events_of_a_timeline_leave_out_unreadable_feeds() {
    let kvs = Kvs::memory();
    let (users, at) = serve(&kvs, Passwords::default());
    users.set_for_test("app", "on >pw ~app:* +@all");
    let home = kvs.timeline::<String>("app:home");
    home.follow(["app:a", "app:b", "secret"]).await.unwrap();
    let add = async |feed, text: &str| kvs.feed(feed).add(&text.to_owned()).await.unwrap();
    add("app:a", "first").await;
    add("secret", "newest").await;
    let mut stream = TcpStream::connect(at.address()).await.unwrap();
    let request =
        format!("GET /v1/events?timeline=app:home&last=1 HTTP/1.0\r\n{}\r\n", login("app:pw"));
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut received = Vec::new();
    let mut read_until = async |text: &str| {
        while !String::from_utf8_lossy(&received).contains(text) {
            assert_ne!(stream.read_buf(&mut received).await.unwrap(), 0, "{text}");
        }
        String::from_utf8_lossy(&received).into_owned()
    };
    read_until("first").await;
    home.follow(["secret:2"]).await.unwrap();
    add("secret", "hidden").await;
    add("app:b", "second").await;
    read_until("second").await;
    home.follow(["app:c"]).await.unwrap();
    let events = read_until("app:c").await;
    assert!(!events.contains("secret") && events.matches("following").count() == 1, "{events}");
}

#[tokio::test]
async fn listings_timelines_and_exports_show_only_readable_names() {
    let kvs = Kvs::memory();
    let (users, at) = serve(&kvs, Passwords::default());
    users.set_for_test("app", "on >pw ~app:* +@all");
    for feed in ["app:feed", "secret"] {
        kvs.feed::<String>(feed).add(&format!("in {feed}")).await.unwrap();
    }
    kvs.timeline::<String>("app:home").follow(["app:feed", "secret"]).await.unwrap();
    for url in [
        "/v1/names",
        "/v1/timelines/app:home",
        "/v1/timelines/app:home/following",
        "/v1/export/app:feed",
        "/v1/export/app:home",
    ] {
        let (status, body) = send(&at, "app", "get", url, "").await;
        assert!(
            status == 200 && body.contains("app:feed") && !body.contains("secret"),
            "{url}: {body}"
        );
    }
    for (method, url, body) in [
        ("put", "/v1/timelines/app:other/following/secret", ""),
        ("post", "/v1/timelines/app:other/following", r#"{"feeds":["app:feed","secret"]}"#),
        ("get", "/v1/merge?feed=app:feed&feed=secret", ""),
        ("get", "/v1/export/secret", ""),
        #[cfg(feature = "search")]
        ("put", "/v1/indexes/app:index", r#"{"text":["title"],"table":"secret"}"#),
    ] {
        let (status, body) = send(&at, "app", method, url, body).await;
        assert!(status == 403 && !body.contains("secret"), "{method} {url}: {status} {body}");
    }
    let url = "/v1/import/app:other?as=timeline";
    let (status, body) = send(&at, "app", "post", url, "feed\napp:feed\nsecret\n").await;
    assert!(status == 400 && body.contains("no permissions"), "{status} {body}");
    assert_eq!(kvs.type_of("app:other").await.unwrap(), None);
}

#[tokio::test]
async fn a_key_that_is_named_like_an_index_is_deleted_like_any_other() {
    let kvs = Kvs::memory();
    let (users, at) = serve(&kvs, Passwords::default());
    users.set_for_test("app", "on >pw ~search/* +@all");
    kvs.increment("search/arsenal", 1).await.unwrap();
    let deleted = send(&at, "app", "delete", "/v1/keys/entry?key=search/arsenal", "").await;
    assert_eq!((deleted.0, kvs.type_of("search/arsenal").await.unwrap()), (204, None));
}

#[tokio::test]
async fn the_password_files_work_under_every_name_but_that_of_a_user() {
    let passwords = Passwords { full: Some("all".into()), read_only: Some("some".into()) };
    let (users, at) = serve(&Kvs::memory(), passwords);
    users.set_for_test("app", "on >pw ~app:* +@read");
    for (credentials, url, status, part) in [
        ("anyone:all", "/v1/whoami", 200, r#""name":"default""#),
        ("app:pw", "/v1/whoami", 200, r#""read":true,"write":false,"admin":false"#),
        ("app:all", "/v1/whoami", 401, "password"),
        ("default:all", "/v1/users", 200, r#""rules":"on ~app:* resetchannels -@all +@read""#),
        ("default:some", "/v1/users", 403, "admin"),
        ("default:some", "/v1/jobs", 200, "jobs"),
        ("default:some", "/v1/archives/old.zip", 403, "password hashes"),
        ("app:pw", "/metrics", 200, ""),
    ] {
        expect(&at, ("get", url, &login(credentials), ""), status, part).await;
    }
}

async fn open_stream(at: &Listening, credentials: &str) -> TcpStream {
    open_stream_with(at, &login(credentials)).await
}

async fn open_stream_with(at: &Listening, headers: &str) -> TcpStream {
    let mut stream = TcpStream::connect(at.address()).await.unwrap();
    let request = format!("GET /v1/events?feed=app:feed HTTP/1.1\r\nHost: kvs\r\n{headers}\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut status = [0; 12];
    stream.read_exact(&mut status).await.unwrap();
    assert_eq!(&status, b"HTTP/1.1 200");
    stream
}

async fn assert_ends(mut stream: TcpStream) {
    timeout(Duration::from_secs(60), stream.read_to_end(&mut Vec::new())).await.unwrap().unwrap();
}

#[tokio::test]
async fn disabling_a_user_ends_its_event_streams() {
    let (users, at) = serve(&Kvs::memory(), Passwords::default());
    users.set_for_test("app", "on >pw ~app:* +@read");
    let stream = open_stream(&at, "app:pw").await;
    users.set_for_test("app", "off");
    assert_ends(stream).await;
    assert_eq!(send(&at, "app", "get", "/v1/events?feed=app:feed", "").await.0, 401);
}

#[tokio::test]
async fn removing_a_token_key_ends_its_event_streams() {
    let state = app(&Kvs::memory());
    let keys = state.token_keys.clone();
    let at = open_port(state, CONNECTIONS_MAX);
    let bearer = format!("Authorization: Bearer {}\r\n", token(&["app:"], LATER_S));
    let stream = open_stream_with(&at, &bearer).await;
    keys.replace(&TokenKeys::default());
    assert_ends(stream).await;
}

#[tokio::test]
async fn removing_a_password_ends_only_its_event_streams() {
    let (kvs, file) = (Kvs::memory(), |password| Passwords::from(Some(Secret::from(password))));
    let (users, at) = serve(&kvs, file("old"));
    users.set_for_test("app", "on >old >new ~app:* +@read");
    let (stored, of_file) =
        (open_stream(&at, "app:old").await, open_stream(&at, "anyone:old").await);
    let (mut kept, mut received) = (open_stream(&at, "app:new").await, Vec::new());
    users.set_for_test("app", "<old");
    assert_ends(stored).await;
    users.set_passwords(file("new"));
    assert_ends(of_file).await;
    kvs.feed::<String>("app:feed").add(&"still here".to_owned()).await.unwrap();
    while !String::from_utf8_lossy(&received).contains("still here") {
        assert_ne!(kept.read_buf(&mut received).await.unwrap(), 0);
    }
}

#[tokio::test]
async fn a_guesser_does_not_keep_the_connection_that_a_client_needs() {
    let users = Users::from(Passwords::from(Some(Secret::from("pw"))));
    let at = open_port(AppState { users: users.clone(), ..app(&Kvs::memory()) }, 1);
    let wrong = login("default:guess");
    let attempts = || users.refusals().newest(1).first().map_or(0, |entry| entry.count);
    // Guesses that hang up build a backlog, so that the last one has to wait for its reply.
    let mut last = None;
    for count in 1..=40 {
        drop(last.take());
        let stream = last.insert(TcpStream::connect(at.address()).await.unwrap());
        let request = format!("GET /v1/whoami HTTP/1.1\r\nHost: kvs\r\n{wrong}\r\n");
        stream.write_all(request.as_bytes()).await.unwrap();
        while attempts() < count {
            tokio::task::yield_now().await;
        }
    }
    assert_eq!(send(&at, "default", "get", "/v1/whoami", "").await.0, 200);
    let mut response = String::new();
    last.unwrap().read_to_string(&mut response).await.unwrap();
    assert!(response.starts_with("HTTP/1.1 429"), "{response}");
}

#[tokio::test]
async fn requests_on_many_boards_change_only_writable_ones() {
    let kvs = Kvs::memory();
    let (users, at) = serve(&kvs, Passwords::default());
    users.set_for_test("app", "on >pw ~app:* %R~shown +@all");
    for name in ["app:a", "shown", "secret"] {
        let board = kvs.board::<String, i64>(name, &kvs::board::Rules::default()).await.unwrap();
        board.set("ann", 1).await.unwrap();
    }
    let rules = r#"{"columns":[{"name":"a","type":"i64"}],"periods":["day"],"closings":"shown"}"#;
    let goal = r#"{"mode":"add","entries":[{"board":"app:a","member":"ann","score":4},
        {"board":"shown","member":"ann","score":4}]}"#;
    let erased =
        r#"from 1 of 2 boards; repeat the call as a user who may write the others: \"shown\""#;
    let cases = [
        ("put boards/app:b", rules, 403, ""),
        ("put boards/app:b", &*rules.replace("shown", "app:prizes"), 201, ""),
        ("post submit-many", goal, 403, "nothing was done"),
        ("get boards/app:a/top", "", 200, r#""score":[1]"#),
        ("post submit-many", &*goal.replace("shown", "app:a"), 200, r#""complete":true"#),
        ("post erase-all", r#"{"prefix":"","member":"ann"}"#, 403, erased),
        ("get memberships/ann", "", 200, r#"[{"board":"shown","periods":["all"]}]"#),
    ];
    super::boards::check(&at, &login("app:pw"), &cases).await;
    assert_eq!(kvs.existing_board::<String, i64>("secret").len().await.unwrap(), 1);
}

#[tokio::test]
async fn table_errors_show_a_write_only_user_no_stored_key() {
    let passwords = Passwords { full: Some("pw".into()), read_only: None };
    let (users, at) = serve(&Kvs::memory(), passwords);
    users.set_for_test("writer", "on >pw %W~t +@all -@admin");
    assert_eq!(send(&at, "writer", "put", "/v1/tables/t", r#"{"unique":[["name"]]}"#).await.0, 204);
    for name in ["a", "b"] {
        let url = format!("/v1/tables/t/records/secret-{name}");
        let record = json!({ "name": name, "team": 1 }).to_string();
        assert_eq!(send(&at, "default", "put", &url, &record).await.0, 201);
    }
    for (user, url, body) in [
        ("writer", "/v1/tables/t/records/c", r#"{"name":"a"}"#),
        ("writer", "/v1/tables/t", r#"{"unique":[["team"]]}"#),
        ("default", "/v1/tables/t", r#"{"unique":[["team"]]}"#),
    ] {
        let (status, error) = send(&at, user, "put", url, body).await;
        assert_eq!((status, error.contains("secret")), (400, user == "default"), "{error}");
    }
    send(&at, "default", "put", "/v1/tables/u", r#"{"unique":[["team"]]}"#).await;
    send(&at, "default", "put", "/v1/tables/u/records/c", r#"{"team":2}"#).await;
    let (_, export) = send(&at, "default", "get", "/v1/export/u", "").await;
    for user in ["writer", "default"] {
        let (status, error) = send(&at, user, "post", "/v1/import/t", &export).await;
        assert_eq!((status, error.contains("secret")), (400, user == "default"), "{error}");
    }
}
