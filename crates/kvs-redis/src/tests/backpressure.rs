//! Timeouts, memory limits and backpressure, tested with a paused clock.

use std::io::{self, ErrorKind};

use kvs::env;
use tokio::io::{AsyncBufReadExt, BufReader, DuplexStream, duplex};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use super::*;
use crate::connection::serve::{self, LOGIN_MAX, TRANSFER_MAX};

/// Returns the client's end of an in-memory connection, and the task that serves it.
pub(super) fn connect(server: Server) -> (DuplexStream, JoinHandle<io::Result<()>>) {
    connect_to(&Arc::new(server))
}

fn connect_to(server: &Arc<Server>) -> (DuplexStream, JoinHandle<io::Result<()>>) {
    let (near, far) = duplex(1 << 10);
    let address = "127.0.0.1:1".parse().unwrap();
    let (client, registration) = server.register(address, address).unwrap();
    let task = env::spawn(async move {
        let (_stop, stopping) = watch::channel(false);
        let _registration = registration;
        serve::serve(far, client, None, Arc::default(), stopping).await
    });
    (near, task)
}

pub(super) async fn assert_reply(
    stream: &mut DuplexStream,
    bytes: impl AsRef<[u8]>,
    expected: &str,
) {
    stream.write_all(bytes.as_ref()).await.unwrap();
    expect_bytes(stream, expected).await;
}

async fn expect_bytes(stream: &mut DuplexStream, expected: &str) {
    let mut found = vec![0; expected.len()];
    stream.read_exact(&mut found).await.unwrap();
    assert_eq!(String::from_utf8(found).unwrap(), expected);
}

/// Asserts that the connection times out exactly `limit` after `since`.
async fn closed(task: JoinHandle<io::Result<()>>, since: Instant, limit: Duration) {
    assert_eq!(task.await.unwrap().unwrap_err().kind(), ErrorKind::TimedOut);
    assert_eq!(since.elapsed().as_secs(), limit.as_secs());
}

/// Sends one byte per second until the connection closes.
async fn trickle(mut stream: DuplexStream, letter: u8) {
    while stream.write_all(&[letter]).await.is_ok() {
        sleep(Duration::from_secs(1)).await;
    }
}

/// Builds a `SET` of `k` to a value of `length` bytes.
fn set(length: usize) -> String {
    format!("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n${length}\r\n{}\r\n", "v".repeat(length))
}

#[tokio::test(start_paused = true)]
async fn an_idle_connection_never_times_out() {
    let (mut stream, _task) = connect(server(None));
    assert_reply(&mut stream, "PING\r\n", "+PONG\r\n").await;
    sleep(TRANSFER_MAX * 1_000).await;
    assert_reply(&mut stream, "PING\r\n", "+PONG\r\n").await;
}

#[tokio::test(start_paused = true)]
async fn an_overloaded_node_sheds_large_commands_and_serves_small_ones() {
    const SHED: &str = "-UNAVAILABLE not applied: this node is overloaded";
    async fn reply(stream: &mut BufReader<DuplexStream>, request: &str) -> String {
        let mut line = String::new();
        stream.write_all(request.as_bytes()).await.unwrap();
        stream.read_line(&mut line).await.unwrap();
        line
    }
    let server = Arc::new(server(None));
    let stream = &mut BufReader::new(connect_to(&server).0);
    assert_eq!(reply(stream, "GET k\r\n").await, "$-1\r\n");

    let (reads, writes) = (&server.capacity.budgets.reads, &server.capacity.budgets.writes);
    let taken = (
        reads.reserve(usize::MAX, |wait| wait).await,
        writes.reserve(usize::MAX, |wait| wait).await,
    );
    assert!(reply(stream, &set(100_000)).await.starts_with(SHED));
    assert!(reply(stream, "MGET a b\r\n").await.starts_with(SHED));
    assert_eq!(reply(stream, "GET k\r\n").await, "$-1\r\n", "the write was not applied");
    assert_eq!(reply(stream, "PING\r\n").await, "+PONG\r\n");

    let release = async {
        sleep(Duration::from_secs(1)).await;
        drop(taken);
    };
    let request = set(100_000);
    assert_eq!(tokio::join!(reply(stream, &request), release).0, "+OK\r\n");
}

#[tokio::test(start_paused = true)]
async fn an_incomplete_request_times_out() {
    let (mut stream, task) = connect(server(None));
    // Each request has its own deadline, even if its first bytes arrive with the previous one.
    stream.write_all(b"PI").await.unwrap();
    for _ in 0..10 {
        sleep(TRANSFER_MAX * 9 / 10).await;
        assert_reply(&mut stream, "NG\r\nPI", "+PONG\r\n").await;
    }
    let began = Instant::now();
    env::spawn(trickle(stream, b'x'));
    closed(task, began, TRANSFER_MAX).await;
}

