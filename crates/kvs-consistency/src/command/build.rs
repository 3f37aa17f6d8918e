//! Runs the steps of a [build](kvs_core::internal::staging) at the entity's owner.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use kvs_core::codec::Bytes;
use kvs_core::entity::expiry::Expiry;
use kvs_core::entity::lifecycle::{self, KeyRange};
use kvs_core::entity::operation::Context;
use kvs_core::entity::{Rows, Scope, changelog, header};
use kvs_core::internal::remnant::Remnant;
use kvs_core::internal::staging::Staged;
use kvs_core::{Batch, DbaError, Op, Outcome, Result, Value};

use super::key::not_deletable;
use crate::protocol::BuildCommand;
use crate::registry::remnants::{keep_outbox, keep_outbox_at};
use crate::registry::{Command, DataType, Failure};
use crate::reply::Answer;

/// The first byte of the lowest key that a data type uses.
const DATA: u8 = 0x10;

impl BuildCommand {
    /// Boxed, because a step may apply another command.
    pub(crate) fn apply(self, context: Context<'_>) -> BoxFuture<'_, Result<Answer, Failure>> {
        Box::pin(async move {
            let step = Step {
                rows: context.clone().into_rows(),
                now_ms: context.env.clock.now_ms(),
                context,
            };
            match self {
                Self::Begin => return Ok(Answer::value(step.begin().await?)),
                Self::Claim { id, rows, is_exclusive } => {
                    return Ok(Answer::value(
                        step.claim(step.build(id).await?, rows, is_exclusive).await?,
                    ));
                }
                Self::Run { id, command } => {
                    return step.run(step.build(id).await?, &command.0).await;
                }
                Self::Add { id, rows } => {
                    let puts = rows
                        .into_iter()
                        .map(|(Bytes(clustering), Bytes(value))| Op::Put { clustering, value });
                    step.write(step.build(id).await?, puts).await?;
                }
                Self::Swap { id, expiry } => step.swap(step.build(id).await?, expiry).await?,
                Self::Keep { id } => {
                    step.build(id).await?;
                    step.rows.write(Batch::new().delete(Staged::key(id))).await?;
                }
                Self::Abort { id } => step.abort(step.build(id).await?).await?,
                Self::Retire { id, deleted_ms, replaces } => {
                    step.retire(step.build(id).await?, deleted_ms, replaces).await?;
                }
                Self::Fence { .. } | Self::Unfence { .. } => {
                    return Err(Failure::invalid_command(
                        "a fence begins outside a transaction, and ends in one",
                    ));
                }
            }
            Ok(Answer::value(()))
        })
    }
}

struct Step<'a> {
    context: Context<'a>,
    rows: Rows,
    now_ms: u64,
}

