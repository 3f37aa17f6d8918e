//! Writes that commit together with their [claim](super::claim): those to files, and the deletion of a name.
//!
//! An upload takes several steps, but only its last command changes the file. That command runs in one transaction with the check
//! that the attempt still holds the claim, and with the storing of its response. So an attempt that a retry has taken over changes
//! nothing, and a claim without a response proves that the file is unchanged.

use std::sync::Arc;

use async_trait::async_trait;
use axum::extract::FromRequestParts;
use axum::http::StatusCode;
use axum::http::request::Parts;
use kvs::entities::{Bytes, Executor};
use kvs::file::{Directories, DirectoryAnswer, DirectoryCommand, FileError};
use kvs::{CallOptions, DbaError, Files, Kvs};

use super::claim::Claim;
use crate::app::App;
use crate::operation::{Describe, Operation};
use crate::response::ApiError;

/// Returns the status and the body of the response to a write that has left a file with this size.
pub(crate) type Respond = fn(u64) -> (StatusCode, Bytes);

/// Extracts the request's claim, if it has an idempotency key. The handler must make its change through this.
pub(crate) struct Fence(pub(super) Option<Arc<Claim>>);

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

    /// Deletes the entity that the request's path names, and returns whether it existed.
    pub(crate) async fn remove(self, kvs: &Kvs, name: &str) -> Result<bool, DbaError> {
        let options = &CallOptions::default();
        let Some(claim) = self.0 else { return kvs.entities().remove(name, options).await };
        let change = |step: &Executor| {
            let step = step.clone();
            async move {
                let existed = step.remove(name, options).await?;
                Ok((existed, existed.then(|| (StatusCode::NO_CONTENT, Bytes::default()))))
            }
        };
        claim.commit(change).await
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
        self.claim.commit(change).await
    }
}
