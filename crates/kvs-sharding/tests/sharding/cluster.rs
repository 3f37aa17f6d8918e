//! Sharding on a cluster, with changing owners and failing links.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::future::{join, join_all};
use kvs_core::env::{Env, spawn};
use kvs_core::{CallOptions, CommandId, Outcome};
use kvs_rng::log::Owner;
use kvs_sharding::{Call, Cause, Config, PATIENCE, Region, StartError, TRIES_MAX, stateless};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout};

use crate::fabric::{CALLS_ACCEPTED, Fabric, Link};
use crate::handlers::{Action, Counting, Reply, Scripted};
use crate::{Harness, sending, small};

const E: &[u8] = b"e";

fn harness(config: Config) -> Fabric {
    Fabric::new(3, config)
}

crate::suite::suite!();

/// Returns the owner of `E` and the two other nodes.
fn roles(fabric: &Fabric) -> (usize, usize, usize) {
    let owner = fabric.owner(E);
    (owner, (owner + 1) % 3, (owner + 2) % 3)
}

/// Starts a region, and returns its handle on a node that reaches the owner of `E` over `link`.
fn forwarding(link: Link) -> (Fabric, Scripted, Region<Action, Reply>) {
    let (fabric, handler) = (harness(small()), Scripted::default());
    let region = fabric.start("r", handler.clone()).unwrap()[roles(&fabric).1].clone();
    link_to_owner(&fabric, link);
    (fabric, handler, region)
}

/// Changes the link that [`forwarding`] has set.
fn link_to_owner(fabric: &Fabric, link: Link) {
    let (owner, caller, _) = roles(fabric);
    fabric.link(caller, owner, link);
}

fn with_id() -> CallOptions {
    CallOptions::default().command(CommandId::new(&Env::manual(7, 7).0))
}

