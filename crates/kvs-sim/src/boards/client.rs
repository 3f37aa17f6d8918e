//! The clients of the boards, and their writes.

use std::collections::BTreeSet;
use std::iter;
use std::time::Duration;

use kvs_check::board::{Period, Receipt, Submit};
use kvs_check::history::{Operation, Outcome};
use kvs_consistency::{Board, Executor, Leaderboard};
use kvs_core::{CallOptions, IdempotencyKey};
use kvs_sort::board::{BoardError, Column, Cycle, KEEP_MAX, Rules, Ties};
use tokio::time::sleep;

use super::{Kind, MEMBERS, period_of};
use crate::clock::ZONE;
use crate::random::Draw;
use crate::rules::Rule;
use crate::scenario::{Fault, Scenario};
use crate::world::{Phase, World};

/// The number of submits per member. Their sum is exact in an `f64`.
const BITS: u32 = 52;
/// A retry picks one of this many most recent attempts.
const NEWEST: usize = 16;
/// The longest pause between two calls, in milliseconds. It keeps the boards a small part of a run's work.
const PAUSE_MS_MAX: u64 = 500;
/// The window of the idempotency keys, which outlasts every suspend.
const WINDOW: Duration = IdempotencyKey::WINDOW_MAX;

/// A client that uses the boards through one node.
pub(crate) struct BoardClient {
    pub(super) world: World,
    entities: Executor,
    pub(super) node: usize,
    pub(super) draw: Draw,
}

impl BoardClient {
    /// Returns `None` in a scenario that is about records, or that disables a rule unrelated to boards.
    pub(crate) fn new(world: &World, entities: &Executor, node: usize, name: &str) -> Option<Self> {
        let Scenario { seed, once, has_boards, without, .. } = *world.scenario;
        let draw = Draw::new(seed, &format!("board client {name}"));
        let (world, entities) = (world.clone(), entities.clone());
        (has_boards && !once && matches!(without, None | Some(Rule::ConfirmedTime)))
            .then_some(Self { world, entities, node, draw })
    }

    /// Makes calls until the faults end.
    pub(crate) async fn work(self) {
        let mut is_declared = false;
        while self.world.phase() == Phase::Working {
            is_declared = is_declared || self.declare().await.is_ok();
            let kind =
                if is_declared && self.draw.chance(60) { Kind::Declared } else { Kind::Plain };
            match self.draw.below(20) {
                0 if is_declared => drop(self.declared().close_season().await),
                0..5 => self.read_some(kind).await,
                5..9 => self.retry_recent(kind).await,
                _ => self.submit_new(kind).await,
            }
            sleep(Duration::from_millis(self.draw.between(0, PAUSE_MS_MAX))).await;
        }
    }

    /// Retries this node's share of the submits without a reply, once each.
    pub(crate) async fn retry_unknown(&self) {
        if !keeps_ids(&self.world.scenario) {
            return;
        }
        for (kind, history) in self.world.boards.histories() {
            let with = |is_selected: fn(&Outcome<Receipt>) -> bool| -> BTreeSet<Submit> {
                let attempts = history.submits.iter().filter(|it| is_selected(&it.outcome));
                attempts.map(|it| it.command).collect()
            };
            let unknown = with(|outcome| *outcome == Outcome::Unknown);
            let answered = with(|outcome| matches!(outcome, Outcome::Ok(_)));
            for submit in unknown.difference(&answered) {
                if submit.member % self.world.scenario.nodes == self.node {
                    self.send(kind, *submit).await;
                }
            }
        }
    }

    pub(super) async fn declare(&self) -> Result<bool, BoardError> {
        // Months rather than days, because a clock that is a year ahead closes all periods in between.
        let periods = [Cycle::AllTime, Cycle::Monthly, Cycle::Season];
        let rules = Rules::new([Column::int("points")]).ties(Ties::Name).periods(periods);
        self.declared().declare(&rules.zone(ZONE).keep(KEEP_MAX)).await
    }

    pub(super) fn plain(&self) -> Leaderboard<usize> {
        self.entities.leaderboard(Kind::Plain.name()).with(self.options())
    }

