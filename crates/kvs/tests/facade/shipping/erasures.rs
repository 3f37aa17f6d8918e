//! A replay and a promotion repeat the erasures that the backup has after their time.

use std::time::Duration;

use kvs::archive::shipping::{PromoteOptions, Selector, ShippingError, Until};
use kvs::internal::Erasure;
use kvs_testkit::until;

use super::{Primary, follow, try_promote};
use crate::nodes::start_node;

#[tokio::test(flavor = "multi_thread")]
async fn a_replay_into_a_new_store_revives_no_member_that_was_erased_later() {
    let primary = Primary::start().await;
    let (kvs, boards) = (&primary.kvs, primary.kvs.boards::<String, i64>());
    boards.erase_all("", "returned").await.unwrap();
    primary.add_base("first").await;
    let members = [("ann", 1.0), ("bob", 2.0), ("cid", 3.0), ("returned", 4.0)];
    kvs.zset::<String>("top").add_all(members).await.unwrap();
    let time_ms = kvs.now_ms() + 1;
    until("the time has passed", async || kvs.now_ms() > time_ms).await;

    // The second erasure is in a newer base, and the third in a segment after that.
    for (erased, base, left) in [("ann", None, 3), ("bob", Some("second"), 2), ("cid", None, 1)] {
        boards.erase_all("", erased).await.unwrap();
        if let Some(base) = base {
            primary.add_base(base).await;
        }
        primary.shipper.flush().await;
        let copy = primary.replayed(Until::Time(time_ms)).await;
        assert_eq!(copy.zset::<String>("top").len().await.unwrap(), left, "{erased}");
    }
    primary.kvs.shutdown().await;
}

#[cfg(unix)]
#[tokio::test(flavor = "multi_thread")]
async fn a_replay_fails_while_a_file_system_error_hides_later_erasures() {
    let primary = Primary::start().await;
    let kvs = &primary.kvs;
    primary.add_base("first").await;
    kvs.zset::<String>("top").add_all([("ann", 1.0)]).await.unwrap();
    let time_ms = kvs.now_ms() + 1;
    until("the time has passed", async || kvs.now_ms() > time_ms).await;
    kvs.boards::<String, i64>().erase_all("", "ann").await.unwrap();
    primary.add_base("second").await;
    primary.shipper.flush().await;

    // A link to itself can't be opened.
    let (base, aside) = (primary.dir().join("second"), primary.dir().join("aside"));
    std::fs::rename(&base, &aside).unwrap();
    std::os::unix::fs::symlink(&base, &base).unwrap();
    let failed = primary.replay(&Selector::default(), Until::Time(time_ms)).await.err();
    assert!(matches!(failed, Some(ShippingError::Storage { .. })), "{failed:?}");

    std::fs::rename(aside, base).unwrap();
    let copy = primary.replayed(Until::Time(time_ms)).await;
    assert_eq!(copy.zset::<String>("top").len().await.unwrap(), 0);
    primary.kvs.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_promotion_at_an_earlier_time_revives_no_erased_member() {
    let primary = Primary::start().await;
    let (kvs, boards) = (&primary.kvs, primary.kvs.boards::<String, i64>());
    boards.erase_all("", "returned").await.unwrap();
    primary.add_base("base").await;
    kvs.zset::<String>("top").add_all([("ann", 1.0), ("returned", 2.0)]).await.unwrap();
    let time_ms = kvs.now_ms() + 1;
    until("the time has passed", async || kvs.now_ms() > time_ms).await;
    boards.erase_all("", "ann").await.unwrap();
    primary.shipper.flush().await;

    let nodes = [start_node(&primary.dir().join("standby")).await];
    let delay = Duration::from_secs(3_600);
    let (standby, _tasks) = follow(primary.storage.clone(), &nodes, delay).await;
    until("the base is loaded", async || standby.status().unwrap().time_ms.is_some()).await;
    let until = Some(Until::Time(time_ms));
    let options = PromoteOptions { until, is_rehearsal: true, ..PromoteOptions::default() };
    try_promote(&standby, options).await.unwrap();
    let top = nodes[0].zset::<String>("top");
    assert_eq!((top.len().await.unwrap(), top.score("ann").await.unwrap()), (1, None));
    assert_eq!(Erasure::all(nodes[0].entities()).await.unwrap().len(), 2);
}
