//! Handlers for the tests.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use kvs_sharding::{Call, Failure, Handled, Handler};
use serde::{Deserialize, Serialize};
use tokio::sync::{Barrier, Semaphore};
use tokio::time::sleep;

pub(crate) const KEEP: Duration = Duration::from_secs(10);

/// Sums numbers in memory, and counts dropped states.
#[derive(Clone, Default)]
pub(crate) struct Counting {
    dropped: Arc<AtomicUsize>,
}

pub(crate) struct Sum {
    sum: u64,
    dropped: Arc<AtomicUsize>,
}

impl Counting {
    /// Returns the number of dropped states.
    pub(crate) fn dropped(&self) -> usize {
        self.dropped.load(Ordering::SeqCst)
    }
}

impl Drop for Sum {
    fn drop(&mut self) {
        self.dropped.fetch_add(1, Ordering::SeqCst);
    }
}

#[async_trait]
impl Handler for Counting {
    type Message = u64;
    type Reply = u64;
    type State = Sum;

    async fn activate(&self, _entity: &[u8]) -> Sum {
        Sum { sum: 0, dropped: self.dropped.clone() }
    }

    async fn handle(&self, state: &mut Sum, message: u64, _call: &Call) -> Handled<u64> {
        state.sum += message;
        Handled::Now(state.sum)
    }

    fn keep(&self) -> Duration {
        KEEP
    }
}

/// An instruction for [`Scripted`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Action {
    /// Reply with how many messages this state has seen.
    Count,
    /// Reply with that many bytes.
    Large(usize),
    Panic,
    /// Never return.
    Hang,
    /// Wait for a permit.
    AwaitPermit,
    /// Return, and then wait at the barrier.
    LaterAtBarrier,
    LaterPanic,
    LaterHang,
    NotApplied,
    NoMajority,
    Unknown,
    /// Reply with the command id.
    Command,
    /// Reply with the time left, in ms.
    Remaining,
    /// A write that is safe to repeat.
    Idempotent,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Reply {
    Count(usize),
    Bytes(Vec<u8>),
    Command(Option<[u8; 16]>),
    Ms(u64),
    Nothing,
}

/// Carries out the [`Action`] in each message.
#[derive(Clone)]
pub(crate) struct Scripted {
    pub(crate) permits: Arc<Semaphore>,
    pub(crate) barrier: Arc<Barrier>,
    /// The numbers of started and of finished messages.
    pub(crate) started: Arc<AtomicUsize>,
    pub(crate) finished: Arc<AtomicUsize>,
    /// The current and the peak number of running messages.
    now: Arc<AtomicUsize>,
    peak: Arc<AtomicUsize>,
}

impl Default for Scripted {
    fn default() -> Self {
        Self {
            permits: Arc::new(Semaphore::new(0)),
            barrier: Arc::new(Barrier::new(3)),
            started: Arc::default(),
            finished: Arc::default(),
            now: Arc::default(),
            peak: Arc::default(),
        }
    }
}

impl Scripted {
    pub(crate) fn started(&self) -> usize {
        self.started.load(Ordering::SeqCst)
    }

    pub(crate) fn finished(&self) -> usize {
        self.finished.load(Ordering::SeqCst)
    }

    /// Returns the peak number of running messages.
    pub(crate) fn peak(&self) -> usize {
        self.peak.load(Ordering::SeqCst)
    }

    /// Waits until `count` messages have started.
    pub(crate) async fn until_started(&self, count: usize) {
        while self.started() < count {
            sleep(Duration::from_millis(1)).await;
        }
    }

    async fn run(&self, seen: usize, message: Action, call: &Call) -> Handled<Reply> {
        let reason = || "scripted failure".to_owned();
        match message {
            Action::Count => Handled::Now(Reply::Count(seen)),
            Action::Idempotent => Handled::Now(Reply::Nothing),
            Action::Large(bytes) => Handled::Now(Reply::Bytes(vec![0; bytes])),
            Action::Panic => panic!("scripted panic"),
            Action::Hang => std::future::pending().await,
            Action::AwaitPermit => {
                self.permits.acquire().await.unwrap().forget();
                Handled::Now(Reply::Nothing)
            }
            Action::LaterAtBarrier => {
                let barrier = self.barrier.clone();
                Handled::Later(Box::pin(async move {
                    barrier.wait().await;
                    Ok(Reply::Nothing)
                }))
            }
            Action::LaterPanic => Handled::Later(Box::pin(async { panic!("later") })),
            Action::LaterHang => Handled::Later(Box::pin(std::future::pending())),
            Action::NotApplied => Handled::Failed(Failure::NotApplied { reason: reason() }),
            Action::NoMajority => Handled::Failed(Failure::NoMajority { reason: reason() }),
            Action::Unknown => {
                let failure = Failure::Unknown { reason: reason() };
                Handled::Later(Box::pin(async { Err(failure) }))
            }
            Action::Command => {
                Handled::Now(Reply::Command(call.command().map(|command| *command.as_bytes())))
            }
            Action::Remaining => {
                Handled::Now(Reply::Ms(u64::try_from(call.remaining().as_millis()).unwrap()))
            }
        }
    }
}

/// Counts a message as running until it is dropped.
struct Handling(Arc<AtomicUsize>);

impl Drop for Handling {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::SeqCst);
    }
}

#[async_trait]
impl Handler for Scripted {
    type Message = Action;
    type Reply = Reply;
    type State = usize;

    async fn activate(&self, entity: &[u8]) -> usize {
        assert_ne!(entity, b"never", "scripted panic in activate");
        0
    }

    async fn handle(&self, state: &mut usize, message: Action, call: &Call) -> Handled<Reply> {
        self.started.fetch_add(1, Ordering::SeqCst);
        self.peak.fetch_max(self.now.fetch_add(1, Ordering::SeqCst) + 1, Ordering::SeqCst);
        let _handling = Handling(self.now.clone());
        *state += 1;
        let handled = self.run(*state, message, call).await;
        self.finished.fetch_add(1, Ordering::SeqCst);
        handled
    }

    fn only_reads(&self, message: &Action) -> bool {
        matches!(message, Action::Remaining)
    }

    fn is_idempotent(&self, message: &Action) -> bool {
        self.only_reads(message) || matches!(message, Action::Idempotent)
    }
}
