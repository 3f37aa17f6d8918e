//! Shutdown, and replies while the store is slow or failing.

use kvs::DbaError;
use tokio::sync::Semaphore;

use super::*;
use crate::state::Records;

/// A store whose reads signal `started`, and then wait for a permit from `allowed`.
pub(super) struct GatedStore {
    pub(super) started: Arc<Semaphore>,
    pub(super) allowed: Arc<Semaphore>,
}

impl Records for GatedStore {
    fn get<'a>(&'a self, key: &'a [u8]) -> BoxFuture<'a, Result<Option<Vec<u8>>, DbaError>> {
        async move {
            self.started.add_permits(1);
            self.allowed.acquire().await.unwrap().forget();
            Ok(Some(key.to_vec()))
        }
        .boxed()
    }

    fn put<'a>(&'a self, _: &'a [u8], _: Vec<u8>) -> BoxFuture<'a, Result<(), DbaError>> {
        async { Err(DbaError::Deadline { operation: "put" }) }.boxed()
    }

    fn delete<'a>(&'a self, _: &'a [u8]) -> BoxFuture<'a, Result<(), DbaError>> {
        async { Err(DbaError::Deadline { operation: "delete" }) }.boxed()
    }
}

#[tokio::test]
async fn shutdown_finishes_the_requests_in_flight() {
    let (started, allowed) = (Arc::new(Semaphore::new(0)), Arc::new(Semaphore::new(0)));
    let store = GatedStore { started: started.clone(), allowed: allowed.clone() };
    let listening = start(server_on(store)).await;
    let address = listening.address();
    let mut idle = Raw::connect(&listening).await;
    idle.assert_reply("PING\r\n", "+PONG\r\n").await;
    let mut busy = Raw::connect(&listening).await;
    busy.send("GET a\r\nGET b\r\n").await;
    started.acquire().await.unwrap().forget();

    let stopping = kvs::env::spawn(listening.stop());
    idle.expect_end().await;
    assert!(TcpStream::connect(address).await.is_err());
    assert!(!stopping.is_finished());
    allowed.add_permits(2);
    busy.expect_last("$1\r\na\r\n$1\r\nb\r\n").await;
    timeout(SOON, stopping).await.unwrap().unwrap();
}

#[tokio::test]
async fn a_reply_does_not_wait_for_a_later_slow_command() {
    let (started, allowed) = (Arc::new(Semaphore::new(0)), Arc::new(Semaphore::new(1)));
    let store = GatedStore { started: started.clone(), allowed: allowed.clone() };
    let (_listening, mut raw) = start_connected(server_on(store)).await;
    raw.assert_reply("GET a\r\nPING\r\nGET b\r\nGET c\r\n", "$1\r\na\r\n+PONG\r\n").await;
    allowed.add_permits(2);
    raw.expect("$1\r\nb\r\n$1\r\nc\r\n").await;
}

#[tokio::test]
async fn store_errors_report_their_outcome() {
    let (started, allowed) = (Arc::new(Semaphore::new(0)), Arc::new(Semaphore::new(9)));
    let store = GatedStore { started, allowed };
    let (_listening, mut raw) = start_connected(server_on(store)).await;
    let unavailable = |operation| {
        format!(
            "-UNAVAILABLE not applied: {operation}: the deadline passed before it started; \
             nothing was done"
        )
    };
    raw.assert_reply("SET k v\r\n", unavailable("put") + "\r\n").await;
    raw.assert_reply("DEL k\r\n", unavailable("delete") + "\r\n").await;
}

#[tokio::test]
async fn a_blocked_client_does_not_delay_shutdown() {
    let (listening, mut waiting) = start_connected(server(None)).await;
    waiting.assert_reply("PING\r\nFEED.WATCH f 0\r\n", "+PONG\r\n").await;
    let before = tokio::time::Instant::now();
    listening.stop().await;
    waiting.expect_last("*0\r\n").await;
    assert!(
        before.elapsed() < Duration::from_secs(10),
        "the shutdown waited for the drain timeout"
    );
}
