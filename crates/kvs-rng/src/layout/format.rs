//! The version of the formats in which a ring stores its data.

use std::fmt;
use std::sync::Arc;

use kvs_core::{DbaError, Outcome};
use serde::{Deserialize, Serialize};

use super::{Layout, LayoutError, Loading};

/// The version of a ring's stored formats. A release refuses to open a ring with a later one than it knows.
///
/// A ring serves only at [`LATEST`](Self::LATEST). Earlier versions occur in the layouts that earlier releases have stored, and
/// the nodes raise them when they start. The data itself stays as it is, because every format keeps its reader.
///
/// ```
/// use kvs_rng::layout::Format;
///
/// assert!(Format::FIRST < Format::LATEST);
/// assert_eq!(Format::FIRST.number(), 1);
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Format(pub(crate) u16);

impl Format {
    /// The version of a layout that doesn't store one.
    pub const FIRST: Self = Self(1);
    /// The first version in which a restore records the keys that it is loading.
    const WITH_LOADING_KEYS: Self = Self(5);
    /// The version that this release writes. `docs/internals/format.md` lists what each has added.
    pub const LATEST: Self = Self(6);

    /// Returns the version as a number, starting at 1.
    pub fn number(self) -> u16 {
        self.0
    }
}

/// Why a node serves nothing below [`Format::LATEST`].
pub(crate) const UPGRADING: &str = "the ring was stored by an older release, and upgrades itself once most of its nodes \
    run this release; start the other nodes with it";

impl fmt::Display for Format {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(to)
    }
}

impl Layout {
    /// Returns the version of the ring's stored formats.
    pub fn format(&self) -> Format {
        self.format
    }

    /// Returns whether the ring has this release's formats, so that it may serve records and entities.
    pub fn is_served(&self) -> bool {
        self.format == Format::LATEST
    }

    /// Refuses `operation` unless the ring [is served](Self::is_served).
    pub(crate) fn check_served(&self, operation: &'static str) -> Result<(), DbaError> {
        if self.is_served() {
            return Ok(());
        }
        let (reason, outcome) = (UPGRADING.to_owned(), Outcome::NotApplied);
        Err(DbaError::Ring { operation, reason, outcome, is_retryable: true })
    }

    /// Returns the same layout as another release would have stored it.
    #[cfg(test)]
    pub(crate) fn with_format(self, format: Format) -> Self {
        Self { format, ..self }
    }

    /// Returns the next layout version, with the latest format.
    pub(crate) fn migrated(&self) -> Result<Self, LayoutError> {
        if self.is_served() {
            return Err(LayoutError::Unchanged);
        }
        let mut next = Self { version: self.version + 1, format: Format::LATEST, ..self.clone() };
        if let Some(restore) = self.saver().filter(|it| it.is_restore()) {
            // The client of a running restore has the old protocol, so it can't continue.
            next.saver = restore.interrupted().map(Arc::new).or(next.saver);
            next.stopped = next.version;
            if self.format < Format::WITH_LOADING_KEYS {
                // Any key may be incomplete.
                next.states = Arc::new(self.states.with_loading(Some(Loading::All)));
            }
        }
        Ok(next)
    }
}
