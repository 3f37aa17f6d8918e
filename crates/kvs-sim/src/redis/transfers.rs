//! Transfers between accounts, with transactions and scripts.
//!
//! Each transfer also appends itself to a journal, which therefore has their serial order. The model replays that journal.
//! All balances start at 0, so that is their constant sum.

use std::collections::{BTreeMap, BTreeSet};

use async_trait::async_trait;
use futures_util::future::join_all;
use kvs_check::history::Outcome;

use super::client::{Client, Patience};
use super::log::{Call, Log};
use super::resp::{Reply, Request, request};
use crate::scenario::Fault;
use crate::workloads::{Context, Workload};

const ACCOUNTS: [&str; 3] = ["{redis}a", "{redis}b", "{redis}c"];
const JOURNAL: &str = "{redis}journal";
/// The start of a journal entry, which continues with an id, two accounts and an amount.
const ENTRY: &str = "transfer/";

/// Takes two accounts, the journal, an amount and an entry. The keys are arguments, so it needn't declare them.
const TRANSFER_SCRIPT: &str = "\
    local from, to = redis.call('GET', ARGV[1]) or 0, redis.call('GET', ARGV[2]) or 0 \
    redis.call('SET', ARGV[1], from - ARGV[4]) \
    redis.call('SET', ARGV[2], to + ARGV[4]) \
    return redis.call('RPUSH', ARGV[3], ARGV[5])";
/// Takes the journal and the accounts.
const AUDIT_SCRIPT: &str =
    "return {redis.call('MGET', unpack(KEYS, 2)), redis.call('LLEN', KEYS[1])}";

#[derive(Debug, Default)]
pub(crate) struct Transfers(Log);

#[async_trait]
impl Workload for Transfers {
    async fn work(&self, context: &Context) {
        join_all(Client::for_each_database(context, &self.0).into_iter().map(work)).await;
    }

    async fn settle(&self, context: &Context) {
        if let Some(port) = &context.redis {
            port.until_idle().await;
        }
    }

    async fn read(&self, context: &Context) {
        for mut client in Client::for_each_database(context, &self.0) {
            client.insist(audit()).await;
            client.insist(vec![request(&format!("LRANGE {JOURNAL} 0 -1"))]).await;
        }
    }

    fn violations(&self) -> Vec<String> {
        self.0.check(|calls| {
            let databases = BTreeSet::from_iter(calls.iter().map(|it| it.exchange.database));
            let of = |database| calls.iter().filter(move |it| it.exchange.database == database);
            databases.into_iter().flat_map(|it| check(&Vec::from_iter(of(it).copied()))).collect()
        })
    }

    fn acknowledged(&self) -> usize {
        self.0.acknowledged(|word| word.starts_with(ENTRY))
    }

    fn history(&self) -> Vec<String> {
        self.0.lines()
    }
}

async fn work(mut client: Client) {
    let (context, accounts) = (client.context.clone(), ACCOUNTS.join(" "));
    while context.is_working() {
        let (transfer, patience) = (Transfer::draw(&context), Patience::draw(&context.draw, 0));
        let requests = match context.draw.below(10) {
            0..=2 => transfer.watch(&mut client).await,
            3..=4 => Some(transfer.with_id()),
            5..=6 => Some(vec![transfer.script(&context)]),
            // In databases 1 to 15, two pipelined scripts share a commit.
            7 => Some(vec![transfer.script(&context), Transfer::draw(&context).script(&context)]),
            8 => Some(audit()),
            _ if client.database > 0 && context.draw.chance(50) => {
                Some(vec![request(&format!("MGET {accounts}"))])
            }
            _ => Some(vec![script("EVAL_RO", AUDIT_SCRIPT, &format!("4 {JOURNAL} {accounts}"))]),
        };
        match requests {
            Some(requests) => send(&mut client, requests, patience).await,
            None => client.disconnect(),
        }
        context.pause(1_500).await;
    }
}

