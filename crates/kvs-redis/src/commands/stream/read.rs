//! `XREAD` and `XREADGROUP`. The streams are read one by one, so they may be in different buckets.

use std::time::Duration;

use kvs::collections::stream::{StreamError, StreamId};
use kvs::{DbaError, Order, Outcome};
use tokio::time::Instant;

use super::{Entry, GROUP, clamped, id, no_key_or_group, refusal, size, stream, write_entries};
use crate::call::Flag::*;
use crate::call::KeyFlag::*;
use crate::call::access::check_read_write;
use crate::call::{Call, Command, Group, KeySpec, Needs, run};
use crate::commands::util::args::timeout_ms;
use crate::commands::util::pop;
use crate::commands::util::watch::Watch;
use crate::wire::{CommandResult, ErrorReply, Protocol, Reply, Request, is};

/// The entries that were found, by key.
type Found<'a> = Vec<(&'a [u8], Vec<Entry>)>;

/// The arguments of either command.
#[derive(Default)]
struct Arguments<'a> {
    count: Option<u64>,
    timeout: Option<Duration>,
    /// The names of the group and the consumer.
    group: Option<(&'a [u8], &'a [u8])>,
    is_noack: bool,
    /// The keys, each with its id.
    streams: Vec<(&'a [u8], &'a [u8])>,
}

impl<'a> Arguments<'a> {
    fn parse(request: &'a [Vec<u8>], has_group: bool) -> Result<Self, ErrorReply> {
        let (mut this, mut words) = (Self::default(), request.get(1..).unwrap_or_default());
        let needs_group = |option: &str| match has_group {
            true => Ok(()),
            false => Err(ErrorReply::new(format!(
                "ERR The {option} option is only supported by XREADGROUP. You called XREAD instead."
            ))),
        };
        let streams = loop {
            words = match words {
                [name, ms, rest @ ..] if is(name, "BLOCK") => {
                    this.timeout = Some(timeout_ms(ms)?);
                    rest
                }
                [name, count, rest @ ..] if is(name, "COUNT") => {
                    this.count = Some(clamped(count)?).filter(|count| *count > 0);
                    rest
                }
                [name, group, consumer, rest @ ..] if is(name, "GROUP") => {
                    needs_group("GROUP")?;
                    this.group = Some((group.as_slice(), consumer.as_slice()));
                    rest
                }
                [name, rest @ ..] if is(name, "NOACK") => {
                    needs_group("NOACK")?;
                    this.is_noack = true;
                    rest
                }
                [name, rest @ ..] if is(name, "STREAMS") && !rest.is_empty() => break rest,
                _ => return Err(ErrorReply::syntax()),
            };
        };
        let (keys, ids) = streams.split_at(streams.len() / 2);
        if keys.len() != ids.len() {
            let (name, id) = if has_group { ("xreadgroup", '>') } else { ("xread", '$') };
            return Err(ErrorReply::new(format!(
                "ERR Unbalanced '{name}' list of streams: for each stream key an ID or '{id}' must be specified."
            )));
        }
        this.streams =
            keys.iter().zip(ids).map(|(key, id)| (key.as_slice(), id.as_slice())).collect();
        Ok(this)
    }

    /// Starts the timeout, if the command may wait.
    fn watch(&self, call: &Call) -> Result<Option<Watch>, DbaError> {
        let timeout = self.timeout.filter(|_| call.blocking.is_some());
        timeout.map(|timeout| Watch::new(self.streams.len(), timeout)).transpose()
    }
}

fn write_found(reply: &mut Reply, found: Found<'_>) {
    let is_map = reply.protocol == Protocol::Resp3;
    match found.len() {
        0 => reply.null_array(),
        len if is_map => reply.map(len),
        len => reply.array(len),
    }
    for (key, entries) in found {
        if !is_map {
            reply.array(2);
        }
        reply.bulk(key);
        write_entries(reply, entries);
    }
}

/// `XREAD [COUNT count] [BLOCK milliseconds] STREAMS key [key …] id [id …]`
async fn xread(call: &mut Call, request: Request) -> CommandResult {
    let arguments = Arguments::parse(&request, false)?;
    let watch = arguments.watch(call)?;
    let (mut found, mut positions, mut budget) = (Found::new(), Vec::new(), Budget::default());
    for &(key, word) in &arguments.streams {
        let after = match id::exact(word) {
            Ok(after) => {
                let entries =
                    entries_after(call, key, after, budget.limit(arguments.count)).await?;
                budget.charge(&entries);
                found.extend((!entries.is_empty()).then_some((key, entries)));
                after
            }
            Err(error) => match (stream(call, key).info().await?, word) {
                (info, b"$") => info.unwrap_or_default().last_id,
                (_, b">") => {
                    return Err(ErrorReply::new(
                        "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.",
                    ));
                }
                _ => return Err(error),
            },
        };
        positions.push((key, after));
    }
    if let Some(mut watch) = watch.filter(|_| found.is_empty()) {
        for &(key, after) in &positions {
            watch.add(call, key, None, move |entities, key| async move {
                let info = entities.stream::<Vec<u8>>(&*key).info().await?;
                Ok(info.is_some_and(|info| info.last_entry_id > after))
            });
        }
        while found.is_empty()
            && let Some(&(key, after)) =
                watch.next(call).await.and_then(|index| positions.get(index))
        {
            match entries_after(call, key, after, arguments.count.unwrap_or(u64::MAX)).await {
                Ok(entries) => found.extend((!entries.is_empty()).then_some((key, entries))),
                Err(DbaError::WrongType { .. }) => {}
                Err(error) if error.is_retryable() => Watch::back_off().await,
                Err(error) => return Err(error.into()),
            }
        }
    }
    write_found(&mut call.reply, found);
    Ok(())
}

