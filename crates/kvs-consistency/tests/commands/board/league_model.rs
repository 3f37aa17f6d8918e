//! Random calls on a league, against a model that moves all members at each closing.

use std::collections::BTreeMap;

use kvs_consistency::Board;
use kvs_core::env::{Random, SeededRandom};
use kvs_sort::board::{
    Alteration, Cohort, Correction, Cycle, League, Mode, Movement, Period, Rules,
};

use super::{DAY, FRIDAY, Fixture, refusal};

const MEMBERS: u64 = 12;
const SEATS: u32 = 3;
const TIERS: u32 = 3;

struct Row {
    member: u64,
    /// The tier and the cohort's number.
    cohort: (u32, u64),
    score: i64,
    final_move: Option<Movement>,
}

/// A cohort's members, scores and moves, best first.
type Table = Vec<(u64, i64, Movement)>;

fn table(cohort: &Cohort<u64, i64>) -> ((u32, u64), Table) {
    let entries = cohort.entries.iter().map(|it| (it.member, it.score, it.movement));
    ((cohort.tier, cohort.number), entries.collect())
}

/// One period.
#[derive(Default)]
struct Round {
    /// Best first.
    rows: Vec<Row>,
    /// The number of taken seats in each tier.
    taken: BTreeMap<u32, u64>,
    revision: u64,
}

impl Round {
    fn position(&self, member: u64) -> Option<usize> {
        self.rows.iter().position(|row| row.member == member)
    }

    fn remove(&mut self, member: u64) -> Option<Row> {
        self.position(member).map(|at| self.rows.remove(at))
    }

    fn add(&mut self, member: u64, tier: u32, points: i64) {
        let row = self.remove(member).unwrap_or_else(|| {
            let taken = self.taken.entry(tier).or_default();
            *taken += 1;
            Row { member, cohort: (tier, taken.div_ceil(SEATS.into())), score: 0, final_move: None }
        });
        self.rows.push(Row { score: row.score + points, ..row });
        self.rows.sort_by_key(|row| -row.score);
    }

    fn tables(&self) -> BTreeMap<(u32, u64), Table> {
        let mut tables = BTreeMap::<_, Table>::new();
        for row in &self.rows {
            let table = tables.entry(row.cohort).or_default();
            let movement = match (table.len() as u32 + 1, row.cohort.0) {
                (1, ..TIERS) => Movement::Up,
                (SEATS, 2..) => Movement::Down,
                _ => Movement::Stay,
            };
            table.push((row.member, row.score, row.final_move.unwrap_or(movement)));
        }
        tables
    }

    fn close(&mut self, tiers: &mut [u32]) {
        for (member, _, movement) in self.tables().into_values().flatten() {
            let at = self.position(member).unwrap();
            self.rows[at].final_move = Some(movement);
            tiers[member as usize] += u32::from(movement == Movement::Up);
            tiers[member as usize] -= u32::from(movement == Movement::Down);
        }
    }

    async fn assert_results(&self, board: &Board<u64, i64>, page_size: usize) {
        let board = board.period(board.results(0, 0).await.unwrap().period.id);
        let (mut next, mut found) = (Some(0), Vec::new());
        while let Some(cursor) = next {
            let page = board.results(cursor, page_size).await.unwrap();
            assert_eq!(
                (page.revision, page.period.members),
                (self.revision, self.rows.len() as u64)
            );
            assert!(page.cohorts.len() <= (page_size / SEATS as usize).max(1));
            for entry in page.cohorts.iter().flat_map(|it| &it.entries) {
                assert_eq!(entry.global_rank, self.position(entry.member).map(|at| at as u64 + 1));
            }
            found.extend(page.cohorts.iter().map(table));
            next = page.next;
        }
        assert_eq!(found, Vec::from_iter(self.tables()));
    }

