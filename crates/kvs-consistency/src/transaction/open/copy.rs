//! Copies and renames entities. Across buckets, the source's branch exports its rows, and the target's branch imports them.

use std::sync::Arc;

use kvs_core::codec::Bytes;
use kvs_core::entity::capability::Usage;
use kvs_core::entity::operation::{Context, LifecycleStep};
use kvs_core::entity::{Rows, Scope, dump, header, lifecycle};
use kvs_core::env::Env;
use kvs_core::internal::staging;
use kvs_core::limits::{at_most, transaction_ops_max};
use kvs_core::{CallOptions, Dba, DbaError, EntityStore, Result, RowKind, Store};

use super::{Open, exists, is_collection};
use crate::protocol::KeyCommand;
use crate::protocol::branch::{Exported, check_bytes};
use crate::protocol::transaction::bytes;
use crate::registry::remnants::keep_outbox;
use crate::registry::{Command, DataType, Failure};
use crate::reply::Answer;

impl Open {
    /// Replaces `to` with `from` or a copy of it. The reply is `false` if `from` doesn't exist.
    pub(super) async fn copy_or_move(
        &mut self,
        store: &dyn EntityStore,
        from: &Arc<[u8]>,
        to: &Arc<[u8]>,
        is_moved: bool,
        env: &Env,
    ) -> Result<Answer> {
        let source = self.scope(from)?;
        if is_moved {
            self.admit_move(store, from).await?;
        }
        let answer = self.copy(source, from, to, env).await?;
        if from != to && is_copied(&answer) {
            if is_moved {
                self.remove_moved(from).await?;
            }
            self.record(to, target_event(is_moved));
        }
        Ok(answer)
    }

    /// Returns the rows that a copy of the entity `name` needs, or none if it doesn't exist.
    pub(in crate::transaction) async fn export(&mut self, name: &Arc<[u8]>) -> Result<Exported> {
        let source = Rows::new(self.scope(name)?, name);
        let Some(header) = source.header().await? else { return Ok(Vec::new()) };
        let Some(layout) = DataType::layout_of(&header::kind(&header)?) else {
            let copy = dump::copied(source.dba(), name).await?.unwrap_or_default();
            check_bytes(copy.bytes())?;
            let rows = copy.ops().iter().filter_map(|op| Some((op.clustering(), op.value()?)));
            return Ok(rows.map(|(key, value)| (bytes(key), bytes(value))).collect());
        };
        let mut parts = staging::visible(&source, (layout.live_rows)(&header)?).await?.into_iter();
        let (mut size, mut next) = (header.len(), None);
        let mut rows = vec![(Bytes(header::CLUSTERING.into()), Bytes(header))];
        check_bytes(size)?;
        while let Some(scan) = next.or_else(|| parts.next().map(lifecycle::scan)) {
            let page = source.scan(&scan).await?;
            size += page.rows().map(|row| row.clustering.len() + row.value.len()).sum::<usize>();
            rows.extend(page.rows().map(|row| (bytes(row.clustering), bytes(row.value))));
            check_bytes(size)?;
            at_most("operations in a transaction", rows.len(), transaction_ops_max(1))?;
            next = page.resume.map(|token| scan.resume(token));
        }
        Ok(rows)
    }

    /// Replaces `to` with the [exported](Self::export) `rows` of `from`. The reply is `false` if there are none.
    pub(in crate::transaction) async fn import(
        &mut self,
        store: &dyn EntityStore,
        (from, rows): (Bytes, Exported),
        to: &Arc<[u8]>,
        is_moved: bool,
        env: &Env,
    ) -> Result<Answer> {
        let (from, empty) = (Arc::<[u8]>::from(from.0), Store::memory().rows(RowKind::Entity));
        let rows = rows.into_iter().map(|(key, value)| (key.0, Some(value.0))).collect();
        let source = Arc::new(Scope::over(from.clone(), Arc::new(empty), rows));
        // This is the usage of `Become`, which would look for the source in this node's store.
        if !self.sees_open(store, to) {
            let changes_redis_key =
                is_collection(&source, &from).await? || is_collection(&self.scope(to)?, to).await?;
            let usage = Usage::Command { uses_value: true, uses_key: false, changes_redis_key };
            store.cluster().admit(to, usage, Some(&self.turn))?;
        }
        let answer = self.copy(source, &from, to, env).await?;
        if is_copied(&answer) {
            self.record(to, target_event(is_moved));
        }
        Ok(answer)
    }

