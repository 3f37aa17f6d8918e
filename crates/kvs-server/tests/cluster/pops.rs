//! Pops while their owner fails or their client leaves.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use redis::Commands;

use crate::client::connect;
use crate::cluster::Cluster;
use crate::node::Node;
use crate::raw::Raw;
use crate::{retry, until, until_contains, until_true};

const QUEUES: usize = 16;
const JOBS: usize = 100;

/// Pops until the queue is empty, and returns the jobs. The node must resolve a pop whose reply it lost, so `UNKNOWN`
/// fails the test.
fn drain(address: SocketAddr, queue: usize, progress: &AtomicUsize) -> Vec<usize> {
    let (mut connection, mut jobs) = (connect(address, 0).unwrap(), Vec::new());
    loop {
        match connection.zpopmin::<_, Vec<(usize, f64)>>(queue, 1).as_deref() {
            Ok([]) => return jobs,
            Ok([(job, _), ..]) => jobs.push(*job),
            Err(error) => assert_eq!(error.code(), Some("UNAVAILABLE"), "{error}"),
        }
        progress.fetch_add(1, Ordering::Relaxed);
    }
}

#[test]
fn pops_neither_lose_nor_repeat_members_when_the_owner_is_killed() {
    let mut cluster = Cluster::start(3, &[]);
    let address = cluster.resp_addrs()[0];
    let (mut connection, jobs) =
        (connect(address, 0).unwrap(), Vec::from_iter((0..JOBS).map(|n| (n, n))));
    for queue in 0..QUEUES {
        retry(&format!("queue {queue} can't be filled"), || {
            connection.zadd_multiple::<_, _, _, usize>(queue, &jobs)
        });
    }
    let progress = &AtomicUsize::new(0);
    thread::scope(|scope| {
        let workers = (0..QUEUES).map(|queue| scope.spawn(move || drain(address, queue, progress)));
        let workers: Vec<_> = workers.collect();
        until_true("the workers don't start", || progress.load(Ordering::Relaxed) > JOBS);
        cluster[1].kill();
        for worker in workers {
            assert_eq!(worker.join().unwrap(), Vec::from_iter(0..JOBS));
        }
    });
}

/// Each pop that can be undone, with the type of its key `K` and the number of commands that remove something.
const POPS: [(&str, &str, usize); 17] = [
    ("LPOP K", "list", 1),
    ("RPOP K 2", "list", 1),
    ("LPOP K\r\nLPOP K\r\nRPOP K", "list", 3),
    ("BLPOP none K 0", "list", 1),
    ("BRPOP K 0", "list", 1),
    ("LMPOP 2 none K LEFT COUNT 2", "list", 1),
    ("BLMPOP 0 1 K RIGHT COUNT 3", "list", 1),
    ("BLMPOP 0 2 none K LEFT", "list", 1),
    ("BLMOVE K active LEFT RIGHT 0", "list", 1),
    ("BRPOPLPUSH K active 0", "list", 1),
    ("ZPOPMIN K", "zset", 1),
    ("HELLO 3\r\nZPOPMAX K 2", "zset", 1),
    ("BZPOPMIN none K 0", "zset", 1),
    ("BZPOPMAX K 0", "zset", 1),
    ("ZMPOP 1 K MIN COUNT 3", "zset", 1),
    ("BZMPOP 0 1 K MAX", "zset", 1),
    ("SPOP K 2", "set", 1),
];

/// Returns the requests that fill and that read a key of this type.
fn fill_and_read(kind: &str) -> [&'static str; 2] {
    match kind {
        "list" => ["RPUSH K a b c", "LRANGE K 0 -1"],
        "zset" => ["ZADD K -inf a 0.1 b 3 c", "ZRANGE K 0 -1 WITHSCORES"],
        _ => ["SADD K a b c", "SMISMEMBER K a b c"],
    }
}

/// Waits until the node has undone this many pops.
#[track_caller]
pub(crate) fn wait_for_put_back(node: &Node, pops: usize) {
    let line = format!("kvs_redis_pops_put_back_total{{outcome=\"ok\"}} {pops}\n");
    node.wait_for_http("/metrics", &line);
}

