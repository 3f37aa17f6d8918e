//! Objects that are lost or damaged, and those that are never stored.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_base_is_skipped_and_found_by_a_verification() {
    let primary = Primary::start().await;
    primary.add_base("old").await;
    primary.ship_coins(1).await;
    primary.add_base("new").await;
    primary.ship_coins(2).await;
    let verify = async || primary.repository.verify(None, &mut |_| {}).await.unwrap();
    let intact = verify().await;
    assert_eq!((intact.problems.len(), intact.bases, intact.spans.len()), (0, 2, 1));

    std::fs::write(primary.dir().join("new"), "truncated").unwrap();
    let (copy, replayed) = primary.replay(&Selector::default(), Until::Latest).await.unwrap();
    assert_eq!((coins(&copy, "bank").await, replayed.skipped_bases.len()), (2, 1));
    let nodes = [start_node(&primary.dir().join("standby")).await];
    let (standby, _tasks) = primary.standby(&nodes).await;
    primary.caught_up(&standby).await;
    assert_eq!(coins(&nodes[0], "bank").await, 2);

    let segment = primary.storage.names(".segment").into_iter().nth_back(1).unwrap();
    primary.storage.objects.lock().get_mut(&segment).unwrap()[10] ^= 1;
    let damaged = verify().await;
    assert!(damaged.problems.len() == 2 && damaged.problems[1].contains(&segment), "{damaged:?}");
    let (copy, _) =
        primary.replay(&Selector::default(), Until::Time(damaged.spans[0].until_ms)).await.unwrap();
    assert_eq!(coins(&copy, "bank").await, 2);
    assert!(primary.replay(&Selector::default(), Until::Latest).await.is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_archive_or_segment_shortens_the_span_and_asks_for_a_base() {
    let lose = async |is_archive: bool| {
        let primary = Primary::start().await;
        primary.add_base("first").await;
        primary.ship_coins(1).await;
        primary.ship_coins(2).await;
        until("the base is seen", async || primary.status().from_ms.is_some()).await;
        match is_archive {
            true => std::fs::remove_file(primary.dir().join("first")).unwrap(),
            false => {
                let segment = primary.storage.names(".segment").into_iter().nth_back(3).unwrap();
                primary.storage.objects.lock().remove(&segment);
            }
        }
        let survey = primary.repository.survey(None).await.unwrap();
        assert_eq!((survey.problems.len(), survey.spans.len()), (1, usize::from(!is_archive)));
        until("a base is wanted", async || primary.shipper.needs_base().await).await;
        assert_eq!(
            (primary.status().from_ms, &primary.status().gap.unwrap().reason),
            (None, &survey.problems[0])
        );
        primary.add_base("second").await;
        until("the span is back", async || primary.status().from_ms.is_some()).await;
        assert!(!primary.shipper.needs_base().await);
        assert_eq!(coins(&primary.replayed(Until::Latest).await, "bank").await, 2);
    };
    tokio::join!(lose(true), lose(false));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_ring_stores_no_segments_and_its_times_can_be_restored() {
    let primary = Primary::start().await;
    primary.add_base("base").await;
    let nodes = [start_node(&primary.dir().join("standby")).await];
    let (standby, _tasks) = primary.standby(&nodes).await;
    primary.ship_coins(1).await;
    let mut idle_ms = 0;
    // A bucket's first owner appends an entry, which may need another segment.
    until("the standby passes a time without a segment", async || {
        let segments = primary.storage.names(".segment");
        idle_ms = primary.kvs.now_ms() + 1_000;
        until("the standby passes it", async || standby.status().unwrap().time_ms > Some(idle_ms))
            .await;
        primary.storage.names(".segment") == segments
    })
    .await;
    let (copy, replayed) =
        primary.replay(&Selector::default(), Until::Time(idle_ms)).await.unwrap();
    assert_eq!(
        (coins(&copy, "bank").await, replayed.time_ms, replayed.records_ms),
        (1, idle_ms, idle_ms)
    );
    let checked_ms = primary.status().until_ms.unwrap().min(idle_ms);
    primary.kvs.put("record", &1).await.unwrap();
    primary.ship_coins(2).await;
    let (copy, replayed) =
        primary.replay(&Selector::default(), Until::Time(idle_ms)).await.unwrap();
    assert!(coins(&copy, "bank").await == 1 && replayed.records_ms >= checked_ms);
    promote(&standby, true).await;
    assert_eq!(coins(&nodes[0], "bank").await, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn retention_keeps_what_a_delayed_standby_needs() {
    let primary = Primary::start().await;
    primary.add_base("old").await;
    let nodes = [start_node(&primary.dir().join("standby")).await];
    let (standby, _tasks) =
        follow(primary.storage.clone(), &nodes, Duration::from_secs(3_600)).await;
    until("the base is loaded", async || standby.status().unwrap().time_ms.is_some()).await;
    primary.ship_coins(1).await;
    let time_ms = primary.status().until_ms.unwrap();
    primary.ship_coins(2).await;
    primary.add_base("new").await;
    until("the old base is deleted", async || {
        primary.prune("new").await;
        !primary.dir().join("old").exists()
    })
    .await;

    let options = PromoteOptions {
        until: Some(Until::Time(time_ms)),
        is_rehearsal: true,
        ..PromoteOptions::default()
    };
    until("the promotion", async || standby.promote(options).await.unwrap().is_some()).await;
    assert_eq!(coins(&nodes[0], "bank").await, 1);
    let segments = primary.storage.names(".segment").len();
    primary.prune("new").await;
    assert!(primary.storage.names(".segment").len() < segments);
}
