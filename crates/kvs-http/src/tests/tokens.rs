//! Read tokens and CORS.

use kvs_frontend::access::token::MemberView;

use super::*;

const ORIGIN: &str = "Origin: https://example.org\r\n";
const ALLOWED: &str = "access-control-allow-origin: *";

#[tokio::test]
async fn a_token_allows_only_reads_of_its_names() {
    let kvs = Kvs::memory();
    kvs.feed("match/1").add(&"goal".to_owned()).await.unwrap();
    let valid = token(&["match/1"], LATER_S);
    for password in [Some("secret"), None] {
        let at = serve(app(&kvs), password);
        for (method, path, status, has_cors) in [
            ("get", "/v1/feeds/match%2F1", 200, true),
            ("get", "/v1/feeds/match%2F1/1", 200, true),
            ("get", "/v1/leaderboards/match%2F1%2Fscorers", 200, true),
            ("get", "/v1/feeds/match%2F10", 403, true),
            ("get", "/v1/feeds/match/1", 403, true),
            ("get", "/v1/names", 403, false),
            ("get", "/v1/ring", 403, false),
            ("get", "/v1/archives/match%2F1", 403, false),
            ("get", "/metrics", 403, false),
            ("post", "/v1/feeds/match%2F1", 403, false),
            ("delete", "/v1/names/match%2F1", 403, false),
        ] {
            let bearer = format!("{ORIGIN}Authorization: Bearer {valid}\r\n");
            for (url, headers) in [(&*format!("{path}?token={valid}"), ORIGIN), (path, &bearer)] {
                let (found, head, body) = ask(&at, method, url, headers, "").await;
                assert_eq!((found, head.contains(ALLOWED)), (status, has_cors), "{url}: {body}");
            }
        }
        for bad in [token(&["match/1"], 1), format!("{valid}x"), String::new()] {
            let url = format!("/v1/feeds/match%2F1?token={bad}");
            let (status, head, _) = ask(&at, "get", &url, ORIGIN, "").await;
            // A browser would prompt for a password if the response asked for one.
            assert_eq!((status, head.contains("www-authenticate")), (401, false), "{bad}");
        }
        let (status, head, _) = ask(&at, "get", "/v1/feeds/match%2F1", ORIGIN, "").await;
        assert_eq!((status, head.contains(ALLOWED)), (403, false));
    }
    assert_eq!(kvs.feed::<String>("match/1").len().await.unwrap(), 1);
}

#[tokio::test]
async fn preflights_allow_only_reads() {
    let at = serve(app(&Kvs::memory()), Some("secret"));
    for (method, path, is_allowed) in [
        ("GET", "/v1/feeds/a", true),
        ("POST", "/v1/feeds/a", false),
        ("GET", "/v1/ring", false),
        ("POST", "/v1/events", true),
        ("PUT", "/v1/events", false),
        ("POST", "/v1/merge", false),
    ] {
        let headers = format!("{ORIGIN}Access-Control-Request-Method: {method}\r\n");
        let (status, head, _) = ask(&at, "options", path, &headers, "").await;
        assert_eq!((status == 204, head.contains(ALLOWED)), (is_allowed, is_allowed), "{head}");
    }
    let asked = "Access-Control-Request-Headers: authorization,kvs-console,*,last-event-id\r\n";
    let headers = format!("{ORIGIN}Access-Control-Request-Method: GET\r\n{asked}");
    let (_, head, _) = ask(&at, "options", "/v1/feeds/a", &headers, "").await;
    let allowed = "access-control-allow-headers: authorization, last-event-id";
    assert!(head.lines().any(|line| line == allowed), "{head}");
}

#[tokio::test]
async fn a_token_covers_only_its_own_database() {
    let at = serve(app(&Kvs::memory()), Some("secret"));
    let (keys, one) = (TokenKeys::parse(KEY).unwrap(), Database::new(1).unwrap());
    let tokens = [token(&["a"], LATER_S), keys.issue(one, vec!["a".to_owned()], LATER_S).unwrap()];
    for (url, statuses) in [
        ("/v1/feeds/a?", [200, 403]),
        ("/v1/feeds/a?db=1&", [403, 200]),
        ("/v1/feeds/a?db=2&", [403, 403]),
        ("/v1/feeds/a?db=0&db=1&", [400, 403]),
        ("/v1/lists/a?db=1&", [403, 200]),
        ("/v1/sets/a?db=1&", [403, 200]),
        ("/v1/streams/a?db=1&", [403, 200]),
        ("/v1/lists/b?db=1&", [403, 403]),
        ("/v1/merge?feed=a&db=1&", [403, 200]),
        ("/v1/events?feed=a&db=2&", [403, 403]),
        ("/v1/records/a?", [404, 403]),
        ("/v1/records/a?db=1&", [403, 400]),
    ] {
        for (token, status) in tokens.iter().zip(statuses) {
            expect(&at, ("get", &format!("{url}token={token}"), "", ""), status, "").await;
        }
    }
}

