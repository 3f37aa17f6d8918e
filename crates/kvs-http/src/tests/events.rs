//! Server-sent events.

use kvs::board::{Column, Cycle, Rules};
use kvs::env::{Clock, SystemClock};
use kvs::{CallOptions, Eid};
use tokio::io::{AsyncBufReadExt, BufReader, Lines};

use super::boards::{check, league};
use super::*;
use crate::events::Streams;

/// A client of one stream.
struct Reader {
    lines: Lines<BufReader<TcpStream>>,
    head: String,
    id: String,
}

impl Reader {
    async fn open(at: &Listening, query: &str, id: &str) -> Self {
        let request = format!("GET /v1/events?{query} HTTP/1.0\r\nLast-Event-ID: {id}\r\n\r\n");
        Self { id: id.to_owned(), ..Self::send(at, &request).await }
    }

    /// Opens a multiplexed stream.
    async fn views(at: &Listening, headers: &str, views: &[&str]) -> Self {
        let body = json!({ "views": views }).to_string();
        let headers = format!("{headers}Content-Length: {}\r\n", body.len());
        Self::send(at, &format!("POST /v1/events HTTP/1.0\r\n{headers}\r\n{body}")).await
    }

    /// Sends a request in HTTP/1.0, which has no chunks.
    async fn send(at: &Listening, request: &str) -> Self {
        let mut stream = TcpStream::connect(at.address()).await.unwrap();
        stream.write_all(request.as_bytes()).await.unwrap();
        let (mut lines, mut head) = (BufReader::new(stream).lines(), String::new());
        while let Some(line) = lines.next_line().await.unwrap().filter(|line| !line.is_empty()) {
            head += &line;
        }
        assert!(head.contains(" 200 "), "{request}: {head} {:?}", lines.next_line().await);
        Self { lines, head, id: String::new() }
    }

    /// Returns the name and the data of the next event, or `None` at the end of the stream.
    async fn next(&mut self) -> Option<(String, Value)> {
        let (mut name, mut data) = (String::new(), None);
        loop {
            match self.lines.next_line().await.ok()??.split_once(": ") {
                Some(("event", text)) => name = text.to_owned(),
                Some(("data", text)) => data = Some(serde_json::from_str(text).unwrap()),
                Some(("id", text)) => self.id = text.to_owned(),
                None if data.is_some() => return data.map(|data| (name, data)),
                _ => {}
            }
        }
    }

    /// Reads until events with these names have had these values at these JSON pointers, in any order. Returns all names read.
    async fn wait_for(&mut self, expected: &[(&str, &str, Value)]) -> Vec<String> {
        let (mut missing, mut names) = (expected.to_vec(), Vec::new());
        while !missing.is_empty() {
            let next = timeout(Duration::from_secs(60), self.next()).await.ok().flatten();
            let (found, data) = next.unwrap_or_else(|| panic!("{missing:?} is not in {names:?}"));
            missing.retain(|(name, at, value)| *name != found || data.pointer(at) != Some(value));
            names.push(found);
        }
        names
    }

    /// Asserts the next events as view, name, JSON pointer and value. Views may interleave. Returns each event's position.
    async fn expect_views(&mut self, expected: &[(usize, &str, &str, Value)]) -> Vec<String> {
        let mut positions = vec![None; expected.len()];
        while positions.contains(&None) {
            let (found, data) = self.next().await.expect("the stream is closed");
            if found == "waiting" {
                continue;
            }
            let (view, position) = self.id.split_once(':').unwrap();
            let mut slots = expected.iter().zip(&mut positions);
            let next = slots.find(|(it, slot)| it.0.to_string() == view && slot.is_none());
            let ((_, name, at, value), slot) = next.unwrap_or_else(|| panic!("{view}: {data}"));
            assert_eq!((&*found, data.pointer(at)), (*name, Some(value)), "{view}: {data}");
            *slot = Some(position.to_owned());
        }
        positions.into_iter().flatten().collect()
    }

    /// Asserts the name of the next event and some of its fields.
    async fn expect(&mut self, name: &str, fields: Value) {
        let (found, data) = self.next().await.expect("the stream is closed");
        let has_fields = fields.as_object().unwrap().iter().all(|(key, it)| data[key] == *it);
        assert!(found == name && has_fields, "{found} {data}, not {name} {fields}");
    }
}

async fn add(kvs: &Kvs, feed: &str, text: &str) {
    kvs.feed(feed).add(&text.to_owned()).await.unwrap();
}

