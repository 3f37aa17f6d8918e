//! The properties that must hold in every state.

use super::World;
use super::bucket::{Bucket, Row, State};
use super::coordinator::Phase;

/// Recovery needs far fewer steps.
const RECOVERY_STEPS_MAX: usize = 64;

/// `Err` names the violated property.
type Checked<T = ()> = Result<T, &'static str>;

fn ensure(holds: bool, property: &'static str) -> Checked {
    holds.then_some(()).ok_or(property)
}

impl World {
    pub(super) fn check(&self) -> Checked {
        ensure(!self.is_deadlocked(), "there is no deadlock")?;
        ensure(self.are_views_fresh(), "a read sees every acknowledged write")?;
        let mut abandoned = self.clone();
        self.transactions().for_each(|id| abandoned.stop(id, Phase::Stopped));
        self.check_rows(&abandoned.recover()?, true)?;
        let committed = self.buckets.iter().map(Bucket::committed);
        self.check_rows(&self.restarted(committed).recover()?, true)?;
        let Some(cut) = self.buckets.iter().map(|it| it.cut).collect::<Option<Vec<_>>>() else {
            return Ok(());
        };
        let archive = self.archive(&cut);
        self.check_rows(&archive, false)?;
        let standby = self.restarted(cut.into_iter()).recover()?;
        ensure(standby == archive, "a promoted standby has the rows of the archive")
    }

    /// Returns the system after all buckets have failed over to `states`.
    fn restarted(&self, states: impl Iterator<Item = State>) -> Self {
        let mut world = self.clone();
        states.enumerate().for_each(|(bucket, state)| world.fail_over(bucket, state));
        // A deposed home's coordinator gives up eventually.
        self.transactions().for_each(|id| world.stop(id, Phase::Stopped));
        world
    }

    /// Returns whether two transactions wait for each other, and neither will give up soon.
    fn is_deadlocked(&self) -> bool {
        let blocker = |id: usize| {
            let gives_up = self.setting.plans[id].locks_home_last && self.setting.rules.short_waits;
            let lock = self.buckets[self.awaited(id).filter(|_| !gives_up)?].lock?;
            (lock.id != id).then_some(lock.id)
        };
        self.transactions().any(|id| blocker(id).and_then(blocker) == Some(id))
    }

    /// Checks what a read without a lock would return now.
    fn are_views_fresh(&self) -> bool {
        self.buckets.iter().enumerate().all(|(index, bucket)| {
            let State { row, intents, .. } = bucket.committed();
            let is_due =
                |id: &usize| self.is_acknowledged(*id) && self.setting.plans[*id].writes(index);
            self.setting.rules.waiting_views && intents.iter().any(Option::is_some)
                || self.transactions().filter(is_due).all(|id| row.0[id] > 0)
        })
    }

    /// Loses all messages, and returns the rows once the owners have recovered without further faults.
    fn recover(mut self) -> Checked<Vec<Row>> {
        (self.setting.failovers, self.setting.power_failures) = (0, 0);
        self.settle();
        self.network.clear();
        let mut steps = Vec::new();
        for _ in 0..RECOVERY_STEPS_MAX {
            steps.clear();
            self.recovery_steps(&mut steps);
            let Some(step) = steps.first() else { break };
            self.take(*step);
        }
        ensure(self.is_idle(), "recovery frees all keys without a client")?;
        Ok(self.buckets.iter().map(|bucket| bucket.state.row).collect())
    }

    /// Returns the rows of an archive of `cut`.
    fn archive(&self, cut: &[State]) -> Vec<Row> {
        let row = |(branch, state): (usize, &State)| {
            let decided = self.transactions().find_map(|id| {
                let (intent, home) = (state.intents[id]?, cut[self.setting.plans[id].home]);
                intent.row.filter(|_| self.commits(home, id, branch, intent))
            });
            decided.filter(|_| self.setting.rules.archived_intents).unwrap_or(state.row)
        };
        cut.iter().enumerate().map(row).collect()
    }

    /// Checks that `rows` result from atomic transactions in a serial order. If it `keeps_replies`, these include all
    /// acknowledged ones.
    fn check_rows(&self, rows: &[Row], keeps_replies: bool) -> Checked {
        let mut order = Vec::new();
        for id in self.transactions() {
            let plan = self.setting.plans[id];
            let counts = || (0..rows.len()).filter(|it| plan.writes(*it)).map(|it| rows[it].0[id]);
            ensure(counts().all(|count| count <= 1), "a transaction counts once")?;
            ensure(counts().min() == counts().max(), "a transaction is atomic")?;
            let is_due = keeps_replies && self.is_acknowledged(id);
            ensure(!is_due || counts().all(|count| count == 1), "no acknowledged write is lost")?;
            order.extend((is_due || counts().any(|count| count == 1)).then_some(id));
        }
        // There are at most two transactions.
        let is_serial =
            self.explains(order.iter(), rows) || self.explains(order.iter().rev(), rows);
        ensure(is_serial, "transactions are strictly serializable")
    }

    /// Returns whether running the transactions in `order` respects real time, and gives their reads and `rows`.
    fn explains<'a>(&self, order: impl Iterator<Item = &'a usize>, rows: &[Row]) -> bool {
        let (mut serial, mut previous) = (vec![Row::default(); rows.len()], None::<usize>);
        for &id in order {
            if previous.replace(id).is_some_and(|previous| self.coordinators[previous].follows[id])
            {
                return false;
            }
            let plan = self.setting.plans[id];
            for (bucket, row) in serial.iter_mut().enumerate().take(plan.keys.len()) {
                if self.coordinators[id].grants[bucket].map(|grant| grant.row) != Some(*row) {
                    return false;
                }
                if plan.writes(bucket) {
                    *row = row.written_by(id);
                }
            }
        }
        serial == rows
    }
}
