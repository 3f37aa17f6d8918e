//! Logging in, home databases, transactions, and changes to a user while it is connected.

use super::super::blocking::until_blocked;
use super::*;
use crate::call::Step;

const REVOKED: &str = "-NOAUTH the user was removed or disabled, or its password was replaced\r\n";

#[tokio::test]
async fn a_connection_logs_in_and_out() {
    let fixture = Fixture::start().await;
    let (mut admin, mut app) = (fixture.admin().await, fixture.user("app", APP).await);
    assert_eq!(app.run("SET app:a 1; GET other").await, format!("+OK\r\n{NO_KEY}"));
    let listed = app.run("CLIENT LIST").await;
    assert!(listed.contains(" user=app ") && !listed.contains(" user=default "), "{listed}");
    assert!(admin.run("CLIENT LIST").await.contains(" user=app "));
    assert_eq!(app.run("RESET; GET other").await, "+RESET\r\n$-1\r\n");
    assert!(app.run("HELLO 2 AUTH app pw; GET other").await.ends_with(NO_KEY));

    let mut reader = fixture.user("reader", "~* +get").await;
    let refused = "-NOPERM User reader has no permissions to run the 'set' command\r\n";
    assert_eq!(reader.run("PING; SET a 1").await, format!("+PONG\r\n{refused}"));
}

#[tokio::test]
async fn database_0_is_the_home_database() {
    let fixture = Fixture::start().await;
    let mut admin = fixture.admin().await;
    admin.prepare("SET key zero; SELECT 4; SET key four").await;
    let mut app = fixture.user("app", "~* home=3 db=3,5 +@all").await;
    let script = r#"EVAL "redis.call('SELECT', 0) return redis.call('GET', 'key')" 0"#;
    for (requests, expected) in [
        ("GET key; SET key home", "$-1\r\n+OK\r\n"),
        ("SELECT 5; GET key; SELECT 0; GET key", "+OK\r\n$-1\r\n+OK\r\n$4\r\nhome\r\n"),
        (script, "$4\r\nhome\r\n"),
        ("COPY key key DB 4", NO_DATABASE),
        ("MOVE key 4", NO_DATABASE),
        ("MOVE key 5; SELECT 5; MOVE key 0; SELECT 0", ":1\r\n+OK\r\n:1\r\n+OK\r\n"),
        (
            "MULTI; SELECT 0; GET key; EXEC",
            "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n$4\r\nhome\r\n",
        ),
        ("FLUSHDB; DBSIZE", "+OK\r\n:0\r\n"),
    ] {
        assert_eq!(app.run(requests).await, expected, "{requests}");
    }
    assert!(app.run("RING.GET key").await.starts_with("-NOPERM "));
    // A client that ignores the error must not write to the wrong database.
    let replies = app.run("SELECT 4; SET key lost").await;
    assert!(replies.starts_with(&format!("{NO_DATABASE}-ERR this connection")), "{replies}");
    assert_eq!(
        admin.run("GET key; SELECT 0; GET key").await,
        "$4\r\nfour\r\n+OK\r\n$4\r\nzero\r\n"
    );
}

#[tokio::test]
async fn a_home_database_is_closed_to_users_that_do_not_name_it() {
    let fixture = Fixture::start().await;
    fixture.user("jobs", "~* home=2 +@all").await.prepare("SET app:a hidden").await;
    let mut app = fixture.user("app", APP).await;
    assert_eq!(app.run("SELECT 1; SELECT 2").await, format!("+OK\r\n{NO_DATABASE}"));

    // The owner of a script's keys gets the user in a message.
    let user = fixture.users().authenticate(b"app", b"pw").unwrap();
    let encoded = kvs::internal::binary::append(&Step::User(user), Vec::new()).unwrap();
    let (Step::User(user), _) = kvs::internal::binary::take(&encoded).unwrap() else { panic!() };
    assert!(!user.may_use(kvs::Database::new(2).unwrap()));
}