#[tokio::test]
async fn changes_arrive_and_resume_after_any_event() {
    let kvs = Kvs::memory();
    let (at, feed) = (serve(app(&kvs), None), kvs.feed::<String>("f"));
    add(&kvs, "f", "old").await;
    let mut reader = Reader::open(&at, "feed=f", "").await;
    assert!(
        reader.head.contains("text/event-stream") && reader.head.contains("x-accel-buffering: no")
    );
    reader.expect("ready", json!({ "feeds": ["f"] })).await;

    let text = "a\r\n\nevent: reset\ndata: b";
    let events = [
        ("add", json!({ "feed": "f", "eid": 2, "key": "goal", "value": text })),
        ("edit", json!({ "eid": 2, "revision": 2, "value": "offside" })),
        ("remove", json!({ "eid": 2 })),
        ("trim", json!({ "through": 1 })),
        ("reset", json!({ "feed": "f", "reason": "deleted" })),
        ("add", json!({ "eid": 1, "value": "again" })),
    ];
    for (step, (name, fields)) in events.into_iter().enumerate() {
        match step {
            0 => _ = feed.put("goal", &text.to_owned()).await.unwrap(),
            1 => _ = feed.put("goal", &"offside".to_owned()).await.unwrap(),
            2 => assert!(feed.remove(Eid(2)).await.unwrap()),
            3 => assert_eq!(feed.remove_after(Eid(2)).await.unwrap(), 1),
            4 => assert!(kvs.entities().remove("f", &CallOptions::default()).await.unwrap()),
            _ => add(&kvs, "f", "again").await,
        }
        // Another server has no buffer of this event.
        let other = serve(app(&kvs), None);
        let mut resumed = Reader::open(&other, "feed=f&last=9", &reader.id).await;
        resumed.expect(name, fields.clone()).await;
        reader.expect(name, fields).await;
        assert_eq!(resumed.id, reader.id);
    }
    let mut newest = Reader::open(&at, "feed=f&last=1", "").await;
    newest.expect("ready", json!({})).await;
    let query = format!("feed=f&last_event_id={}", newest.id);
    Reader::open(&at, &query, "").await.expect("add", json!({ "value": "again" })).await;
}

#[tokio::test]
async fn bad_requests_are_refused() {
    let kvs = Kvs::memory();
    let at = serve(app(&kvs), None);
    kvs.leaderboard::<String>("board").set(&"ann".to_owned(), 1.0).await.unwrap();
    add(&kvs, "f", "goal").await;
    let mut other = Reader::open(&at, "feed=other", "").await;
    other.next().await;
    let narrow = token(&["match/1"], LATER_S);
    for (query, id, status) in [
        ("", "", 400),
        ("feed=", "", 400),
        ("feed=f&timeline=home", "", 400),
        ("around=a", "", 400),
        ("around=a&member=ann&neighbours=501", "", 400),
        ("around=a&member=ann&friend=bob", "", 400),
        ("board=a&board=b&board=c&top=1&top=2", "", 400),
        (&["board=a"; 101].join("&"), "", 400),
        ("feed=f&top=3", "", 400),
        ("feed=f&last=1001", "", 400),
        ("board=board&top=0", "", 400),
        ("feed=f", "7", 400),
        ("feed=f", "é", 400),
        ("feed=f", &other.id, 400),
        ("feed=board", "", 409),
        ("board=f", "", 409),
        (&format!("feed=match/1&feed=match/10&token={narrow}"), "", 403),
        (&format!("board=board&token={narrow}"), "", 403),
    ] {
        let (url, header) = (format!("/v1/events?{query}"), format!("Last-Event-ID: {id}\r\n"));
        expect(&at, ("get", &url, &header, ""), status, "").await;
    }
}

