//! Objects that are lost or damaged, and those that are never stored.

use super::forks::{start_copy, stop};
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
async fn the_scrub_finds_a_flipped_bit_and_asks_for_a_base() {
    let flip = async |is_archive: bool| {
        let primary = Primary::start().await;
        primary.add_base("first").await;
        primary.ship_coins(1).await;
        until("the base is seen", async || primary.status().from_ms.is_some()).await;
        // The last segment is the hardest case, because a new base can't follow it.
        let segment = primary.storage.names(".segment").pop().unwrap();
        if is_archive {
            let mut bytes = std::fs::read(primary.dir().join("first")).unwrap();
            bytes[50] ^= 4;
            std::fs::write(primary.dir().join("first"), bytes).unwrap();
        } else {
            primary.storage.objects.lock().get_mut(&segment).unwrap()[10] ^= 4;
        }
        until("a base is wanted", async || primary.shipper.needs_base().await).await;
        let ShippingStatus { from_ms, gap, .. } = primary.status();
        let (reason, name) = (gap.unwrap().reason, if is_archive { "first" } else { &segment });
        assert!(from_ms.is_none() && reason.starts_with(&format!("{name} is damaged")), "{reason}");
        assert_eq!(primary.shipper.damaged_archives().len(), usize::from(is_archive));

        until("an intact segment is the last", async || {
            is_archive || primary.storage.names(".segment").last() != Some(&segment)
        })
        .await;
        primary.add_base("second").await;
        until("the span is back", async || primary.status().from_ms.is_some()).await;
        assert!(!primary.shipper.needs_base().await);
        assert_eq!(coins(&primary.replayed(Until::Latest).await, "bank").await, 1);
    };
    tokio::join!(flip(true), flip(false));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_scrub_continues_after_a_base_that_it_cannot_read() {
    let primary = Primary::start().await;
    primary.add_base("first").await;
    primary.add_base("second").await;
    std::fs::remove_file(primary.dir().join("second")).unwrap();
    std::fs::create_dir(primary.dir().join("second")).unwrap();
    std::fs::write(primary.dir().join("first"), "truncated").unwrap();
    until("the older base is read", async || primary.shipper.damaged_archives() == ["first"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_scrub_reads_earlier_chains_and_its_findings_outlast_a_restart() {
    let primary = Primary::start().await;
    primary.add_base("first").await;
    primary.ship_coins(1).await;
    let segment = primary.storage.names(".segment").pop().unwrap();
    primary.kvs.node().unwrap().give_up_dirty_keys().await.unwrap();
    until("a new chain", async || primary.status().chain() == 2 && primary.shipper.has_chain())
        .await;
    primary.add_base("second").await;
    std::fs::write(primary.dir().join("first"), "truncated").unwrap();
    primary.storage.objects.lock().get_mut(&segment).unwrap()[10] ^= 4;
    until("both are found", async || {
        primary.status().gap.is_some_and(|gap| gap.reason.starts_with(&segment))
            && primary.shipper.damaged_archives() == ["first"]
    })
    .await;
    assert!(!primary.shipper.needs_base().await);

    let storage = stop(primary).await;
    let restarted = Shipper::new(&start_copy(&storage, "restarted").await, None);
    assert_eq!(restarted.damaged_archives(), ["first"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_verification_names_a_lost_last_segment_and_a_damaged_watermark_or_origin() {
    let primary = Primary::start().await;
    primary.add_base("base").await;
    primary.ship_coins(1).await;
    let (storage, mut intact) = (&primary.storage, BTreeMap::new());
    let mut seen = (Vec::new(), 0);
    until("a watermark follows the last segment", async || {
        let (replacements, segments) =
            (storage.replacements.load(SeqCst), storage.names(".segment"));
        intact = storage.objects.lock().clone();
        if segments != seen.0 {
            seen = (segments, storage.replacements.load(SeqCst));
        }
        replacements > seen.1 && intact.keys().filter(|it| it.ends_with(".segment")).eq(&seen.0)
    })
    .await;
    for kind in [".segment", ".watermark", ".origin"] {
        let mut objects = intact.clone();
        let name = intact.keys().rfind(|name| name.ends_with(kind)).unwrap();
        match kind {
            ".segment" => drop(objects.remove(name)),
            _ => objects.get_mut(name).unwrap().truncate(20),
        }
        let copy = Objects::on(storage.dir.clone(), Arc::new(Mutex::new(objects)), true);
        let repository = Repository::new(copy);
        let problems = repository.verify(None, &mut |_| {}).await.unwrap().problems;
        assert!(problems.len() == 1 && problems[0].starts_with(name), "{problems:?}");
        // Only a lost segment has writes that the latest time would silently lack.
        let latest = repository.locate(&Selector::default(), Until::Latest).await;
        assert_eq!(latest.is_err(), kind == ".segment", "{latest:?}");
    }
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