#[tokio::test(start_paused = true)]
async fn only_the_owner_executes() {
    let fabric = harness(small());
    let handlers = [Scripted::default(), Scripted::default(), Scripted::default()];
    let regions: Vec<_> =
        (0..3).map(|node| fabric.start_at(node, "r", handlers[node].clone())).collect();
    let (owner, ..) = roles(&fabric);
    for region in &regions {
        region.send(E, Action::Count).await.unwrap();
    }
    for (node, handler) in handlers.iter().enumerate() {
        assert_eq!(handler.started(), if node == owner { 3 } else { 0 });
    }
    // Each forwarded message costs one call, and a local message none.
    assert_eq!(fabric.calls(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_hand_over_finishes_the_running_message_and_redirects_queued_ones() {
    let fabric = harness(small());
    let handlers = [Scripted::default(), Scripted::default(), Scripted::default()];
    let regions: Vec<_> =
        (0..3).map(|node| fabric.start_at(node, "r", handlers[node].clone())).collect();
    let (owner, next, _) = roles(&fabric);
    let first = sending(&regions[owner], E, Action::AwaitPermit);
    handlers[owner].until_started(1).await;
    let waiting: Vec<_> = (0..30).map(|n| sending(&regions[n % 3], E, Action::Count)).collect();
    sleep(Duration::from_millis(10)).await;

    fabric.transfer(E, next);
    let mut counts = Vec::new();
    for task in waiting {
        counts.push(task.await.unwrap().unwrap());
    }
    // The new owner handled all of them while the old one was still running its last message.
    assert!(counts.contains(&Reply::Count(30)));
    assert_eq!((handlers[owner].started(), handlers[owner].finished()), (1, 0));
    handlers[owner].permits.add_permits(1);
    assert_eq!(first.await.unwrap().unwrap(), Reply::Nothing);
    assert_eq!(regions[owner].entities(), 0);

    // The entity moves back and starts with fresh state.
    fabric.transfer(E, owner);
    assert_eq!(regions[next].send(E, Action::Count).await.unwrap(), Reply::Count(1));
}

#[tokio::test(start_paused = true)]
async fn losing_a_bucket_drops_the_state_of_idle_entities() {
    let fabric = harness(small());
    let counting = Counting::default();
    let regions = fabric.start("r", counting.clone()).unwrap();
    let (owner, next, _) = roles(&fabric);
    let neighbour: &[u8] = b"f";
    for entity in [E, neighbour] {
        regions[owner].send(entity, 1).await.unwrap();
    }
    fabric.transfer(E, next);
    sleep(Duration::from_millis(1)).await;
    assert_eq!(counting.dropped(), 1);
    assert_eq!(regions[owner].send(neighbour, 1).await.unwrap(), 2);
    assert_eq!(regions[owner].send(E, 1).await.unwrap(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_lagging_listener_finds_all_lost_buckets() {
    let fabric = harness(small());
    let counting = Counting::default();
    let regions = fabric.start("r", counting.clone()).unwrap();
    let (owner, next, _) = roles(&fabric);
    for entity in [E, b"f"] {
        regions[0].send(entity, 1).await.unwrap();
    }
    fabric.transfer(E, next);
    // Overflow the listener's channel.
    for _ in 0..10 {
        fabric.report_lost(owner, b"none");
    }
    sleep(Duration::from_millis(1)).await;
    assert_eq!(counting.dropped(), 1);
    assert_eq!(regions[0].send(b"f", 1).await.unwrap(), 2);
    assert_eq!(regions[0].send(E, 1).await.unwrap(), 1);
}

#[tokio::test(start_paused = true)]
async fn inconsistent_size_limits_are_rejected() {
    let changes: [fn(&mut Config); 3] = [
        |config| config.reply_bytes_max = 32 << 20,
        |config| config.calls_bytes_max = config.message_bytes_max - 1,
        |config| config.held_bytes_max = config.message_bytes_max - 1,
    ];
    for change in changes {
        let mut config = Config::default();
        change(&mut config);
        let region = harness(config).start("r", Counting::default());
        assert!(matches!(region, Err(StartError::Config { .. })));
    }
}

#[tokio::test(start_paused = true)]
async fn messages_stay_serialized_when_a_bucket_returns_immediately() {
    let fabric = harness(small());
    let handler = Scripted::default();
    let regions = fabric.start("r", handler.clone()).unwrap();
    let (owner, next, _) = roles(&fabric);
    let first = sending(&regions[owner], E, Action::AwaitPermit);
    handler.until_started(1).await;
    fabric.transfer(E, next);
    fabric.transfer(E, owner);
    let second = sending(&regions[next], E, Action::Count);
    sleep(Duration::from_millis(10)).await;
    assert_eq!(handler.started(), 1);
    handler.permits.add_permits(1);
    first.await.unwrap().unwrap();
    // The state from before the hand-over is not kept.
    assert_eq!(second.await.unwrap().unwrap(), Reply::Count(1));
    assert_eq!(handler.peak(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_stale_owner_costs_one_redirect() {
    let fabric = harness(small());
    let regions = fabric.start("r", Counting::default()).unwrap();
    let (owner, wrong, caller) = roles(&fabric);
    fabric.set_believed_owner(caller, E, Some(Owner::At(fabric.nodes[wrong].id)));
    assert_eq!(regions[caller].send(E, 1).await.unwrap(), 1);
    assert_eq!(fabric.calls(), 2);
    let learned = fabric.nodes[caller].learned.lock().clone();
    assert_eq!(learned, [Some(fabric.nodes[owner].id)]);
}

#[tokio::test(start_paused = true)]
async fn a_redirect_loop_is_resolved() {
    let fabric = harness(small());
    let regions = fabric.start("r", Counting::default()).unwrap();
    let (owner, one, other) = roles(&fabric);
    for caller in [owner, one] {
        // The first node to get the message checks with the other.
        fabric.set_believed_owner(owner, E, Some(Owner::At(fabric.nodes[one].id)));
        fabric.set_believed_owner(one, E, Some(Owner::At(fabric.nodes[other].id)));
        fabric.set_believed_owner(other, E, Some(Owner::At(fabric.nodes[one].id)));
        assert!(regions[caller].send(E, 1).await.is_ok());
    }
}

#[tokio::test(start_paused = true)]
async fn attempts_are_bounded() {
    let fabric = harness(small());
    let regions = fabric.start("r", Counting::default()).unwrap();
    let (owner, one, other) = roles(&fabric);
    // Both nodes route to an unreachable owner.
    for node in [one, other] {
        fabric.set_believed_owner(node, E, Some(Owner::At(fabric.nodes[owner].id)));
        fabric.link(node, owner, Link::Cut);
    }
    let options = CallOptions::default().deadline(Duration::from_secs(600));
    let error = regions[one].send_with(E, 1, &options).await.unwrap_err();
    assert!(matches!(error.cause, Cause::NotApplied { .. }), "{error}");
    assert_eq!(error.outcome(), Outcome::NotApplied);
    assert!(fabric.calls() <= TRIES_MAX);
}

#[tokio::test(start_paused = true)]
async fn a_retry_that_expires_in_the_queue_reports_the_earlier_refusal() {
    let (fabric, handler) = (harness(small()), Scripted::default());
    let region = &fabric.start("r", handler.clone()).unwrap()[roles(&fabric).0];
    let options = CallOptions::default().deadline(Duration::from_secs(1));
    let block_queue = async {
        handler.until_started(1).await;
        region.send(E, Action::Hang).await.unwrap_err();
    };
    let (refused, ()) = join(region.send_with(E, Action::NotApplied, &options), block_queue).await;
    assert_eq!(refused.unwrap_err().cause, Cause::NotApplied { reason: "scripted failure".into() });
}

#[tokio::test(start_paused = true)]
async fn an_unreachable_owner_is_retried_until_the_deadline() {
    let (fabric, handler, region) = forwarding(Link::Cut);
    let began = Instant::now();
    let error = region.send(E, Action::Count).await.unwrap_err();
    assert_eq!((error.outcome(), error.is_retryable()), (Outcome::NotApplied, true));
    assert!(error.to_string().contains("unreachable: cut"), "{error}");
    assert!(began.elapsed() <= Duration::from_millis(5100));
    assert_eq!(handler.started(), 0);

    let waiting = sending(&region, E, Action::Count);
    sleep(Duration::from_secs(1)).await;
    link_to_owner(&fabric, Link::Up);
    assert_eq!(waiting.await.unwrap().unwrap(), Reply::Count(1));
}

#[tokio::test(start_paused = true)]
async fn a_lost_response_is_unknown_and_not_retried() {
    let (_fabric, handler, region) = forwarding(Link::Mute);
    let error = region.send(E, Action::Count).await.unwrap_err();
    assert!(matches!(error.cause, Cause::Unknown { .. }), "{error}");
    assert_eq!((error.outcome(), handler.started()), (Outcome::Unknown, 1));
}

#[tokio::test(start_paused = true)]
async fn a_message_with_a_command_id_is_retried_after_a_lost_response() {
    let (fabric, handler, region) = forwarding(Link::Mute);
    let waiting = spawn(async move { region.send_with(E, Action::Command, &with_id()).await });
    handler.until_started(2).await;
    link_to_owner(&fabric, Link::Up);
    let id = with_id().command.map(|id| *id.as_bytes());
    assert_eq!(waiting.await.unwrap().unwrap(), Reply::Command(id));
}

#[tokio::test(start_paused = true)]
async fn a_read_is_retried_after_a_lost_response() {
    let (fabric, handler, region) = forwarding(Link::Mute);
    let error = region.send(E, Action::Remaining).await.unwrap_err();
    assert_eq!((error.outcome(), error.is_retryable()), (Outcome::NotApplied, true));
    let started = handler.started();
    assert!(started > 1, "{started}");
    let waiting = sending(&region, E, Action::Remaining);
    handler.until_started(started + 2).await;
    link_to_owner(&fabric, Link::Up);
    assert!(matches!(waiting.await.unwrap(), Ok(Reply::Ms(_))));
}

#[tokio::test(start_paused = true)]
async fn an_idempotent_write_is_retried_but_its_outcome_stays_unknown() {
    let (_fabric, handler, region) = forwarding(Link::Mute);
    let error = region.send(E, Action::Idempotent).await.unwrap_err();
    assert_eq!(error.outcome(), Outcome::Unknown);
    assert!(handler.started() > 1, "{}", handler.started());
}

#[tokio::test(start_paused = true)]
async fn no_later_refusal_makes_an_unknown_outcome_known() {
    let (fabric, handler, region) = forwarding(Link::Mute);
    let waiting = spawn(async move { region.send_with(E, Action::Count, &with_id()).await });
    handler.until_started(1).await;
    link_to_owner(&fabric, Link::Cut);
    let error = waiting.await.unwrap().unwrap_err();
    assert_eq!(error.outcome(), Outcome::Unknown);
    assert!(error.to_string().contains("unreachable: cut"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn a_message_fails_fast_without_a_majority() {
    let fabric = harness(small());
    let regions = fabric.start("r", Counting::default()).unwrap();
    let reason = || "2 of 3 are down".to_owned();
    fabric.set_believed_owner(0, E, Some(Owner::Nobody { reason: reason() }));
    let began = Instant::now();
    let error = regions[0].send(E, 1).await.unwrap_err();
    assert_eq!(error.cause, Cause::NoMajority { reason: reason() });
    assert!(began.elapsed() < PATIENCE * 3 / 2);

    let waiting = sending(&regions[0], E, 1);
    sleep(PATIENCE / 2).await;
    fabric.set_believed_owner(0, E, None);
    assert_eq!(waiting.await.unwrap().unwrap(), 1);
}

#[tokio::test(start_paused = true)]
async fn an_undecodable_message_is_refused() {
    let fabric = harness(small());
    let (owner, caller, third) = roles(&fabric);
    let owned = fabric.start_at(owner, "r", stateless(|_: Call, on: bool| async move { on }));
    let region = fabric.start_at(caller, "r", stateless(|_: Call, n: u64| async move { n }));
    let error = region.send(E, 7).await.unwrap_err();
    assert!(matches!(error.cause, Cause::UnknownMessage { .. }), "{error}");
    assert_eq!((error.outcome(), error.is_retryable()), (Outcome::NotApplied, false));
    // The entity is unaffected.
    assert!(owned.send(E, true).await.unwrap());

    // The owner uses another reply type.
    let region =
        fabric.start_at(third, "r", stateless(|_: Call, _: bool| async move { "text".to_owned() }));
    let error = region.send(E, true).await.unwrap_err();
    assert!(matches!(error.cause, Cause::Reply { .. }), "{error}");
    assert_eq!(error.outcome(), Outcome::Unknown);
}

#[tokio::test(start_paused = true)]
async fn a_message_to_an_unknown_region_fails_fast() {
    let fabric = harness(small());
    let (owner, caller, _) = roles(&fabric);
    let region = fabric.start_at(caller, "r", Counting::default());
    let sent = timeout(PATIENCE * 2, region.send(E, 1)).await;
    let error = sent.unwrap().unwrap_err();
    assert_eq!(error.cause, Cause::UnknownRegion { at: fabric.nodes[owner].id.to_string() });
    assert_eq!(error.outcome(), Outcome::NotApplied);

    let waiting = sending(&region, E, 1);
    sleep(PATIENCE / 2).await;
    fabric.start_at(owner, "r", Counting::default());
    assert_eq!(waiting.await.unwrap().unwrap(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_full_mailbox_pushes_back() {
    let mut config = Config::default();
    (config.callers_max, config.mailbox_max) = (4, 5);
    let fabric = harness(config);
    let handler = Scripted::default();
    let regions = fabric.start("r", handler.clone()).unwrap();
    let waiting: Vec<_> =
        (0..60).map(|n| sending(&regions[n % 3], E, Action::AwaitPermit)).collect();
    sleep(Duration::from_millis(300)).await;
    // Each node has four messages in flight, which overflows the mailbox. So some of the eight forwarded ones were
    // refused and retried.
    assert!(fabric.calls() > 8, "{}", fabric.calls());
    handler.permits.add_permits(60);
    for task in waiting {
        task.await.unwrap().unwrap();
    }
    assert_eq!(handler.started(), 60);

    let hanging = (0..60).map(|n| regions[n % 3].send(E, Action::Hang));
    for error in join_all(hanging).await.into_iter().map(Result::unwrap_err) {
        assert!(matches!(error.cause, Cause::Busy { .. } | Cause::Deadline), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn calls_to_a_node_are_limited() {
    let mut config = Config::default();
    config.calls_max = 3;
    let fabric = Fabric::new(2, config);
    let handler = Scripted::default();
    let regions = fabric.start("r", handler.clone()).unwrap();
    let others = || (0..=255_u8).filter(|entity| fabric.owner(&[*entity]) == 1).take(20);
    assert_eq!(others().count(), 20);
    let region = &regions[0];
    let hanging = join_all(others().map(|entity| async move {
        region.send(&[entity], Action::Hang).await.unwrap_err().cause
    }));
    for cause in hanging.await {
        assert!(matches!(cause, Cause::Busy { .. } | Cause::Deadline), "{cause}");
    }
    join_all(others().map(|entity| async move {
        region.send(&[entity], Action::Count).await.unwrap();
    }))
    .await;
    assert_eq!(fabric.nodes[0].peak.load(Ordering::SeqCst), 3);
}

#[tokio::test(start_paused = true)]
async fn a_node_gets_no_more_calls_than_it_accepts() {
    let mut config = Config::default();
    config.calls_max = 4 * CALLS_ACCEPTED;
    let fabric = Fabric::new(2, config);
    let regions = fabric.start("r", Scripted::default()).unwrap();
    let entities = (0..2_000_u16).map(u16::to_be_bytes).filter(|it| fabric.owner(it) == 1);
    let send = async |entity: [u8; 2]| regions[0].send(&entity, Action::Count).await.unwrap();
    join_all(entities.map(send)).await;
    assert_eq!(fabric.nodes[0].peak.load(Ordering::SeqCst), CALLS_ACCEPTED);
}

/// Returns a message of 100 KiB, and limits that allow two of them in flight to a node and three at an owner.
fn large() -> (Config, String) {
    let mut config = Config::default();
    config.message_bytes_max = 110 << 10;
    config.calls_bytes_max = 250 << 10;
    config.held_bytes_max = 350 << 10;
    (config, "x".repeat(100 << 10))
}

#[tokio::test(start_paused = true)]
async fn large_messages_do_not_block_small_ones() {
    let (config, large) = large();
    let fabric = Fabric::new(2, config);
    let handler = stateless(|_: Call, text: String| async move {
        if !text.is_empty() {
            std::future::pending::<()>().await;
        }
    });
    let regions = fabric.start("r", handler).unwrap();
    let others = || (0..=255_u8).filter(|entity| fabric.owner(&[*entity]) == 1);
    let region = &regions[0];
    let hanging = others().take(5).map(|entity| {
        let large = large.clone();
        async move { region.send(&[entity], large).await.unwrap_err().cause }
    });
    let small = others().nth(5).unwrap();
    let small = async {
        sleep(Duration::from_millis(100)).await;
        assert_eq!(fabric.calls(), 2);
        timeout(Duration::from_millis(100), region.send(&[small], String::new())).await
    };
    let (causes, small) = tokio::join!(join_all(hanging), small);
    small.unwrap().unwrap();
    for cause in causes {
        assert!(matches!(cause, Cause::Busy { .. } | Cause::Deadline), "{cause}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_message_is_retried_while_the_owner_is_over_budget() {
    let (config, large) = large();
    let fabric = harness(config);
    let (permits, started) = (Arc::new(Semaphore::new(0)), Arc::new(AtomicUsize::new(0)));
    let handler = {
        let (permits, started) = (permits.clone(), started.clone());
        stateless(move |_: Call, _: String| {
            let (permits, started) = (permits.clone(), started.clone());
            async move {
                started.fetch_add(1, Ordering::SeqCst);
                permits.acquire().await.unwrap().forget();
            }
        })
    };
    let regions = fabric.start("r", handler).unwrap();
    let (owner, one, other) = roles(&fabric);
    let entities: Vec<_> =
        (0..=255_u8).filter(|it| fabric.owner(&[*it]) == owner).take(4).collect();
    let sends = entities.iter().zip([one, one, other, other]);
    let sends: Vec<_> =
        sends.map(|(entity, node)| sending(&regions[node], &[*entity], large.clone())).collect();
    while fabric.calls() < 7 {
        sleep(Duration::from_millis(1)).await;
    }
    // Three are running, and the fourth has been retried.
    assert_eq!(started.load(Ordering::SeqCst), 3);
    permits.add_permits(4);
    for send in sends {
        send.await.unwrap().unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn the_host_responds_to_malformed_requests() {
    let fabric = harness(small());
    let regions = fabric.start("r", Counting::default()).unwrap();
    let host = fabric.nodes[0].hosted("r").unwrap();
    for body in [&[][..], &[0], &[1], &[9, 9, 9], &[1, 1, b'e', 0, 200, 1], &[1, 0, 0, 1, 1, 1, 0]]
    {
        // Version 1, refused, with the cause `UnknownMessage` or `Limit`.
        let reply_to = host.call(fabric.nodes[1].id, body.to_vec()).await;
        assert!(matches!(reply_to.as_slice(), [1, 1, 6 | 8, ..]), "{body:?}: {reply_to:?}");
    }
    assert_eq!(regions[0].send(E, 1).await.unwrap(), 1);
}
