//! One `kvs serve` process.

use std::fs::{self, File};
use std::io::{BufRead, BufReader, PipeWriter};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Output, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::mpsc::{Receiver, TryRecvError, channel};
use std::thread;

use kvs_testkit::blocking::{until, until_contains, until_true};
use kvs_testkit::{Process, signal};
use tempfile::TempDir;

use super::raw::Raw;
use super::{basic_auth, http, kvs_command, stdout_of, write};

/// The number of log lines that a failed test prints.
const LOG_LINES_SHOWN: usize = 40;

/// The listen addresses of a node.
#[derive(Clone, Debug, serde::Deserialize)]
pub(crate) struct Addresses {
    pub(crate) rpc: SocketAddr,
    pub(crate) resp: SocketAddr,
    pub(crate) http: SocketAddr,
}

/// A node, which may or may not be running. Its process is killed on drop.
pub(crate) struct Node {
    pub(crate) name: String,
    pub(crate) program: PathBuf,
    pub(crate) working_dir: PathBuf,
    /// The data directory.
    pub(crate) data: PathBuf,
    /// The command-line flags, apart from the addresses.
    pub(crate) flags: Vec<String>,
    /// Additional environment variables.
    pub(crate) variables: Vec<(&'static str, String)>,
    /// The `ulimit` arguments that limit its open files.
    pub(crate) open_files: Option<&'static str>,
    /// The number of buckets of a cluster that its first start bootstraps, unless a flag sets it. `None` is the server's
    /// default, which makes rebalances, scans and backups much slower.
    pub(crate) buckets: Option<u32>,
    /// Whether its next start gets `--bootstrap` if it needs that to start a cluster. Only the first one does.
    pub(crate) may_bootstrap: bool,
    /// Whether it keeps the server's default instead of getting `--durability=interval`.
    pub(crate) has_default_durability: bool,
    /// Takes the place of the log file and of stdout in the next run.
    pub(crate) output: Option<PipeWriter>,
    /// The user and the password with which the test's clients log in.
    pub(crate) login: Option<(&'static str, &'static str)>,
    log: PathBuf,
    addresses: Addresses,
    child: Option<Process>,
    first_line: Option<Receiver<String>>,
    /// The parent of its data directory, unless the test owns that.
    temporary: Option<TempDir>,
}

impl Node {
    /// Creates a stopped node with its data and log in `directory`.
    ///
    /// Each node has its own IP address, so that no other process takes its ports while it is down.
    pub(crate) fn new(directory: &Path, name: &str, flags: &[&str]) -> Self {
        let own = own_address();
        let addresses = Addresses { rpc: own, resp: own, http: own };
        Self {
            name: name.to_owned(),
            program: env!("CARGO_BIN_EXE_kvs").into(),
            working_dir: ".".into(),
            data: directory.join(name),
            flags: flags.iter().map(|&flag| flag.to_owned()).collect(),
            variables: Vec::new(),
            open_files: None,
            buckets: Some(64),
            may_bootstrap: true,
            has_default_durability: false,
            output: None,
            login: None,
            log: directory.join(format!("{name}.log")),
            addresses,
            child: None,
            first_line: None,
            temporary: None,
        }
    }

    /// Starts a node with its data and log in `directory`.
    #[track_caller]
    pub(crate) fn started_in(directory: &Path, name: &str, flags: &[&str]) -> Self {
        let mut node = Self::new(directory, name, flags);
        node.start();
        node
    }

    /// Creates a stopped node in its own temporary directory.
    pub(crate) fn temporary(flags: &[&str]) -> Self {
        let directory = TempDir::new().unwrap();
        let mut node = Self::new(directory.path(), "n", flags);
        node.temporary = Some(directory);
        node
    }

    /// Starts a node in its own temporary directory.
    #[track_caller]
    pub(crate) fn started(flags: &[&str]) -> Self {
        let mut node = Self::temporary(flags);
        node.start();
        node
    }