/// Sends `requests`. If they end with `EXEC ID`, it may repeat them, even while the first attempt is running.
async fn send(client: &mut Client, requests: Vec<Request>, patience: Patience) {
    let has_id = requests.last().is_some_and(|last| last.iter().any(|word| word == "ID"));
    let scenario = &client.context.world.scenario;
    // A suspend may outlast the window of an id.
    let may_repeat = has_id && !scenario.has(|it| matches!(it, Fault::Sleep(_)));
    let replies = client.send(requests.clone(), patience).await;
    let is_done = replies.is_some_and(|all| all.iter().all(|it| it.error_code().is_none()));
    if may_repeat && client.context.is_working() && (!is_done || client.context.draw.chance(20)) {
        client.send(requests, Patience::Unlimited).await;
    }
}

fn transaction(commands: &[String], exec: &str) -> Vec<Request> {
    let commands = commands.iter().map(String::as_str);
    ["MULTI"].into_iter().chain(commands).chain([exec]).map(request).collect()
}

fn script(command: &str, source: &str, arguments: &str) -> Request {
    [vec![command.to_owned(), source.to_owned()], request(arguments)].concat()
}

/// Reads the balances and the length of the journal.
fn audit() -> Vec<Request> {
    transaction(&[format!("MGET {}", ACCOUNTS.join(" ")), format!("LLEN {JOURNAL}")], "EXEC")
}

struct Transfer {
    from: &'static str,
    to: &'static str,
    amount: i64,
    entry: String,
}

impl Transfer {
    fn draw(context: &Context) -> Self {
        let mut accounts = ACCOUNTS;
        accounts.rotate_left(context.draw.index(ACCOUNTS.len()));
        let ([from, to, _], amount) = (accounts, context.draw.between(1, 1_000).cast_signed());
        let entry = format!("{ENTRY}{}/{from}/{to}/{amount}", context.world.next_id());
        Self { from, to, amount, entry }
    }

    /// Watches and reads both accounts, and returns the transaction that overwrites them.
    async fn watch(&self, client: &mut Client) -> Option<Vec<Request>> {
        let Self { from, to, amount, entry } = self;
        let reads = ["WATCH", "MGET"].map(|command| request(&format!("{command} {from} {to}")));
        let replies = client.send(reads.into(), Patience::Unlimited).await?;
        let [Reply::Text(_), balances] = replies.as_slice() else { return None };
        let [left, right] = balances.elements() else { return None };
        let writes = [
            format!("SET {from} {}", left.number()? - amount),
            format!("SET {to} {}", right.number()? + amount),
            format!("RPUSH {JOURNAL} {entry}"),
        ];
        client.context.pause(200).await;
        Some(transaction(&writes, "EXEC"))
    }

    fn with_id(&self) -> Vec<Request> {
        let Self { from, to, amount, entry } = self;
        let writes = [
            format!("DECRBY {from} {amount}"),
            format!("INCRBY {to} {amount}"),
            format!("RPUSH {JOURNAL} {entry}"),
        ];
        transaction(&writes, &format!("EXEC ID {entry}"))
    }

    /// Returns a script that declares any number of its keys.
    fn script(&self, context: &Context) -> Request {
        let Self { from, to, amount, entry } = self;
        let (keys, declared) = ([*from, *to, JOURNAL], context.draw.index(4));
        let words = keys.into_iter().take(declared).chain(keys).collect::<Vec<_>>().join(" ");
        script("EVAL", TRANSFER_SCRIPT, &format!("{declared} {words} {amount} {entry}"))
    }
}

