//! Writes and transactions with idempotency keys.

use std::sync::Arc;
use std::time::Duration;

use futures_util::TryStreamExt;
use kvs_consistency::{Command, Entities, Executor, Expiry, KeyCommand, collect_garbage};
use kvs_core::codec::Bytes;
use kvs_core::entity::idempotency::REPLY_BYTES_MAX;
use kvs_core::entity::{LocalEntities, RESULTS_KEPT};
use kvs_core::env::Env;
use kvs_core::internal::binary;
use kvs_core::{
    CallOptions, CommandId, Dba, DbaError, IdempotencyKey, Result, RowKind, Scan, Store,
};
use kvs_feed::Eid;

use crate::commands::Setup;

fn key(text: &str) -> CallOptions {
    CallOptions::default().idempotency_key(IdempotencyKey::new(text).unwrap())
}

async fn add(entities: &Executor, options: CallOptions, entry: u64) -> Result<Eid> {
    entities.feed::<u64>("orders").with(options).add(&entry).await
}

fn assert_reused<T: std::fmt::Debug>(result: Result<T>) {
    assert!(matches!(result, Err(DbaError::CommandReused { .. })), "{result:?}");
}

#[tokio::test]
async fn a_retry_gets_the_first_reply_and_other_arguments_are_refused() {
    for Setup { entities, .. } in Setup::all() {
        for (text, eid) in [("a", 1), ("b", 2), ("a", 1), ("b", 2)] {
            assert_eq!(add(&entities, key(text), 7).await.unwrap(), Eid(eid));
        }
        assert_reused(add(&entities, key("a"), 8).await);
        // Reads ignore the key, and another entity has its own keys.
        assert_eq!(entities.feed::<u64>("orders").with(key("a")).len().await.unwrap(), 2);
        let cup = entities.leaderboard::<u64>("cup").with(key("a"));
        for _ in 0..2 {
            assert_eq!(cup.add(&1, 2.0).await.unwrap().to_string(), "2");
        }
    }
}

#[tokio::test]
async fn a_refusal_is_a_first_reply_too() {
    for Setup { entities, .. } in Setup::all() {
        entities.register::<u64>("orders").set(&1).await.unwrap();
        for _ in 0..2 {
            let refused = add(&entities, key("a"), 7).await;
            assert!(matches!(refused, Err(DbaError::WrongType { .. })), "{refused:?}");
            entities.remove("orders", &CallOptions::default()).await.unwrap();
        }
        assert_eq!(entities.type_of("orders").await.unwrap(), None);
    }
}

#[tokio::test]
async fn a_write_whose_reply_is_too_large_changes_nothing() {
    let Setup { entities, .. } = Setup::new(false);
    let register = entities.register::<String>("large");
    register.set(&"x".repeat(REPLY_BYTES_MAX)).await.unwrap();
    let refused = register.clone().with(key("a")).replace(&String::new()).await;
    assert!(matches!(refused, Err(DbaError::Limit(_))), "the reply can't be stored");
    assert_eq!(register.get().await.unwrap().unwrap().len(), REPLY_BYTES_MAX);
}

#[tokio::test]
async fn keys_last_for_their_window_whatever_happens_to_the_entity() {
    let (env, clock) = Env::manual(1_000, 7);
    let rows = Arc::new(Store::memory().rows(RowKind::Entity));
    let store = Arc::new(LocalEntities::new(rows.clone()).with_clock(env.clock.clone()));
    let (entities, plain) = (Executor::local(store.clone(), env.clone()), CallOptions::default());
    let long = IdempotencyKey::new("long").unwrap().with_window(IdempotencyKey::WINDOW_MAX);
    let long = plain.clone().idempotency_key(long.unwrap());
    assert_eq!(add(&entities, key("a"), 7).await.unwrap(), Eid(1));
    assert_eq!(add(&entities, long.clone(), 7).await.unwrap(), Eid(2));

    // Enough commands, over enough time, to evict the results of command ids.
    for n in 0..RESULTS_KEPT + 10 {
        clock.advance(Duration::from_secs(1));
        add(&entities, key(&n.to_string()).command(CommandId::new(&env)), 7).await.unwrap();
    }
    let soon = Expiry::After(Duration::from_secs(1));
    entities.expire("orders", soon, Default::default(), &plain).await.unwrap();
    clock.advance(Duration::from_secs(1_800));
    collect_garbage(&*store, &env).await;
    assert_eq!(add(&entities, key("a"), 7).await.unwrap(), Eid(1));
    assert_eq!(entities.type_of("orders").await.unwrap(), None);

    add(&entities, plain.clone(), 7).await.unwrap();
    assert!(entities.remove("orders", &plain).await.unwrap());
    assert_reused(add(&entities, key("a"), 8).await);

    clock.advance(IdempotencyKey::WINDOW_DEFAULT);
    collect_garbage(&*store, &env).await;
    let left = rows.scan(b"orders", &Scan::prefix([0x00, 0xFF])).await.unwrap();
    assert_eq!(left.len(), 2, "only the key with the long window has rows");
    assert_eq!(add(&entities, long, 7).await.unwrap(), Eid(2));
    assert_eq!(add(&entities, key("a"), 8).await.unwrap(), Eid(1));
}

