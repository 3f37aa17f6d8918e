//! A store for the tests of collections, which measures the work that their commands do.

use std::sync::Arc;

use kvs_core::entity::LocalEntities;
use kvs_core::entity::operation::{self, Operation, OperationError};
use kvs_core::env::Env;
use kvs_core::testing::Probe;
use kvs_core::{CallOptions, Dba, RowKind, Scan, Store, Value};

/// A store with one entity.
pub(crate) struct Fixture {
    dba: Arc<dyn Dba>,
    pub(crate) rows: Arc<Probe>,
    store: LocalEntities,
    pub(crate) env: Env,
}

impl Fixture {
    pub(crate) fn new() -> Self {
        let dba = Arc::new(Store::memory().rows(RowKind::Entity));
        let rows = Probe::new(dba.clone());
        Self { dba, store: LocalEntities::new(rows.clone()), rows, env: Env::manual(0, 7).0 }
    }

    pub(crate) async fn try_run<T: Value>(
        &self,
        command: impl Operation<Error = OperationError>,
    ) -> Result<T, OperationError> {
        operation::run(&self.store, b"z", command, &CallOptions::default(), &self.env).await
    }

    pub(crate) async fn run<T: Value>(&self, command: impl Operation<Error = OperationError>) -> T {
        self.try_run(command).await.unwrap()
    }

    pub(crate) async fn stored(&self) -> Vec<(Vec<u8>, Vec<u8>)> {
        let page = self.dba.scan(b"z", &Scan::all().limit(10_000)).await.unwrap();
        page.rows().map(|row| (row.clustering.to_vec(), row.value.to_vec())).collect()
    }

    /// Returns the rows read, the rows written and the scans since the last call.
    pub(crate) fn take_cost(&self) -> [usize; 3] {
        let [gets, scans, scanned, _, written] = self.rows.take();
        [gets + scanned, written, scans].map(|count| count as usize)
    }

    /// Returns a seeded random number below `end`.
    pub(crate) fn below(&self, end: usize) -> usize {
        self.env.random.next_u64() as usize % end
    }
}
