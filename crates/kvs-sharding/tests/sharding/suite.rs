//! Tests that hold for both local and clustered sharding.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use kvs_core::env::Env;
use kvs_core::{CallOptions, CommandId, DbaError, Outcome};
use kvs_sharding::{Call, Cause, StartError, stateless};
use tokio::time::{sleep, timeout};

use crate::handlers::{Action, Counting, KEEP, Reply, Scripted};
use crate::{Harness, sending};

/// Defines the suite's tests for the `harness` function in scope.
macro_rules! suite {
    () => {
        $crate::suite::suite! {
            an_entity_has_one_state_across_nodes
            messages_are_serialized_per_entity
            a_deferred_reply_lets_the_next_message_start
            a_panic_fails_its_caller_only
            a_hanging_handler_is_cancelled_at_the_deadline
            a_thousand_callers_of_a_hanging_entity_get_clear_errors
            a_message_that_waits_too_long_is_not_applied
            a_started_message_finishes_without_its_caller
            a_queued_message_is_cancelled_with_its_caller
            idle_entities_are_passivated
            size_limits_are_enforced
            a_call_carries_the_command_id_and_deadline
            a_function_is_a_handler
            handler_failures_reach_the_caller
            region_names_are_validated
        }
    };
    ($($name:ident)*) => {
        $(
            #[tokio::test(start_paused = true)]
            async fn $name() {
                $crate::suite::$name(&harness($crate::small())).await;
            }
        )*
    };
}
pub(crate) use suite;

pub(crate) async fn an_entity_has_one_state_across_nodes(harness: &impl Harness) {
    let regions = harness.start("counters", Counting::default()).unwrap();
    for entity in [b"a", b"b"] {
        let sends = (0..100).map(|n| regions[n % regions.len()].send(entity, 1));
        let sums: BTreeSet<u64> = join_all(sends).await.into_iter().map(Result::unwrap).collect();
        assert_eq!(sums, (1..=100).collect());
    }
    let in_memory: usize = regions.iter().map(|region| region.entities()).sum();
    assert_eq!(in_memory, 2);
}

pub(crate) async fn messages_are_serialized_per_entity(harness: &impl Harness) {
    let handler = Scripted::default();
    let regions = harness.start("r", handler.clone()).unwrap();
    let send = |n: usize, entity: &'static [u8]| {
        sending(&regions[n % regions.len()], entity, Action::AwaitPermit)
    };
    let same: Vec<_> = (0..20).map(|n| send(n, b"same")).collect();
    handler.permits.add_permits(20);
    for task in same {
        assert_eq!(task.await.unwrap().unwrap(), Reply::Nothing);
    }
    assert_eq!(handler.peak(), 1);

    let other: Vec<_> = [b"a", b"b", b"c"].iter().map(|entity| send(0, *entity)).collect();
    handler.until_started(23).await;
    handler.permits.add_permits(3);
    for task in other {
        task.await.unwrap().unwrap();
    }
    assert_eq!(handler.peak(), 3);
}

pub(crate) async fn a_deferred_reply_lets_the_next_message_start(harness: &impl Harness) {
    let regions = harness.start("r", Scripted::default()).unwrap();
    // None of the three can finish before all have started.
    let sends = (0..3).map(|n| regions[n % regions.len()].send(b"e", Action::LaterAtBarrier));
    for reply in join_all(sends).await {
        assert_eq!(reply.unwrap(), Reply::Nothing);
    }
}

pub(crate) async fn a_panic_fails_its_caller_only(harness: &impl Harness) {
    let regions = harness.start("r", Scripted::default()).unwrap();
    for region in &regions {
        region.send(b"e", Action::Count).await.unwrap();
        let (panicked, other) =
            tokio::join!(region.send(b"e", Action::Panic), region.send(b"f", Action::Count));
        other.unwrap();
        let error = panicked.unwrap_err();
        assert_eq!(error.cause, Cause::Panicked { message: "scripted panic".to_owned() });
        assert_eq!((error.outcome(), error.is_retryable()), (Outcome::Unknown, false));
        // The entity has fresh state.
        assert_eq!(region.send(b"e", Action::Count).await.unwrap(), Reply::Count(1));

        let error = region.send(b"e", Action::LaterPanic).await.unwrap_err();
        assert_eq!(error.cause, Cause::Panicked { message: "later".to_owned() });
        // The handler had already returned, so the state survives.
        assert_eq!(region.send(b"e", Action::Count).await.unwrap(), Reply::Count(3));
        region.send(b"e", Action::Panic).await.unwrap_err();

        let error = region.send(b"never", Action::Count).await.unwrap_err();
        assert!(matches!(error.cause, Cause::Panicked { .. }), "{error}");
    }
}

