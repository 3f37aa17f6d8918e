//! Finds out which times can really be restored, from the objects that exist or from those that are intact.

use std::collections::BTreeSet;

use futures_util::StreamExt;
use kvs_macros::boxed;
use serde::Serialize;
use serde::de::IgnoredAny;

use super::error::{Result, time};
use super::format::{BaseId, Checksum, Segment, SegmentId};
use super::history::{self, History, Origin, Succession};
use super::locate::{Chain, Span};
use super::repository::{MISSING, Repository, damage, intact};

/// The maximum number of problems in a report.
const PROBLEMS_MAX: usize = 100;

/// The state of the continuous backups in a storage.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Report {
    /// The times that can be restored.
    pub spans: Vec<Span>,
    /// The first hundred objects that are missing or damaged.
    pub problems: Vec<String>,
    /// The forks that no operator has settled.
    pub forks: Vec<String>,
    /// The promotions, and the chains that were abandoned.
    pub notes: Vec<String>,
    /// The short ids of the clusters that a standby has replaced.
    pub replaced: Vec<String>,
    /// The number of usable bases.
    pub bases: u64,
    /// The number of usable segments.
    pub segments: u64,
}

/// How many of the bases and segments have been checked.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct VerifyProgress {
    /// Those that have been read.
    pub done: u64,
    /// All of them.
    pub total: u64,
}

/// An object of a chain.
pub(super) enum Object {
    /// A base or its archive.
    Base(BaseId),
    /// The segment with this number, which may be the last of several that are missing.
    Segment(u64),
}

/// The usable objects of one chain.
#[derive(Default)]
pub(super) struct Inventory {
    pub(super) bases: Vec<BaseId>,
    /// The numbers of the segments after the oldest base.
    segments: BTreeSet<u64>,
    /// What is wrong with the other objects.
    pub(super) problems: Vec<(Object, String)>,
}

impl Inventory {
    /// Returns the last segment that follows `base` without a hole.
    fn end_of(&self, base: &BaseId) -> u64 {
        let following =
            self.segments.range(base.after.next().number..).zip(base.after.next().number..);
        following
            .take_while(|(found, expected)| *found == expected)
            .last()
            .map_or(base.after.number, |it| it.1)
    }

    /// Keeps the problem of an object, and returns the result of reading any other.
    fn note<T>(&mut self, object: Object, read: Result<T>) -> Result<Option<T>> {
        Ok(damage(read)?.map_err(|problem| self.problems.push((object, problem))).ok())
    }
}

type OnProgress<'a> = &'a mut (dyn FnMut(VerifyProgress) + Send);

impl Repository {
    /// Reports on the backups of one cluster or of all. It only checks that their objects exist.
    #[boxed]
    pub async fn survey(&self, cluster: Option<&str>) -> Result<Report> {
        let history = self.history(cluster).await?;
        let chains = self.inventories(&history).await?;
        self.report(&history, chains).await
    }

    /// Like [`survey`](Self::survey), but reads and checks every object.
    #[boxed]
    pub async fn verify(&self, cluster: Option<&str>, progress: OnProgress<'_>) -> Result<Report> {
        let history = self.history(cluster).await?;
        let mut chains = self.inventories(&history).await?;
        let total = chains.iter().map(|(_, it)| (it.bases.len() + it.segments.len()) as u64).sum();
        let mut done = 0;
        let mut advance = || {
            done += 1;
            progress(VerifyProgress { done, total });
        };
        for (chain, inventory) in &mut chains {
            self.verify_chain(&chain.last, inventory, &mut advance).await?;
            let watermark = self.last_watermark(&chain.last).await;
            inventory.note(Object::Segment(chain.last.next().number), watermark)?;
            self.forget_pruned(&chain.last, inventory).await?;
        }
        let mut report = self.report(&history, chains).await?;
        report.problems.extend(self.verify_history(&history).await?);
        report.problems.truncate(PROBLEMS_MAX);
        Ok(report)
    }

    /// Returns the problems of the files in the history of the clusters that have bases.
    async fn verify_history(&self, history: &History) -> Result<Vec<String>> {
        let (mut files, mut problems) = (self.list(history::DIR, "").await?, Vec::new());
        files.retain(|file| {
            history.0.iter().any(|(id, it)| !it.bases.is_empty() && file.starts_with(id))
        });
        files.sort();
        for file in files {
            let name = format!("{}/{file}", history::DIR);
            let read = match file.rsplit('.').next() {
                Some("origin") => self.read_json::<Origin>(&name).await.map(drop),
                Some("promotion") => self.read_json::<Succession>(&name).await.map(drop),
                Some("choice") => self.read_json::<IgnoredAny>(&name).await.map(drop),
                _ => continue,
            };
            problems.extend(damage(read)?.err());
        }
        Ok(problems)
    }

    async fn inventories(&self, history: &History) -> Result<Vec<(Chain, Inventory)>> {
        let mut inventories = Vec::new();
        for cluster in history.0.values() {
            let chains = self.chains(&cluster.bases, None).await?;
            let Some(first) = chains.first() else { continue };
            let segments = self.all_segments(&first.last).await?;
            for mut chain in chains {
                let mut inventory =
                    self.inventory(&chain.bases, Some(&segments), &chain.last).await?;
                if let Some(damage) = chain.damage.take() {
                    inventory.note::<()>(Object::Segment(chain.last.next().number), Err(damage))?;
                }
                inventories.push((chain, inventory));
            }
        }
        Ok(inventories)
    }

