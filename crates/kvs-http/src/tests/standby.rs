//! A standby serves every read, and refuses every write.

use kvs_frontend::cluster::is_standby;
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
