//! A node whose output goes to a pipe that isn't read, as under a log collector that has stalled.

use std::io::{self, BufRead, BufReader, PipeReader, Write};
use std::net::{TcpListener, TcpStream};

use rustix::io::ioctl_fionbio;

use crate::node::{Node, own_address};
use crate::until_true;

/// Returns a stopped node whose stdout and stderr are a full pipe.
fn with_full_pipe() -> (Node, PipeReader) {
    let (reader, mut writer) = io::pipe().unwrap();
    ioctl_fionbio(&writer, true).unwrap();
    while writer.write(&[b'\n'; 512]).is_ok() {}
    ioctl_fionbio(&writer, false).unwrap();
    let mut node = Node::temporary(&[]);
    node.output = Some(writer);
    (node, reader)
}

/// Starts the node on known ports, because it can't print them.
fn start(node: &mut Node) {
    let listeners = [(); 2].map(|()| TcpListener::bind(own_address()).unwrap());
    let [resp, http] = listeners.map(|it| it.local_addr().unwrap());
    node.resp_addr(resp);
    node.http_addr(http);
    node.spawn();
    until_true("the node doesn't serve", || TcpStream::connect(resp).is_ok());
}

#[test]
fn a_stalled_log_loses_lines_and_stops_no_request() {
    let (mut node, reader) = with_full_pipe();
    start(&mut node);
    // Each of these requests logs its query.
    for _ in 0..60 {
        node.get(&format!("/v1/users?{}", "x".repeat(50_000)));
    }
    assert_eq!(node.redis("PING"), "+PONG\r\n+OK\r\n");
    let metrics = node.get("/metrics");
    let dropped = metrics.lines().find_map(|it| it.strip_prefix("kvs_log_lines_dropped_total "));
    let dropped = dropped.unwrap();
    assert_ne!(dropped, "0");

    let mut lines = BufReader::new(reader).lines().map(Result::unwrap);
    assert!(lines.any(|line| line.contains("dropped log lines")));
    node.signal("-TERM");
    assert!(lines.any(|line| line.ends_with("stopped")));
    assert_eq!(node.wait_for_exit().code(), Some(0));
}

#[test]
fn a_stalled_log_does_not_hang_a_shutdown() {
    let (mut node, _reader) = with_full_pipe();
    start(&mut node);
    assert_eq!(node.terminate(), Some(0));
}

#[test]
fn a_stalled_log_does_not_hang_a_fatal_error() {
    let (mut node, _reader) = with_full_pipe();
    let taken = TcpListener::bind(own_address()).unwrap();
    node.resp_addr(taken.local_addr().unwrap());
    node.spawn();
    assert_eq!(node.wait_for_exit().code(), Some(1));
}
