//! What the `cli` and `cluster` tests share: the binary, its nodes, and their ports.

#![allow(dead_code, reason = "each test binary uses a part")]
#![allow(clippy::disallowed_methods, reason = "real processes live in real time")]

pub(crate) mod football;
pub(crate) mod node;
pub(crate) mod raw;

use std::fs;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::path::Path;
use std::process::{Command, Output};

/// Builds a command for the binary that ignores the developer's own store and password.
pub(crate) fn kvs_command(words: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_kvs"));
    command.args(words).env_remove("KVS_DATA_DIR").env_remove("KVS_PASSWORD_FILE");
    command
}

/// Asserts that a command succeeded, and returns its standard output.
#[track_caller]
pub(crate) fn stdout_of(output: Output) -> String {
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{error}");
    String::from_utf8(output.stdout).unwrap()
}

/// Asserts that a command failed with an error that contains `reason`.
#[track_caller]
pub(crate) fn assert_fails(output: &Output, reason: &str) {
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && error.contains(reason), "not {reason:?}: {output:?}");
}

/// Writes a file and returns its path.
pub(crate) fn write(directory: &Path, name: &str, content: impl AsRef<[u8]>) -> String {
    let path = directory.join(name);
    fs::write(&path, content).unwrap();
    path.to_str().unwrap().to_owned()
}

/// Sends a request that makes the server close the connection, and returns the response.
pub(crate) fn exchange(port: impl ToSocketAddrs, request: &str) -> String {
    let mut stream = TcpStream::connect(port).unwrap();
    stream.write_all(request.as_bytes()).unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    response
}

/// Sends an HTTP `GET` and returns the whole response.
pub(crate) fn get(port: SocketAddr, path: &str) -> String {
    exchange(port, &format!("GET {path} HTTP/1.1\r\nHost: kvs\r\nConnection: close\r\n\r\n"))
}
