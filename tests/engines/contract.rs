//! Runs the conformance suite on each engine.

use std::sync::Arc;

use kvs_core::{RowKind, conformance};
use kvs_tests::Engine;
use tempfile::{tempdir, tempdir_in};

async fn passes_conformance(engine: Engine) {
    // Prefer a RAM-backed directory, because the suite does not test durability.
    let dir = tempdir_in("/dev/shm").or_else(|_| tempdir()).unwrap();
    let store = engine.open(dir.path()).unwrap();
    conformance::dba(Arc::new(store.rows(RowKind::Plain))).await;
    // Each row kind is a separate keyspace, so the store is still empty for another kind.
    conformance::iterate(Arc::new(store.rows(RowKind::Entity))).await;
}

each_engine!(passes_conformance);
