//! The retention policy: a pure function from the files at the destination to those that may be deleted.
//!
//! Only this cluster's archives up to its last good one are candidates. So retention is safe while another node runs the next backup,
//! and a cluster that starts empty after a disaster never deletes the archives of the lost one. Of the candidates, these stay:
//!
//! - The newest `keep`, and the first of each of the last `keep` intervals. Without the second rule, extra backups would displace the
//!   scheduled ones.
//! - The same among the bases of a continuous backup, and the first base of each chain since the oldest of those.
//! - Pinned and protected archives.
//!
//! A pinned archive, or a base whose file is missing, doesn't count towards `keep`. But it stays a base for the usual time.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use kvs::archive::shipping::Retention;
use kvs_transfer::location::name::BackupName;
use kvs_transfer::location::pins::Pin;

/// This many of the oldest automatic pins stay, and as many of the newest. The oldest may have the only data from before an accident.
const AUTOMATIC_PINS_PER_END: usize = 2;

/// The settings and the state of the cluster that applies retention.
pub(super) struct Policy<'a> {
    /// The name of its current attempt.
    pub(super) own: &'a BackupName,
    /// When its last good backup started.
    pub(super) last_good_ms: Option<u64>,
    pub(super) now_ms: u64,
    pub(super) keep: usize,
    pub(super) every_ms: u64,
    /// If no file is obsolete, a full destination costs the oldest archive.
    pub(super) is_full: bool,
}

/// What to delete.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Plan {
    /// Archives, whose files may be missing, and unfinished copies.
    pub(super) archives: Vec<String>,
    /// Pinned archives that stop being bases.
    pub(super) unpublished: Vec<String>,
    /// The files of expired and surplus pins.
    pub(super) pins: Vec<String>,
    /// The one of `archives` that is deleted only to free up space.
    pub(super) evicted: Option<String>,
}

/// An archive that retention may delete.
struct Candidate<'a> {
    file: &'a str,
    time_ms: u64,
    is_base: bool,
    is_first_of_chain: bool,
    exists: bool,
    is_pinned: bool,
    is_protected: bool,
}

impl Candidate<'_> {
    /// Returns whether it counts towards `keep`.
    fn counts(&self) -> bool {
        self.exists && !self.is_pinned
    }
}

