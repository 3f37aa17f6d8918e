//! The state of each database, and the one check that enforces it.
//!
//! | state | other clients may | set by |
//! |---|---|---|
//! | open | do anything | |
//! | following | do anything but change keys of Redis' types | a live import |
//! | moving | in both databases, use only what doesn't move; retry the rest | a move of database 0 |
//! | moved | use only what doesn't move, such as files and records | a move of database 0 |
//! | loading | use only other names | a replacing restore, or a standby |
//!
//! A restore or a standby is a job of the whole ring, and blocks all other writes (`read_only.rs`). The keys that it loads
//! are stored beside the databases' own states, which apply again afterwards. A primary that a standby has
//! replaced refuses the use of all databases.

use std::collections::BTreeMap;
use std::sync::Arc;

use kvs_core::entity::capability::Usage;
use kvs_core::internal::{DATABASE_ACCESS, IMPORT_JOB, IMPORT_PREFIX, MOVE_JOB, PULL_JOB};
use kvs_core::limits::check_partition;
use kvs_core::{Database, DbaError, Outcome};
use serde::{Deserialize, Serialize};

use super::{Layout, LayoutError};

/// The names in database 0 that belong to the servers: scripts and chunks, change logs, and the state of an import.
const INTERNAL_PREFIXES: [&[u8]; 3] = [b"\xffkvs/", b"\0ledger/", IMPORT_PREFIX];
/// The prefix of search indexes. They don't move, and a restore lists them even if it has brought back an unfinished move.
const INDEXES_PREFIX: &[u8] = b"search/";

/// What clients may do in a database. [`DatabaseStates`] has an example.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum DatabaseState {
    /// Clients may do anything.
    #[default]
    Open,
    /// Only a live import may change the keys that have one of Redis' types.
    Following,
    /// The keys have moved. Commands on their values are refused.
    Moved {
        /// The database that gets the keys.
        to: Database,
    },
    /// Some keys haven't arrived yet. Only the Redis ports, which pull them, may use the keys. Other clients get a retryable error.
    Moving {
        /// The database that gets the keys.
        to: Database,
    },
}

/// The keys that a restore or a standby is replacing. [`DatabaseStates`] has an example.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Loading {
    /// All keys of all databases.
    All,
    /// The keys of one database whose [stored names](Database::qualify) start with these bytes.
    Prefix(Vec<u8>),
    /// The key with this stored name.
    Name(Vec<u8>),
}

impl Loading {
    /// Returns whether a call may reach one of the keys.
    fn affects(&self, name: &[u8], usage: Usage) -> bool {
        let (selected, has_name) = match self {
            Self::All => return true,
            Self::Prefix(prefix) => (prefix, name.starts_with(prefix)),
            Self::Name(selected) => (selected, name == selected.as_slice()),
        };
        Database::of(selected) == Database::of(name)
            && (has_name || usage == Usage::List && selected.starts_with(name))
    }
}

/// The states of a ring's databases.
///
/// ```
/// use kvs_core::Database;
/// use kvs_rng::layout::{DatabaseState, DatabaseStates, Loading};
///
/// let states = DatabaseStates::default().with(Database::ZERO, DatabaseState::Following);
/// assert_eq!(states.of(Database::ZERO), DatabaseState::Following);
/// assert_eq!(states.with_loading(Some(Loading::All)).loading(), Some(&Loading::All));
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DatabaseStates {
    /// Rises with each proposed change, so that a delayed one fails even if the states are the same again.
    revision: u64,
    /// The databases that aren't open.
    databases: BTreeMap<Database, DatabaseState>,
    loading: Option<Loading>,
}

impl DatabaseStates {
    /// Returns the state of `database`.
    pub fn of(&self, database: Database) -> DatabaseState {
        self.databases.get(&database).copied().unwrap_or_default()
    }

    /// Returns the keys that only the ring's restore or standby may use, whatever the states of their databases.
    pub fn loading(&self) -> Option<&Loading> {
        self.loading.as_ref()
    }

    /// Returns a copy in which `database` has `state`.
    #[must_use]
    pub fn with(&self, database: Database, state: DatabaseState) -> Self {
        let mut next = self.clone();
        next.databases.insert(database, state);
        next.databases.retain(|_, state| *state != DatabaseState::Open);
        next
    }

    /// Returns a copy in which other keys are loading, or none.
    #[must_use]
    pub fn with_loading(&self, loading: Option<Loading>) -> Self {
        Self { loading, ..self.clone() }
    }

    /// Returns the database that a move is filling.
    fn move_target(&self) -> Option<Database> {
        let DatabaseState::Moving { to } = self.of(Database::ZERO) else { return None };
        Some(to)
    }
}

/// A compare-and-set of the states.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct StateChange {
    pub(crate) expected: DatabaseStates,
    pub(crate) next: DatabaseStates,
    /// The ring's job, as the proposer knows it. Only the current one may change which keys are loading.
    pub(crate) job: Option<u64>,
}

impl Layout {
    /// Returns the states of the databases. [`Node::set_states`](crate::node::Node::set_states) has an example.
    pub fn states(&self) -> &DatabaseStates {
        &self.states
    }

