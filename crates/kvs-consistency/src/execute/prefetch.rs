//! Loads a command's rows into the caches while it waits for its entity's lock.
//!
//! The command makes a dry run, so this works for every data type. The dry run may see parts of different states, which is harmless
//! because its result and its writes are discarded. The command keeps its place in the lock's queue.

use std::convert::Infallible;
use std::future::pending;
use std::pin::pin;
use std::sync::Arc;

use futures_util::future::{BoxFuture, Either, select};
use kvs_core::EntityStore;
use kvs_core::entity::{Prefetch, Scope};
use kvs_core::env::Env;

use crate::registry::{Command, Failure};

/// Awaits `locking`. If that has to wait, and the entity is cold, prefetches the rows of `command`.
pub(super) async fn while_locking<T>(
    locking: BoxFuture<'_, T>,
    store: &dyn EntityStore,
    name: &Arc<[u8]>,
    command: &Command,
    env: &Env,
) -> T {
    let prefetch = async {
        // The lock's holder loads the header.
        if !command.is_header_only()
            && let Some(prefetch) = store.prefetch().filter(|it| it.try_spend(name))
        {
            // The real run reports any error.
            let _ = Box::pin(dry_run(prefetch, store, name, command, env)).await;
        }
        pending::<Infallible>().await
    };
    match select(locking, pin!(prefetch)).await {
        Either::Left((locked, _)) => locked,
        Either::Right((never, _)) => match never {},
    }
}

async fn dry_run(
    prefetch: &Prefetch,
    store: &dyn EntityStore,
    name: &Arc<[u8]>,
    command: &Command,
    env: &Env,
) -> Result<(), Failure> {
    let _slot = prefetch.slot().await;
    let (command, request) = command.clone().split_key()?;
    if command.data_type().is_some() {
        let scope = Arc::new(Scope::for_prefetch(name.clone(), store.rows()));
        command.apply_once(request, &scope, name, env, None).await?;
    }
    Ok(())
}