    pub(super) fn declared(&self) -> Board<usize, i64> {
        self.entities.existing_board(Kind::Declared.name()).with(self.options())
    }

    fn options(&self) -> CallOptions {
        CallOptions::default().deadline(Duration::from_millis(self.draw.between(500, 5000)))
    }

    async fn submit_new(&self, kind: Kind) {
        let member = self.draw.index(MEMBERS);
        // No other task runs before `send` has recorded the attempt.
        let bit = self.world.boards.with_history(kind, |history| {
            let own = history.submits.iter().filter(|it| it.command.member == member);
            own.map(|it| it.command.bit + 1).max().unwrap_or(0)
        });
        if bit < BITS {
            self.send(kind, Submit { member, bit }).await;
        }
    }

    /// Repeats a recent submit of any client, preferably one that has no reply or is still in flight.
    async fn retry_recent(&self, kind: Kind) {
        let also_answered = self.draw.chance(30);
        let recent: Vec<_> = self.world.boards.with_history(kind, |history| {
            let recent = history.submits.iter().rev().take(NEWEST);
            recent
                .filter(|it| also_answered || it.answer().is_none())
                .map(|it| it.command)
                .collect()
        });
        match recent.get(self.draw.index(recent.len())) {
            Some(submit) if keeps_ids(&self.world.scenario) => self.send(kind, *submit).await,
            _ => self.submit_new(kind).await,
        }
    }

    /// Sends one attempt, and records it.
    async fn send(&self, kind: Kind, submit: Submit) {
        let World { boards, history: events, .. } = &self.world;
        let index = boards.with_history(kind, |history| {
            let (client, invoked) = (self.node as u64, events.event());
            let outcome = Outcome::Unknown;
            history.submits.push(Operation {
                client,
                invoked,
                returned: None,
                command: submit,
                outcome,
            });
            history.submits.len() - 1
        });
        let outcome = match self.add(kind, submit).await {
            Ok(receipt) => Outcome::Ok(receipt),
            Err(kvs_core::Outcome::NotApplied) => Outcome::NotApplied,
            Err(kvs_core::Outcome::Unknown) => Outcome::Unknown,
        };
        boards.with_history(kind, |history| {
            if let Some(attempt) = history.submits.get_mut(index) {
                (attempt.returned, attempt.outcome) = (Some(events.event()), outcome);
            }
        });
    }

    async fn add(&self, kind: Kind, submit: Submit) -> Result<Receipt, kvs_core::Outcome> {
        let Submit { member, bit } = submit;
        let key =
            IdempotencyKey::new(format!("{member}/{bit}")).and_then(|it| it.with_window(WINDOW));
        let options = self.options().idempotency_key(key.map_err(|error| error.outcome())?);
        let points = 1_i64 << bit;
        if kind == Kind::Plain {
            let added = self.plain().with(options).add(&member, points as f64).await;
            let score = added.map_err(|error| error.outcome())? as u64;
            return Ok(Receipt { rank: None, scores: vec![(Period::ALL_TIME, score)] });
        }
        let board = self.declared().with(options);
        let reply = board.add(&member, points).await.map_err(|error| error.outcome())?;
        let scores = iter::once(&reply).chain(&reply.other_periods);
        let scores =
            scores.map(|it| (period_of(it.period.id), it.score.map_or(0, i64::cast_unsigned)));
        Ok(Receipt { rank: reply.rank, scores: scores.collect() })
    }
}

/// Returns whether the ring remembers every id in this scenario, so that a retry is safe.
///
/// A window is measured by clocks. An owner that is far behind, and hasn't heard the others' time, makes it end early. So does a
/// majority that is far ahead.
pub(crate) fn keeps_ids(scenario: &Scenario) -> bool {
    let far_off = scenario.faults.iter().filter_map(|(_, fault)| match *fault {
        Fault::Clock(node, ms) if Duration::from_millis(ms.unsigned_abs()) > WINDOW => {
            Some((node, ms))
        }
        _ => None,
    });
    let far_off: BTreeSet<_> = far_off.collect();
    far_off.len() <= 1 && far_off.iter().all(|(_, ahead_ms)| *ahead_ms > 0)
}
