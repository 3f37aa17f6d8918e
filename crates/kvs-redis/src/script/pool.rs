//! The threads that run the scripts that can't run [inline](super::inline).
//!
//! Lua 5.1 can't yield through `pcall`, so a script needs a thread while it waits for a command. Threads start on demand, and
//! each keeps its Lua state. The one that was used last is used next, because its state has the most compiled scripts.

use std::fmt::Display;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread;
use std::time::Duration;

use kvs::memory;
use parking_lot::Mutex;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::timeout;

use super::lockstep::Lockstep;
use super::stop::Stop;
use super::vm::{MEMORY_BYTES_MAX, STACK_BYTES, Vm};
use crate::wire::ErrorReply;

/// The maximum number of scripts that run at once. With the memory limit of each, it bounds the memory of all.
const THREADS_MAX: usize = 16;
/// How long a script waits for a thread.
const WAIT_MAX: Duration = Duration::from_secs(1);

/// Returns the threads' share of the memory for scripts. The states of inline scripts get the other half.
fn bytes() -> usize {
    memory::Pool::Scripts.bytes() / 2
}

/// Returns the number of threads. Each needs 4 MiB, which is enough for the state of typical scripts.
fn threads() -> usize {
    (bytes() >> 22).min(THREADS_MAX)
}

/// Returns the size above which a thread discards its state after a script. This also bounds the cache of compiled scripts.
fn idle_bytes_max() -> usize {
    bytes() / threads()
}

/// A job gets its thread's Lua state, which is `None` at first.
type Job = Box<dyn FnOnce(&mut Option<Vm>) + Send>;

pub(super) struct Pool {
    permits: Arc<Semaphore>,
    /// The queues of the idle threads. A thread exits when its queue is dropped.
    idle: Arc<Mutex<Vec<Sender<Job>>>>,
    /// Whether jobs run in [lockstep](super::lockstep) with their tasks.
    pub(super) is_lockstep: bool,
}

impl Default for Pool {
    fn default() -> Self {
        Self {
            permits: Arc::new(Semaphore::new(threads())),
            idle: Arc::default(),
            is_lockstep: false,
        }
    }
}

impl Pool {
    /// Runs `work` on a thread, in a Lua state that obeys `stop`. Dropping the future doesn't interrupt it.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        stop: Stop,
        work: impl FnOnce(&Vm) -> T + Send + 'static,
    ) -> Result<T, ErrorReply> {
        let Ok(Ok(permit)) = timeout(WAIT_MAX, self.permits.clone().acquire_owned()).await else {
            return Err(unavailable(format!("all {} script threads are busy", threads())));
        };
        let queue = self.idle.lock().pop();
        let queue = queue.map_or_else(spawn, Ok)?;
        let (done, result) = oneshot::channel();
        let (idle, own_queue) = (self.idle.clone(), queue.clone());
        let job = move |state: &mut Option<Vm>| {
            let vm = match state.take().map_or_else(Vm::new, Ok) {
                Ok(vm) => vm,
                Err(error) => {
                    return tracing::error!(target: "kvs::resp::script::pool", %error, "could not create a Lua state");
                }
            };
            let output = vm.begin(stop, MEMORY_BYTES_MAX).map(|_| work(&vm));
            *state = vm.finish(idle_bytes_max());
            idle.lock().push(own_queue);
            drop(permit);
            drop(output.map(|output| done.send(output).is_ok()));
        };
        // If the thread has exited, sending drops `done`.
        if self.is_lockstep {
            let (lockstep, job) = Lockstep::new::<Option<Vm>>(job);
            drop(queue.send(Box::new(job)));
            Box::pin(lockstep.serve()).await;
        } else {
            drop(queue.send(Box::new(job)));
        }
        let failed = |_closed| ErrorReply::new("ERR the script engine failed; nothing was changed");
        result.await.map_err(failed)
    }
}

fn spawn() -> Result<Sender<Job>, ErrorReply> {
    let (queue, jobs) = mpsc::channel();
    let builder = thread::Builder::new().name("kvs-script".to_owned()).stack_size(STACK_BYTES);
    let started = builder.spawn(move || serve(&jobs));
    started.map_err(|error| unavailable(format!("could not start a script thread: {error}")))?;
    Ok(queue)
}

fn serve(jobs: &Receiver<Job>) {
    let mut vm = None;
    jobs.iter().for_each(|job| job(&mut vm));
}

fn unavailable(reason: impl Display) -> ErrorReply {
    ErrorReply::new(format!("UNAVAILABLE not applied: {reason}"))
}
