//! Pins the stored bytes of sorted sets and leaderboards.

use std::sync::Arc;

use kvs_core::entity::typed;
use kvs_core::env::SeededRandom;
use kvs_core::{Dba, Scan};
use kvs_sort::{Leaderboard, SortedSet};

use crate::{all, counted, rows};

/// Returns the rows, without the shapes that are wrapped around the header of any data type.
async fn stored(dba: &dyn Dba) -> Vec<String> {
    let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    let rows = all(dba.stream(b"name", Scan::all())).await;
    let show = |row: &kvs_core::Row| {
        let header = typed::without_shapes(&row.value).filter(|_| row.clustering.is_empty());
        format!("{} = {}", hex(&row.clustering), hex(header.as_ref().unwrap_or(&row.value)))
    };
    rows.iter().map(show).collect()
}

#[tokio::test]
async fn a_sorted_set() {
    let rows = rows();
    let set = SortedSet::<u16>::new(rows.clone(), "name");
    for element in [9, 7, 258] {
        set.insert(&element).await.unwrap();
    }
    set.remove(&9).await.unwrap();
    let header = " = 0106736f72746564010100011002";
    assert_eq!(stored(&*rows).await, [header, "10000007 = ", "10000102 = "]);
    set.clear().await.unwrap();
    set.insert(&1).await.unwrap();
    let header = " = 0106736f72746564010101011001";
    let cleared = ["10000007 = ", "10000102 = "];
    assert_eq!(stored(&*rows).await, [header, cleared[0], cleared[1], "1001010001 = "]);
}

#[tokio::test]
async fn a_leaderboard() {
    let rows = rows();
    let random = Arc::new(SeededRandom::new(1));
    let board = Leaderboard::<u8>::new(rows.clone(), "name").with_random(random);
    for (member, score) in [(1, 1.5), (2, -1.0), (3, 0.0)] {
        board.set(&member, score).await.unwrap();
    }
    let expected = [
        " = 010b6c6561646572626f6172640101000110c1b989c8c8bd8b859101040003",
        "10000001 = 0101000000000000f83f",
        "10000002 = 0101000000000000f0bf",
        "10000003 = 01010000000000000000",
        // Widths 0, 1, 1, 1; three keys of 9 bytes: the score negated, the member.
        "10000100 = 01010400010101030909091b\
         4007ffffffffffff01\
         800000000000000003\
         bff000000000000002",
    ];
    assert_eq!(stored(&*rows).await, expected);
}

/// In a store that computes ranks, a small leaderboard has only member rows, and a large one also has index rows.
#[tokio::test]
async fn a_leaderboard_in_a_store_that_computes_ranks() {
    let rows = counted(rows());
    let board = Leaderboard::<u16>::new(rows.clone(), "name");
    for (member, score) in [(1, 1.5), (2, -1.0), (3, 0.0)] {
        board.set(&member, score).await.unwrap();
    }
    let expected = [
        " = 010b6c6561646572626f6172640102000110030300",
        "1000000001 = 0101000000000000f83f",
        "1000000002 = 0101000000000000f0bf",
        "1000000003 = 01010000000000000000",
    ];
    assert_eq!(stored(&*rows).await, expected);

    let many: Vec<_> = (4..=1_001).map(|member| (member, 2.0)).collect();
    board.set_all(&many).await.unwrap();
    assert_eq!(stored(&*rows).await.len(), 1 + 1_001);
    board.set(&2, -2.0).await.unwrap();
    board.set(&2, 1.0).await.unwrap();
    let stored = stored(&*rows).await;
    assert_eq!(stored.len(), 3 + 2 * 1_001);
    assert_eq!(stored[0], " = 010b6c6561646572626f617264010300011001e90700");
    assert_eq!(stored[1], "1000 = 01010100e907", "one block of 1,001 lines");
    let last = [
        "1000024007ffffffffffff0001 = ",
        "100002400fffffffffffff0002 = ",
        "10000280000000000000000003 = ",
        // The checkpoint's hash, and two changes in 26 bytes.
        "1000ff = 0101cc8fd989cbc399d027021a\
         01000a400fffffffffffff0002\
         00000ac0000000000000000002",
    ];
    assert_eq!(stored[stored.len() - 4..], last);
}