    /// Replaces `to` with a copy of the entity `from`, whose rows are in `source`.
    async fn copy(
        &mut self,
        source: Arc<Scope>,
        from: &Arc<[u8]>,
        to: &Arc<[u8]>,
        env: &Env,
    ) -> Result<Answer> {
        let target = self.scope(to)?;
        if let Err(error) = check_movable(to, header::type_of(&*target, to).await?)
            && exists(&source, from).await?
        {
            return Ok(Failure::from(error).into());
        }
        let source_rows = Rows::new(source.clone(), from);
        let Some(header) = source_rows.header().await? else { return Ok(Answer::value(false)) };
        if from == to {
            return Ok(Answer::value(true));
        }

        // Log the name, whatever its type: a search index checks the type itself.
        self.logged.insert(to.clone());
        let (copy, rows) = Rows::new(target.clone(), to).with_random(env.random.clone()).buffered();
        if let Some(replaced) = rows.header().await? {
            keep_outbox(&rows, &replaced, &*env.clock).await?;
        }
        match DataType::layout_of(&header::kind(&header)?) {
            Some(layout) => lifecycle::copy(&source_rows, &header, layout, &rows).await?,
            None => {
                copy.add(dump::removed(&*target, to).await?);
                copy.add(dump::copied(&*source, from).await?.unwrap_or_default());
            }
        }
        after_copy(copy.clone(), to, env).await?;
        self.growth.add_other();
        self.add(&target, copy.take())?;
        self.record(to, "n:new");
        Ok(Answer::value(true))
    }

    /// Fails unless the source of a rename may be deleted now. It may be in another database than the target.
    pub(in crate::transaction) async fn admit_move(
        &mut self,
        store: &dyn EntityStore,
        name: &[u8],
    ) -> Result<()> {
        self.admit(store, name, &Command::Key(KeyCommand::Delete)).await
    }

    /// Deletes the source of a rename.
    pub(in crate::transaction) async fn remove_moved(&mut self, name: &Arc<[u8]>) -> Result<()> {
        let source = self.scope(name)?;
        let kind = header::type_of(&*source, name).await?;
        let (removal, rows) = Rows::new(source.clone(), name).buffered();
        match kind.as_deref().and_then(DataType::layout_of) {
            Some(_) => lifecycle::delete(&rows).await?,
            None => removal.add(dump::removed(&*source, name).await?),
        }
        self.logged.insert(name.clone());
        self.record(name, "g:rename_from");
        self.add(&source, removal.take())
    }
}

/// Returns whether `answer` is that of a copy that has replaced its target.
pub(crate) fn is_copied(answer: &Answer) -> bool {
    answer.read().unwrap_or(false)
}

fn target_event(is_moved: bool) -> &'static str {
    if is_moved { "g:rename_to" } else { "g:copy_to" }
}

/// Fails if the entity `name`, of type `kind`, can't be renamed, copied or overwritten.
pub(crate) fn check_movable(name: &[u8], kind: Option<String>) -> Result<()> {
    match kind {
        Some(kind) if DataType::named(&kind).is_some_and(|data_type| !data_type.is_movable) => {
            Err(DbaError::WrongType {
                name: name.escape_ascii().to_string(),
                found: kind,
                expected: "a type that can be renamed or copied",
            })
        }
        _ => Ok(()),
    }
}

/// Lets the data type reset its state in a copy, and deletes the rows that this makes obsolete.
async fn after_copy(rows: Arc<dyn Dba>, name: &[u8], env: &Env) -> Result<(), Failure> {
    let kind = header::type_of(&*rows, name).await?;
    let Some(data_type) = kind.as_deref().and_then(DataType::named) else { return Ok(()) };
    let options = CallOptions::default();
    let mut has_garbage =
        (data_type.after_copy)(Context::new(rows.clone(), name, &options, env)).await?;
    while has_garbage && let Some(cleanup) = (data_type.lifecycle)(LifecycleStep::Cleanup) {
        let reply = cleanup.apply(rows.clone(), name, &options, env).await?;
        (_, has_garbage) = reply.take::<(u64, bool)>()?;
    }
    Ok(())
}
