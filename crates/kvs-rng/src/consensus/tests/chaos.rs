//! Seeded random faults. Each change's reported outcome must match the final layout.

use kvs_core::Outcome;
use kvs_core::env::{Random, SeededRandom};

use super::*;
use crate::tests::block_on;

const NODES: u8 = 5;
const ROUNDS: u8 = 12;

struct Chaos {
    cluster: Cluster,
    random: SeededRandom,
    running: BTreeSet<u8>,
    applied: BTreeMap<u8, u64>,
    not_applied: BTreeSet<u8>,
    unknown: u32,
}

impl Chaos {
    fn pick(&self, below: usize) -> usize {
        let below = u64::try_from(below).unwrap();
        usize::try_from(self.random.next_u64() % below).unwrap()
    }

    fn pick_running(&self) -> u8 {
        *self.running.iter().nth(self.pick(self.running.len())).unwrap()
    }

    /// Two nodes each propose a new member during a fault.
    async fn round(&mut self, round: u8) {
        let newcomers = [100 + 2 * round, 101 + 2 * round];
        let proposals = newcomers.map(|n| {
            let node = self.cluster.node(self.pick_running());
            let deadline = Duration::from_millis(200) * u32::try_from(self.pick(40) + 1).unwrap();
            async move { (n, node.propose(&Change::Join(member(n)), deadline).await) }
        });
        let when = Duration::from_millis(u64::try_from(self.pick(2000)).unwrap());
        let victim = (self.pick(3) == 0 && self.running.len() > 3).then(|| self.pick_running());
        let part = self.pick(2) == 0;
        let side: Vec<u8> = (1..=NODES).filter(|_| self.pick(2) == 0).collect();
        let other: Vec<u8> = (1..=NODES).filter(|n| !side.contains(n)).collect();
        let trouble = async {
            sleep(when).await;
            if part {
                self.cluster.part(&side, &other);
            }
            if let Some(victim) = victim {
                self.cluster.stop(victim).await;
            }
        };
        let [a, b] = proposals;
        let (a, b, ()) = futures_util::future::join3(a, b, trouble).await;
        for (n, made) in [a, b] {
            match made {
                Ok(layout) => drop(self.applied.insert(n, layout.version())),
                Err(error) if error.outcome() == Outcome::NotApplied => {
                    self.not_applied.insert(n);
                }
                Err(_) => self.unknown += 1,
            }
        }
        self.running.retain(|n| Some(*n) != victim);
        if self.pick(2) == 0 {
            self.cluster.heal();
        }
        if self.pick(2) == 0 {
            self.start_all().await;
        }
    }

    async fn start_all(&mut self) {
        for n in 1..=NODES {
            if self.running.insert(n) {
                self.cluster.start(n).await;
            }
        }
    }
}

/// The final layout, and the number of applied, not applied and unknown changes.
type Outcomes = (Arc<Layout>, usize, usize, u32);

async fn chaos(seed: u64) -> Outcomes {
    let mut cluster = Cluster::new(seed);
    cluster.config.snapshot_entries = 6;
    cluster.form(NODES).await;
    let mut chaos = Chaos {
        cluster,
        random: SeededRandom::new(seed),
        running: (1..=NODES).collect(),
        applied: BTreeMap::new(),
        not_applied: BTreeSet::new(),
        unknown: 0,
    };
    for round in 0..ROUNDS {
        chaos.round(round).await;
    }
    chaos.cluster.heal();
    chaos.start_all().await;
    let last = chaos.cluster.node(1).propose(&quorum(3, 2, 2), LONG).await.unwrap();
    until("one layout", async || (1..=NODES).all(|n| chaos.cluster.layout(n) == last)).await;

    for n in chaos.applied.keys() {
        assert!(last.member(id(*n)).is_some(), "seed {seed}: {n} was acknowledged and is lost");
    }
    for n in &chaos.not_applied {
        assert!(
            last.member(id(*n)).is_none(),
            "seed {seed}: {n} was not to be applied and is there"
        );
    }
    let versions: BTreeSet<_> = chaos.applied.values().collect();
    assert_eq!(versions.len(), chaos.applied.len(), "seed {seed}: two changes made one version");
    (last, chaos.applied.len(), chaos.not_applied.len(), chaos.unknown)
}

fn run(seed: u64) -> Outcomes {
    block_on(chaos(seed))
}

#[test]
fn reported_outcomes_match_the_log() {
    let runs: Vec<_> = (0..3).map(run).collect();
    let sum = |count: fn(&Outcomes) -> usize| runs.iter().map(count).sum::<usize>();
    // Otherwise the runs tested nothing.
    assert!(sum(|run| run.1) > 0 && sum(|run| run.2) > 0, "{runs:?}");
}

#[test]
fn chaos_replays() {
    assert_eq!(run(42), run(42));
}
