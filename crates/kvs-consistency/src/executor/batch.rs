//! Many commands at once, each by itself.

use std::sync::Arc;

use futures_util::stream::{self, StreamExt};
use kvs_core::env::uncancelled;
use kvs_core::{BoxStream, CallOptions, Value};

use crate::protocol::batch::{COMMANDS_MAX, CONCURRENCY};
use crate::registry::{Command, Failure};
use crate::routing::Entities;

/// Runs commands, and gives their answers in their order. It does as much as is asked for, some hundred commands ahead.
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

/// Runs commands, as many as may be side by side.
async fn run_part<A: Value>(
    entities: Arc<dyn Entities>,
    commands: Vec<(Arc<[u8]>, Command)>,
    options: CallOptions,
) -> BoxStream<'static, A, Failure> {
    // A session has to see each answer before it asks on.
    let (mut answers, concurrency) = match options.session {
        Some(_) => (Vec::new(), 1),
        None => (entities.run_elsewhere(&commands, &options).await, CONCURRENCY),
    };
    answers.resize_with(commands.len(), || None);
    let rest = commands.into_iter().zip(&answers).filter(|(_, answer)| answer.is_none());
    let rest: Vec<_> = rest.map(|(command, _)| command).collect();
    let running = stream::iter(rest).map(move |(name, command)| {
        let (entities, options) = (entities.clone(), options.clone());
        // It holds up the entity, and goes on while nobody asks for the next answer.
        uncancelled(async move { entities.run(&name, command, &options).await })
    });
    // Answers that are there take no room from commands, which share round trips if they are under way together.
    let both = (answers.into_iter(), running.buffered(concurrency).boxed());
    Box::pin(stream::unfold(both, |(mut answers, mut running)| async move {
        let answer = match answers.next()? {
            Some(answer) => Ok(answer),
            None => running.next().await?,
        };
        Some((answer.map_err(Failure::from).and_then(|it| it.take()), (answers, running)))
    }))
}
