//! Writes that take effect only while their attempt holds its [claim](super::claim).
//!
//! A retry takes over the claim of a node that seems to be down. If that node was only paused, its attempt must not overwrite what
//! the client has written since. So each write checks the claim's token, at a point after which no later write can get ahead of it:
//!
//! | data | the check |
//! |---|---|
//! | an entity | is in one transaction with the command. If that is the request's only change, the transaction also stores the response |
//! | a document | is made by the index's writer, between reading the manifest and swapping it |
//! | a plain record | follows the choice of the write's causal context and timestamp |

use std::sync::Arc;

use async_trait::async_trait;
use axum::extract::FromRequestParts;
use axum::http::StatusCode;
use axum::http::request::Parts;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use kvs::cluster::{CausalToken, PreparedWrite};
use kvs::entities::{Answer, Bytes, Command, Entities, Executor};
use kvs::file::{Directories, DirectoryAnswer, DirectoryCommand, FileError};
use kvs::internal::TableCommand;
#[cfg(feature = "search")]
use kvs::search::Index;
use kvs::{CallOptions, DbaError, Files, Key, Kvs};
use kvs_frontend::types::siblings;

use super::claim::Claim;
use crate::app::App;
use crate::operation::{Describe, Operation};
use crate::response::ApiError;

/// A command on an entity.
type Change<'a> = dyn Fn(Executor) -> BoxFuture<'a, Result<bool, DbaError>> + Send + Sync + 'a;

/// Returns the status and the body of the response to a write that has left a file with this size.
pub(crate) type Respond = fn(u64) -> (StatusCode, Bytes);

/// Extracts the request's claim, if it has an idempotency key. The handler must make its change through this.
pub(crate) struct Fence(pub(crate) Option<Arc<Claim>>);

impl FromRequestParts<App> for Fence {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, _: &App) -> Result<Self, ApiError> {
        Ok(Self(parts.extensions.remove()))
    }
}

impl Describe for Fence {
    fn describe(operation: &mut Operation) {
        operation.is_fenced = true;
    }
}

impl Fence {
    /// Returns a handle for one write to the directory that the request's path names.
    pub(crate) fn files(self, files: Files, respond: Respond) -> Files {
        match self.0 {
            Some(claim) => files.committing_through(Arc::new(Commits { claim, respond })),
            None => files,
        }
    }

    /// Runs the request's only change, to the entity `name`. The response that `respond` returns for its result is stored with it.
    pub(crate) async fn commit(
        self,
        kvs: &Kvs,
        name: &[u8],
        change: &Change<'_>,
        respond: fn(bool) -> Option<(StatusCode, Bytes)>,
    ) -> Result<bool, DbaError> {
        let Some(claim) = self.0 else { return change(kvs.entities().clone()).await };
        let change = |step: &Executor| {
            let changing = change(step.clone());
            async move { changing.await.map(|result| (result, respond(result))) }
        };
        claim.commit(Some(name), change).await
    }

    /// Deletes an entity, and returns whether it existed.
    pub(crate) async fn remove(self, kvs: &Kvs, name: &[u8]) -> Result<bool, DbaError> {
        let options = &CallOptions::default();
        let remove = |step: Executor| async move { step.remove(name, options).await }.boxed();
        self.commit(kvs, name, &remove, no_content_if).await
    }

    /// Returns an executor for declaring a table, which takes several commands and is safe to repeat.
    pub(crate) fn tables(self, kvs: &Kvs) -> Executor {
        let entities = kvs.entities().clone();
        match self.0 {
            Some(claim) => Executor::remote(Arc::new(Declarations { claim, entities })),
            None => entities,
        }
    }

    /// Returns a handle for one write to the index that the request's path names.
    #[cfg(feature = "search")]
    pub(crate) fn index<T>(self, index: Index<T>) -> Result<Index<T>, DbaError> {
        Ok(index.fenced(self.0.map(|claim| claim.token().cloned()).transpose()?))
    }

    /// Prepares a write to a plain record. It loses against all writes that begin after the claim is taken over.
    pub(crate) async fn record<'a>(
        self,
        kvs: &'a Kvs,
        key: &'a Key,
    ) -> Result<PreparedWrite<'a>, DbaError> {
        let prepared = siblings::ring(kvs)?.prepare_write(key, &CallOptions::default()).await?;
        if let Some(claim) = self.0 {
            claim.check().await?;
        }
        Ok(prepared)
    }

    /// Puts `value` into a plain record, or deletes the record if there is none.
    pub(crate) async fn write_record(
        self,
        kvs: &Kvs,
        key: &Key,
        value: Option<Vec<u8>>,
        token: Option<&CausalToken>,
        options: &CallOptions,
    ) -> Result<(), DbaError> {
        let has_ring = kvs.node().is_some() && kvs.selected_database().is_zero();
        if token.is_some() || self.0.is_some() && has_ring {
            return self.record(kvs, key).await?.write(value, token, options).await;
        }
        if let Some(claim) = self.0 {
            claim.check().await?;
        }
        match value {
            Some(value) => kvs.records().put_with(key, value, options).await,
            None => kvs.records().delete_with(key, options).await,
        }
    }
}

/// Returns the response to a write that has found its entity.
pub(crate) fn no_content_if(is_found: bool) -> Option<(StatusCode, Bytes)> {
    is_found.then(|| (StatusCode::NO_CONTENT, Bytes::default()))
}

struct Declarations {
    claim: Arc<Claim>,
    entities: Executor,
}

#[async_trait]
impl Entities for Declarations {
    async fn execute(
        &self,
        name: &Arc<[u8]>,
        command: Vec<u8>,
        options: &CallOptions,
    ) -> Result<Answer, DbaError> {
        let command = Command::from_bytes(&command)?;
        // A build only continues what is already declared.
        if command.is_query() || matches!(command, Command::Table(TableCommand::Build)) {
            return self.entities.run(name, command, options).await;
        }
        let change = |step: &Executor| {
            let (step, command) = (step.clone(), command.clone());
            async move { step.run(name, command, options).await.map(|answer| (answer, None)) }
        };
        self.claim.commit(Some(&**name), change).await
    }
}

struct Commits {
    claim: Arc<Claim>,
    respond: Respond,
}

#[async_trait]
impl Directories for Commits {
    async fn run(
        &self,
        name: Arc<[u8]>,
        command: DirectoryCommand,
    ) -> Result<DirectoryAnswer, FileError> {
        let respond = self.respond;
        let change = move |step: &Executor| {
            let (directories, name, command) = (step.directories(), name.clone(), command.clone());
            async move {
                let answer = directories.run(name, command).await?;
                let response = answer.changed_size().map(respond);
                Ok::<_, FileError>((answer, response))
            }
        };
        self.claim.commit(None, change).await
    }
}
