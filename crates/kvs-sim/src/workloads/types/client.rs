//! The clients of a data type.

use std::collections::BTreeMap;

use async_trait::async_trait;
use kvs_check::history::Outcome;
use kvs_consistency::{Expiry, ExpiryCondition, Failure};
use kvs_core::env::Clock;
use kvs_core::file::FileError;
use kvs_core::{CommandId, Database, DbaError};
use parking_lot::Mutex;

use super::history::{self, Call, Command};
use super::{DataType, Reply, Target, reply};
use crate::clock::{SKEW_MAX_MS, SimClock};
use crate::retry::eventually;
use crate::workloads::workload::outcome_of;
use crate::workloads::{Context, Workload};

/// The number of keys with a history.
const KEYS: usize = 2;
/// The limit on a key's writes without a reply, which keeps the linearizability check quick.
const OPEN_MAX: usize = 5;
/// The lower limit for a write without a command id, which no retry can resolve.
const OPEN_WITHOUT_ID_MAX: usize = 2;
/// The longest pause between two calls, in milliseconds.
const PAUSE_MS_MAX: u64 = 250;
/// The longest TTL of a key that must expire during the run, in milliseconds.
const SHORT_TTL_MS_MAX: u64 = 2_000;
/// A TTL that outlasts every wrong clock, in milliseconds.
const LONG_TTL_MS: u64 = 100 * 365 * 24 * 3600 * 1000;

/// The workload of the data type `T`.
#[derive(Debug, Default)]
pub(crate) struct TypeWorkload<T: DataType>(Mutex<Recorded<T>>);

#[derive(Debug)]
struct Recorded<T: DataType> {
    /// The calls by key.
    calls: BTreeMap<usize, Vec<Call<T::Op>>>,
    /// The keys with a TTL, and the expiry time of those that expire during the run.
    with_ttl: Vec<(String, Option<u64>)>,
    /// The types that the cluster reported for those keys at the end.
    stored_types: Vec<String>,
    problems: Vec<String>,
}

impl<T: DataType> Default for Recorded<T> {
    fn default() -> Self {
        Self {
            calls: BTreeMap::new(),
            with_ttl: Vec::new(),
            stored_types: Vec::new(),
            problems: Vec::new(),
        }
    }
}

impl<T: DataType> TypeWorkload<T> {
    fn with_calls<R>(&self, key: usize, access: impl FnOnce(&mut Vec<Call<T::Op>>) -> R) -> R {
        access(self.0.lock().calls.entry(key).or_default())
    }

    fn report(&self, problem: String) {
        self.0.lock().problems.push(problem);
    }

    /// Retries a call on `key`, or makes a new one.
    async fn call_some(&self, context: &Context, key: usize) {
        let draw = &context.draw;
        let open = self.with_calls(key, |calls| calls.iter().filter(|it| it.is_open()).count());
        if open >= OPEN_MAX || draw.chance(20) {
            let also_answered = open < OPEN_MAX && draw.chance(30);
            let retryable = self.retryable(key, also_answered);
            if let Some(index) = retryable.get(draw.index(retryable.len())) {
                self.send(context, key, *index).await;
                return;
            }
        }
        let (unique, may_lack_id) = (context.world.next_id(), open < OPEN_WITHOUT_ID_MAX);
        let command = match draw.below(50) {
            _ if open >= OPEN_MAX => Command::Read(T::read(draw)),
            // `Executor::remove` ignores a command id.
            0 if T::IS_DELETED && may_lack_id => Command::Delete,
            1 if T::IS_DELETED => Command::Expire,
            0..20 => Command::Write(T::insert(draw, unique)),
            20..36 => Command::Write(T::change(draw, unique)),
            _ => Command::Read(T::read(draw)),
        };
        let has_id = T::HAS_COMMAND_IDS
            && matches!(command, Command::Write(_) | Command::Expire)
            && (!may_lack_id || draw.chance(70));
        self.call(context, key, command, has_id.then(|| CommandId::new(&context.env))).await;
    }

