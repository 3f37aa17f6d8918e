//! Deleting, expiring and measuring a key of any type.
//!
//! At feature level 2 each call is one [`KeyCommand`]. Older nodes don't know these commands, so below that level each
//! call falls back to the commands of the key's own type, if that type has any.

use kvs_collections::hash::HashCommand;
use kvs_collections::register::RegisterCommand;
use kvs_core::codec::Raw;
use kvs_core::entity::expiry::{Expiry, ExpiryCondition, Lifetime};
use kvs_core::entity::header::LOADING;
use kvs_core::entity::operation::{LifecycleStep, Operation};
use kvs_core::{CallOptions, DbaError, Result};
use kvs_macros::boxed;

use super::{Hash, Register};
use crate::command::key::not_deletable;
use crate::executor::{Entity, Executor};
use crate::protocol::{KeyCommand, WholeCommand};
use crate::registry::{Command, DataType, Failure};

impl Executor {
    /// Deletes the entity `name`, whatever its type, and returns whether it existed. A directory must be empty.
    ///
    /// This is one write, whatever the size. The name is free for any type at once, and the garbage collector deletes
    /// the rows later. A new feed of the same name starts at id 1.
    ///
    /// Below feature level 2, a feed, sorted set, leaderboard or table is emptied at once, but the call then deletes its
    /// rows and frees the name only if nothing was added in between.
    ///
    /// The call is safe to repeat, and ignores a command id in `options`.
    ///
    /// # Errors
    /// [`DbaError::WrongType`] for a directory with files. Below feature level 2, [`DbaError::Halfway`] if the entity was
    /// emptied but its name isn't free yet.
    pub async fn remove(&self, name: impl Into<Vec<u8>>, options: &CallOptions) -> Result<bool> {
        let entity = self.entity(name).with(options.clone()).without_command();
        match entity.run(Command::Key(KeyCommand::Delete)).await {
            Err(failure) if failure.may_be_unsupported() => remove_in_steps(entity).await,
            deleted => Ok(deleted?),
        }
    }

    /// Changes when the entity `name` expires, whatever its type, like Redis' `EXPIRE` and `PERSIST`. Returns `false` if
    /// the entity doesn't exist or `condition` isn't met.
    ///
    /// Writes to the entity keep its TTL. Once it has expired, it is absent for every reader as if it had been
    /// [removed](Self::remove).
    ///
    /// ```
    /// # use std::{sync::Arc, time::Duration};
    /// # use kvs_consistency::{Executor, Expiry, ExpiryCondition};
    /// # use kvs_core::{CallOptions, RowKind, Store, entity::LocalEntities, env::Env};
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
    /// # let (kvs, options) = (Executor::local(Arc::new(store), Env::system()), CallOptions::default());
    /// kvs.leaderboard::<String>("today").set(&"ann".to_owned(), 42.0).await?;
    /// let day = Duration::from_secs(86_400);
    /// assert!(kvs.expire("today", Expiry::After(day), ExpiryCondition::Always, &options).await?);
    /// assert!(kvs.lifetime("today", &options).await?.is_some_and(|it| it.left.is_some()));
    ///
    /// assert!(kvs.expire("today", Expiry::Never, ExpiryCondition::IfAny, &options).await?);
    /// assert!(kvs.lifetime("today", &options).await?.is_some_and(|it| it.left.is_none()));
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// [`DbaError::WrongType`] for a directory. Below feature level 2 only registers and hashes can expire, and the error
    /// for other types names `kvs ring upgrade`.
    pub async fn expire(
        &self,
        name: impl Into<Vec<u8>>,
        expiry: Expiry,
        condition: ExpiryCondition,
        options: &CallOptions,
    ) -> Result<bool> {
        let entity = self.entity(name).with(options.clone());
        let command = KeyCommand::Expire { kind: None, expiry, condition };
        let unsupported = match entity.run(Command::Key(command)).await {
            Err(failure) if failure.may_be_unsupported() => failure,
            changed => return Ok(changed?),
        };
        match type_of(&entity).await?.as_deref() {
            None => Ok(false),
            Some(RegisterCommand::TYPE) => {
                Register::<Raw>::new(entity).expire(expiry, condition).await
            }
            Some(HashCommand::TYPE) => Hash::<Raw>::new(entity).expire(expiry, condition).await,
            Some(_) if expiry == Expiry::Never => Ok(condition.is_met(None, None)),
            Some(_) => Err(unsupported.into()),
        }
    }

    /// Returns the TTL of the entity `name`, whatever its type, or `None` if it doesn't exist. See
    /// [`expire`](Self::expire) for an example.
    pub async fn lifetime(
        &self,
        name: impl Into<Vec<u8>>,
        options: &CallOptions,
    ) -> Result<Option<Lifetime>> {
        self.entity(name).with(options.clone()).lifetime(None).await
    }

