use kvs_core::RowKind;

use super::*;

#[tokio::test(start_paused = true)]
async fn one_node_keeps_its_entities() {
    let cluster = Cluster::new(1, "1,1,1").await;
    for expected in 0..5 {
        assert_eq!(cluster.add(0, "a").await, expected);
    }
    cluster.restart(0, false).await;
    assert_eq!(cluster.add(0, "a").await, 5);
    assert_eq!(cluster.calls(), 0);
}

#[tokio::test(start_paused = true)]
async fn commands_of_one_entity_run_one_after_another_and_share_rounds() {
    let cluster = Cluster::new(3, "3,2,2").await;
    let owner = cluster.replicas("a")[0];
    let tasks = (0..64).map(|n| {
        let cluster = cluster.clone();
        kvs_core::env::spawn(async move {
            let mut seen = Vec::new();
            for _ in 0..10 {
                seen.push(cluster.add(n % 3, "a").await);
            }
            seen
        })
    });
    let mut seen = Vec::new();
    for task in tasks.collect::<Vec<_>>() {
        seen.extend(task.await.unwrap());
    }
    seen.sort_unstable();
    assert_eq!(seen, (0..640).collect::<Vec<u64>>());
    cluster.assert_converges("a", 640).await;
    let logs = cluster.logs(owner).unwrap();
    let counters = logs.counters();
    assert_eq!(counters.commands, 640);
    assert!(counters.rounds <= 64, "{counters:?}");
    let bucket = logs.driver.buckets.get(cluster.layout.bucket_of(b"a")).unwrap();
    let take_overs = bucket.lock().core.log().promised.counter;
    assert!(take_overs <= 3, "{take_overs} take-overs");
}

