//! A harness that runs the binary in a temporary directory.

use std::ffi::OsStr;
use std::io::Write;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;

use tempfile::TempDir;

/// A temporary directory that holds a store and input files.
pub(crate) struct Store {
    dir: Arc<TempDir>,
    /// The flags that are appended to every command.
    flags: Vec<String>,
}

/// The exit code and output of one run.
#[derive(Debug)]
pub(crate) struct Ended {
    pub(crate) code: i32,
    pub(crate) out: Vec<u8>,
    /// The error output, except for `types`.
    pub(crate) err: String,
    /// The note with the column types that an import inferred.
    pub(crate) types: String,
}

impl Ended {
    pub(crate) fn text(&self) -> &str {
        std::str::from_utf8(&self.out).unwrap()
    }

    /// Parses each line of the output as JSON.
    pub(crate) fn json(&self) -> Vec<serde_json::Value> {
        self.text().lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }

    /// Asserts that the run succeeded.
    pub(crate) fn done(self) -> Self {
        assert_eq!((self.code, self.err.as_str()), (0, ""));
        self
    }

    /// Asserts that the run succeeded with exactly this output.
    #[track_caller]
    pub(crate) fn prints(self, expected: &str) {
        assert_eq!(self.done().text(), expected);
    }

    /// Asserts that the run succeeded with a note that contains `note`.
    pub(crate) fn noted(self, note: &str) -> Self {
        assert!(self.code == 0 && self.err.contains(note), "{self:?} does not note {note:?}");
        self
    }

    /// Asserts that the run exited with `code` and a one-line error that contains `error`.
    pub(crate) fn failed(self, code: i32, error: &str) -> Self {
        assert_eq!(self.code, code, "{self:?}");
        assert!(self.err.contains(error), "{:?} does not say {error:?}", self.err);
        assert!(code == 2 || self.err.lines().count() == 1, "{:?}", self.err);
        self
    }
}

impl Store {
    pub(crate) fn new() -> Self {
        Self { dir: Arc::new(TempDir::new().unwrap()), flags: Vec::new() }
    }

    /// Returns a handle to the same directory that appends `flags` to every command.
    pub(crate) fn with(&self, flags: &[&str]) -> Self {
        Self { dir: self.dir.clone(), flags: flags.iter().map(ToString::to_string).collect() }
    }

    /// Returns a path next to the store.
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Returns the data directory.
    pub(crate) fn data(&self) -> PathBuf {
        self.path("data")
    }

    /// Writes a file next to the store and returns its path.
    pub(crate) fn write(&self, name: &str, bytes: impl AsRef<[u8]>) -> String {
        crate::support::write(self.dir.path(), name, bytes)
    }

    /// Returns a command for the binary that runs in the temporary directory.
    pub(crate) fn command<A: AsRef<OsStr>>(&self, args: impl IntoIterator<Item = A>) -> Command {
        self.prepared(Command::new(env!("CARGO_BIN_EXE_kvs")), args)
    }

    fn prepared<A: AsRef<OsStr>>(
        &self,
        mut command: Command,
        args: impl IntoIterator<Item = A>,
    ) -> Command {
        command
            .args(args)
            .args(&self.flags)
            .current_dir(self.dir.path())
            .env_remove("KVS_DATA_DIR")
            .env_remove("KVS_PASSWORD_FILE")
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        command
    }

    pub(crate) fn run<A: AsRef<OsStr>>(&self, args: impl IntoIterator<Item = A>) -> Ended {
        ended(self.command(args).spawn().unwrap())
    }

    /// Runs a command whose arguments are separated by spaces, except within single quotes.
    pub(crate) fn kvs(&self, command: &str) -> Ended {
        self.run(words(command))
    }

    /// Runs the binary with a file size limit of `kilobytes`, which simulates a full disk.
    pub(crate) fn run_within(&self, kilobytes: u32, args: &[&str]) -> Ended {
        // The shell counts in blocks of 512 bytes.
        let limited = format!("trap '' XFSZ; ulimit -f {}; exec \"$0\" \"$@\"", 2 * kilobytes);
        let mut shell = Command::new("sh");
        shell.args(["-c", &limited, env!("CARGO_BIN_EXE_kvs")]);
        ended(self.prepared(shell, args).spawn().unwrap())
    }

    /// Runs a command on a terminal that is `columns` wide, asserts success, and returns its output. The terminal is
    /// provided by `script`, which every Debian system has.
    pub(crate) fn run_on_terminal(&self, columns: u16, command: &str) -> String {
        let program = env!("CARGO_BIN_EXE_kvs");
        let command = format!("stty rows 24 cols {columns}; '{program}' {command}");
        let mut script = Command::new("script");
        script.args(["-qec", &command, "/dev/null"]).current_dir(self.dir.path());
        let output = script.env_remove("KVS_DATA_DIR").stdin(Stdio::null()).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    /// Runs the binary with `input` as stdin.
    pub(crate) fn run_with(&self, args: &[&str], input: &[u8]) -> Ended {
        let mut child = self.command(args).stdin(Stdio::piped()).spawn().unwrap();
        let mut stdin = child.stdin.take().unwrap();
        std::thread::scope(|scope| {
            // The binary may exit without reading all of it.
            scope.spawn(move || stdin.write_all(input));
            ended(child)
        })
    }

    /// Runs a script.
    ///
    /// A line that starts with `> ` is a command, written as for [`kvs`](Self::kvs).
    /// The following lines are its expected output. For a failure they end with `! `, the exit code and the error.
    /// `$DIR` stands for the temporary directory.
    pub(crate) fn play(&self, script: &str) {
        let script = script.trim_start_matches('\n');
        let dir = self.dir.path().to_str().unwrap();
        let mut played = String::new();
        for command in script.lines().filter_map(|line| line.strip_prefix("> ")) {
            let ended = self.kvs(&command.replace("$DIR", dir));
            played += &format!("> {command}\n{}", ended.text().replace(dir, "$DIR"));
            match ended.code {
                0 => assert_eq!(ended.err, "", "{command}"),
                code => played += &format!("! {code} {}", ended.err.replace(dir, "$DIR")),
            }
        }
        assert!(played == script, "played:\n{played}\nexpected:\n{script}");
    }
}

/// Waits for a run to exit.
pub(crate) fn ended(child: Child) -> Ended {
    let output = child.wait_with_output().unwrap();
    let err = String::from_utf8(output.stderr).unwrap();
    let (types, err) = err.split_inclusive('\n').partition(|line| line.contains("column types: "));
    let code = output.status.code().expect("the process was not killed by a signal");
    Ended { code, out: output.stdout, err, types }
}

/// Returns the backends that are compiled in.
pub(crate) fn backends() -> Vec<&'static str> {
    let store = Store::new();
    let is_built_in = |backend: &&str| {
        let put = store.run(["put", "k", "v", "--backend", backend, "--data-dir", backend]);
        put.code == 0 || !put.err.contains("built without")
    };
    ["rocksdb", "fjall", "leveldb", "fs"].into_iter().filter(is_built_in).collect()
}

fn words(command: &str) -> Vec<String> {
    let mut words = Vec::new();
    for (number, part) in command.split('\'').enumerate() {
        if number % 2 == 1 {
            words.push(part.to_owned());
        } else {
            words.extend(part.split_whitespace().map(str::to_owned));
        }
    }
    words
}
