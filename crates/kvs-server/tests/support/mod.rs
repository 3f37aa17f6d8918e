//! What the `cli` and `cluster` tests share: the binary, its nodes, and their ports.

#![allow(dead_code, reason = "each test binary uses a part")]
#![allow(clippy::disallowed_methods, reason = "real processes live in real time")]

pub(crate) mod football;
pub(crate) mod node;
pub(crate) mod raw;

use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, Output};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

/// Builds a command for the binary that ignores the developer's own store and password.
pub(crate) fn kvs_command(words: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_kvs"));
    command.args(words).env_remove("KVS_DATA_DIR").env_remove("KVS_PASSWORD_FILE");
    command
}

/// Asserts that a command succeeded, and returns its standard output.
#[track_caller]
pub(crate) fn stdout_of(output: Output) -> String {
    let shown = [&output.stdout[..], &output.stderr[..]].concat();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&shown));
    String::from_utf8(output.stdout).unwrap()
}

/// Asserts that a command failed with an error that contains `reason`.
#[track_caller]
pub(crate) fn assert_fails(output: &Output, reason: &str) {
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && error.contains(reason), "not {reason:?}: {output:?}");
}

/// Asserts that `text` contains each of `parts`.
#[track_caller]
pub(crate) fn assert_contains(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is missing:\n{text}");
    }
}

/// Writes a file and returns its path.
pub(crate) fn write(directory: &Path, name: &str, content: impl AsRef<[u8]>) -> String {
    let path = directory.join(name);
    fs::write(&path, content).unwrap();
    path.to_str().unwrap().to_owned()
}

/// Sends `request`, a method and a URL, and returns the whole response. Each of `headers` ends with a line break.
pub(crate) fn http(port: SocketAddr, request: &str, headers: &str, body: &str) -> String {
    let fixed = format!("Host: kvs\r\nConnection: close\r\nContent-Length: {}", body.len());
    raw::Raw::open(port, &format!("{request} HTTP/1.1\r\n{headers}{fixed}\r\n\r\n{body}")).rest()
}

/// Sends an HTTP `GET` and returns the whole response.
pub(crate) fn get(port: SocketAddr, path: &str) -> String {
    http(port, &format!("GET {path}"), "", "")
}

/// Returns the HTTP header that logs in as `user:password`.
pub(crate) fn basic_auth(login: &str) -> String {
    format!("Authorization: Basic {}\r\n", STANDARD.encode(login))
}
