//! Follows the [transactions across buckets](kvs_core::internal::two_phase) through the entries of a backup.
//!
//! A branch is prepared, decided and finished, in that order. But the decision is in another bucket's log, so a reader may meet
//! it at any point.

use std::collections::BTreeMap;

use kvs_core::Result;
use kvs_core::codec::Bytes;
use kvs_core::entity::changelog;
use kvs_core::internal::two_phase::{BranchId, Intent, Row};
use kvs_rng::log::Writes;
use serde::{Deserialize, Serialize};

use super::error::{ShippingError, refused, time};

/// What a log entry does to a branch.
pub(super) enum Step {
    Prepare(Intent),
    Decide,
    /// Deletes the intent and writes its rows. Without an intent, it repeats an earlier finish or abort.
    Finish,
    Abort,
}

/// Returns the steps among the writes of an entry.
pub(super) fn steps_in(writes: &Writes) -> Result<Vec<(BranchId, Step)>> {
    let mut steps = Vec::new();
    // A flush only repeats the decisions that it keeps.
    for part in writes.parts().filter(|_| !writes.is_flush()) {
        let (log, mut rows) = (part.entity()?, Vec::new());
        if changelog::is_name(log) {
            part.for_each(|key, value| rows.extend(Row::decode(log, key, value).transpose()))?;
            add_steps(log, rows.into_iter().collect::<Result<_>>()?, &mut steps);
        }
    }
    Ok(steps)
}

/// Returns whether an entry has data that no earlier entry implies. A finish only carries out a decision.
pub(super) fn has_new_data(writes: &Writes) -> Result<bool> {
    let steps = steps_in(writes)?;
    if !steps.is_empty() {
        return Ok(steps.iter().any(|(_, step)| matches!(step, Step::Decide)));
    }
    let has_entity = writes.parts().any(|part| !part.entity().is_ok_and(changelog::is_name));
    Ok(has_entity || writes.is_flush() || writes.records().is_some())
}

fn add_steps(log: &[u8], rows: Vec<Row>, steps: &mut Vec<(BranchId, Step)>) {
    let branch = |id| BranchId { log: Bytes(log.to_vec()), id };
    for row in &rows {
        if let Row::Intent(id, None) = *row {
            let step = if Intent::is_aborted(id, &rows) { Step::Abort } else { Step::Finish };
            steps.push((branch(id), step));
        }
    }
    for row in rows {
        match row {
            Row::Intent(id, Some(intent)) => steps.push((branch(id), Step::Prepare(intent))),
            Row::Decision(_, Some(decision)) => {
                steps.extend(decision.branches.into_iter().map(|it| (it, Step::Decide)));
            }
            Row::Intent(_, None) | Row::Decision(_, None) => {}
        }
    }
}

/// The branches of which a replay has seen some steps, but not all.
#[derive(Default)]
pub(super) struct Intents(BTreeMap<BranchId, Branch>);

#[derive(Default)]
struct Branch {
    /// From the prepare until the finish.
    intent: Option<Intent>,
    decided_ms: Option<u64>,
    finished_ms: Option<u64>,
}

/// A branch that has a step without the one before it. A standby stores it as JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Torn {
    log: Vec<u8>,
    id: u64,
    /// Whether that step is the decision. Otherwise it is the finish.
    is_decided: bool,
    /// The time of that step.
    pub(super) time_ms: u64,
}

impl Intents {
    /// Records an intent or a decision of the base.
    pub(super) fn add_base_row(&mut self, log: &[u8], key: &[u8], value: &[u8]) -> Result<()> {
        let mut steps = Vec::new();
        add_steps(log, Vec::from_iter(Row::decode(log, key, Some(value))?), &mut steps);
        self.add(steps, 0);
        Ok(())
    }

    /// Forgets the decided branches that had finished before the base.
    pub(super) fn end_base(&mut self) {
        self.0.retain(|_, branch| branch.intent.is_some());
    }

    /// Records the steps of an entry.
    pub(super) fn add(&mut self, steps: Vec<(BranchId, Step)>, time_ms: u64) {
        for (id, step) in steps {
            let mut branch = self.0.remove(&id).unwrap_or_default();
            match step {
                Step::Prepare(intent) => branch.intent = Some(intent),
                Step::Decide => branch.decided_ms = Some(time_ms),
                Step::Finish if branch.intent.take().is_some() => {
                    branch.finished_ms = Some(time_ms)
                }
                Step::Finish => {}
                Step::Abort => branch.intent = None,
            }
            if branch.intent.is_some()
                || branch.decided_ms.is_some() != branch.finished_ms.is_some()
            {
                self.0.insert(id, branch);
            }
        }
    }

    /// Returns the torn branches, the earliest first.
    pub(super) fn torn(&self) -> Vec<Torn> {
        let without_intent = self.0.iter().filter(|(_, it)| it.intent.is_none());
        let mut torn = Vec::from_iter(without_intent.filter_map(|(id, it)| {
            let (time_ms, is_decided) =
                (it.decided_ms.or(it.finished_ms)?, it.decided_ms.is_some());
            Some(Torn { log: id.log.0.clone(), id: id.id, is_decided, time_ms })
        }));
        torn.sort_by_key(|it| it.time_ms);
        torn
    }

    /// Records the branches that were [torn](Self::torn) at the base.
    pub(super) fn add_torn(&mut self, torn: &[Torn]) {
        for Torn { log, id, is_decided, time_ms } in torn.iter().cloned() {
            let (decided_ms, finished_ms) =
                (is_decided.then_some(time_ms), (!is_decided).then_some(time_ms));
            let branch = Branch { intent: None, decided_ms, finished_ms };
            self.0.insert(BranchId { log: Bytes(log), id }, branch);
        }
    }

