//! The feature level: which messages and formats the nodes of a ring may use.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{Layout, LayoutError};

/// The feature level of a ring. It only rises.
///
/// A node sends a message or stores a format only if the ring's level includes it. Until the level is raised with
/// [`Node::upgrade`](crate::node::Node::upgrade), any node can therefore be rolled back to an older release. Afterwards the
/// handshake refuses releases that don't support the level.
///
/// ```
/// use kvs_rng::layout::Level;
///
/// assert!(Level::BASE < Level::V2 && Level::V3 <= Level::LATEST);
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
    /// The highest level that this release supports. New rings start here.
    pub const LATEST: Self = Self::V3;

    /// Returns the level as a number, starting at 1.
    pub fn number(self) -> u16 {
        self.0
    }
}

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

    /// Returns the same layout at another level, for bootstrapping a ring.
    #[must_use]
    pub fn with_level(self, level: Level) -> Self {
        Self { level: level.clamp(Level::BASE, Level::LATEST), ..self }
    }

    /// Returns the next layout version, at a higher level. The members of version `of` have confirmed that they support
    /// that level.
    pub(crate) fn upgraded(&self, of: u64, level: Level) -> Result<Self, LayoutError> {
        if level <= self.level {
            return Err(LayoutError::Unchanged);
        }
        if of != self.version {
            return Err(LayoutError::Outdated { of });
        }
        let next = Self { version: self.version + 1, level, ..self.clone() };
        next.check()?;
        Ok(next)
    }
}
