//! Full-text indexes on a cluster: each node searches its own copy, and the owner of an index's directory writes.
//!
//! The writer therefore stays open on one node, and callers on all nodes share its commits. This only avoids
//! contention: any node can write safely, because the manifest is replaced by compare-and-swap.

use std::sync::{Arc, Weak};
use std::time::Duration;

use async_trait::async_trait;
use kvs_consistency::Executor;
use kvs_core::env::{Background, Env};
use kvs_core::file::Files;
use kvs_core::{CallOptions, Copies, Dba, DbaError, Outcome};
use kvs_search::{Answer, Indexes, Remote, Request, SearchError};
use kvs_sharding::{Call, Cause, Failure, Handled, Handler, Region, Sharding};

use super::names;
use super::tables::Tables;
use crate::error::Error;

/// The name of the sharding region.
const REGION: &str = "indexes";
/// The minimum interval between commits.
const PAUSE: Duration = Duration::from_secs(1);
/// How often the local copies of dropped indexes are deleted.
const CLEAN_EVERY: Duration = Duration::from_secs(3600);
/// The timeout for the owner to publish changes.
const CHANGE_MAX: Duration = Duration::from_secs(60);

/// The indexes of a node, and the handles needed to write them.
pub(crate) struct NodeIndexes {
    pub(crate) indexes: Indexes,
    entities: Executor,
    chunks: Arc<dyn Dba>,
    env: Env,
    /// Deletes the local copies of dropped indexes.
    _cleaner: Background,
}

impl NodeIndexes {
    pub(crate) fn start(
        sharding: &Sharding,
        entities: Executor,
        chunks: Arc<dyn Dba>,
        copies: Copies,
        env: Env,
    ) -> Arc<Self> {
        Arc::new_cyclic(|this| {
            let tables = Arc::new(Tables(entities.clone()));
            let mut indexes = Indexes::new(copies, env.clone()).pause(PAUSE).source(tables);
            // This can't fail: a node starts the region once, with the default configuration.
            if let Ok(region) = sharding.start(REGION, Owner(this.clone())) {
                indexes = indexes.remote(Arc::new(ForwardToOwner(region)));
            }
            let _cleaner = Background::run(Self::clean(this.clone()));
            Self { indexes, entities, chunks, env, _cleaner }
        })
    }

    /// Periodically deletes the local copies of indexes that other nodes dropped, until the store is closed.
    async fn clean(this: Weak<Self>) {
        loop {
            tokio::time::sleep(CLEAN_EVERY).await;
            let Some(this) = this.upgrade() else { return };
            let cleaned = async {
                let names = names(&this.entities, |directory| this.files(directory)).await?;
                Ok::<_, Error>(this.indexes.retain(&names).await?)
            };
            if let Err(error) = cleaned.await {
                tracing::debug!(%error, "failed to delete local copies of dropped indexes; will retry");
            }
        }
    }

    fn files(&self, directory: &str) -> Files {
        self.entities.files(directory, self.chunks.clone(), self.env.clone())
    }

    async fn answer(&self, directory: &[u8], request: Request) -> Answer {
        let directory = String::from_utf8_lossy(directory);
        let Some(name) = Indexes::name_of(&directory) else { return SearchError::NoIndex.into() };
        self.indexes.answer(name, self.files(&directory), request).await
    }
}

/// Handles the writes that other nodes forward to the owner. The reference is weak, to avoid a cycle with the node.
struct Owner(Weak<NodeIndexes>);

#[async_trait]
impl Handler for Owner {
    type Message = Request;
    type Reply = Answer;
    type State = ();

    async fn activate(&self, _directory: &[u8]) {}

    async fn handle(&self, (): &mut (), request: Request, call: &Call) -> Handled<Answer> {
        let (indexes, directory) = (self.0.clone(), call.entity().clone());
        // Let the next request start concurrently, so that they share a commit.
        Handled::Later(Box::pin(async move {
            match indexes.upgrade() {
                Some(indexes) => Ok(indexes.answer(&directory, request).await),
                None => Err(Failure::NotApplied { reason: "the node is shutting down".to_owned() }),
            }
        }))
    }

    fn keep(&self) -> Duration {
        Duration::ZERO
    }
}

/// Forwards writes to the owner.
struct ForwardToOwner(Region<Request, Answer>);

#[async_trait]
impl Remote for ForwardToOwner {
    async fn carry_out(
        &self,
        name: &str,
        request: &Request,
    ) -> Result<Option<Answer>, SearchError> {
        if request.is_query() {
            return Ok(None);
        }
        let (directory, options) = (Indexes::directory(name), CallOptions::default());
        let options = options.deadline(CHANGE_MAX);
        match self.0.send_with(directory.as_bytes(), request.clone(), &options).await {
            Ok(answer) => Ok(Some(answer)),
            // Don't fall back: the request may still run on the owner later, and overwrite newer writes.
            Err(error)
                if matches!(error.cause, Cause::Busy { .. })
                    || request.overwrites() && error.outcome() == Outcome::Unknown =>
            {
                Err(DbaError::from(error).into())
            }
            // The owner may be down, or run an older release. Write locally instead.
            Err(_) => Ok(None),
        }
    }
}