    /// Starts a node with the password `secret`.
    #[track_caller]
    pub(crate) fn with_password() -> Self {
        let mut node = Self::temporary(&[]);
        node.add_file("--password-file", "password", "secret");
        node.start();
        node
    }

    /// Returns the directory of the node's log.
    pub(crate) fn directory(&self) -> &Path {
        self.log.parent().unwrap()
    }

    /// Writes a file next to the node's log, passes it as `flag`, and returns its path.
    pub(crate) fn add_file(&mut self, flag: &str, name: &str, content: &str) -> String {
        let path = write(self.directory(), name, content);
        self.flags.extend([flag.to_owned(), path.clone()]);
        path
    }

    /// Compiles the C `source` of a library once per directory, and preloads that into the node's next runs.
    pub(crate) fn preload(&mut self, name: &str, source: &str) {
        let library = self.directory().canonicalize().unwrap().join(format!("{name}.so"));
        if !library.exists() {
            let source = write(self.directory(), &format!("{name}.c"), source);
            let flags = ["-shared", "-fPIC", &source, "-ldl", "-o"];
            stdout_of(Command::new("cc").args(flags).arg(&library).output().unwrap());
        }
        self.variables.push(("LD_PRELOAD", library.display().to_string()));
    }

    /// Starts the process without waiting for it. A restarted node reuses its addresses.
    pub(crate) fn spawn(&mut self) {
        assert!(self.child.is_none(), "{} is running", self.name);
        let log = File::options().create(true).append(true).open(&self.log).unwrap();
        let Addresses { rpc, resp, http } = &self.addresses;
        let limit = self.open_files.map_or(String::new(), |limit| format!("ulimit {limit} && "));
        let has = |name: &str| self.flags.iter().any(|flag| flag == name);
        let (joins, is_protected) = (has("--join"), has("--cluster-key-file") || has("--tls-cert"));
        let bootstraps = std::mem::take(&mut self.may_bootstrap) && is_protected && !joins;
        // Many nodes run at once, and their syncs would wait for each other.
        let has_durability = self.has_default_durability || has("--durability") || has("--config");
        let buckets = self.buckets.take().filter(|_| !joins);
        let (stdout, stderr) = match self.output.take() {
            Some(pipe) => (pipe.try_clone().unwrap().into(), pipe.into()),
            None => (Stdio::piped(), Stdio::from(log)),
        };
        let mut child = Command::new("sh")
            .args(["-c", &format!("{limit}exec \"$0\" \"$@\"")])
            .arg(&self.program)
            .args(["serve", "--json", "--node-name", &self.name])
            .arg("--data-dir")
            .arg(&self.data)
            .args(["--rpc-addr", &rpc.to_string()])
            .args(["--resp-addr", &resp.to_string()])
            .args(["--http-addr", &http.to_string()])
            // These can't override the flags above, because each flag is accepted only once.
            .args(&self.flags)
            .args((!has_durability).then_some("--durability=interval"))
            .env_remove("KVS_LOG")
            .env_remove("KVS_PASSWORD_FILE")
            .envs(buckets.map(|buckets| ("KVS_BUCKETS", buckets.to_string())))
            .envs(bootstraps.then_some(("KVS_BOOTSTRAP", "true")))
            .envs(self.variables.clone())
            .current_dir(&self.working_dir)
            .stdin(Stdio::null())
            .stdout(stdout)
            .stderr(stderr)
            .spawn()
            .unwrap();
        let out = child.stdout.take().map(BufReader::new);
        let (sender, receiver) = channel();
        thread::spawn(move || {
            let Some(mut out) = out else { return };
            let mut line = String::new();
            while out.read_line(&mut line).is_ok_and(|length| length > 0) {
                // The receiver may have been dropped.
                let _ = sender.send(std::mem::take(&mut line));
            }
        });
        self.child = Some(Process(child));
        self.first_line = Some(receiver);
    }

