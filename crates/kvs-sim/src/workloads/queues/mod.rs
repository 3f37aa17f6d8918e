//! Job queues in databases 1 to 15, with blocking consumers.
//!
//! Every node pushes jobs and consumes them. A consumer that finds its queue empty blocks on a
//! [`Waiter`](kvs_consistency::Waiter) without a timeout. Every acknowledged job must be delivered once, from its own
//! database, and no refused job may be delivered.

mod group;
mod jobs;
mod list;

use std::fmt::Debug;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::{join, join_all};
use kvs_check::history::Outcome;
use kvs_consistency::{Executor, Failure};
use kvs_core::Database;
use parking_lot::Mutex;
use tokio::time::timeout;

use super::workload::outcome_of;
use super::{Context, Workload};
use crate::retry::eventually;
use jobs::Jobs;

pub(super) use group::GroupQueue;
pub(super) use list::ListQueue;

/// The number of databases that one run uses. The queue has the same name in each.
const DATABASES: usize = 3;
/// The longest pause between two calls, in milliseconds.
const PAUSE_MS_MAX: u64 = 300;
/// The time within which a healed cluster must deliver all jobs.
const DRAINING: Duration = Duration::from_secs(30);

/// A kind of queue.
#[async_trait]
pub(crate) trait Queue: Debug + Default + Send + Sync + 'static {
    /// The name of the key.
    const KEY: &'static str;

    async fn push(client: &Client, job: String) -> Result<(), Failure>;

    /// Returns whether a consumer has to wait.
    async fn is_empty(client: &Client) -> Result<bool, Failure>;

    /// Tries to take a job, and records the delivery.
    async fn take(client: &Client) -> Result<(), Failure>;

    /// Recovers the jobs of consumers that crashed or got no reply. Returns whether it has finished.
    async fn recover(client: &Client) -> Result<bool, Failure>;

    /// Records the deliveries that only the final state shows.
    async fn read(_client: &Client) -> Result<(), Failure> {
        Ok(())
    }
}

/// A node's access to the queue in one database.
#[derive(Clone)]
pub(crate) struct Client {
    context: Context,
    database: Database,
    entities: Executor,
    jobs: Arc<Mutex<Jobs>>,
}

/// The workload of the queue `Q`.
#[derive(Debug, Default)]
pub(super) struct QueueWorkload<Q> {
    jobs: Arc<Mutex<Jobs>>,
    /// Each node with running consumers holds a clone.
    consumers: Arc<()>,
    queue: PhantomData<Q>,
}

impl<Q: Queue> QueueWorkload<Q> {
    fn clients(&self, context: &Context) -> Vec<Client> {
        let client = |index| {
            let database = context.database(Q::KEY.len() + 5 * index);
            let entities = context.entities.database(database);
            let context = context.named(&database.to_string());
            Client { context, database, entities, jobs: self.jobs.clone() }
        };
        (0..DATABASES).map(client).collect()
    }

    async fn push(client: &Client) {
        let id = client.context.world.next_id();
        client.jobs.lock().push(client.database, id, Outcome::Unknown);
        let outcome = outcome_of(Q::push(client, id.to_string()).await);
        client.jobs.lock().push(client.database, id, outcome);
    }

    async fn produce(client: Client) {
        while client.context.is_working() {
            Self::push(&client).await;
            client.context.pause(4 * PAUSE_MS_MAX).await;
        }
    }

    /// Takes jobs until the process exits.
    async fn consume(client: Client) {
        let mut waiter = client.entities.waiter([Q::KEY]);
        loop {
            let reader = client.clone();
            let is_empty = waiter.read(async move { Q::is_empty(&reader).await }).await;
            // The history records the outcome, and the next iteration is the retry.
            match is_empty {
                Ok(true) => waiter.changed().await,
                Ok(false) if client.context.draw.chance(10) => drop(Q::recover(&client).await),
                Ok(false) => drop(Q::take(&client).await),
                Err(_) => {}
            }
            client.context.pause(PAUSE_MS_MAX).await;
        }
    }

    /// Pushes a last job, and waits for the blocked consumers to empty the queue.
    async fn drain(&self, client: Client) {
        Self::push(&client).await;
        let drained = async {
            loop {
                if matches!(Q::is_empty(&client).await, Ok(true)) {
                    if matches!(Q::recover(&client).await, Ok(true)) {
                        return;
                    }
                } else if Arc::strong_count(&self.consumers) == 1 {
                    // Every node has restarted since the faults ended.
                    drop(Q::take(&client).await);
                }
                client.context.pause(PAUSE_MS_MAX).await;
            }
        };
        if timeout(DRAINING, drained).await.is_err() {
            let problem =
                format!("consumers don't empty the queue in database {}", client.database);
            self.jobs.lock().problems.push(problem);
        }
    }
}

#[async_trait]
impl<Q: Queue> Workload for QueueWorkload<Q> {
    async fn work(&self, context: &Context) {
        let _running = self.consumers.clone();
        let producers = join_all(self.clients(context).into_iter().map(Self::produce));
        let consumers = self.clients(&context.named("consumer")).into_iter().map(Self::consume);
        join(producers, join_all(consumers)).await;
    }

    async fn settle(&self, context: &Context) {
        join_all(self.clients(context).into_iter().map(|client| self.drain(client))).await;
    }

    async fn read(&self, context: &Context) {
        for client in self.clients(context) {
            if let Err(failure) = eventually(|| Q::read(&client)).await {
                self.jobs.lock().problems.push(format!("the final read failed: {failure}"));
            }
        }
    }

    fn violations(&self) -> Vec<String> {
        self.jobs.lock().violations()
    }

    fn acknowledged(&self) -> usize {
        self.jobs.lock().acknowledged()
    }

    fn history(&self) -> Vec<String> {
        let jobs = self.jobs.lock();
        let pops = jobs.open_pops.iter().map(|(number, pop)| format!("call {number}: {pop:?}"));
        jobs.by_id.iter().map(|(id, job)| format!("job {id}: {job:?}")).chain(pops).collect()
    }
}
