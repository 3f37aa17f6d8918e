//! What a replay and a standby contain.

use futures_util::TryStreamExt;
use kvs::internal::{IMPORT_PREFIX, suspended_ttl};
use kvs::{CallOptions, DbaError, Expiry, ExpiryCondition, Raw};

use super::*;
use crate::nodes::cluster;

#[tokio::test(flavor = "multi_thread")]
async fn transactions_across_buckets_and_rounds_of_several_segments_are_whole_or_absent() {
    let primary = Primary::start().await;
    let (kvs, second) = (&primary.kvs, [start_node(&primary.dir().join("standby")).await]);
    primary.add_base("base").await;
    let (standby, _tasks) = primary.standby(&second).await;
    primary.allow(0).await;
    let mut times = Vec::new();
    for number in 0..10 {
        let pay = kvs.transact(["bank", "ann"], |tx| async move {
            tx.register::<i64>("bank").increment(-1).await?;
            Ok::<_, kvs::Error>(tx.register::<i64>("ann").increment(1).await?)
        });
        pay.await.unwrap();
        times.push(kvs.now_ms());
        kvs.register::<Raw>(format!("large/{number}"))
            .set(&Raw(vec![number; 600_000]))
            .await
            .unwrap();
    }

    primary.allow(1).await;
    promote(&standby, true).await;
    // A round may have ended between two of the payments.
    let paid = coins(&second[0], "ann").await;
    assert!(paid < 10);
    for copy in [&second[0], &primary.replayed(Until::Latest).await] {
        let large: Vec<_> = copy.names("large/").try_collect().await.unwrap();
        assert!(large.len() as i64 <= paid, "{large:?}");
        assert_eq!((coins(copy, "bank").await, coins(copy, "ann").await), (100 - paid, paid));
    }

    primary.storage.capacity.store(usize::MAX, SeqCst);
    until("shipping resumes", async || primary.status().until_ms > times.last().copied()).await;
    for time_ms in [times[0] - 1, times[1] - 1, times[1], times[2] - 2] {
        let copy = primary.replayed(Until::Time(time_ms)).await;
        assert_eq!(coins(&copy, "bank").await + coins(&copy, "ann").await, 100);
    }
    assert_eq!(coins(&primary.replayed(Until::Latest).await, "ann").await, 10);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retry_counts_once_after_a_replay() {
    let primary = Primary::start().await;
    let order = CallOptions::default().idempotency_key(kvs::IdempotencyKey::new("order").unwrap());
    let credit = async |kvs: &Kvs, name: &str| {
        kvs.register::<i64>(name).with(order.clone()).increment(1).await.unwrap();
    };
    credit(&primary.kvs, "in the base").await;
    primary.add_base("base").await;
    credit(&primary.kvs, "in the log").await;
    credit(&primary.kvs, "deleted").await;
    primary.kvs.register::<i64>("deleted").delete().await.unwrap();
    let now_ms = primary.kvs.now_ms();
    until("the writes are shipped", async || primary.status().until_ms > Some(now_ms)).await;

    let copy = primary.replayed(Until::Latest).await;
    for (name, expected) in [("in the base", 1), ("in the log", 1), ("deleted", 0)] {
        assert_eq!(coins(&copy, name).await, expected, "{name}");
        credit(&copy, name).await;
        assert_eq!(coins(&copy, name).await, expected, "{name}, after the retry");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn imported_keys_expire_after_a_promotion() {
    const LATE_MS: u64 = 9_000_000_000_000;
    let primary = Primary::start().await;
    let (kvs, nodes) = (&primary.kvs, [start_node(&primary.dir().join("standby")).await]);
    let (copy, options) = (&nodes[0], CallOptions::default());
    let import = async |name: &str, at_ms: u64| {
        kvs.increment(name, 1).await.unwrap();
        let expiry = Expiry::AtMs(suspended_ttl::suspended(at_ms));
        kvs.entities().expire(name, expiry, ExpiryCondition::Always, &options).await.unwrap();
    };
    import("in the base", LATE_MS).await;
    import("extended", 1).await;
    primary.add_base("base").await;
    import("extended", LATE_MS).await;
    import("expired", 1).await;
    let checkpoint = [IMPORT_PREFIX, &7_u32.to_be_bytes()].concat();
    kvs.register::<u8>(checkpoint.clone()).set(&1).await.unwrap();

    let (standby, _tasks) = primary.standby(&nodes).await;
    primary.caught_up(&standby).await;
    promote(&standby, true).await;
    for name in ["in the base", "extended"] {
        let lifetime = copy.entities().lifetime(name, &options).await.unwrap();
        assert_eq!(lifetime.unwrap().end_ms, Some(LATE_MS), "{name}");
    }
    assert_eq!((coins(copy, "extended").await, coins(copy, "expired").await), (2, 0));
    assert_eq!(copy.register::<u8>(checkpoint).get().await.unwrap(), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unfinished_restore_is_not_replayed_read_or_called_consistent() {
    let primary = Primary::start().await;
    let (kvs, second) = (&primary.kvs, [start_node(&primary.dir().join("standby")).await]);
    primary.add_base("base").await;
    let (standby, _tasks) = primary.standby(&second).await;
    // The restore 7 begins, flushes, and is interrupted.
    for request in [&[1_u8, 1, 0, 7, 0, 0, 1][..], &[1, 1, 5, 7], &[1, 1, 3, 7]] {
        kvs.answer_restore(request).await.unwrap();
    }
    primary.caught_up(&standby).await;
    assert!(second[0].register::<i64>("bank").get().await.unwrap_err().is_retryable());
    let point = primary.repository.locate(&Selector::default(), Until::Latest).await.unwrap();
    let (path, reserve) = (primary.dir().join("partial"), kvs::ReserveGuard::default());
    let error = primary.repository.replay(&point, &path, reserve, &mut |_| {}).await.unwrap_err();
    assert!(error.to_string().contains("restore was unfinished") && !path.exists(), "{error}");
    let refused = try_promote(&standby, rehearsal(Until::Latest)).await.unwrap_err().to_string();
    assert!(refused.contains("restore was unfinished") && refused.contains("--force"), "{refused}");
    assert!(second[0].register::<i64>("bank").get().await.is_err());
    let forced = PromoteOptions { is_forced: true, ..rehearsal(Until::Latest) };
    assert!(!try_promote(&standby, forced).await.unwrap().is_consistent);
    assert_eq!(coins(&second[0], "bank").await, 0);

    assert!(kvs.abort_restore().await.unwrap());
    let aborted_ms = Some(kvs.now_ms() + 100);
    until("the abort is shipped", async || primary.status().until_ms > aborted_ms).await;
    assert_eq!(coins(&primary.replayed(Until::Latest).await, "bank").await, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn segments_that_vanish_without_an_error_are_a_gap() {
    let primary = Primary::start().await;
    primary.storage.objects.lock().clear();
    until("the gap is reported", async || primary.status().gap.is_some()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_follows_ranks_files_and_records_and_starts_again_after_a_gap() {
    let primary = Primary::start().await;
    let (kvs, nodes) = (&primary.kvs, cluster(primary.dir(), 3).await);
    let (cup, copy) = (kvs.leaderboard::<u32>("cup"), &nodes[1]);
    let rank = async || copy.leaderboard::<u32>("cup").rank(&7).await.unwrap();
    let file = async |name| copy.files("replays").read(name).await?.try_concat().await;
    let records =
        async || (copy.get::<u8>("old").await.unwrap(), copy.get::<u8>("new").await.unwrap());
    cup.set_all(&Vec::from_iter((0..1_000).map(|member| (member, f64::from(member)))))
        .await
        .unwrap();
    kvs.put("old", &1_u8).await.unwrap();
    primary.add_base("first").await;
    let (standby, _tasks) = primary.standby(&nodes).await;
    until("the base is loaded", async || standby.status().unwrap().time_ms.is_some()).await;
    assert_eq!((rank().await, records().await), (cup.rank(&7).await.unwrap(), (Some(1), None)));
    assert!(matches!(copy.register::<u8>("own").set(&1).await, Err(DbaError::Standby)));

    for score in [2.5, 900.5, 3.5] {
        cup.set(&500, score).await.unwrap();
    }
    kvs.delete("old").await.unwrap();
    kvs.put("new", &2_u8).await.unwrap();
    kvs.files("replays").put_bytes("final", b"2:1").await.unwrap();
    primary.caught_up(&standby).await;
    assert_eq!(records().await, (None, Some(2)));
    assert_eq!(
        (rank().await, file("final").await.unwrap()),
        (cup.rank(&7).await.unwrap(), b"2:1".to_vec())
    );

    primary.allow(0).await;
    let logs = kvs.node().unwrap().logs();
    logs.limit_retention(0);
    kvs.flush_buckets(&kvs::CallOptions::default()).await.unwrap();
    kvs.files("replays").put_bytes("rematch", b"0:0").await.unwrap();
    until("the entries are dropped", async || logs.held_bytes() == 0).await;
    until("the gap is reported early", async || primary.status().gap.is_some()).await;
    logs.limit_retention(u64::MAX);
    primary.storage.capacity.store(usize::MAX, SeqCst);
    until("a new chain begins", async || primary.shipper.needs_base().await).await;
    assert!(primary.status().gap.is_some());
    primary.add_base("second").await;
    let promoted = until("the promotion", async || {
        standby.promote(PromoteOptions::default()).await.is_ok_and(|it| it.is_some())
    });
    // The directory exists before and after the reload.
    let missed = async {
        let mut reads = tokio::time::interval(Duration::from_millis(2));
        while !matches!(copy.type_of("replays").await, Ok(None)) {
            reads.tick().await;
        }
    };
    tokio::select! {
        _ = promoted => {}
        () = missed => panic!("a key was missing during the reload"),
    }
    assert_eq!((rank().await, file("rematch").await.unwrap()), (None, b"0:0".to_vec()));
    assert!(file("final").await.is_err());
    assert_eq!(nodes[2].increment("bank", 1).await.unwrap(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_moved_database_stays_closed_after_a_promotion_and_a_restore() {
    let primary = Primary::start().await;
    let (kvs, archive) = (&primary.kvs, primary.dir().join("moved.zip"));
    // The settings after a move to database 1.
    let moved = Raw(vec![1, 1, 1, 0, 0x80, 0x80, 2]);
    kvs.entities().register::<Raw>(kvs::internal::RedisSettings::NAME).set(&moved).await.unwrap();
    kvs.save(&archive, |_| {}).await.unwrap();
    primary.add_base("base").await;

    let mut copies = vec![start_node(&primary.dir().join("standby")).await];
    let (standby, _tasks) = primary.standby(&copies).await;
    primary.caught_up(&standby).await;
    promote(&standby, true).await;
    for replaces in [false, true] {
        let copy = start_node(&primary.dir().join(replaces.to_string())).await;
        let options = kvs::archive::RestoreOptions::default().replace(replaces);
        copy.restore(&archive, &options, |_| {}).await.unwrap();
        copies.push(copy);
    }
    for copy in copies {
        let error = copy.increment("wallet", 5).await.unwrap_err();
        assert!(error.to_string().contains("has moved to database 1"), "{error}");
    }
}
