//! Prints a cluster's status and usage hints.

use std::fmt::Write as _;
use std::io::{self, Write as _};
use std::path::Path;

use super::plan::{Node, Plan};
use super::{process, ready};

/// Prints which nodes are running and ready.
pub(super) fn status(plan: &Plan) {
    print(&table(plan));
}

/// Prints how to connect to the cluster, and how to inject faults.
pub(super) fn hints(plan: &Plan, program: &Path) {
    print(&connection_hints(plan, program));
    print(&fault_hints(plan));
}

fn print(text: &str) {
    // Ignore a closed stdout.
    let _ = io::stdout().write_all(text.as_bytes());
}

fn table(plan: &Plan) -> String {
    let row = |node: &str, process: &str, state: &str, ports: [&str; 3], data: &str| {
        let [rpc, resp, http] = ports;
        format!("{node:<6} {process:>8}  {state:<7}  {rpc:<15}  {resp:<15}  {http:<15}  {data}\n")
    };
    let mut text = row("NODE", "PROCESS", "STATE", ["RPC", "REDIS", "HTTP"], "DATA");
    for node in plan.nodes() {
        let (process, state) = state(&node);
        let [rpc, resp, http] = [node.rpc, node.resp, node.http].map(at);
        let data = node.data.display().to_string();
        text += &row(&node.name, &process, state, [&rpc, &resp, &http], &data);
    }
    text
}

/// Returns a node's process id and state.
fn state(node: &Node) -> (String, &'static str) {
    let Some(id) = process::running(node) else { return ("-".to_owned(), "down") };
    let state = match ready::get(node.http, "/readyz") {
        Ok((200, _)) => "ready",
        Ok(_) => "unready",
        Err(_) => "silent",
    };
    (id.to_string(), state)
}

fn connection_hints(plan: &Plan, program: &Path) -> String {
    let kvs = program.display();
    let connect = |node: &Node| format!("--connect {}", at(node.resp));
    let mut text = format!("\nAll nodes are ready:\n\n{}", table(plan));
    text += "\nConnect to any node:\n\n";
    for node in plan.nodes() {
        let _ = writeln!(text, "  redis-cli -p {}    # {}", node.resp, node.name);
    }
    if let Some(first) = plan.nodes().next() {
        let any = connect(&first);
        let _ = writeln!(text, "  {kvs} ring status {any}");
        let _ = writeln!(text, "  {kvs} put greeting hello {any}");
        let _ = writeln!(text, "  curl http://{}/v1/ring", at(first.http));
    }
    let all: Vec<_> = plan.nodes().map(|node| connect(&node)).collect();
    let _ = writeln!(text, "  {kvs} load --verify {}", all.join(" "));
    text
}

fn fault_hints(plan: &Plan) -> String {
    let last = plan.settings.nodes;
    // Include `--dir` unless it is the default.
    let is_elsewhere = !plan.dir.ends_with("target/cluster");
    let dir = if is_elsewhere { format!(" --dir {}", plan.dir.display()) } else { String::new() };
    let mut text = "\nInject faults, or shut it down:\n\n".to_owned();
    for (what, effect) in [
        (format!("kill {last}"), "crash the node (SIGKILL)"),
        (format!("start {last}"), "restart it"),
        (format!("stop {last}"), "suspend it (SIGSTOP)"),
        (format!("cont {last}"), "resume it"),
        ("status".to_owned(), "show each node's state"),
        ("down".to_owned(), "shut down; --wipe deletes the data"),
    ] {
        let _ = writeln!(text, "  cargo xtask cluster {what}{dir}    # {effect}");
    }
    text
}

fn at(port: u16) -> String {
    format!("127.0.0.1:{port}")
}
