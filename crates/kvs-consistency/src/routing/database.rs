//! The router of databases 1 to 15, which adds the database's prefix to names and removes it from replies.

use std::any::Any;
use std::sync::Arc;

use async_trait::async_trait;
use kvs_core::entity::{Changes, KeyCount, Names, Place};
use kvs_core::env::Env;
use kvs_core::limits::{PARTITION_BYTES_MAX, at_most, check_partition};
use kvs_core::{CallOptions, Database, DbaError, Result};

use super::entities::Entities;
use super::throttle::ReadThrottle;
use crate::registry::{Command, Failure};
use crate::reply::Answer;

/// A view of one database other than 0. Like an embedded store, it lists its names as part 0.
pub(crate) struct DatabaseView {
    database: Database,
    /// The router of stored names.
    store: Arc<dyn Entities>,
}

/// Returns the router of `database` on `store`, which takes stored names.
pub(crate) fn view(database: Database, store: Arc<dyn Entities>) -> Arc<dyn Entities> {
    if database.is_zero() { store } else { Arc::new(DatabaseView { database, store }) }
}

/// Returns the database of `entities`, and the router of stored names behind it.
pub(crate) fn split_view(entities: &Arc<dyn Entities>) -> (Database, Arc<dyn Entities>) {
    entities.view().unwrap_or_else(|| (Database::ZERO, entities.clone()))
}

/// Returns the stored name of the key `name` in `database`, after checking its length.
pub(crate) fn stored_name(database: Database, name: &[u8]) -> Result<Arc<[u8]>> {
    check_partition(name)?;
    let stored = database.qualify(name);
    let limit = PARTITION_BYTES_MAX - (stored.len() - name.len());
    at_most("length in bytes of a key in databases 1 to 15", name.len(), limit)?;
    Ok(stored.into())
}

impl DatabaseView {
    /// Qualifies the names inside a command.
    fn qualify(&self, mut command: Command) -> Command {
        let qualify = |name: &mut Vec<u8>| *name = self.database.qualify(name);
        match &mut command {
            Command::Become { other, .. } => qualify(&mut other.0),
            Command::Names { prefix, place, .. } => {
                qualify(&mut prefix.0);
                qualify(&mut place.after);
            }
            Command::Count { place } => qualify(&mut place.after),
            _ => {}
        }
        command
    }

    /// Runs [`Command::Names`] or [`Command::Count`].
    async fn list(
        &self,
        name: &Arc<[u8]>,
        command: Command,
        options: &CallOptions,
    ) -> Result<Answer> {
        let unqualify = |stored: &[u8]| Database::split(stored).1.to_vec();
        let place = |place: Place| Place { part: 0, after: unqualify(&place.after) };
        let is_count = matches!(command, Command::Count { .. });
        let answer = self.store.run(name, self.qualify(command), options).await?;
        let answer = if is_count {
            answer.take().map(|mut count: KeyCount| {
                count.next = count.next.take().map(place);
                Answer::value(count)
            })
        } else {
            answer.take().map(|Names { mut names, next, .. }| {
                names.iter_mut().for_each(|found| found.name = unqualify(&found.name));
                Answer::value(Names { part: 0, names, next: next.map(place) })
            })
        };
        Ok(answer.unwrap_or_else(Answer::from))
    }

    fn without_prefix(&self, answer: Answer) -> Answer {
        answer.map_failure(|failure| match failure {
            Failure::Dba(error) => remove_prefix(self.database, error),
            failure => {
                failure.name_mut().into_iter().for_each(|name| remove_from(self.database, name))
            }
        })
    }
}

#[async_trait]
impl Entities for DatabaseView {
    async fn execute(
        &self,
        name: &Arc<[u8]>,
        command: Vec<u8>,
        options: &CallOptions,
    ) -> Result<Answer> {
        self.run(name, Command::from_bytes(&command)?, options).await
    }

    async fn run(
        &self,
        name: &Arc<[u8]>,
        command: Command,
        options: &CallOptions,
    ) -> Result<Answer> {
        let name = stored_name(self.database, name)?;
        let ran = match &command {
            Command::Names { place, .. } if place.part > 0 => Ok(Answer::value(Names::default())),
            Command::Names { .. } | Command::Count { .. } => {
                Box::pin(self.list(&name, command, options)).await
            }
            // These would reach keys outside the database.
            Command::Flush
            | Command::Several(_)
            | Command::Together(_)
            | Command::Lease(_)
            | Command::Remnants { .. } => {
                Err(DbaError::Unsupported { operation: "this command", on: "in databases 1 to 15" })
            }
            _ => self.store.run(&name, self.qualify(command), options).await,
        };
        let answer = ran.map_err(|error| without_prefix(self.database, error))?;
        Ok(self.without_prefix(answer))
    }

    async fn run_elsewhere(
        &self,
        commands: &[(Arc<[u8]>, Command)],
        options: &CallOptions,
    ) -> Vec<Option<Answer>> {
        // The caller runs the remaining commands individually.
        let stored = commands.iter().map_while(|(name, command)| {
            let name = stored_name(self.database, name).ok().filter(|_| command.is_rows_only())?;
            Some((name, self.qualify(command.clone())))
        });
        let stored: Vec<_> = stored.collect();
        let answers = self.store.run_elsewhere(&stored, options).await;
        answers.into_iter().map(|answer| answer.map(|it| self.without_prefix(it))).collect()
    }

    fn view(&self) -> Option<(Database, Arc<dyn Entities>)> {
        Some((self.database, self.store.clone()))
    }

    fn env(&self) -> Option<&Env> {
        self.store.env()
    }

    fn retain_snapshot(&self, id: u64) -> Option<Arc<dyn Any + Send + Sync>> {
        self.store.retain_snapshot(id)
    }

    fn changes(&self) -> Option<Arc<Changes>> {
        self.store.changes()
    }

    fn read_throttle(&self) -> Option<&ReadThrottle> {
        self.store.read_throttle()
    }

    fn is_transaction(&self) -> bool {
        self.store.is_transaction()
    }
}

/// Removes the prefix of `database` from the names in `error`.
pub(crate) fn without_prefix(database: Database, mut error: DbaError) -> DbaError {
    remove_prefix(database, &mut error);
    error
}

fn remove_prefix(database: Database, error: &mut DbaError) {
    match error {
        DbaError::WrongType { name, .. }
        | DbaError::TypeMismatch { name, .. }
        | DbaError::CommandForgotten { name, .. }
        | DbaError::CommandReused { name, .. }
        | DbaError::CommandAhead { name, .. }
        | DbaError::Changed { name }
        | DbaError::NotOwner { name, .. }
        | DbaError::Ring { reason: name, .. } => remove_from(database, name),
        DbaError::Halfway { source, .. } => remove_prefix(database, source),
        _ => {}
    }
}

/// Removes the prefixes of all databases from the stored names in `message`.
pub fn without_database_prefixes(mut message: String) -> String {
    Database::all().for_each(|database| remove_from(database, &mut message));
    message
}

/// Removes the prefix from a message, where it is escaped, escaped twice if the name is quoted, or converted lossily.
fn remove_from(database: Database, text: &mut String) {
    if !database.is_zero() {
        let prefix = database.qualify(b"");
        let escaped = prefix.escape_ascii().to_string();
        for form in [&*escaped.replace('\\', "\\\\"), &*escaped, &*String::from_utf8_lossy(&prefix)]
        {
            *text = text.replace(form, "");
        }
    }
}
