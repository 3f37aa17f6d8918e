//! The state of an open transaction at the owner.
//!
//! A transaction holds the locks of all its entities from beginning to end. Each entity has a scope that buffers its
//! writes. A command runs directly in that scope, and its writes are undone if it is refused.

mod copy;

use std::collections::BTreeMap;
use std::sync::Arc;

use kvs_core::entity::capability::Usage;
use kvs_core::entity::{
    Begun, Marked, Scope, Submitted, Turn, header, history, read_headers_ahead,
};
use kvs_core::env::Env;
use kvs_core::internal::two_phase::{BranchId, Intent};
use kvs_core::limits::{at_most, transaction_bytes_max, transaction_ops_max};
use kvs_core::{
    Batch, CallOptions, CommandId, Database, Dba, DbaError, EntityStore, Key, Result, Value,
};

use super::growth::Growth;
use super::writes::FinishedWrites;
use super::{Names, refused};
use crate::changelog;
use crate::events::{Recorder, publish_after};
use crate::protocol::branch::Prepare;
use crate::protocol::transaction::{Unchanged, Watched};
use crate::protocol::{BuildCommand, KeyCommand};
use crate::registry::{Command, DataType};
use crate::reply::Answer;
use crate::timers::LogWrites;
pub(crate) use copy::{check_movable, is_copied};

/// An open transaction.
pub(crate) struct Open {
    turn: Turn,
    /// The rows below the scopes.
    rows: Arc<dyn Dba>,
    /// The locked entities. Each gets its scope when it is first used, because scripts declare many keys that they don't use.
    scopes: BTreeMap<Arc<[u8]>, Option<Arc<Scope>>>,
    /// The entities whose changes must be recorded in the change log.
    logged: Names,
    /// The number and size of the buffered writes. A rewritten row counts once.
    ops: usize,
    bytes: usize,
    growth: Growth,
    /// The holder of the fences that the commit ends.
    unfences: Option<u64>,
    recorder: Option<Box<Recorder>>,
    /// One [bit](database_bit) for each database that was open when a command ran in it.
    seen_open: u16,
}

/// The result of beginning a transaction.
pub(crate) enum Opened {
    Open(Open),
    /// A transaction with this command id was already applied, with this result.
    Done(Vec<u8>),
}

impl Opened {
    /// Returns the transaction of a call without a command id.
    pub(super) fn into_open(self) -> Result<Open> {
        match self {
            Self::Open(open) => Ok(open),
            Self::Done(_) => Err(already_applied()),
        }
    }
}

fn already_applied() -> DbaError {
    refused("the transaction was already applied")
}

impl Open {
    /// Locks the entities `names` of `store`.
    ///
    /// # Errors
    /// [`DbaError::Changed`] if an entity in `unchanged` has changed, or may have.
    pub(crate) async fn begin(
        store: &dyn EntityStore,
        names: Names,
        unchanged: &Unchanged,
        options: &CallOptions,
    ) -> Result<Opened> {
        let begun = store.transactions().begin_all(names.clone(), options).await?;
        Self::of(store, begun, names, unchanged, options).await
    }

    /// Like [`begin`](Self::begin), for a caller that already holds the locks.
    pub(super) async fn of(
        store: &dyn EntityStore,
        begun: Begun,
        names: Names,
        unchanged: &Unchanged,
        options: &CallOptions,
    ) -> Result<Opened> {
        let turn = match begun {
            Begun::Turn(turn) => turn,
            Begun::Done(result) => return Ok(Opened::Done(result)),
        };
        let rows = store.rows();
        read_headers_ahead(&*rows, names.iter().map(|name| &**name), options).await;
        let scopes = names.into_iter().map(|name| (name, None)).collect();
        let (logged, growth) = (Names::new(), Growth::default());
        let mut open = Self {
            turn,
            rows,
            scopes,
            logged,
            ops: 0,
            bytes: 0,
            growth,
            unfences: None,
            recorder: Recorder::for_call(store, options),
            seen_open: 0,
        };
        for (name, watched) in unchanged {
            let scope = open.scope(name)?;
            if !store.transactions().is_unchanged(name, watched.number)
                || exists(&scope, name).await? != watched.exists
            {
                return Err(DbaError::Changed { name: name.escape_ascii().to_string() });
            }
        }
        Ok(Opened::Open(open))
    }

