//! One connection to a server.

use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use kvs_core::env::Background;
use kvs_core::{
    Batch, CommandId, Database, Key, Order, Page, RecordPage, RecordPlace, RecordRow, ResumeToken,
    Scan,
};
use kvs_macros::{SendSync, boxed};
use redis::aio::MultiplexedConnection;
use redis::{
    AsyncConnectionConfig, Client, Cmd, ConnectionAddr, FromRedisValue, IntoConnectionInfo,
    RedisConnectionInfo, cmd,
};
use tokio::time::timeout;

use crate::{Address, ClientError};

/// How long a server may take to accept a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// The extra reply timeout per MiB of request, which allows for the upload.
const TIME_PER_MIB: Duration = Duration::from_secs(1);

type Result<T> = std::result::Result<T, ClientError>;

/// A connection to a server. Clones share it: concurrent requests are pipelined and answered in order.
///
/// Requests are sent once, without retries. They fail with a [`ClientError`], which says whether a write may have been
/// applied.
#[derive(Clone, SendSync)]
pub struct Connection {
    pub(crate) address: Address,
    redis: MultiplexedConnection,
    /// Reads and writes a TLS stream. `redis` runs this task itself for a plain one.
    _driver: Option<Arc<Background>>,
    /// The reply timeout of a small request.
    reply_timeout: Duration,
    /// Whether the server has accepted this client's protocol version.
    pub(crate) has_same_protocol: bool,
}

impl Connection {
    /// Connects and authenticates. A reply that takes longer than `reply_timeout` counts as lost.
    ///
    /// # Errors
    /// Fails if the server is unreachable, rejects the password, or doesn't speak the Redis protocol.
    #[boxed]
    pub async fn open(
        address: &Address,
        password: Option<&str>,
        reply_timeout: Duration,
    ) -> Result<Self> {
        let failed = |error| ClientError::from_connect(address, error);
        let mut login = RedisConnectionInfo::default();
        if let Some(password) = password {
            login = login.set_password(password);
        }
        if let Some(user) = address.user() {
            // Without a password no login would be sent, and the connection would belong to `default`.
            login = login.set_username(user).set_password(password.unwrap_or_default());
        }
        let config = AsyncConnectionConfig::new()
            .set_connection_timeout(Some(CONNECT_TIMEOUT))
            .set_response_timeout(Some(reply_timeout));
        let connect = async {
            let Some(authority) = &address.authority else {
                let at = ConnectionAddr::Tcp(address.host.clone(), address.port);
                let client = Client::open(at.into_connection_info()?.set_redis_settings(login))?;
                return Ok((
                    client.get_multiplexed_async_connection_with_config(&config).await?,
                    None,
                ));
            };
            let secured = async {
                let stream = authority.connect(address, None).await?;
                MultiplexedConnection::new_with_config(&login, stream, config).await
            };
            let (redis, driver) =
                timeout(CONNECT_TIMEOUT, secured).await.map_err(std::io::Error::from)??;
            Ok((redis, Some(Arc::new(Background::run(driver)))))
        };
        let (redis, driver) = connect.await.map_err(failed)?;
        let (address, has_same_protocol) = (address.clone(), false);
        let this = Self { address, redis, _driver: driver, reply_timeout, has_same_protocol };
        if password.is_none() {
            // The server only reports a missing password in reply to a command.
            this.ping().await?;
        }
        Ok(Self { has_same_protocol: this.announce_protocol().await?, ..this })
    }

    /// Multiplies the reply timeout by `timeout_factor`.
    pub(crate) fn scale_timeout(self, timeout_factor: u32) -> Self {
        Self { reply_timeout: self.reply_timeout.saturating_mul(timeout_factor), ..self }
    }

