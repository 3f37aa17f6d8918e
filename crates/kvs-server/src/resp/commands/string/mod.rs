//! Redis' strings as a whole: `GET`, `SET` and their kin; `DEL`, `EXISTS`, `TYPE`; `INCR` and its kin.
//!
//! Each is a register: an entity, so its commands have one order. With `redis_strings = ring` they
//! are [records] instead, and what needs an order is refused by name.

pub(super) mod modify;
mod records;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::stream::{self, StreamExt, TryStreamExt};
use kvs::entities::{Command, Entities as _, Executor};
use kvs::{BoxStream, CallOptions, Condition, DbaError, Expiry, Raw, Register, Registers};

use super::keyspace::expiry;
use super::keyspace::scan::type_name;
use super::util::args::{args, args_and_options};
use super::util::collect::REPLY_BYTES_MAX;
use super::util::multi_key;
use super::{CommandResult, ErrorReply, Request};
use crate::common::limits;
use crate::frontend::RedisStrings;
use crate::resp::client::Call;
use crate::resp::request::decimal;
use crate::resp::server::Server;

/// How many records are asked for at a time.
const RECORDS_AT_ONCE: usize = 64;

/// The register that holds a string.
pub(super) fn register(call: &Call, key: Vec<u8>) -> Register<Raw> {
    call.entities().register(key).with(call.options())
}

/// A string, wherever it is kept.
pub(super) async fn value(call: &Call, key: Vec<u8>) -> Result<Option<Vec<u8>>, DbaError> {
    match call.server.strings {
        RedisStrings::Ring => call.server.records.get(&key).await,
        RedisStrings::Entity => Ok(register(call, key).get().await?.map(|Raw(bytes)| bytes)),
    }
}

/// The strings of a server, wherever they are kept, as a command on many of them sees them.
#[derive(Clone)]
struct Strings {
    server: Arc<Server>,
    transaction: Option<Executor>,
    options: CallOptions,
}

impl Strings {
    fn of(call: &Call) -> Self {
        let (server, transaction) = (call.server.clone(), call.transaction.clone());
        Self { server, transaction, options: call.options() }
    }

    fn entities(&self) -> &Executor {
        self.transaction.as_ref().unwrap_or_else(|| self.server.kvs.entities())
    }

    fn registers(&self) -> Registers<Raw> {
        self.entities().registers().with(self.options.clone())
    }

    /// The values of many keys, in their order.
    fn values(self, keys: Vec<Vec<u8>>) -> BoxStream<'static, Option<Vec<u8>>> {
        match self.server.strings {
            RedisStrings::Ring => {
                self.each(keys, |this, key| async move { this.server.records.get(&key).await })
            }
            RedisStrings::Entity => {
                let values = self.registers().get(keys);
                Box::pin(values.map(|value| Ok(value?.map(|Raw(bytes)| bytes))))
            }
        }
    }

    /// Sets many keys.
    fn set(self, values: BTreeMap<Vec<u8>, Vec<u8>>) -> Result<BoxStream<'static, ()>, DbaError> {
        match self.server.strings {
            RedisStrings::Ring => Ok(self.each(values, |this, (key, value)| async move {
                this.server.records.put(&key, value).await
            })),
            RedisStrings::Entity => {
                self.registers().set(values.into_iter().map(|(key, value)| (key, Raw(value))))
            }
        }
    }

    /// Whether keys hold anything.
    fn exist(self, keys: Vec<Vec<u8>>) -> BoxStream<'static, bool> {
        match self.server.strings {
            RedisStrings::Ring => {
                self.each(keys, |this, key| async move { this.server.records.exists(&key).await })
            }
            RedisStrings::Entity => {
                Box::pin(self.registers().exist(keys).map(|exists| match exists {
                    Err(DbaError::WrongType { .. }) => Ok(true),
                    exists => exists,
                }))
            }
        }
    }

    /// Removes whatever keys hold, and tells where that was anything.
    fn remove(self, keys: Vec<Vec<u8>>) -> BoxStream<'static, bool> {
        match self.server.strings {
            RedisStrings::Ring => self.each(keys, |this, key| async move {
                let exists = this.server.records.exists(&key).await?;
                if exists {
                    this.server.records.delete(&key).await?;
                }
                Ok(exists)
            }),
            RedisStrings::Entity => {
                let removed = self.registers().delete(keys.clone()).zip(stream::iter(keys));
                Box::pin(removed.then(move |(removed, key)| {
                    let this = self.clone();
                    async move {
                        match removed {
                            Err(DbaError::WrongType { .. }) => {
                                this.entities().remove(key, &this.options).await
                            }
                            removed => removed,
                        }
                    }
                }))
            }
        }
    }

    /// Asks for each of the records, many at a time. The answers come in their order.
    fn each<K: 'static, T, F>(
        self,
        keys: impl IntoIterator<Item = K, IntoIter: Send + 'static>,
        ask: fn(Self, K) -> F,
    ) -> BoxStream<'static, T>
    where
        F: Future<Output = Result<T, DbaError>> + Send + 'static,
        T: Send + 'static,
    {
        let asked = keys.into_iter().map(move |key| ask(self.clone(), key));
        Box::pin(stream::iter(asked).buffered(RECORDS_AT_ONCE))
    }
}

