//! Lua scripts.
//!
//! A script is one step of a [batch](super::batch), so it runs at the owner of its keys, inside a transaction that locks
//! undeclared keys on demand. Only its writes are replicated. An error in the script is an ordinary reply, and its earlier
//! writes are committed, as in Redis. A script that exceeds a limit is [stopped](stop), and its transaction is discarded.
//!
//! - [`source`] parses a script, and [`cache`] finds it by its digest.
//! - [`inline`] runs short scripts on the runtime's threads, and [`pool`] has the threads for all others.
//! - [`vm`] is the Lua state of a thread, which `sandbox.lua` restricts.
//! - [`redis`] is the `redis` table. It runs commands through the [`Host`], and [`convert`] translates their replies.
//! - [`libraries`] has the other functions that are written in Rust.
//! - [`lockstep`] makes the threads deterministic in a simulation.

mod cache;
mod convert;
mod cpu_time;
mod host;
mod inline;
mod libraries;
mod lockstep;
mod pool;
mod redis;
mod source;
mod stop;
mod vm;

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use kvs::Kvs;
use tokio::sync::watch;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep, timeout_at};

use crate::wire::{ErrorReply, Request, Response, decimal};
use cache::{Cache, Origin};
use host::Context;
use pool::Pool;
use source::{DIGEST_BYTES, Script, digest};
use stop::Stop;
use vm::Vm;

pub(crate) use host::Host;
pub use inline::configure_runtime;
pub(crate) use inline::{Placement, run_command};

/// The default limit of a script's [`cpu_time`].
pub(crate) const TIME_MAX: Duration = Duration::from_secs(5);
/// How long the scripts and commands of one transaction may take at first, which fits into the deadline of any command.
pub(crate) const FIRST_ATTEMPT: Duration = Duration::from_secs(2);
/// If that is too short, they run again for this many times the limit of their CPU time.
const LONG_ATTEMPT_FACTOR: u32 = 12;
/// `SCRIPT KILL` spares scripts that have run for less than this.
const KILLABLE_AFTER: Duration = Duration::from_millis(100);
/// A task yields after an inline script that took longer than this, so that a pipeline of them doesn't starve other tasks.
const YIELD_AFTER: Duration = Duration::from_micros(500);

/// The script engine of a server.
pub(crate) struct Scripts {
    pub(crate) is_enabled: bool,
    pub(crate) time_max: Duration,
    pub(crate) cache: Cache,
    pool: Pool,
    /// Each script that can be killed subscribes to this.
    kill: watch::Sender<()>,
}

impl Default for Scripts {
    fn default() -> Self {
        Self {
            is_enabled: true,
            time_max: TIME_MAX,
            cache: Cache::default(),
            pool: Pool::default(),
            kill: watch::Sender::new(()),
        }
    }
}

impl Scripts {
    /// Fails if scripts are switched off.
    pub(crate) fn check_enabled(&self) -> Result<(), ErrorReply> {
        self.is_enabled.then_some(()).ok_or_else(|| {
            ErrorReply::new(
                "ERR scripts are switched off on this node (--scripts false); nothing was changed",
            )
        })
    }

    /// Returns how long the scripts of one transaction may take with their commands.
    pub(crate) fn long_attempt(&self) -> Duration {
        self.time_max.max(TIME_MAX).min(Duration::from_secs(3_600)) * LONG_ATTEMPT_FACTOR
    }

    /// Runs all scripts in [`lockstep`] with their tasks.
    pub(crate) fn run_in_lockstep(&mut self) {
        self.pool.is_lockstep = true;
    }

    /// Stops this node's long-running scripts. Returns whether there were any.
    pub(crate) fn kill(&self) -> bool {
        self.kill.send(()).is_ok()
    }

    /// Compiles a script and stores it in the ring, for `SCRIPT LOAD`. Returns its digest.
    pub(crate) async fn load(&self, kvs: &Kvs, source: &[u8]) -> Result<String, ErrorReply> {
        let script = self.compile(source).await?;
        self.cache.store(kvs, &script, Origin::Load).await?;
        Ok(script.digest.clone())
    }

    /// Turns an `EVALSHA` into an `EVAL` if this node has the script. On a standby, the owner of the keys may not find it otherwise.
    pub(crate) fn attach_source(&self, request: &mut Request) {
        if let [name, argument, ..] = request.as_mut_slice()
            && takes_digest(name)
            && let Some(script) = self.cache.cached(&argument.to_ascii_lowercase())
        {
            *name = if is_read_only(name) { "EVAL_RO" } else { "EVAL" }.into();
            argument.clone_from(&script.source);
        }
    }

    async fn compile(&self, source: &[u8]) -> Result<Arc<Script>, ErrorReply> {
        let script = Arc::new(Script::parse(source)?);
        let compile = move |vm: &Vm| vm.compile(&script).map(|_| script);
        self.supervise((Instant::now(), self.long_attempt()), compile).await?
    }

    /// Fetches or stores the `script` of the command `name` before its keys are locked. [`Invocation::parse`] reports any problem.
    pub(crate) async fn prepare(&self, kvs: &Kvs, name: &[u8], script: &[u8]) {
        if self.is_enabled && !(takes_digest(name) && self.cache.is_leased(script)) {
            // Boxed to keep this future small.
            Box::pin(self.fetch_or_store(kvs, name, script)).await;
        }
    }

