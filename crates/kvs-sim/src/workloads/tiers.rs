//! Operators take new leagues through a script that sets tiers, changes the rules and replaces a closed season.
//!
//! A league is abandoned after a step with an unknown outcome. At the end, it must be in the state before or after that step.

use std::collections::BTreeMap;

use async_trait::async_trait;
use futures_util::future::join_all;
use kvs_consistency::Board;
use kvs_core::Outcome;
use kvs_sort::board::{Alteration, BoardError, Cycle, League, Mode, Period, Rules};
use parking_lot::Mutex;

use super::{Context, Workload};
use crate::retry::eventually;

#[derive(Clone, Copy)]
enum Step {
    Declare,
    SetTiers(&'static [(u8, u32)]),
    Submit(&'static [(u8, i64)]),
    /// Adds a tier, and relegates inactive members.
    Alter,
    Close(u32),
    /// Replaces season 1 with one entry.
    Replace(u8),
}

/// The tiers of the three members, the league's number of tiers, and the readable seasons' total members and revisions.
type State = ([u32; 3], u32, u64, u64);

/// Each step, and the state that it leads to.
const SCRIPT: [(Step, State); 9] = [
    (Step::Declare, ([1, 1, 1], 3, 0, 0)),
    (Step::Submit(&[(1, 5), (2, 4)]), ([1, 1, 1], 3, 2, 0)),
    (Step::SetTiers(&[(0, 3), (1, 2), (2, 2)]), ([3, 2, 2], 3, 2, 0)),
    (Step::Alter, ([3, 2, 2], 4, 2, 0)),
    (Step::Close(1), ([3, 3, 2], 4, 2, 0)),
    (Step::Replace(2), ([3, 3, 2], 4, 1, 1)),
    (Step::SetTiers(&[(2, 4)]), ([3, 3, 4], 4, 1, 1)),
    (Step::Submit(&[(0, 1)]), ([3, 3, 4], 4, 2, 1)),
    (Step::Close(2), ([4, 2, 3], 4, 1, 0)),
];

impl Step {
    async fn run(self, board: Board<u8, i64>) -> Result<(), BoardError> {
        match self {
            Self::Declare => {
                let rules = Rules::default().periods([Cycle::Season]).keep(1);
                board.declare(&rules.league(League::new(2).tiers(3).promote(1))).await.map(drop)
            }
            Self::SetTiers(tiers) => board.set_tiers(tiers.to_vec()).await.map(drop),
            Self::Submit(scores) => board.submit_all(Mode::Set, scores.to_vec()).await.map(drop),
            Self::Alter => {
                board.alter(Alteration::default().tiers(4).relegate_inactive(true)).await.map(drop)
            }
            Self::Close(season) => {
                board.period(Period::season(season)).close_season().await.map(drop)
            }
            Self::Replace(member) => {
                let mut new = board.period(Period::season(1)).replacement().await?;
                new.add((member, 9).into()).await?;
                new.finish().await.map(drop)
            }
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Tiers {
    leagues: Mutex<BTreeMap<String, Progress>>,
    problems: Mutex<Vec<String>>,
}

#[derive(Clone, Copy, Debug)]
struct Progress {
    /// The number of acknowledged steps.
    done: usize,
    /// Whether the next step may have been applied.
    is_unknown: bool,
}

impl Progress {
    fn allows(self, state: Option<State>) -> bool {
        let after = |steps: usize| SCRIPT.get(steps.checked_sub(1)?).map(|(_, state)| *state);
        state == after(self.done) || (self.is_unknown && state == after(self.done + 1))
    }
}

async fn state(context: &Context, name: &str) -> Result<Option<State>, BoardError> {
    let board = context.entities.existing_board::<u8, i64>(name);
    let Some(info) = board.info().await? else { return Ok(None) };
    let mut tiers = [0; 3];
    for (tier, member) in tiers.iter_mut().zip(0_u8..) {
        *tier = board.cohort(&member).await?.tier;
    }
    let highest = info.rules.league_rules().map_or(0, |league| league.tiers);
    let members = info.periods.iter().map(|period| period.members).sum();
    Ok(Some((tiers, highest, members, info.revisions.iter().sum())))
}

impl Tiers {
    async fn run_league(&self, context: &Context) {
        let name = format!("tiers/{}", context.world.next_id());
        let mut progress = Progress { done: 0, is_unknown: false };
        while let Some((step, _)) = SCRIPT.get(progress.done)
            && !progress.is_unknown
            && context.is_working()
        {
            self.leagues.lock().insert(name.clone(), Progress { is_unknown: true, ..progress });
            match step.run(context.entities.existing_board(&*name).with(context.options())).await {
                Ok(()) => progress.done += 1,
                Err(error) => progress.is_unknown = error.outcome() != Outcome::NotApplied,
            }
            self.leagues.lock().insert(name.clone(), progress);
            context.pause(800).await;
        }
    }
}

#[async_trait]
impl Workload for Tiers {
    async fn work(&self, context: &Context) {
        while context.is_working() {
            self.run_league(context).await;
        }
    }

    async fn read(&self, context: &Context) {
        let leagues = self.leagues.lock().clone();
        let audits = leagues.into_iter().map(|(name, progress)| async move {
            let found = eventually(|| state(context, &name)).await;
            if !found.as_ref().is_ok_and(|state| progress.allows(*state)) {
                self.problems.lock().push(format!("{name} has {found:?} after {progress:?}"));
            }
        });
        join_all(audits).await;
    }

    fn violations(&self) -> Vec<String> {
        self.problems.lock().clone()
    }

    fn acknowledged(&self) -> usize {
        self.leagues.lock().values().map(|progress| progress.done).sum()
    }

    fn history(&self) -> Vec<String> {
        self.leagues.lock().iter().map(|(name, progress)| format!("{name}: {progress:?}")).collect()
    }
}
