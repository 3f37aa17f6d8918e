//! One connection to a server.

use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use kvs_core::env::Background;
use kvs_core::{
    Batch, CommandId, Key, Order, Page, RecordPage, RecordPlace, RecordRow, ResumeToken, Scan,
};
use redis::aio::MultiplexedConnection;
use redis::{
    AsyncConnectionConfig, Client, Cmd, ConnectionAddr, FromRedisValue, IntoConnectionInfo,
    RedisConnectionInfo, cmd,
};
use tokio::time::timeout;

use crate::{Address, ClientError, tls};

/// How long a server may take to accept a connection.
const CONNECT_MAX: Duration = Duration::from_secs(3);
/// How much longer the answer to a long request may take, which has to get there first.
const TIME_PER_MIB: Duration = Duration::from_secs(1);

type Result<T> = std::result::Result<T, ClientError>;

/// A connection to a server. Clones share it; what they ask at the same time goes out together and is
/// answered in order.
#[derive(Clone)]
pub struct Connection {
    address: Address,
    redis: MultiplexedConnection,
    /// Reads and writes a TLS stream. `redis` runs this task itself for a plain one.
    _driver: Option<Arc<Background>>,
    /// How long an answer may take, to a short request.
    answer_max: Duration,
}

impl Connection {
    /// Connects, and gives the password. An answer that takes longer than `answer_max` counts as
    /// lost.
    ///
    /// # Errors
    /// The server can't be reached, wants another password, or is none.
    pub async fn open(
        address: &Address,
        password: Option<&str>,
        answer_max: Duration,
    ) -> Result<Self> {
        let failed = |error| ClientError::of_opening(address, error);
        let mut login = RedisConnectionInfo::default();
        if let Some(password) = password {
            login = login.set_password(password);
        }
        let config = AsyncConnectionConfig::new()
            .set_connection_timeout(Some(CONNECT_MAX))
            .set_response_timeout(Some(answer_max));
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
                let stream = tls::connect(address, authority).await?;
                MultiplexedConnection::new_with_config(&login, stream, config).await
            };
            let (redis, driver) =
                timeout(CONNECT_MAX, secured).await.map_err(std::io::Error::from)??;
            Ok((redis, Some(Arc::new(Background::run(driver)))))
        };
        let (redis, driver) = connect.await.map_err(failed)?;
        let this = Self { address: address.clone(), redis, _driver: driver, answer_max };
        if password.is_none() {
            // That one is wanted is only said to a command.
            this.ping().await?;
        }
        Ok(this)
    }

    /// The same one, whose answers may take so many times as long.
    pub(crate) fn patient(self, times: u32) -> Self {
        Self { answer_max: self.answer_max.saturating_mul(times), ..self }
    }

    /// The record `key` as bytes; `None` if there is none.
    ///
    /// # Errors
    /// As all that is asked: see [`ClientError`].
    pub async fn get(&self, key: &Key) -> Result<Option<Vec<u8>>> {
        self.ask(row(&mut cmd("RING.GET"), key, None), false).await
    }

    /// Sets the record `key`.
    ///
    /// # Errors
    /// As all that is asked: see [`ClientError`].
    pub async fn put(&self, key: &Key, value: &[u8]) -> Result<()> {
        self.put_lasting(key, value, None).await
    }

    /// Sets the record `key`, which ends after this time if one is given.
    ///
    /// # Errors
    /// As all that is asked: see [`ClientError`]. Servers of an older release refuse a time.
    pub async fn put_lasting(
        &self,
        key: &Key,
        value: &[u8],
        lasting: Option<Duration>,
    ) -> Result<()> {
        let mut request = cmd("RING.PUT");
        row(&mut request, key, Some(value));
        self.write(until(&mut request, lasting)).await
    }

    /// Removes the record `key`, if it is there.
    ///
    /// # Errors
    /// As all that is asked: see [`ClientError`].
    pub async fn delete(&self, key: &Key) -> Result<()> {
        self.write(row(&mut cmd("RING.DELETE"), key, None)).await
    }

    /// Applies a batch to a partition, atomically.
    ///
    /// # Errors
    /// As all that is asked: see [`ClientError`].
    pub async fn write_batch(&self, partition: &[u8], batch: &Batch) -> Result<()> {
        self.write_batch_lasting(partition, batch, None).await
    }

    /// The same, and what it puts ends after this time if one is given.
    ///
    /// # Errors
    /// As all that is asked: see [`ClientError`]. Servers of an older release refuse a time.
    pub async fn write_batch_lasting(
        &self,
        partition: &[u8],
        batch: &Batch,
        lasting: Option<Duration>,
    ) -> Result<()> {
        let mut request = cmd("RING.WRITE");
        until(request.arg(partition), lasting);
        for op in batch.ops() {
            match op.value() {
                Some(value) => request.arg("PUT").arg(op.clustering()).arg(value),
                None => request.arg("DELETE").arg(op.clustering()),
            };
        }
        self.write(&request).await
    }

    /// A page of a partition's rows.
    ///
    /// # Errors
    /// As all that is asked: see [`ClientError`].
    pub async fn scan(&self, partition: &[u8], scan: &Scan) -> Result<Page> {
        let (start, end) = scan.remaining().map_err(|error| self.strange(false, &error))?;
        let mut request = cmd("RING.SCAN");
        request.arg(partition).arg("LIMIT").arg(scan.page_rows());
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
        let (last, rows): (Option<Vec<u8>>, Vec<Row>) = self.ask(&request, false).await?;
        let mut page: Page =
            rows.iter().map(|(row, value)| (row.as_slice(), value.as_slice())).collect();
        page.resume = last.map(|last| ResumeToken::new(scan.ordering(), &last));
        Ok(page)
    }

    /// A page of all records from `place` on.
    ///
    /// # Errors
    /// As all that is asked: see [`ClientError`].
    pub async fn records(&self, place: &RecordPlace) -> Result<RecordPage> {
        let mut request = cmd("RING.PAGE");
        request.arg(place.part);
        if let Some(after) = &place.after {
            request.arg("AFTER").arg(after.partition()).arg(after.clustering());
        }
        type Next = (u32, Option<(Vec<u8>, Vec<u8>)>);
        type Record = (Vec<u8>, Vec<u8>, Vec<u8>, Option<u64>);
        let (next, records): (Option<Next>, Vec<Record>) = self.ask(&request, false).await?;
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

    /// Some keys of records whose partitions begin with `prefix`, in order, from behind `after` on; and whether there are
    /// more.
    ///
    /// # Errors
    /// As all that is asked: see [`ClientError`].
    pub async fn keys(&self, prefix: &[u8], after: Option<&Key>) -> Result<(Vec<Key>, bool)> {
        let mut request = cmd("RING.KEYS");
        request.arg(prefix);
        if let Some(after) = after {
            request.arg("AFTER").arg(after.partition()).arg(after.clustering());
        }
        type Keys = Vec<(Vec<u8>, Vec<u8>)>;
        let (more, keys): (bool, Keys) = self.ask(&request, false).await?;
        let keys = keys.into_iter().map(|(partition, clustering)| Key::new(partition, clustering));
        Ok((keys.collect(), more))
    }

    /// Has the server execute the encoded `command` on the entity `name`, and gives the encoded
    /// answer. A command with an id writes, and is applied once however often it is sent.
    ///
    /// # Errors
    /// As all that is asked: see [`ClientError`].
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
        self.ask(&request, id.is_some()).await
    }

    /// Has the server carry out an encoded request about the full-text index `name`, and gives the encoded answer.
    ///
    /// # Errors
    /// As all that is asked: see [`ClientError`].
    pub async fn search(&self, name: &str, request: &[u8], is_query: bool) -> Result<Vec<u8>> {
        self.ask(cmd("SEARCH.EXEC").arg(name).arg(request), !is_query).await
    }

    /// The ring as the server sees it, as JSON.
    ///
    /// # Errors
    /// As all that is asked: see [`ClientError`].
    pub async fn ring_status(&self) -> Result<String> {
        self.ask(&cmd("RING.STATUS"), false).await
    }

    /// Has the server give back the room of what was removed.
    ///
    /// # Errors
    /// As all that is asked: see [`ClientError`].
    pub async fn compact(&self) -> Result<()> {
        self.write(&cmd("RING.COMPACT")).await
    }

    /// Has the server's ring stop writing or go on, while it is saved: `["STOP", id, who]`, `["KEEP", id]` as long as that
    /// takes, and `["RESUME", id]`.
    ///
    /// # Errors
    /// As all that is asked: see [`ClientError`].
    pub async fn ring_writes(&self, words: &[impl AsRef<str>]) -> Result<()> {
        let mut request = cmd("RING.WRITES");
        for word in words {
            request.arg(word.as_ref());
        }
        self.write(&request).await
    }

    /// What a change of the server's ring would move, as JSON. It is `["LEAVE", member]`, `["QUORUM", "3,2,2"]`, or
    /// `["PLACE", member, "WEIGHT", "200", "ZONE", zone]`.
    ///
    /// # Errors
    /// As all that is asked: see [`ClientError`].
    pub async fn ring_plan(&self, change: &[impl AsRef<str>]) -> Result<String> {
        let mut request = cmd("RING.PLAN");
        for word in change {
            request.arg(word.as_ref());
        }
        self.ask(&request, false).await
    }

    /// Changes the quorum of the server's ring, as in `3,2,2`.
    ///
    /// # Errors
    /// As all that is asked: see [`ClientError`].
    pub async fn set_quorum(&self, quorum: &str) -> Result<()> {
        self.write(cmd("RING.QUORUM").arg(quorum)).await
    }

    /// Takes a member out of the server's ring, by its name or id. Returns when that has begun: its data moves first.
    ///
    /// # Errors
    /// As all that is asked: see [`ClientError`].
    pub async fn leave_ring(&self, member: &str) -> Result<()> {
        self.write(cmd("RING.LEAVE").arg(member)).await
    }

    /// Takes a member out of the server's ring that is gone for good, by its name or id.
    ///
    /// # Errors
    /// As all that is asked: see [`ClientError`]. What only this member held may be lost if the caller `accepts_loss`; else
    /// that is refused.
    pub async fn remove_member(&self, member: &str, accepts_loss: bool) -> Result<()> {
        let mut request = cmd("RING.REMOVE");
        request.arg(member);
        if accepts_loss {
            request.arg("ACCEPT-LOSS");
        }
        self.write(&request).await
    }

    /// Changes how much a member of the server's ring holds compared with others, or its zone. Returns when that has begun:
    /// data moves for it.
    ///
    /// # Errors
    /// As all that is asked: see [`ClientError`].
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

    /// Stops a change of the server's ring for which data is moving.
    ///
    /// # Errors
    /// As all that is asked: see [`ClientError`].
    pub async fn cancel_moving(&self) -> Result<()> {
        self.write(&cmd("RING.CANCEL")).await
    }

    /// Raises the feature level of the ring to the latest one that the server supports.
    ///
    /// # Errors
    /// See [`ClientError`]. The server refuses while a member is down or runs an older release.
    pub async fn upgrade_ring(&self) -> Result<()> {
        self.write(&cmd("RING.UPGRADE")).await
    }

    /// The server's time, in milliseconds since 1970.
    ///
    /// # Errors
    /// As all that is asked: see [`ClientError`].
    pub async fn time_ms(&self) -> Result<u64> {
        let (seconds, micros): (u64, u64) = self.ask(&cmd("TIME"), false).await?;
        Ok(seconds.saturating_mul(1_000).saturating_add(micros / 1_000))
    }

    /// Whether the server answers.
    ///
    /// # Errors
    /// As all that is asked: see [`ClientError`].
    pub async fn ping(&self) -> Result<()> {
        self.ask(&cmd("PING"), false).await
    }

    /// Only `OK` acknowledges a write.
    pub(crate) async fn write(&self, command: &Cmd) -> Result<()> {
        let answer: String = self.ask(command, true).await?;
        if answer == "OK" { Ok(()) } else { Err(self.strange(true, &format!("{answer:?}"))) }
    }

    pub(crate) async fn ask<T: FromRedisValue>(&self, command: &Cmd, writing: bool) -> Result<T> {
        let words = command.args_iter().map(|word| match word {
            redis::Arg::Simple(word) => word.len(),
            _ => 0,
        });
        let mib = u32::try_from(words.sum::<usize>() >> 20).unwrap_or(u32::MAX);
        let mut redis = self.redis.clone();
        redis.set_response_timeout(self.answer_max + TIME_PER_MIB.saturating_mul(mib));
        let answer = command.query_async(&mut redis).await;
        answer.map_err(|error| ClientError::of_asking(&self.address, writing, error))
    }

    /// The error of an answer that makes no sense, to a request that may be `writing`.
    pub fn strange(&self, writing: bool, problem: &dyn std::fmt::Display) -> ClientError {
        ClientError::Answer { address: self.address.clone(), writing, problem: problem.to_string() }
    }
}

/// A row's own key, and its value.
type Row = (Vec<u8>, Vec<u8>);

/// Adds when that ends which is put.
fn until(command: &mut Cmd, lasting: Option<Duration>) -> &mut Cmd {
    match lasting {
        // That is over, and servers take no time of 0.
        Some(Duration::ZERO) => command.arg("PXAT").arg(1),
        Some(time) => command.arg("PX").arg(time.as_millis().max(1).to_string()),
        None => command,
    }
}

/// The arguments for one row. Servers of the first release know only those that are alone in their partition.
fn row<'a>(command: &'a mut Cmd, key: &Key, value: Option<&[u8]>) -> &'a Cmd {
    command.arg(key.partition());
    if let Some(value) = value {
        command.arg(value);
    }
    if !key.clustering().is_empty() {
        command.arg("ROW").arg(key.clustering());
    }
    command
}