/// `GET key`
pub(super) async fn get(call: &mut Call, request: Request) -> CommandResult {
    let [_, key] = args(request, "get")?;
    let value = value(call, key).await?;
    call.reply.bulk_or_null(value);
    Ok(())
}

/// `SET key value [NX|XX] [GET] [EX seconds|PX milliseconds|EXAT time|PXAT time|KEEPTTL]`
pub(super) async fn set(call: &mut Call, request: Request) -> CommandResult {
    if call.server.strings == RedisStrings::Ring {
        return records::set(call, request).await;
    }
    let ([_, key, value], mut options) = args_and_options(request, "set")?;
    let mut condition = Condition::Always;
    let mut returning = false;
    let mut expiry = None;
    while !options.is_empty() {
        if condition == Condition::Always && options.next_is("NX") {
            condition = Condition::IfAbsent;
        } else if condition == Condition::Always && options.next_is("XX") {
            condition = Condition::IfPresent;
        } else if !returning && options.next_is("GET") {
            returning = true;
        } else if expiry.is_none() && options.next_is("KEEPTTL") {
            expiry = Some(Expiry::Kept);
        } else if expiry.is_none()
            && let Some(end) = expiry::option(&mut options, "set")?
        {
            expiry = Some(end);
        } else if let Some(word) = ["IFEQ", "IFNE"].into_iter().find(|word| options.next_is(word)) {
            let text = format!("ERR SET with {word} isn't supported. Nothing was done");
            return Err(ErrorReply::new(text));
        } else {
            return Err(ErrorReply::syntax());
        }
    }
    let register = register(call, key);
    let (expiry, of_text) = (expiry.unwrap_or_default(), limits::of_text(value.len()));
    if returning {
        let replaced = register.replace_until(&Raw(value), condition, expiry).await;
        let (_, before) = replaced.map_err(of_text)?;
        call.reply.bulk_or_null(before.map(|Raw(bytes)| bytes));
        return Ok(());
    }
    let is_set = match register.set_until(&Raw(value), condition, expiry).await {
        Err(DbaError::WrongType { .. }) if condition == Condition::IfAbsent => false,
        is_set => is_set.map_err(of_text)?,
    };
    match is_set {
        true => call.reply.simple("OK"),
        false => call.reply.null(),
    }
    Ok(())
}

/// `SETNX key value`
pub(super) async fn setnx(call: &mut Call, request: Request) -> CommandResult {
    let [_, key, value] = args(request, "setnx")?;
    let (register, of_text) = (register(call, key), limits::of_text(value.len()));
    let is_set = match register.set_if(&Raw(value), Condition::IfAbsent).await {
        Err(DbaError::WrongType { .. }) => false,
        is_set => is_set.map_err(of_text)?,
    };
    call.reply.integer(is_set.into());
    Ok(())
}

/// `GETSET key value`
pub(super) async fn getset(call: &mut Call, request: Request) -> CommandResult {
    let [_, key, value] = args(request, "getset")?;
    let of_text = limits::of_text(value.len());
    let before = register(call, key).replace(&Raw(value)).await.map_err(of_text)?;
    call.reply.bulk_or_null(before.map(|Raw(bytes)| bytes));
    Ok(())
}

/// `GETDEL key`
pub(super) async fn getdel(call: &mut Call, request: Request) -> CommandResult {
    let [_, key] = args(request, "getdel")?;
    let before = register(call, key).take().await?;
    call.reply.bulk_or_null(before.map(|Raw(bytes)| bytes));
    Ok(())
}

