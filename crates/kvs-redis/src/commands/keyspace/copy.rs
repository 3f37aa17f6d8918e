//! `COPY` and `MOVE`, which can reach into another database.
//!
//! They run in one transaction on both keys. A key that is too [large] for that is built in steps, and then swapped in.

use kvs::entities::Executor;
use kvs::limits::check_partition;
use kvs::{Database, DbaError};
use kvs_frontend::access::check_key;
use kvs_frontend::access::users::Right;

use crate::call::Flag::*;
use crate::call::KeyFlag::*;
use crate::call::{Call, Command, Group, database, key, run};
use crate::commands::util::args::{args, args_and_options};
use crate::commands::util::large::{self, Swap};
use crate::wire::{CommandResult, Detail, ErrorReply, Request};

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
    if call.entities().all_databases().type_of(from).await?.is_none() {
        return Ok(false);
    }
    Transfer { from: from.to_vec(), to, replaces: false, is_moved: true }.apply(call).await
}

/// A copy or a move between two stored names.
struct Transfer {
    from: Vec<u8>,
    to: Vec<u8>,
    replaces: bool,
    is_moved: bool,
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
        Ok(Self { from, to, replaces: false, is_moved: false })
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
        let names = [self.from.clone(), self.to.clone()];
        let transaction = entities.transaction(names, &call.options()).await?;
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
        let transaction = fence.transaction(|_| true, &options).await?;
        let swap = build.map(|build| Swap { moved_from, ..build.into() });
        large::commit(transaction, swap).await.map(|()| is_done)
    }

    /// Transfers the key in a transaction that can use both names.
    async fn within(&self, transaction: &Executor) -> Result<bool, DbaError> {
        Ok((self.replaces || transaction.type_of(&*self.to).await?.is_none())
            && transaction.put_in_place(&self.from, &*self.to, self.is_moved).await?)
    }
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
