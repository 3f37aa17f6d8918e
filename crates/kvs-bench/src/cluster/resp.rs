//! Redis protocol clients.

use std::net::SocketAddr;
use std::time::Duration;

use async_trait::async_trait;
use redis::AsyncConnectionConfig;
use redis::aio::MultiplexedConnection;

use super::load::{Client, Target};
use crate::Result;

/// A set of Redis protocol servers, and the commands to send them.
pub(super) struct Resp {
    addresses: Vec<SocketAddr>,
    commands: Commands,
}

/// The commands that implement a put and a get.
#[derive(Clone, Copy)]
struct Commands {
    put: &'static str,
    /// The arguments between the key and the value of a put.
    between: &'static [&'static str],
    get: &'static str,
    /// The arguments after the key of a get.
    after: &'static [&'static str],
}

impl Resp {
    /// Uses kvs records.
    pub(super) fn ring(addresses: Vec<SocketAddr>) -> Self {
        Self::of(addresses, ("RING.PUT", &[]), ("RING.GET", &[]))
    }

    /// Uses Redis strings.
    pub(super) fn redis(addresses: Vec<SocketAddr>) -> Self {
        Self::of(addresses, ("SET", &[]), ("GET", &[]))
    }

    /// Appends to feeds, and reads their newest entries.
    pub(super) fn feeds(addresses: Vec<SocketAddr>) -> Self {
        Self::of(addresses, ("FEED.ADD", &[]), ("FEED.HEAD", &[]))
    }

    /// Appends to Redis streams, and reads their newest entries.
    pub(super) fn streams(addresses: Vec<SocketAddr>) -> Self {
        let newest = &["+", "-", "COUNT", "1"];
        Self::of(addresses, ("XADD", &["*", "value"]), ("XREVRANGE", newest))
    }

    fn of(
        addresses: Vec<SocketAddr>,
        (put, between): (&'static str, &'static [&'static str]),
        (get, after): (&'static str, &'static [&'static str]),
    ) -> Self {
        Self { addresses, commands: Commands { put, between, get, after } }
    }
}

#[async_trait]
impl Target for Resp {
    async fn client(&self, n: usize) -> Result<Box<dyn Client>> {
        let address = self.addresses.get(n % self.addresses.len()).ok_or("no address")?;
        let client = redis::Client::open(format!("redis://{address}/"))?;
        let connection = client.get_multiplexed_async_connection().await?;
        Ok(Box::new(RespClient { connection, commands: self.commands }))
    }
}

struct RespClient {
    connection: MultiplexedConnection,
    commands: Commands,
}

#[async_trait]
impl Client for RespClient {
    async fn put(&mut self, key: &[u8], value: &[u8]) -> Result {
        let Commands { put, between, .. } = self.commands;
        let mut command = redis::cmd(put);
        command.arg(key).arg(between).arg(value);
        Ok(command.query_async(&mut self.connection).await?)
    }

    async fn get(&mut self, key: &[u8]) -> Result {
        let Commands { get, after, .. } = self.commands;
        let mut command = redis::cmd(get);
        command.arg(key).arg(after);
        let found: redis::Value = command.query_async(&mut self.connection).await?;
        match found {
            redis::Value::Nil => Err("no such key".into()),
            redis::Value::Array(items) if items.is_empty() => Err("no such key".into()),
            _ => Ok(()),
        }
    }
}

/// Connects to a database with the `redis` crate, and waits up to 30 seconds for each reply.
pub(super) async fn connect_to(address: SocketAddr, database: u8) -> Result<MultiplexedConnection> {
    let config = AsyncConnectionConfig::new().set_response_timeout(Some(Duration::from_secs(30)));
    let client = redis::Client::open(format!("redis://{address}/{database}"))?;
    Ok(client.get_multiplexed_async_connection_with_config(&config).await?)
}