    /// Returns the intents that a decision names.
    ///
    /// # Errors
    /// Fails if the entries have a step without the one before it, because their stamps are wrong or a bucket has lost entries.
    pub(super) fn committed(self) -> Result<Vec<(BranchId, Intent)>, ShippingError> {
        if let Some(first_ms) = self.torn().first().map(|it| it.time_ms) {
            return Err(refused(format!(
                "the backup has only a part of a transaction at that time; use --until {}. If a bucket lost its majority \
                 then, every later time is refused until the next base, so take one with `kvs dump now`. Otherwise the \
                 transaction's steps are dated out of order, and a slightly later time works too",
                time(first_ms.saturating_sub(1))
            )));
        }
        let decided = self.0.into_iter().filter(|(_, branch)| branch.decided_ms.is_some());
        Ok(decided.filter_map(|(id, branch)| Some((id, branch.intent?))).collect())
    }
}

#[cfg(test)]
pub(super) mod tests {
    use std::sync::Arc;

    use kvs_core::internal::two_phase::{Decision, Prepared};
    use kvs_core::{Batch, Value};

    use super::*;

    /// Returns the entry of a step, by its initial, of a transaction that writes the key `wallet`. `x` forgets the decision.
    pub(in crate::archive::shipping) fn entry(step: char) -> Writes {
        let [home, branch] =
            [1, 2].map(|id| BranchId { log: Bytes(changelog::name(id).to_vec()), id: id.into() });
        let (wallet, rows) = (Arc::<[u8]>::from(*b"wallet"), Batch::new().put([], "9"));
        let entities = vec![Prepared::new(&wallet, false, rows.clone())];
        let intent =
            Intent { home: home.clone(), intents: 1, time_ms: 0, entities, events: vec![] };
        let decision = Decision { branches: vec![branch.clone()] };
        let writes = match step {
            'p' => {
                vec![(branch.log(), Batch::new().put(Intent::key(2), intent.to_bytes().unwrap()))]
            }
            'd' => {
                vec![(home.log(), Batch::new().put(Decision::key(1), decision.to_bytes().unwrap()))]
            }
            'f' => vec![(branch.log(), Batch::new().delete(Intent::key(2))), (wallet, rows)],
            'a' => vec![(branch.log(), Intent::abort(2))],
            _ => vec![(home.log(), Batch::new().delete(Decision::key(1)))],
        };
        Writes::group(&writes).unwrap()
    }

    /// Returns the number of intents to apply after the rows of `base` and the entries of `log`, or `None` for a bad cut.
    fn replay(base: &str, log: &str) -> Option<usize> {
        let mut intents = Intents::default();
        for writes in base.chars().map(entry) {
            let name = writes.entity().unwrap();
            let add =
                |key, value: Option<_>| intents.add_base_row(name, key, value.unwrap()).unwrap();
            writes.for_each(add).unwrap();
        }
        intents.end_base();
        log.chars().for_each(|step| intents.add(steps_in(&entry(step)).unwrap(), 9));
        intents.committed().ok().map(|committed| committed.len())
    }

    #[test]
    fn an_intent_is_applied_between_its_decision_and_its_finish() {
        for log in ["", "p", "pa", "a", "paf", "pdf", "dpf", "pfd", "dxpff", "pffdx"] {
            assert_eq!(replay("", log), Some(0), "{log}");
        }
        for (base, log) in [("d", ""), ("d", "fx"), ("p", "fd"), ("dp", "xf"), ("p", "a")] {
            assert_eq!(replay(base, log), Some(0), "{base}, {log}");
        }
        for (base, log) in [("", "pd"), ("", "dp"), ("", "pdx"), ("p", "d"), ("dp", "")] {
            assert_eq!(replay(base, log), Some(1), "{base}, {log}");
        }
    }

    #[test]
    fn a_lost_intent_is_refused_until_the_next_base() {
        let mut intents = Intents::default();
        intents.add(steps_in(&entry('d')).unwrap(), 9);
        let refusal = intents.committed().unwrap_err().to_string();
        assert!(
            refusal.contains("lost its majority") && refusal.contains("kvs dump now"),
            "{refusal}"
        );
        assert_eq!(replay("d", "x"), Some(0));
    }

    #[test]
    fn a_stored_torn_branch_is_completed_by_its_missing_steps() {
        for (before, after, is_decided) in [("d", "pf", true), ("pf", "d", false)] {
            let add = |intents: &mut Intents, log: &str| {
                log.chars().for_each(|step| intents.add(steps_in(&entry(step)).unwrap(), 9));
            };
            let (mut first, mut second) = (Intents::default(), Intents::default());
            add(&mut first, before);
            let (json, log) = (serde_json::to_value(first.torn()).unwrap(), changelog::name(2));
            let expected = serde_json::json!([
                { "log": log.to_vec(), "id": 2, "is_decided": is_decided, "time_ms": 9 }
            ]);
            assert_eq!(json, expected);
            second.add_torn(&serde_json::from_value::<Vec<Torn>>(json).unwrap());
            assert_eq!(second.torn(), first.torn());
            add(&mut second, after);
            assert!(second.torn().is_empty());
        }
    }

    #[test]
    fn only_a_decision_adds_data() {
        assert_eq!(
            String::from_iter("pdfax".chars().filter(|it| has_new_data(&entry(*it)).unwrap())),
            "d"
        );
    }

    #[test]
    fn a_step_without_the_one_before_it_is_refused() {
        for (base, log) in [("", "d"), ("", "dx"), ("", "pf"), ("", "pff"), ("p", "f")] {
            assert_eq!(replay(base, log), None, "{base}, {log}");
        }
    }
}
