//! Pins the stored bytes of a feed.

#![cfg(test)]

use std::sync::Arc;

use futures_util::TryStreamExt;
use kvs_core::{Dba, Key, RowKind, Scan, Store};
use kvs_feed::{Eid, Feed};

async fn stored(dba: &dyn Dba) -> Vec<String> {
    let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    let rows: Vec<_> = dba.stream(b"name", Scan::all()).try_collect().await.unwrap();
    rows.iter().map(|row| format!("{} = {}", hex(&row.clustering), hex(&row.value))).collect()
}

#[tokio::test]
async fn a_feed() {
    let rows = Arc::new(Store::memory().rows(RowKind::Entity));
    let feed = Feed::<String>::new(rows.clone(), "name");
    for text in ["a", "b", "c", "d"] {
        feed.add(&text.to_owned()).await.unwrap();
    }
    feed.remove(Eid(3)).await.unwrap();
    feed.remove_after(Eid(2)).await.unwrap();
    let expected = [
        // Last id 4, length 2, floor 1.
        " = 0104666565640101040201",
        "10fffffffffffffffb = 01010164",
        "10fffffffffffffffd = 01010162",
        "10fffffffffffffffe = 01010161",
        "110000000000000003 = ",
    ];
    assert_eq!(stored(&*rows).await, expected);

    // Earlier releases kept an empty row for a removed entry.
    let emptied = Key::new("name", [0x10, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xfc]);
    rows.put(&emptied, Vec::new()).await.unwrap();
    let values: Vec<_> = feed.all(None).map_ok(|entry| entry.value).try_collect().await.unwrap();
    assert_eq!(values, ["d", "b"]);
    assert_eq!(feed.cleanup().await.unwrap(), 2);
    assert_eq!(stored(&*rows).await, [expected[0], expected[1], expected[2]]);
}
