//! Redis sorted sets through their handle.

use kvs_collections::zset::{MEMBERS_AT_ONCE_MAX, ZRange};
use kvs_core::{CallOptions, CommandId, DbaError, Order};

use crate::commands::Setup;

fn members(count: usize) -> impl Iterator<Item = (String, f64)> {
    (0..count).map(|n| (n.to_string(), n as f64))
}

#[tokio::test]
async fn a_large_range_is_removed_in_steps_that_stop_at_its_end() {
    let setup = Setup::new(true);
    let set = setup.entities.zset::<String>("z");
    assert_eq!(set.add_all(members(10_010)).await.unwrap(), 10_010);
    assert_eq!(set.remove_range(ZRange::Rank(1, 10_008)).await.unwrap(), 10_008);
    let left = set.range(ZRange::ALL, Order::Descending).await.unwrap();
    assert_eq!(left, [("10009".to_owned(), 10_009.0), ("0".to_owned(), 0.0)]);
}

#[tokio::test]
async fn a_repeated_pop_with_an_id_returns_the_same_member() {
    for setup in Setup::all() {
        let set = setup.entities.zset::<String>("z");
        set.add_all(members(2)).await.unwrap();
        for expected in members(2) {
            let options = CallOptions::default().command(CommandId::new(&setup.env));
            for _ in 0..2 {
                let popped = set.clone().with(options.clone()).pop(1, Order::Ascending).await;
                assert_eq!(popped.unwrap(), std::slice::from_ref(&expected));
            }
        }
        assert_eq!(setup.entities.type_of("z").await.unwrap(), None);
    }
}

#[tokio::test]
async fn overwriting_replaces_only_redis_types_and_keeps_the_key_after_a_refusal() {
    let kvs = Setup::new(false).entities;
    kvs.feed::<u8>("feed").add(&1).await.unwrap();
    let refused = kvs.zset::<String>("feed").overwrite(members(1)).await;
    assert!(matches!(refused, Err(DbaError::WrongType { .. })), "{refused:?}");

    let set = kvs.zset::<String>("hash");
    kvs.hash::<u8>("hash").put("field", &1).await.unwrap();
    let refused = set.overwrite(members(MEMBERS_AT_ONCE_MAX + 1)).await;
    assert!(matches!(refused, Err(DbaError::Limit(_))), "{refused:?}");
    assert_eq!(kvs.hash::<u8>("hash").len().await.unwrap(), 1);
    set.overwrite(members(3)).await.unwrap();
    assert_eq!(set.len().await.unwrap(), 3);
}
