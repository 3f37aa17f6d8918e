//! Records concurrent operations on entities, and checks that they are linearizable.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard};
use std::thread;
use std::time::{Duration, Instant};

use kvs_check::history::Outcome;
use kvs_check::model::{counter, feed, register};
use kvs_check::record::{Call, Exchange, Record};
use kvs_check::{Limits, Text};
use redis::{FromRedisValue, cmd};

use crate::client::Client;
use crate::until;

/// The number of concurrent clients.
const CLIENTS: u64 = 8;
/// The number of successful calls to wait for between two faults.
const SOME: usize = 150;
/// The pause between a client's calls, so that a history spans many faults without growing too large to check.
const PAUSE: Duration = Duration::from_millis(10);
/// The reply timeout.
const ANSWER_MAX: Duration = Duration::from_secs(8);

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
    answers: AtomicUsize,
    stop: AtomicBool,
    records: Mutex<Vec<Record>>,
}

impl Default for History {
    fn default() -> Self {
        let (answers, stop, records) = Default::default();
        Self { start: Instant::now(), answers, stop, records }
    }
}

impl History {
    /// Records the operations of clients on these nodes while `scenario` runs.
    pub(crate) fn of(doors: &[SocketAddr], something: impl FnOnce(&Self)) -> Self {
        let history = Self::default();
        thread::scope(|scope| {
            for number in 0..CLIENTS {
                let caller = Caller::new(number, doors, &history);
                scope.spawn(move || caller.work());
            }
            // Stop the clients even if the scenario panics.
            let _stop = Stop(&history);
            something(&history);
        });
        history
    }

    fn now(&self) -> u64 {
        u64::try_from(self.start.elapsed().as_micros()).unwrap()
    }

    /// Waits for [`CALLS_PER_STEP`] more successful calls.
    #[track_caller]
    pub(crate) fn goes_on(&self) {
        self.goes_on_for(SOME);
    }

    /// Waits for `more` successful calls.
    #[track_caller]
    pub(crate) fn goes_on_for(&self, more: usize) {
        let goal = self.answers.load(Ordering::Relaxed) + more;
        let here = || self.answers.load(Ordering::Relaxed);
        until(
            || format!("{} calls are answered, not {goal}", here()),
            || (here() >= goal).then_some(()),
        );
    }

    /// Asserts that all nodes return the same feed, that its ids are 1, 2, 3, …, and that each acknowledged entry
    /// appears once, under the id that was returned.
    #[track_caller]
    pub(crate) fn is_what_all_show(&self, doors: &[SocketAddr]) {
        let feeds: Vec<_> = doors.iter().map(|door| shown(door, FEED)).collect();
        let [feed, others @ ..] = feeds.as_slice() else { panic!("no nodes") };
        assert!(others.iter().all(|other| other == feed), "nodes differ");
        assert!(feed.iter().rev().map(|(eid, _)| *eid).eq(1..=feed.len() as u64), "{feed:?}");
        let values: BTreeSet<_> = feed.iter().map(|(_, value)| value).collect();
        assert_eq!(values.len(), feed.len(), "an entry is there twice");
        for record in self.records().iter().filter(|record| record.entity == FEED) {
            let Call::Feed(Exchange { command: feed::Command::Add { value }, outcome }) =
                &record.call
            else {
                continue;
            };
            if let Outcome::Ok(feed::Answer::Number(eid)) = outcome {
                let entry = (*eid, String::from(value.clone()));
                assert!(feed.contains(&entry), "{entry:?} is not there");
            }
        }
    }

    /// Asserts that each entity's history is linearizable.
    #[track_caller]
    pub(crate) fn is_linearizable(&self) {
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
pub(crate) fn all_are_read_through(doors: &[SocketAddr]) {
    let registers = COUNTERS.iter().chain(&REGISTERS).map(|name| ("GET", *name));
    let reads: Vec<_> = registers.chain([("FEED.LEN", FEED)]).collect();
    for door in doors {
        let mut client = Client::new(*door).answer_max(ANSWER_MAX);
        for (command, name) in &reads {
            until(
                || format!("{door} does not read {name}"),
                || match client.call::<redis::Value>(cmd(command).arg(name)) {
                    Outcome::Ok(_) => Some(()),
                    Outcome::NotApplied | Outcome::Unknown => None,
                },
            );
        }
    }
}

/// Reads a whole feed through one node, retrying until that succeeds.
pub(crate) fn shown(door: &SocketAddr, feed: &str) -> Vec<(u64, String)> {
    let mut client = Client::new(*door);
    until(
        || format!("{door} does not show {feed}"),
        || match client.call(cmd("FEED.ALL").arg(feed)) {
            Outcome::Ok(entries) => Some(entries),
            Outcome::NotApplied | Outcome::Unknown => None,
        },
    )
}

/// Stops the clients when dropped.
struct Stop<'a>(&'a History);

impl Drop for Stop<'_> {
    fn drop(&mut self) {
        self.0.stop.store(true, Ordering::Relaxed);
    }
}

