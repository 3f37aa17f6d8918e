//! The caller's side of a [build](kvs_core::internal::staging).

use std::mem;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures_util::stream::iter;
use futures_util::{StreamExt, TryStreamExt};
use kvs_core::codec::Bytes;
use kvs_core::entity::expiry::Expiry;
use kvs_core::entity::header;
use kvs_core::entity::lifecycle::{KeyRange, RowLayout};
use kvs_core::env::spawn;
use kvs_core::internal::remnant::Remnant;
use kvs_core::{BoxStream, CallOptions, DbaError, Result, Value};
use kvs_macros::boxed;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::retry::OutageRetry;
use crate::executor::{Entity, Executor};
use crate::protocol::BuildCommand;
use crate::registry::{Command, DataType, Failure, Row};
use crate::reply::Answer;
use crate::routing::Entities;

/// A step ends at either limit. Readers of the entity wait for at most one step.
const STEP_ROWS: usize = 1_000;
const STEP_BYTES: usize = 256 << 10;
/// The time after which a build without rows to write is renewed. That also postpones a handoff of its bucket.
const RENEW_AFTER: Duration = Duration::from_secs(1);

/// A new value for an entity, which readers don't see until it is [swapped in](Self::swap). Dropping it before that changes nothing.
pub struct Build {
    entity: Entity,
    id: u64,
    /// The start of the claimed range.
    prefix: Vec<u8>,
    rows: Vec<(Bytes, Bytes)>,
    bytes: usize,
    renewed: Instant,
    /// The step that is being written while the caller prepares the next one.
    in_flight: Option<JoinHandle<Result<()>>>,
    /// Whether a step has failed or was cancelled, so that rows are missing.
    is_broken: bool,
    /// Whether the swap was attempted. If that fails, the timeout frees the rows.
    is_swapped: bool,
}

impl Executor {
    /// Starts to build a new value for the entity `name`, and aborts any other build of it.
    #[doc(hidden)]
    pub async fn build(&self, name: impl Into<Vec<u8>>) -> Result<Build> {
        Build::begin(&self.entity(name)).await
    }
}

/// Adds a saved `remnant` to the name, beside any entity there. `pages` must have its rows, and may have others.
///
/// If it `replaces`, it deletes the name's remnants that were removed at the same time, such as its original or an earlier copy.
pub async fn load_remnant(
    entities: &Executor,
    name: Vec<u8>,
    remnant: &Remnant,
    replaces: bool,
    pages: BoxStream<'_, Vec<Row>>,
) -> Result<()> {
    let kind = entities.type_of(name.as_slice()).await?;
    if kind.as_deref().and_then(DataType::named).is_some_and(|it| it.layout.is_none()) {
        let key = name.escape_ascii();
        tracing::warn!(%key, "the key can't share its name with a deleted board; dropping that board's closings");
        return Ok(());
    }
    let mut build = entities.build(name).await?;
    let header = vec![(header::CLUSTERING.to_vec(), remnant.header.0.clone())];
    build.copy(iter([Ok(header)]).chain(pages).boxed()).await?;
    build.is_swapped = true;
    build
        .run(BuildCommand::Retire { id: build.id, deleted_ms: remnant.removed_ms(), replaces })
        .await
}

impl Build {
    pub(crate) async fn begin(entity: &Entity) -> Result<Self> {
        if entity.executor().is_transaction() {
            return Err(DbaError::Unsupported {
                operation: "replacing a whole key",
                on: "in a transaction",
            });
        }
        let entity = entity.without_command().unchecked();
        let id = entity.run(Command::Build(BuildCommand::Begin)).await?;
        Ok(Self {
            entity,
            id,
            prefix: Vec::new(),
            rows: Vec::new(),
            bytes: 0,
            renewed: Instant::now(),
            in_flight: None,
            is_broken: false,
            is_swapped: false,
        })
    }

