//! Clients submit to two leagues that share a feed, close seasons, correct scores and erase members.
//!
//! Each write of a member adds another power of 4, so a score shows how often each write was applied.

use std::collections::{BTreeMap, BTreeSet};

use async_trait::async_trait;
use futures_util::TryStreamExt;
use kvs_consistency::Board;
use kvs_core::codec::Json;
use kvs_core::{IdempotencyKey, Outcome};
use kvs_sort::board::{
    BoardError, ClosingWithWinners, Correction, Cycle, KEEP_MAX, League, Mode, Movement, Period,
    Results, Rules,
};
use parking_lot::Mutex;

use super::{Context, Workload};
use crate::boards::keeps_ids;
use crate::retry::eventually;

const BOARDS: [&str; 2] = ["leagues/a", "leagues/b"];
const MEMBERS: usize = 16;
/// Only the members below this number are erased.
const ERASABLE: usize = 3;
/// The number of writes per member whose sum fits into an `i64`.
const DIGITS: usize = 30;
const SEATS: u32 = 3;
const TIERS: u32 = 3;
const CLOSINGS: &str = "leagues/closings";

type Season = Results<usize, i64>;

#[derive(Debug, Default)]
pub(super) struct Leagues {
    writes: Mutex<Vec<Write>>,
    /// The members whose erasure was attempted.
    erased: Mutex<BTreeSet<usize>>,
    problems: Mutex<BTreeSet<String>>,
}

/// A submit or a correction on both boards.
#[derive(Clone, Copy, Debug)]
struct Write {
    member: usize,
    digit: usize,
    corrects: Option<Period>,
    effects: [Effect; 2],
}

/// What the clients know about a write on one board.
#[derive(Clone, Copy, Debug, Default)]
struct Effect {
    /// The number of attempts that may have been applied.
    attempts: u32,
    /// The time and the season of the first acknowledgement.
    acknowledged: Option<(u64, Period)>,
    is_erased: bool,
}

/// How many places of each cohort the closings list.
const WINNERS: u32 = SEATS - 1;

async fn declare(context: &Context) -> Result<Vec<Board<usize, i64>>, BoardError> {
    let league = League::new(SEATS).tiers(TIERS).promote(1).relegate(1);
    let rules = Rules::default().periods([Cycle::Season]).keep(KEEP_MAX).league(league);
    let (rules, mut boards) = (rules.closings(CLOSINGS).winners(WINNERS), Vec::new());
    for name in BOARDS {
        boards.push(context.entities.board(name, &rules).await?);
    }
    Ok(boards)
}

impl Leagues {
    /// Returns the index of the next write to send: a retry, a correction or a submit.
    fn choose(&self, context: &Context) -> Option<usize> {
        let (mut writes, draw) = (self.writes.lock(), &context.draw);
        let recent = writes.len().saturating_sub(1 + draw.index(12));
        let (member, corrects) = match (draw.below(10), writes.get(recent)) {
            (0..3, Some(_)) if keeps_ids(&context.world.scenario) => return Some(recent),
            (3, Some(Write { member, effects: [first, _], .. })) => {
                (*member, first.acknowledged.map(|(_, season)| season))
            }
            _ => (draw.index(MEMBERS), None),
        };
        let digit = writes.iter().filter(|it| it.member == member).count();
        (digit < DIGITS).then(|| {
            writes.push(Write { member, digit, corrects, effects: Default::default() });
            writes.len() - 1
        })
    }