    /// Checks that the archives of a chain's `bases` exist, and that `listed`, if given, has its segments up to `last`.
    pub(super) async fn inventory(
        &self,
        bases: &[BaseId],
        listed: Option<&[SegmentId]>,
        last: &SegmentId,
    ) -> Result<Inventory> {
        let mut inventory = Inventory::default();
        if let (Some(listed), Some(oldest)) = (listed, bases.first()) {
            let (first, end) = (oldest.after.next().number, last.next().number);
            let numbers = listed.iter().filter(|it| it.is_in_chain_of(last)).map(|it| it.number);
            inventory.segments = numbers.filter(|it| (first..end).contains(it)).collect();
            let mut expected = first;
            for number in inventory.segments.iter().copied().chain([end]) {
                if let Some(more) = number.checked_sub(expected + 1) {
                    let name = self.storage.describe(&last.at(expected).name());
                    let more = if more > 0 {
                        format!(", and so are the next {more}")
                    } else {
                        String::new()
                    };
                    inventory
                        .problems
                        .push((Object::Segment(number - 1), format!("{name} {MISSING}{more}")));
                }
                expected = number.saturating_add(1);
            }
        }
        let archives = self.list("", "").await?;
        for id in bases {
            let found = self.base(id).await.and_then(|base| {
                match archives.contains(&base.header.archive) {
                    true => Ok(id.clone()),
                    false => Err(self.unusable(&base.header.archive, MISSING)),
                }
            });
            let found = inventory.note(Object::Base(id.clone()), found)?;
            inventory.bases.extend(found);
        }
        self.forget_pruned(last, &mut inventory).await?;
        Ok(inventory)
    }

    /// Drops the problems of objects that retention has deleted since they were listed. It deletes a base before its archive
    /// and its segments.
    async fn forget_pruned(&self, chain: &SegmentId, inventory: &mut Inventory) -> Result<()> {
        if inventory.problems.is_empty() {
            return Ok(());
        }
        let mut bases = self.bases(Some(&chain.cluster)).await?;
        bases.retain(|base| base.after.is_in_chain_of(chain));
        inventory.bases.retain(|base| bases.contains(base));
        inventory.problems.retain(|(object, _)| match object {
            Object::Base(id) => bases.contains(id),
            Object::Segment(number) => bases.first().is_some_and(|it| it.after.number < *number),
        });
        Ok(())
    }

    /// Reads all objects of `inventory`, and removes those that are damaged.
    async fn verify_chain(
        &self,
        chain: &SegmentId,
        inventory: &mut Inventory,
        advance: &mut (dyn FnMut() + Send),
    ) -> Result<()> {
        // What each base expects of the segment that follows it.
        let mut links = Vec::new();
        for id in std::mem::take(&mut inventory.bases) {
            let read = async {
                let base = self.base(&id).await?.header;
                self.archive(&base, ()).await.map(|_| base.previous)
            };
            if let Some(previous) = inventory.note(Object::Base(id.clone()), read.await)? {
                links.push((id.after.next().number, previous));
                inventory.bases.push(id);
            }
            advance();
        }
        let numbers = std::mem::take(&mut inventory.segments);
        let (mut segments, mut before) =
            (self.download(numbers.iter().map(|it| chain.at(*it))), None::<(u64, Checksum)>);
        for &number in &numbers {
            let Some(segment) = segments.next().await else { break };
            let read = async {
                let (segment, _): (Segment, _) = self.entries(segment?).await?;
                for (_, previous) in links.iter().chain(&before).filter(|it| it.0 == number) {
                    self.check_link(&mut Some(*previous), &segment)?;
                }
                Ok(segment.checksum)
            };
            let read = read.await;
            before = inventory
                .note(Object::Segment(number), read)?
                .map(|checksum| (number + 1, checksum));
            inventory.segments.extend(before.map(|_| number));
            advance();
        }
        Ok(())
    }

    async fn report(&self, history: &History, chains: Vec<(Chain, Inventory)>) -> Result<Report> {
        let mut report = Report::default();
        for (Chain { span, last, .. }, inventory) in chains {
            let mut covered = 0;
            for base in inventory.bases.iter().filter(|base| base.after.number < last.number) {
                if base.after.number < covered {
                    continue;
                }
                covered = inventory.end_of(base);
                let until_ms = match covered {
                    end if end == last.number => Some(span.until_ms),
                    end if end == base.after.number => None,
                    end => intact(self.existing_segment(&last.at(end)).await)?
                        .map(|it| it.header.complete_ms),
                };
                let until_ms = until_ms.filter(|ms| *ms >= base.time_ms);
                report.spans.extend(until_ms.map(|until_ms| Span {
                    from_ms: base.time_ms,
                    until_ms,
                    ..span.clone()
                }));
            }
            report.bases += inventory.bases.len() as u64;
            report.segments += inventory.segments.len() as u64;
            report.problems.extend(inventory.problems.into_iter().map(|(_, problem)| problem));
        }
        report.problems.truncate(PROBLEMS_MAX);
        for (id, cluster) in history.0.iter().filter(|(_, it)| !it.bases.is_empty()) {
            report.forks.extend(cluster.lineage.fork(id));
            let chains = BTreeSet::from_iter(cluster.bases.iter().map(|base| base.after.chain));
            let abandoned = chains.into_iter().filter(|chain| cluster.lineage.is_abandoned(*chain));
            report.notes.extend(
                abandoned.map(|chain| format!("chain {chain} of cluster {id} was abandoned")),
            );
            report.replaced.extend(cluster.succession.as_ref().map(|_| id.clone()));
            report.notes.extend(cluster.succession.iter().map(|it| {
                format!(
                    "cluster {} has replaced cluster {id}, with its data as of {}",
                    it.successor,
                    time(it.time_ms)
                )
            }));
        }
        Ok(report)
    }
}
