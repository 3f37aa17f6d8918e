//! `COPY` and `MOVE`, which can reach into another database.
//!
//! They are atomic if one transaction can hold both keys. On a ring of several nodes two databases are usually in different
//! buckets. Then each key gets its own transaction: both keys are locked, the copy is committed, and only then is the source
//! deleted. A failure in between leaves the key in both databases, and never in neither.

use futures_util::TryStreamExt;
use kvs::entities::Executor;
use kvs::limits::check_partition;
use kvs::{Database, DbaError, Files, Outcome};
use kvs_frontend::access::check_key;
use kvs_frontend::access::users::Right;

use crate::call::Flag::*;
use crate::call::KeyFlag::*;
use crate::call::{Call, Command, Group, database, key, run};
use crate::commands::util::args::{args, args_and_options};
use crate::wire::{CommandResult, ErrorReply, Request};

/// `COPY source destination [DB index] [REPLACE]`
async fn copy(call: &mut Call, request: Request) -> CommandResult {
    let ([_, from, to], mut options) = args_and_options(request.clone(), "copy")?;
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
    if target == call.database && call.transaction.is_none() {
        let reply = call.run_in_transaction(request, None).await;
        call.reply.append_response(reply);
        return Ok(());
    }
    Transfer { replaces, ..Transfer::new(call, &from, target, &to)? }.run(call).await
}

/// `MOVE key index`
async fn move_key(call: &mut Call, request: Request) -> CommandResult {
    let [_, key, target] = args(request, "move")?;
    let target = database::parse(&call.server, &call.user, &target)?;
    Transfer { is_moved: true, ..Transfer::new(call, &key, target, &key)? }.run(call).await
}

/// A copy or a move between two stored names.
struct Transfer {
    from: Vec<u8>,
    to: Vec<u8>,
    replaces: bool,
    is_moved: bool,
}

impl Transfer {
    fn new(call: &Call, from: &[u8], target: Database, to: &[u8]) -> Result<Self, ErrorReply> {
        check_key(&call.user, Right::Write, target, to)?;
        database::check_key(target, to)?;
        // The stored names of empty keys hold the users and the state of backups.
        [from, to].into_iter().try_for_each(check_partition).map_err(DbaError::from)?;
        let (from, to) = (call.database.qualify(from), target.qualify(to));
        if from == to {
            return Err(ErrorReply::new("ERR source and destination objects are the same"));
        }
        Ok(Self { from, to, replaces: false, is_moved: false })
    }

    async fn run(self, call: &mut Call) -> CommandResult {
        let entities = call.entities().all_databases();
        let is_done = if call.transaction.is_some() {
            self.within(&entities).await?
        } else {
            match entities.transaction([self.from.clone(), self.to.clone()], &call.options()).await
            {
                Err(DbaError::Apart { .. }) => self.across_buckets(call, &entities).await?,
                begun => {
                    let transaction = begun?;
                    let is_done = self.within(&transaction).await?;
                    transaction.commit().await?;
                    is_done
                }
            }
        };
        call.reply.integer(is_done.into());
        Ok(())
    }

    /// Transfers the key in a transaction that can use both names.
    async fn within(&self, transaction: &Executor) -> Result<bool, DbaError> {
        Ok((self.replaces || transaction.type_of(&*self.to).await?.is_none())
            && transaction.put_in_place(&self.from, &*self.to, self.is_moved).await?)
    }

    async fn across_buckets(&self, call: &Call, entities: &Executor) -> Result<bool, ErrorReply> {
        let (from, to, options) = (&*self.from, &*self.to, call.options());
        // Locking in name order prevents deadlocks.
        let lower = entities.transaction([from.min(to).to_vec()], &options).await?;
        let higher = entities.transaction([from.max(to).to_vec()], &options).await?;
        let (source, target) = if from < to { (lower, higher) } else { (higher, lower) };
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
        target.remove(to, &options).await?;
        let (mut pages, mut copy, mut exists) = (source.rows_of(from), target.load(to), false);
        while let Some(page) = pages.try_next().await? {
            exists = true;
            for (clustering, value) in page {
                copy.add(clustering, value).await?;
            }
        }
        if !exists {
            // The key has just expired.
            return Ok(false);
        }
        copy.finish().await?;
        if !self.is_moved {
            source.commit().await?;
            target.commit().await?;
            return Ok(true);
        }
        source.remove(from, &options).await?;
        target.commit().await?;
        source.commit().await.map_err(|error| {
            let (prefix, verb) = match error.outcome() {
                Outcome::NotApplied => ("PARTIAL", "is"),
                Outcome::Unknown => ("UNKNOWN", "may be"),
            };
            ErrorReply::new(format!(
                "{prefix} the key was copied, and {verb} still in this database too: {error}"
            ))
        })?;
        Ok(true)
    }
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "generic",
    commands: &[
        Command::new("COPY", -3, "source destination [DB index] [REPLACE]", "Copies a key.",
            &[Write, DenyOom, Ordered, CrossDatabase], &[key(1, &[RO, Access]), key(2, &[OW, Update])], run!(copy)),
        Command::new("MOVE", 3, "key index", "Moves a key to another database, unless it exists there.",
            &[Write, Fast, Ordered, CrossDatabase], &[key(1, &[RW, Access, Update])], run!(move_key)),
    ],
};
