//! Makes a script's thread and its task take turns, so that a simulation stays deterministic.
//!
//! The task blocks its own thread while Lua runs, and executes the script's commands itself. No simulated time passes
//! during Lua code, so the time limit can't stop an endless loop.

use std::cell::RefCell;
use std::sync::mpsc::{self, Receiver, Sender};

use futures_util::future::BoxFuture;
use tokio::runtime::Handle;

use crate::wire::{ErrorReply, Response};

/// A command's handler, and the channel for its reply.
type Command = (BoxFuture<'static, Response>, Sender<Response>);

thread_local! {
    /// The channel to the task, while this thread runs a job in lockstep.
    static TASK: RefCell<Option<Sender<Command>>> = const { RefCell::new(None) };
}

/// Runs a command for the script on this script thread, and returns its reply.
pub(super) fn block_on(runtime: &Handle, command: BoxFuture<'static, Response>) -> Response {
    let Some(task) = TASK.with_borrow(Clone::clone) else { return runtime.block_on(command) };
    let (sender, reply) = mpsc::channel();
    // If the task was dropped, this drops `sender`.
    drop(task.send((command, sender)));
    reply.recv().unwrap_or_else(|_closed| ErrorReply::new("ERR the script was stopped").into())
}

/// The task's side of one job.
pub(super) struct Lockstep(Receiver<Command>);

impl Lockstep {
    /// Wraps `job`, which must start on its thread right before [`serve`](Self::serve) is first polled.
    pub(super) fn new<T>(job: impl FnOnce(&mut T) + Send) -> (Self, impl FnOnce(&mut T) + Send) {
        let (task, commands) = mpsc::channel();
        let job = move |state: &mut T| {
            TASK.set(Some(task));
            job(state);
            TASK.set(None);
        };
        (Self(commands), job)
    }

    /// Executes the job's commands until it has finished.
    pub(super) async fn serve(self) {
        while let Ok((command, reply)) = self.0.recv() {
            drop(reply.send(command.await));
        }
    }
}

impl Drop for Lockstep {
    /// Waits for the job, which would otherwise run concurrently with the simulation.
    fn drop(&mut self) {
        self.0.iter().for_each(drop);
    }
}