    /// Returns the indexes of the calls that are safe to retry.
    fn retryable(&self, key: usize, also_answered: bool) -> Vec<usize> {
        self.with_calls(key, |calls| {
            let with_id = calls.iter().enumerate().filter(|(_, call)| call.id.is_some());
            let selected =
                with_id.filter(|(_, it)| it.is_open() || (also_answered && it.is_acknowledged()));
            selected.map(|(index, _)| index).collect()
        })
    }

    /// Makes a new call, and returns whether it got a reply.
    async fn call(
        &self,
        context: &Context,
        key: usize,
        command: Command<T::Op>,
        id: Option<CommandId>,
    ) -> bool {
        let index = self.with_calls(key, |calls| {
            calls.push(Call::new(command, id, context.world.history.event()));
            calls.len() - 1
        });
        self.send(context, key, index).await
    }

    /// Sends one attempt of a call, and returns whether it got a reply.
    async fn send(&self, context: &Context, key: usize, index: usize) -> bool {
        let begun = self.with_calls(key, |calls| {
            let call = calls.get_mut(index)?;
            call.begin();
            Some((call.command, call.id))
        });
        let Some((command, id)) = begun else { return false };
        let mut target = shared_key::<T>(context, key);
        target.options.command = id;
        let result = run::<T>(&target, command).await;
        if let Err(failure) = &result
            && !is_expected(failure)
        {
            self.report(format!("key {key}: {command:?} failed: {failure}"));
        }
        let (outcome, event) = (outcome_of(result), context.world.history.event());
        let is_answered = matches!(outcome, Outcome::Ok(_));
        self.with_calls(key, |calls| calls.get_mut(index).map(|call| call.end(event, outcome)));
        is_answered
    }

    /// Creates a key with a TTL that either expires during the run or never.
    async fn create_with_ttl(&self, context: &Context, lasts: bool) -> Result<(), Failure> {
        let Context { world, draw, .. } = context;
        let name = format!("{} {}", T::NAME, world.next_id());
        let key = target(context, context.entities.selected(), &name);
        T::declare(&key).await?;
        T::run(&key, T::insert(draw, world.next_id())).await?;
        let ttl_ms = if lasts { LONG_TTL_MS } else { draw.below(SHORT_TTL_MS_MAX) };
        let at_ms = SimClock::new(world.time.clone()).now_ms() + ttl_ms;
        if T::EXPIRES && !expire(&key, at_ms).await? && lasts {
            self.report(format!("{name} is missing after a write"));
        }
        self.0.lock().with_ttl.push((name, (T::EXPIRES && !lasts).then_some(at_ms)));
        Ok(())
    }

    async fn read_with_ttl(&self, context: &Context, name: &str, expires_ms: Option<u64>) {
        // The ring's time falls behind after the clocks go back, and the owner's may be behind this node's.
        let now_ms = context.world.reached_ms(context.node);
        let may_exist = expires_ms.is_none_or(|at_ms| now_ms < at_ms + SKEW_MAX_MS);
        match eventually(|| context.entities.type_of(name)).await {
            Ok(Some(found)) if may_exist && found == T::NAME => {
                self.0.lock().stored_types.push(found);
            }
            Ok(None) if expires_ms.is_some() => {}
            found => self.report(format!(
                "{name} with the expiry {expires_ms:?} has the type {found:?} at {now_ms}"
            )),
        }
    }
}

#[async_trait]
impl<T: DataType> Workload for TypeWorkload<T> {
    async fn work(&self, context: &Context) {
        let mut declared = [false; KEYS];
        let mut lasts = true;
        while context.is_working() {
            let key = context.draw.index(KEYS);
            match declared.get_mut(key) {
                Some(is_declared) if !*is_declared => {
                    *is_declared = T::declare(&shared_key::<T>(context, key)).await.is_ok();
                }
                _ if context.draw.chance(6) => {
                    lasts ^= self.create_with_ttl(context, lasts).await.is_ok();
                }
                _ => self.call_some(context, key).await,
            }
            context.pause(PAUSE_MS_MAX).await;
        }
    }

