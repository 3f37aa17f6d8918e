use std::ops::Bound;

use futures_util::TryStreamExt;
use kvs_core::{Compact, Scan};

use super::*;

const ROWS: u8 = 100;

/// Writes a row; `None` deletes it.
async fn write(logs: &Logs, row: u8, value: Option<Vec<u8>>) {
    let batch = match value {
        Some(value) => Batch::new().put([0x20, row], value),
        None => Batch::new().delete([0x20, row]),
    };
    let options = CallOptions::default().deadline(PATIENCE);
    write_batch(&*logs.entities(), b"a", batch, &options).await.unwrap();
}

async fn hold(logs: &Logs) -> Arc<dyn Dba> {
    let entities = logs.entities();
    entities
        .snapshots()
        .pinned(entities.snapshots().pin(Arc::from(*b"a"), &CallOptions::default()).await.unwrap())
}

/// Reads all rows in small pages.
async fn rows(dba: &dyn Dba) -> Result<Vec<Vec<u8>>, DbaError> {
    dba.stream(b"a", Scan::all().limit(7)).map_ok(|row| row.value).try_collect().await
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_ignores_later_commands() {
    let cluster = Cluster::new(3, "3,2,2").await;
    let logs = cluster.logs(cluster.replicas("a")[0]).unwrap();
    for row in 0..ROWS {
        write(&logs, row, Some(vec![row])).await;
    }
    let before: Vec<_> = (0..ROWS).map(|row| vec![row]).collect();
    let held = hold(&logs).await;
    let again = hold(&logs).await;
    for row in 0..ROWS {
        write(&logs, row, (row % 2 == 0).then(|| vec![row, 1])).await;
        write(&logs, ROWS + row, Some(vec![2])).await;
        if row % 10 == 0 {
            assert_eq!(rows(&*held).await.unwrap(), before);
        }
    }
    assert_eq!(rows(&*again).await.unwrap(), before);
    assert_eq!(held.get(&Key::new("a", [0x20, 1])).await.unwrap(), Some(vec![1]));
    assert_eq!(held.get(&Key::new("a", [0x20, ROWS])).await.unwrap(), None);
    let nothing = Scan::range((Bound::Included(vec![9]), Bound::Excluded(vec![1])));
    assert!(held.scan(b"a", &nothing).await.unwrap().is_empty());
    assert_eq!(rows(&*hold(&logs).await).await.unwrap().len(), usize::from(ROWS) * 3 / 2);

    // Other nodes don't have the snapshot, and it expires when it is idle.
    let other = cluster.logs(cluster.replicas("a")[1]).unwrap();
    assert!(rows(&*other.entities().snapshots().pinned(7)).await.is_err());
    sleep(Duration::from_secs(61)).await;
    write(&logs, 0, None).await;
    sleep(Duration::from_secs(2)).await;
    let error = rows(&*held).await.unwrap_err();
    assert_eq!((error.outcome(), error.is_retryable()), (Outcome::NotApplied, false));
    assert!(error.to_string().contains("start again"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_survives_the_expiry_of_its_entity() {
    let cluster = Cluster::new(1, "1,1,1").await;
    let logs = cluster.logs(0).unwrap();
    let key = Key::new("a", header::CLUSTERING);
    let end_ms = cluster.env.clock.now_ms() + 10_000;
    let header = header::ending(&header::encode("hash", &7_u64).unwrap(), end_ms);
    let (entities, batch) = (logs.entities(), Batch::new().put(header::CLUSTERING, header.clone()));
    write_batch(&*entities, b"a", batch, &CallOptions::default()).await.unwrap();

    let before = hold(&logs).await;
    sleep(Duration::from_secs(10)).await;
    assert_eq!(entities.rows().get(&key).await.unwrap(), None);
    assert_eq!(before.get(&key).await.unwrap(), Some(header.clone()));
    let after = hold(&logs).await;
    cluster.stores[0].compact().await.unwrap();
    assert_eq!(before.get(&key).await.unwrap(), Some(header));
    assert_eq!(after.get(&key).await.unwrap(), None);
}

#[tokio::test(start_paused = true)]
async fn the_saved_rows_are_limited() {
    let cluster = Cluster::new(1, "1,1,1").await;
    let logs = cluster.logs(0).unwrap();
    for row in 0..70 {
        write(&logs, row, Some(vec![row; 1 << 20])).await;
    }
    let held = hold(&logs).await;
    for row in 0..60 {
        write(&logs, row, None).await;
    }
    sleep(Duration::from_secs(2)).await;
    assert_eq!(rows(&*held).await.unwrap().len(), 70);
    for row in 60..70 {
        write(&logs, row, None).await;
    }
    sleep(Duration::from_secs(2)).await;
    assert!(rows(&*held).await.is_err());
}
