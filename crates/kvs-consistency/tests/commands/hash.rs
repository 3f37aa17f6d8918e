//! Hashes, with local and remote executors.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::TryStreamExt;
use kvs_consistency::{Executor, Expiry, ExpiryCondition, Hash, RegisterError};
use kvs_core::codec::Raw;
use kvs_core::entity::LocalEntities;
use kvs_core::env::Env;
use kvs_core::{CallOptions, DbaError, RowKind};
use proptest::prelude::*;

use crate::commands::{Setup, block_on, entity_store};

#[derive(Clone, Debug)]
enum Op {
    Put(Vec<(String, i64)>),
    Remove(Vec<String>),
    Swap(String, Option<i64>, Option<i64>),
    Add(String, i64),
    Clear,
}

fn op() -> impl Strategy<Value = Op> {
    let field = || "[ab\0]{0,2}";
    let number = || -2..3_i64;
    prop_oneof![
        4 => prop::collection::vec((field(), number()), 0..5).prop_map(Op::Put),
        2 => prop::collection::vec(field(), 0..5).prop_map(Op::Remove),
        2 => (field(), prop::option::of(number()), prop::option::of(number()))
            .prop_map(|(field, expected, new)| Op::Swap(field, expected, new)),
        2 => (field(), number()).prop_map(|(field, by)| Op::Add(field, by)),
        1 => Just(Op::Clear),
    ]
}

/// Runs `op` on both the hash and the model.
async fn run(hash: &Hash<i64>, model: &mut BTreeMap<Vec<u8>, i64>, op: Op) -> (u64, u64) {
    let before = model.len();
    match op {
        Op::Put(fields) => {
            model.extend(fields.iter().map(|(field, value)| (field.clone().into_bytes(), *value)));
            (hash.put_all(fields).await.unwrap(), (model.len() - before) as u64)
        }
        Op::Remove(fields) => {
            model.retain(|field, _| !fields.iter().any(|removed| removed.as_bytes() == field));
            (hash.remove_all(fields).await.unwrap(), (before - model.len()) as u64)
        }
        Op::Swap(field, expected, new) => {
            let swapped = hash.compare_and_set(&field, expected.as_ref(), new.as_ref()).await;
            let is_met = model.get(field.as_bytes()).copied() == expected;
            match new {
                Some(new) if is_met => _ = model.insert(field.into_bytes(), new),
                None if is_met => _ = model.remove(field.as_bytes()),
                _ => {}
            }
            (swapped.unwrap().into(), is_met.into())
        }
        Op::Add(field, by) => {
            let value = model.entry(field.clone().into_bytes()).or_default();
            *value += by;
            (hash.increment(field, by).await.unwrap() as u64, *value as u64)
        }
        Op::Clear => {
            model.clear();
            (hash.clear().await.unwrap(), before as u64)
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn a_hash_is_a_map(ops in prop::collection::vec(op(), 1..30)) {
        block_on(async {
            for setup in Setup::all() {
                let hash = setup.entities.hash::<i64>("h");
                let mut model = BTreeMap::new();
                for op in ops.clone() {
                    let (found, expected) = run(&hash, &mut model, op.clone()).await;
                    assert_eq!(found, expected, "{op:?}");
                    let all: BTreeMap<_, _> = hash.all().try_collect().await.unwrap();
                    assert_eq!(all, model, "{op:?}");
                    assert_eq!(hash.len().await.unwrap(), model.len() as u64);
                    assert_eq!(setup.rows().await.len(), usize::from(!model.is_empty()));
                }
                let mut fields: Vec<_> = hash.fields().try_collect().await.unwrap();
                fields.sort_unstable();
                assert_eq!(fields, model.keys().cloned().collect::<Vec<_>>());
            }
        });
    }
}

#[tokio::test]
async fn a_large_hash_is_read_in_pages_and_deleted_atomically() {
    for setup in Setup::all() {
        let hash = setup.entities.hash::<i64>("h");
        for n in 0..3 {
            hash.put_all((0..2_500).map(|m| (format!("{n}/{m}"), m))).await.unwrap();
        }
        let all: BTreeMap<_, _> = hash.all().try_collect().await.unwrap();
        assert_eq!((all.len(), all.values().sum::<i64>()), (7_500, 3 * 2_499 * 1_250));
        let error = hash.put_all((0..98_001).map(|m| (m.to_string(), m))).await.unwrap_err();
        assert!(error.to_string().contains("fields at once is 98001"), "{error}");
        let error = hash.get(vec![0; 1_014]).await.unwrap_err().to_string();
        assert!(error.contains("is 1014, the limit is 1013"), "{error}");

        assert!(setup.entities.remove("h", &CallOptions::default()).await.unwrap());
        assert_eq!(hash.len().await.unwrap(), 0);
        let store = LocalEntities::new(Arc::new(setup.store.rows(RowKind::Entity)));
        kvs_consistency::collect_garbage(&store, &setup.env).await;
        assert!(setup.rows().await.is_empty());
        assert!(!setup.entities.remove("h", &CallOptions::default()).await.unwrap());
    }
}

#[tokio::test]
async fn an_expired_hash_frees_its_name() {
    let (env, clock) = Env::manual(1_000, 7);
    let entities = Executor::local(entity_store(&env), env);
    let second = Duration::from_secs(1);
    let hash = entities.hash::<Raw>("h");
    assert!(!hash.expire(Expiry::After(second), ExpiryCondition::Always).await.unwrap());
    hash.put("a", &Raw(b"1".to_vec())).await.unwrap();
    assert!(hash.expire(Expiry::After(2 * second), ExpiryCondition::IfNone).await.unwrap());
    clock.advance(second);
    assert_eq!(hash.increment_decimal("a", 1).await.unwrap(), 2);
    assert_eq!(hash.lifetime().await.unwrap().and_then(|it| it.left), Some(second));
    hash.put("b", &Raw(b"x".to_vec())).await.unwrap();
    let error = hash.increment_decimal("b", 1).await.unwrap_err();
    assert!(matches!(&error, RegisterError::NotAnInteger { name } if name == "h: b"), "{error}");

    clock.advance(second);
    assert_eq!((hash.len().await.unwrap(), hash.get("a").await.unwrap()), (0, None));
    let feed = entities.feed::<i64>("h");
    feed.add(&1).await.unwrap();
    assert!(matches!(hash.len().await, Err(DbaError::WrongType { .. })));
    assert!(entities.remove("h", &CallOptions::default()).await.unwrap());
    assert_eq!(entities.type_of("h").await.unwrap(), None, "the name is free");

    assert!(hash.put("b", &Raw(Vec::new())).await.unwrap());
    let all: Vec<_> = hash.all().try_collect().await.unwrap();
    assert_eq!(all, [(b"b".to_vec(), Raw(Vec::new()))]);
    assert!(hash.expire(Expiry::AtMs(1), ExpiryCondition::Always).await.unwrap());
    assert_eq!(entities.type_of("h").await.unwrap(), None);
}
