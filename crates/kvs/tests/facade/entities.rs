//! Feeds, sorted sets, leaderboards and directories under concurrent use.

use std::sync::Arc;

use futures_util::future::join_all;
use futures_util::{StreamExt, TryStreamExt};
use kvs::env::Env;
use kvs::{CallOptions, CommandId, DbaError, Eid, Error, Kvs, Standing};

const TASKS: u64 = 8;
const EACH: u64 = 200;

/// Runs `task` on [`TASKS`] tasks, and returns all results.
#[expect(clippy::disallowed_methods, reason = "stands in for an application's own tasks")]
async fn on_many_tasks<T, F>(task: impl Fn(u64) -> F) -> Vec<T>
where
    T: Send + 'static,
    F: Future<Output = T> + Send + 'static,
{
    let tasks = (0..TASKS).map(|n| tokio::spawn(task(n)));
    join_all(tasks).await.into_iter().map(Result::unwrap).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn adds_from_many_tasks_are_applied_one_at_a_time() {
    let kvs = Kvs::memory();
    let numbers = on_many_tasks(|task| {
        let feed = kvs.feed::<(u64, u64)>("f");
        async move {
            let mut eids = Vec::new();
            for n in 0..EACH {
                eids.push(feed.add(&(task, n)).await.unwrap());
            }
            eids
        }
    });
    let mut numbers: Vec<Eid> = numbers.await.concat();
    numbers.sort();
    assert_eq!(numbers, (1..=TASKS * EACH).map(Eid).collect::<Vec<_>>());

    let entries: Vec<_> = kvs.feed::<(u64, u64)>("f").all(None).try_collect().await.unwrap();
    assert_eq!(entries.len() as u64, TASKS * EACH);
    for task in 0..TASKS {
        let own: Vec<u64> =
            entries.iter().rev().filter(|e| e.value.0 == task).map(|e| e.value.1).collect();
        assert_eq!(own, (0..EACH).collect::<Vec<_>>(), "each task's adds keep their order");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_leaderboard_loses_no_addition() {
    let kvs = Kvs::memory();
    on_many_tasks(|_| {
        let board = kvs.leaderboard::<u64>("b");
        async move {
            for n in 0..EACH {
                board.add(&(n % 10), 1.0).await.unwrap();
            }
        }
    })
    .await;
    let total = (TASKS * EACH / 10) as f64;
    let lines: Vec<_> = kvs.leaderboard::<u64>("b").standings().try_collect().await.unwrap();
    assert!(lines.iter().all(|line| line.score == total), "{lines:?}");
    assert_eq!(
        lines.iter().map(|line| line.rank).collect::<Vec<_>>(),
        (1..=10).collect::<Vec<_>>()
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn exactly_one_concurrent_insert_is_new() {
    let kvs = Kvs::memory();
    let first = on_many_tasks(|_| {
        let set = kvs.sorted::<String>("s");
        async move { set.insert(&"x".to_owned()).await.unwrap() }
    });
    assert_eq!(first.await.into_iter().filter(|first| *first).count(), 1);
}

#[tokio::test]
async fn members_and_elements_accept_borrowed_forms() {
    let kvs = Kvs::memory();
    let cup = kvs.leaderboard::<String>("cup");
    let ann = "ann".to_owned();
    // Type inference still converts into the member type itself.
    cup.set(&"ann".into(), 3.0).await.unwrap();
    cup.add(&Arc::new(ann), 2.0).await.unwrap();
    let top: Vec<Standing<String>> = kvs.leaderboard("cup").top(1).await.unwrap();
    assert_eq!((top[0].member.as_str(), top[0].score), ("ann", 5.0));

    let cup = cup.by::<str>();
    cup.set("bob", 7.0).await.unwrap();
    assert_eq!(cup.add("ann", 1.0).await.unwrap(), 6.0);
    assert_eq!(
        (cup.rank("ann").await.unwrap(), cup.score("bob").await.unwrap()),
        (Some(2), Some(7.0))
    );
    assert_eq!(cup.around("ann", 1).await.unwrap()[0].member, "bob");
    assert_eq!(cup.remove("bob").await.unwrap(), Some(7.0));

    let paths = kvs.sorted::<Vec<u8>>("paths").by::<[u8]>();
    assert!(paths.insert(&[1, 2]).await.unwrap());
    assert!(paths.contains(&[1, 2]).await.unwrap() && !paths.contains(&[1]).await.unwrap());
    assert_eq!(paths.first().await.unwrap(), Some(vec![1, 2]));
    assert!(paths.remove(&[1, 2]).await.unwrap());
}

#[tokio::test]
async fn a_repeated_command_is_applied_once() {
    let kvs = Kvs::memory();
    let once = CallOptions::default().command(kvs.command_id());
    for _ in 0..3 {
        let feed = kvs.feed::<u8>("f").with(once.clone());
        assert_eq!(feed.add(&7).await.unwrap(), Eid(1));
        let board = kvs.leaderboard::<u8>("b").with(once.clone());
        assert_eq!(board.add(&1, 5.0).await.unwrap(), 5.0);
    }
    assert_eq!(kvs.feed::<u8>("f").len().await.unwrap(), 1);
}

/// Converts the results of different calls to one type.
fn outcome<T>(result: Result<T, impl Into<Error>>) -> Result<(), Error> {
    result.map(drop).map_err(Into::into)
}

#[tokio::test]
async fn a_handle_of_another_type_is_refused() {
    let kvs = Kvs::memory();
    kvs.feed::<u8>("feed").add(&1).await.unwrap();
    kvs.sorted::<u8>("sorted").insert(&1).await.unwrap();
    kvs.leaderboard::<u8>("leaderboard").set(&1, 1.0).await.unwrap();
    kvs.files("directory").create("f").await.unwrap();

    for name in ["feed", "sorted", "leaderboard", "directory"] {
        assert_eq!(kvs.type_of(name).await.unwrap().as_deref(), Some(name));
        let results = [
            ("feed", outcome(kvs.feed::<u8>(name).len().await)),
            ("feed", outcome(kvs.feed::<u8>(name).clear().await)),
            ("sorted", outcome(kvs.sorted::<u8>(name).contains(&1).await)),
            ("sorted", outcome(kvs.sorted::<u8>(name).flatten().next().await.transpose())),
            ("leaderboard", outcome(kvs.leaderboard::<u8>(name).rank(&1).await)),
            ("leaderboard", outcome(kvs.leaderboard::<u8>(name).add(&1, 0.0).await)),
            ("register", outcome(kvs.increment(name, 1).await)),
            ("register", outcome(kvs.compare_and_set(name, None, Some(&7_u8)).await)),
            ("directory", outcome(kvs.files(name).stat("f").await)),
            ("directory", outcome(kvs.files(name).append_bytes("f", b"").await)),
        ];
        for (kind, result) in results {
            if kind == name && kind != "feed" {
                result.unwrap();
            } else if kind != name {
                let error = result.unwrap_err().to_string();
                assert!(error.contains(&format!("is of type {name}, not {kind}")), "{error}");
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_register_loses_no_change() {
    let kvs = Kvs::memory();
    on_many_tasks(|task| {
        let kvs = kvs.clone();
        async move {
            for _ in 0..EACH {
                kvs.increment("count", 1).await.unwrap();
                let swapped = kvs.register::<u64>("swapped");
                loop {
                    let found = swapped.get().await.unwrap();
                    let next = found.unwrap_or_default() + task;
                    if kvs.compare_and_set("swapped", found.as_ref(), Some(&next)).await.unwrap() {
                        break;
                    }
                }
            }
        }
    })
    .await;
    let count = kvs.register::<i64>("count").get().await.unwrap();
    assert_eq!(count, Some((TASKS * EACH) as i64));
    let sum = kvs.register::<u64>("swapped").get().await.unwrap();
    assert_eq!(sum, Some(EACH * (0..TASKS).sum::<u64>()));
}

#[tokio::test]
async fn a_command_id_of_another_command_is_refused() {
    let kvs = Kvs::memory();
    let once = CallOptions::default().command(kvs.command_id());
    let feed = || kvs.feed::<u8>("f").with(once.clone());
    assert_eq!(feed().add(&7).await.unwrap(), Eid(1));
    let error = feed().add(&8).await.unwrap_err().to_string();
    assert!(error.contains("already used for a different command"), "{error}");
    assert_eq!(feed().len().await.unwrap(), 1);
}

/// Such a command's stored result would stay the newest for years, and evict other commands' results.
#[tokio::test]
async fn a_command_from_the_future_is_refused() {
    let far = Env::manual(u64::MAX >> 20, 1).0;
    let from_far = CallOptions::default().command(CommandId::new(&far));
    let kvs = Kvs::memory();
    let error = kvs.feed("f").with(from_far).add(&1).await.unwrap_err();
    assert!(matches!(error, DbaError::CommandAhead { .. }), "{error}");
    assert!(kvs.feed::<i32>("f").is_empty().await.unwrap());
}

#[tokio::test]
async fn commands_that_never_wait_let_others_run_before_they_take_effect() {
    let counter = Kvs::memory().register::<i64>("visitors");
    let increment = || futures_util::FutureExt::now_or_never(counter.increment(1));
    let last = std::iter::from_fn(increment).take(10_000).last().unwrap().unwrap();
    assert!(last < 10_000);
    assert_eq!(counter.get().await.unwrap(), Some(last));
}

#[tokio::test]
async fn an_embedded_stream_reads_one_snapshot() {
    let kvs = Kvs::memory();
    let (board, set, feed) =
        (kvs.leaderboard::<u32>("board"), kvs.sorted::<u32>("set"), kvs.feed::<u32>("feed"));
    let table = kvs.table::<u32, serde_json::Value>("table", &kvs::Indexes::new()).await.unwrap();
    for n in 0..600 {
        board.set(&n, -f64::from(n)).await.unwrap();
        set.insert(&n).await.unwrap();
        feed.add(&(599 - n)).await.unwrap();
        table.put(&n, &serde_json::json!({})).await.unwrap();
    }
    let mut streams = [
        board.standings().map(|it| it.unwrap().member).boxed(),
        set.flatten().map(Result::unwrap).boxed(),
        feed.all(None).map(|it| it.unwrap().value).boxed(),
        table.all().stream().map(|it| it.unwrap().key).boxed(),
    ];
    for stream in &mut streams {
        assert_eq!(stream.next().await, Some(0));
    }
    // One member falls behind the reader, and another overtakes it.
    board.set_all(&[(0, -1e6), (599, 1.0)]).await.unwrap();
    set.remove(&599).await.unwrap();
    feed.clear().await.unwrap();
    feed.cleanup().await.unwrap();
    table.delete(&599).await.unwrap();
    for stream in streams {
        assert_eq!(stream.collect::<Vec<_>>().await, Vec::from_iter(1..600));
    }
    assert_eq!(board.top(20_000).await.unwrap()[0].member, 599);
    assert_eq!(board.around(&599, 20_000).await.unwrap().len(), 600);
}
