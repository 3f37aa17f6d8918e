//! A queue in a list. Consumers pop with a command id, or move the job to another list in a transaction.

use async_trait::async_trait;
use kvs_collections::list::End;
use kvs_consistency::{Failure, List};
use kvs_core::{CommandId, Outcome};

use super::jobs::{Delivery, OpenPop};
use super::{Client, Queue};

/// The name of the list of finished jobs.
const DONE: &str = "jobs/done";

#[derive(Debug, Default)]
pub(crate) struct ListQueue;

fn list(client: &Client, name: &str) -> List<String> {
    client.entities.list(name).with(client.context.options())
}

/// Sends one attempt of the pop with this call number.
async fn pop(client: &Client, number: u64, id: CommandId) -> Result<(), Failure> {
    let Client { context, database, .. } = client;
    let new = OpenPop { database: *database, id, attempts: 0 };
    client.jobs.lock().open_pops.entry(number).or_insert(new).attempts += 1;
    let list = client.entities.list::<String>(ListQueue::KEY).with(context.options().command(id));
    let popped = list.pop(End::Front, 1).await;
    let mut jobs = client.jobs.lock();
    let is_closed = match (&popped, jobs.open_pops.get_mut(&number)) {
        (Err(error), Some(open)) if error.outcome() == Outcome::NotApplied => {
            open.attempts = open.attempts.saturating_sub(1);
            open.attempts == 0
        }
        _ => popped.is_ok(),
    };
    if is_closed {
        jobs.open_pops.remove(&number);
    }
    for job in popped? {
        jobs.deliver(*database, &job, Delivery::Call(number), 0);
    }
    Ok(())
}

async fn move_to_done(client: &Client) -> Result<(), Failure> {
    let (names, options) = ([ListQueue::KEY, DONE].map(String::from), client.context.options());
    let step = client.entities.transaction(names, &options).await?;
    for job in step.list::<String>(ListQueue::KEY).pop(End::Front, 1).await? {
        step.list::<String>(DONE).push(End::Back, job).await?;
    }
    Ok(step.commit().await?)
}

#[async_trait]
impl Queue for ListQueue {
    const KEY: &'static str = "jobs/list";

    async fn push(client: &Client, job: String) -> Result<(), Failure> {
        list(client, Self::KEY).push(End::Back, job).await?;
        Ok(())
    }

    async fn is_empty(client: &Client) -> Result<bool, Failure> {
        Ok(list(client, Self::KEY).is_empty().await?)
    }

    async fn take(client: &Client) -> Result<(), Failure> {
        let context = &client.context;
        if context.draw.chance(40) {
            return move_to_done(client).await;
        }
        pop(client, context.world.next_id(), CommandId::new(&context.env)).await
    }

    async fn recover(client: &Client) -> Result<bool, Failure> {
        let open_pops = client.jobs.lock().open_pops.clone();
        for (number, open) in open_pops {
            // A wrong clock can make an id unusable. Such a pop stays open.
            if open.database == client.database
                && let Err(failure) = pop(client, number, open.id).await
                && failure.is_retryable()
            {
                return Err(failure);
            }
        }
        Ok(true)
    }

    async fn read(client: &Client) -> Result<(), Failure> {
        for (index, job) in list(client, DONE).range(0, -1).await?.iter().enumerate() {
            client.jobs.lock().deliver(client.database, job, Delivery::Moved(index), 0);
        }
        Ok(())
    }
}
