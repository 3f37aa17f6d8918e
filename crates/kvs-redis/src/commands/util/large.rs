//! Commands whose results may be too large for one transaction, such as `RENAME` and `ZUNIONSTORE`.
//!
//! Such a command first runs in a transaction. If the result is [too large](Detail::TooLarge) for one, its keys are
//! [fenced](Fence). A second function on the client's node then [builds](Build) the result in steps, and a small transaction
//! swaps it in.

use futures_util::future::BoxFuture;
use kvs::entities::Executor;
use kvs::internal::{Build, Fence, discard};
use kvs::{DbaError, Expiry, Transaction};
use kvs_transfer::rdb::RedisType;
use tokio::sync::SemaphorePermit;

use crate::call::{Call, Server};
use crate::wire::{CommandResult, Detail, ErrorReply, Request};

/// How often a large command may start.
const ATTEMPTS: usize = 3;

/// Makes a [split](crate::call::Handler::Split) handler from two functions. `small` runs in a transaction. `large` builds the same result
/// outside one, writes its reply, and returns the [`Swap`].
macro_rules! run_any_size {
    ($small:path, $large:path) => {
        $crate::call::run!(
            in_transaction: async |call, request| {
                $small(call, request).await.map_err($crate::commands::util::large::with_advice)
            },
            standalone: |call, request| {
                $crate::commands::util::large::any_size(call, request, |call, request| {
                    Box::pin($large(call, request))
                })
            }
        )
    };
}

pub(crate) use run_any_size;

/// The last step of a large command.
pub(crate) struct Swap {
    pub(crate) build: Build,
    /// `None` keeps the TTL of a copy's source.
    pub(crate) expiry: Option<Expiry>,
    /// The key to delete in the same transaction.
    pub(crate) moved_from: Option<Vec<u8>>,
}

impl From<Build> for Swap {
    fn from(build: Build) -> Self {
        Self { build, expiry: None, moved_from: None }
    }
}

/// Adds to a limit error how to avoid it.
pub(crate) fn with_advice(error: ErrorReply) -> ErrorReply {
    if error.detail() != Detail::TooLarge {
        return error;
    }
    let advice = "for a large key, run the command alone, outside MULTI and scripts";
    ErrorReply::new(format!("{}; {advice}", error.text())).with_detail(Detail::TooLarge)
}

/// Runs `request` in a transaction, or with `build` if it is too large for one.
pub(crate) async fn any_size(call: &mut Call, request: Request, build: Builder) -> CommandResult {
    if fits_transaction(call, &request).await {
        return Ok(());
    }
    Box::pin(run(call, request, build)).await
}

/// Runs `request` in a transaction, and writes its reply. Returns `false` instead if the result has to be built in steps.
pub(crate) async fn fits_transaction(call: &mut Call, request: &Request) -> bool {
    let reply = call.run_in_transaction(request.clone(), None).await;
    let fits = reply.error().is_none_or(|error| error.detail() != Detail::TooLarge);
    if fits {
        call.reply.append_response(reply);
    }
    fits
}

/// Builds the result of `request` and swaps it in. Starts again if a fence was lost, as it is when the owner changes.
async fn run(call: &mut Call, request: Request, build: Builder) -> CommandResult {
    let (server, entities, options) =
        (call.server.clone(), call.entities().clone(), call.options());
    // The local replica may lack the last writes before the fence.
    call.session = None;
    let keys = Vec::from_iter(server.commands.keys(&request).cloned());
    // The swap locks all keys too. If they are in too many buckets, the build would be wasted.
    if let Err(error @ DbaError::Limit(_)) = entities.transaction(keys.clone(), &options).await {
        return Err(error.into());
    }
    let mut attempts = 1;
    loop {
        let attempt = async {
            let (_slot, fence) = begin(&server, &entities, keys.clone()).await?;
            let swap = fence.during(build(call, request.clone())).await?;
            commit(fence.transaction(|_| true, &options).await?, swap).await
        };
        match attempt.await {
            Err(error) if error.detail() == Detail::Conflict && attempts < ATTEMPTS => {
                attempts += 1
            }
            result => return result,
        }
        call.restart();
    }
}

/// Waits for one of the node's slots for large commands, and fences `keys`.
pub(crate) async fn begin<'a>(
    server: &'a Server,
    entities: &Executor,
    keys: Vec<Vec<u8>>,
) -> Result<(Option<SemaphorePermit<'a>>, Fence), DbaError> {
    let slot = server.capacity.large_commands.acquire().await.ok();
    Ok((slot, entities.fence(keys.into_iter().collect(), server.env.random.next_u64()).await?))
}

/// Swaps in the result, if there is one, and commits the [transaction](Fence::transaction) that releases the fences.
pub(crate) async fn commit(transaction: Transaction, swap: Option<Swap>) -> CommandResult {
    if let Some(Swap { build, expiry, moved_from }) = swap {
        build.swap(&transaction, expiry).await?;
        if let Some(source) = moved_from {
            discard(&transaction, &source, &Default::default()).await?;
        }
    }
    Ok(transaction.commit().await?)
}

/// Fails unless `destination` is free or has one of Redis' types.
pub(crate) async fn check_destination(call: &Call, destination: &[u8]) -> Result<(), DbaError> {
    match call.entities().type_of(destination).await?.filter(|it| RedisType::of(it).is_none()) {
        Some(found) => Err(DbaError::WrongType {
            name: destination.escape_ascii().to_string(),
            found,
            expected: "one of Redis' types",
        }),
        None => Ok(()),
    }
}

/// Builds a copy of `from` under the name `to`. Returns `None` if `from` doesn't exist.
pub(crate) async fn copy(
    entities: &Executor,
    from: &[u8],
    to: &[u8],
) -> Result<Option<Build>, DbaError> {
    let mut build = entities.build(to).await?;
    Ok(build.copy(entities.rows_of(from)).await?.then_some(build))
}

/// The second function of [`run_any_size`].
pub(crate) type Builder = fn(&mut Call, Request) -> BoxFuture<'_, Built>;

/// What a [`Builder`] returns.
pub(crate) type Built = Result<Option<Swap>, ErrorReply>;

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use kvs_frontend::access::users::User;

    use super::*;
    use crate::wire::Protocol;

    #[tokio::test]
    async fn a_command_starts_again_after_a_conflict() {
        let server = Arc::new(crate::tests::server(None));
        let mut call =
            Call::new(server, None, Protocol::Resp2, kvs::Database::default(), User::full());
        let build: Builder = |call, _| {
            Box::pin(async move {
                let is_first =
                    call.entities().set::<String>("attempts").add_all(["first"]).await? == 1;
                call.reply.count(is_first.into());
                if is_first { Err(DbaError::Changed { name: "a".into() }.into()) } else { Ok(None) }
            })
        };
        run(&mut call, ["RENAME", "a", "b"].map(Vec::from).into(), build).await.unwrap();
        assert_eq!(call.reply.take(), b":0\r\n");
    }
}