    async fn fetch_or_store(&self, kvs: &Kvs, name: &[u8], script: &[u8]) {
        let cache = &self.cache;
        if takes_digest(name) {
            drop(cache.find(kvs, script).await);
        } else if !matches!(cache.find(kvs, digest(script).as_bytes()).await, Ok(Some(_)))
            && let Ok(script) = self.compile(script).await
            && let Err(error) = cache.store(kvs, &script, Origin::Eval).await
        {
            tracing::debug!(target: "kvs::resp::script", %error, "a script was not stored in the ring");
        }
    }

    /// Runs a script until `time` after `started` at most. The inner result is its reply or its own error.
    ///
    /// # Errors
    /// Fails if the script was stopped, or was interrupted, which changes `placement`. Its transaction must then be discarded.
    pub(crate) async fn run(
        &self,
        invocation: Invocation,
        host: Box<dyn Host>,
        (started, time): (Instant, Duration),
        placement: &mut Placement,
    ) -> Result<Result<Response, ErrorReply>, ErrorReply> {
        let context = Context::new(host);
        if *placement == Placement::Inline && invocation.script.begin_run() && inline::is_possible()
        {
            let Some(reply) = inline::run(|vm| vm.run(&invocation, context)) else {
                invocation.script.note_interruption();
                *placement = Placement::Interrupted;
                return Err(ErrorReply::new("ERR the script was interrupted; nothing was changed"));
            };
            if started.elapsed() > YIELD_AFTER {
                yield_now().await;
            }
            return Ok(reply);
        }
        // Boxed to keep this future small.
        Box::pin(self.supervise((started, time), move |vm| vm.run(&invocation, context))).await
    }

    /// Runs `work` on a script thread. Returns `time` after `started`, even if the thread is stuck.
    async fn supervise<T: Send + 'static>(
        &self,
        (started, time): (Instant, Duration),
        work: impl FnOnce(&Vm) -> T + Send + 'static,
    ) -> Result<T, ErrorReply> {
        let (stop, limit) = (Stop::default(), self.time_max);
        let work = move |vm: &Vm| cpu_time::limited(limit, || work(vm));
        let _stop_when_dropped = stop.guard();
        let killed = pin!(async {
            sleep(KILLABLE_AFTER).await;
            self.kill.subscribe().changed().await
        });
        let reason = tokio::select! {
            biased;
            done = timeout_at(started + time, self.pool.run(stop.clone(), work)) => {
                match (done, stop.reason()) {
                    (Ok(_), Some(reason)) => reason.to_owned(),
                    (Ok(done), None) => return done,
                    (Err(_elapsed), _) => return Err(ErrorReply::ran_too_long(time)),
                }
            }
            _ = killed => "Script killed by user with SCRIPT KILL".to_owned(),
        };
        Err(ErrorReply::new(format!("ERR {reason}; nothing was changed")))
    }
}

/// Returns whether the command `name` takes a digest instead of a script.
fn takes_digest(name: &[u8]) -> bool {
    name.get(..b"EVALSHA".len()).is_some_and(|start| start.eq_ignore_ascii_case(b"EVALSHA"))
}

/// Returns whether `name` is `EVAL_RO` or `EVALSHA_RO`.
fn is_read_only(name: &[u8]) -> bool {
    name.contains(&b'_')
}

/// Turns a request that runs a script into its `_RO` form.
pub(crate) fn make_read_only(request: &mut Request) {
    if let Some(name) = request.first_mut().filter(|name| !is_read_only(name)) {
        name.extend_from_slice(b"_RO");
    }
}

/// A script with its arguments.
pub(crate) struct Invocation {
    script: Arc<Script>,
    keys: Vec<Vec<u8>>,
    arguments: Vec<Vec<u8>>,
    pub(crate) is_read_only: bool,
}

impl Invocation {
    /// Parses `EVAL` or one of its forms, and finds its script.
    pub(crate) async fn parse(
        cache: &Cache,
        kvs: &Kvs,
        request: Request,
    ) -> Result<Self, ErrorReply> {
        let mut words = request.into_iter();
        let [name, script, count] = [(); 3].map(|()| words.next().unwrap_or_default());
        let unknown = || ErrorReply::new("NOSCRIPT No matching script. Please use EVAL.");
        if takes_digest(&name) && script.len() != DIGEST_BYTES {
            return Err(unknown());
        }
        let count: i64 = decimal(&count).ok_or_else(ErrorReply::integer)?;
        let Ok(count) = usize::try_from(count) else {
            return Err(ErrorReply::new("ERR Number of keys can't be negative"));
        };
        if count > words.len() {
            return Err(ErrorReply::new("ERR Number of keys can't be greater than number of args"));
        }
        let script = if !takes_digest(&name) {
            let cached = cache.cached(digest(&script).as_bytes());
            cached.map_or_else(|| Script::parse(&script).map(Arc::new), Ok)?
        } else if let Some(cached) = cache.cached(&script) {
            cached
        } else {
            Box::pin(cache.find(kvs, &script)).await?.ok_or_else(unknown)?
        };
        if is_read_only(&name) && script.may_write == Some(true) {
            return Err(ErrorReply::new(
                "ERR Can not execute a script with write flag using *_ro command.",
            ));
        }
        let is_read_only = is_read_only(&name) || script.may_write == Some(false);
        let keys = words.by_ref().take(count).collect();
        Ok(Self { script, keys, arguments: words.collect(), is_read_only })
    }
}