    /// Sends one attempt, and records it.
    async fn write(&self, context: &Context) -> Option<()> {
        let index = self.choose(context)?;
        let Write { member, digit, corrects, .. } = *self.writes.lock().get(index)?;
        self.writes.lock().get_mut(index)?.effects.iter_mut().for_each(|it| it.attempts += 1);
        let key = IdempotencyKey::new(index.to_string()).ok()?;
        let key = key.with_window(IdempotencyKey::WINDOW_MAX).ok()?;
        let boards =
            context.entities.boards::<usize, i64>().with(context.options().idempotency_key(key));
        let entries = BOARDS.map(|name| (name.to_owned(), (member, 1_i64 << (2 * digit))));
        let updates = match corrects {
            Some(season) => {
                boards.correct_many(&Correction::new(Mode::Add, [season]), entries).await
            }
            None => boards.submit_many(Mode::Add, None, entries).await,
        };
        let updates = match updates {
            Err(BoardError::Incomplete { boards }) => boards,
            updates => updates.ok()?,
        };
        for (effect, update) in self.writes.lock().get_mut(index)?.effects.iter_mut().zip(updates) {
            match update.result {
                Ok(reply) => {
                    effect
                        .acknowledged
                        .get_or_insert((context.world.time.ms(), reply.periods.first()?.0.id));
                }
                Err(error) => effect.attempts -= u32::from(error.outcome() == Outcome::NotApplied),
            }
        }
        Some(())
    }

    async fn erase(&self, context: &Context) {
        let (member, began_ms) = (context.draw.index(ERASABLE), context.world.time.ms());
        self.erased.lock().insert(member);
        let boards = context.entities.boards::<usize, i64>().with(context.options());
        if boards.erase_all("leagues/", &member).await.is_ok() {
            let mut writes = self.writes.lock();
            for effect in
                writes.iter_mut().filter(|it| it.member == member).flat_map(|it| &mut it.effects)
            {
                effect.is_erased |= effect.acknowledged.is_some_and(|(ms, _)| ms < began_ms);
            }
        }
    }

    /// Reads and checks all seasons and closings.
    async fn audit(&self, context: &Context) -> Result<(), BoardError> {
        for (index, (board, name)) in declare(context).await?.into_iter().zip(BOARDS).enumerate() {
            let mut seasons = Vec::<Season>::new();
            while seasons.last().is_none_or(|it| it.period.is_closed) {
                let next = Period::season(seasons.len() as u32 + 1);
                seasons.push(board.period(next).results(0, 1_000).await?);
            }
            board.publish_closings().await?;
            let feed = context.entities.feed::<Json<ClosingWithWinners>>(CLOSINGS).all(None);
            let mut feed: Vec<_> = feed.map_ok(|it| it.value.0).try_collect().await?;
            feed.retain(|it| it.closing.board == name);
            let closings = Vec::from_iter(feed.iter().map(|it| it.closing.period));

            let mut problems = [check_cohorts(&seasons), self.check_sums(index, &seasons)].concat();
            if !closings.iter().eq(seasons.iter().rev().skip(1).map(|it| &it.period.id)) {
                problems.push(format!(
                    "season {} is open after the closings {closings:?}",
                    seasons.len()
                ));
            }
            let (announced, erased) = (feed.iter().rev().zip(&seasons), self.erased.lock().clone());
            problems.extend(announced.filter_map(|it| check_winners(it.0, it.1, &erased)));
            self.problems.lock().extend(problems.iter().map(|it| format!("{name}: {it}")));
        }
        Ok(())
    }

    fn check_sums(&self, board: usize, seasons: &[Season]) -> Vec<String> {
        // The seasons that have counted each member's digits.
        let mut counted = BTreeMap::<_, Vec<Period>>::new();
        for season in seasons {
            for entry in season.cohorts.iter().flat_map(|it| &it.entries) {
                for digit in 0..=DIGITS {
                    for _ in 0..(entry.score >> (2 * digit)) & 3 {
                        counted.entry((entry.member, digit)).or_default().push(season.period.id);
                    }
                }
            }
        }
        let mut problems = Vec::new();
        for write in &*self.writes.lock() {
            let Some(effect) = write.effects.get(board) else { continue };
            let found = counted.remove(&(write.member, write.digit)).unwrap_or_default();
            let expected = write.corrects.or(effect.acknowledged.map(|(_, season)| season));
            let is_valid = match found[..] {
                [] => effect.acknowledged.is_none() || self.erased.lock().contains(&write.member),
                [season] => {
                    effect.attempts > 0
                        && !effect.is_erased
                        && expected.is_none_or(|it| it == season)
                }
                _ => false,
            };
            if !is_valid {
                problems.push(format!("{write:?} was counted in {found:?}"));
            }
        }
        problems.extend(counted.iter().map(|it| format!("no write explains {it:?}")));
        problems
    }
}