pub(crate) async fn a_hanging_handler_is_cancelled_at_the_deadline(harness: &impl Harness) {
    let regions = harness.start("r", Scripted::default()).unwrap();
    for region in &regions {
        for message in [Action::Hang, Action::LaterHang] {
            region.send(b"e", Action::Count).await.unwrap();
            let options = CallOptions::default().deadline(Duration::from_millis(100));
            let hung = region.send_with(b"e", message, &options);
            let error = timeout(Duration::from_millis(200), hung).await.unwrap().unwrap_err();
            assert_eq!(error.cause, Cause::Deadline);
            assert_eq!(error.outcome(), Outcome::Unknown);
        }
        region.send(b"e", Action::Hang).await.unwrap_err();
        assert_eq!(region.send(b"e", Action::Count).await.unwrap(), Reply::Count(1));
        region.send(b"e", Action::Hang).await.unwrap_err();
    }
}

pub(crate) async fn a_thousand_callers_of_a_hanging_entity_get_clear_errors(
    harness: &impl Harness,
) {
    let handler = Scripted::default();
    let regions = harness.start("r", handler.clone()).unwrap();
    let sends = (0..1000).map(|n| regions[n % regions.len()].send(b"e", Action::Hang));
    let results = timeout(Duration::from_secs(6), join_all(sends)).await.unwrap();
    let mut unknown = 0;
    for error in results.into_iter().map(Result::unwrap_err) {
        match error.cause {
            // `Unknown` means that the owner's response arrived after the deadline.
            Cause::Deadline | Cause::Unknown { .. } => unknown += 1,
            Cause::Busy { .. } => {
                assert_eq!((error.outcome(), error.is_retryable()), (Outcome::NotApplied, true));
            }
            other => panic!("{other}"),
        }
    }
    // No message that was reported as not applied has run.
    assert!(handler.started() <= unknown && unknown < 500, "{unknown}");
    assert_eq!(regions[0].send(b"e", Action::Count).await.unwrap(), Reply::Count(1));
}

pub(crate) async fn a_message_that_waits_too_long_is_not_applied(harness: &impl Harness) {
    let handler = Scripted::default();
    let regions = harness.start("r", handler.clone()).unwrap();
    let first = sending(&regions[0], b"e", Action::AwaitPermit);
    handler.until_started(1).await;
    for region in &regions {
        let options = CallOptions::default().deadline(Duration::from_millis(100));
        let error = region.send_with(b"e", Action::Count, &options).await.unwrap_err();
        assert!(matches!(error.cause, Cause::Busy { .. }), "{error}");
        let error = DbaError::from(error);
        assert_eq!((error.outcome(), error.is_retryable()), (Outcome::NotApplied, true));
    }
    let options = CallOptions::default().deadline(Duration::ZERO);
    assert!(regions[0].send_with(b"other", Action::Count, &options).await.is_err());
    handler.permits.add_permits(1);
    first.await.unwrap().unwrap();
    assert_eq!(handler.started(), 1);
}

pub(crate) async fn a_started_message_finishes_without_its_caller(harness: &impl Harness) {
    let handler = Scripted::default();
    let regions = harness.start("r", handler.clone()).unwrap();
    for (n, region) in regions.iter().enumerate() {
        let caller = sending(region, b"e", Action::AwaitPermit);
        handler.until_started(2 * n + 1).await;
        caller.abort();
        assert!(caller.await.unwrap_err().is_cancelled());
        assert_eq!(handler.finished(), 2 * n);
        handler.permits.add_permits(1);
        assert_eq!(region.send(b"e", Action::Count).await.unwrap(), Reply::Count(2 * n + 2));
        assert_eq!(handler.finished(), 2 * n + 2);
    }
}

pub(crate) async fn a_queued_message_is_cancelled_with_its_caller(harness: &impl Harness) {
    let handler = Scripted::default();
    let regions = harness.start("r", handler.clone()).unwrap();
    let first = sending(&regions[0], b"e", Action::AwaitPermit);
    handler.until_started(1).await;
    for region in &regions {
        let waiting = region.send(b"e", Action::Count);
        assert!(timeout(Duration::from_millis(50), waiting).await.is_err());
    }
    handler.permits.add_permits(1);
    first.await.unwrap().unwrap();
    assert_eq!(regions[0].send(b"e", Action::Count).await.unwrap(), Reply::Count(2));
    assert_eq!(handler.started(), 2);
}

pub(crate) async fn idle_entities_are_passivated(harness: &impl Harness) {
    let counting = Counting::default();
    let regions = harness.start("r", counting.clone()).unwrap();
    let in_memory = || regions.iter().map(|region| region.entities()).sum::<usize>();
    regions[0].send(b"e", 1).await.unwrap();
    sleep(KEEP / 2).await;
    assert_eq!(regions[0].send(b"e", 1).await.unwrap(), 2);
    sleep(KEEP * 3 / 4).await;
    assert_eq!((in_memory(), counting.dropped()), (1, 0));
    sleep(KEEP).await;
    assert_eq!((in_memory(), counting.dropped()), (0, 1));
    assert_eq!(regions[0].send(b"e", 1).await.unwrap(), 1);

    let regions =
        harness.start("stateless", stateless(|_: Call, n: u64| async move { n })).unwrap();
    regions[0].send(b"e", 1).await.unwrap();
    assert_eq!(regions.iter().map(|region| region.entities()).sum::<usize>(), 0);
}

