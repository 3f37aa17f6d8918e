//! Records concurrent operations on entities, and checks that they are linearizable.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard};
use std::thread;
use std::time::{Duration, Instant};

use kvs::env::{Random, SeededRandom};
use kvs_check::history::Outcome;
use kvs_check::model::{counter, feed, register};
use kvs_check::record::{Call, Exchange, Record};
use kvs_check::{Limits, Text};
use kvs_testkit::StopOnDrop;
use redis::{FromRedisValue, cmd};

use crate::client::Client;
use crate::{until, until_true};

/// The number of concurrent clients.
const CLIENTS: u64 = 8;
/// The number of successful calls to wait for between two faults.
const CALLS_PER_STEP: usize = 150;
/// The pause between a client's calls, so that a history spans many faults without growing too large to check.
const PAUSE: Duration = Duration::from_millis(10);
/// The reply timeout.
const REPLY_TIMEOUT: Duration = Duration::from_secs(8);

const FEED: &str = "cup/feed";
/// A feed from which entries are removed.
const WALL: &str = "cup/wall";
/// The `LIMIT` of feed reads.
const PAGE: u64 = 50;
const COUNTERS: [&str; 2] = ["cup/visitors", "cup/goals"];
const REGISTERS: [&str; 2] = ["cup/holder", "cup/referee"];

/// The operations of all clients.
pub(crate) struct History {
    start: Instant,
    successes: AtomicUsize,
    stop: AtomicBool,
    records: Mutex<Vec<Record>>,
}

impl History {
    /// Records the operations of clients on these nodes while `scenario` runs.
    pub(crate) fn of(resp_addrs: &[SocketAddr], scenario: impl FnOnce(&Self)) -> Self {
        let (successes, stop, records) = Default::default();
        let history = Self { start: Instant::now(), successes, stop, records };
        thread::scope(|scope| {
            for number in 0..CLIENTS {
                let caller = Caller::new(number, resp_addrs, &history);
                scope.spawn(move || caller.work());
            }
            // Stop the clients even if the scenario panics.
            let _stop = StopOnDrop(&history.stop);
            scenario(&history);
        });
        history
    }

    fn now(&self) -> u64 {
        u64::try_from(self.start.elapsed().as_micros()).unwrap()
    }

    /// Waits for [`CALLS_PER_STEP`] more successful calls.
    #[track_caller]
    pub(crate) fn wait_for_progress(&self) {
        self.wait_for_calls(CALLS_PER_STEP);
    }

    /// Waits for `more` successful calls.
    #[track_caller]
    pub(crate) fn wait_for_calls(&self, more: usize) {
        let goal = self.successes.load(Ordering::Relaxed) + more;
        let count = || self.successes.load(Ordering::Relaxed);
        until(
            || format!("only {} of {goal} calls succeeded", count()),
            || (count() >= goal).then_some(()),
        );
    }

    /// Waits for `more` calls with any outcome.
    #[track_caller]
    pub(crate) fn wait_for_attempts(&self, more: usize) {
        let goal = self.records().len() + more;
        until_true("the calls don't return", || self.records().len() >= goal);
    }

    /// Asserts that all nodes return the same feed, that its ids are 1, 2, 3, …, and that each acknowledged entry
    /// appears once, under the id that was returned.
    #[track_caller]
    pub(crate) fn assert_feed_matches(&self, resp_addrs: &[SocketAddr]) {
        let feeds: Vec<_> = resp_addrs.iter().map(|addr| shown(addr, FEED)).collect();
        let [feed, others @ ..] = feeds.as_slice() else { panic!("no nodes") };
        assert!(others.iter().all(|other| other == feed), "the nodes return different feeds");
        assert!(feed.iter().rev().map(|(eid, _)| *eid).eq(1..=feed.len() as u64), "{feed:?}");
        let values: BTreeSet<_> = feed.iter().map(|(_, value)| value).collect();
        assert_eq!(values.len(), feed.len(), "an entry is duplicated");
        for record in self.records().iter().filter(|record| record.entity == FEED) {
            let Call::Feed(Exchange { command: feed::Command::Add { value }, outcome }) =
                &record.call
            else {
                continue;
            };
            if let Outcome::Ok(feed::Answer::Number(eid)) = outcome {
                let entry = (*eid, String::from(value.clone()));
                assert!(feed.contains(&entry), "{entry:?} is missing");
            }
        }
    }

    /// Asserts that each entity's history is linearizable.
    #[track_caller]
    pub(crate) fn assert_linearizable(&self) {
        for report in kvs_check::check(&self.records(), Limits::default()).unwrap() {
            assert!(report.verdict.holds(), "{report}");
        }
    }

    fn records(&self) -> MutexGuard<'_, Vec<Record>> {
        self.records.lock().unwrap()
    }
}

/// Waits until every entity can be read through each of these nodes.
#[track_caller]
pub(crate) fn wait_until_readable(resp_addrs: &[SocketAddr]) {
    let registers = COUNTERS.iter().chain(&REGISTERS).map(|name| ("GET", *name));
    let reads: Vec<_> = registers.chain([("FEED.LEN", FEED)]).collect();
    for addr in resp_addrs {
        let mut client = Client::new(*addr).reply_timeout(REPLY_TIMEOUT);
        for (command, name) in &reads {
            client.retry::<redis::Value>(cmd(command).arg(name));
        }
    }
}

