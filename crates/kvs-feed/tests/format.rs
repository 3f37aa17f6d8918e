//! Pins the stored bytes of a feed.

use std::sync::Arc;

use futures_util::TryStreamExt;
use kvs_core::codec::Bytes;
use kvs_core::entity::operation::{Context, Operation};
use kvs_core::entity::typed;
use kvs_core::env::{Env, Random};
use kvs_core::{CallOptions, Dba, Key, RowKind, Scan, Store};
use kvs_feed::{Eid, Feed, FeedCommand, Retention};

/// Returns the rows, without the shapes that are wrapped around the header of any data type.
async fn stored(dba: &dyn Dba) -> Vec<String> {
    let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    let rows: Vec<_> = dba.stream(b"name", Scan::all()).try_collect().await.unwrap();
    let show = |row: &kvs_core::Row| {
        let header = typed::without_shapes(&row.value).filter(|_| row.clustering.is_empty());
        format!("{} = {}", hex(&row.clustering), hex(header.as_ref().unwrap_or(&row.value)))
    };
    rows.iter().map(show).collect()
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

/// Makes each epoch and generation 7.
struct Seven;

impl Random for Seven {
    fn fill(&self, bytes: &mut [u8]) {
        bytes.copy_from_slice(&(7_u64 << 36).to_le_bytes());
    }
}

#[tokio::test]
async fn a_feed_of_version_2() {
    let rows = Arc::new(Store::memory().rows(RowKind::Entity));
    let (env, options) =
        (Env { random: Arc::new(Seven), ..Env::manual(9, 0).0 }, CallOptions::default());
    let value = |n| Bytes(vec![1, 1, n]);
    let commands = [
        FeedCommand::SetRetention { retention: Retention::default().max_entries(5) },
        FeedCommand::Put { key: "k".to_owned(), entry: value(0xA) },
        FeedCommand::Add { entry: value(0xB) },
        FeedCommand::Put { key: "k".to_owned(), entry: value(0xC) },
        FeedCommand::Remove { eid: Eid(2) },
    ];
    for command in commands {
        command.apply(Context::new(rows.clone(), b"name", &options, &env)).await.unwrap();
    }
    let expected = [
        // Retention; last id, length, floor, trimmed, swept; two times; epoch, generation; has keys; the log's bounds.
        " = 010466656564 0102 010500 0201000000 0900 0707 01 0200",
        "10fffffffffffffffe = fff39c1da702 0109 02 01016b 01010c",
        "110000000000000002 = ",
        "12 00000007 01 6b = 010101",
        "12 00000007 02 0000000000000001 = 0101 02 09 01 00",
        "12 00000007 02 0000000000000002 = 0101 02 09 02 0100",
        "12 00000007 03 0000000000000001 0000000000000001 = fff39c1da702 0109 01 01016b 01010a",
    ];
    let compact = |row: &str| row.replace(' ', "");
    let stored: Vec<_> = stored(&*rows).await.iter().map(|row| compact(row)).collect();
    assert_eq!(stored, expected.map(compact));
}