async fn entries_after(
    call: &Call,
    key: &[u8],
    after: StreamId,
    limit: u64,
) -> Result<Vec<Entry>, DbaError> {
    let (start, limit) = after.next().map_or((after, 0), |start| (start, limit));
    Ok(stream(call, key).page(start..=StreamId::MAX, Order::Ascending, limit).await?.entries)
}

/// Limits a reply from many streams. Once it is large, the remaining streams are left to the client's next read.
#[derive(Default)]
struct Budget(usize);

impl Budget {
    const BYTES_MAX: usize = 16 << 20;

    fn limit(&self, count: Option<u64>) -> u64 {
        if self.0 < Self::BYTES_MAX { count.unwrap_or(u64::MAX) } else { 0 }
    }

    fn charge(&mut self, entries: &[Entry]) {
        self.0 += entries.iter().map(size).sum::<usize>();
    }
}

/// A consumer of a group, with the options of its reads.
struct Consumer<'a> {
    call: &'a Call,
    group: &'a [u8],
    name: &'a [u8],
    is_noack: bool,
}

impl Consumer<'_> {
    fn missing(&self, key: &[u8]) -> ErrorReply {
        no_key_or_group(key, self.group, " in XREADGROUP with GROUP option")
    }

    async fn has_unread(&self, key: &[u8]) -> Result<bool, ErrorReply> {
        let has_unread = stream(self.call, key).group(self.group).has_unread().await;
        refusal(has_unread)?.map_err(|_missing| self.missing(key))
    }

    /// Delivers unread entries. A delivery whose reply is lost between nodes is repeated for up to `retry_max`, and
    /// returns the same entries.
    async fn deliver(
        &self,
        key: &[u8],
        limit: u64,
        retry_max: Duration,
    ) -> Result<Result<Vec<Entry>, StreamError>, DbaError> {
        let attempt = |options| async move {
            let group = stream(self.call, key).with(options).group(self.group);
            refusal(match self.is_noack {
                true => group.take(self.name, limit).await,
                false => group.read(self.name, limit).await,
            })
        };
        pop::until_resolved(self.call, retry_max, pop::options(self.call)?, attempt).await
    }

    /// Reads the pending entries after an id, or else unread entries. Returns `None` if the reply omits the stream.
    async fn read(
        &self,
        key: &[u8],
        after: Option<StreamId>,
        limit: u64,
    ) -> Result<Option<Vec<Entry>>, ErrorReply> {
        let entries = match after {
            Some(after) => {
                let group = stream(self.call, key).group(self.group);
                refusal(group.read_pending(self.name, after, limit).await)?
            }
            None => self.deliver(key, limit, pop::RETRY_MAX).await?,
        };
        let entries = entries.map_err(|_missing| self.missing(key))?;
        Ok((after.is_some() || !entries.is_empty()).then_some(entries))
    }

    /// Reads all streams without waiting.
    async fn read_all<'k>(&self, arguments: &Arguments<'k>) -> Result<Found<'k>, ErrorReply> {
        // A delivery with an idempotency key writes its reply, and polling an idle group shouldn't.
        let checks_first =
            arguments.streams.len() > 1 || pop::options(self.call)?.idempotency_key.is_some();
        let (mut reads, mut idle, started) = (Vec::new(), Vec::new(), Instant::now());
        for &(key, word) in &arguments.streams {
            let after = history_start(word);
            let is_idle = (checks_first || after.is_err()) && !self.has_unread(key).await?;
            match after? {
                None if is_idle => idle.push(key),
                after => reads.push((key, after)),
            }
        }
        for key in idle {
            // This only marks the consumer as seen, which is no reason to fail the command.
            if stream(self.call, key).group(self.group).read(self.name, 0).await.is_err() {
                break;
            }
        }
        // Those checks may have waited for a failover.
        self.call.check_not_abandoned(started)?;
        let (mut found, mut budget) = (Found::new(), Budget::default());
        for (key, after) in reads {
            let limit = budget.limit(arguments.count);
            if limit == 0 {
                break;
            }
            match self.read(key, after, limit).await {
                Ok(Some(entries)) => {
                    budget.charge(&entries);
                    found.push((key, entries));
                }
                Ok(None) => {}
                // An error reply would lose the entries that were already delivered.
                Err(_) if found.iter().any(|(_, entries)| !entries.is_empty()) => break,
                Err(error) => return Err(error),
            }
        }
        Ok(found)
    }

    /// Waits until one of the streams has unread entries, and reads that one.
    async fn wait<'k>(
        &self,
        arguments: &Arguments<'k>,
        mut watch: Watch,
    ) -> Result<Found<'k>, ErrorReply> {
        for &(key, _) in &arguments.streams {
            let group = self.group.to_vec();
            watch.add(self.call, key, Some(self.group), move |entities, key| {
                let group = entities.stream::<Vec<u8>>(&*key).group(group.clone());
                async move {
                    // The client also wakes when the group is gone.
                    match refusal(group.has_unread().await) {
                        Err(DbaError::WrongType { .. }) => Ok(true),
                        has_unread => Ok(has_unread?.unwrap_or(true)),
                    }
                }
            });
        }
        while let Some(&(key, _)) =
            watch.next(self.call).await.and_then(|index| arguments.streams.get(index))
        {
            // A delivery is never cancelled, because it may already have been applied.
            let limit = arguments.count.unwrap_or(u64::MAX);
            match self.deliver(key, limit, pop::BLOCKED_RETRY_MAX).await {
                Ok(Ok(entries)) if entries.is_empty() => {}
                Ok(Ok(entries)) => return Ok(vec![(key, entries)]),
                Ok(Err(_)) => return Err(self.missing(key)),
                Err(error) if error.is_retryable() && error.outcome() == Outcome::NotApplied => {
                    Watch::back_off().await
                }
                Err(error) => return Err(error.into()),
            }
        }
        Ok(Found::new())
    }
}

