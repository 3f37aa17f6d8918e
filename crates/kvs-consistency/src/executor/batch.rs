//! Runs many independent commands, batched by node.

use std::sync::Arc;

use futures_util::stream::{self, StreamExt};
use kvs_core::env::uncancelled;
use kvs_core::internal::share_sync;
use kvs_core::{BoxStream, CallOptions, Value};

use crate::protocol::batch::{COMMANDS_MAX, CONCURRENCY};
use crate::registry::{Command, Failure};
use crate::routing::Entities;
use crate::waves::in_waves;

/// Streams the replies to `commands` in order. The stream is lazy, and runs at most 1,024 commands ahead of its reader.
pub(crate) fn run_all<A: Value>(
    entities: Arc<dyn Entities>,
    commands: Vec<(Arc<[u8]>, Command)>,
    options: CallOptions,
) -> BoxStream<'static, A, Failure> {
    let parts = stream::iter(commands).chunks(COMMANDS_MAX);
    let parts = parts.then(move |part| {
        let (entities, options) = (entities.clone(), options.clone());
        async move { run_part(entities, part, options).await }
    });
    Box::pin(parts.flatten())
}

/// Runs one chunk of commands, concurrently where possible.
async fn run_part<A: Value>(
    entities: Arc<dyn Entities>,
    commands: Vec<(Arc<[u8]>, Command)>,
    options: CallOptions,
) -> BoxStream<'static, A, Failure> {
    // A session must see each reply before its next command.
    let (mut answers, concurrency) = match options.session {
        Some(_) => (Vec::new(), 1),
        None => (entities.run_elsewhere(&commands, &options).await, CONCURRENCY),
    };
    answers.resize_with(commands.len(), || None);
    let rest = commands.into_iter().zip(&answers).filter(|(_, answer)| answer.is_none());
    let rest: Vec<_> = rest.map(|(command, _)| command).collect();
    let running = in_waves(rest, concurrency, move |(name, command)| {
        let (entities, options) = (entities.clone(), options.clone());
        // The command holds the entity's lock, so it must progress even while the stream isn't polled.
        uncancelled(share_sync(async move { entities.run(&name, command, &options).await }))
    });
    // Batched replies bypass the concurrency limit, so that more commands are in flight and share round trips.
    let both = (answers.into_iter(), running);
    Box::pin(stream::unfold(both, |(mut answers, mut running)| async move {
        let answer = match answers.next()? {
            Some(answer) => Ok(answer),
            None => running.next().await?,
        };
        Some((answer.map_err(Failure::from).and_then(|it| it.take()), (answers, running)))
    }))
}