    async fn assert_view(&self, board: &Board<u64, i64>, member: u64, current_tier: u32) {
        let view = board.cohort(&member).await.unwrap();
        let cohort =
            self.position(member).and_then(|at| self.tables().remove_entry(&self.rows[at].cohort));
        assert_eq!(view.cohort.as_ref().map(table), cohort);
        let expected = cohort.map_or((current_tier, None, Movement::Stay), |((tier, _), table)| {
            let at = table.iter().position(|it| it.0 == member).unwrap();
            (tier, Some(at as u32 + 1), table[at].2)
        });
        assert_eq!((view.tier, view.rank, view.movement), expected, "member {member}");
        assert_eq!(board.result(&member).await.unwrap(), expected.1.map(|_| view));
    }
}

async fn run(seed: u64, cycle: Cycle) {
    let (f, random) = (Fixture::new(), SeededRandom::new(seed));
    let below = |n: u64| random.next_u64() % n;
    let league = League::new(SEATS).tiers(TIERS).promote(1).relegate(1);
    let rules = Rules::default().periods([cycle]).keep(2).league(league);
    let board = f.kvs.board::<u64, i64>("b", &rules).await.unwrap();
    let period = |ago: usize| Period::open(cycle).ago(ago as u32);

    // The readable periods, newest first.
    let mut rounds = vec![Round::default()];
    let (mut tiers, mut keep, mut closed) = ([1_u32; MEMBERS as usize], 2_u32, 0_u64);
    for step in 0..200 {
        let (call, member, ago) = (below(24), below(MEMBERS), below(rounds.len() as u64) as usize);
        println!("seed {seed}, step {step}: call {call}, member {member}, {}", period(ago));
        match call {
            0..4 => {
                for _ in 0..if call == 0 { 3 } else { 1 } {
                    closed += 1;
                    f.set_clock(FRIDAY + closed * DAY);
                    if cycle == Cycle::Season {
                        board.close_season().await.unwrap();
                    }
                    rounds[0].close(&mut tiers);
                    rounds.insert(0, Round::default());
                }
            }
            4..8 => {
                let (round, create) = (&mut rounds[ago], call == 4);
                let correction = Correction::new(Mode::Add, [period(ago)]).create(create);
                let points = [-3_i64, 2][below(2) as usize];
                let reply = board.correct(&correction, [(member, points)]).await;
                if round.position(member).is_some() || (create && ago == 0) {
                    round.add(member, tiers[member as usize], points);
                    round.revision += 1;
                    assert_eq!(reply.unwrap().periods[0].1, round.revision);
                } else {
                    refusal(reply);
                }
            }
            8 | 9 => {
                assert_eq!(board.remove(&member).await.unwrap(), rounds[0].remove(member).is_some())
            }
            10 if !rounds[0].rows.is_empty() => {
                board.clear().await.unwrap();
                rounds[0] = Round { revision: rounds[0].revision, ..Round::default() };
            }
            11 => {
                board.erase(&member).await.unwrap();
                tiers[member as usize] = 1;
                for round in &mut rounds {
                    round.revision += u64::from(round.remove(member).is_some());
                }
            }
            12 => {
                keep = 1 + below(3) as u32;
                board.alter(Alteration::default().keep(keep)).await.unwrap();
            }
            13 | 14 => f.walk().await,
            _ => {
                let scores: Vec<_> =
                    (0..=below(9)).map(|_| (below(MEMBERS), 1 + below(3) as i64)).collect();
                for &(member, points) in &scores {
                    rounds[0].add(member, tiers[member as usize], points);
                }
                board.submit_unranked(Mode::Add, scores).await.unwrap();
            }
        }
        rounds.truncate(keep as usize + 1);
        assert_eq!(board.info().await.unwrap().unwrap().periods.len(), rounds.len());
        for ago in [0, ago.min(rounds.len() - 1)] {
            let board = board.period(period(ago));
            rounds[ago].assert_results(&board, below(10) as usize).await;
            rounds[ago].assert_view(&board, member, tiers[member as usize]).await;
        }
    }
    f.walk().await;
    assert_eq!(f.closings().await.len() as u64, closed);
}

#[tokio::test]
async fn cohorts_and_tiers_equal_those_of_an_eager_model() {
    for seed in 0..2 {
        run(seed, Cycle::Daily).await;
        run(seed + 100, Cycle::Season).await;
    }
}