#[tokio::test]
async fn a_refused_command_leaves_the_rest_of_its_pipeline_alone() {
    let fixture = Fixture::start().await;
    let mut app = fixture.user("app", &format!("{APP} home=2")).await;
    let requests = "RPUSH app:l x; INCR app:a; INCR other; SORT app:l BY nosort GET *; INCR app:a";
    assert_eq!(app.run(requests).await, format!(":1\r\n:1\r\n{NO_KEY}{NO_KEY}:2\r\n"));
}

#[tokio::test]
async fn a_transaction_is_checked_when_it_is_queued_and_when_it_runs() {
    let fixture = Fixture::start().await;
    let mut app = fixture.user("app", &format!("{APP} db=0,1")).await;
    let aborted = "-EXECABORT Transaction discarded because of previous errors.\r\n";
    for (request, refusal) in [("SET other 1", NO_KEY), ("SELECT 2", NO_DATABASE)] {
        let replies = app.run(&format!("MULTI; SET app:a 1; {request}; EXEC")).await;
        assert_eq!(replies, format!("+OK\r\n+QUEUED\r\n{refusal}{aborted}"));
    }
    // The user keeps database 0, and loses the one that the transaction has selected.
    let queued = format!("+OK\r\n{}", "+QUEUED\r\n".repeat(3));
    app.assert_reply("MULTI\r\nSET app:a 1\r\nSELECT 1\r\nSET app:a 1\r\n", queued).await;
    fixture.set("app", &format!("{APP} db=0"));
    let replies = app.run("EXEC; EXISTS app:a").await;
    assert!(
        replies.starts_with("-EXECABORT") && replies.ends_with("database\r\n:0\r\n"),
        "{replies}"
    );

    // Another user's home database doesn't apply to commands that were checked before.
    fixture.set("other", "~* home=7 +@all");
    app.prepare("MULTI; AUTH other pw; SET app:a 1; EXEC").await;
    assert_eq!(app.run("EXISTS app:a; RESET; EXISTS app:a").await, ":0\r\n+RESET\r\n:1\r\n");
}

#[tokio::test]
async fn users_do_not_share_idempotency_keys() {
    let fixture = Fixture::start().await;
    fixture.admin().await.prepare("SET secret hidden").await;
    let read = r#"MULTI; EVAL "return redis.pcall('GET', 'secret')" 1 app:k; EXEC ID once"#;
    let (mut all, mut app) =
        (fixture.user("all", "~* +@all").await, fixture.user("app", APP).await);
    assert!(all.run(read).await.contains("hidden"));
    assert!(app.run(read).await.contains("ACL failure in script"));
    assert_eq!(all.run("FEED.ADD app:f x ID a; FEED.ADD app:f x ID a").await, ":1\r\n:1\r\n");
    assert_eq!(app.run("FEED.ADD app:f x ID a; FEED.ADD app:f x ID a").await, ":2\r\n:2\r\n");
}

#[tokio::test]
async fn changes_apply_to_open_connections() {
    let fixture = Fixture::start().await;
    let mut idle = fixture.user("app", "~app:* ~old:* &app:* &old:* +@all").await;
    let mut blocked = Vec::new();
    for key in ["app:jobs", "old:jobs"] {
        let mut raw = fixture.log_in("app").await;
        raw.send(format!("BLPOP {key} 0\r\n")).await;
        blocked.push(raw);
    }
    until_blocked(&fixture.server, 2).await;
    let mut subscribers = Vec::new();
    for channel in ["app:c", "old:c"] {
        let mut raw = fixture.log_in("app").await;
        let confirmed = format!("*3\r\n$9\r\nsubscribe\r\n$5\r\n{channel}\r\n:1\r\n");
        raw.assert_reply(format!("SUBSCRIBE {channel}\r\n"), confirmed).await;
        subscribers.push(raw);
    }

    fixture.set("app", APP);
    assert_eq!(idle.run("GET old:key").await, NO_KEY);
    blocked[1].expect(NO_KEY).await;
    subscribers[1].expect_end().await;
    // The connections that have lost nothing are undisturbed.
    idle.prepare("RPUSH app:jobs a; PUBLISH app:c m").await;
    blocked[0].expect("*2\r\n$8\r\napp:jobs\r\n$1\r\na\r\n").await;
    subscribers[0].expect("*3\r\n$7\r\nmessage\r\n$5\r\napp:c\r\n$1\r\nm\r\n").await;

    blocked[0].send("BLPOP app:jobs 0\r\n").await;
    until_blocked(&fixture.server, 1).await;
    fixture.users().remove_for_test("app");
    blocked[0].expect_last(REVOKED).await;
    idle.expect_end().await;
    subscribers[0].expect_end().await;
}