#[tokio::test]
async fn a_token_must_cover_every_feed_of_a_timeline() {
    let kvs = Kvs::memory();
    let (at, home) = (serve(app(&kvs), Some("secret")), kvs.timeline::<String>("home"));
    home.follow(["match/1"]).await.unwrap();
    let token = token(&["home", "match/"], LATER_S);
    let query = format!("timeline=home&token={token}");
    let mut reader = Reader::open(&at, &query, "").await;
    assert!(reader.head.contains("access-control-allow-origin: *"));
    reader.expect("ready", json!({ "feeds": ["match/1"] })).await;
    home.follow(["match/2"]).await.unwrap();
    reader.expect("following", json!({ "feeds": ["match/1", "match/2"] })).await;
    add(&kvs, "match/2", "goal").await;
    reader.expect("add", json!({ "feed": "match/2", "value": "goal" })).await;
    assert_eq!(ask(&at, "get", &format!("/v1/timelines/home?token={token}"), "", "").await.0, 200);

    home.follow(["private"]).await.unwrap();
    reader.expect("failed", json!({})).await;
    assert_eq!(reader.next().await, None);
    for url in [
        "events?timeline=home&",
        "timelines/home?",
        "timelines/home/following?",
        "timelines/home/unread?",
        "merge?feed=match/1&feed=other&",
    ] {
        let (status, _, body) = ask(&at, "get", &format!("/v1/{url}token={token}"), "", "").await;
        assert!(status == 403 && !body.contains("private"), "{url}: {body}");
    }
}

#[tokio::test]
async fn a_stream_ends_when_its_token_expires() {
    let at = serve(app(&Kvs::memory()), Some("secret"));
    let token = token(&["f"], SystemClock::default().now_ms() / 1_000 + 3_600);
    let mut reader = Reader::open(&at, &format!("feed=f&token={token}"), "").await;
    reader.expect("ready", json!({})).await;
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(3_600)).await;
    tokio::time::resume();
    reader.expect("expired", json!({})).await;
    assert_eq!(reader.next().await, None);
}

#[tokio::test]
async fn each_kind_of_board_sends_its_top() {
    let kvs = Kvs::memory();
    let at = serve(app(&kvs), None);
    let rules = Rules::new([Column::int("points")]);
    let plain = kvs.leaderboard::<String>("plain");
    let declared = kvs.board::<String, i64>("declared", &rules).await.unwrap();
    for (board, score) in [("plain", json!(3.0)), ("zset", json!(3.0)), ("declared", json!([3]))] {
        let mut reader = Reader::open(&at, &format!("board={board}&top=1"), "").await;
        reader.expect("top", json!({ "board": board, "entries": [] })).await;
        for (member, points) in [("ann", 3), ("bob", 2)] {
            match board {
                "plain" => _ = plain.set(&member.to_owned(), points.into()).await.unwrap(),
                "zset" => _ = kvs.zset::<String>(board).add(member, points.into()).await.unwrap(),
                _ => _ = declared.set(member, points.into()).await.unwrap(),
            }
        }
        let (_, data) = reader.next().await.unwrap();
        let expected = json!([{ "rank": 1, "member": "ann", "score": score }]);
        assert_eq!(data["entries"], expected, "{board}");
    }
}

#[tokio::test]
async fn streams_have_their_own_limit_and_end_at_shutdown() {
    let kvs = Kvs::memory();
    let at =
        serve(AppState { streams: Arc::new(Streams::new(CONNECTIONS_MAX * 2)), ..app(&kvs) }, None);
    let mut readers = Vec::new();
    for _ in 0..CONNECTIONS_MAX * 2 {
        readers.push(Reader::open(&at, "feed=f", "").await);
    }
    assert_eq!(ask(&at, "post", "/v1/feeds/f", "", "goal").await.0, 201);
    for reader in &mut readers {
        reader.expect("ready", json!({})).await;
        reader.expect("add", json!({ "value": "goal" })).await;
    }
    assert_eq!(ask(&at, "get", "/v1/events?feed=f", "", "").await.0, 503);
    // A browser that reconnects is told to try again.
    let id = readers[0].id.clone();
    assert_eq!(Reader::open(&at, "feed=f", &id).await.next().await, None);

    readers.pop();
    while ask(&at, "head", "/v1/events?feed=f", "", "").await.0 != 200 {}
    at.stop().await;
    assert_eq!(readers[0].next().await, None);
}

#[tokio::test]
async fn streams_stay_in_their_database() {
    let kvs = Kvs::memory();
    let (at, mut streams) = (serve(app(&kvs), None), Vec::new());
    for number in ["1", "0"] {
        let kvs = kvs.database(number.parse().unwrap());
        kvs.zset::<String>("z").add(number, 1.5).await.unwrap();
        let mut top = Reader::open(&at, &format!("board=z&db={number}"), "").await;
        let entries = json!([{ "rank": 1, "member": number, "score": 1.5 }]);
        top.expect("top", json!({ "entries": entries })).await;
        let mut feed = Reader::open(&at, &format!("feed=f&db={number}"), "").await;
        feed.expect("ready", json!({ "feeds": ["f"] })).await;
        streams.push((kvs, number, feed, top));
    }
    for (kvs, number, feed, _) in &mut streams {
        add(kvs, "f", number).await;
        feed.expect("add", json!({ "feed": "f", "eid": 1, "value": number })).await;
    }
}

