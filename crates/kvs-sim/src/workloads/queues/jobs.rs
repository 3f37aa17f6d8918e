//! The record of all jobs and their deliveries, and its check.

use std::collections::{BTreeMap, BTreeSet};

use kvs_check::history::Outcome;
use kvs_core::{CommandId, Database};

/// How a job left its queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Delivery {
    /// By the call with this number. Its retries are the same delivery.
    Call(u64),
    /// By a transaction, to this index of the list of finished jobs.
    Moved(usize),
    /// By a claim of a pending entry, which may repeat a delivery.
    Claimed,
}

#[derive(Debug)]
pub(super) struct Job {
    database: Database,
    pushed: Outcome<()>,
    deliveries: BTreeSet<Delivery>,
    /// The event at which a consumer's acknowledgement succeeded.
    finished: Option<u64>,
}

/// A pop of one job that has no reply yet.
#[derive(Clone, Copy, Debug)]
pub(super) struct OpenPop {
    pub(super) database: Database,
    pub(super) id: CommandId,
    /// The number of attempts that are in flight or have an unknown outcome.
    pub(super) attempts: usize,
}

#[derive(Debug, Default)]
pub(crate) struct Jobs {
    pub(super) by_id: BTreeMap<u64, Job>,
    /// The pops by call number. Each may have taken a job that no consumer saw.
    pub(super) open_pops: BTreeMap<u64, OpenPop>,
    pub(super) problems: Vec<String>,
}

impl Jobs {
    /// Records a push, or its outcome.
    pub(super) fn push(&mut self, database: Database, id: u64, pushed: Outcome<()>) {
        let deliveries = BTreeSet::new();
        let new = Job { database, pushed: Outcome::Unknown, deliveries, finished: None };
        self.by_id.entry(id).or_insert(new).pushed = pushed;
    }

    /// Records a delivery by a call that began at the event `invoked`.
    pub(super) fn deliver(&mut self, database: Database, id: &str, by: Delivery, invoked: u64) {
        let problem = match self.find(id) {
            Some(job) if job.finished.is_some_and(|event| event < invoked) => "was acknowledged",
            Some(job) if job.database == database => {
                job.deliveries.insert(by);
                return;
            }
            _ => "was never pushed there",
        };
        self.problems.push(format!("database {database} delivers job {id}, which {problem}"));
    }

    /// Records a consumer's acknowledgement.
    pub(super) fn finish(&mut self, id: &str, event: u64) {
        if let Some(job) = self.find(id) {
            job.finished.get_or_insert(event);
        }
    }

    fn find(&mut self, id: &str) -> Option<&mut Job> {
        self.by_id.get_mut(&id.parse().ok()?)
    }

    pub(super) fn acknowledged(&self) -> usize {
        self.by_id.values().filter(|job| job.pushed == Outcome::Ok(())).count()
    }

    pub(super) fn violations(&self) -> Vec<String> {
        let mut found = self.problems.clone();
        let mut lost: BTreeMap<Database, Vec<u64>> = BTreeMap::new();
        for (id, job) in &self.by_id {
            if job.deliveries.iter().filter(|by| **by != Delivery::Claimed).count() > 1 {
                found.push(format!("job {id} was delivered twice: {job:?}"));
            }
            match (&job.pushed, job.deliveries.is_empty()) {
                (Outcome::Ok(()), true) => lost.entry(job.database).or_default().push(*id),
                (Outcome::NotApplied, false) => {
                    found.push(format!("job {id} was refused: {job:?}"))
                }
                _ => {}
            }
        }
        for (database, ids) in lost {
            let pops = self.open_pops.values().filter(|pop| pop.database == database);
            if ids.len() > pops.count() {
                found.push(format!("database {database} never delivered jobs {ids:?}"));
            }
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_correct(pushed: Outcome<()>, deliveries: &[Delivery]) -> bool {
        let mut jobs = Jobs::default();
        jobs.push(Database::ZERO, 7, pushed);
        deliveries.iter().for_each(|by| jobs.deliver(Database::ZERO, "7", *by, 0));
        jobs.violations().is_empty()
    }

    #[test]
    fn lost_repeated_and_refused_jobs_are_rejected() {
        let call = Delivery::Call(1);
        assert!(is_correct(Outcome::Ok(()), &[call, call, Delivery::Claimed]));
        assert!(is_correct(Outcome::Unknown, &[]) && is_correct(Outcome::Unknown, &[call]));
        assert!(!is_correct(Outcome::Ok(()), &[]));
        assert!(!is_correct(Outcome::Ok(()), &[call, Delivery::Moved(0)]));
        assert!(!is_correct(Outcome::NotApplied, &[call]));
    }

    #[test]
    fn foreign_and_finished_jobs_are_rejected() {
        let mut jobs = Jobs::default();
        jobs.push(Database::ZERO, 7, Outcome::Unknown);
        jobs.finish("7", 10);
        jobs.deliver(Database::ZERO, "7", Delivery::Claimed, 9);
        assert_eq!(jobs.violations().len(), 0);
        jobs.deliver(Database::new(1).unwrap(), "7", Delivery::Claimed, 9);
        jobs.deliver(Database::ZERO, "7", Delivery::Claimed, 11);
        assert_eq!(jobs.violations().len(), 2);
    }
}
