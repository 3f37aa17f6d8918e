//! Runs the shell blocks of the manual, as if they were pasted in order.
//!
//! Every command must succeed, and every `curl` must get status 2xx. A comment after a command can state its
//! result: in `http.md` the status, and on the task pages text that `kvs` or `curl` prints.

use std::fs;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use kvs_testkit::{Need, skip};
use tempfile::TempDir;

use crate::node::{Node, own_address};
use crate::script::Script;

const DOCS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs");

/// The task page that needs no practice cluster.
const GROWTH_PAGE: &str = "grow.md";

/// Bash functions that check results, and poll more often than a person would. Few buckets keep backups quick.
const PRELUDE: &str = r#"
set -e
export KVS_BUCKETS=64
sleep() { command sleep 0.1; }
fail() { echo "FAILED: $*" >&2; kill $$; }
curl() {
  { status=$(command curl --silent --noproxy '*' --write-out '%{stderr}%{http_code}' "$@" 2>&1 >&3); } 3>&1
  [[ $status == ${expected:-2??} ]] || fail "curl $*: status $status"
}
prints() { local output; output=$(cat); [[ $output == *"$1"* ]] || fail "$output: lacks $1"; }
"#;

#[test]
fn the_task_pages_work_in_their_listed_order() {
    run_tasks(task_pages());
}

#[test]
fn one_node_grows_to_three() {
    run_pages([GROWTH_PAGE.to_owned()]);
}

/// Together with the listed order, this runs each page both before and after every other.
#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn the_task_pages_work_in_reverse_order() {
    run_tasks(task_pages().into_iter().rev().collect());
}

#[test]
#[cfg(feature = "search")]
fn the_http_examples_succeed() {
    let node = Node::started(&[]);
    let script =
        script("guide/http.md", |command, comment| match comment.split([' ', ':']).next() {
            Some(status) if status.len() == 3 && status.parse::<u16>().is_ok() => {
                format!("expected={status} {command}")
            }
            _ => command.to_owned(),
        });
    let all_jobs_succeeded =
        r#"curl $kvs/jobs | jq -e '.jobs | length > 1 and all(.state == "done")'"#;
    let script = script.replace("127.0.0.1:8343", &node.addresses().http.to_string());
    run(&(script + all_jobs_succeeded));
}

/// Returns the pages that the first task page lists, which must be all the others but [`GROWTH_PAGE`].
fn task_pages() -> Vec<String> {
    let directory = Path::new(DOCS).join("operating/tasks");
    let text = fs::read_to_string(directory.join("cluster.md")).unwrap();
    let links = text.lines().filter_map(|line| line.strip_prefix("- [")?.split_once("]("));
    let mut pages: Vec<_> = links.map(|(_, page)| page.trim_end_matches(')').to_owned()).collect();
    assert_eq!(pages.len() + 2, fs::read_dir(directory).unwrap().count(), "{pages:?}");
    if redis_directory().is_none() {
        skip(Need::Redis, "TEST_REDIS_SERVER is not set");
        pages.retain(|page| page != "move-from-redis.md");
    }
    pages
}

/// Returns the directory with `redis-server` and `redis-cli`.
fn redis_directory() -> Option<PathBuf> {
    Some(Path::new(&std::env::var_os("TEST_REDIS_SERVER")?).parent()?.to_owned())
}

/// Runs task pages in one shell, on a new practice cluster.
fn run_tasks(pages: Vec<String>) {
    run_pages(["cluster.md".to_owned()].into_iter().chain(pages));
}

fn run_pages(pages: impl IntoIterator<Item = String>) {
    let is_checked = |command: &str| command.starts_with("kvs ") || command.starts_with("curl ");
    let check = |command: &str, comment: &str| match is_checked(command) {
        true => format!("{command} | prints \"{comment}\""),
        false => command.to_owned(),
    };
    let script: String =
        pages.into_iter().map(|page| script(&format!("operating/tasks/{page}"), check)).collect();
    run(&script.replace("127.0.0.1", &own_address().ip().to_string()));
}

/// Returns the `sh` blocks of a page. `check` rewrites each command that has a comment.
fn script(page: &str, check: impl Fn(&str, &str) -> String) -> String {
    let text = fs::read_to_string(Path::new(DOCS).join(page)).unwrap();
    let blocks = text.split("```sh\n").skip(1).map(|rest| rest.split("```").next().unwrap());
    let lines = blocks.flat_map(str::lines).map(|line| match line.split_once("  # ") {
        Some((command, comment)) => check(command.trim_end(), comment),
        None => line.to_owned(),
    });
    let script: String = lines.map(|line| line + "\n").collect();
    assert!(!script.is_empty(), "{page} has no shell blocks");
    script
}

/// Runs `script` in an empty directory, with the `kvs` of this build.
fn run(script: &str) {
    let directory = TempDir::new().unwrap();
    let binaries = Path::new(env!("CARGO_BIN_EXE_kvs")).parent().unwrap();
    let mut bash = Command::new("bash");
    bash.args(["-c", &format!("{PRELUDE}{script}")]).current_dir(&directory).process_group(0);
    let redis = redis_directory().map(|it| format!(":{}", it.display())).unwrap_or_default();
    bash.env_clear()
        .env("PATH", format!("{}:{}{redis}", binaries.display(), std::env::var("PATH").unwrap()));
    let shell = Script::start(bash.stdin(Stdio::null()));
    let _nodes = ProcessGroup(shell.process.id());
    shell.finish();
}

/// The id of a process group, which is killed on drop.
struct ProcessGroup(u32);

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        // The processes may already have exited.
        let _ = Command::new("kill").args(["-KILL", "--", &format!("-{}", self.0)]).output();
    }
}
