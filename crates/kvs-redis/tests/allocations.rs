//! Pins the number of allocations of the main commands, from request to reply, on a ring of one node.
//!
//! The counts include the connection's own allocations and those of the in-memory engine.
#![cfg(test)]

use kvs::cluster::{Hashing, Quorum};
use kvs::env::Env;
use kvs::{Backend, ClusterConfig, Kvs, Options};
use kvs_redis::InMemoryPort;
use kvs_testkit::allocations::{self, Counting, ROUNDS};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};

/// The requests, each with its maximum number of allocations. `#` stands for a number that changes, and ` ; ` separates the
/// commands of a pipeline.
const LIMITS: [(&str, u64); 14] = [
    ("PING", 5),
    ("SET key:# value", 30),
    ("GET key:#", 15),
    ("INCR counter", 28),
    ("INCR counter ; INCR counter ; INCR counter ; INCR counter", 112),
    ("HSET hash field value:#", 37),
    ("LPUSH list element:#", 34),
    ("RPOP list", 44),
    ("ZADD scores #.5 player:#", 61),
    ("ZREVRANK scores player:#", 30),
    ("ZREVRANGE scores 0 9 WITHSCORES", 45),
    ("BOARD.SUBMIT board ADD player:# 7", 201),
    ("XADD stream * field value", 39),
    ("FEED.ADD feed entry", 40),
];
/// Enough members for a ranking to have stored counts.
const MEMBERS: usize = 1_200;
const BUFFER_BYTES: usize = 1 << 16;

#[global_allocator]
static ALLOCATOR: Counting = Counting;

fn encode(command: &str) -> String {
    let words = Vec::from_iter(command.split(' ').map(|it| format!("${}\r\n{it}\r\n", it.len())));
    format!("*{}\r\n{}", words.len(), words.concat())
}

/// Sends a request, and returns the number of allocations until its reply arrived.
async fn send(stream: &mut DuplexStream, request: &str) -> u64 {
    let bytes = String::from_iter(request.split(" ; ").map(encode));
    let (mut reply, mut length) = (vec![0; BUFFER_BYTES], 0);

    let count = allocations::count(async {
        stream.write_all(bytes.as_bytes()).await.unwrap();
        // Each reply in a pipeline is one line.
        while reply[..length].iter().filter(|it| **it == b'\n').count()
            <= request.matches(';').count()
        {
            let read = stream.read(&mut reply[length..]).await.unwrap();
            assert_ne!(read, 0, "{request}: the connection was closed");
            length += read;
        }
    });
    let count = count.await;

    let reply = String::from_utf8_lossy(&reply[..length]);
    let has_failed = reply.starts_with('-') || reply.starts_with("$-1");
    assert!(reply.ends_with("\r\n") && !has_failed, "{request}: {reply}");
    count
}

/// Returns the count of each request in [`LIMITS`].
async fn measure(mut stream: DuplexStream) -> Vec<u64> {
    let scores = String::from_iter((0..MEMBERS).map(|n| format!(" {n} player:{n}")));
    send(&mut stream, &format!("ZADD scores{scores}")).await;
    send(&mut stream, "BOARD.DECLARE board COLUMNS points:i64:high PERIODS day,week,all").await;
    // Each reply must fit the buffer.
    for first in (0..MEMBERS).step_by(20) {
        let entries = String::from_iter((first..first + 20).map(|n| format!(" player:{n} {n}")));
        send(&mut stream, &format!("BOARD.MSUBMIT board SET ENTRIES{entries}")).await;
    }

    // The first command in a bucket takes it over.
    for round in 0..ROUNDS {
        send(&mut stream, &format!("SET key:{round} value")).await;
    }

    let mut medians = Vec::new();
    for (request, _) in LIMITS {
        let send =
            async |round: usize| send(&mut stream, &request.replace('#', &round.to_string())).await;
        medians.push(allocations::median(send).await);
    }
    medians
}

#[tokio::test]
async fn the_main_commands_stay_within_their_allocations() {
    let directory = tempfile::tempdir().unwrap();
    let mut config = ClusterConfig::new(directory.path(), "127.0.0.1:0".parse().unwrap());
    config.storage = Options::new().backend(Backend::Memory);
    config.node.hashing = Some(Hashing::new(32, 64).unwrap());
    config.node.quorum = Some(Quorum { n: 1, w: 1, r: 1 });
    config.node.allow_weak_quorum = true;
    let port = InMemoryPort::start(Kvs::cluster(config).await.unwrap(), Env::system());

    let (client, server) = duplex(BUFFER_BYTES);
    let (counts, ()) = tokio::join!(measure(client), port.serve(server, || false));

    allocations::assert_within(LIMITS, &counts);
}
