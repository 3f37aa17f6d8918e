//! What counts as latency in the metrics and in `INFO commandstats`.

use std::time::Instant;

use redis::cmd;

use crate::node::Node;
use crate::raw::Raw;
use crate::{until, until_contains};

/// Returns the number that follows `label` in `text`.
fn number_after(text: &str, label: &str) -> Option<f64> {
    text.split_once(label)?.1.split([',', '\n']).next()?.trim().parse().ok()
}

/// Waits until the metrics have this series, and returns its value.
fn metric(node: &Node, series: &str) -> f64 {
    let metrics = || node.get("/metrics");
    until(|| format!("no {series} in {}", metrics()), || number_after(&metrics(), series))
}

#[test]
fn blocked_time_is_no_latency() {
    let node = Node::started(&["--buckets", "8"]);
    let mut client = node.client();
    let mut info = |section| client.send::<String>(cmd("INFO").arg(section)).unwrap();

    // `LLEN` starts only after the pop.
    let requests = ["BLPOP a 0\r\nLLEN a", "BZPOPMIN c 0", "XREAD BLOCK 0 STREAMS d $"];
    let started = Instant::now();
    let mut workers = requests.map(|request| Raw::send(node.addresses().resp, request));
    until_contains("blocked_clients:3", || info("clients"));
    let blocked_since = Instant::now();
    // This command blocks for its whole timeout.
    let mut writer = node.client();
    writer.send::<()>(cmd("WAIT").arg(9).arg(1_000)).unwrap();
    let blocked = blocked_since.elapsed();
    for wake in ["RPUSH a 1", "ZADD c 1 one", "XADD d * field 1"] {
        let (name, arguments) = wake.split_once(' ').unwrap();
        writer.send::<()>(cmd(name).arg(arguments.split(' ').collect::<Vec<_>>())).unwrap();
    }
    for (worker, last_line) in workers.iter_mut().zip([":0", "one", "field"]) {
        worker.skip_through(last_line);
    }
    let unblocked = (started.elapsed() - blocked).as_secs_f64();

    let stats = info("commandstats");
    for command in ["blpop", "llen", "bzpopmin", "xread"] {
        let series = format!("kvs_redis_command_duration_seconds_sum{{command=\"{command}\"}}");
        let usec = number_after(&stats, &format!("cmdstat_{command}:calls=1,usec=")).unwrap();
        for seconds in [metric(&node, &series), usec / 1e6] {
            assert!(seconds <= unblocked, "{command} took {seconds} s of {unblocked} s");
        }
    }
}

#[test]
fn an_event_stream_is_timed_only_until_it_starts() {
    let node = Node::started(&["--buckets", "8"]);
    let request = "GET /v1/events?feed=idle HTTP/1.1\r\nHost: kvs\r\n";
    let _stream = Raw::send(node.addresses().http, request);
    let series =
        r#"kvs_http_request_duration_seconds_count{method="get",route="/v1/events",status="200"}"#;
    assert_eq!(metric(&node, series), 1.0);
}
