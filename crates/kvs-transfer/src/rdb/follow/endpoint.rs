//! Connects and logs in to the source.

use std::io;
use std::time::Duration;

use kvs::client::{Address, Authority};
use kvs_frontend::error::{Failure, Result};
use redis::{ConnectionAddr, IntoConnectionInfo};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::time::timeout;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the source may be silent. By default it pings its replicas every 10 seconds.
pub(super) const SILENCE_MAX: Duration = Duration::from_secs(60);
const LINE_BYTES_MAX: u64 = 4 << 10;
const INFO_BYTES_MAX: usize = 1 << 20;
const BUFFER_BYTES: usize = 256 << 10;
/// The errors of a source that will serve again.
const TEMPORARY: [&str; 6] =
    ["LOADING", "BUSY", "NOMASTERLINK", "MASTERDOWN", "ERR max number", "ERR Can't SYNC while"];

/// A Redis server, and how to log in to it.
#[derive(Clone)]
pub struct Endpoint {
    pub address: Address,
    pub password: Option<String>,
    /// The database that the URL names.
    pub database: Option<u64>,
    /// The client's certificate and private key, as PEM.
    pub identity: Option<Vec<u8>>,
}

/// Why a connection was closed.
pub(super) enum LinkError {
    /// Another attempt may succeed.
    Broken(io::Error),
    Fatal(Failure),
}

impl From<io::Error> for LinkError {
    fn from(error: io::Error) -> Self {
        Self::Broken(error)
    }
}

impl Endpoint {
    /// Parses a `redis://` URL, or with an `authority` a `rediss://` URL. Errors don't quote it, as it may hold a password.
    pub fn parse(url: &str, authority: Option<Authority>) -> Result<Self> {
        let usage = |text: &str| Failure::Usage(text.to_owned());
        let invalid =
            || usage("the source must be a URL: redis://[[USER]:PASSWORD@]HOST[:PORT][/DATABASE]");
        let parsed = redis::parse_redis_url(url).ok_or_else(invalid)?;
        let info = url.into_connection_info().ok().ok_or_else(invalid)?;
        let port = match (info.addr(), &authority) {
            (ConnectionAddr::Tcp(_, port), None)
            | (ConnectionAddr::TcpTls { port, .. }, Some(_)) => port,
            (ConnectionAddr::Tcp(..), _) => return Err(usage("--source-ca needs a rediss:// URL")),
            (ConnectionAddr::TcpTls { .. }, _) => {
                return Err(usage(
                    "a rediss:// URL needs --source-ca with the CA certificate to trust",
                ));
            }
            _ => return Err(invalid()),
        };
        let mut address: Address =
            format!("{}:{port}", parsed.host_str().ok_or_else(invalid)?).parse()?;
        address.authority = authority;
        let login = info.redis_settings();
        if let Some(user) = login.username() {
            address = address.with_user(user);
        }
        let database = match parsed.path().trim_matches('/') {
            "" => None,
            number => Some(number.parse().ok().ok_or_else(invalid)?),
        };
        Ok(Self {
            address,
            password: login.password().map(str::to_owned),
            database,
            identity: None,
        })
    }

    /// Logs in, and checks that the server can be followed.
    pub(super) async fn open(&self) -> Result<(Link, Info), LinkError> {
        timeout(CONNECT_TIMEOUT, self.log_in()).await.map_err(io::Error::from)?
    }

    async fn log_in(&self) -> Result<(Link, Info), LinkError> {
        let address = &self.address;
        let socket: Box<dyn Socket> = match &address.authority {
            Some(authority) => {
                Box::new(authority.connect(address, self.identity.as_deref()).await?)
            }
            None => Box::new(TcpStream::connect((address.host.as_str(), address.port)).await?),
        };
        let mut link = Link(BufReader::with_capacity(BUFFER_BYTES, socket));
        let password = self.password.as_deref();
        if let Some(user) = address.user() {
            link.ask("AUTH", &[user, password.unwrap_or_default()]).await?;
        } else if let Some(password) = password {
            link.ask("AUTH", &[password]).await?;
        }
        let header = link.ask("INFO", &[]).await?;
        let length = header.strip_prefix('$').and_then(|digits| digits.parse::<usize>().ok());
        let mut text =
            vec![0; length.filter(|it| *it <= INFO_BYTES_MAX).ok_or_else(not_redis)? + 2];
        link.0.read_exact(&mut text).await?;
        let info = Info(String::from_utf8_lossy(&text).into_owned());
        match info.field("redis_mode").or(info.field("server_mode")) {
            Some("cluster") => Err(refused(
                "is part of a Redis Cluster, which can't be followed; import an RDB file of each primary instead",
            )),
            Some("sentinel") => Err(refused("is a sentinel; name the Redis server itself")),
            _ => Ok((link, info)),
        }
    }