    /// Adds the entity `name` if its lock is free.
    pub(super) async fn try_lock(
        &mut self,
        store: &dyn EntityStore,
        name: &Arc<[u8]>,
    ) -> Result<bool> {
        if !self.scopes.contains_key(name) {
            if !store.transactions().try_extend(&mut self.turn, name).await? {
                return Ok(false);
            }
            self.scopes.insert(name.clone(), None);
        }
        Ok(true)
    }

    /// Replaces the rows below the scopes.
    pub(super) fn read_from(&mut self, rows: Arc<dyn Dba>) {
        for (name, scope) in &mut self.scopes {
            let Some(scope) = scope else { continue };
            let writes = scope.take();
            *scope = Arc::new(Scope::shared(name.clone(), rows.clone()));
            scope.add(writes);
            scope.mark();
        }
        self.rows = rows;
    }

    fn scope(&mut self, name: &Arc<[u8]>) -> Result<Arc<Scope>> {
        let Some(scope) = self.scopes.get_mut(name) else {
            let name = name.escape_ascii();
            return Err(refused(format!("{name} is not one of the transaction's entities")));
        };
        let create = || Arc::new(Scope::shared(name.clone(), self.rows.clone()));
        Ok(scope.get_or_insert_with(create).clone())
    }

    /// Returns a watch token for each entity.
    pub(crate) async fn watch(&mut self, store: &dyn EntityStore) -> Result<Unchanged> {
        let mut watched = Unchanged::new();
        for name in self.names() {
            let number = store.transactions().watch(&name).ok_or(DbaError::Unsupported {
                operation: "watching an entity",
                on: "in this store, or after its owner has changed",
            })?;
            let scope = self.scope(&name)?;
            let exists = exists(&scope, &name).await?;
            watched.push((name, Watched { number, exists }));
        }
        Ok(watched)
    }

    /// Returns the names of the locked entities.
    pub(super) fn names(&self) -> Names {
        self.scopes.keys().cloned().collect()
    }

    /// Returns the earliest expiry time of `names`. A missing entity has the time `if_missing`.
    pub(super) async fn first_expiry(
        &mut self,
        names: impl IntoIterator<Item = Arc<[u8]>>,
        if_missing: Option<u64>,
    ) -> Result<Option<u64>> {
        let mut first = None;
        for name in names {
            let header = self.rows.get(&Key::new(&*name, header::CLUSTERING)).await?;
            first = first
                .into_iter()
                .chain(header.as_deref().map_or(if_missing, header::expires_at_ms))
                .min();
        }
        Ok(first)
    }

    /// Runs a command. A refused command returns `Ok` with a failure reply.
    ///
    /// # Errors
    /// Fails if the command couldn't run. The transaction must then not commit.
    pub(crate) async fn run(
        &mut self,
        store: &dyn EntityStore,
        name: &Arc<[u8]>,
        command: Command,
        env: &Env,
    ) -> Result<Answer> {
        self.admit(store, name, &command).await?;
        let scope = self.scope(name)?;
        let command = match command {
            // A transaction already reads one snapshot.
            Command::Hold => return Ok(Answer::value(0_u64)),
            Command::Build(BuildCommand::Unfence { holder }) => {
                self.unfences = Some(holder);
                return Ok(Answer::value(()));
            }
            Command::Key(KeyCommand::Delete)
                if self.is_large() && Box::pin(is_collection(&scope, name)).await? =>
            {
                // The garbage collector deletes the other rows.
                self.logged.insert(name.clone());
                self.add(&scope, Batch::new().delete(header::CLUSTERING).making_room())?;
                self.record(name, "g:del");
                return Ok(Answer::value(true));
            }
            Command::At { query, .. } => Command::from_bytes(&query.0)?,
            command => command,
        };
        if let Command::Become { other, is_moved } = command {
            // Boxed to keep the future of every other command small.
            return Box::pin(self.copy_or_move(store, &other.0.into(), name, is_moved, env)).await;
        }
        let (command, request) = match command.split_key() {
            Ok(parts) => parts,
            Err(failure) => return Ok(failure.into()),
        };
        let (is_logged, movement) = (command.is_logged(), command.movement());
        let _undo_if_cancelled = UndoOnDrop(&scope);
        let answer =
            command.apply_once(request, &scope, name, env, self.recorder.as_deref_mut()).await?;
        if let Some(marked) = scope.mark() {
            if is_logged {
                self.logged.insert(name.clone());
            }
            self.growth.add(movement, &answer, marked.makes_room);
            self.count(marked)?;
        } else if self.is_large() && scope.is_empty() {
            self.scopes.insert(name.clone(), None);
        }
        Ok(answer)
    }

