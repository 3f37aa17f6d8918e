//! A real Redis server, and a `kvs import --follow` process.

use std::env;
use std::fs::{self, File};
use std::net::{SocketAddr, TcpListener};
use std::process::{Command, Stdio};

use kvs_testkit::{Need, Process, signal, skip};
use redis::{Connection, FromRedisValue, RedisResult, Value};
use tempfile::{NamedTempFile, TempDir};

use crate::node::own_address;
use crate::{retry, until, until_contains};

pub(super) struct Redis {
    pub(super) address: SocketAddr,
    command: Command,
    process: Process,
    _directory: TempDir,
}

impl Redis {
    pub(super) fn start(flags: &[&str]) -> Option<Self> {
        Self::start_version("TEST_REDIS_SERVER", flags)
    }

    /// Starts the binary that `variable` names, or skips the test.
    pub(super) fn start_version(variable: &str, flags: &[&str]) -> Option<Self> {
        let Some(binary) = env::var_os(variable) else {
            skip(Need::Redis, &format!("{variable} is not set"));
            return None;
        };
        let (address, directory) = (free_address(own_address()), TempDir::new().unwrap());
        let mut command = Command::new(binary);
        command.args(["--bind", &address.ip().to_string(), "--port", &address.port().to_string()]);
        command.args([
            "--save",
            "",
            "--repl-diskless-sync-delay",
            "0",
            "--repl-backlog-size",
            "64mb",
        ]);
        command.args(flags).current_dir(&directory).stdout(Stdio::null());
        let process = Process::spawn(&mut command);
        connect(address);
        Some(Self { address, command, process, _directory: directory })
    }

    /// Kills the server, and starts it with what it has saved.
    pub(super) fn restart(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
        self.process = Process::spawn(&mut self.command);
    }

    pub(super) fn url(&self) -> String {
        format!("redis://{}", self.address)
    }

    /// Runs commands that are separated by semicolons. All must succeed.
    #[track_caller]
    pub(super) fn run(&self, commands: &str) {
        query::<Value>(&mut connect(self.address), commands).unwrap();
    }

    pub(super) fn info(&self) -> String {
        query(&mut connect(self.address), "INFO").unwrap()
    }
}

/// Returns a free port on the IP address of `address`.
pub(super) fn free_address(address: SocketAddr) -> SocketAddr {
    TcpListener::bind((address.ip(), 0)).unwrap().local_addr().unwrap()
}

pub(super) fn connect(address: SocketAddr) -> Connection {
    let client = redis::Client::open(format!("redis://{address}")).unwrap();
    retry("the server doesn't start", || client.get_connection())
}

/// Runs commands that are separated by semicolons, and returns the last reply.
pub(super) fn query<T: FromRedisValue>(
    connection: &mut Connection,
    commands: &str,
) -> RedisResult<T> {
    let mut reply = Value::Nil;
    for command in commands.split(';') {
        reply =
            redis::Cmd::new().arg(Vec::from_iter(command.split_whitespace())).query(connection)?;
    }
    Ok(redis::from_redis_value_ref(&reply).unwrap())
}

/// Dropping it kills the process.
pub(super) struct Importer {
    process: Process,
    log: NamedTempFile,
}

impl Importer {
    pub(super) fn start(mut command: Command) -> Self {
        let log = NamedTempFile::new().unwrap();
        let open = || File::options().append(true).open(log.path()).unwrap();
        Self { process: Process::spawn(command.stdout(open()).stderr(open())), log }
    }

    fn log(&self) -> String {
        fs::read_to_string(self.log.path()).unwrap()
    }

    #[track_caller]
    pub(super) fn wait_for(&self, text: &str) {
        until_contains(text, || self.log());
    }

    pub(super) fn signal(&self, name: &str) {
        signal(&self.process, name);
    }

    /// Stops the import, which must succeed, and returns its output.
    #[track_caller]
    pub(super) fn finish(self) -> String {
        self.signal("-TERM");
        self.exit(true)
    }

    #[track_caller]
    pub(super) fn exit(mut self, succeeds: bool) -> String {
        let path = self.log.path().to_owned();
        let status =
            until(|| fs::read_to_string(&path).unwrap(), || self.process.try_wait().unwrap());
        assert_eq!(status.success(), succeeds, "{}", self.log());
        self.log()
    }
}