    /// Returns the build's id, which is random.
    pub(crate) fn id(&self) -> u64 {
        self.id
    }

    async fn run<A: Value>(&self, step: BuildCommand) -> Result<A> {
        Ok(self.entity.run(Command::Build(step)).await?)
    }

    /// Claims the range for the rows.
    pub(crate) async fn claim(&mut self, rows: KeyRange, is_exclusive: bool) -> Result<()> {
        let step = || BuildCommand::Claim { id: self.id, rows: rows.clone(), is_exclusive };
        while !rows.is_empty() && !self.run::<bool>(step()).await? {}
        self.prefix = rows.start;
        Ok(())
    }

    /// Claims the range that `header` refers to.
    pub(crate) async fn claim_for(&mut self, header: &[u8]) -> Result<()> {
        let layout = layout_of(header)?;
        self.claim((layout.live_rows)(header)?, layout.with_generation.is_some()).await
    }

    /// Adds a row whose key is the claimed prefix and `suffix`.
    pub(crate) async fn add(&mut self, suffix: &[u8], value: Vec<u8>) -> Result<()> {
        self.put([&self.prefix, suffix].concat(), value).await
    }

    /// Sets the header, and writes the remaining rows.
    pub(crate) async fn set_header(&mut self, header: Vec<u8>) -> Result<()> {
        self.put(header::CLUSTERING.to_vec(), header).await?;
        self.flush().await
    }

    async fn put(&mut self, clustering: Vec<u8>, value: Vec<u8>) -> Result<()> {
        let bytes = clustering.len() + value.len();
        if self.rows.len() >= STEP_ROWS || self.bytes + bytes > STEP_BYTES {
            self.next_step(Handle::try_current().is_ok()).await?;
        }
        self.bytes += bytes;
        self.rows.push((Bytes(clustering), Bytes(value)));
        Ok(())
    }

    /// Writes all rows that were added.
    pub(crate) async fn flush(&mut self) -> Result<()> {
        self.next_step(false).await
    }

    /// Waits for the previous step, and writes the buffered rows.
    async fn next_step(&mut self, in_background: bool) -> Result<()> {
        let broken =
            || DbaError::encode("the new value", "an earlier step has failed; start again");
        if mem::replace(&mut self.is_broken, true) {
            return Err(broken());
        }
        if let Some(previous) = self.in_flight.take() {
            previous.await.map_err(|_cancelled| broken())??;
        }
        let (entity, add) = (
            self.entity.clone(),
            BuildCommand::Add { id: self.id, rows: mem::take(&mut self.rows) },
        );
        let step = async move { Ok(run_step(&entity, Command::Build(add)).await?) };
        if in_background {
            self.in_flight = Some(spawn(step));
        } else {
            Box::pin(step).await?;
        }
        (self.bytes, self.renewed, self.is_broken) = (0, Instant::now(), false);
        Ok(())
    }

    /// Keeps the build from being abandoned while its caller has no rows to add.
    pub(crate) async fn renew(&mut self) -> Result<()> {
        if self.renewed.elapsed() < RENEW_AFTER { Ok(()) } else { self.flush().await }
    }

    /// Runs a command of the data type that works on the staged rows, and is safe to repeat.
    pub(crate) async fn step<A: Value>(&mut self, command: Command) -> Result<A, Failure> {
        self.renew().await?;
        run_step(&self.entity, command).await
    }

