//! A command with an id is applied exactly once.

use std::time::Duration;

use kvs_core::entity::{self, LocalEntities, RESULTS_KEPT};
use kvs_core::env::Env;
use kvs_core::{CallOptions, CommandId, DbaError, EntityStore, Outcome};

use crate::entities::counter::{self, in_threads};

/// Returns an id that sorts by `number`. Consecutive ids have timestamps 20 s apart.
fn id(number: u64) -> CommandId {
    CommandId::from_bytes((u128::from(20_000 * number) << 80).to_be_bytes())
}

fn with_id(number: u64) -> CallOptions {
    CallOptions::default().command(id(number))
}

#[tokio::test]
async fn a_repeated_command_gets_the_first_reply() {
    let entities = counter::in_memory();
    for (number, expected) in [(1, 0), (2, 1), (1, 0), (3, 2), (2, 1), (1, 0), (3, 2)] {
        let reply = counter::add(&entities, "one", number, &with_id(number)).await.unwrap();
        assert_eq!(reply, expected, "command {number}");
    }
    assert_eq!(counter::value(&*entities.rows(), "one").await.unwrap(), 3);

    // An id is scoped to its entity, and is stored with the entity's rows.
    assert_eq!(counter::add(&entities, "two", 1, &with_id(1)).await.unwrap(), 0);
    let reopened = LocalEntities::new(entities.rows());
    assert_eq!(counter::add(&reopened, "one", 2, &with_id(2)).await.unwrap(), 1);
    assert_eq!(counter::value(&*entities.rows(), "one").await.unwrap(), 3);
}

#[test]
fn concurrent_duplicates_of_a_command_are_applied_once() {
    let entities = counter::in_memory();
    in_threads(8, async |_| {
        for number in 0..50 {
            let reply = counter::add(&entities, "one", number, &with_id(number)).await;
            assert_eq!(reply.unwrap(), number, "command {number}");
        }
    });
    in_threads(1, async |_| {
        assert_eq!(counter::value(&*entities.rows(), "one").await.unwrap(), 50);
    });
}

#[tokio::test]
async fn a_command_that_failed_may_be_sent_again() {
    let entities = counter::in_memory();
    let options = with_id(1);
    let failed = entity::run(&entities, *b"one", &options, |_| async {
        Err::<u64, _>(DbaError::decode("command", "it fails"))
    });
    assert!(failed.await.is_err());
    assert_eq!(counter::add(&entities, "one", 1, &options).await.unwrap(), 0);
}

#[tokio::test]
async fn the_newest_results_are_kept_and_older_commands_are_not_run_again() {
    let entities = counter::in_memory();
    let kept = RESULTS_KEPT as u64;
    // Use only odd ids, so that the even ids between them are never seen.
    for n in 0..kept + 2 {
        assert_eq!(counter::add(&entities, "one", n, &with_id(2 * n + 1)).await.unwrap(), n);
    }
    for forgotten in [0, 1, 2, 3] {
        let error = counter::add(&entities, "one", 0, &with_id(forgotten)).await.unwrap_err();
        let DbaError::CommandForgotten { id: named, name, kept } = &error else {
            panic!("{error}")
        };
        assert_eq!((named, &**name, *kept), (&id(forgotten).to_string(), "one", RESULTS_KEPT));
        assert_eq!((error.outcome(), error.is_retryable()), (Outcome::Unknown, false));
    }
    for n in 2..kept + 2 {
        assert_eq!(counter::add(&entities, "one", n, &with_id(2 * n + 1)).await.unwrap(), n);
    }
    assert_eq!(counter::value(&*entities.rows(), "one").await.unwrap(), kept + 2);

    // An unseen id that is newer than all evicted ids is a late command, and runs.
    assert_eq!(counter::add(&entities, "one", 0, &with_id(100)).await.unwrap(), kept + 2);
    assert_eq!(counter::add(&entities, "one", 0, &with_id(100)).await.unwrap(), kept + 2);
}

#[test]
fn ids_sort_by_time() {
    let (env, clock) = Env::manual(1_000, 1);
    let mut last = CommandId::new(&env);
    for _ in 0..100 {
        clock.advance(Duration::from_millis(1));
        let next = CommandId::new(&env);
        assert!(next > last);
        assert_eq!(next.to_string().parse::<CommandId>().unwrap(), next);
        assert_eq!(next.made_ms(), env.clock.now_ms());
        last = next;
    }
    assert!("not an id".parse::<CommandId>().is_err());
}