    /// Waits until the node prints its addresses, which it does once it serves.
    #[track_caller]
    pub(crate) fn wait_until_serving(&mut self) -> &Addresses {
        let line = self.first_line.take().expect("the node was just spawned");
        let name = self.name.clone();
        let line = until(
            || format!("{name} does not serve"),
            || match line.try_recv() {
                Ok(line) => Some(line),
                Err(TryRecvError::Empty) => None,
                Err(TryRecvError::Disconnected) => panic!("{name} exited:\n{}", self.log()),
            },
        );
        self.addresses = serde_json::from_str(&line).unwrap();
        &self.addresses
    }

    #[track_caller]
    pub(crate) fn start(&mut self) {
        self.spawn();
        self.wait_until_serving();
    }

    pub(crate) fn addresses(&self) -> &Addresses {
        &self.addresses
    }

    /// Runs the CLI against this node.
    pub(crate) fn output(&self, words: &[&str]) -> Output {
        let mut command = self.command(words);
        command.args(["--connect", &self.addresses.resp.to_string()]).output().unwrap()
    }

    /// Builds a CLI command with the node's login.
    pub(crate) fn command(&self, words: &[&str]) -> Command {
        let mut command = kvs_command(words);
        if let Some((user, password)) = self.login {
            let file = write(self.directory(), "login", password);
            command.args(["--user", user, "--password-file", &file]);
        }
        command
    }

    /// Runs the CLI against this node, asserts success, and returns its standard output.
    #[track_caller]
    pub(crate) fn run(&self, words: &[&str]) -> String {
        stdout_of(self.output(words))
    }

    /// Sends inline `requests` and `QUIT` to the Redis port, and returns all replies.
    pub(crate) fn redis(&self, requests: &str) -> String {
        let send =
            |requests: &str| Raw::send(self.addresses.resp, &format!("{requests}\r\nQUIT")).rest();
        let Some((user, password)) = self.login else { return send(requests) };
        let replies = send(&format!("AUTH {user} {password}\r\n{requests}"));
        replies.strip_prefix("+OK\r\n").unwrap_or(&replies).to_owned()
    }

    /// Sends an HTTP request, as [`http`] does.
    pub(crate) fn request(&self, request: &str, headers: &str, body: &str) -> String {
        http(self.addresses.http, request, headers, body)
    }

    /// Sends an HTTP `GET` and returns the whole response.
    pub(crate) fn get(&self, path: &str) -> String {
        let login = self.login.map(|(user, password)| basic_auth(&format!("{user}:{password}")));
        self.request(&format!("GET {path}"), &login.unwrap_or_default(), "")
    }

    /// Waits until the response to an HTTP `GET` contains `part`, and returns it.
    #[track_caller]
    pub(crate) fn wait_for_http(&self, path: &str, part: &str) -> String {
        until_contains(part, || self.get(path))
    }

    /// Sets the listen address for other nodes.
    pub(crate) fn rpc_addr(&mut self, rpc: SocketAddr) {
        self.addresses.rpc = rpc;
    }

    /// Sets the listen address for HTTP clients.
    pub(crate) fn http_addr(&mut self, http: SocketAddr) {
        self.addresses.http = http;
    }

    /// Sets the listen address for Redis clients.
    pub(crate) fn resp_addr(&mut self, resp: SocketAddr) {
        self.addresses.resp = resp;
    }

    /// Kills the process with SIGKILL.
    pub(crate) fn kill(&mut self) {
        drop(self.child.take().expect("the node is running"));
    }

    /// Pauses the process with SIGSTOP. On Linux it waits for that, because the threads continue until one has taken the signal.
    pub(crate) fn freeze(&self) {
        self.signal("-STOP");
        let stat = format!("/proc/{}/stat", self.pid());
        let is_stopped = || fs::read_to_string(&stat).ok().is_none_or(|it| it.contains(") T "));
        until_true("the node doesn't stop", is_stopped);
    }