/// Reads a whole feed through one node, retrying until that succeeds.
pub(crate) fn shown(addr: &SocketAddr, feed: &str) -> Vec<(u64, String)> {
    Client::new(*addr).retry(cmd("FEED.ALL").arg(feed))
}

/// A client that picks a random node for each call.
struct Caller<'a> {
    number: u64,
    clients: Vec<Client>,
    at: usize,
    random: SeededRandom,
    /// The id of this client's latest entry in [`WALL`].
    posted: u64,
    history: &'a History,
}

impl<'a> Caller<'a> {
    fn new(number: u64, resp_addrs: &[SocketAddr], history: &'a History) -> Self {
        let client = |addr: &SocketAddr| Client::new(*addr).reply_timeout(REPLY_TIMEOUT);
        let clients = resp_addrs.iter().map(client).collect();
        Self { number, clients, at: 0, random: SeededRandom::new(number), posted: 1, history }
    }

    fn work(mut self) {
        for n in 0.. {
            if self.history.stop.load(Ordering::Relaxed) {
                return;
            }
            self.at = usize::try_from(self.random(self.clients.len() as u64)).unwrap();
            let value = format!("{}-{n}", self.number);
            match self.random(4) {
                0 | 1 => self.feed(&value),
                2 => self.counter(),
                _ => self.register(&value),
            }
            thread::sleep(PAUSE);
        }
    }

    fn random(&self, below: u64) -> u64 {
        self.random.next_u64() % below
    }

    fn feed(&mut self, value: &str) {
        use feed::{Answer, Command};
        let name = if self.random(2) == 0 { WALL } else { FEED };
        let call = |command| |outcome| Call::Feed(Exchange { command, outcome });
        match self.random(8) {
            0 => {
                let command = Command::All { from: None, limit: Some(PAGE) };
                let request = cmd("FEED.ALL").arg(name).arg("LIMIT").arg(PAGE).to_owned();
                let answer = |entries: Vec<(u64, String)>| {
                    Answer::Entries(
                        entries.into_iter().map(|(eid, value)| (eid, value.into())).collect(),
                    )
                };
                self.call(name, &request, answer, call(command));
            }
            1 => {
                let request = cmd("FEED.LEN").arg(name).to_owned();
                self.call(name, &request, Answer::Number, call(Command::Len));
            }
            2 if name == WALL => {
                let eid = self.posted.saturating_sub(self.random(PAGE)).max(1);
                let request = cmd("FEED.REMOVE").arg(name).arg(eid).to_owned();
                let answer = |removed: u64| Answer::Done(removed == 1);
                self.call(name, &request, answer, call(Command::Remove { eid }));
            }
            _ => {
                let request = cmd("FEED.ADD").arg(name).arg(value).to_owned();
                let mut posted = self.posted;
                let answer = |eid| {
                    posted = eid;
                    Answer::Number(eid)
                };
                self.call(name, &request, answer, call(Command::Add { value: value.into() }));
                self.posted = if name == WALL { posted } else { self.posted };
            }
        }
    }

    fn counter(&mut self) {
        let name = COUNTERS[usize::from(self.random(2) == 0)];
        let request = cmd("INCR").arg(name).to_owned();
        let command = counter::Command::Add { by: 1 };
        let call = |outcome| Call::Counter(Exchange { command, outcome });
        self.call(name, &request, |sum: i64| sum, call);
    }

    fn register(&mut self, value: &str) {
        use register::{Answer, Command, When};
        let name = REGISTERS[usize::from(self.random(2) == 0)];
        let done = |answer: Option<String>| Answer::Done(answer.is_some());
        let set = |when| Command::Set { value: value.into(), when };
        let call = |command| |outcome| Call::Register(Exchange { command, outcome });
        match self.random(6) {
            0 => {
                let request = cmd("SET").arg(name).arg(value).arg("NX").to_owned();
                self.call(name, &request, done, call(set(When::Absent)));
            }
            1 => {
                let request = cmd("SET").arg(name).arg(value).to_owned();
                self.call(name, &request, done, call(set(When::Always)));
            }
            2 => {
                let request = cmd("DEL").arg(name).to_owned();
                self.call(name, &request, |n: u64| Answer::Done(n == 1), call(Command::Delete));
            }
            _ => {
                let request = cmd("GET").arg(name).to_owned();
                let answer = |found: Option<String>| Answer::Value(found.map(Text::from));
                self.call(name, &request, answer, call(Command::Get));
            }
        }
    }

    /// Sends a command to the current node, and records its outcome.
    fn call<T: FromRedisValue, A>(
        &mut self,
        entity: &str,
        request: &redis::Cmd,
        answer: impl FnOnce(T) -> A,
        note: impl FnOnce(Outcome<A>) -> Call,
    ) {
        let invoked = self.history.now();
        let outcome = match self.clients[self.at].call(request) {
            Outcome::Ok(found) => {
                self.history.successes.fetch_add(1, Ordering::Relaxed);
                Outcome::Ok(answer(found))
            }
            Outcome::NotApplied => Outcome::NotApplied,
            Outcome::Unknown => Outcome::Unknown,
        };
        let returned = Some(self.history.now());
        let (entity, client) = (entity.to_owned(), self.number);
        let record = Record { entity, client, invoked, returned, call: note(outcome) };
        self.history.records().push(record);
    }
}