    /// Fails if a move or a restore of the database doesn't allow `command` now.
    async fn admit(
        &mut self,
        store: &dyn EntityStore,
        name: &[u8],
        command: &Command,
    ) -> Result<()> {
        if self.sees_open(store, name) {
            return Ok(());
        }
        let usage = Box::pin(command.usage(store, name)).await?;
        store.cluster().admit(name, usage, Some(&self.turn))
    }

    /// Returns whether the database of the entity `name` allows every command, and remembers that for the commit.
    fn sees_open(&mut self, store: &dyn EntityStore, name: &[u8]) -> bool {
        let is_open = store.cluster().is_open(name);
        if is_open {
            self.seen_open |= database_bit(name);
        }
        is_open
    }

    fn record(&mut self, name: &[u8], event: &'static str) {
        self.recorder.iter_mut().for_each(|recorder| recorder.add(name, event));
    }

    /// Returns whether the transaction has to economize on rows and memory, as a script that empties a long queue does.
    fn is_large(&self) -> bool {
        self.ops.max(self.scopes.len()) > transaction_ops_max(1) / 4
    }

    fn add(&mut self, scope: &Scope, writes: Batch) -> Result<()> {
        scope.add(writes);
        scope.mark().map_or(Ok(()), |marked| self.count(marked))
    }

    /// Fails if a command's writes take the transaction beyond its limits.
    fn count(&mut self, marked: Marked) -> Result<()> {
        self.ops = self.ops.saturating_add_signed(marked.rows);
        self.bytes = self.bytes.saturating_add_signed(marked.bytes);
        at_most("operations in a transaction", self.ops, transaction_ops_max(self.scopes.len()))?;
        Ok(at_most("bytes in a transaction", self.bytes, transaction_bytes_max())?)
    }

    /// Stores the `result` of the command `id` in the history of the entity `name`, unless that has one.
    pub(super) async fn record_result(
        &mut self,
        name: &Arc<[u8]>,
        id: CommandId,
        result: Vec<u8>,
        env: &Env,
    ) -> Result<()> {
        let (scope, mut writes) = (self.scope(name)?, Batch::new());
        if history::find(&*scope, name, id).await?.is_some() {
            return Err(DbaError::Changed { name: name.escape_ascii().to_string() });
        }
        history::check_time(name, id, env.clock.now_ms())?;
        history::record(&*scope, name, id, result, &mut writes).await?;
        self.add(&scope, writes)
    }

    /// Discards the writes, and keeps the locks.
    pub(super) fn clear(&mut self) {
        self.scopes.values_mut().for_each(|scope| *scope = None);
        self.logged.clear();
        self.recorder.iter_mut().for_each(|recorder| recorder.clear());
        (self.ops, self.bytes, self.growth, self.unfences) = (0, 0, Growth::default(), None);
    }

    /// Discards the writes and returns the locks.
    pub(super) fn into_turn(self) -> Turn {
        self.turn
    }

    /// Discards the writes. The reads are valid once the returned future, if any, succeeds.
    pub(crate) fn discard(self, store: &dyn EntityStore) -> Submitted {
        self.submitted(store, Vec::new(), Vec::new())
    }

    /// Submits the writes. The returned future, if any, gives the outcome. `result` is stored if the transaction has a
    /// command id.
    pub(crate) async fn submit(
        self,
        store: &dyn EntityStore,
        result: Vec<u8>,
        env: &Env,
    ) -> Result<Submitted> {
        self.submit_with(store, LogWrites::new(), result, env).await
    }

    /// Like [`submit`](Self::submit), with further writes to change logs.
    pub(super) async fn submit_with(
        mut self,
        store: &dyn EntityStore,
        log_writes: LogWrites,
        result: Vec<u8>,
        env: &Env,
    ) -> Result<Submitted> {
        let mut writes = self.take_writes(store)?;
        writes.add_log_writes(store, &self.rows, log_writes, env).await?;
        Ok(publish_after(self.submitted(store, writes.batches, result), writes.recorder))
    }

