//! Commands that reach keys which their key specs don't name.

use std::collections::BTreeSet;

use kvs::cluster::Quorum;

use super::super::boards::to_json;
use super::super::nodes::{GROUPS, start_nodes, wait_for_owners};
use super::*;

#[tokio::test]
async fn sort_and_rename_stay_inside_the_prefix() {
    let fixture = Fixture::start().await;
    let mut admin = fixture.admin().await;
    admin.prepare("SET secret:1 7; HSET secret:h1 f 7; SET app:w1 8; RPUSH app:l 1; SELECT 1; SET app:w1 9").await;
    let mut app = fixture.user("app", &format!("{APP} db=0")).await;
    for request in [
        "SORT app:l GET secret:*",
        "SORT_RO app:l GET secret:h*->f",
        "SORT app:l BY secret:* STORE app:sorted",
        "SORT app:l STORE secret:1",
        "RENAME secret:1 app:taken",
        "RENAME app:w1 secret:1",
        "COPY secret:1 app:taken",
        // The handler accepts this count, which the key spec doesn't.
        "TIMELINE.MERGE 01 secret:feed",
    ] {
        assert_eq!(app.run(request).await, NO_KEY, "{request}");
    }
    assert_eq!(app.run(r#"SORT app:l GET "\xff\xffkvsdb\x01app:w*""#).await, NO_DATABASE);
    assert_eq!(app.run("SORT app:l GET app:w*; DBSIZE").await, "*1\r\n$1\r\n8\r\n:2\r\n");
    assert_eq!(admin.run("SELECT 0; GET secret:1").await, "+OK\r\n$1\r\n7\r\n");
}

#[tokio::test]
async fn a_read_marker_does_not_name_an_unreadable_feed() {
    let fixture = Fixture::start().await;
    let mut admin = fixture.admin().await;
    // The cursor ends with "secret" in Base64.
    admin.prepare("TIMELINE.FOLLOW app:home secret; TIMELINE.MARK app:home 7.3.c2VjcmV0").await;
    assert_eq!(admin.run("TIMELINE.MARKER app:home").await, "$12\r\n7.3.c2VjcmV0\r\n");
    let mut app = fixture.user("app", APP).await;
    assert_eq!(app.run("TIMELINE.MARKER app:home").await, "$6\r\n7.0.AA\r\n");
}

#[tokio::test]
async fn a_timeline_shows_only_readable_feeds() {
    let fixture = Fixture::start().await;
    let feeds =
        "FEED.ADD app:feed open; FEED.ADD secret hidden; TIMELINE.FOLLOW app:home app:feed secret";
    fixture.admin().await.prepare(feeds).await;
    let mut app = fixture.user("app", APP).await;
    assert_eq!(app.run("TIMELINE.FOLLOW app:mine app:feed secret").await, NO_KEY);
    assert_eq!(app.run("EXISTS app:mine; TIMELINE.UNREAD app:home").await, ":0\r\n:1\r\n");
    assert_eq!(app.run("TIMELINE.FOLLOWING app:home").await, "*1\r\n$8\r\napp:feed\r\n");
    let cached = "CLIENT MAXAGE 3600000; TIMELINE.FOLLOWING app:home; CLIENT MAXAGE 0";
    assert!(fixture.admin().await.run(cached).await.contains("secret"));
    assert!(!app.run(cached).await.contains("secret"));
    let page = app.run("TIMELINE.PAGE app:home").await;
    assert!(
        page.contains("open") && !page.contains("hidden") && !page.contains("secret"),
        "{page}"
    );
    assert_eq!(
        app.run("TIMELINE.MARKALL app:home; TIMELINE.UNREAD app:home").await,
        ":1\r\n:0\r\n"
    );
}

#[tokio::test]
async fn a_board_with_periods_needs_its_feed_of_closings() {
    let fixture = Fixture::start().await;
    let mut app = fixture.user("app", &format!("{APP} ~race")).await;
    assert_eq!(app.run("BOARD.DECLARE race COLUMNS points PERIODS season").await, NO_KEY);
    app.prepare("BOARD.DECLARE app:race COLUMNS points PERIODS season").await;
    app.prepare("BOARD.DECLARE race COLUMNS points").await;
    let shared = "BOARD.DECLARE app:cup COLUMNS points PERIODS season CLOSINGS";
    assert_eq!(app.run(&format!("{shared} secret")).await, NO_KEY);
    app.prepare(&format!("{shared} app:prizes")).await;
    app.prepare("COPY app:cup app:copy").await;
    fixture
        .admin()
        .await
        .prepare("BOARD.DECLARE app:paid COLUMNS points PERIODS season CLOSINGS secret")
        .await;
    assert_eq!(app.run("COPY app:paid app:forged").await, NO_KEY);
}

#[tokio::test]
async fn commands_on_many_boards_change_only_writable_ones() {
    let fixture = Fixture::start().await;
    let mut admin = fixture.admin().await;
    for name in ["app:a", "shown", "secret"] {
        admin.prepare(&format!("BOARD.DECLARE {name} COLUMNS xp; BOARD.SET {name} ann 1")).await;
    }
    let mut app = fixture.user("app", &format!("{APP} %R~shown")).await;
    assert_eq!(app.run("BOARD.SUBMITMANY ADD ENTRIES app:a bob 1 shown bob 1").await, NO_KEY);
    app.prepare("BOARD.SUBMITMANY ADD ENTRIES app:a cid 1 app:a dan 1").await;

    let url = format!("redis://app:pw@{}/?protocol=resp3", fixture.listening.address());
    let redis = &mut client(&url).await.unwrap();
    // The prefix is empty.
    let listed = to_json(query(redis, "BOARD.MEMBERSHIPS  ann").await);
    assert_eq!(column(&listed["boards"], "board"), json!(["app:a", "shown"]));
    for code in ["PARTIAL", "NOPERM"] {
        let erase = redis::cmd("BOARD.ERASEALL").arg("").arg("ann").exec_async(redis).await;
        let error = erase.unwrap_err();
        assert_eq!(error.code(), Some(code), "{error}");
        assert!(error.detail().unwrap().ends_with(r#"others: "shown""#), "{error}");
    }
    let lengths = admin.run("BOARD.LEN app:a; BOARD.LEN shown; BOARD.LEN secret").await;
    assert_eq!(lengths, ":2\r\n:1\r\n:1\r\n");
}

#[tokio::test]
async fn a_script_has_the_rights_of_its_user() {
    let fixture = Fixture::start().await;
    fixture.admin().await.prepare("SET secret hidden; SET app:a 1").await;
    let mut app = fixture.user("app", &format!("{APP} db=0 -lpush")).await;
    for (script, expected) in [
        (
            "redis.call('GET', 'secret')",
            "-ERR ACL failure in script: No permissions to access a key",
        ),
        (
            "redis.call('LPUSH', 'app:l', 1)",
            "-ERR ACL failure in script: User app has no permissions",
        ),
        ("redis.call('PUBLISH', 'secret', 1)", "-ERR ACL failure in script: No permissions"),
        ("redis.call('SELECT', 1)", "-NOPERM No permissions to access database"),
        ("redis.call('KEYS', '*')", "*1\r\n$5\r\napp:a\r\n"),
        ("redis.acl_check_cmd('GET', 'app:a')", ":1\r\n"),
        ("redis.acl_check_cmd('GET', 'secret')", "$-1\r\n"),
    ] {
        let reply = app.run(&format!("EVAL \"return {script}\" 0")).await;
        assert!(reply.starts_with(expected), "{script}: {reply}");
    }
}

/// The other nodes don't know the user, so its rights must travel with the script. The keys are in many buckets, which also
/// tests listings.
#[tokio::test(flavor = "multi_thread")]
async fn scripts_and_listings_are_restricted_on_three_nodes() {
    let directory = tempfile::tempdir().unwrap();
    let nodes: [Kvs; 3] = start_nodes(directory.path(), Quorum { n: 1, w: 1, r: 1 }).await;
    let mut fixtures = Vec::new();
    for node in nodes {
        fixtures.push(Fixture::on(node).await);
    }
    let mut admin = fixtures[0].admin().await;
    wait_for_owners(&mut admin).await;
    let mut app = fixtures[0].user("app", "~app:* ~more:* +@all").await;
    let mut readable = BTreeSet::new();
    for n in 0..GROUPS {
        let [key, more, secret] =
            ["app", "more", "secret"].map(|prefix| format!("{prefix}:{{{n}}}"));
        admin.prepare(&format!("MSET {key} open {more} open {secret} hidden")).await;
        let get = |target| format!("EVAL \"return redis.call('GET', ARGV[1])\" 1 {key} {target}");
        assert_eq!(app.run(&get(&more)).await, "$4\r\nopen\r\n");
        for request in [get(&secret), format!("MULTI; {}; EXEC", get(&secret))] {
            let reply = app.run(&request).await;
            assert!(reply.contains("-ERR ACL failure in script: No permissions"), "{reply}");
        }
        readable.extend([key, more]);
    }

    let url = format!("redis://app:pw@{}", fixtures[0].listening.address());
    let redis = &mut client(&url).await.unwrap();
    let (mut scanned, mut cursor) = (BTreeSet::new(), Some(0_u64));
    while let Some(from) = cursor {
        let page: (u64, Vec<String>) =
            redis::cmd("SCAN").arg(from).query_async(redis).await.unwrap();
        scanned.extend(page.1);
        cursor = Some(page.0).filter(|next| *next != 0);
    }
    let listed: BTreeSet<String> = redis::cmd("KEYS").arg("*").query_async(redis).await.unwrap();
    assert_eq!((&scanned, &listed), (&readable, &readable));
    assert_eq!(app.run("DBSIZE").await, format!(":{}\r\n", readable.len()));
    let random: String = redis::cmd("RANDOMKEY").query_async(redis).await.unwrap();
    assert!(readable.contains(&random), "{random}");
}

#[tokio::test]
async fn a_geo_search_stores_only_in_a_key_that_was_checked() {
    let fixture = Fixture::start().await;
    let mut app = fixture.user("app", APP).await;
    app.prepare("GEOADD app:places 1 2 home").await;
    for (options, expected) in [
        ("STORE app:near", ":1\r\n"),
        ("STORE secret", NO_KEY),
        ("STORE app:near STOREDIST secret", NO_KEY),
        ("STORE app:near STORE secret", "-ERR syntax error\r\n"),
    ] {
        assert_eq!(app.run(&format!("GEORADIUS app:places 1 2 1 km {options}")).await, expected);
    }
    assert_eq!(fixture.admin().await.run("EXISTS secret").await, ":0\r\n");
}
