//! Tests of which thread runs a large write.

use std::thread;

use super::faulty::Faulty;
use crate::dba::Dba;
use crate::format::stored_key::RowKind;
use crate::key::Key;
use crate::store::Durability;
use crate::store::long_writes::LONG_BYTES;

#[tokio::test]
async fn only_long_writes_without_a_sync_have_their_own_thread() {
    let engine = Faulty::default();
    for (durability, bytes, is_here) in [
        (Durability::Os, LONG_BYTES / 2, true),
        (Durability::Os, 2 * LONG_BYTES, false),
        (Durability::Always, 2 * LONG_BYTES, true),
    ] {
        let rows = engine.store(durability).rows(RowKind::Plain);
        rows.put(&Key::new("a", "b"), vec![1; bytes]).await.unwrap();
        let writer = engine.counts().written_on.unwrap();
        assert_eq!(writer == thread::current().id(), is_here, "{durability:?} {bytes}");
    }
}
