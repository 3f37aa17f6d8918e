//! Expiry in a bare store, without an executor or a garbage collector.

use kvs_core::entity::Rows;
use kvs_core::entity::expiry::{Expiry, ExpiryCondition};
use kvs_core::entity::lifecycle::{self, RowLayout};
use kvs_sort::table::{Indexes, Table, TableError, TableKey};
use kvs_sort::{Leaderboard, SortedSet};

use crate::{all, rows};

/// Gives an entity an expiry time that the store's clock has already passed.
async fn expire(rows: Rows, layout: RowLayout) {
    let header = rows.header().await.unwrap().unwrap();
    let (expiry, always) = (Expiry::AtMs(1), ExpiryCondition::Always);
    assert!(lifecycle::expire(&rows, &header, layout, expiry, always, 0).await.unwrap());
}

#[tokio::test]
async fn an_expired_entity_is_absent_and_its_successor_starts_empty() {
    let dba = rows();
    let set = SortedSet::<u8>::new(dba.clone(), "s");
    set.insert_all(&[1, 2]).await.unwrap();
    expire(Rows::new(dba.clone(), b"s"), SortedSet::<u8>::LAYOUT).await;
    assert_eq!(all(set.flatten()).await, [0_u8; 0]);
    assert!(set.insert(&2).await.unwrap());
    assert_eq!(all(set.flatten()).await, [2]);

    let board = Leaderboard::<u8>::new(dba.clone(), "l");
    board.set_all(&[(1, 1.0), (2, 2.0)]).await.unwrap();
    expire(Rows::new(dba.clone(), b"l"), Leaderboard::<u8>::LAYOUT).await;
    assert_eq!(board.top(9).await.unwrap(), []);
    assert_eq!(board.add(&1, 5.0).await.unwrap(), 5.0);
    assert_eq!(board.top(9).await.unwrap().len(), 1);

    let (table, key) = (Table::new(dba.clone(), "t"), TableKey::new(&7).unwrap());
    table.declare(&Indexes::new()).await.unwrap();
    let record = kvs_core::codec::JsonRecord { version: 1, text: "{}".to_owned() };
    table.put_all(vec![(key.clone(), record)]).await.unwrap();
    expire(Rows::new(dba.clone(), b"t"), Table::LAYOUT).await;
    assert!(matches!(table.get(&key).await, Err(TableError::NoTable { .. })));
    table.declare(&Indexes::new()).await.unwrap();
    assert!(table.get(&key).await.unwrap().is_none());
}
