//! Lock-free reads of an entity.

use std::sync::Arc;

use crate::dba::Dba;

/// An optimistic snapshot of one entity for one query. See [`Snapshots::view`](super::capability::Snapshots::view).
///
/// Writers are not blocked. [`end`](Self::end) validates that the rows didn't change.
pub struct View {
    rows: Arc<dyn Dba>,
    end: Box<dyn FnOnce() -> bool + Send>,
}

impl View {
    /// Creates a view of `rows`. `end` must return whether they are unchanged, and if so advance the call's session.
    pub fn new(rows: Arc<dyn Dba>, end: impl FnOnce() -> bool + Send + 'static) -> Self {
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
        (self.end)()
    }
}
