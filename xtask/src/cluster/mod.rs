//! `cargo xtask cluster`: a local cluster for experiments and fault injection.
//!
//! Each node is a real `kvs serve` process that listens on loopback. All state is in one directory, `target/cluster` by
//! default:
//!
//! | path | contents |
//! |---|---|
//! | `cluster.json` | the options of `up`, so that the cluster can be restarted |
//! | `n1` … | each node's data directory |
//! | `n1.log` … | each node's log, appended to on every start |
//! | `n1.pid` … | each running node's process id |
//!
//! Node *i*, counted from 0, listens on three consecutive ports from the base port P: P + 3*i* for RPC, P + 3*i* + 1
//! for the Redis protocol, and P + 3*i* + 2 for HTTP. With the default P = 4343, the first node has the default RPC
//! port of `kvs serve`, but not its Redis and HTTP ports (6380 and 8343).
//!
//! - [`options`] defines the command line, and [`plan`] the cluster's settings and files.
//! - [`process`] starts and signals nodes, [`ready`] waits for them, and [`show`] prints their status.

mod options;
mod plan;
mod process;
mod ready;
mod show;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use crate::backend::Backend;
use crate::cargo::{Metadata, Profile};
use crate::setup;
use crate::sh::{self, Error, Result};

pub(crate) use options::Cluster;
use options::UpOptions;
use plan::{Node, Plan};

/// How long nodes may take to exit.
const EXIT_TIMEOUT: Duration = Duration::from_secs(10);

/// Runs a `cluster` subcommand.
pub(crate) fn run(cluster: Cluster) -> Result {
    let metadata = Metadata::load()?;
    let dir = cluster.dir(&metadata)?;
    match cluster {
        Cluster::Up(options) => up(&metadata, &dir, &options),
        Cluster::Down { wipe, .. } => down(&Plan::load(&dir)?, wipe),
        Cluster::Status { .. } => {
            show::status(&Plan::load(&dir)?);
            Ok(())
        }
        Cluster::Kill { node, .. } => signal(&Plan::load(&dir)?, node, "KILL"),
        Cluster::Stop { node, .. } => signal(&Plan::load(&dir)?, node, "STOP"),
        Cluster::Cont { node, .. } => signal(&Plan::load(&dir)?, node, "CONT"),
        Cluster::Start { node, .. } => start(&metadata, &Plan::load(&dir)?, node),
    }
}

/// Builds `kvs`, starts all nodes, and waits until they are ready. If one fails, stops them all.
fn up(metadata: &Metadata, dir: &Path, options: &UpOptions) -> Result {
    let running = |plan: Plan| plan.nodes().find(|node| process::running(node).is_some());
    if let Some(node) = Plan::load(dir).ok().and_then(running) {
        return Err(Error::Message(format!(
            "a cluster is already running in {} ({}); stop it with `cargo xtask cluster down`",
            dir.display(),
            node.name
        )));
    }
    let plan = Plan::for_up(dir, options)?;
    plan.nodes().try_for_each(|node| ready::check_ports(&node))?;
    let program = build(metadata, plan.settings.backend)?;
    plan.save()?;
    let started = start_all(&program, &plan, options);
    if started.is_err() {
        stop_all(&plan);
    }
    started?;
    show::hints(&plan, &program);
    Ok(())
}

fn start_all(program: &Path, plan: &Plan, options: &UpOptions) -> Result {
    let patience = Duration::from_secs(options.patience);
    for node in plan.nodes() {
        process::start(program, plan, &node)?;
    }
    for node in plan.nodes() {
        eprintln!("waiting for {} …", node.name);
        ready::wait(&node, "/readyz", patience)?;
    }
    Ok(())
}

/// Builds `kvs` with the cluster's backend.
fn build(metadata: &Metadata, backend: Backend) -> Result<PathBuf> {
    let without_cpp =
        ["-p", "kvs-server", "--no-default-features", "--features", "encryption,fjall,server"];
    let args = match backend {
        Backend::Rocksdb => {
            setup::ready(metadata, setup::Build::Own)?;
            &without_cpp[..2]
        }
        Backend::Fjall => &without_cpp,
    };
    metadata.build(Profile::Release, "kvs", args)
}

/// Stops all nodes, and deletes their data if `wipe` is set.
fn down(plan: &Plan, wipe: bool) -> Result {
    let ended = stop_all(plan);
    eprintln!("the cluster is down ({ended} of {} nodes were running)", plan.settings.nodes);
    if wipe {
        plan.wipe()?;
        eprintln!("removed the data in {}", plan.dir.display());
    } else {
        eprintln!(
            "the data was kept: `cargo xtask cluster up` restarts the cluster, `down --wipe` deletes it"
        );
    }
    Ok(())
}

/// Stops the running nodes with SIGTERM, or SIGKILL after ten seconds. Returns how many were running.
fn stop_all(plan: &Plan) -> usize {
    let running: Vec<_> =
        plan.nodes().filter_map(|node| Some((process::running(&node)?, node))).collect();
    for (id, _) in &running {
        process::signal(*id, "TERM");
        // A suspended process can't handle SIGTERM until it is resumed.
        process::signal(*id, "CONT");
    }
    let ended = |node: &Node| process::running(node).is_none();
    let all_ended = || running.iter().all(|(_, node)| ended(node));
    if !ready::until(EXIT_TIMEOUT, all_ended) {
        for (id, node) in running.iter().filter(|(_, node)| !ended(node)) {
            eprintln!("{} didn't exit; killing it", node.name);
            process::signal(*id, "KILL");
        }
        ready::until(EXIT_TIMEOUT, all_ended);
    }
    running.iter().for_each(|(_, node)| process::forget(node));
    running.len()
}

/// Sends a signal to a node.
fn signal(plan: &Plan, number: u16, signal: &str) -> Result {
    let node = plan.node(number)?;
    let Some(id) = process::running(&node) else {
        return Err(Error::Message(format!("{} isn't running", node.name)));
    };
    process::signal(id, signal);
    if signal == "KILL" && ready::until(EXIT_TIMEOUT, || process::running(&node).is_none()) {
        process::forget(&node);
    }
    eprintln!("{} (process {id}): SIG{signal}", node.name);
    Ok(())
}

/// Starts a stopped node, and waits until it is ready.
fn start(metadata: &Metadata, plan: &Plan, number: u16) -> Result {
    let node = plan.node(number)?;
    if let Some(id) = process::running(&node) {
        return Err(Error::Message(format!("{} is already running (process {id})", node.name)));
    }
    let program = metadata.program(Profile::Release, "kvs");
    if sh::ask(Command::new(&program).arg("--version")).is_none() {
        return Err(Error::Message(format!(
            "{} isn't built: run `cargo xtask cluster up`",
            program.display()
        )));
    }
    ready::check_ports(&node)?;
    process::start(&program, plan, &node)?;
    ready::wait(&node, "/readyz", options::READY_TIMEOUT)?;
    eprintln!("{} is ready", node.name);
    Ok(())
}