#[tokio::test]
async fn replacing_a_password_closes_its_connections() {
    let fixture = Fixture::start().await;
    let (mut admin, mut renewed) = (fixture.admin().await, fixture.admin().await);
    admin.prepare(&format!("ACL SETUSER app on >pw >new {APP}")).await;
    let (mut idle, mut blocked) = (fixture.log_in("app").await, fixture.log_in("app").await);
    blocked.send("BLPOP app:jobs 0\r\n").await;
    until_blocked(&fixture.server, 1).await;
    renewed.prepare("AUTH app new").await;

    admin.prepare("ACL SETUSER app resetpass >new").await;
    blocked.expect_last(REVOKED).await;
    idle.expect_end().await;
    assert_eq!(renewed.run("GET app:a").await, "$-1\r\n");
}

#[tokio::test]
async fn the_first_admin_ends_anonymous_access() {
    let fixture = Fixture::start().await;
    let (mut creator, mut idle) = (fixture.admin().await, fixture.admin().await);
    idle.prepare("PING").await;
    creator.send("ACL SETUSER ops on >pw ~* +@all\r\n").await;
    creator.expect_last("+OK\r\n").await;
    idle.expect_end().await;
    fixture.admin().await.assert_reply("GET a\r\n", "-NOAUTH").await;
    fixture.log_in("ops").await.prepare("ACL SETUSER default on").await;
    assert_eq!(fixture.admin().await.run("GET a").await, "$-1\r\n");
}

#[tokio::test]
async fn the_refusals_of_handlers_are_logged_once() {
    let fixture = Fixture::start().await;
    let mut app = fixture.user("app", &format!("{APP} db=0")).await;
    let sort = "SORT app:l BY nosort GET *";
    app.run(&format!("RPUSH app:l x; {sort}; MULTI; {sort}; EXEC; SELECT 1")).await;
    let entries = fixture.users().refusals().newest(10).into_iter();
    let entries = entries
        .map(|it| format!("{} {} {}", it.count, it.refusal.reason.name(), it.refusal.object));
    assert_eq!(Vec::from_iter(entries), ["1 database select", "1 key exec", "1 key sort"]);
}

#[tokio::test]
async fn a_password_in_a_transaction_is_a_guess_when_it_is_queued() {
    let fixture = Fixture::start().await;
    let mut app = fixture.user("app", APP).await;
    app.assert_reply("MULTI\r\nAUTH app guess\r\n", "+OK\r\n+QUEUED\r\n").await;
    assert_eq!(fixture.users().refusals().newest(10).len(), 1);
    assert!(app.run("EXEC").await.starts_with("*1\r\n-WRONGPASS"));
}

#[tokio::test]
async fn a_probe_for_maintenance_notifications_is_not_a_refusal() {
    let fixture = Fixture::start().await;
    let reply = fixture.user("app", APP).await.run("CLIENT MAINT_NOTIFICATIONS ON").await;
    assert!(reply.starts_with("-ERR unknown subcommand"), "{reply}");
    assert_eq!(fixture.admin().await.run("ACL LOG").await, "*0\r\n");
}
