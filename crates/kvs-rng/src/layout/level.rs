//! The feature level: which messages and formats the nodes of a ring may use.

use std::fmt;

use kvs_core::{DbaError, Outcome};
use serde::{Deserialize, Serialize};

use super::{Layout, LayoutError};

/// The feature level of a ring. It only rises.
///
/// A node sends a message or stores a format only if the ring's level includes it. Until the level is raised with
/// [`Node::upgrade`](crate::node::Node::upgrade), any node can therefore be rolled back to the previous release. Afterwards the
/// handshake refuses releases that don't support the level.
///
/// A ring serves only at [`OLDEST_SERVED`](Self::OLDEST_SERVED) or above. Lower levels occur only in the layouts that older
/// releases have stored, and the nodes raise them automatically.
///
/// ```
/// use kvs_rng::layout::Level;
///
/// assert!(Level::V2 < Level::OLDEST_SERVED && Level::OLDEST_SERVED <= Level::LATEST);
/// assert_eq!(Level::BASE.to_string(), "1");
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Level(u16);

impl Level {
    /// The level of rings that were bootstrapped by a release without feature levels.
    pub const BASE: Self = Self(1);
    /// The first level above [`BASE`](Self::BASE). `docs/internals/format.md` lists what it adds.
    pub const V2: Self = Self(2);
    /// The level after [`V2`](Self::V2). `docs/internals/format.md` lists what it adds.
    pub const V3: Self = Self(3);
    /// The level after [`V3`](Self::V3). `docs/internals/format.md` lists what it adds.
    pub const V4: Self = Self(4);
    /// The level after [`V4`](Self::V4). `docs/internals/format.md` lists what it adds.
    pub const V5: Self = Self(5);
    /// The lowest level at which a ring serves: the highest one of 0.1.1.
    pub const OLDEST_SERVED: Self = Self::V3;
    /// The highest level that this release supports. New rings start here.
    pub const LATEST: Self = Self::V5;

    /// Returns the level as a number, starting at 1.
    pub fn number(self) -> u16 {
        self.0
    }
}

/// Why a node serves nothing below [`Level::OLDEST_SERVED`].
pub(crate) const UPGRADING: &str = "the ring was stored by an older release, and upgrades itself once most of its nodes \
    run this release; start the other nodes with it";

impl fmt::Display for Level {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(to)
    }
}

impl Layout {
    /// Returns the ring's feature level.
    pub fn level(&self) -> Level {
        self.level
    }

    /// Returns whether this release serves records and entities at the ring's level.
    pub(crate) fn is_served(&self) -> bool {
        self.level >= Level::OLDEST_SERVED
    }

    /// Refuses `operation` unless the ring [is served](Self::is_served).
    pub(crate) fn check_served(&self, operation: &'static str) -> Result<(), DbaError> {
        if self.is_served() {
            return Ok(());
        }
        let (reason, outcome) = (UPGRADING.to_owned(), Outcome::NotApplied);
        Err(DbaError::Ring { operation, reason, outcome, is_retryable: true })
    }

    /// Returns the same layout at another level, for bootstrapping a ring.
    #[must_use]
    pub fn with_level(self, level: Level) -> Self {
        Self { level: level.clamp(Level::BASE, Level::LATEST), ..self }
    }

    /// Returns the next layout version, at a higher level. The proposer has checked the members of version `of`.
    pub(crate) fn upgraded(&self, of: u64, level: Level) -> Result<Self, LayoutError> {
        if level <= self.level {
            return Err(LayoutError::Unchanged);
        }
        if of != self.version {
            return Err(LayoutError::Outdated { of });
        }
        let mut next = Self { version: self.version + 1, level, ..self.clone() };
        if next.record_chain() != self.record_chain() {
            // No write quorum may mix replicas that track dirty keys with replicas that don't.
            next.stopped = next.version;
        }
        next.check()?;
        Ok(next)
    }
}