/// The node is paused, so it finds the end of each client's input right behind the request.
#[test]
fn a_closed_connection_takes_nothing_and_a_half_closed_one_gets_its_items() {
    let node = Node::started(&[]);
    let address = node.addresses().resp;
    let on = |key: &str, requests: &str| {
        let keys = requests.replace(" K", &format!(" {key}"));
        format!("SELECT 1\r\n{keys}")
    };
    let mut cases = Vec::new();
    for (n, (pop, kind, _)) in POPS.into_iter().enumerate() {
        let [fill, read] = fill_and_read(kind);
        let [closed, half] = ["closed", "half"].map(|name| format!("{name}{n}"));
        for key in [&closed, &half] {
            until_contains(":3\r\n", || Raw::ask(address, &on(key, fill)));
        }
        cases.push((pop, read, Raw::ask(address, &on(&closed, read)), closed, half));
    }

    // These clients have read all earlier replies, as workers have.
    let prepare = |key: &str, pop: &str| {
        let (hello, pop) =
            pop.strip_prefix("HELLO 3\r\n").map_or(("", pop), |pop| ("HELLO 3\r\n", pop));
        let mut raw = Raw::send(address, &format!("{hello}SELECT 1\r\nPING"));
        raw.skip_through("+PONG");
        (raw, pop.replace(" K", &format!(" {key}")))
    };
    let leaving = Vec::from_iter(cases.iter().map(|(pop, _, _, closed, _)| prepare(closed, pop)));
    node.freeze();
    for (mut raw, pop) in leaving {
        raw.write(&pop);
    }
    node.thaw();
    let undone = POPS.iter().map(|(.., pops)| pops).sum();
    wait_for_put_back(&node, undone);
    assert_eq!(Raw::ask(address, "SELECT 1\r\nLLEN active"), "+OK\r\n:0\r\n");

    node.freeze();
    let staying =
        Vec::from_iter(cases.iter().map(|(pop, .., half)| Raw::send(address, &on(half, pop))));
    staying.iter().for_each(Raw::half_close);
    node.thaw();
    for (raw, (pop, ..)) in staying.into_iter().zip(&cases) {
        let replies = raw.rest();
        let has_item = ["\na\r", "\nb\r", "\nc\r"].iter().any(|it| replies.contains(it));
        assert!(has_item, "{pop}: {replies}");
    }
    until_contains("connected_clients:1\r\n", || Raw::ask(address, "INFO clients"));
    for (pop, read, before, closed, half) in &cases {
        assert_eq!(&Raw::ask(address, &on(closed, read)), before, "{pop}");
        assert_ne!(&Raw::ask(address, &on(half, read)), before, "{pop}");
    }
}

/// The workers only close their sending sides, as a proxy does for them, so no reset tells the node that they have left.
#[test]
fn workers_that_time_out_while_the_cluster_hangs_take_nothing() {
    let cluster = Cluster::start(3, &[]);
    let address = cluster.resp_addrs()[0];
    let ask = |requests: &str| Raw::ask(address, &format!("SELECT 1\r\n{requests}"));
    let fill = "DEL list zset\r\nRPUSH list a b c\r\nZADD zset 1 a 2 b 3 c";
    until(|| ask(fill), || ask(fill).ends_with(":3\r\n:3\r\n").then_some(()));
    let read = || ask("SORT list ALPHA\r\nZRANGE zset 0 -1 WITHSCORES\r\nLLEN active");
    let before = read();

    cluster.nodes()[1..].iter().for_each(Node::freeze);
    let pops = ["BRPOP list 1", "LPOP list", "BLMOVE list active LEFT LEFT 1", "BZPOPMIN zset 1"];
    let mut workers = pops.map(|pop| Raw::send(address, &format!("SELECT 1\r\n{pop}")));
    for worker in &mut workers {
        assert_eq!(worker.line(), "+OK\r\n");
    }
    let mut transaction = Raw::send(address, "SELECT 1\r\nMULTI\r\nRPOP list\r\nEXEC");
    transaction.skip_through("+QUEUED");
    // A client that closes its connection sooner hasn't timed out, and still wants its reply.
    let clients = || Raw::ask(address, "CLIENT LIST");
    let has_waited = |client: &&str| client.contains(" db=1 ") && !client.contains(" idle=0 ");
    until(clients, || {
        (clients().lines().filter(has_waited).count() == pops.len() + 1).then_some(())
    });
    workers.iter().chain([&transaction]).for_each(Raw::half_close);
    cluster.nodes()[1..].iter().for_each(Node::thaw);
    let reply = transaction.rest();
    assert!(reply.starts_with("-UNAVAILABLE not applied"), "{reply}");
    for (worker, pop) in workers.into_iter().zip(pops) {
        let reply = worker.rest();
        assert!(reply.starts_with("-UNAVAILABLE not applied"), "{pop}: {reply}");
    }
    until(read, || (read() == before).then_some(()));
}