    /// Returns one bit for each database that may refuse a read or a command.
    pub(crate) fn restricted(&self) -> u16 {
        if self.is_forming || self.states.loading.is_some() || self.is_replaced() {
            return u16::MAX;
        }
        let databases = self.states.databases.keys().copied().chain(self.states.move_target());
        databases.fold(0, |bits, database| bits | (1 << database.number()))
    }

    /// Returns the id of the standby's writes, or of the restore.
    pub(crate) fn job(&self) -> Option<u64> {
        let restore = || self.saver().filter(|it| it.is_restore()).map(|it| it.id);
        self.shipping.standby_writer.or_else(restore)
    }

    /// Checks that a client, or the job with the id `job`, may use the stored name `name`. A refusal is not applied.
    pub(crate) fn admit(
        &self,
        name: &[u8],
        usage: Usage,
        job: Option<u64>,
    ) -> Result<(), DbaError> {
        if self.is_forming && (usage == Usage::Write || !is_internal(name, usage)) {
            return self.check_formed();
        }
        if usage == Usage::Write && job == Some(MOVE_JOB) && self.states.move_target().is_none() {
            return Err(refusal("the keys of database 0 are not moving".to_owned()));
        }
        let (is_import, is_move) =
            (job == Some(IMPORT_JOB), matches!(job, Some(MOVE_JOB | PULL_JOB)));
        let job = job.filter(|_| !is_import && !is_move);
        if usage == Usage::Write {
            return self.check_writer(job);
        }
        if job.is_some() && job == self.job() || is_internal(name, usage) {
            return Ok(());
        }
        if self.is_replaced() {
            return Err(DbaError::Standby);
        }
        if self.states.loading().is_some_and(|it| it.affects(name, usage)) {
            // A job that was fenced must not retry.
            return if job.is_some() { self.check_writer(job) } else { Err(self.still_loading()) };
        }
        let (database, key) = Database::split(name);
        let needs_key = match usage {
            Usage::Command { uses_value, uses_key, .. } => uses_value || uses_key,
            _ => usage == Usage::List && key != INDEXES_PREFIX,
        };
        if needs_key && !is_move && self.states.move_target() == Some(database) {
            return Err(still_moving(database));
        }
        let (uses_value, changes_redis_key) = match usage {
            Usage::Command { uses_value, changes_redis_key, .. } => (uses_value, changes_redis_key),
            // After a move, a listing may show what has stayed, such as files.
            Usage::Listed { is_empty } if key != INDEXES_PREFIX => {
                (is_empty || self.states.move_target().is_some(), false)
            }
            _ => return Ok(()),
        };
        // A key that is too long for the other database stays.
        let uses_moved_key = |to: Database| uses_value && check_partition(&to.qualify(key)).is_ok();
        let reason = match self.states.of(database) {
            DatabaseState::Following if changes_redis_key && !is_import => format!(
                "database {database} follows a Redis server; write to that server, or finish the import first"
            ),
            // The target's owner may not know of the move yet, so no client is sent there.
            DatabaseState::Moving { to } if uses_moved_key(to) => return Err(still_moving(to)),
            DatabaseState::Moved { to } if uses_moved_key(to) => {
                format!("database {database} has moved to database {to}; use --db {to} or db={to}")
            }
            _ => return Ok(()),
        };
        Err(refusal(reason))
    }

    /// Returns the error of a call on a key that is loading.
    pub(crate) fn still_loading(&self) -> DbaError {
        let reason = match self.saver().filter(|it| it.is_restore()) {
            Some(restore) => format!("the data is incomplete, and {restore}"),
            None => "this standby's data is incomplete, because it has not loaded a base yet, or is applying a restore of its primary; see `kvs dump status`, and retry later".to_owned(),
        };
        DbaError::Restoring { reason }
    }

    /// Returns the next layout version, with `change` applied.
    pub(crate) fn with_states(&self, change: &StateChange) -> Result<Self, LayoutError> {
        let StateChange { expected, next, job } = change;
        let changes_loading = next.loading != expected.loading;
        let is_fenced = changes_loading && (job.is_none() || *job != self.job());
        if *self.states != *expected || is_fenced {
            return Err(LayoutError::Outdated { of: self.version });
        }
        let version = self.version + 1;
        // Replicas refuse the record requests of nodes that don't know which keys are loading.
        let stopped = if changes_loading { version } else { self.stopped };
        let states = Arc::new(DatabaseStates { revision: expected.revision + 1, ..next.clone() });
        Ok(Self { version, stopped, states, ..self.clone() })
    }

    /// Opens the keys that were loading, if the ring no longer has a job.
    pub(super) fn opened_if_idle(mut self) -> Self {
        if self.job().is_none() {
            self.states = Arc::new(self.states.with_loading(None));
        }
        self
    }
}

fn still_moving(to: Database) -> DbaError {
    let reason = format!(
        "the keys of database 0 are moving to database {to}; retry when `kvs ring redis-database` shows that they have moved"
    );
    DbaError::Restoring { reason }
}

fn refusal(reason: String) -> DbaError {
    DbaError::Ring {
        operation: DATABASE_ACCESS,
        reason,
        outcome: Outcome::NotApplied,
        is_retryable: false,
    }
}

/// Returns whether `name` belongs to the servers, which need it in every state. The empty keys hold the users and the settings.
fn is_internal(name: &[u8], usage: Usage) -> bool {
    !matches!(usage, Usage::List | Usage::Listed { .. }) && Database::split(name).1.is_empty()
        || INTERNAL_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}
