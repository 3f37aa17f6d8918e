//! A Redis client for one node.

use std::net::SocketAddr;
use std::time::Duration;

use kvs_check::history::Outcome;
use redis::{Client as Redis, Cmd, Connection, FromRedisValue, RedisError, RedisResult, cmd};
use serde_json::Value;

use crate::node::Node;
use crate::{TIMEOUT, retry};

/// The default reply timeout.
const REPLY_TIMEOUT: Duration = Duration::from_secs(10);

/// A failed request.
#[derive(Debug)]
pub(crate) struct Failure {
    pub(crate) text: String,
    /// Whether the request definitely had no effect.
    not_applied: bool,
}

pub(crate) type CallResult<T> = Result<T, Failure>;

impl Node {
    pub(crate) fn client(&self) -> Client {
        let login = self.login.map(|(user, password)| format!("{user}:{password}@"));
        Client { login: login.unwrap_or_default(), ..Client::new(self.addresses().resp) }
    }

    /// Waits until the node's `RING.STATUS` satisfies `holds`, and returns it.
    #[track_caller]
    pub(crate) fn wait_for_ring(&self, problem: &str, holds: impl Fn(&Value) -> bool) -> Value {
        let mut client = self.client();
        retry(problem, || {
            let ring = client.ring().map_err(|failure| failure.text)?;
            if holds(&ring) { Ok(ring) } else { Err(ring.to_string()) }
        })
    }

    /// Returns the node's own entry in a reply to `RING.STATUS`.
    pub(crate) fn member<'a>(&self, ring: &'a Value) -> Option<&'a Value> {
        members(ring).iter().find(|member| member["name"] == self.name.as_str())
    }

    /// Waits until the node sees all members as voters.
    #[track_caller]
    pub(crate) fn wait_for_voters(&self) {
        let votes = |member: &Value| matches!(member["role"].as_str(), Some("leader" | "voter"));
        self.wait_for_ring("not all nodes are voters", |ring| members(ring).iter().all(votes));
    }
}

/// Returns the members in a reply to `RING.STATUS`.
pub(crate) fn members(ring: &Value) -> &[Value] {
    ring["members"].as_array().map_or(&[], Vec::as_slice)
}

/// Opens a plain connection, for tests that expect errors on which [`Client`] panics.
pub(crate) fn connect(address: SocketAddr, database: u8) -> RedisResult<Connection> {
    let connection = Redis::open(format!("redis://{address}/{database}"))?.get_connection()?;
    connection.set_read_timeout(Some(TIMEOUT))?;
    Ok(connection)
}

/// A client of one database, which moves to the next node after an error.
pub(crate) struct Failover<'a> {
    addresses: &'a [SocketAddr],
    database: u8,
    next: usize,
    connection: Option<Connection>,
}

impl<'a> Failover<'a> {
    /// Creates a client that starts at the node with the index `first`.
    pub(crate) fn new(addresses: &'a [SocketAddr], database: u8, first: usize) -> Self {
        Self { addresses, database, next: first, connection: None }
    }

    pub(crate) fn attempt<T>(
        &mut self,
        request: impl FnOnce(&mut Connection) -> RedisResult<T>,
    ) -> RedisResult<T> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => {
                let address = self.addresses[self.next % self.addresses.len()];
                self.next += 1;
                connect(address, self.database)?
            }
        };
        let reply = request(&mut connection)?;
        self.connection = Some(connection);
        Ok(reply)
    }

    /// Repeats a request until it succeeds.
    #[track_caller]
    pub(crate) fn retry<T>(&mut self, request: impl Fn(&mut Connection) -> RedisResult<T>) -> T {
        retry("no node serves the database", || self.attempt(&request))
    }
}

/// A client of one node, which reconnects after a connection failure.
pub(crate) struct Client {
    address: SocketAddr,
    /// The part of the URL before the address.
    login: String,
    reply_timeout: Duration,
    connection: Option<Connection>,
}

impl Client {
    pub(crate) fn new(address: SocketAddr) -> Self {
        Self { address, login: String::new(), reply_timeout: REPLY_TIMEOUT, connection: None }
    }

    /// Sets the reply timeout.
    pub(crate) fn reply_timeout(self, reply_timeout: Duration) -> Self {
        Self { reply_timeout, ..self }
    }

    pub(crate) fn put(&mut self, key: &str, value: &str) -> CallResult<()> {
        self.send(cmd("RING.PUT").arg(key).arg(value)).map(|reply: String| assert_eq!(reply, "OK"))
    }

    pub(crate) fn delete(&mut self, key: &str) -> CallResult<()> {
        self.send(cmd("RING.DELETE").arg(key)).map(|reply: String| assert_eq!(reply, "OK"))
    }

    pub(crate) fn get(&mut self, key: &str) -> CallResult<Option<String>> {
        self.send(cmd("RING.GET").arg(key))
    }

    /// Returns the node's `RING.STATUS`.
    pub(crate) fn ring(&mut self) -> CallResult<Value> {
        let json: String = self.send(&cmd("RING.STATUS"))?;
        Ok(serde_json::from_str(&json).unwrap())
    }

    /// Runs a command, and classifies a failure as not applied or unknown.
    pub(crate) fn call<T: FromRedisValue>(&mut self, command: &Cmd) -> Outcome<T> {
        if self.connection.is_none() {
            match self.connect() {
                Ok(connection) => self.connection = Some(connection),
                Err(_) => return Outcome::NotApplied,
            }
        }
        match self.send(command) {
            Ok(reply) => Outcome::Ok(reply),
            Err(Failure { not_applied: true, .. }) => Outcome::NotApplied,
            Err(_) => Outcome::Unknown,
        }
    }

    /// Repeats a command until it succeeds.
    #[track_caller]
    pub(crate) fn retry<T: FromRedisValue>(&mut self, command: &Cmd) -> T {
        retry("the command keeps failing", || self.send(command))
    }

    pub(crate) fn send<T: FromRedisValue>(&mut self, command: &Cmd) -> CallResult<T> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.connect().map_err(|error| self.failure(&error))?,
        };
        let reply = command.query(&mut connection);
        let error = match reply {
            Ok(reply) => {
                self.connection = Some(connection);
                return Ok(reply);
            }
            Err(error) => error,
        };
        match error.code() {
            // An I/O error or a timeout: drop the connection.
            None => {}
            Some("UNAVAILABLE" | "UNKNOWN") => self.connection = Some(connection),
            Some(_) => panic!("{} rejected a valid request: {error}", self.address),
        }
        Err(self.failure(&error))
    }

    fn connect(&self) -> Result<Connection, RedisError> {
        let redis = Redis::open(format!("redis://{}{}", self.login, self.address))?;
        let connection = redis.get_connection_with_timeout(self.reply_timeout)?;
        connection.set_read_timeout(Some(self.reply_timeout))?;
        Ok(connection)
    }

    fn failure(&self, error: &RedisError) -> Failure {
        let not_applied = error.code() == Some("UNAVAILABLE");
        Failure { text: format!("{}: {error}", self.address), not_applied }
    }
}
