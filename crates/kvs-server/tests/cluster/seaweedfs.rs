//! A real S3-compatible server: SeaweedFS, with all its ports on loopback and its telemetry off.

use std::ffi::OsStr;
use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Command, Stdio};
use std::{env, fs};

use kvs_testkit::{Need, Process, skip};
use tempfile::TempDir;

use crate::until_some;

const SERVICES: [&str; 4] = ["master", "volume", "filer", "s3"];
const IDENTITIES: &str = r#"{"identities": [{
    "name": "test",
    "credentials": [{"accessKey": "test-id", "secretKey": "test-secret"}],
    "actions": ["Admin", "Read", "Write", "List"]
}]}"#;

/// A running server with the bucket `backups`. It is killed on drop.
pub(crate) struct SeaweedFs {
    process: Process,
    /// The HTTP and gRPC ports of each service.
    ports: [[u16; 2]; 4],
    _directory: TempDir,
}

impl SeaweedFs {
    /// Starts the server, or reports that the test is skipped.
    pub(crate) fn start() -> Option<Self> {
        // `cargo xtask test` sets the variable.
        let Some(binary) = env::var_os("TEST_SEAWEEDFS") else {
            skip(Need::SeaweedFs, "TEST_SEAWEEDFS is not set");
            return None;
        };
        let server = (0..3).find_map(|_| Self::try_start(&binary));
        assert!(server.is_some(), "SeaweedFS keeps exiting");
        server
    }

    /// Returns `None` if the server exits, as it does if another test has taken one of its ports.
    fn try_start(binary: &OsStr) -> Option<Self> {
        let directory = TempDir::new().unwrap();
        fs::write(directory.path().join("s3.json"), IDENTITIES).unwrap();
        let free = SERVICES.map(|_| [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap()));
        let ports = free.map(|pair| pair.map(|free| free.local_addr().unwrap().port()));
        let mut command = Command::new(binary);
        command
            .args(["-logtostderr", "server", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1"])
            .args(["-master.telemetry=false", "-master.peers=none", "-master.volumeSizeLimitMB=64"])
            .args(["-volume.max=20", "-volume.minFreeSpace=0", "-filer.localSocket=filer.sock"])
            .args(["-s3", "-s3.config=s3.json", "-s3.port.iceberg=0", "-s3.localSocket=s3.sock"]);
        for (service, [http, grpc]) in SERVICES.iter().zip(ports) {
            command
                .args([format!("-{service}.port={http}"), format!("-{service}.port.grpc={grpc}")]);
        }
        command
            .current_dir(directory.path())
            .env_clear()
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        let mut server =
            Self { process: Process::spawn(&mut command), ports, _directory: directory };
        let is_running = until_some("SeaweedFS does not accept writes", || {
            if server.process.try_wait().unwrap().is_some() {
                return Some(false);
            }
            server.create_bucket().ok()?.starts_with("HTTP/1.1 201").then_some(true)
        });
        is_running.then_some(server)
    }

    /// Creates the bucket by writing a file through the filer, which needs no signature.
    fn create_bucket(&self) -> io::Result<String> {
        let [_, _, [filer, _], [s3, _]] = self.ports;
        TcpStream::connect(("127.0.0.1", s3))?;
        let mut stream = TcpStream::connect(("127.0.0.1", filer))?;
        stream.write_all(
            b"PUT /buckets/backups/ready HTTP/1.1\r\nHost: localhost\r\nContent-Length: 2\r\nConnection: close\r\n\r\nok",
        )?;
        let mut reply = String::new();
        stream.read_to_string(&mut reply)?;
        Ok(reply)
    }

    /// Returns the environment of a client.
    pub(crate) fn variables(&self) -> Vec<(&'static str, String)> {
        variables(&format!("http://127.0.0.1:{}", self.ports[3][0]))
    }
}

impl Drop for SeaweedFs {
    fn drop(&mut self) {
        // The process may already have exited.
        let _ = self.process.kill();
        let _ = self.process.wait();
        // No flag moves these sockets.
        for (service, [_, grpc]) in SERVICES.iter().zip(self.ports) {
            let _ = fs::remove_file(format!("/tmp/seaweedfs-{service}-grpc-{grpc}.sock"));
        }
    }
}

/// Returns the environment of a client of the S3 server at `endpoint`. It overrides the developer's own settings.
pub(crate) fn variables(endpoint: &str) -> Vec<(&'static str, String)> {
    let variables = [
        ("KVS_S3_ENDPOINT", endpoint),
        ("AWS_ACCESS_KEY_ID", "test-id"),
        ("AWS_SECRET_ACCESS_KEY", "test-secret"),
        ("AWS_SESSION_TOKEN", ""),
        ("NO_PROXY", "127.0.0.1"),
    ];
    variables.map(|(name, value)| (name, value.to_owned())).into()
}
