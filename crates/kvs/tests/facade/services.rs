//! Requests between the members of a ring.

use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use kvs::cluster::OwnerCallError;
use kvs::internal::Service;

use crate::nodes::cluster;

const GREETER: Service = Service { region: "greeter", timeout: Duration::from_secs(30) };

#[tokio::test(flavor = "multi_thread")]
async fn a_service_replies_until_its_state_is_dropped() {
    let temp = tempfile::tempdir().unwrap();
    let nodes = cluster(temp.path(), 2).await;
    let (caller, peer) = (nodes[0].node().unwrap(), nodes[1].node().unwrap());
    let reply = GREETER.call(&*caller.owners(), peer.id(), Vec::new()).await;
    assert!(matches!(reply, Err(OwnerCallError::NoRegion { .. })), "{reply:?}");

    let greeting = Arc::new(b"hello ".to_vec());
    GREETER.serve_weak(&*peer.owners(), &greeting, |greeting, name| {
        ready(Some([greeting.as_slice(), name.as_slice()].concat()))
    });
    let replies: Vec<_> = GREETER.call_all(Some(caller), b"Ada").collect().await;
    assert_eq!(replies, [(peer.id(), Ok(b"hello Ada".to_vec()))]);

    drop(greeting);
    assert_eq!(GREETER.call(&*caller.owners(), peer.id(), Vec::new()).await, Ok(Vec::new()));
    for kvs in &nodes {
        kvs.shutdown().await;
    }
}