#[tokio::test]
async fn one_stream_carries_feeds_and_views_and_resumes() {
    let kvs = Kvs::memory();
    let (at, xp) = (league(&kvs).await, kvs.existing_board::<String, i64>("xp"));
    let query = "feed=f&feed=g&board=xp&board=plain&around=xp&among=xp&cohort=xp&member=ann&friend=bob\
                 &period=season:1&period=&period=all&period=all&period=";
    let mut reader = Reader::open(&at, query, "").await;
    reader.expect("ready", json!({ "feeds": ["f", "g"] })).await;
    let first = [
        ("top", "/period/id", json!("season:1")),
        ("top", "/board", json!("plain")),
        ("around", "/period/members", json!(3)),
        ("among", "/entries/1/member", json!("bob")),
        ("cohort", "/tier", json!(2)),
    ];
    reader.wait_for(&first).await;
    add(&kvs, "f", "seen").await;
    reader.wait_for(&[("add", "/value", json!("seen"))]).await;

    let id = reader.id.clone();
    xp.add("ann", 1).await.unwrap();
    xp.erase("cid").await.unwrap();
    let changed = [
        ("top", "/period/revision", json!(1)),
        ("around", "/period/members", json!(2)),
        ("among", "/entries/1/rank", json!(2)),
        ("cohort", "/movement", json!("up")),
    ];
    reader.wait_for(&changed).await;
    assert_eq!(reader.id, id, "a view must keep the position in the feeds");

    add(&kvs, "g", "missed").await;
    let other = serve(app(&kvs), None);
    let expected = [&changed[..], &[("add", "/value", json!("missed"))]].concat();
    let events = Reader::open(&other, query, &id).await.wait_for(&expected).await;
    assert_eq!(events.iter().filter(|name| *name == "add").count(), 1);
}

