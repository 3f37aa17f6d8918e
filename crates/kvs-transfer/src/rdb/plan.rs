//! Decides where each key of a file goes. The check and the load share these decisions.

use futures_util::TryStreamExt;
use kvs::entities::{Command, Executor};
use kvs::env::Env;
use kvs::internal::{MovePhase, RedisSettings};
use kvs::limits::PARTITION_BYTES_MAX;
use kvs::{Database, DbaError, Kvs};
use kvs_frontend::error::{Failure, Result};

use super::loss::Loss;
use super::record::{Key, Part};

/// The entity type of a large key whose load was interrupted. It counts as absent.
const LOADING: &str = "loading";

/// How to [`import`](super::import()) a file. By default, all of it is imported, or nothing is.
///
/// ```
/// use kvs_transfer::rdb::{Existing, Options};
///
/// let mut options = Options::default();
/// options.existing = Existing::Replace;
/// ```
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct Options {
    /// The only database of the file to import.
    pub source_database: Option<u64>,
    /// The database to import into. By default, each one keeps its number, and database 0 goes where the Redis port serves it.
    pub database: Option<Database>,
    /// What to do with keys that exist already.
    pub existing: Existing,
    /// Whether to import the rest of a file that has something which kvs can't keep, such as the values of modules.
    pub skip_unsupported: bool,
}

/// What to do with a key that exists already.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Existing {
    /// Import nothing at all.
    #[default]
    Refuse,
    /// Overwrite it with the key in the file.
    Replace,
    /// Skip the key in the file.
    Keep,
}

/// What messages call the options of an import.
#[doc(hidden)]
#[derive(Debug)]
pub struct OptionNames {
    pub source: &'static str,
    pub target: &'static str,
    pub replace: &'static str,
    pub keep: &'static str,
    pub skip: &'static str,
}

impl OptionNames {
    pub(super) const FIELDS: Self = Self {
        source: "`source_database`",
        target: "`database`",
        replace: "`Existing::Replace`",
        keep: "`Existing::Keep`",
        skip: "`skip_unsupported`",
    };
}

/// The choices of an import.
#[derive(Clone, Copy, Debug)]
pub(super) struct Plan {
    pub(super) options: Options,
    /// Keys that have expired by this time are dropped.
    pub(super) now_ms: u64,
    pub(super) names: &'static OptionNames,
    /// The database that the Redis port serves as database 0.
    pub(super) zero: Database,
    /// Whether a replication stream follows the file. Expiry is then [suspended](super::ttl).
    pub(super) is_live: bool,
}

/// The fate of a key.
pub(super) enum Route {
    OtherDatabase,
    /// The key has expired, or all its fields have.
    Expired,
    Dropped(Loss),
    Into(Database),
}

impl Plan {
    /// `kvs` is `None` if the store doesn't exist yet.
    pub(super) async fn new(
        kvs: Option<&Kvs>,
        options: Options,
        names: &'static OptionNames,
    ) -> Result<Self> {
        let now_ms = kvs.map_or_else(|| Env::system().clock.now_ms(), Kvs::now_ms);
        let settings = match kvs {
            Some(kvs) => kvs.redis_settings().await,
            None => Ok(RedisSettings::default()),
        };
        // An import into a named database needs no right to read the settings.
        let settings = match settings {
            Err(error) if options.database.is_some() && !error.is_retryable() => {
                RedisSettings::default()
            }
            settings => settings?,
        };
        let is_moved = |database: Database| database.is_zero() || database == settings.database;
        if settings.phase != MovePhase::Idle && options.database.is_none_or(is_moved) {
            let problem = "`kvs ring redis-database` is moving keys; import when it is done. Nothing was changed";
            return Err(Failure::Refused(problem.to_owned()));
        }
        let zero = if options.database.is_none() { settings.database } else { Database::ZERO };
        Ok(Self { options, now_ms, names, zero, is_live: false })
    }

    pub(super) fn live(self) -> Self {
        Self { is_live: true, ..self }
    }

    /// Returns whether the source's `database` is imported.
    pub(super) fn selects(&self, database: u64) -> bool {
        self.options.source_database.is_none_or(|source| source == database)
    }

    /// Returns where the source's `database` goes, unless its number is too high.
    pub(super) fn destination(&self, database: u64) -> Option<Database> {
        self.options.database.or_else(|| match database {
            0 => Some(self.zero),
            _ => Database::new(u8::try_from(database).ok()?),
        })
    }

    /// Routes a key by one of its parts. Only the last part shows whether the value can be kept.
    pub(super) fn route(&self, part: &Part) -> Route {
        let Key { database, name, expires_at_ms } = &part.key;
        if !self.selects(*database) {
            return Route::OtherDatabase;
        }
        if !self.is_live && expires_at_ms.is_some_and(|at_ms| at_ms <= self.now_ms) {
            return Route::Expired;
        }
        if let Some(loss) = part.losses.iter().find(|loss| loss.drops_key()) {
            return Route::Dropped(loss.clone());
        }
        if part.elements.is_empty() {
            return Route::Expired;
        }
        match self.destination(*database) {
            None => Route::Dropped(Loss::Database),
            Some(target) if is_valid_name(target, name) => Route::Into(target),
            Some(_) => Route::Dropped(Loss::KeyName),
        }
    }
}

fn is_valid_name(database: Database, name: &[u8]) -> bool {
    let stored = database.qualify(name);
    !name.is_empty() && stored.len() <= PARTITION_BYTES_MAX && Database::of(&stored) == database
}

/// Returns the entity type of each part's key, or `None` if the key doesn't exist.
pub(super) async fn existing_types(
    entities: &Executor,
    parts: &[Part],
) -> Result<Vec<Option<String>>, DbaError> {
    let queries =
        parts.iter().map(|part| (part.key.name.as_slice().into(), Command::TypeOf)).collect();
    let kinds: Vec<Option<String>> = entities.run_all(queries).try_collect().await?;
    Ok(kinds.into_iter().map(|kind| kind.filter(|kind| kind != LOADING)).collect())
}