    /// Submits the writes as the intent of `branch`.
    pub(super) async fn prepare(
        mut self,
        store: &dyn EntityStore,
        branch: &BranchId,
        prepare: Prepare,
        env: &Env,
    ) -> Result<Submitted> {
        let names = self.names();
        let mut writes = self.take_writes(store)?;
        writes.check_limits(store, &self.rows, env).await?;
        // A search that begins after the decision must find these keys dirty, even before the finish.
        let mut log_writes = changelog::writes_for(store, &writes.logged, env).await?;
        let frees_space = writes.batches.iter().all(|(_, batch)| batch.makes_room());
        let intent = writes.into_intent(names, prepare).to_bytes()?;
        let row = Batch::new().put(Intent::key(branch.id), intent);
        let row = if frees_space { row.making_room() } else { row };
        log_writes.insert(0, (branch.log(), row));
        Ok(self.submitted(store, log_writes, Vec::new()))
    }

    /// Gives the commit the deadline and the session of another call.
    pub(super) async fn resume(
        mut self,
        store: &dyn EntityStore,
        options: &CallOptions,
    ) -> Result<Self> {
        self.turn = match store.cluster().resume(self.turn, options).await? {
            Begun::Turn(turn) => turn,
            Begun::Done(_) => return Err(already_applied()),
        };
        Ok(self)
    }

    /// Returns the size of the writes, if there are any.
    pub(super) fn written_bytes(&self) -> Option<usize> {
        (self.ops > 0).then_some(self.bytes)
    }

    /// Ends the fences, and removes the writes from the scopes.
    fn take_writes(&mut self, store: &dyn EntityStore) -> Result<FinishedWrites> {
        let mut batches = Vec::new();
        for (name, scope) in std::mem::take(&mut self.scopes) {
            if let Some(holder) = self.unfences {
                store.transactions().unfence(&name, holder);
            }
            let Some(batch) = scope.map(|it| it.take()).filter(|it| !it.is_empty()) else {
                continue;
            };
            // A move of the database may have begun since the commands ran, and would miss a key that they create.
            if self.seen_open & database_bit(&name) != 0 {
                let usage =
                    Usage::Command { uses_value: true, uses_key: true, changes_redis_key: false };
                store.cluster().admit(&name, usage, Some(&self.turn))?;
            }
            batches.push((name, if self.growth.is_none() { batch.making_room() } else { batch }));
        }
        let (logged, recorder) = (std::mem::take(&mut self.logged), self.recorder.take());
        Ok(FinishedWrites { batches, logged, recorder })
    }

    fn submitted(
        self,
        store: &dyn EntityStore,
        writes: Vec<(Arc<[u8]>, Batch)>,
        result: Vec<u8>,
    ) -> Submitted {
        let has_id = self.turn.command().is_some();
        let is_needed = has_id || !writes.is_empty() || store.confirms_reads();
        is_needed.then(|| store.transactions().submit_all(self.turn, writes, result))
    }
}

/// Discards the writes of a command that hasn't finished.
struct UndoOnDrop<'a>(&'a Scope);

impl Drop for UndoOnDrop<'_> {
    fn drop(&mut self) {
        self.0.undo();
    }
}

fn database_bit(name: &[u8]) -> u16 {
    1 << Database::of(name).number()
}

/// Returns whether the entity exists, and its rows need no garbage marker.
async fn is_collection(scope: &Arc<Scope>, name: &[u8]) -> Result<bool> {
    Ok(header::type_of(&**scope, name)
        .await?
        .is_some_and(|kind| DataType::is_replaced_by_set(&kind)))
}

async fn exists(scope: &Scope, name: &[u8]) -> Result<bool> {
    Ok(scope.get(&Key::new(name, header::CLUSTERING)).await?.is_some())
}

#[cfg(test)]
mod tests {
    use kvs_core::entity::LocalEntities;
    use kvs_core::{RowKind, Store};

    use super::*;

    #[tokio::test]
    async fn a_rewritten_row_counts_once_towards_the_limit() {
        let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
        let (names, options) = (Names::from([Arc::from(*b"a")]), CallOptions::default());
        let opened = Open::begin(&store, names, &Unchanged::new(), &options).await.unwrap();
        let Opened::Open(mut open) = opened else { panic!("the transaction has no command id") };
        let scope = open.scope(&Arc::from(*b"a")).unwrap();
        let half = |row| Batch::new().put([row], vec![7; transaction_bytes_max() / 2]);
        for _ in 0..3 {
            open.add(&scope, half(0x10)).unwrap();
        }
        assert!(matches!(open.add(&scope, half(0x11)), Err(DbaError::Limit(_))));
    }
}