#[tokio::test]
async fn views_follow_a_new_tier_and_a_replaced_period() {
    let at = league(&Kvs::memory()).await;
    let mut open = Reader::open(&at, "cohort=xp&member=ann", "").await;
    let mut closed = Reader::open(&at, "board=xp&cohort=xp&member=ann&period=season:1", "").await;
    check(&at, "", &[("put boards/xp/members/ann/tier", r#"{"tier":3}"#, 200, "")]).await;
    open.wait_for(&[("cohort", "/tier", json!(3))]).await;
    let scores = "member,xp\nann,1\nbob,2\n";
    check(&at, "", &[("post import/xp?replace&period=season:1", scores, 200, "")]).await;
    closed.wait_for(&[("top", "/period/revision", json!(1)), ("cohort", "/rank", json!(2))]).await;
}

#[tokio::test]
async fn a_failing_view_ends_only_its_own_stream() {
    let kvs = Kvs::memory();
    let (at, rules) = (serve(app(&kvs), None), Rules::default().periods([Cycle::Season]).keep(0));
    let ids = kvs.board::<u64, i64>("ids", &rules).await.unwrap();
    let mut current = Reader::open(&at, "around=ids&member=7", "").await;
    let mut fixed = Reader::open(&at, "feed=f&board=ids&period=season:1", "").await;
    let cases = [
        ("get events?around=ids&member=ann", "", 400, ""),
        ("get events?feed=f&cohort=ids&member=7", "", 400, "without cohorts"),
    ];
    check(&at, "", &cases).await;

    ids.close_season().await.unwrap();
    while fixed.next().await.expect("the stream is closed").0 != "failed" {}
    assert_eq!(fixed.next().await, None);
    check(&at, "", &[("post boards/ids/members/7", r#"{"mode":"set","score":1}"#, 200, "")]).await;
    current.wait_for(&[("around", "/entries/0/member", json!(7))]).await;
}

#[tokio::test]
async fn multiplexed_views_have_their_own_parameters_and_positions() {
    let kvs = Kvs::memory();
    let (at, home) = (league(&kvs).await, kvs.timeline::<String>("home"));
    home.follow(["f"]).await.unwrap();
    add(&kvs, "f", "old").await;
    let views = [
        "feed=f&last=1",
        "timeline=home",
        "among=xp&member=ann&period=all",
        "among=xp&member=bob&period=all",
    ];
    let first = [
        (0, "ready", "/feeds", json!(["f"])),
        (1, "ready", "/feeds", json!(["f"])),
        (0, "add", "/value", json!("old")),
        (2, "among", "/entries/0/member", json!("ann")),
        (3, "among", "/entries/0/member", json!("bob")),
    ];
    let ids = Reader::views(&at, "", &views).await.expect_views(&first).await;

    home.follow(["g"]).await.unwrap();
    let feeds = |id: &str| format!("feed=f&feed=g&last_event_id={id}");
    let timeline = format!("timeline=home&last_event_id={}", ids[1]);
    let mut reader = Reader::views(&at, "", &[&feeds(&ids[2]), &timeline, &feeds(&ids[0])]).await;
    let resumed = [
        (0, "resumed", "", json!({})),
        (1, "resumed", "", json!({})),
        (1, "following", "/feeds", json!(["f", "g"])),
        (2, "resumed", "", json!({})),
        (2, "add", "/value", json!("old")),
    ];
    let fresh = reader.expect_views(&resumed).await;
    assert_eq!(fresh[1], ids[1], "only `following` may add a feed to a timeline's id");

    add(&kvs, "g", "missed").await;
    let missed = [(0, "resumed", "", json!({})), (0, "add", "/value", json!("missed"))];
    Reader::views(&at, "", &[&feeds(&fresh[0])]).await.expect_views(&missed).await;
}

#[tokio::test]
async fn a_multiplexed_view_fails_without_the_others() {
    let kvs = Kvs::memory();
    let (at, token) = (serve(app(&kvs), Some("secret")), token(&["f", "home"], LATER_S));
    add(&kvs, "f", "old").await;
    let (mut views, long) = (vec!["feed=f", "timeline=home"], "feed=f&".repeat(10_000));
    let mut first = vec![(0, "ready", "/feeds", json!(["f"])), (1, "ready", "/feeds", json!([]))];
    for (view, status) in [
        ("feed=private", 403),
        ("cohort=private&member=ann", 403),
        ("board=f", 409),
        ("", 400),
        ("feed=f&board=f/b", 400),
        ("feed=f&db=1", 400),
        ("feed=f&token=x", 400),
        ("feed=f&typo", 400),
        ("feed=f#g", 400),
        ("feed=f&last_event_id=7", 400),
        (&long, 400),
    ] {
        first.push((views.len(), "failed", "/status", json!(status)));
        views.push(view);
    }
    let headers = format!("Origin: https://example.org\r\nAuthorization: Bearer {token}\r\n");
    let mut reader = Reader::views(&at, &headers, &views).await;
    assert!(reader.head.contains("access-control-allow-origin: *"));
    reader.expect_views(&first).await;
    kvs.timeline::<String>("home").follow(["private"]).await.unwrap();
    reader.expect_views(&[(1, "failed", "/status", json!(403))]).await;
    add(&kvs, "f", "goal").await;
    reader.expect_views(&[(0, "add", "/value", json!("goal"))]).await;
}

#[tokio::test]
async fn a_multiplexed_stream_checks_its_user_and_its_limits() {
    let users = Users::from(Passwords { full: Some("all".into()), read_only: Some("read".into()) });
    let at = open_port(AppState { users: users.clone(), ..app(&Kvs::memory()) }, CONNECTIONS_MAX);
    // The second is `app:pw`.
    let (read_only, user) = ("Authorization: Bearer read\r\n", "Authorization: Basic YXBwOnB3\r\n");
    let first = [(0, "ready", "/feeds", json!(["f"])), (1, "failed", "/status", json!(403))];
    Reader::views(&at, read_only, &["feed=f"]).await.expect_views(&first[..1]).await;

    users.set_for_test("app", "on >pw ~f +@read");
    let mut reader = Reader::views(&at, user, &["feed=f", "feed=g"]).await;
    reader.expect_views(&first).await;
    assert_eq!(users.refusals().newest(9).len(), 1);
    users.set_for_test("app", "on >pw ~f -@all");
    assert_eq!(reader.next().await, None);

    // The views are invalid, so an accepted stream ends at once.
    let views = |count| json!({ "views": vec![""; count] }).to_string();
    for (headers, body, status) in [
        ("", views(1), 401),
        (user, views(1), 403),
        (read_only, views(100), 200),
        (read_only, views(0), 400),
        (read_only, views(101), 400),
        (read_only, " ".repeat((1 << 20) + 1), 413),
    ] {
        expect(&at, ("post", "/v1/events", headers, &body), status, "").await;
    }
}
