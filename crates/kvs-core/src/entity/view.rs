//! Lock-free reads of an entity.

use std::sync::Arc;

use crate::dba::Dba;

/// An optimistic snapshot of one entity for one query. See [`Snapshots::view`](super::capability::Snapshots::view).
///
/// Writers are not blocked. [`end`](Self::end) validates that the rows didn't change.
pub struct View {
    rows: Arc<dyn Dba>,
    end: Box<dyn FnOnce() -> Validity + Send>,
}

/// Whether the reads of a [`View`] can be used.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Validity {
    /// The rows didn't change.
    Valid,
    /// The rows didn't change, but the entity read as absent because it has expired. A linearizable query must not report that
    /// without the lock, whose holder may be extending the TTL.
    Expired,
    /// The rows may have changed, so the results must be discarded.
    Changed,
}

impl View {
    /// Creates a view of `rows`. `end` must return whether they are unchanged, and if so advance the call's session.
    pub fn new(rows: Arc<dyn Dba>, end: impl FnOnce() -> bool + Send + 'static) -> Self {
        Self::validated_by(rows, || if end() { Validity::Valid } else { Validity::Changed })
    }

    /// Like [`new`](Self::new), for rows that can tell an expired entity from a missing one.
    ///
    /// ```
    /// # use std::sync::Arc;
    /// use kvs_core::entity::{Validity, View};
    /// use kvs_core::{RowKind, Store};
    ///
    /// let rows = Arc::new(Store::memory().rows(RowKind::Entity));
    /// assert_eq!(View::validated_by(rows, || Validity::Expired).validate(), Validity::Expired);
    /// ```
    pub fn validated_by(
        rows: Arc<dyn Dba>,
        end: impl FnOnce() -> Validity + Send + 'static,
    ) -> Self {
        Self { rows, end: Box::new(end) }
    }

    /// Returns the rows.
    pub fn rows(&self) -> Arc<dyn Dba> {
        self.rows.clone()
    }

    /// Ends the view, and returns whether its reads were consistent, in which case the call's session has advanced.
    /// Otherwise the results must be discarded.
    #[must_use]
    pub fn end(self) -> bool {
        self.validate() != Validity::Changed
    }

    /// Like [`end`](Self::end), but also reports an expiry. See [`validated_by`](Self::validated_by) for an example.
    #[must_use]
    pub fn validate(self) -> Validity {
        (self.end)()
    }
}