#[tokio::test]
async fn a_member_view_shows_only_that_members_part_of_a_board() {
    let kvs = Kvs::memory();
    let (_writer, at) = (super::boards::league(&kvs).await, serve(app(&kvs), Some("secret")));
    let (boards, friends) = (vec!["xp".to_owned()], vec!["bob".to_owned()]);
    let view = Some(MemberView { member: "ann".to_owned(), boards, friends, top: 3 });
    let keys = TokenKeys::parse(KEY).unwrap();
    let token = keys.issue_with(Database::ZERO, vec!["news".to_owned()], view, LATER_S).unwrap();
    let bearer = format!("Authorization: Bearer {token}\r\n");
    for (path, status) in [
        ("boards/xp/members/ann?period=all&around=50", 200),
        ("boards/xp/members/ann/rank?period=all", 200),
        ("boards/xp/members/ann/cohort", 200),
        ("boards/xp/members/ann/result", 200),
        ("boards/xp/among?member=ann&member=bob", 200),
        ("boards/xp/top?limit=3", 200),
        ("boards/xp/len", 200),
        ("events?feed=news&board=xp&top=3&around=xp&cohort=xp&among=xp&member=ann&friend=bob", 200),
        ("boards/xp/top?limit=3&from=4", 400),
        ("boards/xp/top?limit=4", 403),
        ("boards/xp/top", 403),
        ("boards/xp/members?limit=3", 403),
        ("boards/xp/members/ann?around=51", 403),
        ("boards/xp/members/ann?period=all&around=26&fill", 403),
        ("boards/xp/members/bob", 403),
        ("boards/xp/members/bob/cohort", 403),
        ("boards/xp/among?member=ann&member=cid", 403),
        ("boards/xp/results", 403),
        ("boards/xp2/members/ann", 403),
        ("leaderboards/xp", 403),
        ("memberships/ann", 403),
        ("events?board=xp&top=4", 403),
        ("events?cohort=xp&member=bob", 403),
        ("events?among=xp&member=ann&friend=cid", 403),
        ("events?feed=xp/closings", 403),
    ] {
        // The body of a stream has no end.
        expect(&at, ("head", &format!("/v1/{path}"), &bearer, ""), status, "").await;
    }
    expect(&at, ("put", "/v1/boards/xp/members/ann/tier", &bearer, r#"{"tier":2}"#), 403, "").await;
    expect(&at, ("post", "/v1/boards/xp/erase", &bearer, r#"{"member":"ann"}"#), 403, "").await;
}

#[tokio::test]
async fn a_member_view_shows_the_top_of_only_its_members_leagues() {
    let kvs = Kvs::memory();
    for (name, member) in [("ff/own", "ann"), ("ff/foreign", "bob"), ("ff/overall", "bob")] {
        let board = kvs.board::<String, i64>(name, &kvs::board::Rules::default()).await.unwrap();
        board.add(member, 1).await.unwrap();
    }
    let at = serve(app(&kvs), Some("secret"));
    let boards = vec!["ff/".to_owned(), "ff/overall".to_owned()];
    let view = Some(MemberView { member: "ann".to_owned(), boards, friends: Vec::new(), top: 3 });
    let keys = TokenKeys::parse(KEY).unwrap();
    let token = keys.issue_with(Database::ZERO, vec!["ff".to_owned()], view, LATER_S).unwrap();
    let bearer = format!("Authorization: Bearer {token}\r\n");
    for (board, status) in [("own", 200), ("overall", 200), ("foreign", 403), ("missing", 403)] {
        for path in [
            format!("/v1/boards/ff%2F{board}/top?limit=3"),
            format!("/v1/boards/ff%2F{board}/len"),
            format!("/v1/events?board=ff%2F{board}&top=3"),
        ] {
            expect(&at, ("head", &path, &bearer, ""), status, "").await;
        }
    }
    expect(&at, ("head", "/v1/boards/ff%2Fown/members", &bearer, ""), 403, "").await;
}
