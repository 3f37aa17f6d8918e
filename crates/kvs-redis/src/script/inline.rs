//! Runs short scripts on the runtime's worker thread.
//!
//! Sending a script to a [script thread](super::pool) costs two context switches, during which its keys stay locked. Most
//! scripts are short and never wait, so a script first runs inline, under tight limits. If it
//! exceeds them, or if one of its commands has to wait, it is interrupted. Its transaction is then discarded, and starts
//! again with a script thread, where the real limits apply.
//!
//! Lua needs a large stack, so this works only on a [configured](configure_runtime) runtime. A simulation has none.

use std::cell::{Cell, RefCell};
use std::sync::LazyLock;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use kvs::memory::Pool;
use tokio::runtime::{Builder, Handle};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::task::coop::unconstrained;
use tokio::time::Instant;

use super::lockstep;
use super::stop::Stop;
use super::vm::{STACK_BYTES, Vm};
use crate::wire::{ErrorReply, Response};

/// How long a script may occupy a worker thread.
const TIME_MAX: Duration = Duration::from_millis(5);
/// How much memory it may allocate there. That also bounds the time of a single instruction, which can't be interrupted.
const MEMORY_BYTES_MAX: usize = 1 << 20;
/// A script that ends with less free memory than this may have had a failed allocation that nothing has reported.
const FREE_BYTES_MIN: usize = 64 << 10;
/// The maximum size of a worker thread's Lua state between scripts.
const IDLE_BYTES_MAX: usize = 4 << 20;

/// A permit for each Lua state that worker threads may have. They share half of the memory for scripts.
static STATES: LazyLock<Semaphore> =
    LazyLock::new(|| Semaphore::new(Pool::Scripts.bytes() / 2 / IDLE_BYTES_MAX));

thread_local! {
    static HAS_LARGE_STACK: Cell<bool> = const { Cell::new(false) };
    /// This thread's state, between scripts.
    static IDLE: RefCell<Option<State>> = const { RefCell::new(None) };
    /// The signal of the script that this thread is running inline.
    static RUNNING: RefCell<Option<Stop>> = const { RefCell::new(None) };
}

/// Lets the runtime of `builder` run short Lua scripts on its own threads, which saves two context switches per script. On any
/// other runtime, all scripts run on dedicated threads.
///
/// This sets the builder's `thread_stack_size` and `on_thread_start`. Don't lower that size afterwards.
///
/// ```
/// let mut builder = tokio::runtime::Builder::new_multi_thread();
/// kvs_redis::configure_runtime(&mut builder);
/// let runtime = builder.enable_all().build()?;
/// # Ok::<(), std::io::Error>(())
/// ```
pub fn configure_runtime(builder: &mut Builder) {
    builder.thread_stack_size(STACK_BYTES).on_thread_start(|| HAS_LARGE_STACK.set(true));
}

/// Where the scripts of a transaction run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Placement {
    /// On the current thread, if that is possible.
    Inline,
    /// On a script thread.
    Thread,
    /// A script was interrupted, so the transaction must start again with [`Thread`](Self::Thread).
    Interrupted,
}

/// The Lua state of a worker thread.
struct State {
    vm: Vm,
    permit: SemaphorePermit<'static>,
}

/// Returns whether this thread has a Lua state, after creating one if it may.
pub(super) fn is_possible() -> bool {
    let create = || {
        let permit = STATES.try_acquire().ok()?;
        Some(State { vm: Vm::new().ok()?, permit })
    };
    HAS_LARGE_STACK.get()
        && IDLE.with_borrow_mut(|idle| {
            if idle.is_none() {
                *idle = create();
            }
            idle.is_some()
        })
}

/// Runs `work` in this thread's [state](is_possible). Returns `None` if it was interrupted. A failure of the script's transaction
/// doesn't count as that, because it would recur on a script thread.
pub(super) fn run<T>(work: impl FnOnce(&Vm) -> T) -> Option<T> {
    let State { vm, permit } = IDLE.take()?;
    let stop = Stop::at(Instant::now() + TIME_MAX);
    let limit = vm.begin(stop.clone(), MEMORY_BYTES_MAX).ok()?;
    RUNNING.set(Some(stop.clone()));
    let output = work(&vm);
    RUNNING.set(None);
    let is_complete = stop.reason().is_none() && vm.used_bytes() + FREE_BYTES_MIN <= limit;
    let output = (is_complete || vm.has_failed()).then_some(output);
    IDLE.set(vm.finish(IDLE_BYTES_MAX).map(|vm| State { vm, permit }));
    output
}

/// Runs a command for the script on this thread, and returns its reply. An inline script can't wait, and is interrupted instead.
pub(crate) fn run_command(runtime: &Handle, command: BoxFuture<'static, Response>) -> Response {
    let Some(stop) = RUNNING.with_borrow(Clone::clone) else {
        return super::cpu_time::excluded(|| lockstep::block_on(runtime, command));
    };
    // The task's budget would make a command wait for no reason.
    unconstrained(command).now_or_never().unwrap_or_else(|| {
        stop.set("a command has to wait");
        ErrorReply::new("ERR the script was stopped").into()
    })
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use super::*;

    #[test]
    fn only_a_configured_runtime_runs_scripts_inline() {
        for is_configured in [false, true] {
            let mut builder = Builder::new_multi_thread();
            if is_configured {
                configure_runtime(&mut builder);
            }
            let runtime = builder.worker_threads(1).build().unwrap();
            let task = runtime.spawn(async { is_possible() });
            assert_eq!(runtime.block_on(task).unwrap(), is_configured);
        }
    }

    #[tokio::test]
    async fn a_command_that_waits_interrupts_the_work() {
        HAS_LARGE_STACK.set(true);
        let runtime = Handle::current();
        assert!(is_possible());
        assert!(run(|_| run_command(&runtime, Box::pin(pending::<Response>()))).is_none());
        assert!(run(|_| run_command(&runtime, Box::pin(ready(Response::default())))).is_some());
    }
}