    /// Returns the replication id and the offset that the source has reached.
    pub(super) async fn head(&self) -> Result<(String, u64)> {
        let (_, info) = self.open().await.map_err(|error| self.failure(error))?;
        // A replica without its primary has an offset too, but not the latest writes.
        if info.field("master_link_status").is_some_and(|status| status != "up") {
            return Err(self.failure(refused("is a replica that has lost its primary")));
        }
        let id = info.field("master_replid").map(str::to_owned);
        id.zip(info.number("master_repl_offset")).ok_or_else(|| self.failure(not_redis()))
    }

    pub(super) fn failure(&self, error: LinkError) -> Failure {
        match error {
            LinkError::Broken(error) => {
                Failure::input(format!("no connection to the source {}", self.address), error)
            }
            LinkError::Fatal(failure) => failure,
        }
    }
}

fn refused(problem: &str) -> LinkError {
    LinkError::Fatal(Failure::Refused(format!("the source {problem}")))
}

pub(super) fn not_redis() -> LinkError {
    refused("doesn't reply like Redis; check the port, and use rediss:// if it needs TLS")
}

/// The reply to `INFO`.
pub(super) struct Info(String);

impl Info {
    pub(super) fn field(&self, name: &str) -> Option<&str> {
        self.0.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))
    }

    pub(super) fn number(&self, name: &str) -> Option<u64> {
        self.field(name)?.parse().ok()
    }
}

trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Socket for T {}

/// A connection to the source.
pub(super) struct Link(BufReader<Box<dyn Socket>>);

impl Link {
    pub(super) async fn send(&mut self, name: &str, arguments: &[&str]) -> io::Result<()> {
        let request = redis::cmd(name).arg(arguments).get_packed_command();
        timeout(SILENCE_MAX, self.0.write_all(&request)).await??;
        timeout(SILENCE_MAX, self.0.flush()).await?
    }

    pub(super) async fn ask(
        &mut self,
        name: &str,
        arguments: &[&str],
    ) -> Result<String, LinkError> {
        self.send(name, arguments).await?;
        self.reply(name).await
    }

    /// Reads the first line of the reply to the command `name`. While it prepares a snapshot, the source sends empty lines.
    pub(super) async fn reply(&mut self, name: &str) -> Result<String, LinkError> {
        let mut line = Vec::new();
        while line.trim_ascii().is_empty() {
            line.clear();
            let mut limited = (&mut self.0).take(LINE_BYTES_MAX);
            let read = timeout(SILENCE_MAX, limited.read_until(b'\n', &mut line)).await;
            read.map_err(io::Error::from)??;
            if !line.ends_with(b"\n") {
                return Err(closed().into());
            }
        }
        let line = String::from_utf8_lossy(line.trim_ascii()).replace(char::is_control, " ");
        let Some(error) = line.strip_prefix('-') else { return Ok(line) };
        Err(if TEMPORARY.iter().any(|start| error.starts_with(start)) {
            io::Error::other(error.to_owned()).into()
        } else if error.starts_with("NOAUTH") {
            refused(
                "needs a password; add --source-password-file, or put the password into the URL",
            )
        } else if name == "AUTH" {
            // The reply may quote the password.
            refused("has rejected the user or the password, or needs none")
        } else {
            refused(&format!(
                "must allow INFO, REPLCONF and PSYNC, but has refused {name}: {error}"
            ))
        })
    }

    /// Reads between 1 and `limit` bytes. Cancelling it loses none.
    pub(super) async fn read(&mut self, limit: u64) -> io::Result<Vec<u8>> {
        let buffer = timeout(SILENCE_MAX, self.0.fill_buf()).await??;
        let bytes =
            buffer.get(..limit.min(buffer.len() as u64) as usize).unwrap_or_default().to_vec();
        self.0.consume(bytes.len());
        if bytes.is_empty() { Err(closed()) } else { Ok(bytes) }
    }
}

fn closed() -> io::Error {
    io::Error::new(io::ErrorKind::UnexpectedEof, "it has closed the connection")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_names_the_login_and_the_database() {
        let full = Endpoint::parse("redis://ann:p%40ss@[::1]:7000/3", None).unwrap();
        assert_eq!(full.address.to_string(), "[::1]:7000");
        assert_eq!((full.address.user(), full.password.as_deref()), (Some("ann"), Some("p@ss")));
        assert_eq!(full.database, Some(3));
        let plain = Endpoint::parse("redis://localhost/", None).unwrap();
        assert_eq!((plain.address.port, plain.database), (6379, None));
        for url in ["secret.rdb", "redis://:secret@localhost/-1", "rediss://:secret@localhost"] {
            assert!(!Endpoint::parse(url, None).err().unwrap().to_string().contains("secret"));
        }
    }
}
