//! Random calls on a league, against a model that moves all members at each closing.

use std::collections::BTreeMap;

use kvs_consistency::Board;
use kvs_core::env::{Random, SeededRandom};
use kvs_sort::board::{
    Alteration, Cohort, Correction, Cycle, League, Mode, Movement, Period, Rules,
};

use super::{DAY, FRIDAY, Fixture, assert_refused, refusal};

const MEMBERS: u64 = 12;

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
    rules: Rules,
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

    fn league(&self) -> League {
        self.rules.league_rules().unwrap()
    }

    fn take_seat(&mut self, tier: u32) -> (u32, u64) {
        *self.taken.entry(tier).or_default() += 1;
        (tier, self.taken[&tier].div_ceil(self.league().cohort.into()))
    }

    fn add(&mut self, member: u64, tier: u32, points: i64) {
        let row = self.remove(member).unwrap_or_else(|| Row {
            member,
            cohort: self.take_seat(tier),
            score: 0,
            final_move: None,
        });
        self.rows.push(Row { score: row.score + points, ..row });
        self.rows.sort_by_key(|row| -row.score);
    }

    fn tables(&self) -> BTreeMap<(u32, u64), Table> {
        let League { cohort, tiers, promote, relegate, .. } = self.league();
        let minimum = self.rules.league_options().promote_min.map_or(f64::MIN, |it| it.to_f64());
        let mut tables = BTreeMap::<_, Table>::new();
        for row in &self.rows {
            let table = tables.entry(row.cohort).or_default();
            let movement = match (table.len() as u32 + 1, row.cohort.0) {
                (place, tier)
                    if place <= promote && tier < tiers && row.score as f64 >= minimum =>
                {
                    Movement::Up
                }
                (place, 2..) if place + relegate > cohort => Movement::Down,
                _ => Movement::Stay,
            };
            table.push((row.member, row.score, row.final_move.unwrap_or(movement)));
        }
        tables
    }

    fn close(&mut self, tiers: &mut [u32]) {
        for (member, tier) in (0..).zip(&mut *tiers) {
            let falls =
                self.rules.league_options().relegate_inactive && self.position(member).is_none();
            *tier -= u32::from(falls && *tier > 1);
        }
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
            assert!(page.cohorts.len() <= (page_size / self.league().cohort as usize).max(1));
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
    let league =
        [League::new(3).tiers(3).promote(1).relegate(1), League::new(3)][seed as usize % 2];
    let declared = Rules::default().periods([cycle]).keep(2).league(league);
    let mut rules = declared.clone();
    let board = f.kvs.board::<u64, i64>("b", &rules).await.unwrap();
    let period = |ago: usize| Period::open(cycle).ago(ago as u32);

    // The readable periods, newest first.
    let mut rounds = vec![Round { rules: rules.clone(), ..Round::default() }];
    let (mut tiers, mut keep, mut closed) = ([1_u32; MEMBERS as usize], 2_u32, 0_u64);
    for step in 0..300 {
        let (call, member, ago) = (below(31), below(MEMBERS), below(rounds.len() as u64) as usize);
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
                    rounds.insert(0, Round { rules: rules.clone(), ..Round::default() });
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
                (rounds[0].rows, rounds[0].taken) = Default::default();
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
            15..19 => {
                let (round, tier) = (&mut rounds[0], 1 + below(8) as u32);
                let reply = board.set_tier(&member, tier).await;
                if tier > round.league().tiers {
                    assert_refused(reply, "has no tier");
                    continue;
                }
                let before = std::mem::replace(&mut tiers[member as usize], tier);
                assert_eq!(reply.unwrap(), before);
                if let Some(at) = round.position(member).filter(|_| tier != before) {
                    round.rows[at].cohort = round.take_seat(tier);
                }
            }
            19 => {
                let [cohort, tiers, promote, relegate] =
                    [3, rounds[0].league().tiers + 1, 1, 0].map(|least| least + below(2) as u32);
                let (falls, minimum) = (below(2) == 0, (below(2) == 0).then_some(3.into()));
                let change = Alteration::default()
                    .cohort(cohort)
                    .tiers(tiers)
                    .promote(promote)
                    .relegate(relegate);
                board.alter(change.relegate_inactive(falls).promote_min(minimum)).await.unwrap();
                let league = League::new(cohort).tiers(tiers).promote(promote).relegate(relegate);
                rules = declared.clone().league(league).relegate_inactive(falls);
                rules = minimum.into_iter().fold(rules, Rules::promote_min);
                assert!(!board.declare(&declared).await.unwrap());
            }
            20 | 21 if ago > 0 => {
                let (round, mut new) =
                    (&mut rounds[ago], board.period(period(ago)).replacement().await.unwrap());
                round.rows.retain(|_| below(4) > 0);
                for row in &mut round.rows {
                    row.score = below(5) as i64;
                    new.add((row.member, row.score).into()).await.unwrap();
                }
                assert_eq!(new.finish().await.unwrap(), round.rows.len() as u64);
                round.rows.sort_by_key(|row| -row.score);
                round.revision += 1;
            }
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
        let info = board.info().await.unwrap().unwrap();
        assert_eq!(info.periods.len(), rounds.len());
        for (ago, round) in rounds.iter().enumerate() {
            assert_eq!(info.rules_in(period(ago)), round.rules.clone().keep(keep));
        }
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