    /// Makes the new value a copy of the [rows of](Executor::rows_of) an entity. Returns `false` if there are none.
    #[boxed]
    pub async fn copy(&mut self, mut pages: BoxStream<'_, Vec<Row>>) -> Result<bool> {
        let mut page = pages.try_next().await?.unwrap_or_default();
        let Some((_, header)) = page.first().filter(|(key, _)| key.is_empty()) else {
            return Ok(false);
        };
        let layout = layout_of(header)?;
        let (from, header) =
            ((layout.live_rows)(header)?, layout.regenerate(header.clone(), self.id)?);
        self.claim_for(&header).await?;
        while !page.is_empty() {
            page.retain(|(clustering, _)| from.contains(clustering));
            for (clustering, value) in page {
                match clustering.strip_prefix(&*from.start) {
                    Some(suffix) => self.add(suffix, value).await?,
                    None => self.put(clustering, value).await?,
                }
            }
            page = pages.try_next().await?.unwrap_or_default();
        }
        self.set_header(header).await.map(|()| true)
    }

    /// Returns an executor whose handles of Redis' types change the new value, whatever name they have.
    pub fn executor(&self) -> Executor {
        Executor::remote(Arc::new(Staging { entity: self.entity.clone(), id: self.id }))
    }

    /// Replaces the entity through `executor`, which is usually a transaction that checks more. The new value gets the `expiry`,
    /// or else keeps that of its source.
    #[boxed]
    pub async fn swap(mut self, executor: &Executor, expiry: Option<Expiry>) -> Result<()> {
        self.is_swapped = true;
        self.swap_in(executor, expiry).await
    }

    /// Like [`swap`](Self::swap), for a transaction that may be repeated. Call [`committed`](Self::committed) after it.
    pub(super) async fn swap_in(&self, executor: &Executor, expiry: Option<Expiry>) -> Result<()> {
        let swap = Command::Build(BuildCommand::Swap { id: self.id, expiry });
        Ok(executor.entity(self.entity.name()).unchecked().run(swap).await?)
    }

    /// Ends the build in `transaction`, whose next command makes the rows a part of the entity.
    pub(super) async fn keep(&self, transaction: &Executor) -> Result<()> {
        Ok(transaction
            .entity(self.entity.name())
            .run(Command::Build(BuildCommand::Keep { id: self.id }))
            .await?)
    }

    /// Drops a build whose rows are now a part of the entity.
    pub(super) fn committed(mut self) {
        self.is_swapped = true;
    }
}

impl Drop for Build {
    /// Frees the rows sooner than the timeout would.
    fn drop(&mut self) {
        let (entity, abort) =
            (self.entity.clone(), Command::Build(BuildCommand::Abort { id: self.id }));
        if !self.is_swapped && Handle::try_current().is_ok() {
            spawn(async move { entity.run::<()>(abort).await.ok() });
        }
    }
}

/// Runs a step that is safe to repeat, and outlasts a short outage.
async fn run_step<A: Value>(entity: &Entity, command: Command) -> Result<A, Failure> {
    let mut retry = OutageRetry::new();
    loop {
        match entity.run(command.clone()).await {
            Err(Failure::Dba(error)) if retry.pause(&error).await => {}
            Err(Failure::Dba(error)) => return Err(not_applied(error).into()),
            done => return done,
        }
    }
}

fn layout_of(header: &[u8]) -> Result<RowLayout> {
    DataType::layout_of(&header::kind(header)?)
        .ok_or(DbaError::Unsupported { operation: "a copy", on: "for a key of this type" })
}

/// Whatever became of a step before the swap, the entity is unchanged.
fn not_applied(mut error: DbaError) -> DbaError {
    if let DbaError::Ring { outcome, .. } | DbaError::Quorum { outcome, .. } = &mut error {
        *outcome = kvs_core::Outcome::NotApplied;
    }
    error
}

/// Routes commands to the new value.
struct Staging {
    entity: Entity,
    id: u64,
}

#[async_trait]
impl Entities for Staging {
    async fn execute(
        &self,
        _: &Arc<[u8]>,
        command: Vec<u8>,
        options: &CallOptions,
    ) -> Result<Answer> {
        let step = Command::Build(BuildCommand::Run { id: self.id, command: Bytes(command) });
        self.entity
            .executor()
            .run(&self.entity.name().into(), step, options)
            .await
            .map_err(not_applied)
    }
}
