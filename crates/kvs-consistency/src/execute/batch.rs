//! Runs a batch of independent commands at their owner.

use std::pin::pin;

use futures_util::stream::{self, StreamExt};
use kvs_core::codec::Bytes;
use kvs_core::env::Env;
use kvs_core::{CallOptions, EntityStore, Outcome};

use crate::protocol::batch::{BYTES_MAX, Several};
use crate::registry::{Command, Failure};
use crate::reply::Answer;

/// The maximum number of a batch's commands that run concurrently.
const CONCURRENCY: usize = 256;

/// Runs the commands concurrently and returns their encoded replies in order.
pub(super) async fn run(
    batch: Several,
    store: &dyn EntityStore,
    options: &CallOptions,
    env: &Env,
) -> Vec<Option<Bytes>> {
    let count = batch.commands.len();
    let mut options = options.clone();
    options.command = None;
    let options = &options;
    let may_write = !batch.is_query;
    let running = stream::iter(batch.commands).map(|(Bytes(name), Bytes(command))| {
        run_one(store, name, command, may_write, options, env)
    });
    let mut running = pin!(running.buffered(CONCURRENCY));
    let (mut answers, mut bytes) = (Vec::with_capacity(count), 0);
    while let Some(answer) = running.next().await {
        bytes += answer.as_ref().map_or(0, |Bytes(answer)| answer.len());
        if batch.is_query && bytes > BYTES_MAX {
            break;
        }
        answers.push(answer);
    }
    answers.resize(count, None);
    answers
}

/// Runs one command. Returns `None` if the sender should retry it, because another node may now own the entity.
async fn run_one(
    store: &dyn EntityStore,
    name: Vec<u8>,
    command: Vec<u8>,
    may_write: bool,
    options: &CallOptions,
    env: &Env,
) -> Option<Bytes> {
    let mut is_query = false;
    let answer = match Command::from_bytes(&command) {
        // A read-only client may send a batch of queries, so the batch's own claim isn't enough.
        Ok(command) if command.is_rows_only() && (may_write || command.is_query()) => {
            is_query = command.is_query();
            super::run(store, name.into(), &command, options, env).await
        }
        Ok(_) => Err(Failure::invalid_command("it can't be part of a batch")),
        Err(error) => Err(error.into()),
    };
    match answer {
        Ok(answer) => Some(Bytes(answer.into_bytes())),
        Err(Failure::Dba(error))
            if (is_query || error.outcome() == Outcome::NotApplied)
                && kvs_sharding::Failure::of_store(&error).is_some() =>
        {
            None
        }
        Err(failure) => Some(Bytes(Answer::failed(&failure).into_bytes())),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use async_trait::async_trait;
    use futures_util::future::{BoxFuture, FutureExt, ready};
    use kvs_collections::register::RegisterCommand;
    use kvs_core::entity::{Begun, LocalEntities, Turn};
    use kvs_core::{Batch, Dba, DbaError, Result, RowKind, Store};

    use super::*;

    /// A store that loses ownership of each entity before a command commits.
    struct Losing(LocalEntities);

    #[async_trait]
    impl EntityStore for Losing {
        async fn begin(&self, name: Arc<[u8]>, options: &CallOptions) -> Result<Begun> {
            self.0.begin(name, options).await
        }

        fn submit(&self, _: Turn, _: Batch, _: Vec<u8>) -> BoxFuture<'static, Result<()>> {
            let (operation, reason) = ("command", "another node owns it".to_owned());
            let outcome = Outcome::Unknown;
            ready(Err(DbaError::Ring { operation, reason, outcome, is_retryable: true })).boxed()
        }

        fn confirms_reads(&self) -> bool {
            true
        }

        fn rows(&self) -> Arc<dyn Dba> {
            self.0.rows()
        }
    }

    #[tokio::test]
    async fn only_reads_are_repeated_when_the_owner_changes() {
        let rows = Arc::new(Store::memory().rows(RowKind::Entity));
        let store = Losing(LocalEntities::new(rows));
        let [get, delete] = [RegisterCommand::Get, RegisterCommand::Delete { returning: false }]
            .map(|command| Command::Register(command).to_bytes().unwrap());
        let commands = [get, delete].map(|command| (Bytes(b"a".to_vec()), Bytes(command)));
        let batch = Several { is_query: false, commands: commands.into() };
        let answers = run(batch, &store, &CallOptions::default(), &Env::system()).await;
        assert_eq!(answers[0], None);
        let Some(Bytes(deleted)) = answers[1].clone() else {
            panic!("a write with an unknown outcome must not be retried")
        };
        assert!(Answer::from_bytes(deleted).failure().is_some());
    }

    #[tokio::test]
    async fn a_batch_of_queries_refuses_a_write() {
        let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
        let add = Command::add_to_feed(Bytes(vec![1, 1, 7])).to_bytes().unwrap();
        let batch = Several { is_query: true, commands: vec![(Bytes(b"a".to_vec()), Bytes(add))] };
        let answers = run(batch, &store, &CallOptions::default(), &Env::system()).await;
        assert!(Answer::from_bytes(answers[0].clone().unwrap().0).failure().is_some());
        assert!(store.rows().scan(b"a", &kvs_core::Scan::all()).await.unwrap().is_empty());
    }
}
