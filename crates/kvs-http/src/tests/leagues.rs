//! Running a league: tiers, new rules, replaced results and displaced data.

use super::boards::{check, league};
use super::*;

#[tokio::test]
async fn tiers_are_set_atomically_and_once() {
    let at = league(&Kvs::memory()).await;
    let one = ("put boards/xp/members/ann/tier", r#"{"tier":3}"#, 200, r#"{"tier_before":2}"#);
    check(&at, "Idempotency-Key: one\r\n", &[one, one]).await;
    let two = r#"{"entries":[{"member":"ann","tier":1},{"member":"new","tier":2}]}"#;
    let too_many = json!({ "entries": vec![json!({ "member": "ann", "tier": 1 }); 1_001] });
    let (bad, too_many) = (two.replace('2', "4"), too_many.to_string());
    let cases = [
        ("post boards/xp/tiers", &*bad, 400, "no tier 4"),
        ("post boards/xp/tiers", &*too_many, 400, "1000"),
        ("post boards/none/tiers", two, 404, "not declared"),
        ("put boards/xp/members/ann/tier", r#"{"tier":0}"#, 400, "no tier 0"),
        ("post import/xp?tier=t", "member,t\nbob,3\n", 200, r#""records":1"#),
        ("post import/xp?tier=t", "member,t\nbob,1\ncid,9\n", 400, "line 3"),
        ("get boards/xp/members/bob/cohort", "", 200, r#""tier":3"#),
    ];
    check(&at, "", &cases).await;
    let many = ("post boards/xp/tiers", two, 200, r#"{"tiers_before":[3,1]}"#);
    check(&at, "Idempotency-Key: many\r\n", &[many, many]).await;
}

#[tokio::test]
async fn the_open_period_keeps_its_rules() {
    let at = league(&Kvs::memory()).await;
    let info = async || ask_json(&at, "get", "/v1/boards/xp", "").await.1;
    let before = info().await;
    let alter = r#"{"cohort":4,"relegate_inactive":true,"promote_min":"9007199254740993"}"#;
    check(&at, "", &[("post boards/xp/alter", alter, 200, "true")]).await;
    let after = info().await;
    assert_eq!(after["open_rules"], before["rules"]);
    let rules = after["rules"].to_string();
    let undo = r#"{"cohort":2,"relegate_inactive":false,"promote_min":null}"#;
    let cases = [
        ("put boards/copy", &*rules, 201, ""),
        ("get boards/copy", "", 200, r#""relegate_inactive":true,"promote_min":9007199254740993"#),
        ("post boards/xp/alter", r#"{"cohort":4}"#, 200, "false"),
        ("post boards/xp/alter", r#"{"tiers":2}"#, 400, "not removed"),
        ("post boards/xp/alter", r#"{"promote_min":[1]}"#, 400, "not a number"),
        ("post boards/xp/alter", undo, 200, "true"),
    ];
    check(&at, "", &cases).await;
    assert_eq!((before.get("open_rules"), &info().await), (None, &before));
}

#[tokio::test]
async fn a_closed_period_is_replaced() {
    let at = league(&Kvs::memory()).await;
    let replace = "post import/xp?replace&period=season:1";
    let cases = [
        (replace, "member,xp\nann,1\neve,2\n", 400, "has no seat"),
        ("post import/xp?replace", "member,xp\nann,1\n", 400, "an open period with cohorts"),
        (replace, "member,xp\nann,1\nbob,2\n", 200, r#""records":2"#),
        ("get boards/xp/members/ann/result", "", 200, r#""rank":2,"movement":"up""#),
        ("get boards/xp/results", "", 200, r#""revision":1"#),
    ];
    check(&at, "", &cases).await;
}

#[tokio::test]
async fn best_returns_displaced_data() {
    let at = league(&Kvs::memory()).await;
    let best = |score: u8| json!({ "mode": "best", "score": score, "data": [255, score] });
    for (score, displaced) in [(2, None), (1, None), (3, Some(json!([255, 2])))] {
        let (_, reply) =
            ask_json(&at, "post", "/v1/boards/xp/members/dan", &best(score).to_string()).await;
        assert_eq!(reply.get("displaced"), displaced.as_ref());
        assert_eq!(reply["other_periods"][0].get("displaced"), displaced.as_ref());
    }
    let steps =
        r#"{"steps":[{"submit":{"key":"xp","member":"dan","mode":"best","score":4,"data":"d"}}]}"#;
    check(&at, "", &[("post transactions", steps, 200, r#""displaced":[255,3]"#)]).await;

    let better = best(5).to_string();
    let cases = [
        ("post boards/xp/seasons/2/close", "", 200, ""),
        ("post boards/xp/members/dan", &*better, 200, r#""displaced":"d","keep_displaced":true"#),
    ];
    check(&at, "", &cases).await;
}
