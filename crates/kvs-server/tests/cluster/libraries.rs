//! Runs the programs in `tests/libraries`, which use Redis and HTTP client libraries of other languages.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

use kvs_testkit::{Need, skip};

use crate::cluster::Cluster;
use crate::node::Node;
use crate::script::Script;
use crate::support::stdout_of;

pub(crate) const PROGRAMS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/libraries");

/// Returns the directory of the installed libraries, or reports that the test is skipped.
pub(crate) fn libraries() -> Option<PathBuf> {
    let libraries = std::env::var_os("TEST_LIBRARIES");
    if libraries.is_none() {
        skip(Need::Libraries, "`cargo xtask test` installs the client libraries");
    }
    libraries.map(PathBuf::from)
}

#[test]
fn programs_of_other_languages_run_unchanged() {
    let Some(libraries) = libraries() else { return };
    let node = Node::with_password();
    let url = format!("redis://:secret@{}", node.addresses().resp);
    assert_eq!(run_all(Path::new(PROGRAMS), &libraries, &[url]), 9);
}

#[test]
fn job_queues_and_locks_run_unchanged_in_a_database_of_three_nodes() {
    let Some(libraries) = libraries() else { return };
    let cluster = Cluster::start(3, &["--buckets", "64"]);
    let urls: Vec<_> =
        cluster.resp_addrs().iter().map(|node| format!("redis://{node}/1")).collect();
    assert_eq!(run_all(&Path::new(PROGRAMS).join("databases"), &libraries, &urls), 4);
}

#[test]
fn caches_and_job_queues_run_unchanged_in_database_0_of_three_nodes() {
    run_in_database_0(&[
        "aiocache.py",
        "cache-manager.mjs",
        "django.py",
        "keyv.mjs",
        "databases/bullmq.mjs",
        "databases/celery.py",
        "databases/rq.py",
    ]);
}

#[test]
#[ignore = "`cargo xtask test --thorough` installs Sidekiq for it"]
fn sidekiq_runs_unchanged_in_database_0_of_three_nodes() {
    run_in_database_0(&["ruby/sidekiq.rb"]);
}

/// Runs each of `programs` against one node of a ring with the default number of buckets.
fn run_in_database_0(programs: &[&str]) {
    let Some(libraries) = libraries() else { return };
    let cluster = Cluster::start(3, &["--buckets", "1024"]);
    for (program, node) in programs.iter().zip(cluster.resp_addrs().iter().cycle()) {
        eprintln!("running {program}");
        let mut command = command(&Path::new(PROGRAMS).join(program), &libraries).unwrap();
        Script::start(command.env("REDIS_URL", format!("redis://{node}"))).finish();
    }
}

#[test]
fn a_client_generated_from_the_openapi_document_works() {
    let Some(libraries) = libraries() else { return };
    let node = Node::with_password();
    let url = format!("http://{}", node.addresses().http);
    let program = Path::new(PROGRAMS).join("http/generated-client.py");
    let mut command = command(&program, &libraries).unwrap();
    Script::start(command.env("KVS_URL", url).env("KVS_PASSWORD", "secret")).finish();
}

#[test]
#[ignore = "`cargo xtask test --thorough` installs OpenAPI Generator, Go, Java and .NET for it"]
fn openapi_generator_clients_compile_and_fail_over() {
    let path = std::env::var_os("TEST_GENERATOR_PATH").expect("run `cargo xtask test --thorough`");
    let mut cluster = Cluster::start(3, &[]);
    let mut command = Command::new("python3");
    command.arg(Path::new(PROGRAMS).join("http/openapi-generator/run.py")).env("PATH", path);
    command.args(cluster.nodes().iter().map(|node| node.addresses().http.to_string()));
    let directory = tempfile::tempdir().unwrap();
    let mut script = Script::start(command.current_dir(&directory));
    for stage in ["the page's clients", "default Go", "default C#", "Go", "Java"] {
        script.wait_for(&format!("built {stage}"));
    }
    cluster.nodes_mut()[0].kill();
    script.finish();
}

#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn schemathesis_finds_no_mismatch_with_the_openapi_document() {
    let Some(libraries) = libraries() else { return };
    let node = Node::with_password();
    let document = format!("http://{}/v1/openapi.json", node.addresses().http);
    let output = Command::new(libraries.join("bin/schemathesis"))
        .args(["--config-file", &format!("{PROGRAMS}/http/schemathesis.toml")])
        .args(["run", &document, "--header", "Authorization: Bearer secret"])
        .current_dir(node.directory())
        .output();
    stdout_of(output.unwrap());
}

/// Runs each program in `directory` against one of `urls`, and returns how many there are.
fn run_all(directory: &Path, libraries: &Path, urls: &[String]) -> usize {
    let files = fs::read_dir(directory).unwrap().map(|file| file.unwrap().path());
    let commands = files.filter_map(|program| Some((command(&program, libraries)?, program)));
    let mut count = 0;
    for ((mut command, program), url) in commands.zip(urls.iter().cycle()) {
        eprintln!("running {}", program.display());
        Script::start(command.env("REDIS_URL", url)).finish();
        count += 1;
    }
    count
}

/// Returns the command that runs a Python, JavaScript or Ruby program with the installed libraries, or `None` for other
/// files.
pub(crate) fn command(program: &Path, libraries: &Path) -> Option<Command> {
    let extension = program.extension().and_then(OsStr::to_str)?;
    let mut command;
    match extension {
        "py" => {
            command = Command::new(libraries.join("bin/python"));
            // `-I` keeps the program's directory off the import path, because each program is named after the library
            // that it imports.
            command.arg("-I").arg(program);
        }
        "mjs" => {
            command = Command::new("node");
            // Read the program from stdin, so that its imports resolve from the library directory.
            command.arg("--input-type=module").current_dir(libraries);
            command.stdin(File::open(program).unwrap());
        }
        "rb" => {
            command = Command::new("ruby");
            command.arg(program);
        }
        _ => return None,
    }
    Some(command)
}
