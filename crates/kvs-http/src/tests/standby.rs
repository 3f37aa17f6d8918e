//! A standby serves every read, and refuses every write. So does a stopped primary.

use kvs::archive::shipping::{Shipper, Standby};
use kvs_frontend::cluster::is_standby;
use kvs_frontend::status::Member;
use kvs_frontend::status::backups::{Backups, RequestError};
use kvs_testkit::eventually;

use super::api::has_runnable_example;
use super::*;
use crate::route::Needs;
use crate::route_table::routes;
use crate::standby::OnStandby;

const REFUSED: &str = r#""code":"standby","retry":false"#;

/// Makes a ring a standby with the data that it has, or promotes it.
async fn set_standby(kvs: &Kvs, is_on: bool) {
    let node = kvs.node().unwrap();
    let state = node.layout().unwrap().shipping().clone();
    let mut next = state.clone();
    next.standby_writer = is_on.then_some(1);
    node.set_shipping(state, next).await.unwrap();
    eventually(async || is_standby(kvs) == is_on).await;
}

#[tokio::test]
async fn each_example_is_served_or_refused() {
    let directory = tempfile::tempdir().unwrap();
    let mut config = ClusterConfig::new(directory.path(), "127.0.0.1:0".parse().unwrap());
    config.node.hashing = Some(Hashing::new(32, 16).unwrap());
    let kvs = Kvs::cluster(config).await.unwrap();
    let at = serve(app(&kvs), None);
    set_standby(&kvs, true).await;
    for route in routes()
        .iter()
        .filter(|it| has_runnable_example(it) && !matches!(it.needs, Needs::Admin | Needs::Inspect))
    {
        let (method, example) = (route.method, route.example);
        let request = (method, example.url, "", example.body);
        if !route.is_write() || route.id == "run_command" {
            expect(&at, request, example.status, "").await;
            continue;
        }
        expect(&at, request, 409, REFUSED).await;
        // Later examples read what this one writes.
        set_standby(&kvs, false).await;
        expect(&at, request, example.status, "").await;
        set_standby(&kvs, true).await;
        if OnStandby::of(route) == OnStandby::Tried {
            let (status, _, body) =
                ask(&at, method, example.url, "Idempotency-Key: a\r\n", example.body).await;
            assert!(status < 300, "{}: {body}", route.id);
        }
    }
    let read = r#"{"steps":[{"check":{"key":"missing","exists":false}}]}"#;
    expect(&at, ("post", "/v1/transactions", "Idempotency-Key: b\r\n", read), 200, "").await;
}

#[tokio::test]
async fn a_stopped_primary_refuses_writes_and_stays_healthy() {
    let (_directory, kvs) = cluster().await;
    let (shipper, standby) = (Shipper::new(&kvs, None), Standby::start(&kvs, None).await.unwrap());
    let backups = Backups::new(kvs.clone(), None).with_shipping(shipper, standby);
    let at = serve(app_on(Arc::new(Member(kvs.clone(), backups.clone()))), None);
    let stop = json!({ "successor": "1a2b3c4d5e6f", "at_ms": 7, "is_promoted": false });
    let node = kvs.node().unwrap();
    let state = node.layout().unwrap().shipping().clone();
    let mut next = state.clone();
    (next.chain, next.is_on, next.standby_writer) = (1, true, Some(1));
    next.source = json!({ "write_stop": stop }).to_string().into_bytes();
    node.set_shipping(state, next).await.unwrap();
    eventually(async || is_standby(&kvs)).await;

    expect(&at, ("put", "/v1/records/a", "", "1"), 409, REFUSED).await;
    for check in ["/healthz", "/readyz", "/servez"] {
        eventually(async || ask(&at, "get", check, "", "").await.0 == 200).await;
    }
    let (_, ring) = ask_json(&at, "get", "/v1/ring", "").await;
    assert_eq!((&ring["standby"], &ring["writes_stopped"]), (&json!(true), &stop));
    assert_eq!(ring["jobs"], json!([{ "kind": "shipping" }]));
    let (_, status) = ask_json(&at, "get", "/v1/backups", "").await;
    assert_eq!((&status["standby"], &status["writes_stopped"]), (&Value::Null, &stop));
    for metric in ["\nkvs_ring_writes_stopped 1", "\nkvs_standby 0"] {
        expect(&at, ("get", "/metrics", "", ""), 200, metric).await;
    }
    assert!(matches!(backups.request().await, Err(RequestError::WritesStopped)));
}
