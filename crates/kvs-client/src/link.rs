//! A connection that fails over to the next server.

use std::time::Duration;

use tokio::time::{Instant, timeout};

use crate::{Address, ClientError, Connection};

/// The default reply timeout. It exceeds a server's default timeout for its peers, so the server's own error arrives
/// first.
pub(crate) const REPLY_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout of the health check of an idle connection.
const PING_TIMEOUT: Duration = Duration::from_secs(1);
/// A connection that was idle this long is pinged before use, because the next request may not be safe to retry.
const IDLE_MAX: Duration = Duration::from_secs(1);

/// A connection to one of several servers.
///
/// ```no_run
/// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
/// let mut link = kvs_client::Link::new(&["127.0.0.1:6380".parse()?], None, 0);
/// link.connection().await?.ping().await?;
/// # Ok(()) }
/// ```
pub struct Link {
    addresses: Vec<Address>,
    password: Option<String>,
    reply_timeout: Duration,
    /// The index of the current server, modulo the number of addresses.
    index: usize,
    connection: Option<Connection>,
    /// When the connection was last handed out.
    used: Instant,
}

impl Link {
    /// Creates an unconnected link that starts with the address at index `first`, modulo the number of addresses.
    pub fn new(addresses: &[Address], password: Option<&str>, first: usize) -> Self {
        let (addresses, password) = (addresses.to_vec(), password.map(str::to_owned));
        let used = Instant::now();
        Self {
            addresses,
            password,
            reply_timeout: REPLY_TIMEOUT,
            index: first,
            connection: None,
            used,
        }
    }

    /// Sets the reply timeout. The default is 5 seconds.
    #[must_use]
    pub fn answering_within(self, reply_timeout: Duration) -> Self {
        Self { reply_timeout, ..self }
    }

    /// Returns the open connection, or connects to the current server.
    ///
    /// # Errors
    /// Fails if that server is unreachable or rejects the password.
    pub async fn connection(&mut self) -> Result<Connection, ClientError> {
        let idle = std::mem::replace(&mut self.used, Instant::now()).elapsed();
        if let Some(connection) = &self.connection {
            let responds =
                || async { matches!(timeout(PING_TIMEOUT, connection.ping()).await, Ok(Ok(()))) };
            if idle < IDLE_MAX || responds().await {
                return Ok(connection.clone());
            }
            self.move_on();
        }
        let address = self.addresses.get(self.server()).ok_or(ClientError::Nowhere)?;
        let connection =
            Connection::open(address, self.password.as_deref(), self.reply_timeout).await?;
        Ok(self.connection.insert(connection).clone())
    }

    /// Returns the index of the current server.
    pub(crate) fn server(&self) -> usize {
        self.index.checked_rem(self.addresses.len()).unwrap_or_default()
    }

    pub(crate) fn is_open(&self) -> bool {
        self.connection.is_some()
    }

    /// Drops the connection and switches to the next server. With only one server, the link reconnects to it.
    pub fn move_on(&mut self) {
        self.connection = None;
        self.index = self.index.wrapping_add(1);
    }
}