/// Checks that no place and no member wins twice, and that the winners are the best of each cohort, unless the season was
/// corrected. A member that submits while it is being `erased` may keep its score and still be taken off the winners.
fn check_winners(
    entry: &ClosingWithWinners,
    season: &Season,
    erased: &BTreeSet<usize>,
) -> Option<String> {
    let found = Vec::from_iter(entry.winners.iter().map(|it| {
        ((it.tier, it.cohort, it.rank), it.member.as_u64().map(|it| it as usize), it.movement)
    }));
    let best = season.cohorts.iter().flat_map(|cohort| {
        cohort.entries.iter().take(WINNERS as usize).map(|it| {
            ((Some(cohort.tier), Some(cohort.number), it.rank), Some(it.member), Some(it.movement))
        })
    });
    let best =
        best.filter(|it| found.contains(it) || it.1.is_none_or(|member| !erased.contains(&member)));
    let is_right = found.is_sorted_by(|one, next| one.0 < next.0)
        && BTreeSet::from_iter(found.iter().map(|it| it.1)).len() == found.len()
        && (season.revision > 0 || best.eq(found.iter().copied()));
    (!is_right).then(|| format!("the wrong winners {found:?}: {season:?}"))
}

/// Checks seats, moves and tiers. An erased member has no earlier entries, and starts in tier 1 again.
fn check_cohorts(seasons: &[Season]) -> Vec<String> {
    let (mut tiers, mut problems) = (BTreeMap::new(), Vec::new());
    for season in seasons {
        let mut check = |is_valid: bool, problem: &str| {
            if !is_valid {
                problems.push(format!("{problem}: {season:?}"));
            }
        };
        let (mut seated, is_revised) = (BTreeSet::new(), season.revision > 0);
        for cohort in &season.cohorts {
            let is_last = season
                .cohorts
                .iter()
                .all(|it| it.tier != cohort.tier || it.number <= cohort.number);
            let least = if is_last || is_revised { 1 } else { SEATS };
            check(
                (least..=SEATS).contains(&(cohort.entries.len() as u32)),
                "a cohort has the wrong size",
            );
            for entry in &cohort.entries {
                check(seated.insert(entry.member), "a member has two seats");
                let movement = match (entry.rank, cohort.tier) {
                    (1, ..TIERS) => Movement::Up,
                    (SEATS, 2..) => Movement::Down,
                    _ => Movement::Stay,
                };
                check(is_revised || entry.movement == movement, "a move doesn't follow the rank");
                let next = cohort.tier + u32::from(entry.movement == Movement::Up)
                    - u32::from(entry.movement == Movement::Down);
                let tier = tiers.insert(entry.member, next).unwrap_or(1);
                check(tier == cohort.tier, "a tier doesn't follow the last move");
            }
        }
        check(seated.len() as u64 == season.period.members, "a member has no seat");
    }
    problems
}

#[async_trait]
impl Workload for Leagues {
    async fn work(&self, context: &Context) {
        let mut boards = Vec::<Board<usize, i64>>::new();
        while context.is_working() {
            match (context.draw.below(25), boards.get(context.draw.index(BOARDS.len())).cloned()) {
                (_, None) => boards = declare(context).await.unwrap_or_default(),
                (0..3, Some(board)) => drop(board.with(context.options()).close_season().await),
                (3, _) => self.erase(context).await,
                _ => self.write(context).await.unwrap_or_default(),
            }
            context.pause(300).await;
        }
    }

    async fn read(&self, context: &Context) {
        if let Err(error) = eventually(|| self.audit(context)).await {
            self.problems.lock().insert(format!("the leagues can't be read: {error}"));
        }
    }

    fn violations(&self) -> Vec<String> {
        self.problems.lock().iter().cloned().collect()
    }

    fn acknowledged(&self) -> usize {
        self.writes
            .lock()
            .iter()
            .flat_map(|it| it.effects)
            .filter(|it| it.acknowledged.is_some())
            .count()
    }

    fn history(&self) -> Vec<String> {
        self.writes.lock().iter().map(|write| format!("{write:?}")).collect()
    }
}
