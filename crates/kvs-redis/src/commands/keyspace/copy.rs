//! `COPY` and `MOVE`, which can reach into another database.
//!
//! They run in one transaction on both keys. A key that is too [large] for that is built in steps, and then swapped in.
//!
//! Below feature level 5, no transaction spans the buckets of two databases. Then each key gets its own: both keys are locked,
//! the copy is committed, and only then is the source deleted. A failure in between leaves the key in both databases, and never in
//! neither.

use futures_util::TryStreamExt;
use kvs::entities::{self, Bytes, Entities as _, Executor, Unchanged};
use kvs::internal::{WholeCommand, discard};
use kvs::limits::{BATCH_BYTES_MAX, BATCH_OPS_MAX, TRANSACTION_OPS_MAX, at_most, check_partition};
use kvs::{CallOptions, Database, DbaError, Files, Outcome};
use kvs_frontend::access::check_key;
use kvs_frontend::access::users::Right;
use kvs_transfer::rdb::RedisType;

use crate::call::Flag::*;
use crate::call::KeyFlag::*;
use crate::call::{Call, Command, Group, database, key, run};
use crate::commands::util::args::{args, args_and_options};
use crate::commands::util::large::{self, Swap};
use crate::wire::{CommandResult, Detail, ErrorReply, Request};

/// A key that exceeds either limit goes to another bucket in a build. A remote transaction would hold its locks for too long,
/// because it repeats all earlier commands with each step.
const ROWS_MAX: usize = 5_000;
const BYTES_MAX: usize = 4 << 20;
/// The number of rows that one [`WholeCommand::Clear`] deletes.
const CLEARED_ROWS: usize = 1_000;

/// `COPY source destination [DB index] [REPLACE]`, in a transaction
async fn copy_in_transaction(call: &mut Call, request: Request) -> CommandResult {
    Transfer::parse_copy(call, request).await?.run(call).await
}

/// The same outside one. A copy within a database runs at the owner of its keys if it can.
async fn copy(call: &mut Call, request: Request) -> CommandResult {
    let transfer = Transfer::parse_copy(call, request.clone()).await?;
    if Database::split(&transfer.to).0 != call.database {
        return transfer.run(call).await;
    }
    if !large::fits_transaction(call, &request).await {
        let is_done = Box::pin(transfer.large(call)).await?;
        transfer.conclude(call, is_done);
    }
    Ok(())
}

/// `MOVE key index`
async fn move_key(call: &mut Call, request: Request) -> CommandResult {
    let [_, key, target] = args(request, "move")?;
    let target = database::parse(&call.server, &call.user, &target)?;
    Transfer { is_moved: true, ..Transfer::new(call, &key, target, &key).await? }.run(call).await
}

/// Moves a key between two stored names, unless the target exists. Concurrent moves of one key may get a conflict.
pub(crate) async fn move_stored(call: &Call, from: &[u8], to: Vec<u8>) -> Result<bool, ErrorReply> {
    match Transfer::watched_move(call, from, to).await? {
        Some(transfer) => transfer.apply(call).await,
        None => Ok(false),
    }
}

/// A copy or a move between two stored names.
struct Transfer {
    from: Vec<u8>,
    to: Vec<u8>,
    replaces: bool,
    is_moved: bool,
    /// The conditions of the target's transaction, if each key has its own.
    unchanged: Unchanged,
}

impl Transfer {
    async fn new(
        call: &Call,
        from: &[u8],
        target: Database,
        to: &[u8],
    ) -> Result<Self, ErrorReply> {
        check_key(&call.user, Right::Write, target, to)?;
        database::check_key(target, to)?;
        // The stored names of empty keys hold the users and the state of backups.
        [from, to].into_iter().try_for_each(check_partition).map_err(DbaError::from)?;
        let (from, to) = (call.database.qualify(from), target.qualify(to));
        if from == to {
            return Err(ErrorReply::new("ERR source and destination objects are the same"));
        }
        call.check_shared_feed(&from, target, call.options()).await?;
        Ok(Self { from, to, replaces: false, is_moved: false, unchanged: Unchanged::new() })
    }

    async fn parse_copy(call: &Call, request: Request) -> Result<Self, ErrorReply> {
        let ([_, from, to], mut options) = args_and_options(request, "copy")?;
        let (mut target, mut replaces) = (call.database, false);
        while !options.is_empty() {
            if options.next_is("REPLACE") {
                replaces = true;
            } else if options.next_is("DB") {
                target = database::parse(&call.server, &call.user, &options.value()?)?;
            } else {
                return Err(ErrorReply::syntax());
            }
        }
        Ok(Self { replaces, ..Self::new(call, &from, target, &to).await? })
    }

