//! The `kvs-demo` binary, as `cargo xtask demo` runs it.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::path::Path;
use std::process::{Command, Output};

fn demo(directory: &Path, args: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_kvs-demo"));
    command.current_dir(directory).env("KVS_DATA_DIR", "").args(["--backend", "fjall"]);
    command.args(args).output().unwrap()
}

#[test]
fn it_shows_the_league_table() {
    let directory = tempfile::tempdir().unwrap();
    let Output { status, stdout, stderr } = demo(directory.path(), &[]);
    assert!(status.success(), "{}", String::from_utf8_lossy(&stderr));
    let text = String::from_utf8(stdout).unwrap();
    assert!(text.starts_with("loaded 6,508 matches"), "{text}");
    let champion = "1 Leicester City 38 23 12 3 68:36 +32 81";
    assert!(text.lines().any(|line| line.split_whitespace().eq(champion.split(' '))), "{text}");
    assert!(directory.path().join("demo-data/fjall").is_dir());
}

#[test]
fn a_usage_error_is_json_on_request() {
    let directory = tempfile::tempdir().unwrap();
    let Output { status, stderr, .. } = demo(directory.path(), &["--json", "--season", "soon"]);
    let report: serde_json::Value = serde_json::from_slice(&stderr).unwrap();
    assert_eq!(status.code(), Some(2));
    assert!(report["error"].as_str().unwrap().contains("--season"), "{report}");
}
