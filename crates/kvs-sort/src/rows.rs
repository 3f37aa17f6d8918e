//! The rows of one entity.

use std::ops::Bound;
use std::sync::Arc;

use kvs_core::entity::{self, By, Held, Part, Ranks, Scanned, Scope, header};
use kvs_core::{Batch, CallOptions, Dba, Key, Page, Range, Result, Scan, Value, prefix_end};

/// The rows of the entity `name`, read and written with the same options.
#[derive(Clone)]
pub(crate) struct Rows {
    dba: Arc<dyn Dba>,
    name: Arc<[u8]>,
    options: CallOptions,
}

impl Rows {
    pub(crate) fn new(dba: Arc<dyn Dba>, name: &[u8]) -> Self {
        Self { dba, name: name.into(), options: CallOptions::default() }
    }

    pub(crate) fn with(self, options: CallOptions) -> Self {
        Self { options, ..self }
    }

    pub(crate) fn name(&self) -> &[u8] {
        &self.name
    }

    /// The same rows with writes over them, which the scope collects.
    pub(crate) fn collecting(&self) -> (Arc<Scope>, Self) {
        let scope = Arc::new(Scope::new(self.name.clone(), self.dba.clone()));
        (scope.clone(), Self { dba: scope, ..self.clone() })
    }

    /// To be held while changing the entity.
    pub(crate) async fn turn(&self) -> Result<Option<Held>> {
        entity::alone(&*self.dba, &self.name, &self.options).await
    }

    /// The state in the header of an entity of type `kind`; `None` if it doesn't exist.
    pub(crate) async fn state<S: Value>(&self, kind: &'static str) -> Result<Option<S>> {
        header::load(&*self.dba, &self.name, kind, &self.options).await
    }

    /// The rows that begin with `prefix`, for [`Ranks`].
    pub(crate) fn part<'a>(&'a self, prefix: &'a [u8], by: Option<By>) -> Part<'a> {
        Part { name: &self.name, prefix, by, counts: None, in_turn: false, options: &self.options }
    }

    /// See [`entity::with_counts`].
    pub(crate) async fn with_counts(
        &self,
        part: Part<'_>,
        writes: Batch,
        len: u64,
    ) -> Result<Batch> {
        entity::with_counts(&*self.dba, part, writes, len).await
    }

    /// Positions from what the store keeps count of, if it does.
    pub(crate) fn ranks(&self) -> Option<&dyn Ranks> {
        self.dba.ranks()
    }

    /// Positions counted by reading the rows.
    pub(crate) fn scanned(&self) -> Scanned<'_> {
        Scanned(&*self.dba)
    }

    pub(crate) async fn get(&self, clustering: Vec<u8>) -> Result<Option<Vec<u8>>> {
        self.dba.get_with(&Key::new(&*self.name, clustering), &self.options).await
    }

    pub(crate) async fn scan(&self, scan: &Scan) -> Result<Page> {
        self.dba.scan_with(&self.name, scan, &self.options).await
    }

    pub(crate) async fn write(&self, batch: Batch) -> Result<()> {
        self.dba.write_with(&self.name, batch, &self.options).await
    }
}

/// The range of keys that begin with `prefix` and go on within `bounds`.
pub(crate) fn within(prefix: &[u8], (start, end): Range) -> Range {
    let prefixed = |rest: Vec<u8>| [prefix, &rest].concat();
    let start = match start {
        Bound::Unbounded => Bound::Included(prefix.to_vec()),
        bound => bound.map(prefixed),
    };
    let end = match end {
        Bound::Unbounded => prefix_end(prefix).map_or(Bound::Unbounded, Bound::Excluded),
        bound => bound.map(prefixed),
    };
    (start, end)
}

/// What follows the first `prefix` bytes of a row's key.
pub(crate) fn after(prefix: usize, clustering: &[u8]) -> &[u8] {
    clustering.get(prefix..).unwrap_or_default()
}
