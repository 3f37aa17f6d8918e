//! Garbage collection in the layout.

use super::*;
use crate::version::{Dot, Sibling, Timestamp, VersionVector, Versions};

fn three() -> Layout {
    ring(64, 3, &[node(1), node(2), node(3)])
}

fn of(buckets: &[u32]) -> Collection {
    let marks = [Dot::new(node(1).id, 7), Dot::new(node(2).id, 300)];
    Collection {
        buckets: buckets.iter().copied().map(Bucket).collect(),
        marks: marks.into_iter().collect::<VersionVector>(),
        expired_by_ms: 1_000,
    }
}

fn collect(layout: &Layout, collection: Collection) -> Result<Layout, LayoutError> {
    layout.apply(&Change::Collect { of: layout.version(), collection })
}

#[test]
fn gc_covers_dead_keys_below_the_marks() {
    let collection = of(&[3]);
    let write = |number: u8, counter, expires_at_ms, value: Option<&str>| Sibling {
        dot: Dot::new(node(number).id, counter),
        timestamp: Timestamp::from_ms(5),
        expires_at_ms,
        value: value.map(Into::into),
    };
    let covers = |writes: &[Sibling]| {
        let mut versions = Versions::default();
        for write in writes {
            // Each write becomes a sibling of the earlier ones.
            versions.write(write.clone(), Some(&VersionVector::default())).unwrap();
        }
        assert!(!collection.covers(Bucket(4), &versions));
        collection.covers(Bucket(3), &versions)
    };
    assert!(covers(&[write(1, 7, None, None)]));
    assert!(covers(&[write(1, 7, None, None), write(2, 300, Some(1_000), Some("a"))]));
    // The key was never written, is live, or may still be live on a node with a slow clock.
    assert!(!covers(&[]));
    assert!(!covers(&[write(1, 7, None, Some("a"))]));
    assert!(!covers(&[write(1, 7, None, None), write(2, 300, None, Some("a"))]));
    assert!(!covers(&[write(1, 7, Some(1_001), Some("a"))]));
    // The write is above the watermarks, or comes from a node without a watermark.
    assert!(!covers(&[write(1, 8, None, None)]));
    assert!(!covers(&[write(3, 1, None, None)]));
}

#[test]
fn requests_about_records_notice_and_logs_do_not() {
    let before = three();
    let collecting = collect(&before, of(&[0, 1])).unwrap();
    let of_it = collecting.version();
    assert_eq!(**collecting.collection().unwrap(), of(&[0, 1]));
    let after = collecting.apply(&Change::Removed { of: of_it }).unwrap();
    assert_eq!(after.collection(), None);
    for layout in [&collecting, &after] {
        for bucket in before.buckets() {
            let collected = if bucket.0 < 2 { of_it } else { 0 };
            assert_eq!(layout.collected(bucket), collected);
            assert_eq!(layout.records_since(bucket), collected.max(before.since(bucket)));
            assert_eq!((layout.since(bucket), layout.moved(bucket)), (before.since(bucket), None));
        }
        check(layout);
    }
}

#[test]
fn one_collection_comes_after_the_other_and_none_while_data_moves() {
    let before = three();
    let late = Change::Collect { of: before.version() - 1, collection: of(&[0]) };
    assert_eq!(before.apply(&late), Err(LayoutError::Outdated { of: before.version() - 1 }));
    assert_eq!(collect(&before, of(&[])), Err(LayoutError::Unchanged));
    let strange = collect(&before, of(&[64])).unwrap();
    let error = Layout::decode(&strange.encode()).unwrap_err().to_string();
    assert!(error.contains("invalid GC state"), "{error}");
    let collecting = collect(&before, of(&[0])).unwrap();
    assert_eq!(collect(&collecting, of(&[1])), Err(LayoutError::Collecting));

    // A rebalance may start during a collection, which stays until it finishes.
    let moving = collecting.apply_in_stages(&Change::Join(node(4))).unwrap();
    assert_eq!(moving.collection(), collecting.collection());
    assert_eq!(Layout::decode(&moving.encode()).as_ref(), Ok(&moving));
    let removed = Change::Removed { of: collecting.version() };
    let after = moving.apply(&removed).unwrap();
    assert_eq!((after.collection(), after.progress()), (None, moving.progress()));
    assert_eq!(collect(&after, of(&[0])), Err(LayoutError::Moving));
    let again = LayoutError::Outdated { of: collecting.version() };
    assert_eq!(after.apply(&removed), Err(again));
}
