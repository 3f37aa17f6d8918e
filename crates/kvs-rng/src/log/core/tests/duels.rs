//! Two candidates compete for a bucket, and each take-over aborts the other's.

use std::collections::{BTreeMap, VecDeque};

use kvs_core::env::{Random, SeededRandom};

use crate::identity::Incarnation;
use crate::log::core::world::{Value, node};
use crate::log::core::{Action, Core, Durable, Event, Voters};
use crate::log::entry::Epoch;

const ROUNDS: u64 = 1_000;

/// Returns the round in which one of them starts serving, if any. Each message takes one round. `again` gets the epoch
/// that caused a refusal, and returns the number of rounds until the retry, if there is one.
fn duel(again: impl Fn(Option<Epoch>) -> Option<u64>) -> Option<u64> {
    let voters = Voters::new(1, [1, 2, 3].map(node));
    let core = |id| Core::new(id, Incarnation(1), Durable::default(), voters.clone());
    let mut cores: BTreeMap<_, Core<Value>> = [1, 2, 3].map(|n| (node(n), core(node(n)))).into();
    let both = [1, 2].map(|n| (node(n), Event::TakeOver));
    let mut due = BTreeMap::from([(0, Vec::from(both))]);
    for round in 0..ROUNDS {
        let mut events = VecDeque::from(due.remove(&round).unwrap_or_default());
        while let Some((id, event)) = events.pop_front() {
            let mut actions = Vec::new();
            cores.get_mut(&id).unwrap().handle(event, &mut actions);
            for action in actions {
                let mut later = |rounds, id, event| {
                    due.entry(round + rounds).or_default().push((id, event));
                };
                match action {
                    Action::Send { to, message } => {
                        later(1, to, Event::Message { from: id, message });
                    }
                    Action::Persist { number, .. } => {
                        events.push_back((id, Event::Persisted { upto: number }));
                    }
                    Action::Deposed { by } => {
                        again(by).into_iter().for_each(|pause| later(pause, id, Event::TakeOver));
                    }
                    Action::Serving { .. } => return Some(round),
                    _ => {}
                }
            }
        }
    }
    None
}

#[test]
fn immediate_retries_duel_forever() {
    assert_eq!(duel(|_| Some(1)), None);
}

#[test]
fn deferring_to_the_named_owner_ends_a_duel() {
    let served = duel(|by| by.is_none().then_some(1));
    assert!(served.is_some_and(|round| round < 10), "{served:?}");
}

#[test]
fn random_backoff_ends_a_duel() {
    for seed in 0..100 {
        let random = SeededRandom::new(seed);
        let served = duel(|_| Some(1 + random.next_u64() % 16));
        assert!(served.is_some_and(|round| round < 200), "{served:?} with seed {seed}");
    }
}