#[tokio::test(start_paused = true)]
async fn an_unauthenticated_connection_times_out() {
    let (_stream, task) = connect(server(Some("secret")));
    closed(task, Instant::now(), LOGIN_MAX).await;
    // Other traffic, even complete requests, doesn't extend the deadline.
    for letter in *b"x\n" {
        let (stream, task) = connect(server(Some("secret")));
        env::spawn(trickle(stream, letter));
        closed(task, Instant::now(), LOGIN_MAX).await;
    }
    let (mut stream, _task) = connect(server(Some("secret")));
    assert_reply(&mut stream, "AUTH secret\r\n", "+OK\r\n").await;
    sleep(TRANSFER_MAX * 1_000).await;
    assert_reply(&mut stream, "PING\r\n", "+PONG\r\n").await;
}

#[tokio::test(start_paused = true)]
async fn an_unread_reply_times_out() {
    let (mut stream, task) = connect(server(None));
    assert_reply(&mut stream, set(100_000), "+OK\r\n").await;
    stream.write_all(b"GET k\r\n").await.unwrap();
    closed(task, Instant::now(), TRANSFER_MAX).await;
}

#[tokio::test(start_paused = true)]
async fn large_requests_wait_for_memory_and_small_ones_do_not() {
    let server = Arc::new(server(None).memory(300_000));
    let (mut slow, slow_task) = connect_to(&server);
    let began = Instant::now();
    slow.write_all(&set(300_000).as_bytes()[..1_000]).await.unwrap();
    sleep(Duration::from_secs(1)).await;
    let (mut large, _task) = connect_to(&server);
    let waiting = env::spawn(async move {
        assert_reply(&mut large, set(200_000), "+OK\r\n").await;
    });
    let (mut small, _task) = connect_to(&server);
    for _ in 0..10 {
        sleep(TRANSFER_MAX / 20).await;
        assert_reply(&mut small, set(1_000), "+OK\r\n").await;
    }
    assert!(!waiting.is_finished());
    // The slow client times out, which frees its memory.
    closed(slow_task, began, TRANSFER_MAX).await;
    waiting.await.unwrap();
    assert_eq!(began.elapsed().as_secs(), TRANSFER_MAX.as_secs());
}

#[tokio::test(start_paused = true)]
async fn waiting_for_memory_times_out_with_an_error() {
    let server = Arc::new(server(None).memory(100_000));
    let (mut large, task) = connect_to(&server);
    large.write_all(&set(300_000).as_bytes()[..1_000]).await.unwrap();
    expect_bytes(&mut large, "-UNAVAILABLE not applied: not enough memory for a request of 300")
        .await;
    task.await.unwrap().unwrap();
}

#[tokio::test(start_paused = true)]
async fn unread_replies_leave_memory_for_small_ones() {
    let server = Arc::new(server(None).memory(300_000));
    let (mut other, _task) = connect_to(&server);
    assert_reply(&mut other, set(200_000), "+OK\r\n").await;
    let (mut stalled, _task) = connect_to(&server);
    assert_reply(&mut stalled, "GET k\r\n", "$200000\r\nv").await;
    assert_reply(&mut other, "GET k\r\n", &format!("$200000\r\n{}\r\n", "v".repeat(200_000))).await;
    let (mut also_stalled, _task) = connect_to(&server);
    assert_reply(&mut also_stalled, "GET k\r\n", "$200000\r\nv").await;
    assert_reply(&mut other, "GET k\r\n", "-UNKNOWN it may have been applied: not enough memory")
        .await;
    expect_bytes(&mut other, " for the reply; other replies are still waiting to be read\r\n")
        .await;
    assert_reply(&mut other, "PING\r\n", "+PONG\r\n").await;
}

#[tokio::test(start_paused = true)]
async fn an_unexpectedly_large_reply_waits_for_memory() {
    let server = Arc::new(server(None).memory(250_000));
    let (mut first, _task) = connect_to(&server);
    assert_reply(&mut first, set(200_000), "+OK\r\n").await;
    assert_reply(&mut first, "GET k\r\n", "$200000\r\n").await;
    let (mut second, _task) = connect_to(&server);
    second.write_all(b"GET k\r\n").await.unwrap();
    sleep(Duration::from_secs(1)).await;
    expect_bytes(&mut first, &format!("{}\r\n", "v".repeat(200_000))).await;
    expect_bytes(&mut second, "$200000\r\n").await;
}

#[tokio::test(start_paused = true)]
async fn queued_replies_count_against_the_memory_budget() {
    let server = Arc::new(server(None).memory(300_000));
    let (mut other, _task) = connect_to(&server);
    assert_reply(&mut other, set(200_000), "+OK\r\n").await;
    let (mut stream, _task) = connect_to(&server);
    stream.write_all(b"FEED.WATCH f 0\r\nGET k\r\nGET k\r\nINCR n\r\n").await.unwrap();
    // Longer than a reply waits for memory.
    sleep(Duration::from_secs(3)).await;
    assert_reply(&mut other, "FEED.ADD f a\r\n", ":1\r\n").await;
    expect_bytes(&mut stream, "*1\r\n*2\r\n:1\r\n$1\r\na\r\n$200000\r\n").await;
    expect_bytes(&mut stream, &format!("{}\r\n", "v".repeat(200_000))).await;
    expect_bytes(&mut stream, "-UNKNOWN it may have been applied: not enough memory for the reply")
        .await;
    expect_bytes(&mut stream, "; other replies are still waiting to be read\r\n:1\r\n").await;
}