/// `MSET key value [key value …]`: each key by itself.
pub(super) async fn mset(call: &mut Call, request: Request) -> CommandResult {
    let mut words = request.into_iter().skip(1);
    // The last value counts.
    let mut values = BTreeMap::new();
    while let Some(key) = words.next() {
        let value = words.next().ok_or_else(|| ErrorReply::arity("mset"))?;
        values.insert(key, value);
    }
    multi_key::check(values.keys())?;
    let set = Strings::of(call).set(values)?.map_ok(|()| true);
    multi_key::count_changes(set, "set").await?;
    call.reply.simple("OK");
    Ok(())
}

/// `DEL key [key …]`: also of feeds, sorted sets and leaderboards.
pub(super) async fn del(call: &mut Call, request: Request) -> CommandResult {
    // Each once, however often it is named.
    let keys: BTreeSet<_> = request.into_iter().skip(1).collect();
    multi_key::check(&keys)?;
    let removed = Strings::of(call).remove(keys.into_iter().collect());
    let count = multi_key::count_changes(removed, "deleted").await?;
    call.reply.count(count);
    Ok(())
}

/// `EXISTS key [key …]`
pub(super) async fn exists(call: &mut Call, request: Request) -> CommandResult {
    let mut exists = Strings::of(call).exist(request.into_iter().skip(1).collect());
    let mut count = 0;
    while let Some(exists) = exists.next().await {
        count += i64::from(exists?);
    }
    call.reply.integer(count);
    Ok(())
}

/// `MGET key [key …]`. What is no string reads as nothing, as in Redis.
pub(super) async fn mget(call: &mut Call, request: Request) -> CommandResult {
    call.reply.array(request.len().saturating_sub(1));
    let mut values = Strings::of(call).values(request.into_iter().skip(1).collect());
    while let Some(value) = values.next().await {
        let value = match value {
            Err(DbaError::WrongType { .. }) => None,
            value => value?,
        };
        call.reply.bulk_or_null(value);
        if call.reply.len() > REPLY_BYTES_MAX {
            let most = REPLY_BYTES_MAX;
            return Err(ErrorReply::new(format!(
                "ERR the records are more than {most} bytes together; ask for fewer"
            )));
        }
    }
    Ok(())
}

/// `TYPE key`: `string`, `none`, or what the key holds that Redis doesn't have.
pub(super) async fn type_of(call: &mut Call, request: Request) -> CommandResult {
    let [_, key] = args(request, "type")?;
    let found = match call.server.strings {
        RedisStrings::Ring => call.server.records.exists(&key).await?.then(|| "string".to_owned()),
        RedisStrings::Entity => {
            let answer = call.entities().run(&key.into(), Command::TypeOf, &call.options()).await?;
            answer.take::<Option<String>>().map_err(DbaError::from)?
        }
    };
    match found.as_deref() {
        None => call.reply.simple("none"),
        Some(kind) => call.reply.simple(type_name(kind)),
    }
    Ok(())
}

/// `INCR key`
pub(super) async fn incr(call: &mut Call, request: Request) -> CommandResult {
    let [_, key] = args(request, "incr")?;
    add(call, key, Some(1)).await
}

/// `DECR key`
pub(super) async fn decr(call: &mut Call, request: Request) -> CommandResult {
    let [_, key] = args(request, "decr")?;
    add(call, key, Some(-1)).await
}

/// `INCRBY key increment`
pub(super) async fn incrby(call: &mut Call, request: Request) -> CommandResult {
    let [_, key, by] = args(request, "incrby")?;
    add(call, key, decimal(&by)).await
}

/// `DECRBY key decrement`
pub(super) async fn decrby(call: &mut Call, request: Request) -> CommandResult {
    let [_, key, by] = args(request, "decrby")?;
    let by = decimal(&by).map(i64::checked_neg);
    if by == Some(None) {
        return Err(ErrorReply::new("ERR decrement would overflow"));
    }
    add(call, key, by.flatten()).await
}

async fn add(call: &mut Call, key: Vec<u8>, by: Option<i64>) -> CommandResult {
    let by = by.ok_or_else(ErrorReply::integer)?;
    let sum = register(call, key).increment_decimal(by).await?;
    call.reply.integer(sum);
    Ok(())
}