    /// Prepares a move that fails if the target changes first. Returns `None` if the source doesn't exist.
    ///
    /// The reads of the source's transaction are confirmed only after the copy is committed. Without the watch, a deposed owner
    /// could copy a key that another node has moved and a client has then deleted.
    async fn watched_move(call: &Call, from: &[u8], to: Vec<u8>) -> Result<Option<Self>, DbaError> {
        let entities = call.entities().all_databases();
        let watched = entities.watch(to.clone(), &call.options()).await?;
        // This read must follow the watch.
        if entities.type_of(from).await?.is_none() {
            return Ok(None);
        }
        let unchanged: Unchanged = vec![(to.as_slice().into(), watched)];
        Ok(Some(Self { from: from.to_vec(), to, replaces: false, is_moved: true, unchanged }))
    }

    async fn run(self, call: &mut Call) -> CommandResult {
        let is_done = self.apply(call).await?;
        self.conclude(call, is_done);
        Ok(())
    }

    /// Writes the reply, and reports the events.
    fn conclude(&self, call: &mut Call, is_done: bool) {
        call.reply.integer(is_done.into());
        if is_done {
            let target = call.events_of_stored(&self.to);
            target.created();
            if self.is_moved {
                call.events().generic("move_from");
            }
            target.generic(if self.is_moved { "move_to" } else { "copy_to" });
        }
    }

    async fn apply(&self, call: &Call) -> Result<bool, ErrorReply> {
        let entities = call.entities().all_databases();
        if call.transaction.is_some() {
            return Ok(self.within(&entities).await?);
        }
        match self.small(call, &entities).await {
            Err(error) if error.detail() == Detail::TooLarge => Box::pin(self.large(call)).await,
            done => done,
        }
    }

    async fn small(&self, call: &Call, entities: &Executor) -> Result<bool, ErrorReply> {
        let transaction = match entities
            .transaction([self.from.clone(), self.to.clone()], &call.options())
            .await
        {
            Err(DbaError::Apart { .. }) => return self.in_two_transactions(call, entities).await,
            begun => begun?,
        };
        let is_done = self.within(&transaction).await?;
        transaction.commit().await?;
        Ok(is_done)
    }

    /// Transfers a key that is too [large] for a transaction.
    async fn large(&self, call: &Call) -> Result<bool, ErrorReply> {
        let (entities, Self { from, to, .. }) = (call.entities().all_databases(), self);
        let (_slot, fence) =
            large::begin(&call.server, &entities, vec![from.clone(), to.clone()]).await?;
        let (mut build, options) = (None, call.options());
        if self.replaces || entities.type_of(&**to).await?.is_none() {
            build = fence.during(large::copy(&entities, from, to)).await?;
        }
        let is_done = build.is_some();
        let moved_from = (is_done && self.is_moved).then(|| from.clone());
        match fence.transaction(|_| true, &options).await {
            Err(DbaError::Apart { .. }) => {}
            begun => {
                let swap = build.map(|build| Swap { moved_from, ..build.into() });
                return large::commit(begun?, swap).await.map(|()| is_done);
            }
        }
        fence.renew().await?;
        let target = fence.transaction(|name| name == to, &options).await?;
        if let Some(build) = build {
            build.swap(&target, None).await?;
        }
        target.commit().await?;
        let release_source = async {
            let source = fence.transaction(|name| name == from, &options).await?;
            if let Some(from) = &moved_from {
                discard(&source, from, &options).await?;
            }
            source.commit().await
        };
        match release_source.await {
            Err(error) if moved_from.is_some() => Err(only_copied(error)),
            _ => Ok(is_done),
        }
    }

    /// Transfers the key in a transaction that can use both names.
    async fn within(&self, transaction: &Executor) -> Result<bool, DbaError> {
        Ok((self.replaces || transaction.type_of(&*self.to).await?.is_none())
            && transaction.put_in_place(&self.from, &*self.to, self.is_moved).await?)
    }

    /// Transfers the key between two buckets below feature level 5.
    async fn in_two_transactions(
        &self,
        call: &Call,
        entities: &Executor,
    ) -> Result<bool, ErrorReply> {
        let (from, to, options) = (&*self.from, &*self.to, call.options());
        let lock_source = || entities.transaction([from.to_vec()], &options);
        let lock_target = || entities.transaction_if([to.to_vec()], &self.unchanged, &options);
        // Locking in name order prevents deadlocks.
        let (source, target) = if from < to {
            (lock_source().await?, lock_target().await?)
        } else {
            let target = lock_target().await?;
            (lock_source().await?, target)
        };
        let (kind, replaced) = (source.type_of(from).await?, target.type_of(to).await?);
        if kind.is_none() || (replaced.is_some() && !self.replaces) {
            // The commits confirm the reads.
            source.commit().await?;
            target.commit().await?;
            return Ok(false);
        }
        if [&kind, &replaced].iter().any(|kind| kind.as_deref() == Some(Files::TYPE)) {
            return Err(ErrorReply::new(
                "WRONGTYPE a directory of files can't be moved, copied or replaced",
            ));
        }
        // A build can't put a feed in the place of every other type, so such a copy may fill the whole transaction.
        let can_build = replaced.as_deref().is_none_or(|it| RedisType::of(it).is_some());
        let limits =
            if can_build { (ROWS_MAX, BYTES_MAX) } else { (TRANSACTION_OPS_MAX, BATCH_BYTES_MAX) };
        let rows = read_rows(&source, from, limits).await?;
        if !rows.first().is_some_and(|(Bytes(key), _)| key.is_empty()) {
            // There is no header, so the key has just expired.
            return Ok(false);
        }
        if replaced.is_some() {
            target.remove(to, &options).await?;
        }
        write_rows(&target, to, rows, limits.0).await?;
        if !self.is_moved {
            source.commit().await?;
            target.commit().await?;
            return Ok(true);
        }
        discard(&source, from, &options).await?;
        target.commit().await?;
        source.commit().await.map_err(only_copied)?;
        Ok(true)
    }
}

