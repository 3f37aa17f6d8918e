//! `/v1/transactions`.

use futures_util::future::join_all;
use kvs::cluster::Owner;
use kvs::entities::{Command, Entities as _};
use kvs::internal::WholeCommand;
use kvs::{CallOptions, JsonRecord};

use super::schema::assert_documented;
use super::*;
use crate::{openapi, route_table};

const PATH: &str = "/v1/transactions";
/// Database 1 needs no hash tags.
const URL: &str = "/v1/transactions?db=1";

fn body(steps: &str) -> String {
    format!(r#"{{"steps":[{steps}]}}"#)
}

async fn run(at: &Listening, steps: &str) -> (u16, Value) {
    ask_json(at, "post", URL, &body(steps)).await
}

/// Serves a store with a key of each type.
async fn shop() -> Listening {
    let at = serve(app(&Kvs::memory()), None);
    let rules = r#"{"columns":[{"name":"xp","type":"i64"}]}"#;
    expect(&at, ("put", "/v1/boards/xp?db=1", "", rules), 201, "").await;
    expect(&at, ("put", "/v1/tables/cars?db=1", "", r#"{"unique":[["name"]]}"#), 204, "").await;
    let steps = r#"
        {"set":{"key":"coins","value":"100"}},
        {"set_fields":{"key":"user","fields":{"name":"Ann","id":"9007199254740992"}}},
        {"add_member":{"key":"items","member":"hat"}},
        {"put_record":{"key":"cars","record":7,"value":{"name":"Mini","fuel":2.0,"owner":null}}},
        {"put_entry":{"key":"ledger","entry":"gift","value":"+100"}}"#;
    expect(&at, ("post", URL, "", &body(steps)), 200, "").await;
    at
}

#[tokio::test]
async fn each_step_has_its_documented_result() {
    let (at, document) = (shop().await, openapi::document(&route_table::routes()));
    for (step, expected) in [
        (r#"{"increment":{"key":"coins","by":-30}}"#, r#"{"sum":70}"#),
        (r#"{"get":{"key":"coins"}}"#, r#""value":"70""#),
        (r#"{"increment":{"key":"user","field":"id","by":1}}"#, r#"{"sum":9007199254740993}"#),
        (r#"{"get":{"key":"user"}}"#, r#"{"id":"9007199254740993","name":"Ann"}"#),
        (r#"{"add_member":{"key":"items","member":"cap"}}"#, r#"{"count":1}"#),
        (r#"{"get":{"key":"items"}}"#, r#"["cap","hat"]"#),
        (r#"{"get":{"key":"cars","record":7,"field":"name"}}"#, r#""value":"Mini""#),
        (r#"{"put_record":{"key":"cars","record":7,"value":{"name":"Fiat"}}}"#, r#"{"count":0}"#),
        (r#"{"get":{"key":"cars","record":7}}"#, r#""value":{"name":"Fiat"}"#),
        (r#"{"increment":{"key":"cars","record":7,"field":"wins","by":2}}"#, r#"{"sum":2}"#),
        (r#"{"put_entry":{"key":"ledger","value":"-30"}}"#, r#"{"eid":2,"revision":1}"#),
        (r#"{"put_entry":{"key":"ledger","entry":"gift","value":"+9"}}"#, r#""revision":2"#),
        (r#"{"get":{"key":"ledger","entry":"gift"}}"#, r#""value":"+9""#),
        (r#"{"submit":{"key":"xp","member":"ann","mode":"add","score":5}}"#, r#""rank":1"#),
        (r#"{"get":{"key":"xp","member":"ann"}}"#, r#""value":[5]"#),
        (r#"{"remove_score":{"key":"xp","member":"ann"}}"#, r#"{"count":1}"#),
        (r#"{"remove":{"key":"user","field":"id"}}"#, r#"{"count":1}"#),
        (r#"{"remove":{"key":"items","member":"cap"}}"#, r#"{"count":1}"#),
        (r#"{"remove":{"key":"cars","record":7}}"#, r#"{"count":1}"#),
        (r#"{"remove":{"key":"ledger","entry":"gift"}}"#, r#"{"count":1}"#),
        (r#"{"delete":{"key":"user"}}"#, r#"{"count":1}"#),
        (r#"{"get":{"key":"user","field":"name"}}"#, r#""value":null"#),
        (r#"{"expire":{"key":"coins","ttl_ms":86400000}}"#, r#"{"count":1}"#),
        (r#"{"set":{"key":"boost","value":"on","ttl_ms":86400000}}"#, "[null]"),
    ] {
        let response = ask(&at, "post", URL, "", &body(step)).await;
        assert!(response.0 == 200 && response.2.contains(expected), "{step}: {response:?}");
        assert_documented(&document, ("post", PATH), &response);
    }
    for key in ["coins", "boost"] {
        let (_, head, _) = ask(&at, "get", &format!("/v1/registers/{key}?db=1"), "", "").await;
        assert!(head.contains("kvs-expires-in"), "{head}");
    }
}

#[tokio::test]
async fn a_failed_condition_changes_nothing_and_reports_what_it_found() {
    let (at, mut applied) = (shop().await, 0);
    for (check, found) in [
        (r#""key":"coins","at_least":100"#, None),
        (r#""key":"coins","at_least":100.5"#, Some(json!("100"))),
        (r#""key":"coins","at_most":100"#, None),
        (r#""key":"coins","at_most":99.5"#, Some(json!("100"))),
        (r#""key":"coins","at_least":100,"at_most":100"#, None),
        (r#""key":"coins","at_least":1,"at_most":99"#, Some(json!("100"))),
        (r#""key":"coins","at_least":101,"at_most":200"#, Some(json!("100"))),
        (r#""key":"none","at_most":0"#, None),
        (r#""key":"none","at_most":-1"#, Some(Value::Null)),
        (r#""key":"user","field":"name","at_most":0"#, Some(json!("Ann"))),
        (r#""key":"items","at_most":9"#, Some(json!(["hat"]))),
        (r#""key":"coins","equals":100"#, None),
        (r#""key":"coins","equals":"99""#, Some(json!("100"))),
        (r#""key":"coins","exists":false"#, Some(json!("100"))),
        (r#""key":"none","at_least":0"#, None),
        (r#""key":"none","at_least":1"#, Some(Value::Null)),
        (r#""key":"none","exists":true"#, Some(Value::Null)),
        (r#""key":"xp","exists":true"#, None),
        (r#""key":"user","field":"name","at_least":0"#, Some(json!("Ann"))),
        (
            r#""key":"user","field":"id","at_least":9007199254740993"#,
            Some(json!("9007199254740992")),
        ),
        (r#""key":"items","member":"hat","exists":false"#, Some(json!(true))),
        (r#""key":"items","member":"cap","exists":false"#, None),
        (r#""key":"cars","record":7,"equals":{"owner":null,"fuel":2,"name":"Mini"}"#, None),
        (r#""key":"cars","record":7,"field":"owner","equals":null"#, None),
        (r#""key":"cars","record":7,"field":"fuel","at_least":3"#, Some(json!(2.0))),
        (r#""key":"cars","record":8,"exists":true"#, Some(Value::Null)),
        (r#""key":"ledger","entry":"gift","exists":false"#, Some(json!("+100"))),
        (r#""key":"ledger","entry":"prize","exists":false"#, None),
    ] {
        let steps =
            format!(r#"{{"increment":{{"key":"applied","by":1}}}},{{"check":{{{check}}}}}"#);
        let (status, response) = run(&at, &steps).await;
        if let Some(found) = found {
            let error = json!([status, response["code"], response["step"], response["found"]]);
            assert_eq!(error, json!([412, "condition_failed", 1, found]), "{check}: {response}");
        } else {
            applied += 1;
            assert_eq!(response["results"][0]["sum"], applied, "{check}: {response}");
        }
    }
}

/// Stores a record, and checks the status of each condition on one of its fields.
async fn check_fields(record: &str, cases: &[(&str, &str, u16)]) {
    let at = shop().await;
    expect(&at, ("put", "/v1/tables/cars/records/1?db=1", "", record), 201, "").await;
    for &(field, condition, status) in cases {
        let step =
            format!(r#"{{"check":{{"key":"cars","record":1,"field":"{field}",{condition}}}}}"#);
        expect(&at, ("post", URL, "", &body(&step)), status, "").await;
    }
}

/// Following a path recurses, so it relies on the depth limit of records.
#[tokio::test]
async fn a_path_is_followed_through_the_deepest_record() {
    let record =
        |depth: usize| format!(r#"{{"a":{}{{"b":1}}{}}}"#, "[".repeat(depth), "]".repeat(depth));
    check_fields(&record(125), &[("a.b", r#""exists":true"#, 200)]).await;
    let (at, url) = (shop().await, "/v1/tables/cars/records/1?db=1");
    expect(&at, ("put", url, "", &record(126)), 400, "recursion limit").await;
}

#[tokio::test]
async fn a_field_is_a_path_as_in_an_index() {
    let record =
        r#"{"won": {"spa": 2, "imola": 1}, "won.imola": 5, "parts": [{"id":3}, {}, {"id":4}]}"#;
    let cases = [
        ("won.spa", r#""exists":false"#, 412),
        ("won.spa", r#""at_least":2"#, 200),
        ("won.monza", r#""exists":false"#, 200),
        ("won.spa.laps", r#""exists":false"#, 200),
        ("won.imola", r#""equals":5"#, 200),
        ("parts.id", r#""equals":[3,4]"#, 200),
        ("parts.name", r#""exists":false"#, 200),
    ];
    check_fields(record, &cases).await;
}

#[tokio::test]
async fn conditions_compare_integers_of_any_size() {
    let record = r#"{"gold":100000000000000000000,"debt":-100000000000000000001,"code":"7"}"#;
    let cases = [
        ("gold", r#""at_least":100000000000000000001"#, 412),
        ("gold", r#""at_least":99999999999999999999"#, 200),
        ("gold", r#""equals":100000000000000000001"#, 412),
        ("gold", r#""equals":1e20"#, 200),
        ("gold", r#""at_least":"1""#, 400),
        ("gold", r#""at_most":99999999999999999999"#, 412),
        ("gold", r#""at_most":1e20"#, 200),
        ("gold", r#""at_most":"1""#, 400),
        ("debt", r#""at_least":-1e20"#, 412),
        ("code", r#""equals":7"#, 412),
    ];
    check_fields(record, &cases).await;
}

#[tokio::test]
async fn a_condition_on_a_score_names_a_column_and_a_period() {
    let at = shop().await;
    let rules = r#"{"columns":[{"name":"points","type":"i64"},{"name":"time","type":"f64"}],"periods":["season","all"]}"#;
    expect(&at, ("put", "/v1/boards/quiz?db=1", "", rules), 201, "").await;
    let add = |score| {
        body(&format!(
            r#"{{"submit":{{"key":"quiz","member":"ann","mode":"add","score":{score}}}}}"#
        ))
    };
    expect(&at, ("post", URL, "", &add("[9007199254740990,0.1]")), 200, "").await;
    expect(&at, ("post", "/v1/boards/quiz/seasons/1/close?db=1", "", ""), 200, "").await;
    expect(&at, ("post", URL, "", &add("[3,0.2]")), 200, "").await;
    for (check, status, text) in [
        (r#""member":"ann","at_least":3,"at_most":3"#, 200, ""),
        (r#""member":"ann","at_least":4"#, 412, r#""found":[3,0.2]"#),
        (r#""member":"ann","equals":3"#, 200, ""),
        (r#""member":"ann","equals":[3,0.2]"#, 200, ""),
        (r#""member":"ann","equals":[3,0.3]"#, 412, "but is [3,0.2]"),
        (r#""member":"ann","column":"time","at_most":0.1"#, 412, r#""found":0.2"#),
        (r#""member":"ann","column":"time","period":"season:1","at_most":0.1"#, 200, ""),
        (r#""member":"ann","column":"time","period":"all","equals":0.30000000000000004"#, 200, ""),
        (r#""member":"ann","period":"all","at_most":9007199254740993"#, 200, ""),
        (r#""member":"ann","period":"all","at_most":9007199254740992"#, 412, "the period all of"),
        (r#""member":"bob","exists":false"#, 200, ""),
        (r#""member":"bob","at_most":0"#, 412, "but is absent"),
        (r#""member":"bob","at_least":0"#, 412, "but is absent"),
        (r#""member":"bob","column":"time","at_most":60"#, 412, r#""found":null"#),
        (r#""member":"bob","column":"time","at_least":1"#, 412, r#""found":null"#),
        (r#""member":"bob","column":"tim","at_most":1"#, 400, "has no column"),
        (r#""member":"bob","period":"week","at_most":1"#, 404, "unknown period"),
        (r#""column":"time","at_most":1"#, 400, "need the member"),
    ] {
        let step = format!(r#"{{"check":{{"key":"quiz",{check}}}}}"#);
        expect(&at, ("post", URL, "", &body(&step)), status, text).await;
    }
    let no_board = body(r#"{"check":{"key":"none","member":"ann","at_most":60}}"#);
    expect(&at, ("post", URL, "", &no_board), 412, "but is absent").await;
    for (key, status, text) in [("none", 200, r#""value":null"#), ("items", 409, "wrong_type")] {
        let step = format!(r#"{{"get":{{"key":"{key}","member":"hat","period":"all"}}}}"#);
        expect(&at, ("post", URL, "", &body(&step)), status, text).await;
    }
}

#[tokio::test]
async fn an_increment_changes_one_field_of_a_record() {
    let kvs = Kvs::memory();
    let at = serve(app(&kvs), None);
    let declaration = r#"{"key":["id"],"unique":[["seat"]],"columns":{"zip":"string"}}"#;
    expect(&at, ("put", "/v1/tables/fans", "", declaration), 204, "").await;
    let table = kvs.entities().existing_table::<Value, JsonRecord>("fans");
    let record = |version, text: &str| JsonRecord { version, text: text.to_owned() };
    let kept =
        r#""id":1, "big":18446744073709551617, "half":0.50, "code":"7", "none":null, "list":[{}]"#;
    let first = record(1, &format!(r#"{{"xp":9007199254740992,"seat":1,"laps":2.0,{kept}}}"#));
    table.put_all(&[(json!(1), first), (json!(2), record(2, r#"{"seat":2}"#))]).await.unwrap();
    let deep = ["a"; 200].join(".");
    for (record, field, by, status, text) in [
        (1, "xp", 1, 200, r#"{"sum":9007199254740993}"#),
        (1, "xp", i64::MAX, 400, r#""overflow""#),
        (1, "laps", -3, 200, r#"{"sum":-1}"#),
        (1, "won.spa", 1, 200, r#"{"sum":1}"#),
        (1, "won.spa", 1, 200, r#"{"sum":2}"#),
        (1, "seat", 1, 400, "not_unique"),
        (1, "seat", 2, 200, r#"{"sum":3}"#),
        (2, "seat", 1, 400, "not_unique"),
        (1, "id", 1, 400, "key field"),
        (1, &deep, 1, 400, "recursion limit"),
        (3, "xp", 1, 404, "Put the record first"),
    ]
    .into_iter()
    .chain(
        ["big", "half", "code", "none", "list.a", "won", "zip"]
            .map(|it| (1, it, 1, 400, "not_an_integer")),
    ) {
        let step =
            json!({ "increment": { "key": "fans", "record": record, "field": field, "by": by } });
        expect(&at, ("post", PATH, "", &body(&step.to_string())), status, text).await;
    }
    let expected =
        format!(r#"{{"xp":9007199254740993,"seat":3,"laps":-1,{kept},"won":{{"spa":2}}}}"#);
    assert_eq!(table.get(&json!(1)).await.unwrap(), Some(record(1, &expected)));
}

#[tokio::test]
async fn a_version_holds_until_its_target_changes() {
    let at = shop().await;
    for (target, change) in [
        (r#""key":"new""#, r#"{"set":{"key":"new","value":""}}"#),
        (r#""key":"coins""#, r#"{"increment":{"key":"coins","by":1}}"#),
        (r#""key":"user""#, r#"{"remove":{"key":"user","field":"id"}}"#),
        (r#""key":"user","field":"name""#, r#"{"delete":{"key":"user"}}"#),
        (r#""key":"items""#, r#"{"add_member":{"key":"items","member":"cap"}}"#),
        (
            r#""key":"cars","record":7"#,
            r#"{"put_record":{"key":"cars","record":7,"value":{"name":"Fiat"}}}"#,
        ),
        (
            r#""key":"xp","member":"ann""#,
            r#"{"submit":{"key":"xp","member":"ann","mode":"add","score":0}}"#,
        ),
        (r#""key":"ledger""#, r#"{"put_entry":{"key":"ledger","entry":"gift","value":"+1"}}"#),
    ] {
        let (_, read) = run(&at, &format!(r#"{{"get":{{{target}}}}}"#)).await;
        let version = &read["results"][0]["version"];
        let steps = body(&format!(r#"{{"check":{{{target},"version":{version}}}}},{change}"#));
        expect(&at, ("post", URL, "", &steps), 200, "").await;
        expect(&at, ("post", URL, "", &steps), 412, "must be unchanged").await;
    }
}

#[tokio::test]
async fn a_refused_step_changes_nothing() {
    let at = shop().await;
    expect(&at, ("put", "/v1/registers/large?db=1", "", &"x".repeat(8 << 20)), 204, "").await;
    let pay = r#"{"increment":{"key":"coins","by":-1}}"#;
    for (step, status, code, advice) in [
        (r#"{"buy":{"key":"a"}}"#, 400, "invalid", "expected one of `check`"),
        (r#"{"check":{"key":"a"}}"#, 400, "invalid", "exactly one of"),
        (r#"{"get":{"key":"a","field":"f","member":"m"}}"#, 400, "invalid", "only one of"),
        (r#"{"check":{"key":"a","exists":true,"at_most":1}}"#, 400, "invalid", "exactly one of"),
        (r#"{"increment":{"key":"cars","record":7,"by":1}}"#, 400, "invalid", "needs a field"),
        (
            r#"{"increment":{"key":"user","record":7,"field":"id","by":1}}"#,
            409,
            "wrong_type",
            "hash",
        ),
        (r#"{"remove":{"key":"xp","member":"a","period":"all"}}"#, 400, "invalid", "remove_score"),
        (r#"{"get":{"key":"user","member":"a"}}"#, 409, "wrong_type", "not set or board"),
        (r#"{"get":{"key":""}}"#, 400, "invalid", "empty"),
        (r#"{"get":{"key":"xp"}}"#, 400, "invalid", "is a board"),
        (r#"{"get":{"key":"large"}}"#, 400, "too_large", "smaller values"),
        (r#"{"remove":{"key":"user","field":null}}"#, 400, "invalid", "use delete"),
        (r#"{"delete":{"key":"user","field":"id"}}"#, 400, "invalid", "unknown field"),
        (r#"{"expire":{"key":"user","ttl_ms":0}}"#, 400, "invalid", "ttl_ms"),
        (r#"{"increment":{"key":"user","by":1}}"#, 409, "wrong_type", "hash"),
        (r#"{"increment":{"key":"user","field":"name","by":1}}"#, 400, "not_an_integer", ""),
        (r#"{"increment":{"key":"coins","by":9223372036854775807}}"#, 400, "overflow", ""),
        (
            r#"{"put_record":{"key":"cars","record":8,"value":{"name":"Mini"}}}"#,
            400,
            "not_unique",
            "",
        ),
        (
            r#"{"submit":{"key":"a","member":"m","mode":"add","score":1}}"#,
            404,
            "not_found",
            "declare",
        ),
    ] {
        let (found, error) = run(&at, &format!("{pay},{step}")).await;
        assert_eq!(
            json!([found, error["code"], error["step"]]),
            json!([status, code, 1]),
            "{error}"
        );
        assert!(error["error"].as_str().unwrap().contains(advice), "{error}");
    }
    expect(&at, ("post", URL, "", &body(&[pay; 257].join(","))), 400, "Split it").await;
    expect(&at, ("post", URL, "", &body("")), 400, "at least one step").await;
    expect(&at, ("get", "/v1/registers/coins?db=1", "", ""), 200, "100").await;

    let groups = body(r#"{"get":{"key":"{ann}/coins"}},{"get":{"key":"{bob}/coins"}}"#);
    expect(&at, ("post", PATH, "", &groups), 200, "").await;
}

#[tokio::test]
async fn a_key_that_is_being_restored_makes_the_client_retry() {
    let kvs = Kvs::memory();
    let at = serve(app(&kvs), None);
    let load = Command::Whole(WholeCommand::Begin { load: None });
    kvs.entities().run(&b"coins"[..].into(), load, &CallOptions::default()).await.unwrap();
    for step in [
        r#"{"increment":{"key":"coins","by":1}}"#,
        r#"{"check":{"key":"coins","exists":true}}"#,
        r#"{"get":{"key":"coins"}}"#,
    ] {
        expect(&at, ("post", PATH, "", &body(step)), 503, "being restored").await;
    }
}

/// Each node owns some wallets and ledgers. The last node has no HTTP port, so its keys' steps run away from their owner.
#[tokio::test(flavor = "multi_thread")]
async fn concurrent_purchases_on_a_ring_apply_once_and_never_overdraw() {
    let (_directory, nodes) = ring().await;
    let ports = [&nodes[0], &nodes[1]].map(|kvs| {
        let port = open_port(app(kvs), 64);
        port.serve_peers(kvs);
        port
    });
    let tag_of = |index: usize| {
        let owners = nodes[index].node().unwrap().owners();
        let mut tags = (0..10_000).map(|number| format!("{{{index}/{number}}}"));
        tags.find(|it| owners.owner(it.as_bytes()) == Owner::Here).unwrap()
    };
    for (index, other) in [(0, 0), (1, 1), (2, 2), (0, 1), (1, 0), (1, 2)] {
        let kvs = &nodes[index];
        let (coins, ledger) = (
            format!("{}/coins/{other}", tag_of(index)),
            format!("{}/ledger/{index}", tag_of(other)),
        );
        let gift = json!({ "steps": [{ "increment": { "key": coins, "by": 100 } }] });
        let purchase = json!({ "steps": [
            { "put_entry": { "key": ledger, "value": "-30" } },
            { "increment": { "key": coins, "by": -30 } },
            { "check": { "key": coins, "at_least": 0 } },
        ] });
        let buy_at = |port| join_all((0..6).map(|order| retry(port, order, &purchase)));

        assert_eq!(retry(&ports[0], 100, &gift).await.0, 200);
        let (first, second) = tokio::join!(buy_at(&ports[0]), buy_at(&ports[1]));
        assert_eq!(first, second);
        let mut statuses: Vec<_> = first.iter().map(|(status, _)| *status).collect();
        statuses.sort_unstable();
        assert_eq!(statuses, [200, 200, 200, 412, 412, 412], "{first:?}");

        // A late attempt of a refused purchase stays refused.
        assert_eq!(retry(&ports[1], 101, &gift).await.1, r#"{"results":[{"sum":110}]}"#);
        assert_eq!(buy_at(&ports[0]).await, first);
        assert_eq!(kvs.feed::<String>(&*ledger).len().await.unwrap(), 3);
        assert_eq!(retry(&ports[0], 0, &gift).await.0, 422);

        // A retry may have other bytes.
        let bought = retry(&ports[0], 102, &purchase).await;
        let (status, _, again) =
            ask(&ports[1], "post", PATH, "Idempotency-Key: 102\r\n", &format!("{purchase:#}"))
                .await;
        assert_eq!((200, 200, again), (status, bought.0, bought.1));
    }
}

/// Sends a transaction with the idempotency key `key` until its response is final.
async fn retry(at: &Listening, key: u32, request: &Value) -> (u16, String) {
    let (header, request) = (format!("Idempotency-Key: {key}\r\n"), request.to_string());
    for _ in 0..100 {
        let (status, _, body) = ask(at, "post", PATH, &header, &request).await;
        if status < 500 {
            return (status, body);
        }
    }
    panic!("{request} keeps failing");
}

#[tokio::test]
async fn a_moved_database_calls_no_key_missing() {
    let directory = tempfile::tempdir().unwrap();
    let mut config = ClusterConfig::new(directory.path(), "127.0.0.1:0".parse().unwrap());
    config.node.hashing = Some(Hashing::new(32, 16).unwrap());
    let kvs = Kvs::cluster(config).await.unwrap();
    let at = serve(app(&kvs), None);
    let (node, to) = (kvs.node().unwrap(), Database::new(1).unwrap());
    let (seen, moved) = (node.layout().unwrap(), kvs::cluster::DatabaseState::Moved { to });
    node.set_states(&seen, seen.states().with(Database::ZERO, moved)).await.unwrap();
    for (method, url, request) in [
        ("post", PATH, body(r#"{"increment":{"key":"coins","by":1}}"#)),
        ("post", PATH, body(r#"{"check":{"key":"coins","exists":false}}"#)),
        ("post", PATH, body(r#"{"delete":{"key":"coins"}}"#)),
        ("get", "/v1/names/coins", String::new()),
        ("get", "/v1/names?prefix=coins", String::new()),
        ("get", "/v1/keys?prefix=coins", String::new()),
        ("delete", "/v1/names/coins", String::new()),
    ] {
        let (status, error) = ask_json(&at, method, url, &request).await;
        assert!(error.to_string().contains("has moved to database 1"), "{request}: {error}");
        // With a step, clients would conclude that no earlier attempt was applied either.
        assert_eq!((status, error.get("step")), (400, None), "{error}");
    }

    for url in ["/v1/names?type=directory", "/v1/keys?type=record"] {
        assert_eq!(ask_json(&at, "get", url, "").await.0, 200, "{url}");
    }

    let (seen, moving) = (node.layout().unwrap(), kvs::cluster::DatabaseState::Moving { to });
    node.set_states(&seen, seen.states().with(Database::ZERO, moving)).await.unwrap();
    let (_, error) = ask_json(&at, "get", "/v1/names", "").await;
    assert_eq!(error["retry"], true, "{error}");
}