impl Policy<'_> {
    /// Decides which of the `files` at the destination to delete. `shipping` is empty without a continuous backup.
    pub(super) fn plan(&self, files: &[String], shipping: &Retention) -> Plan {
        let files = BTreeSet::from_iter(files.iter().map(String::as_str));
        let bases: BTreeMap<_, _> =
            shipping.bases.iter().map(|it| (it.archive.as_str(), it.is_first_of_chain)).collect();
        let protected = BTreeSet::from_iter(shipping.protected.iter().map(String::as_str));
        // Returns the time of one of this cluster's archives.
        let own_ms = |file: &str| {
            let name = BackupName::parse(file)?;
            let has_own_name = (name.cluster == self.own.cluster
                && name.cluster_id == self.own.cluster_id)
                || shipping.predecessors.contains(&name.cluster_id);
            let is_own = has_own_name && !shipping.is_forked && !protected.contains(file);
            (is_own || bases.contains_key(file)).then(|| time_ms(&name))
        };
        let (pinned, pins) = self.sort_pins(&files, own_ms);
        let started_ms = time_ms(self.own);
        let until_ms = self.last_good_ms.unwrap_or(u64::MAX).min(started_ms);

        let missing = bases.keys().filter(|file| !files.contains(*file));
        let mut candidates = Vec::from_iter(files.iter().chain(missing).filter_map(|&file| {
            Some(Candidate {
                file,
                time_ms: own_ms(file).filter(|ms| *ms <= until_ms)?,
                is_base: bases.contains_key(file),
                is_first_of_chain: bases.get(file) == Some(&true),
                exists: files.contains(file),
                is_pinned: pinned.contains(file),
                is_protected: protected.contains(file),
            })
        }));
        candidates.sort_by_key(|it| it.time_ms);

        let (kept, spared) = (self.kept(&candidates), spared(&candidates));
        let mut plan = Plan { pins, ..Plan::default() };
        let deletable = Vec::from_iter(candidates.iter().filter(|it| !spared.contains(it.file)));
        for obsolete in deletable.iter().filter(|it| !kept.contains(it.file)) {
            plan.remove(obsolete);
        }
        // A crash leaves these behind.
        for file in files.iter().filter(|_| !shipping.is_forked) {
            if file.strip_suffix(".partial").and_then(own_ms).is_some_and(|ms| ms < started_ms) {
                plan.archives.push((*file).to_owned());
            }
        }

        let count = candidates.iter().filter(|it| it.counts()).count();
        if self.is_full
            && plan.archives.is_empty()
            && plan.unpublished.is_empty()
            && count > self.keep.div_ceil(2)
            && let Some(oldest) = deletable.iter().find(|it| it.counts())
        {
            // An earlier base that is pinned or missing would keep the segments.
            for candidate in deletable.iter().take_while(|it| it.file != oldest.file) {
                plan.remove(candidate);
            }
            plan.remove(oldest);
            plan.evicted = Some(oldest.file.to_owned());
        }
        plan
    }

    /// Returns the archives that are pinned, and the files of the pins to delete.
    fn sort_pins(
        &self,
        files: &BTreeSet<&str>,
        own_ms: impl Fn(&str) -> Option<u64>,
    ) -> (BTreeSet<String>, Vec<String>) {
        let (mut pinned, mut obsolete, mut automatic) = (BTreeSet::new(), Vec::new(), Vec::new());
        for file in files {
            let Some(pin) = Pin::parse(file) else { continue };
            let Some(archive_ms) = own_ms(&pin.archive) else { continue };
            if pin.has_expired(self.now_ms) {
                obsolete.push((*file).to_owned());
            } else if pin.is_automatic {
                automatic.push((archive_ms, pin.archive, (*file).to_owned()));
            } else {
                pinned.insert(pin.archive);
            }
        }
        automatic.sort_unstable();
        let surplus =
            AUTOMATIC_PINS_PER_END..automatic.len().saturating_sub(AUTOMATIC_PINS_PER_END);
        for (index, (_, archive, file)) in automatic.into_iter().enumerate() {
            if surplus.contains(&index) {
                obsolete.push(file);
            } else {
                pinned.insert(archive);
            }
        }
        (pinned, obsolete)
    }

    /// Returns the candidates that are recent enough to stay.
    fn kept<'a>(&self, candidates: &[Candidate<'a>]) -> BTreeSet<&'a str> {
        let mut kept = self.recent(candidates.iter().filter(|it| it.counts()));
        let bases = candidates.iter().filter(|it| it.is_base);
        kept.extend(self.recent(bases.clone().filter(|it| it.counts())));
        // This adds only the bases that don't count.
        kept.extend(self.recent(bases.clone()));

        let window = Vec::from_iter(bases.skip_while(|it| !kept.contains(it.file)));
        let mut chain_lacks_base = false;
        for base in window {
            if chain_lacks_base || base.is_first_of_chain {
                kept.insert(base.file);
                chain_lacks_base = !base.exists;
            }
        }
        kept
    }

    /// Selects the newest `keep` of `archives`, and the first of each of their last `keep` intervals.
    fn recent<'a: 'b, 'b>(
        &self,
        archives: impl Iterator<Item = &'b Candidate<'a>>,
    ) -> BTreeSet<&'a str> {
        let archives = Vec::from_iter(archives);
        let intervals = archives
            .chunk_by(|one, next| one.time_ms / self.every_ms == next.time_ms / self.every_ms);
        let firsts = intervals.rev().take(self.keep).filter_map(<[_]>::first);
        firsts.chain(archives.iter().rev().take(self.keep)).map(|it| it.file).collect()
    }
}

impl Plan {
    fn remove(&mut self, candidate: &Candidate<'_>) {
        if !candidate.is_pinned {
            self.archives.push(candidate.file.to_owned());
        } else if candidate.is_base {
            self.unpublished.push(candidate.file.to_owned());
        }
    }
}

/// Returns the candidates that stay even at a full destination: the protected ones, the newest archive and the newest base.
fn spared<'a>(candidates: &[Candidate<'a>]) -> BTreeSet<&'a str> {
    let newest = candidates.iter().rfind(|it| it.exists);
    let newest_base = candidates.iter().rfind(|it| it.exists && it.is_base);
    let protected = candidates.iter().filter(|it| it.is_protected);
    protected.chain(newest).chain(newest_base).map(|it| it.file).collect()
}

fn time_ms(name: &BackupName) -> u64 {
    name.time.as_millisecond().try_into().unwrap_or(0)
}
