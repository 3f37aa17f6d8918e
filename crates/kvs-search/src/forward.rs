//! Runs [requests](crate::request) locally, or forwards them to another process.

use std::collections::BTreeMap;
use std::sync::Arc;

use kvs_core::DbaError;
use kvs_core::env::uncancelled;
use kvs_macros::boxed;

use crate::batch::Batch;
use crate::error::{Result, SearchError};
use crate::request::{Answer, Outcome, Request, Task};
use crate::results::{Found, Verified};
use crate::shared::Shared;
use crate::spec::{QuerySpec, SearchOptions};

impl Shared {
    /// Executes a forwarded request locally.
    pub(crate) async fn answer(self: &Arc<Self>, Request(task): Request) -> Answer {
        let outcome = match task {
            Task::Probe => match self.exists().await {
                Ok(true) => {
                    let (hits, counts) = (Vec::new(), BTreeMap::new());
                    Ok(Outcome::Found(Found { total: 0, hits, counts }))
                }
                Ok(false) => Err(SearchError::NoIndex),
                Err(error) => Err(error),
            },
            Task::Search(spec, options) => self.find(spec, options).await.map(Outcome::Found),
            Task::Rebuild => self.continue_rebuild().await.map(Outcome::Changed),
            Task::Change(changes) => self.write_locally(changes.into()).await,
            Task::Follow(moment, changes) => {
                self.write_locally(Batch { changes, moment: Some(moment), token: None }).await
            }
            Task::FencedChange(changes, token) => {
                self.write_locally(Batch { changes, moment: None, token: Some(token) }).await
            }
            Task::CatchUp => {
                let this = self.clone();
                let followed = uncancelled(async move { this.follow(true).await }).await;
                followed.map(|()| Outcome::Changed(self.changed.mark().changes))
            }
            Task::Verify => self.verify().await.map(Outcome::Verified),
        };
        outcome.map_or_else(Answer::from, Answer)
    }

    async fn write_locally(self: &Arc<Self>, batch: Batch) -> Result<Outcome> {
        self.write(vec![batch]).await?;
        Ok(Outcome::Changed(self.changed.mark().changes))
    }

    /// Offers `request` to the remote. Returns `None` if it must run locally.
    pub(crate) async fn forward(&self, request: &Request) -> Result<Option<Answer>> {
        let Some(remote) = &self.remote else { return Ok(None) };
        let before = self.changed.mark();
        let answer = remote.carry_out(&self.name, request).await?;
        if let Some(Answer(Outcome::Changed(changes))) = answer {
            self.changed.raise(before, changes);
        }
        Ok(answer)
    }

    /// Runs a query, remotely or locally.
    #[boxed]
    pub(crate) async fn ask(
        self: &Arc<Self>,
        spec: QuerySpec,
        options: SearchOptions,
    ) -> Result<Found<String>> {
        // A remote node must include the writes that this process made through other nodes. The local copy includes
        // them anyway.
        let spec = QuerySpec { changes: self.changed.mark().changes, ..spec };
        let request = Request(Task::Search(spec, options));
        match (self.forward(&request).await?, request.0) {
            (Some(Answer(Outcome::Found(found))), _) => Ok(found),
            (None, Task::Search(spec, options)) => {
                self.find(QuerySpec { changes: 0, ..spec }, options).await
            }
            (answer, _) => Err(unexpected_response(answer)),
        }
    }

    /// Applies `batches`, remotely or locally.
    #[boxed]
    pub(crate) async fn change(self: &Arc<Self>, batches: Vec<Batch>) -> Result<()> {
        if self.remote.is_none() {
            // Several batches may share a commit.
            return self.write(batches).await;
        }
        for (done, batch) in batches.into_iter().enumerate() {
            let request = Request(match (batch.moment, &batch.token) {
                (Some(moment), _) => Task::Follow(moment, batch.changes.clone()),
                (None, Some(token)) => Task::FencedChange(batch.changes.clone(), token.clone()),
                (None, None) => Task::Change(batch.changes.clone()),
            });
            let changed = match self.forward(&request).await {
                Ok(Some(Answer(Outcome::Changed(_)))) => Ok(()),
                Ok(None) => self.write(vec![batch]).await,
                Ok(answer) => Err(unexpected_response(answer)),
                Err(error) => Err(error),
            };
            changed.map_err(|error| error.partly(done > 0))?;
        }
        Ok(())
    }

    /// Asks the remote to rebuild the index, and waits a few seconds for it. Returns `false` if the rebuild must run
    /// locally.
    pub(crate) async fn forward_rebuild(&self) -> Result<bool> {
        match self.forward(&Request(Task::Rebuild)).await? {
            Some(Answer(Outcome::Changed(_))) => Ok(true),
            None => Ok(false),
            answer => Err(unexpected_response(answer)),
        }
    }

    /// Indexes the source's changes before a search. Fresh searches on all nodes leave that to the owner, so that they share its
    /// commits instead of competing for them.
    #[boxed]
    pub(crate) async fn follow_anywhere(self: &Arc<Self>, is_fresh: bool) -> Result<()> {
        let is_node = !self.pause.is_zero() && !self.is_standby();
        if is_fresh && is_node && self.load(0).await?.followed.is_some() {
            match self.forward(&Request(Task::CatchUp)).await? {
                Some(Answer(Outcome::Changed(_))) => return Ok(()),
                None => {}
                answer => return Err(unexpected_response(answer)),
            }
        }
        // All searches share the catch-up, so one caller must not cancel it.
        let this = self.clone();
        uncancelled(async move { this.follow(is_fresh).await }).await
    }

    /// Verifies the index's checksums, remotely or locally.
    #[boxed]
    pub(crate) async fn verify_anywhere(self: &Arc<Self>) -> Result<Verified> {
        match self.forward(&Request(Task::Verify)).await? {
            Some(Answer(Outcome::Verified(verified))) => Ok(verified),
            None => self.verify().await,
            answer => Err(unexpected_response(answer)),
        }
    }
}

/// Converts a failed or mismatched response into an error.
fn unexpected_response(answer: Option<Answer>) -> SearchError {
    match answer {
        Some(Answer(Outcome::Failed(wire))) => wire.into(),
        _ => DbaError::decode("index response", "it doesn't match the request").into(),
    }
}
