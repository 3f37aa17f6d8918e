//! The cost of sending and receiving a bucket's rows.

use std::collections::HashSet;
use std::sync::atomic::Ordering;

use super::*;
use crate::tests::disk::Disk;

#[tokio::test]
async fn an_empty_peer_causes_no_extra_row_reads() {
    let disk = Disk::default();
    let replica = open(&disk.store(), 1).await;
    let writes = (0..100_u8).map(|n| Write::put([n], [n])).collect();
    replica.mint(BUCKET, b"p", writes).await.unwrap();
    let visited = || disk.gauge.visited.load(Ordering::SeqCst);
    let mut part = Part { leaves: (0..=u8::MAX).collect(), ..Part::default() };
    for _ in 0..3 {
        let before = visited();
        let page = replica.rows_but(BUCKET, &part, &HashSet::new(), 10, usize::MAX).await.unwrap();
        assert_eq!((page.found.len(), visited() - before), (10, 10));
        part.after = page.next;
    }
}

#[tokio::test]
async fn rows_that_can_not_be_there_are_not_looked_up() {
    let disk = Disk::default();
    let (from, to) = (open(&Store::memory(), 1).await, open(&disk.store(), 2).await);
    let write = |rows: &[u8], value: &str| {
        let writes = rows.iter().map(|row| Write::put([*row], value)).collect();
        from.mint(BUCKET, b"p", writes)
    };
    let old = write(&[1, 2, 3, 4], "old").await.unwrap();
    to.set_joining([BUCKET].into());
    let gets = || disk.gauge.gets.load(Ordering::SeqCst);
    let before = gets();
    assert!(to.store(BUCKET, old.clone()).await.unwrap());
    assert_eq!(gets(), before);
    // One of these rows exists.
    let new = write(&[0, 3, 5], "new").await.unwrap();
    assert!(to.store(BUCKET, new).await.unwrap());
    assert!(!to.store(BUCKET, old).await.unwrap());
    assert_eq!(all(&to, BUCKET).await, all(&from, BUCKET).await);
    assert_no_drift(&to, BUCKET).await;
}
