//! Answers queries that accept a [maximum age](CallOptions::max_age) from a cache.

use std::sync::Arc;

use kvs_core::{CallOptions, Consistency, DbaError, Result};
use tokio::time::timeout;

use super::entities::Entities;
use crate::registry::Command;
use crate::reply::Answer;
use crate::reply_cache::ReplyCache;

/// The cache of one router.
#[derive(Default)]
pub struct CachedReads(ReplyCache<Vec<u8>>);

impl CachedReads {
    /// Answers `command` from the cache if `options` allow that, and otherwise runs it on `router` without a maximum age.
    pub async fn run(
        &self,
        router: &dyn Entities,
        name: &Arc<[u8]>,
        command: Command,
        options: &CallOptions,
    ) -> Result<Answer> {
        let mut options = options.clone();
        let Some(max_age) = options.max_age.take().filter(|_| command.is_shareable()) else {
            return router.run(name, command, &options).await;
        };
        (options.consistency, options.pending) = (Consistency::Linearizable, None);
        let key = [&name.len().to_be_bytes()[..], name, &command.to_bytes()?].concat();
        let fetch = || async {
            match router.run(name, command, &options).await {
                Ok(answer) if answer.failure().is_none() => {
                    let reply = answer.into_bytes();
                    let bytes = reply.capacity();
                    Ok((reply, bytes))
                }
                failed => Err(failed),
            }
        };
        let getting = self.0.get(&key, max_age, fetch);
        let cached = match options.deadline {
            Some(deadline) => timeout(deadline, getting).await.map_err(|_elapsed| {
                DbaError::Deadline { operation: "a read with a maximum age" }
            })?,
            None => getting.await,
        };
        cached.map_or_else(|failed| failed, |(reply, _)| Ok(Answer::from_bytes(reply)))
    }
}