pub(crate) async fn size_limits_are_enforced(harness: &impl Harness) {
    let handler = Scripted::default();
    let regions = harness.start("r", handler.clone()).unwrap();
    let strings = harness.start("s", stateless(|_: Call, text: String| async move { text.len() }));
    let strings = strings.unwrap();
    for n in 0..regions.len() {
        let error = strings[n].send(b"e", "x".repeat(1001)).await.unwrap_err();
        assert!(error.to_string().contains("message length in bytes is 1005"), "{error}");
        assert_eq!((error.outcome(), error.is_retryable()), (Outcome::NotApplied, false));
        assert_eq!(strings[n].send(b"e", "x".repeat(900)).await.unwrap(), 900);

        let error = regions[n].send(b"e", Action::Large(1000)).await.unwrap_err();
        assert_eq!(error.cause, Cause::ReplyTooLarge { found: 1005, limit: 1000 });
        assert_eq!((error.outcome(), error.is_retryable()), (Outcome::Unknown, false));
        // The entity is unaffected.
        assert_eq!(regions[n].send(b"e", Action::Count).await.unwrap(), Reply::Count(2 * n + 2));
        assert_eq!(handler.started(), 2 * n + 2);

        for id in [&[][..], &[0; 1025]] {
            let error = strings[n].send(id, String::new()).await.unwrap_err();
            assert!(matches!(error.cause, Cause::Limit { .. }), "{error}");
        }
        strings[n].send(&[0; 1024], String::new()).await.unwrap();
    }
}

pub(crate) async fn a_call_carries_the_command_id_and_deadline(harness: &impl Harness) {
    let regions = harness.start("r", Scripted::default()).unwrap();
    let id = CommandId::new(&Env::manual(7, 7).0);
    for region in &regions {
        let command = region.send(b"e", Action::Command).await.unwrap();
        assert_eq!(command, Reply::Command(None));
        let options = CallOptions::default().command(id).deadline(Duration::from_secs(2));
        let command = region.send_with(b"e", Action::Command, &options).await.unwrap();
        assert_eq!(command, Reply::Command(Some(*id.as_bytes())));
        let Reply::Ms(left) = region.send_with(b"e", Action::Remaining, &options).await.unwrap()
        else {
            panic!("not a time");
        };
        assert!((1900..=2000).contains(&left), "{left}");
        let options = CallOptions::default().deadline(Duration::MAX);
        region.send_with(b"e", Action::Count, &options).await.unwrap();
    }
}

pub(crate) async fn a_function_is_a_handler(harness: &impl Harness) {
    let greet = |call: Call, name: String| async move {
        format!("{name}, said {}", call.entity().escape_ascii())
    };
    let region = harness.start("greetings", stateless(greet)).unwrap().remove(0);
    let reply = region.send(b"the parrot", "hello".to_owned()).await.unwrap();
    assert_eq!(reply, "hello, said the parrot");
}

pub(crate) async fn handler_failures_reach_the_caller(harness: &impl Harness) {
    let regions = harness.start("r", Scripted::default()).unwrap();
    let reason = "scripted failure";
    for region in &regions {
        let error = region.send(b"e", Action::NotApplied).await.unwrap_err();
        assert_eq!(error.cause, Cause::NotApplied { reason: reason.to_owned() });
        assert_eq!((error.outcome(), error.is_retryable()), (Outcome::NotApplied, true));
        let error = region.send(b"e", Action::NoMajority).await.unwrap_err();
        assert_eq!(error.cause, Cause::NoMajority { reason: reason.to_owned() });
        assert_eq!((error.outcome(), error.is_retryable()), (Outcome::NotApplied, true));
        let error = region.send(b"e", Action::Unknown).await.unwrap_err();
        assert_eq!(error.cause, Cause::Unknown { reason: reason.to_owned() });
        assert_eq!((error.outcome(), error.is_retryable()), (Outcome::Unknown, true));
        assert!(error.to_string().contains("\"e\" in region r: outcome unknown"), "{error}");
    }
}

pub(crate) async fn region_names_are_validated(harness: &impl Harness) {
    harness.start("r", Counting::default()).unwrap();
    let again = harness.start("r", Counting::default());
    assert_eq!(again.unwrap_err(), StartError::Taken { name: "r".to_owned() });
    for name in [String::new(), "x".repeat(129)] {
        let region = harness.start(&name, Counting::default());
        assert!(matches!(region, Err(StartError::Name { limit: 128, .. })));
    }
    harness.start(&"x".repeat(128), Counting::default()).unwrap();
}