    /// Returns the value of the record `key`, or `None` if it doesn't exist.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn get(&self, key: &Key) -> Result<Option<Vec<u8>>> {
        let mut request = cmd("RING.GET");
        row(&mut request, key, None);
        self.query(request.arg("RAW"), false).await
    }

    /// Sets the record `key`.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn put(&self, key: &Key, value: &[u8]) -> Result<()> {
        self.put_lasting(key, value, None).await
    }

    /// Sets the record `key`, with `lasting` as its TTL.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn put_lasting(
        &self,
        key: &Key,
        value: &[u8],
        lasting: Option<Duration>,
    ) -> Result<()> {
        let mut request = cmd("RING.PUT");
        row(&mut request, key, Some(value));
        self.write(add_expiry(&mut request, lasting)).await
    }

    /// Deletes the record `key`, if it exists.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn delete(&self, key: &Key) -> Result<()> {
        self.write(row(&mut cmd("RING.DELETE"), key, None)).await
    }

    /// Applies a batch to a partition, atomically.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn write_batch(&self, partition: &[u8], batch: &Batch) -> Result<()> {
        self.write_batch_lasting(partition, batch, None).await
    }

    /// Like [`write_batch`](Self::write_batch), with `lasting` as the TTL of the rows that it puts.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn write_batch_lasting(
        &self,
        partition: &[u8],
        batch: &Batch,
        lasting: Option<Duration>,
    ) -> Result<()> {
        let mut request = cmd("RING.WRITE");
        add_expiry(request.arg(partition), lasting);
        for op in batch.ops() {
            match op.value() {
                Some(value) => request.arg("PUT").arg(op.clustering()).arg(value),
                None => request.arg("DELETE").arg(op.clustering()),
            };
        }
        self.write(&request).await
    }

    /// Returns a page of a partition's rows.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn scan(&self, partition: &[u8], scan: &Scan) -> Result<Page> {
        let (start, end) = scan.remaining().map_err(|error| self.strange(false, &error))?;
        let mut request = cmd("RING.SCAN");
        request.arg(partition).arg("RAW").arg("LIMIT").arg(scan.page_rows());
        match &start {
            Bound::Included(row) => request.arg("FROM").arg(row),
            Bound::Excluded(row) => request.arg("AFTER").arg(row),
            Bound::Unbounded => &mut request,
        };
        match &end {
            Bound::Included(row) => request.arg("TO").arg(row),
            Bound::Excluded(row) => request.arg("BEFORE").arg(row),
            Bound::Unbounded => &mut request,
        };
        if scan.ordering() == Order::Descending {
            request.arg("DESC");
        }
        let (last, rows): (Option<Vec<u8>>, Vec<Row>) = self.query(&request, false).await?;
        let mut page: Page =
            rows.iter().map(|(row, value)| (row.as_slice(), value.as_slice())).collect();
        page.resume = last.map(|last| ResumeToken::new(scan.ordering(), &last));
        Ok(page)
    }

    /// Returns a page of all records, starting at the cursor `place`.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn records(&self, place: &RecordPlace) -> Result<RecordPage> {
        let mut request = cmd("RING.PAGE");
        request.arg(place.part);
        if let Some(after) = &place.after {
            request.arg("AFTER").arg(after.partition()).arg(after.clustering());
        }
        type Next = (u32, Option<(Vec<u8>, Vec<u8>)>);
        type Record = (Vec<u8>, Vec<u8>, Vec<u8>, Option<u64>);
        let (next, records): (Option<Next>, Vec<Record>) = self.query(&request, false).await?;
        let key = |(partition, clustering)| Key::new(partition, clustering);
        let record = |(partition, clustering, value, expires_at_ms)| RecordRow {
            key: Key::new(partition, clustering),
            value,
            expires_at_ms,
        };
        Ok(RecordPage {
            records: records.into_iter().map(record).collect(),
            next: next.map(|(part, after)| RecordPlace { part, after: after.map(key) }),
        })
    }

    /// Returns a page of the record keys after `after` whose partitions start with `prefix`, in order, and whether more
    /// follow.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn keys(&self, prefix: &[u8], after: Option<&Key>) -> Result<(Vec<Key>, bool)> {
        let mut request = cmd("RING.KEYS");
        request.arg(prefix);
        if let Some(after) = after {
            request.arg("AFTER").arg(after.partition()).arg(after.clustering());
        }
        type Keys = Vec<(Vec<u8>, Vec<u8>)>;
        let (more, keys): (bool, Keys) = self.query(&request, false).await?;
        let keys = keys.into_iter().map(|(partition, clustering)| Key::new(partition, clustering));
        Ok((keys.collect(), more))
    }

    /// Executes an encoded command on the entity `name`, and returns the encoded reply. A command with an id is a
    /// write, and is applied once however often it is sent.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn execute(
        &self,
        name: &[u8],
        command: &[u8],
        id: Option<CommandId>,
    ) -> Result<Vec<u8>> {
        let mut request = cmd("ENTITY.EXEC");
        request.arg(name).arg(command);
        if let Some(id) = id {
            request.arg("ID").arg(id.to_string());
        }
        self.query(&request, id.is_some()).await
    }

    /// Sends an encoded request of `kvs import --follow`, and returns the encoded reply.
    #[doc(hidden)]
    pub async fn replay(&self, request: &[u8]) -> Result<Vec<u8>> {
        self.query(cmd("ENTITY.REPLAY").arg(request), true).await
    }

    /// Sends an encoded request to the full-text index `name`, and returns the encoded reply.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn search(&self, name: &str, request: &[u8], is_query: bool) -> Result<Vec<u8>> {
        self.query(cmd("SEARCH.EXEC").arg(name).arg(request), !is_query).await
    }

    /// Returns the server's view of the ring, as JSON.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn ring_status(&self) -> Result<String> {
        self.query(&cmd("RING.STATUS"), false).await
    }

    /// Returns the status of scheduled backups, as JSON.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn backup_status(&self) -> Result<String> {
        self.query(&cmd("RING.BACKUPS"), false).await
    }

    /// Promotes a standby. Returns the result as JSON, or `None` while the promotion is in progress.
    #[doc(hidden)]
    pub async fn promote(&self, options: &[String]) -> Result<Option<String>> {
        self.query(cmd("RING.PROMOTE").arg(options), true).await
    }

    /// Requests a scheduled backup now, and returns the Unix time of the request in milliseconds. It doesn't wait for the backup:
    /// [`backup_status`](Self::backup_status) shows the result.
    ///
    /// ```no_run
    /// # async fn example(server: kvs_client::Connection) -> Result<(), kvs_client::ClientError> {
    /// let requested_ms = server.request_backup().await?;
    /// println!("requested at {requested_ms}: {}", server.backup_status().await?);
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn request_backup(&self) -> Result<u64> {
        self.query(&cmd("RING.BACKUPNOW"), true).await
    }

    /// Stops a primary's writes for a switch to the standby whose cluster id is `standby`. Returns a Unix time in milliseconds that
    /// includes all writes. Promote the standby once its entities and records have reached that time.
    ///
    /// The writes may stay stopped after an error. Then repeat the call, or call [`resume_primary`](Self::resume_primary).
    ///
    /// ```no_run
    /// # async fn example(server: kvs_client::Connection) -> Result<(), kvs_client::ClientError> {
    /// let until_ms = server.begin_switch("1a2b3c4d5e6f").await?;
    /// println!("promote the standby once it has reached {until_ms}");
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn begin_switch(&self, standby: &str) -> Result<u64> {
        self.query(cmd("RING.SWITCH").arg(standby), true).await
    }

    /// Tells a stopped primary that the standby has been promoted, so that only a forced resume lets it accept writes again.
    ///
    /// ```no_run
    /// # async fn example(server: kvs_client::Connection) -> Result<(), kvs_client::ClientError> {
    /// server.finish_switch("1a2b3c4d5e6f").await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn finish_switch(&self, standby: &str) -> Result<()> {
        self.query(cmd("RING.SWITCH").arg(standby).arg("PROMOTED"), true).await
    }

    /// Makes a stopped primary accept writes again. Returns `false` if its writes weren't stopped.
    ///
    /// Once the standby's promotion is recorded, this needs `is_forced`, and both clusters then accept writes.
    ///
    /// ```no_run
    /// # async fn example(server: kvs_client::Connection) -> Result<(), kvs_client::ClientError> {
    /// if !server.resume_primary(false).await? {
    ///     println!("the writes were not stopped");
    /// }
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn resume_primary(&self, is_forced: bool) -> Result<bool> {
        self.query(cmd("RING.RESUME").arg(is_forced.then_some("FORCE")), true).await
    }

    /// Returns the load of all nodes, and the `count` hottest and biggest keys, as JSON.
    ///
    /// ```no_run
    /// # async fn example(server: kvs_client::Connection) -> Result<(), kvs_client::ClientError> {
    /// println!("{}", server.ring_top(10).await?);
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn ring_top(&self, count: usize) -> Result<String> {
        self.query(cmd("RING.TOP").arg(count), false).await
    }

    /// Compacts the server's store to reclaim disk space from deleted data.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn compact(&self) -> Result<()> {
        self.write(&cmd("RING.COMPACT")).await
    }

    /// Pauses or resumes the ring's writes for a backup. `words` is `["STOP", id, who]`, then `["KEEP", id]`
    /// periodically, and finally `["RESUME", id]`.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn ring_writes(&self, words: &[impl AsRef<str>]) -> Result<()> {
        self.write(cmd("RING.WRITES").arg(args(words))).await
    }

    /// Returns what a ring change would move, as JSON. `change` is `["LEAVE", member]`, `["QUORUM", "3,2,2"]` or
    /// `["PLACE", member, "WEIGHT", "200", "ZONE", zone]`.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn ring_plan(&self, change: &[impl AsRef<str>]) -> Result<String> {
        self.query(cmd("RING.PLAN").arg(args(change)), false).await
    }

    /// Sets the ring's quorum, such as `3,2,2`.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn set_quorum(&self, quorum: &str) -> Result<()> {
        self.write(cmd("RING.QUORUM").arg(quorum)).await
    }

    /// Decommissions a member, given by name or id. Returns once the rebalance has started.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn leave_ring(&self, member: &str) -> Result<()> {
        self.write(cmd("RING.LEAVE").arg(member)).await
    }

    /// Removes a permanently failed member, given by name or id.
    ///
    /// # Errors
    /// See [`ClientError`]. If data that only this member held could be lost, the server refuses unless `accepts_loss`
    /// is set.
    pub async fn remove_member(&self, member: &str, accepts_loss: bool) -> Result<()> {
        let mut request = cmd("RING.REMOVE");
        request.arg(member);
        if accepts_loss {
            request.arg("ACCEPT-LOSS");
        }
        self.write(&request).await
    }

    /// Changes a member's weight or zone. Returns once the rebalance has started.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn place_member(
        &self,
        member: &str,
        weight: Option<u32>,
        zone: Option<&str>,
    ) -> Result<()> {
        let mut request = cmd("RING.PLACE");
        request.arg(member);
        if let Some(weight) = weight {
            request.arg("WEIGHT").arg(weight);
        }
        if let Some(zone) = zone {
            request.arg("ZONE").arg(zone);
        }
        self.write(&request).await
    }

    /// Cancels the ring change that is being rebalanced.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn cancel_moving(&self) -> Result<()> {
        self.write(&cmd("RING.CANCEL")).await
    }

    /// Lets the ring's time go back to that of the system clocks. Returns the number of nodes that were reached.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn reset_clock(&self) -> Result<usize> {
        self.query(&cmd("RING.RESETCLOCK"), true).await
    }

    /// Returns the transactions that have locked keys for over a second, as JSON.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn ring_transactions(&self) -> Result<String> {
        self.query(&cmd("RING.TRANSACTIONS"), false).await
    }

    /// Runs `RING.SCRUB` with an optional keyword, and returns the report as JSON.
    #[doc(hidden)]
    pub async fn ring_scrub(&self, keyword: Option<&str>) -> Result<String> {
        self.query(cmd("RING.SCRUB").arg(keyword), keyword != Some("STATUS")).await
    }

    /// Returns the database that the Redis port serves as database 0, and whether keys are moving there. Sets it first if `wanted`.
    #[doc(hidden)]
    pub async fn redis_database(
        &self,
        wanted: Option<Database>,
        moves: bool,
    ) -> Result<(Database, bool)> {
        let mut command = cmd("RING.DATABASE");
        command.arg(wanted.map(Database::number)).arg(moves.then_some("MOVE"));
        let (number, is_moving): (u8, bool) = self.query(&command, wanted.is_some()).await?;
        Ok((number.try_into().map_err(|error| self.strange(wanted.is_some(), &error))?, is_moving))
    }

    /// Returns the server's Unix time in milliseconds.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn time_ms(&self) -> Result<u64> {
        let (seconds, micros): (u64, u64) = self.query(&cmd("TIME"), false).await?;
        Ok(seconds.saturating_mul(1_000).saturating_add(micros / 1_000))
    }

    /// Checks that the server responds.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn ping(&self) -> Result<()> {
        self.query(&cmd("PING"), false).await
    }

    /// Only `OK` acknowledges a write.
    pub(crate) async fn write(&self, command: &Cmd) -> Result<()> {
        let reply: String = self.query(command, true).await?;
        if reply == "OK" { Ok(()) } else { Err(self.strange(true, &format!("{reply:?}"))) }
    }

    pub(crate) async fn query<T: FromRedisValue>(&self, command: &Cmd, writing: bool) -> Result<T> {
        let words = command.args_iter().map(|word| match word {
            redis::Arg::Simple(word) => word.len(),
            _ => 0,
        });
        let mib = u32::try_from(words.sum::<usize>() >> 20).unwrap_or(u32::MAX);
        let mut redis = self.redis.clone();
        redis.set_response_timeout(self.reply_timeout + TIME_PER_MIB.saturating_mul(mib));
        let reply = command.query_async(&mut redis).await;
        reply.map_err(|error| ClientError::from_request(&self.address, writing, error))
    }

    /// Returns the error for an unexpected reply. `writing` says whether the request was a write.
    pub fn strange(&self, writing: bool, problem: &dyn std::fmt::Display) -> ClientError {
        ClientError::Answer { address: self.address.clone(), writing, problem: problem.to_string() }
    }
}

/// A row's clustering key and value.
type Row = (Vec<u8>, Vec<u8>);

/// Converts `words` to one argument each.
pub(crate) fn args(words: &[impl AsRef<str>]) -> Vec<&str> {
    words.iter().map(|word| word.as_ref()).collect()
}

/// Appends the TTL option, if there is a TTL.
pub(crate) fn add_expiry(command: &mut Cmd, lasting: Option<Duration>) -> &mut Cmd {
    match lasting {
        // Servers reject a TTL of 0, so send a time in the past.
        Some(Duration::ZERO) => command.arg("PXAT").arg(1),
        Some(time) => command.arg("PX").arg(time.as_millis().max(1).to_string()),
        None => command,
    }
}

/// Appends the arguments that address one row.
pub(crate) fn row<'a>(command: &'a mut Cmd, key: &Key, value: Option<&[u8]>) -> &'a Cmd {
    command.arg(key.partition());
    if let Some(value) = value {
        command.arg(value);
    }
    if !key.clustering().is_empty() {
        command.arg("ROW").arg(key.clustering());
    }
    command
}