/// A client that picks a random node for each call.
struct Caller<'a> {
    number: u64,
    clients: Vec<Client>,
    at: usize,
    /// The state of a linear congruential generator with Knuth's constants.
    seed: u64,
    /// The id of this client's latest entry in [`WALL`].
    posted: u64,
    history: &'a History,
}

impl<'a> Caller<'a> {
    fn new(number: u64, doors: &[SocketAddr], history: &'a History) -> Self {
        let client = |door: &SocketAddr| Client::new(*door).answer_max(ANSWER_MAX);
        let clients = doors.iter().map(client).collect();
        Self { number, clients, at: 0, seed: number, posted: 1, history }
    }

    fn work(mut self) {
        for n in 0.. {
            if self.history.stop.load(Ordering::Relaxed) {
                return;
            }
            self.at = usize::try_from(self.draw(self.clients.len() as u64)).unwrap();
            let value = format!("{}-{n}", self.number);
            match self.draw(4) {
                0 | 1 => self.feed(&value),
                2 => self.counter(),
                _ => self.register(&value),
            }
            thread::sleep(PAUSE);
        }
    }

    fn draw(&mut self, below: u64) -> u64 {
        self.seed = self.seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.seed >> 33) % below
    }

    fn feed(&mut self, value: &str) {
        use feed::{Answer, Command};
        let name = if self.draw(2) == 0 { WALL } else { FEED };
        let call = |command| |outcome| Call::Feed(Exchange { command, outcome });
        match self.draw(8) {
            0 => {
                let command = Command::All { from: None, limit: Some(PAGE) };
                let ask = cmd("FEED.ALL").arg(name).arg("LIMIT").arg(PAGE).to_owned();
                let answer = |entries: Vec<(u64, String)>| {
                    Answer::Entries(
                        entries.into_iter().map(|(eid, value)| (eid, value.into())).collect(),
                    )
                };
                self.call(name, &ask, answer, call(command));
            }
            1 => {
                let ask = cmd("FEED.LEN").arg(name).to_owned();
                self.call(name, &ask, Answer::Number, call(Command::Len));
            }
            2 if name == WALL => {
                let eid = self.posted.saturating_sub(self.draw(PAGE)).max(1);
                let ask = cmd("FEED.REMOVE").arg(name).arg(eid).to_owned();
                let answer = |removed: u64| Answer::Done(removed == 1);
                self.call(name, &ask, answer, call(Command::Remove { eid }));
            }
            _ => {
                let ask = cmd("FEED.ADD").arg(name).arg(value).to_owned();
                let mut posted = self.posted;
                let answer = |eid| {
                    posted = eid;
                    Answer::Number(eid)
                };
                self.call(name, &ask, answer, call(Command::Add { value: value.into() }));
                self.posted = if name == WALL { posted } else { self.posted };
            }
        }
    }

    fn counter(&mut self) {
        let name = COUNTERS[usize::from(self.draw(2) == 0)];
        let ask = cmd("INCR").arg(name).to_owned();
        let command = counter::Command::Add { by: 1 };
        self.call(
            name,
            &ask,
            |sum: i64| sum,
            |outcome| Call::Counter(Exchange { command, outcome }),
        );
    }

    fn register(&mut self, value: &str) {
        use register::{Answer, Command, When};
        let name = REGISTERS[usize::from(self.draw(2) == 0)];
        let done = |answer: Option<String>| Answer::Done(answer.is_some());
        let set = |when| Command::Set { value: value.into(), when };
        let call = |command| |outcome| Call::Register(Exchange { command, outcome });
        match self.draw(6) {
            0 => {
                let ask = cmd("SET").arg(name).arg(value).arg("NX").to_owned();
                self.call(name, &ask, done, call(set(When::Absent)));
            }
            1 => {
                let ask = cmd("SET").arg(name).arg(value).to_owned();
                self.call(name, &ask, done, call(set(When::Always)));
            }
            2 => {
                let ask = cmd("DEL").arg(name).to_owned();
                self.call(name, &ask, |n: u64| Answer::Done(n == 1), call(Command::Delete));
            }
            _ => {
                let ask = cmd("GET").arg(name).to_owned();
                let answer = |found: Option<String>| Answer::Value(found.map(Text::from));
                self.call(name, &ask, answer, call(Command::Get));
            }
        }
    }

    /// Sends a command to the current node, and records its outcome.
    fn call<T: FromRedisValue, A>(
        &mut self,
        entity: &str,
        ask: &redis::Cmd,
        answer: impl FnOnce(T) -> A,
        note: impl FnOnce(Outcome<A>) -> Call,
    ) {
        let invoked = self.history.now();
        let outcome = match self.clients[self.at].call(ask) {
            Outcome::Ok(found) => {
                self.history.answers.fetch_add(1, Ordering::Relaxed);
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