    /// Resumes the process with SIGCONT.
    pub(crate) fn thaw(&self) {
        self.signal("-CONT");
    }

    /// Sends SIGTERM, and returns the exit code.
    pub(crate) fn terminate(&mut self) -> Option<i32> {
        self.signal("-TERM");
        self.wait_for_exit().code()
    }

    /// Waits for the process to exit.
    #[track_caller]
    pub(crate) fn wait_for_exit(&mut self) -> ExitStatus {
        let name = self.name.clone();
        until(|| format!("{name} does not exit"), || self.exit_status())
    }

    /// Returns the exit status if the process has exited.
    pub(crate) fn exit_status(&mut self) -> Option<ExitStatus> {
        let status = self.child.as_mut().expect("the node was started").try_wait().unwrap();
        if status.is_some() {
            self.child = None;
        }
        status
    }

    pub(crate) fn is_running(&mut self) -> bool {
        self.child.as_mut().is_some_and(|child| child.try_wait().unwrap().is_none())
    }

    /// Deletes the data directory.
    pub(crate) fn wipe(&self) {
        fs::remove_dir_all(&self.data).unwrap();
    }

    /// Returns the log of all its runs. The lines of a running node may arrive after its replies.
    pub(crate) fn log(&self) -> String {
        String::from_utf8_lossy(&fs::read(&self.log).unwrap_or_default()).into_owned()
    }

    /// Waits until its log contains `text`.
    #[track_caller]
    pub(crate) fn wait_for_log(&self, text: &str) {
        until_true(&format!("{} does not log {text}", self.name), || self.log().contains(text));
    }

    /// Sends SIGHUP.
    pub(crate) fn hang_up(&self) {
        self.signal("-HUP");
    }

    /// Returns the resident set size in MiB.
    #[cfg(target_os = "linux")]
    pub(crate) fn memory_mib(&self) -> u64 {
        self.status_mib("VmRSS:")
    }

    /// Returns a size from `/proc/PID/status` in MiB.
    #[cfg(target_os = "linux")]
    pub(crate) fn status_mib(&self, field: &str) -> u64 {
        let id = self.pid();
        let status = fs::read_to_string(format!("/proc/{id}/status")).unwrap();
        let line = status.lines().find_map(|line| line.strip_prefix(field)).unwrap();
        line.trim().trim_end_matches(" kB").parse::<u64>().unwrap() / 1024
    }

    pub(crate) fn pid(&self) -> u32 {
        self.child.as_ref().expect("the node is running").id()
    }

    /// Sends a signal, written as for `kill`.
    pub(crate) fn signal(&self, name: &str) {
        signal(self.child.as_ref().expect("the node is running"), name);
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.child = None;
        if thread::panicking() {
            let log = self.log();
            let lines: Vec<_> = log.lines().collect();
            let shown = &lines[lines.len().saturating_sub(LOG_LINES_SHOWN)..];
            eprintln!("--- {} ({} lines of log)\n{}", self.name, lines.len(), shown.join("\n"));
        }
    }
}

/// Returns port 0 of a loopback address that no other node in this test run uses.
pub(crate) fn own_address() -> SocketAddr {
    static NODES: AtomicU32 = AtomicU32::new(0);
    let node = NODES.fetch_add(1, Ordering::Relaxed);
    if cfg!(target_os = "linux") {
        // Linux routes all of 127.0.0.0/8. The second and third octets separate concurrent test processes.
        let [_, _, high, low] = (std::process::id() % 0xFF00 + 0x100).to_be_bytes();
        let last = u8::try_from(node % 254 + 1).unwrap();
        SocketAddr::from(([127, high, low, last], 0))
    } else {
        SocketAddr::from(([127, 0, 0, 1], 0))
    }
}
