//! Sends a snapshot's writes with the import's epoch, so that the buckets refuse delayed ones.

use std::sync::Arc;

use async_trait::async_trait;
use futures_util::{StreamExt, TryStreamExt, stream};
use kvs::entities::{Answer, Bytes, Command, Entities, Executor};
use kvs::{CallOptions, DbaError, Kvs, Outcome};
use kvs_frontend::error::Result;
use tokio::sync::{mpsc, oneshot};

use super::protocol::{Action, Reply, SnapshotWrite};
use super::state::{Lease, superseded};

/// The number of requests in flight.
const REQUESTS_MAX: usize = 4;
/// The size from which a request takes no more keys.
const REQUEST_BYTES: usize = 4 << 20;

/// A request, and where its replies go. The loader's tasks need a queue, because they can't borrow the lease.
type Queued = (Action, oneshot::Sender<Vec<Bytes>>);

/// Runs `load` with an executor whose writes carry the epoch of `lease`.
pub(super) async fn with_epoch<T>(
    lease: &Lease<'_>,
    load: impl AsyncFnOnce(&Executor) -> Result<T>,
) -> Result<T> {
    let (queue, mut queued) = mpsc::channel::<Queued>(REQUESTS_MAX);
    let store = Executor::remote(Arc::new(Writer { kvs: lease.target.kvs.clone(), queue }));
    let requests = stream::poll_fn(move |context| queued.poll_recv(context));
    let sent = requests.map(|request| forward(lease, request)).buffer_unordered(REQUESTS_MAX);
    tokio::select! {
        result = load(&store) => result,
        Err(failure) = sent.try_collect::<()>() => Err(failure),
    }
}

async fn forward(lease: &Lease<'_>, (action, caller): Queued) -> Result {
    let Reply::Loaded(replies) = lease.target.send(&lease.request(action)).await? else {
        return Err(superseded());
    };
    // The caller may have been cancelled.
    let _ = caller.send(replies);
    Ok(())
}

/// Passes reads through, and queues writes.
struct Writer {
    kvs: Kvs,
    queue: mpsc::Sender<Queued>,
}

impl Writer {
    /// Returns no replies if the import has stopped.
    async fn send(&self, action: Action) -> Vec<Answer> {
        let (caller, replies) = oneshot::channel();
        if self.queue.send((action, caller)).await.is_err() {
            return Vec::new();
        }
        let replies = replies.await.unwrap_or_default();
        replies.into_iter().map(|Bytes(reply)| Answer::from_bytes(reply)).collect()
    }
}

#[async_trait]
impl Entities for Writer {
    async fn execute(
        &self,
        name: &Arc<[u8]>,
        command: Vec<u8>,
        options: &CallOptions,
    ) -> Result<Answer, DbaError> {
        if Command::from_bytes(&command)?.is_query() {
            return self.kvs.entities().execute(name, command, options).await;
        }
        let write = SnapshotWrite { name: Bytes(name.to_vec()), command: Bytes(command) };
        let id = self.kvs.command_id().to_string();
        self.send(Action::LoadStep { write, id }).await.pop().ok_or_else(|| DbaError::Ring {
            operation: "loading a snapshot",
            reason: "the import has stopped".to_owned(),
            outcome: Outcome::Unknown,
            is_retryable: false,
        })
    }

    async fn run_elsewhere(
        &self,
        commands: &[(Arc<[u8]>, Command)],
        _: &CallOptions,
    ) -> Vec<Option<Answer>> {
        let (mut writes, mut bytes) = (Vec::new(), 0);
        for (name, command) in commands {
            if bytes >= REQUEST_BYTES || !command.is_load() {
                break;
            }
            let Ok(command) = command.to_bytes() else { break };
            bytes += name.len() + command.len();
            writes.push(SnapshotWrite { name: Bytes(name.to_vec()), command: Bytes(command) });
        }
        self.send(Action::Load(writes)).await.into_iter().map(Some).collect()
    }
}
