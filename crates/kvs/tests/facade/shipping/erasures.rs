//! A replay repeats the erasures that the backup has after its time.

use kvs::archive::shipping::Until;
use kvs_testkit::until;

use super::Primary;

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