#[tokio::test(start_paused = true)]
async fn only_the_owner_accepts_a_command() {
    let cluster = Cluster::new(4, "3,2,2").await;
    cluster.add(0, "a").await;
    let replicas = cluster.replicas("a");
    let owner = cluster.ids[replicas[0]];
    for n in 0..4 {
        let logs = cluster.logs(n).unwrap();
        let is_owner = n == replicas[0];
        let expected = if is_owner { Owner::Here } else { Owner::At(owner) };
        assert_eq!(logs.owners().owner(b"a"), expected);
        let answer = add_at(&logs, "a", &CallOptions::default()).await;
        match answer {
            Ok(before) => assert_eq!((n, before), (replicas[0], 1)),
            Err(DbaError::NotOwner { owner: named, .. }) => {
                assert!(!is_owner);
                assert_eq!(named, Some(owner.to_string()));
            }
            Err(error) => panic!("{error}"),
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_repeated_command_is_applied_once() {
    let cluster = Cluster::new(3, "3,2,2").await;
    let logs = cluster.logs(cluster.replicas("a")[0]).unwrap();
    let options = CallOptions::default().command(CommandId::new(&cluster.env));
    // A retry is also deduplicated while the first attempt is in flight.
    let (one, two) = tokio::join!(add_at(&logs, "a", &options), add_at(&logs, "a", &options));
    assert_eq!((one.unwrap(), two.unwrap()), (0, 0));
    assert_eq!(add_at(&logs, "a", &options).await.unwrap(), 0);
    assert_eq!(cluster.add(0, "a").await, 1);
}

/// Results are retained by the timestamp in their id, so a thousand ids from next year would make all others too old to
/// execute.
#[tokio::test(start_paused = true)]
async fn a_command_id_from_the_future_is_rejected() {
    let cluster = Cluster::new(3, "3,2,2").await;
    let logs = cluster.logs(cluster.replicas("a")[0]).unwrap();
    let made_in = |ms: u64| {
        let (env, _) = Env::manual(cluster.env.clock.now_ms() + ms, 7);
        CallOptions::default().command(CommandId::new(&env))
    };
    let year_ms = 365 * 24 * 3600 * 1000;
    // Allow for the delay until the owner checks the id.
    for ms in [70_000, year_ms] {
        let error = add_at(&logs, "a", &made_in(ms)).await.unwrap_err();
        assert!(
            matches!(error, DbaError::CommandAhead { ahead_ms, .. }
                if (60_001..=ms).contains(&ahead_ms)),
            "{error}"
        );
        assert_eq!((error.outcome(), error.is_retryable()), (Outcome::NotApplied, false));
    }
    // A small clock skew is accepted.
    for (expected, ms) in [60_000, 0].into_iter().enumerate() {
        assert_eq!(add_at(&logs, "a", &made_in(ms)).await.unwrap(), expected as u64);
    }
}

#[tokio::test(start_paused = true)]
async fn a_command_without_writes_is_confirmed() {
    let cluster = Cluster::new(3, "3,2,2").await;
    cluster.add(0, "a").await;
    let owner = cluster.replicas("a")[0];
    let logs = cluster.logs(owner).unwrap();
    let options = CallOptions::default().deadline(Duration::from_secs(1));
    assert_eq!(read_at(&logs, "a", &options).await.unwrap(), 1);
    assert_eq!(logs.counters().reads_confirmed, 1);
    cluster.cut(owner);
    assert!(read_at(&logs, "a", &options).await.is_err(), "the node may have been deposed");
}

/// Returns the row kinds that are stored on the first node.
async fn kinds(cluster: &Cluster) -> Vec<&'static str> {
    let all = (std::ops::Bound::Included(vec![0]), std::ops::Bound::Unbounded);
    let raw = cluster.stores[0].raw();
    let rows = raw.scan(all, kvs_core::Order::Ascending, 1_000, 1 << 20).await.unwrap();
    let kinds = rows.iter().map(|row| RowKind::of(&row.key).unwrap().name());
    kinds.collect::<BTreeSet<_>>().into_iter().collect()
}

#[tokio::test(start_paused = true)]
async fn entity_rows_have_their_own_row_kind() {
    let cluster = Cluster::new(3, "3,2,2").await;
    cluster.add(0, "a").await;
    assert_eq!(kinds(&cluster).await, ["log", "meta"], "the entry is not applied yet");
    sleep(Duration::from_secs(2)).await;
    assert_eq!(kinds(&cluster).await, ["entity", "log", "meta"], "an idle bucket applies it");
    let rows = cluster.logs(0).unwrap().entities().rows();
    let refused = rows.put(&Key::new("a", [0x10]), vec![1]).await.unwrap_err();
    assert!(matches!(refused, DbaError::Unsupported { .. }));
}

#[tokio::test(start_paused = true)]
async fn a_command_without_a_majority_is_not_applied() {
    let cluster = Cluster::new(3, "3,2,2").await;
    let replicas = cluster.replicas("a");
    cluster.kill(replicas[1], true);
    cluster.kill(replicas[2], true);
    let logs = cluster.logs(replicas[0]).unwrap();
    let options = CallOptions::default().deadline(Duration::from_secs(1));
    let error = add_at(&logs, "a", &options).await.unwrap_err();
    assert!(matches!(&error, DbaError::Quorum { needed: 2, .. }), "{error}");
    assert_eq!(error.outcome(), Outcome::NotApplied);

    // Even with a longer deadline, a command doesn't wait for replicas that are down.
    let (began, minute) =
        (Instant::now(), CallOptions::default().deadline(Duration::from_secs(60)));
    let error = add_at(&logs, "a", &minute).await.unwrap_err();
    assert_eq!(error.outcome(), Outcome::NotApplied);
    assert!(began.elapsed() < Duration::from_secs(4), "{:?}", began.elapsed());

    // A thousand callers wait in bounded memory, and all get a result.
    let tasks: Vec<_> = (0..1_000)
        .map(|_| {
            let (logs, options) = (logs.clone(), options.clone());
            kvs_core::env::spawn(async move { add_at(&logs, "a", &options).await.unwrap_err() })
        })
        .collect();
    for task in tasks {
        assert_eq!(task.await.unwrap().outcome(), Outcome::NotApplied);
    }
    cluster.start(replicas[1], false).await;
    assert_eq!(cluster.add(0, "a").await, 0);
}

/// Returns how often `work` has returned to the runtime.
async fn yields(work: impl Future<Output = ()>) -> usize {
    tokio::task::yield_now().await;
    let (mut work, mut polls) = (std::pin::pin!(work), 0);
    std::future::poll_fn(|context| {
        polls += 1;
        work.as_mut().poll(context)
    })
    .await;
    polls - 1
}

#[tokio::test(start_paused = true)]
async fn only_long_commands_yield() {
    let cluster = Cluster::new(1, "1,1,1").await;
    cluster.add(0, "a").await;
    let (entities, options) = (cluster.logs(0).unwrap().entities(), CallOptions::default());
    let command = entity::run(&*entities, *b"a", &options, |scope| async move {
        let get = |count| {
            let (scope, key) = (scope.clone(), Key::new("a", [0x10]));
            async move {
                for _ in 0..count {
                    assert!(scope.get(&key).await.unwrap().is_some());
                }
            }
        };
        assert_eq!(yields(get(100)).await, 0);
        assert!(yields(get(1_280)).await >= 9);
        assert_eq!(yields(tokio::task::coop::unconstrained(get(1_280))).await, 0);
        Ok::<_, DbaError>(())
    });
    command.await.unwrap();
}