impl Step<'_> {
    /// Reads the record of a running build, and renews it.
    async fn build(&self, id: u64) -> Result<Staged> {
        let stored =
            self.rows.get(Staged::key(id)).await?.map(|it| Staged::from_bytes(&it)).transpose()?;
        let running = stored.filter(|it| it.renewed_ms.is_some());
        running.map(|it| Staged { renewed_ms: Some(self.now_ms), ..it }).ok_or_else(|| {
            refused("another replacement of the key has started, the key was deleted, or this one was idle for two minutes")
        })
    }

    /// Returns the live rows of the entity, and fails if it can't be replaced.
    async fn live_rows(&self) -> Result<KeyRange> {
        let stored = self.rows.header().await?.filter(|it| !header::is_kind(it, header::LOADING));
        stored.map_or(Ok(KeyRange::default()), |header| self.rows_of(&header))
    }

    fn rows_of(&self, header: &[u8]) -> Result<KeyRange> {
        let kind = header::kind(header)?;
        let layout =
            DataType::layout_of(&kind).ok_or_else(|| not_deletable(self.rows.name(), kind))?;
        (layout.live_rows)(header)
    }

    async fn begin(&self) -> Result<u64> {
        self.live_rows().await?;
        for other in Staged::all(&self.rows).await?.into_iter().filter(|it| it.renewed_ms.is_some())
        {
            self.abort(other).await?;
        }
        let id = self.rows.random();
        let build =
            Staged { renewed_ms: Some(self.now_ms), ..Staged::garbage(id, KeyRange::default()) };
        self.rows.write(build.put(Batch::new())?).await.map(|()| id)
    }

    async fn claim(&self, build: Staged, rows: KeyRange, is_exclusive: bool) -> Result<bool> {
        if *rows.start < *[DATA].as_slice()
            || *rows.end > *[changelog::ROWS].as_slice()
            || !build.rows.is_empty()
        {
            return Err(DbaError::decode("command", "its range is invalid"));
        }
        let build = Staged { rows, is_exclusive, ..build };
        self.check_unused(&build).await?;
        let (garbage, _) = self.rows.deletes(&lifecycle::scan(build.rows.clone())).await?;
        let is_empty = garbage.is_empty();
        if is_exclusive && !is_empty {
            return Err(refused("the new generation is in use; try again"));
        }
        self.rows
            .write(if is_empty { build.put(garbage)? } else { garbage })
            .await
            .map(|()| is_empty)
    }

    /// Fails if the entity's own commands may reach the build's range.
    async fn check_unused(&self, build: &Staged) -> Result<()> {
        let (live, rows) = (self.live_rows().await?, &build.rows);
        if build.is_exclusive && (&live.start).max(&rows.start) < (&live.end).min(&rows.end) {
            let kind = header::type_of(self.rows.dba(), self.rows.name()).await?;
            if !kind.and_then(|it| DataType::named(&it)).is_some_and(|it| it.has_replaceable_parts)
            {
                return Err(refused("the new generation is in use; try again"));
            }
        }
        if !build.is_exclusive && live.start.first() == Some(&DATA) {
            return Err(refused(
                "a feed of this size can replace only one of Redis' types; delete the destination first",
            ));
        }
        Ok(())
    }

    /// Writes rows within the build's range, and puts a new header into its record.
    async fn write(&self, mut build: Staged, ops: impl Iterator<Item = Op>) -> Result<()> {
        self.check_unused(&build).await?;
        let mut rows = Vec::with_capacity(ops.size_hint().0);
        for op in ops {
            match op.clustering() {
                [] => build.header = op.value().map(|header| Bytes(header.to_vec())),
                key if *build.rows.start <= *key && *key < *build.rows.end => rows.push(op),
                _ => return Err(DbaError::decode("command", "a row is outside the build's range")),
            }
        }
        // The record comes first, because a sorted batch is cheaper.
        let mut batch = build.put(Batch::new())?;
        batch.extend(rows);
        self.rows.write(batch).await
    }

    /// Runs a command that sees the build's header instead of the entity's. The first one that writes rows chooses their range.
    async fn run(&self, mut build: Staged, command: &[u8]) -> Result<Answer, Failure> {
        let (command, Context { rows, name, options, env, .. }) =
            (Command::from_bytes(command)?, self.context.clone());
        command.check()?;
        if !command.data_type().is_some_and(|it| it.is_replaced_by_set) {
            return Err(Failure::invalid_command("only Redis' types can be built with commands"));
        }
        let staged =
            BTreeMap::from([(header::CLUSTERING.to_vec(), build.header.clone().map(|it| it.0))]);
        let scope = Arc::new(Scope::over(name, rows, staged));
        let answer = command.apply(scope.clone(), name, options, env).await?;
        if build.rows.is_empty()
            && let Some(header) = Rows::new(scope.clone(), name).header().await?
        {
            build.rows = self.rows_of(&header)?;
        }
        self.write(build, scope.take().into_iter()).await?;
        Ok(answer)
    }

    /// Returns the header of the new value, and fails if it refers to other rows than the build's.
    fn header_of(&self, build: &Staged) -> Result<Option<Vec<u8>>, Failure> {
        let Some(Bytes(header)) = &build.header else { return Ok(None) };
        let live = self.rows_of(header)?;
        if !live.is_empty() && live != build.rows {
            return Err(Failure::invalid_command("the header doesn't match the build's rows"));
        }
        Ok(Some(header.clone()))
    }

    async fn swap(&self, build: Staged, expiry: Option<Expiry>) -> Result<(), Failure> {
        self.live_rows().await?;
        if let Some(old) = self.rows.header().await? {
            keep_outbox(&self.rows, &old, &*self.context.env.clock).await?;
        }
        let Some(mut new) = self.header_of(&build)? else {
            return Ok(lifecycle::delete(&self.rows).await?);
        };
        if let Some(expiry) = expiry {
            let before_ms = self.rows.header().await?.as_deref().and_then(header::expires_at_ms);
            new = header::with_expiry(new, expiry.end_ms(before_ms, || self.now_ms));
        }
        let data_type = DataType::named(&header::kind(&new)?);
        // The build's garbage marker stays, and covers the old rows.
        self.rows
            .write(Batch::new().put(header::CLUSTERING, new).delete(Staged::key(build.id)))
            .await?;
        if let Some(data_type) = data_type {
            (data_type.after_copy)(self.context.clone()).await?;
        }
        Ok(())
    }

    async fn retire(&self, build: Staged, deleted_ms: u64, replaces: bool) -> Result<(), Failure> {
        let live = self.rows.header().await?;
        for old in Remnant::all(&self.rows).await? {
            if replaces && old.removed_ms() == deleted_ms && !old.is_copy_of(live.as_deref()) {
                old.delete(&self.rows).await?;
            }
        }
        if let Some(header) = self.header_of(&build)? {
            keep_outbox_at(&self.rows, &header, || deleted_ms).await?;
        }
        Ok(self.rows.write(Batch::new().delete(Staged::key(build.id))).await?)
    }

    async fn abort(&self, build: Staged) -> Result<()> {
        let garbage = Staged { renewed_ms: None, header: None, ..build };
        self.rows.write(garbage.put(Batch::new())?.making_room()).await
    }
}

fn refused(reason: &str) -> DbaError {
    DbaError::Ring {
        operation: "replacing a key",
        reason: reason.to_owned(),
        outcome: Outcome::NotApplied,
        is_retryable: false,
    }
}