    /// Returns the size of the entity `name` in bytes, whatever its type, or `None` if it doesn't exist.
    ///
    /// This is the size of its rows on one replica, before compression, and without the contents of a directory's files. It
    /// is exact up to `exact_rows` rows, but at most 100,000 rows or 64 MiB. Beyond that it is estimated from samples.
    ///
    /// ```
    /// # use std::sync::Arc;
    /// # use kvs_consistency::Executor;
    /// # use kvs_core::{CallOptions, RowKind, Store, entity::LocalEntities, env::Env};
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
    /// # let (kvs, options) = (Executor::local(Arc::new(store), Env::system()), CallOptions::default());
    /// kvs.feed::<String>("posts").add(&"a".repeat(500)).await?;
    /// assert!(kvs.stored_size("posts", 1_000, &options).await?.is_some_and(|bytes| bytes > 500));
    /// assert_eq!(kvs.stored_size("nothing", 1_000, &options).await?, None);
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// [`DbaError::Unsupported`] below feature level 2.
    pub async fn stored_size(
        &self,
        name: impl Into<Vec<u8>>,
        exact_rows: u32,
        options: &CallOptions,
    ) -> Result<Option<u64>> {
        let entity = self.entity(name).with(options.clone());
        Ok(entity.run(Command::Key(KeyCommand::Size { exact_rows })).await?)
    }

    /// Returns whether the store is at feature level 2. Asks the owner of `name`, so it also works through a client.
    #[doc(hidden)]
    pub async fn is_upgraded(&self, name: impl Into<Vec<u8>>) -> Result<bool> {
        let probe = Command::Key(KeyCommand::Lifetime { kind: None });
        match self.entity(name).run::<Option<Lifetime>>(probe).await {
            Err(failure) if failure.may_be_unsupported() => Ok(false),
            Err(failure) => Err(failure.into()),
            Ok(_) => Ok(true),
        }
    }
}

impl Entity {
    /// Changes the expiry of an entity that must have the type `kind`.
    pub(super) async fn expire(
        &self,
        kind: &str,
        expiry: Expiry,
        condition: ExpiryCondition,
    ) -> Result<bool> {
        let command = KeyCommand::Expire { kind: Some(kind.to_owned()), expiry, condition };
        Ok(self.run(Command::Key(command)).await?)
    }

    /// Returns the TTL of an entity that must have the type `kind`, if that is given.
    pub(super) async fn lifetime(&self, kind: Option<&str>) -> Result<Option<Lifetime>> {
        let command = KeyCommand::Lifetime { kind: kind.map(str::to_owned) };
        let unsupported = match self.run(Command::Key(command)).await {
            Err(failure) if failure.may_be_unsupported() => failure,
            lifetime => return Ok(lifetime?),
        };
        match type_of(self).await?.as_deref() {
            None => Ok(None),
            Some(found) if kind.is_some_and(|kind| kind != found) => Err(unsupported.into()),
            Some(RegisterCommand::TYPE) => Register::<Raw>::new(self.clone()).lifetime().await,
            Some(HashCommand::TYPE) => Hash::<Raw>::new(self.clone()).lifetime().await,
            Some(_) => Ok(Some(Lifetime { end_ms: None, left: None })),
        }
    }
}

async fn type_of(entity: &Entity) -> Result<Option<String>> {
    Ok(entity.run(Command::TypeOf).await?)
}

/// Deletes an entity with the commands that every release knows. It leaves no rows that such a release could mistake for
/// those of a new entity.
#[boxed]
async fn remove_in_steps(entity: Entity) -> Result<bool> {
    let Some(kind) = type_of(&entity).await? else { return Ok(false) };
    match &*kind {
        RegisterCommand::TYPE => return Register::<Raw>::new(entity).delete().await,
        HashCommand::TYPE => return Ok(Hash::<Raw>::new(entity).clear().await? > 0),
        LOADING => {
            while entity.run(Command::Whole(WholeCommand::Clear)).await? {}
            return Ok(entity.run(Command::Vacate { kind }).await?);
        }
        _ => {}
    }
    let data_type = DataType::named(&kind);
    let command = |step| (data_type?.lifecycle)(step);
    if let Some((clear, cleanup)) =
        command(LifecycleStep::Clear).zip(command(LifecycleStep::Cleanup))
    {
        let _items: u64 = entity.run(clear).await?;
        vacate(&entity, cleanup, kind).await.map_err(|failure| DbaError::Halfway {
            operation: "removing an entity",
            source: Box::new(failure.into()),
        })?;
        return Ok(true);
    }
    if data_type.is_some() && entity.run(Command::Vacate { kind: kind.clone() }).await? {
        return Ok(true);
    }
    Err(not_deletable(entity.name(), kind))
}

/// Deletes the rows of a cleared entity, and then its header.
async fn vacate(entity: &Entity, cleanup: Command, kind: String) -> Result<(), Failure> {
    entity.cleanup(cleanup).await?;
    let _is_free: bool = entity.run(Command::Vacate { kind }).await?;
    Ok(())
}