#[tokio::test(start_paused = true)]
async fn requests_beyond_the_read_ahead_limit_are_rejected() {
    let server = Arc::new(server(None).memory(300_000));
    let (mut stream, _task) = connect_to(&server);
    assert_reply(&mut stream, set(200_000), "+OK\r\n").await;
    let ends = ["GET k\r\n".to_owned(), set(200_000), "PING\r\n".to_owned()];
    stream
        .write_all([&ends[0], &*"INCR n\r\n".repeat(9_000), &ends[1], &ends[2]].concat().as_bytes())
        .await
        .unwrap();
    expect_bytes(&mut stream, &format!("$200000\r\n{}\r\n", "v".repeat(200_000))).await;
    let mut lines = BufReader::new(&mut stream).lines();
    let mut counted = 0;
    let refusal = loop {
        let line = lines.next_line().await.unwrap().unwrap();
        match line.strip_prefix(':') {
            Some(number) => assert_eq!(number, (counted + 1).to_string()),
            None => break line,
        }
        counted += 1;
    };
    assert!(
        refusal.starts_with("-UNAVAILABLE not applied: too many requests are buffered"),
        "{refusal}"
    );
    // All later requests of the pipeline are rejected too, however small they are.
    for _ in counted + 1..9_002 {
        assert_eq!(lines.next_line().await.unwrap().unwrap(), refusal);
    }
    assert!((1..9_000).contains(&counted), "{counted}");
    assert_reply(
        &mut stream,
        "GET n\r\n",
        &format!("${}\r\n{counted}\r\n", counted.to_string().len()),
    )
    .await;
}

/// This holds however slowly the client reads.
#[tokio::test(start_paused = true)]
async fn a_client_that_reads_while_writing_is_never_rejected() {
    let server = Arc::new(server(None).memory(100_000));
    let (stream, _task) = connect_to(&server);
    let (reader, mut writer) = tokio::io::split(stream);
    let writing = env::spawn(async move {
        writer.write_all("INCR n\r\n".repeat(20_000).as_bytes()).await.unwrap();
        writer
    });
    let mut lines = BufReader::new(reader).lines();
    for number in 1..=20_000 {
        if number % 1_000 == 0 {
            sleep(Duration::from_secs(1)).await;
        }
        assert_eq!(lines.next_line().await.unwrap().unwrap(), format!(":{number}"));
    }
    writing.await.unwrap();
}

/// The connections only half-close, as a proxy does for a client that has left.
#[tokio::test(start_paused = true)]
async fn pops_behind_a_slow_command_are_skipped_if_their_client_has_timed_out() {
    async fn replies(mut stream: DuplexStream) -> String {
        let mut replies = String::new();
        stream.read_to_string(&mut replies).await.unwrap();
        replies
    }
    let cases = [
        ("RPUSH k item", "LPOP k"),
        ("RPUSH k item", "BRPOP k 0"),
        ("SADD k item", "SPOP k"),
        ("ZADD k 1 item", "ZMPOP 1 k MIN"),
        ("SET k item", "GETDEL k"),
        ("XADD k 1 f item\r\nXGROUP CREATE k g 0", "XREADGROUP GROUP g c NOACK STREAMS k >"),
        ("RPUSH k item", "MULTI\r\nLPOP k\r\nEXEC"),
        ("SELECT 1\r\nRPUSH k item", "SELECT 1\r\nLLEN k\r\nLPOP k\r\nLPOP k"),
    ];
    for ((fill, pop), times_out) in cases.into_iter().flat_map(|it| [(it, false), (it, true)]) {
        let server = Arc::new(server(None));
        let send = async |requests: String| {
            let (mut stream, _task) = connect_to(&server);
            stream.write_all(requests.as_bytes()).await.unwrap();
            stream
        };
        replies(send(format!("{fill}\r\nQUIT\r\n")).await).await;

        // `MGET` waits for this budget, and `PING` holds back the requests behind it.
        let budget = server.capacity.budgets.reads.reserve(usize::MAX, |wait| wait).await;
        let mut stream = send(format!("MGET a b\r\nPING\r\n{pop}\r\nINCR writes\r\n")).await;
        let (early, late) = (Duration::from_millis(10), Duration::from_millis(800));
        sleep(if times_out { late } else { early }).await;
        stream.shutdown().await.unwrap();
        sleep(if times_out { early } else { late }).await;
        drop(budget);

        let first = replies(stream).await;
        assert!(first.ends_with(":1\r\n"), "{pop}: {first}");
        let second = replies(send(format!("{pop}\r\nQUIT\r\n")).await).await;
        let found = (first.contains("\nitem\r"), second.contains("\nitem\r"));
        assert_eq!(found, (!times_out, times_out), "{pop}: {first}");
    }
}