    async fn settle(&self, context: &Context) {
        for key in 0..KEYS {
            for index in self.retryable(key, false) {
                if context.draw.chance(30) {
                    self.send(context, key, index).await;
                }
            }
        }
        if let Err(failure) = eventually(|| self.create_with_ttl(context, true)).await {
            self.report(format!("node {} can't create a key: {failure}", context.node));
        }
    }

    async fn read(&self, context: &Context) {
        for key in 0..KEYS {
            for op in T::READ_ALL.iter().copied() {
                let read = || async move {
                    T::declare(&shared_key::<T>(context, key)).await.map_err(drop)?;
                    self.call(context, key, Command::Read(op), None).await.then_some(()).ok_or(())
                };
                if eventually(read).await.is_err() {
                    self.report(format!("node {} can't read key {key}", context.node));
                }
            }
        }
        let with_ttl = self.0.lock().with_ttl.clone();
        for (name, expires_ms) in with_ttl {
            self.read_with_ttl(context, &name, expires_ms).await;
        }
    }

    fn violations(&self) -> Vec<String> {
        let recorded = self.0.lock();
        let mut found = recorded.problems.clone();
        for (key, calls) in &recorded.calls {
            let of_key = history::violations::<T>(calls).into_iter();
            found.extend(of_key.map(|what| format!("key {key}: {what}")));
        }
        found
    }

    fn acknowledged(&self) -> usize {
        let recorded = self.0.lock();
        let calls = recorded.calls.values().flatten();
        calls.filter(|call| call.is_acknowledged()).count() + recorded.with_ttl.len()
    }

    fn stored_types(&self) -> Vec<String> {
        self.0.lock().stored_types.clone()
    }

    fn history(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for (key, calls) in &self.0.lock().calls {
            lines.extend(calls.iter().map(|call| format!("key {key}: {call:?}")));
        }
        lines
    }
}

/// Returns a key with a history. All have the same name, in different databases.
fn shared_key<T: DataType>(context: &Context, key: usize) -> Target<'_> {
    let database =
        if key == 0 { context.entities.selected() } else { context.database(T::NAME.len() + key) };
    target(context, database, T::NAME)
}

fn target<'a>(context: &'a Context, database: Database, name: &'a str) -> Target<'a> {
    let entities = context.entities.database(database);
    Target { context, entities, name, options: context.options() }
}

async fn run<T: DataType>(key: &Target<'_>, command: Command<T::Op>) -> Result<Reply, Failure> {
    // The types differ in whether an empty key exists, so the model ignores whether it did.
    match command {
        Command::Read(op) | Command::Write(op) => return T::run(key, op).await,
        Command::Delete => key.entities.remove(key.name, &key.options).await?,
        Command::Expire => expire(key, 1).await?,
    };
    Ok(reply(()))
}

async fn expire(key: &Target<'_>, at_ms: u64) -> Result<bool, DbaError> {
    key.entities.expire(key.name, Expiry::AtMs(at_ms), ExpiryCondition::Always, &key.options).await
}

/// Returns whether a fault can explain the failure.
fn is_expected(failure: &Failure) -> bool {
    match failure {
        Failure::Dba(error) | Failure::File(FileError::Upload(error)) => !matches!(
            error,
            DbaError::Limit(_)
                | DbaError::WrongType { .. }
                | DbaError::TypeMismatch { .. }
                | DbaError::Encode { .. }
                | DbaError::Decode { .. }
                | DbaError::CommandReused { .. }
        ),
        failure => failure.is_retryable(),
    }
}