/// Parses the id after which pending entries are read, or `>` for unread entries.
fn history_start(word: &[u8]) -> Result<Option<StreamId>, ErrorReply> {
    match word {
        b">" => Ok(None),
        b"$" => Err(ErrorReply::new(
            "ERR The $ ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by \
             specifying a proper ID, or use the > ID to get new messages. The $ ID would just return an empty result set.",
        )),
        // Redis takes the highest id for `>`.
        word => Ok(Some(id::exact(word)?).filter(|id| *id != StreamId::MAX)),
    }
}

/// `XREADGROUP GROUP group consumer [COUNT count] [BLOCK milliseconds] [NOACK] STREAMS key [key …] id [id …]`
async fn xreadgroup(call: &mut Call, request: Request) -> CommandResult {
    let arguments = Arguments::parse(&request, true)?;
    let no_group = || ErrorReply::new("ERR Missing GROUP option for XREADGROUP");
    let ((group, name), watch) = (arguments.group.ok_or_else(no_group)?, arguments.watch(call)?);
    let consumer = Consumer { call, group, name, is_noack: arguments.is_noack };
    let mut found = consumer.read_all(&arguments).await?;
    if let Some(watch) = watch.filter(|_| found.is_empty()) {
        found = consumer.wait(&arguments, watch).await?;
    }
    write_found(&mut call.reply, found);
    Ok(())
}

fn has_block(request: &Request) -> bool {
    request.iter().take_while(|word| !is(word, "STREAMS")).any(|word| is(word, "BLOCK"))
}

/// `XREADGROUP` changes its streams, although its key spec doesn't say so. The handler rejects a request that doesn't parse.
const READS_AND_WRITES: Needs = Needs::Custom(|user, database, request| {
    let streams = Arguments::parse(request, true).unwrap_or_default().streams;
    streams.into_iter().try_for_each(|(key, _)| check_read_write(user, database, key))
});

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: GROUP,
    commands: &[
        Command::new("XREAD", -4, "[COUNT count] [BLOCK milliseconds] STREAMS key… id…",
            "Returns the entries after the given ids, or waits for some.",
            &[ReadOnly, Blocking, Ordered], &[KeySpec::after_keyword("STREAMS", 1, &[RO, Access]).first_part(2)], run!(xread))
            .only_if(Blocking, has_block),
        Command::new("XREADGROUP", -7, "GROUP group consumer [COUNT count] [BLOCK milliseconds] [NOACK] STREAMS key… id…",
            "Delivers a group's unread entries to a consumer, or waits for some; or returns the consumer's pending entries.",
            &[Write, Blocking, Ordered, Consumes], &[KeySpec::after_keyword("STREAMS", 4, &[RO, Access]).first_part(2)], run!(xreadgroup))
            .needs(READS_AND_WRITES)
            .only_if(Blocking, has_block),
    ],
};
