//! Commands that wait for another client's write.

use futures_util::TryStreamExt;
use futures_util::future::select_all;
use kvs::Eid;
use tokio::io::duplex;
use tokio::time::sleep;

use super::*;
use crate::connection::serve::serve;

/// Less than the timeout of `FEED.WATCH`, so that no test passes by reaching that.
const BEFORE_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) async fn until_blocked(server: &Server, clients: u64) {
    let reached = async {
        while server.blocked_clients() != clients {
            sleep(Duration::from_millis(1)).await;
        }
    };
    timeout(BEFORE_TIMEOUT, reached).await.unwrap();
}

/// Connects a client for each request, one after another, and waits until all are blocked.
pub(super) async fn block_all(
    server: &Server,
    listening: &Listening,
    requests: &[impl AsRef<str>],
) -> Vec<Raw> {
    let mut clients = Vec::new();
    for request in requests {
        let mut raw = Raw::connect(listening).await;
        raw.send(format!("{}\r\n", request.as_ref())).await;
        clients.push(raw);
        until_blocked(server, clients.len() as u64).await;
    }
    clients
}

pub(super) async fn listening(server: Server) -> (Arc<Server>, Listening) {
    let server = Arc::new(server);
    (server.clone(), listen("127.0.0.1:0".parse().unwrap(), server).await.unwrap())
}

#[tokio::test]
async fn a_disconnect_ends_the_wait() {
    let (server, listening) = listening(server(None)).await;
    for requests in ["FEED.WATCH f 0\r\n", "FEED.WATCH f 0\r\nFEED.WATCH g 0\r\nPING\r\nPING\r\n"] {
        let mut raw = Raw::connect(&listening).await;
        raw.send(requests).await;
        until_blocked(&server, 1).await;
        let info = Raw::connect(&listening).await.replies_to("INFO clients\r\n").await;
        assert!(info.contains("blocked_clients:1\r\n"), "{info}");
        drop(raw);
        until_blocked(&server, 0).await;
    }
}

#[tokio::test]
async fn a_half_closed_connection_gets_all_its_replies() {
    let (server, listening) = listening(server(None)).await;
    let mut raw = Raw::connect(&listening).await;
    raw.send("FEED.WATCH f 0\r\nFEED.ADD f a\r\n").await;
    until_blocked(&server, 1).await;
    raw.send("FEED.WATCH f 0\r\nFEED.WATCH f 1\r\nPING\r\n").await;
    raw.0.shutdown().await.unwrap();
    let replies = raw.expect_last("*0\r\n:1\r\n*1\r\n*2\r\n:1\r\n$1\r\na\r\n*0\r\n+PONG\r\n");
    timeout(BEFORE_TIMEOUT, replies).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn five_thousand_blocked_clients_leave_the_budgets_to_others() {
    let server = Arc::new(server(None).clients_max(5_001));
    let connect = || {
        let (stream, served) = duplex(1 << 10);
        let address = "127.0.0.1:1".parse().unwrap();
        let (client, registration) = server.register(address, address).unwrap();
        let serving = serve(served, client, None, Arc::default(), server.stop.subscribe());
        kvs::env::spawn(async move { (serving.await, drop(registration)) });
        stream
    };
    let mut blocked: Vec<_> = (0..5_000).map(|_| connect()).collect();
    for (n, stream) in blocked.iter_mut().enumerate() {
        stream.write_all(format!("FEED.WATCH f{n} 0\r\n").as_bytes()).await.unwrap();
    }
    until_blocked(&server, 5_000).await;
    let (mut other, mut replies) = (connect(), String::new());
    other.write_all(b"MGET a b\r\nFEED.ADD f7 x\r\nQUIT\r\n").await.unwrap();
    other.read_to_string(&mut replies).await.unwrap();
    assert_eq!(replies, "*2\r\n$-1\r\n$-1\r\n:1\r\n+OK\r\n");
    until_blocked(&server, 4_999).await;
    drop(blocked);
    until_blocked(&server, 0).await;
}

#[tokio::test]
async fn entity_wait_reports_the_changed_names_of_its_connection() {
    let (server, listening) = listening(server(None)).await;
    let (mut raw, mut writer) =
        (Raw::connect(&listening).await.with_node_protocol().await, Raw::connect(&listening).await);
    raw.assert_reply("ENTITY.WAIT 0 ADD a ADD b ADD c DROP c\r\n", "*0\r\n").await;
    writer.assert_reply("SET a 1\r\nSET c 1\r\n", "+OK\r\n+OK\r\n").await;
    raw.assert_reply("ENTITY.WAIT 60000\r\n", "*1\r\n$1\r\na\r\n").await;

    raw.send("ENTITY.WAIT 60000\r\n").await;
    until_blocked(&server, 1).await;
    writer.assert_reply("HSET b f 1\r\n", ":1\r\n").await;
    raw.expect("*1\r\n$1\r\nb\r\n").await;

    raw.send("ENTITY.WAIT 60000\r\n").await;
    until_blocked(&server, 1).await;
    timeout(BEFORE_TIMEOUT, raw.assert_reply("PING\r\n", "*0\r\n+PONG\r\n")).await.unwrap();

    for request in ["x", "0 ADD", "0 KEEP a", "0 ADD \"\""] {
        let reply = raw.replies_to(&format!("ENTITY.WAIT {request}\r\n")).await;
        assert!(reply.starts_with("-ERR"), "{request}: {reply}");
    }
}

#[tokio::test]
async fn subscriptions_share_one_memory_budget() {
    let (_, listening) = listening(server(None).memory(1_000)).await;
    let mut raw = Raw::connect(&listening).await.with_node_protocol().await;
    let names: String = (0..200).map(|n| format!(" ADD {n}")).collect();
    let reply = raw.replies_to(&format!("ENTITY.WAIT 0{names}\r\n")).await;
    assert!(reply.starts_with("-ERR too many subscribed names"), "{reply}");
    raw.assert_reply("ENTITY.WAIT 0 ADD a\r\n", "*0\r\n").await;
}

#[tokio::test]
async fn a_typed_client_shares_one_subscription_and_renews_it_after_a_failover() {
    let kvs = Kvs::memory();
    let mut servers = Vec::new();
    for _ in 0..2 {
        servers.push(listening(entity_server(kvs.clone())).await);
    }
    let addresses = servers.iter().map(|(_, listening)| listening.address().to_string());
    let remote = Kvs::connect(addresses, None).await.unwrap();
    let feed = |kvs: &Kvs, n: u64| kvs.feed::<u64>(format!("f{n}"));
    let mut watchers: Vec<_> = (0..100).map(|n| feed(&remote, n).watch(None)).collect();
    for n in 0..2 {
        let watching = select_all(watchers.iter_mut().map(|watcher| watcher.try_next()));
        let failing_over = async {
            let blocked = servers.iter().map(|(server, _)| Box::pin(until_blocked(server, 1)));
            let index = select_all(blocked).await.1;
            if n == 1 {
                drop(servers.remove(index));
            }
            feed(&kvs, n).add(&n).await.unwrap();
        };
        let ((entry, ..), ()) =
            timeout(SOON, async { tokio::join!(watching, failing_over) }).await.unwrap();
        assert_eq!(entry.unwrap().map(|entry| (entry.eid, entry.value)), Some((Eid(1), n)));
    }
    let (survivor, _) = &servers[0];
    until_blocked(survivor, 1).await;
    // Besides the pool, there is the subscription, and the connection that asks for routing hints.
    assert!(survivor.clients().len() <= kvs::client::CONNECTIONS_MAX + 2);
}