/// Reads all rows of a key, and fails if they exceed either limit. A single row always fits into one command.
async fn read_rows(
    source: &Executor,
    name: &[u8],
    (rows_max, bytes_max): (usize, usize),
) -> Result<Vec<(Bytes, Bytes)>, DbaError> {
    let (mut pages, mut rows, mut bytes) = (source.rows_of(name), Vec::new(), 0);
    while let Some(page) = pages.try_next().await? {
        bytes += page.iter().map(|(key, value)| key.len() + value.len()).sum::<usize>();
        rows.extend(page.into_iter().map(|(key, value)| (Bytes(key), Bytes(value))));
        if rows.len() > 1 {
            at_most("rows in a transaction across buckets", rows.len(), rows_max)?;
            at_most("bytes in a transaction across buckets", bytes, bytes_max)?;
        }
    }
    Ok(rows)
}

/// Writes a key's `rows` under a free `name`. Fails if earlier keys have left more than about `garbage_max` rows there.
///
/// A remote transaction repeats its commands, so none of them may depend on a random id, as those of a loader do.
async fn write_rows(
    target: &Executor,
    name: &[u8],
    mut rows: Vec<(Bytes, Bytes)>,
    garbage_max: usize,
) -> Result<(), DbaError> {
    let (name, options, mut garbage) = (name.into(), CallOptions::default(), 0);
    let run = |command| target.run(&name, entities::Command::Whole(command), &options);
    while run(WholeCommand::Clear).await?.take::<bool>()? {
        garbage += CLEARED_ROWS;
        at_most("rows to delete in a transaction across buckets", garbage, garbage_max)?;
    }
    // The header completes the key, so it goes last.
    rows.rotate_left(1);
    for part in rows.chunks(BATCH_OPS_MAX) {
        if !run(WholeCommand::Write { rows: part.to_vec() }).await?.take::<bool>()? {
            return Err(DbaError::Changed { name: name.escape_ascii().to_string() });
        }
    }
    Ok(())
}

/// Converts the error of a move that could not delete its source.
fn only_copied(error: DbaError) -> ErrorReply {
    let (prefix, verb) = match error.outcome() {
        Outcome::NotApplied => ("PARTIAL", "is"),
        Outcome::Unknown => ("UNKNOWN", "may be"),
    };
    ErrorReply::new(format!(
        "{prefix} the key was copied, and {verb} still in this database too: {error}"
    ))
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "generic",
    commands: &[
        Command::new("COPY", -3, "source destination [DB index] [REPLACE]", "Copies a key.",
            &[Write, DenyOom, Ordered, OwnTransactions, OtherDatabases], &[key(1, &[RO, Access]), key(2, &[OW, Update])],
            run!(in_transaction: copy_in_transaction, standalone: copy))
            .only_if(OtherDatabases, |request| request.len() > 4),
        Command::new("MOVE", 3, "key index", "Moves a key to another database, unless it exists there.",
            &[Write, Fast, Ordered, OwnTransactions, OtherDatabases], &[key(1, &[RW, Access, Update])], run!(move_key)),
    ],
};

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use kvs::Raw;
    use kvs_frontend::access::users::User;

    use super::*;
    use crate::wire::Protocol;

    #[tokio::test]
    async fn a_stale_source_does_not_resurrect_a_deleted_target() {
        let server = Arc::new(crate::tests::server(None));
        let call = Call::new(server, None, Protocol::Resp2, Database::ZERO, User::full());
        let (entities, value) = (call.entities(), Raw(vec![1]));
        entities.register::<Raw>("from").set(&value).await.unwrap();
        let late = Transfer::watched_move(&call, b"from", b"to".to_vec()).await.unwrap().unwrap();

        // Another node moves the key, and a client deletes it. A deposed owner still sees the source.
        entities.register::<Raw>("to").set(&value).await.unwrap();
        entities.remove(b"to".as_slice(), &call.options()).await.unwrap();

        assert!(late.in_two_transactions(&call, entities).await.is_err());
        assert_eq!(entities.type_of("to").await.unwrap(), None);
    }
}