/// Checks the calls to one database.
fn check(calls: &[Call]) -> Vec<String> {
    let journals = calls.iter().filter(|call| call.words().first() == Some(&"LRANGE"));
    let journals: Vec<_> = journals.filter_map(Call::answer).map(Reply::strings).collect();
    let Some(journal) = journals.iter().max_by_key(|journal| journal.len()) else {
        return vec!["no node has read the journal".to_owned()];
    };
    let mut violations = Vec::new();
    if !journals.iter().all(|other| journal.starts_with(other)) {
        violations.push(format!("the nodes read different journals: {journals:?}"));
    }
    let may_be_applied =
        |call: &&Call| !matches!(call.outcome(), Outcome::NotApplied | Outcome::Ok(Reply::Null));
    let mut unapplied: BTreeSet<_> =
        calls.iter().filter(may_be_applied).filter_map(entry).collect();
    for entry in journal.iter().filter(|entry| !unapplied.remove(**entry)) {
        violations.push(format!("{entry} was applied twice, or although it was refused"));
    }
    let mut observed = Vec::new();
    for call in calls {
        let Some(reply) = call.answer().filter(|reply| **reply != Reply::Null) else { continue };
        match observe(call, reply, journal) {
            Some(length) => observed.extend(length.map(|length| (call, length))),
            None => violations.push(format!("the reply contradicts the journal: {call}")),
        }
    }
    for (later, length) in &observed {
        let is_newer = |(earlier, seen): &&(&Call, usize)| {
            let is_repeated = entry(later).is_some() && later.words().contains(&"ID");
            seen > length && earlier.returned < Some(later.exchange.invoked) && !is_repeated
        };
        if let Some((earlier, _)) = observed.iter().find(is_newer) {
            violations.push(format!("{later} is ordered before {earlier}"));
        }
    }
    violations
}

/// Returns the journal entry of a transfer.
fn entry<'a>(call: &Call<'a>) -> Option<&'a str> {
    call.words().into_iter().find(|word| word.starts_with(ENTRY))
}

/// Returns the length of the journal that a successful call has seen, if its reply shows that. Returns `None` if the
/// reply is wrong.
fn observe(call: &Call, reply: &Reply, journal: &[&str]) -> Option<Option<usize>> {
    let length = |reply: &Reply| usize::try_from(reply.number()?).ok();
    let numbers = |reply: &Reply| -> Option<Vec<i64>> {
        reply.elements().iter().map(Reply::number).collect()
    };
    if let Some(entry) = entry(call) {
        let length = length(reply.elements().last().unwrap_or(reply))?;
        return (journal.get(length.checked_sub(1)?) == Some(&entry)).then_some(Some(length));
    }
    match (call.words().as_slice(), reply.elements()) {
        (["MULTI" | "EVAL_RO", ..], [balances, count]) => {
            let length = length(count)?;
            (numbers(balances)? == replay(journal.get(..length)?)?).then_some(Some(length))
        }
        (["MULTI" | "EVAL_RO", ..], _) => None,
        (["MGET", _, _, _], _) => (numbers(reply)?.iter().sum::<i64>() == 0).then_some(None),
        _ => Some(None),
    }
}

/// Returns the balances after these journal entries.
fn replay(entries: &[&str]) -> Option<Vec<i64>> {
    let mut balances = BTreeMap::from(ACCOUNTS.map(|account| (account, 0)));
    for entry in entries {
        let [_, _, from, to, amount] = *Vec::from_iter(entry.split('/')).as_slice() else {
            return None;
        };
        let amount: i64 = amount.parse().ok()?;
        *balances.get_mut(from)? -= amount;
        *balances.get_mut(to)? += amount;
    }
    Some(balances.into_values().collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIVE: &str = "transfer/1/{redis}a/{redis}b/5";

    /// Checks a transfer and an audit with these replies, and a journal with so many `copies` of that transfer.
    fn holds(transfer: &str, audit: &str, copies: usize) -> bool {
        let journal = format!("*{copies}{}", format!(" +{FIVE}").repeat(copies));
        let eval = format!("EVAL {FIVE}");
        let exchanges = [(&*eval, transfer), ("EVAL_RO", audit), ("LRANGE", &*journal)];
        Transfers(Log::of(&exchanges)).violations().is_empty()
    }

    #[test]
    fn a_transfer_must_be_atomic_visible_and_applied_once() {
        let (before, after) = ("*2 *3 $-1 $-1 $-1 :0", "*2 *3 +-5 +5 $-1 :1");
        assert!(holds(":1", after, 1));
        assert!(holds("-UNKNOWN", before, 1));
        assert!(holds("-UNAVAILABLE", before, 0));
        assert!(!holds(":1", "*2 *3 +-5 $-1 $-1 :1", 1), "torn");
        assert!(!holds(":1", before, 1), "stale");
        assert!(!holds(":1", before, 0), "lost");
        assert!(!holds(":1", after, 2), "repeated");
        assert!(!holds("-UNAVAILABLE", after, 1), "refused");
        assert!(!holds("*-1", after, 1), "aborted");
    }
}
