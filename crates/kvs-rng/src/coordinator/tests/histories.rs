//! Random histories over links that fail at random.

use kvs_core::{DbaError, Outcome};
use proptest::prelude::*;

use super::*;
use crate::tests::block_on;

const NODES: u8 = 5;

#[derive(Clone, Debug)]
enum Step {
    /// Changes the behaviour of a link.
    Link(usize, usize, Option<Link>),
    /// Gossip wrongly reports a node as down, or reports all as up.
    Gossip(Option<usize>),
    Heal,
    Put(usize),
    Delete(usize),
    Get(usize),
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let node = || 0..usize::from(NODES);
    let link = prop_oneof![
        Just(None),
        Just(Some(Link::Cut)),
        Just(Some(Link::Silent)),
        Just(Some(Link::LosesAnswers)),
        (1..5000_u64).prop_map(|ms| Some(Link::Slow(Duration::from_millis(ms)))),
    ];
    let step = prop_oneof![
        6 => (node(), node(), link).prop_map(|(from, to, link)| Step::Link(from, to, link)),
        1 => prop::option::of(node()).prop_map(Step::Gossip),
        1 => Just(Step::Heal),
        4 => node().prop_map(Step::Put),
        1 => node().prop_map(Step::Delete),
        4 => node().prop_map(Step::Get),
    ];
    prop::collection::vec(step, 1..80)
}

/// The values that a read may return. `None` means absent.
struct Allowed {
    acknowledged: Option<u32>,
    /// Writes with an unknown outcome.
    unknown: BTreeSet<Option<u32>>,
}

impl Allowed {
    fn wrote(&mut self, value: Option<u32>, written: Result<(), DbaError>) {
        match written {
            Ok(()) => self.acknowledged = value,
            Err(error) if error.outcome() == Outcome::Unknown => {
                self.unknown.insert(value);
            }
            Err(error) => assert!(error.is_retryable(), "{error}"),
        }
    }

    fn check(&self, found: Option<u32>) {
        let Self { acknowledged, unknown } = self;
        let is_allowed = found == *acknowledged || unknown.contains(&found);
        assert!(is_allowed, "read {found:?}; acknowledged {acknowledged:?}, unknown {unknown:?}");
    }
}

async fn run(steps: Vec<Step>) {
    let cluster = Cluster::new(NODES, "3,2,2").await;
    let key = Key::from("a");
    let read = |value: Option<Vec<u8>>| {
        value.map(|value| u32::from_be_bytes(value.as_slice().try_into().unwrap()))
    };
    let mut allowed = Allowed { acknowledged: None, unknown: BTreeSet::new() };
    for (value, step) in (0..).zip(steps) {
        match step {
            Step::Link(from, to, link) => cluster.link(from, to, link),
            Step::Gossip(Some(node)) => cluster.gossip_down(node),
            Step::Gossip(None) => cluster.world.down.lock().clear(),
            Step::Heal => cluster.heal(),
            Step::Put(through) => {
                let put = cluster.rings[through].put(&key, u32::to_be_bytes(value).into()).await;
                allowed.wrote(Some(value), put);
            }
            Step::Delete(through) => {
                allowed.wrote(None, cluster.rings[through].delete(&key).await);
            }
            Step::Get(through) => match cluster.rings[through].get(&key).await {
                Ok(found) => allowed.check(read(found)),
                Err(error) => assert!(error.is_retryable(), "{error}"),
            },
        }
    }
    // After healing, all nodes read the same value, and all replicas eventually store it.
    cluster.heal();
    let replaying: Vec<_> = (0..NODES.into()).map(|n| cluster.coordinator(n).replaying()).collect();
    sleep(PATIENCE).await;
    let mut found = BTreeSet::new();
    for ring in &cluster.rings {
        found.insert(read(ring.get(&key).await.unwrap()));
        sleep(Duration::from_secs(1)).await;
    }
    assert_eq!(found.len(), 1, "{found:?}");
    allowed.check(found.pop_first().unwrap());
    drop(replaying);
    let replicas = cluster.replicas("a");
    let first = cluster.held(replicas[0], &key).await;
    for n in replicas {
        assert_eq!(cluster.held(n, &key).await, first, "node {n}");
        assert!(cluster.coordinator(n).hints().counts().await.is_empty(), "node {n}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]

    #[test]
    fn reported_outcomes_are_accurate(steps in steps()) {
        block_on(run(steps));
    }
}