#[tokio::test]
async fn a_redirection_without_its_reply_is_an_error_until_its_window_has_passed() {
    let (env, clock) = Env::manual(1_000, 7);
    let entities = Executor::local(super::entity_store(&env), env);
    let request = IdempotencyKey::new("a").unwrap().request(b"");
    let redirect = Command::Key(KeyCommand::RedirectReply { request: request.clone() });
    let answer = entities.run(&Arc::from(*b"ann"), redirect, &CallOptions::default()).await;
    assert!(answer.unwrap().failure().is_none());

    let names = [b"ann".to_vec(), b"bob".to_vec()].into();
    let error = entities.stored_reply(&names, &request).await.unwrap_err();
    assert!(error.to_string().contains("applied in part"), "{error}");
    clock.advance(2 * IdempotencyKey::WINDOW_DEFAULT);
    assert_eq!(entities.stored_reply(&names, &request).await.unwrap(), None);
}

#[tokio::test]
async fn keys_stay_with_the_name() {
    let Setup { entities, .. } = Setup::new(false);
    add(&entities, key("a"), 7).await.unwrap();
    let dumped = entities.rows_of("orders").try_concat().await.unwrap();
    assert!(dumped.iter().all(|(clustering, _)| clustering.first() != Some(&0)), "{dumped:?}");

    let step = entities.transaction(["orders", "old"], &CallOptions::default()).await.unwrap();
    assert!(step.rename("orders", "old").await.unwrap());
    step.commit().await.unwrap();
    assert_reused(add(&entities, key("a"), 8).await);
    assert_eq!(entities.feed::<u64>("old").with(key("a")).add(&7).await.unwrap(), Eid(2));
}

#[tokio::test]
async fn a_key_inside_a_transaction_is_committed_with_it() {
    for Setup { entities, .. } in Setup::all() {
        for (entry, is_committed) in [(6, false), (7, true)] {
            let step = entities.transaction(["orders"], &CallOptions::default()).await.unwrap();
            for _ in 0..2 {
                assert_eq!(add(&step, key("a"), entry).await.unwrap(), Eid(1));
            }
            assert_reused(add(&step, key("a"), 8).await);
            if is_committed {
                step.commit().await.unwrap();
            }
        }
        assert_eq!(add(&entities, key("a"), 7).await.unwrap(), Eid(1));
        assert_eq!(entities.feed::<u64>("orders").len().await.unwrap(), 1);
    }
}

#[tokio::test]
async fn a_transaction_with_a_key_commits_once() {
    for Setup { entities, env, .. } in Setup::all() {
        let order = async |names: &[&str], arguments: &str| {
            let request = IdempotencyKey::new("a").unwrap().request(arguments.as_bytes());
            let (names, options) = (names.iter().copied(), CallOptions::default());
            let body = |step: Arc<kvs_consistency::Transaction>| async move {
                add(&step, CallOptions::default(), 7).await
            };
            entities.transact_once(names, &request, &options, &env, body).await
        };
        for _ in 0..2 {
            assert_eq!(order(&["log", "orders"], "first").await.unwrap(), Eid(1));
        }
        // The key is used on every entity of the transaction, whichever has the lowest name.
        for names in [&["log", "orders"][..], &["orders"], &["audit", "orders"]] {
            assert_reused(order(names, "second").await);
        }
        assert_eq!(entities.feed::<u64>("orders").len().await.unwrap(), 1);
    }
}

#[tokio::test]
async fn only_a_single_write_can_be_wrapped() {
    let Setup { entities, .. } = Setup::new(false);
    let wrap = |command: Command| {
        let command = Bytes(command.to_bytes().unwrap());
        let request = IdempotencyKey::new("a").unwrap().request(&command.0);
        Command::Key(KeyCommand::Idempotent { request, command })
    };
    let name = Arc::from(*b"orders");
    for command in [Command::TypeOf, Command::Flush, wrap(Command::TypeOf)] {
        let reply = entities.run(&name, wrap(command), &CallOptions::default()).await.unwrap();
        let error = reply.failure().unwrap().to_string();
        assert!(error.contains("can't have an idempotency key"), "{error}");
    }
}

#[test]
fn the_commands_keep_their_encoding() {
    let request = IdempotencyKey::new("k").unwrap().request(b"");
    let encoded = binary::to_vec(&request).unwrap();
    let bytes = || Bytes(vec![9]);
    for (command, number, rest) in [
        (KeyCommand::Idempotent { request: request.clone(), command: bytes() }, 4, &[1, 9][..]),
        (KeyCommand::FindReply { request: request.clone() }, 5, &[]),
        (KeyCommand::RedirectReply { request: request.clone() }, 10, &[]),
        (KeyCommand::StoreReply { request, reply: Some(bytes()) }, 6, &[1, 1, 9]),
    ] {
        let expected = [&[1, 21, number][..], &encoded, rest].concat();
        assert_eq!(Command::Key(command).to_bytes().unwrap(), expected);
    }
}
