//! Copies of a ring, and other clusters, at the same location.

use std::process::Command;

use super::*;

/// Stops a primary, and returns its storage, which has its directory.
pub(super) async fn stop(primary: Primary) -> Arc<Objects> {
    primary.shipper.flush().await;
    let Primary { kvs, _task: task, storage, .. } = primary;
    drop(task);
    kvs.shutdown().await;
    storage
}

/// Starts a node on a copy of the directory of a primary that is stopped or idle.
pub(super) async fn start_copy(storage: &Objects, name: &str) -> Kvs {
    let (from, to) = (storage.dir.path().join("node"), storage.dir.path().join(name));
    assert!(Command::new("cp").arg("-a").args([&from, &to]).status().unwrap().success());
    // With a key of its own, the copy can't find out from the network that the original is running.
    let mut config = node_config(&to);
    config.node.protect(format!("{name:-<32}").as_bytes()).unwrap();
    Kvs::cluster(config).await.unwrap()
}

async fn latest_coins(primary: &Primary, chain: Option<u64>) -> Result<i64, ShippingError> {
    let (copy, _) =
        primary.replay(&Selector { chain, ..Selector::default() }, Until::Latest).await?;
    Ok(coins(&copy, "bank").await)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_clone_gets_into_neither_the_standby_nor_a_restore_nor_retention() {
    let original = Primary::start().await;
    original.add_base("production").await;
    let storage = stop(original).await;
    let production = Primary::on(start_copy(&storage, "one").await, storage.clone()).await;
    let nodes = [start_node(&production.dir().join("standby")).await];
    let (standby, _tasks) = production.standby(&nodes).await;
    assert_eq!((production.status().chain(), production.status().gap), (1, None));
    production.ship_coins(1).await;
    let before = Until::Time(production.status().until_ms.unwrap());

    let clone = Primary::on(start_copy(&storage, "two").await, storage.clone()).await;
    clone.add_base("staging").await;
    clone.ship_coins(-1).await;
    production.add_base("later").await;
    production.ship_coins(2).await;
    until("all report the fork", async || {
        [production.status().fork, clone.status().fork, standby.status().unwrap().fork]
            .iter()
            .all(Option::is_some)
    })
    .await;
    let objects = storage.names("log/");
    clone.prune("staging").await;
    production.prune("later").await;
    assert!(
        objects
            .iter()
            .all(|name| storage.objects.lock().contains_key(name) || name.contains("/000002-"))
    );
    assert!(matches!(latest_coins(&clone, None).await, Err(ShippingError::Forked(_))));
    assert_eq!(
        [
            latest_coins(&clone, Some(1)).await.unwrap(),
            latest_coins(&clone, Some(2)).await.unwrap()
        ],
        [2, -1]
    );
    assert_eq!(
        (coins(&clone.replayed(before).await, "bank").await, coins(&nodes[0], "bank").await),
        (1, 2)
    );

    stop(clone).await;
    assert_eq!(production.repository.resolve(None, 1).await.unwrap(), [2]);
    assert_eq!(latest_coins(&production, None).await.unwrap(), 2);
    promote(&standby, true).await;
    production.prune("later").await;
    assert!(storage.names("/000002").is_empty() && !production.dir().join("staging").exists());
    assert_eq!(
        (latest_coins(&production, None).await.unwrap(), coins(&nodes[0], "bank").await),
        (2, 2)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_clone_does_not_continue_the_chain_of_an_idle_ring_that_rarely_reports() {
    let production = Primary::start().await;
    production.add_base("production").await;
    let storage = production.storage.clone();
    storage.is_versioned.store(true, SeqCst);
    // After the fifth watermark, the pause is longer than the clone waits.
    let wanted = storage.replacements.load(SeqCst) + 5;
    until("the watermarks are rare", async || storage.replacements.load(SeqCst) >= wanted).await;

    let clone = Primary::on(start_copy(&storage, "clone").await, storage.clone()).await;
    clone.add_base("staging").await;
    production.ship_coins(1).await;
    assert_eq!((production.status().chain(), clone.status().chain()), (1, 2));
    assert!(matches!(latest_coins(&clone, None).await, Err(ShippingError::Forked(_))));
    assert!(storage.names(".probe").is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rolled_back_ring_resumes_its_backup_and_the_standby_waits_for_a_choice() {
    let original = Primary::start().await;
    original.add_base("first").await;
    let storage = stop(original).await;
    let lost = Primary::on(start_copy(&storage, "one").await, storage.clone()).await;
    let nodes = [start_node(&lost.dir().join("standby")).await];
    let (standby, _tasks) = lost.standby(&nodes).await;
    lost.ship_coins(1).await;
    lost.caught_up(&standby).await;
    stop(lost).await;

    // The same write gets the same offset in both histories.
    let kvs = start_copy(&storage, "two").await;
    kvs.register::<i64>("bank").set(&2).await.unwrap();
    let primary = Primary::on(kvs, storage.clone()).await;
    primary.add_base("second").await;
    until("both report the fork", async || {
        primary.status().fork.and(standby.status().unwrap().fork).is_some()
    })
    .await;
    let point = primary.repository.locate(&Selector::default(), Until::Latest).await.unwrap();
    assert!(point.warning.unwrap().contains("older disks"));
    primary.prune("second").await;
    assert_eq!(
        [
            latest_coins(&primary, None).await.unwrap(),
            latest_coins(&primary, Some(1)).await.unwrap()
        ],
        [2, 1]
    );
    assert_eq!(coins(&nodes[0], "bank").await, 1);

    primary.repository.resolve(None, 2).await.unwrap();
    let bank = nodes[0].register::<i64>("bank");
    until("the standby follows the choice", async || matches!(bank.get().await, Ok(Some(2)))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_promotion_at_a_fork_needs_a_choice() {
    let original = Primary::start().await;
    original.add_base("first").await;
    let storage = stop(original).await;
    // Nothing tells this copy from production, which is stopped.
    let staging = Primary::on(start_copy(&storage, "staging").await, storage.clone()).await;
    let nodes = [start_node(&staging.dir().join("standby")).await];
    let (standby, _tasks) = staging.standby(&nodes).await;
    staging.ship_coins(-1).await;
    staging.caught_up(&standby).await;
    stop(staging).await;

    let production = Primary::on(start_copy(&storage, "production").await, storage.clone()).await;
    let refused = try_promote(&standby, rehearsal(Until::Latest)).await.unwrap_err();
    assert!(
        matches!(&refused, ShippingError::Forked(fork) if fork.contains("chain 1 and chain 2")),
        "{refused}"
    );
    let chosen = PromoteOptions { chain: Some(2), ..rehearsal(Until::Latest) };
    let refused = try_promote(&standby, chosen).await.unwrap_err();
    assert!(refused.to_string().contains("chain 2 has no base"), "{refused}");
    production.add_base("second").await;
    production.ship_coins(2).await;
    try_promote(&standby, chosen).await.unwrap();
    assert_eq!(coins(&nodes[0], "bank").await, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_time_after_a_crash_does_not_select_another_cluster() {
    let production = Primary::start().await;
    production.add_base("production").await;
    let before = Until::Time(
        production.repository.locate(&Selector::default(), Until::Latest).await.unwrap().time_ms,
    );
    let staging = start_node(&production.dir().join("other")).await;
    let staging = Primary::on(staging, stop(production).await).await;
    staging.add_base("staging").await;
    let moment = Until::Time(staging.kvs.now_ms());
    staging.ship_coins(-1).await;

    let refused = staging.repository.locate(&Selector::default(), moment).await;
    assert!(matches!(refused, Err(ShippingError::SeveralClusters { .. })));
    assert_eq!(coins(&staging.replayed(before).await, "bank").await, 100);
    let target = Some(staging.kvs.node().unwrap().layout().unwrap().cluster().to_string());
    assert!(
        staging
            .repository
            .locate(&Selector { target, ..Selector::default() }, moment)
            .await
            .is_ok()
    );

    // The other cluster doesn't become the only one when production loses its base.
    let base =
        staging.storage.names(".base").into_iter().find(|it| !it.contains(&staging.id())).unwrap();
    staging.storage.objects.lock().remove(&base);
    let refused = staging.repository.locate(&Selector::default(), Until::Latest).await.unwrap_err();
    assert!(refused.to_string().contains("which has no base"), "{refused}");
}
