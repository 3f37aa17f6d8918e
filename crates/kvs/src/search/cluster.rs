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
use kvs_core::{CallOptions, Copies, Database, Dba, DbaError, Outcome};
use kvs_search::{Answer, IndexSource, Indexes, Remote, Request, SearchError};
use kvs_sharding::{Call, Cause, Failure, Handled, Handler, Region, Sharding};

use super::all_indexes::AllIndexes;
use super::names;
use crate::cluster::Logs;
use crate::error::Error;

/// The name of the sharding region.
const REGION: &str = "indexes";
/// The minimum interval between commits.
const PAUSE: Duration = Duration::from_secs(1);
/// How often the local copies of dropped indexes are deleted.
const CLEAN_EVERY: Duration = Duration::from_secs(3600);
/// How often pending changes are indexed while the ring ships its logs.
const INDEX_EVERY: Duration = Duration::from_secs(5);
/// The indexes are listed once in this many of those rounds, because a listing reads every bucket.
const ROUNDS_PER_LISTING: usize = 12;
/// The timeout for the owner to publish changes.
const CHANGE_MAX: Duration = Duration::from_secs(60);

/// The indexes of a node, and the handles needed to write them.
pub(crate) struct NodeIndexes {
    pub(crate) indexes: AllIndexes,
    entities: Executor,
    chunks: Arc<dyn Dba>,
    env: Env,
    logs: Logs,
    /// Deletes the local copies of dropped indexes.
    _cleaner: Background,
    /// Keeps the indexes current for a standby.
    _indexer: Background,
}

impl NodeIndexes {
    pub(crate) fn start(
        sharding: &Sharding,
        logs: &Logs,
        entities: Executor,
        chunks: Arc<dyn Dba>,
        copies: Copies,
        env: Env,
    ) -> Arc<Self> {
        Arc::new_cyclic(|this| {
            // This can't fail: a node starts the region once, with the default configuration.
            let region = sharding.start(REGION, Owner(this.clone())).ok().map(Arc::new);
            let template = Indexes::new(copies, env.clone()).pause(PAUSE);
            let indexes = AllIndexes::new(template, &entities, |database| {
                Some(Arc::new(ForwardToOwner {
                    database,
                    region: region.clone()?,
                    logs: logs.clone(),
                }))
            });
            let _cleaner = Background::run(Self::clean(this.clone()));
            let _indexer = Background::run(Self::index_while_shipping(this.clone()));
            Self { indexes, entities, chunks, env, logs: logs.clone(), _cleaner, _indexer }
        })
    }

    /// Periodically deletes the local copies of indexes that other nodes dropped, until the store is closed.
    async fn clean(this: Weak<Self>) {
        loop {
            tokio::time::sleep(CLEAN_EVERY).await;
            let Some(this) = this.upgrade() else { return };
            for database in Database::all() {
                if let Err(error) = this.delete_dropped_copies(database).await {
                    tracing::debug!(%database, %error, "failed to delete local copies of dropped indexes; will retry");
                }
            }
        }
    }

    async fn delete_dropped_copies(&self, database: Database) -> Result<(), Error> {
        let entities = self.entities.database(database);
        let names = names(&entities, |directory| self.files(database, directory)).await?;
        Ok(self.indexes.of(database).retain(&names).await?)
    }

    /// Indexes the pending changes of tables and hashes while the ring ships its logs. Otherwise only searches do that, and a standby
    /// would never find the changes of an index that is not searched on the primary.
    async fn index_while_shipping(this: Weak<Self>) {
        let (mut following, mut rounds_left) = (Vec::new(), 0);
        loop {
            tokio::time::sleep(INDEX_EVERY).await;
            let Some(this) = this.upgrade() else { return };
            // One node is enough, and two would do no harm.
            if !this.logs.is_shipping()
                || this.logs.owners().owner(REGION.as_bytes()) != crate::cluster::Owner::Here
            {
                rounds_left = 0;
                continue;
            }
            if rounds_left == 0 {
                match this.following().await {
                    Ok(listed) => (following, rounds_left) = (listed, ROUNDS_PER_LISTING),
                    Err(error) => tracing::debug!(%error, "failed to list the indexes; will retry"),
                }
            }
            rounds_left = rounds_left.saturating_sub(1);
            for (database, name) in &following {
                let files = this.files(*database, &Indexes::directory(name));
                if let Err(error) = this.indexes.of(*database).catch_up(name, files).await {
                    tracing::debug!(index = name, %error, "failed to index pending changes; will retry");
                }
            }
        }
    }

    /// Lists the indexes that follow a table or hashes, and those whose manifests can't be read now.
    async fn following(&self) -> Result<Vec<(Database, String)>, Error> {
        let mut following = Vec::new();
        for database in Database::all() {
            let entities = self.entities.database(database);
            for name in names(&entities, |directory| self.files(database, directory)).await? {
                let files = self.files(database, &Indexes::directory(&name));
                if !matches!(
                    Indexes::source_unless_taken(&name, &files).await,
                    Ok(IndexSource::Documents)
                ) {
                    following.push((database, name));
                }
            }
        }
        Ok(following)
    }

    fn files(&self, database: Database, directory: &str) -> Files {
        self.entities.database(database).files(directory, self.chunks.clone(), self.env.clone())
    }

    /// Executes a request on the index whose directory has the stored name `stored`.
    async fn answer(&self, stored: &[u8], request: Request) -> Answer {
        let (database, directory) = Database::split(stored);
        let directory = String::from_utf8_lossy(directory);
        let Some(name) = Indexes::name_of(&directory) else { return SearchError::NoIndex.into() };
        self.indexes.of(database).answer(name, self.files(database, &directory), request).await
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

/// Forwards the writes to the indexes of one database to their owners.
struct ForwardToOwner {
    database: Database,
    region: Arc<Region<Request, Answer>>,
    logs: Logs,
}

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
        if self.is_standby() {
            return Err(DbaError::Standby.into());
        }
        let directory = self.database.qualify(Indexes::directory(name).as_bytes());
        let options = CallOptions::default().deadline(CHANGE_MAX);
        match self.region.send_with(directory.as_slice(), request.clone(), &options).await {
            Ok(answer) => Ok(Some(answer)),
            // Don't fall back: the request may still run on the owner later, and overwrite newer writes.
            Err(error)
                if matches!(error.cause, Cause::Busy { .. })
                    || request.overwrites() && error.outcome() == Outcome::Unknown =>
            {
                Err(DbaError::from(error).into())
            }
            // The owner may be down. Write locally instead.
            Err(_) => Ok(None),
        }
    }

    fn has_full_disk(&self) -> bool {
        self.logs.has_full_peer()
    }

    fn is_standby(&self) -> bool {
        matches!(self.logs.entities().check_writable(), Err(DbaError::Standby))
    }
}
