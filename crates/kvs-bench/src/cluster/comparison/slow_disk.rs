//! A simulated cloud disk for servers that use RocksDB. `slow_disk.c` implements it.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use tempfile::TempDir;

use crate::Result;

/// The offsets in the file that the servers share with the benchmark.
const READ_TIME_AT: u64 = 0;
const READS_AT: u64 = 8;

/// A disk that is fast until it is [slowed](Self::set_read_time).
pub(super) struct SlowDisk {
    /// The environment variables that give a server this disk.
    pub(super) variables: Vec<(&'static str, PathBuf)>,
    state: File,
    _directory: TempDir,
}

impl SlowDisk {
    /// Compiles the library with `cc`.
    pub(super) fn build() -> Result<Self> {
        let directory = tempfile::tempdir()?;
        let [source, library, path] =
            ["disk.c", "disk.so", "state"].map(|it| directory.path().join(it));
        fs::write(&source, include_str!("slow_disk.c"))?;
        let mut cc = Command::new("cc");
        cc.args(["-O1", "-U_FORTIFY_SOURCE", "-shared", "-fPIC"]).arg(source).args(["-ldl", "-o"]);
        let status = cc.arg(&library).status().map_err(|error| format!("cc: {error}"))?;
        if !status.success() {
            return Err(format!("cc exited with {status}").into());
        }
        let state = File::create_new(&path)?;
        state.set_len(READS_AT + 8)?;
        let variables = vec![("LD_PRELOAD", library), ("SLOW_DISK", path)];
        Ok(Self { variables, state, _directory: directory })
    }

    pub(super) fn set_read_time(&self, time: Duration) -> Result {
        Ok(self.state.write_all_at(&(time.as_micros() as u64).to_ne_bytes(), READ_TIME_AT)?)
    }

    /// Returns the number of reads from tables and blob files, over all servers.
    pub(super) fn reads(&self) -> Result<u64> {
        let mut bytes = [0; 8];
        self.state.read_exact_at(&mut bytes, READS_AT)?;
        Ok(u64::from_ne_bytes(bytes))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_reads_of_tables_are_counted() {
        let (disk, directory) = (SlowDisk::build().unwrap(), tempfile::tempdir().unwrap());
        let source = directory.path().join("read.c");
        let program = "#include <fcntl.h>\n#include <unistd.h>\n\
            int main(int n, char **v) { char byte; return pread(open(v[1], 0), &byte, 1, 0) != 1; }";
        fs::write(&source, program).unwrap();
        let read = directory.path().join("read");
        assert!(Command::new("cc").arg(source).arg("-o").arg(&read).status().unwrap().success());
        for (name, reads) in [("1.log", 0), ("2.sst", 1), ("3.blob", 2)] {
            let file = directory.path().join(name);
            fs::write(&file, "x").unwrap();
            let status = Command::new(&read).arg(file).envs(disk.variables.clone()).status();
            assert!(status.unwrap().success());
            assert_eq!(disk.reads().unwrap(), reads, "{name}");
        }
    }
}
