//! Deleting, expiring and measuring a key of any type.

use kvs_core::entity::expiry::{Expiry, ExpiryCondition, Lifetime};
use kvs_core::{CallOptions, Result};

use crate::executor::{Entity, Executor};
use crate::protocol::KeyCommand;
use crate::registry::Command;

impl Executor {
    /// Deletes the entity `name`, whatever its type, and returns whether it existed. A directory must be empty.
    ///
    /// This is one write, whatever the size. The name is free for any type at once, and the garbage collector deletes
    /// the rows later. A new feed of the same name starts at id 1.
    ///
    /// The call is safe to repeat, and ignores a command id in `options`.
    ///
    /// # Errors
    /// [`WrongType`](kvs_core::DbaError::WrongType) for a directory with files.
    pub async fn remove(&self, name: impl Into<Vec<u8>>, options: &CallOptions) -> Result<bool> {
        let entity = self.entity(name).with(options.clone()).without_command();
        Ok(entity.run(Command::Key(KeyCommand::Delete)).await?)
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
    /// [`WrongType`](kvs_core::DbaError::WrongType) for a directory.
    pub async fn expire(
        &self,
        name: impl Into<Vec<u8>>,
        expiry: Expiry,
        condition: ExpiryCondition,
        options: &CallOptions,
    ) -> Result<bool> {
        let entity = self.entity(name).with(options.clone());
        let command = KeyCommand::Expire { kind: None, expiry, condition };
        Ok(entity.run(Command::Key(command)).await?)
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
    pub async fn stored_size(
        &self,
        name: impl Into<Vec<u8>>,
        exact_rows: u32,
        options: &CallOptions,
    ) -> Result<Option<u64>> {
        let entity = self.entity(name).with(options.clone());
        Ok(entity.run(Command::Key(KeyCommand::Size { exact_rows })).await?)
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
        Ok(self.run(Command::Key(command)).await?)
    }
}
