//! Finds the cluster, the chain and the base from which a time can be restored.
//!
//! A cluster or a side of a fork is a candidate from its beginning on, even at a time that its backup lacks. Otherwise the last
//! seconds before a crash would select whichever other cluster was still running.

use std::fmt;

use kvs_macros::boxed;
use serde::{Deserialize, Serialize};

use super::error::{Result, ShippingError, refused, time};
use super::format::{BaseId, SegmentId, short_id};
use super::history::{Cluster, History};
use super::repository::{MISSING, Repository, intact};

/// The time to restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Until {
    /// The end of the latest chain that has a base.
    Latest,
    /// Milliseconds since 1970 UTC. Changes at exactly that time are included.
    Time(u64),
}

/// Says whose backup to use, if the storage has several.
#[derive(Clone, Debug, Default)]
pub struct Selector {
    /// The start of the cluster's id.
    pub cluster: Option<String>,
    /// A chain on the wanted side of a fork.
    pub chain: Option<u64>,
    /// The id of the cluster that is restored. It is selected if no other has the time.
    pub target: Option<String>,
}

/// Consecutive times that can be restored, including both ends.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Span {
    /// The short id of the cluster.
    pub cluster: String,
    /// The cluster's name, if its archives have one.
    pub name: Option<String>,
    /// The number of the chain.
    pub chain: u64,
    /// The time of the oldest base.
    pub from_ms: u64,
    /// The time up to which the last intact segment is complete.
    pub until_ms: u64,
}

impl Span {
    /// Names the cluster for a message.
    pub fn describe_cluster(&self) -> String {
        match &self.name {
            Some(name) => format!("cluster {name} ({})", self.cluster),
            None => format!("cluster {}", self.cluster),
        }
    }

    fn contains(&self, time_ms: u64) -> bool {
        (self.from_ms..=self.until_ms).contains(&time_ms)
    }
}

impl fmt::Display for Span {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            to,
            "{} to {} of {}",
            time(self.from_ms),
            time(self.until_ms),
            self.describe_cluster()
        )
    }
}

/// A time that can be restored, and the bases to start from.
#[derive(Clone, Debug)]
pub struct RestorePoint {
    /// The time of the entities and files.
    pub time_ms: u64,
    /// The span that has the time.
    pub span: Span,
    /// The fork or promotion that the operator must be told about, if there is one.
    pub warning: Option<String>,
    /// Whether the records are those of the base, as they are in segments of version 1.
    pub has_old_records: bool,
    /// The time up to which a standby had the cluster's writes when it took its place.
    pub replaced_ms: Option<u64>,
    /// The latest time that the records can have. It is `None` for segments of version 1.
    pub records_ms: Option<u64>,
    pub(super) base: BaseId,
    /// The bases to fall back on, in order.
    pub(super) older_bases: Vec<BaseId>,
    /// The chain's last intact segment.
    pub(super) last: SegmentId,
}

impl RestorePoint {
    /// Returns the time of the base.
    pub fn base_ms(&self) -> u64 {
        self.base.time_ms
    }
}

/// A chain that has a base.
pub(super) struct Chain {
    /// Only the end of the chain is checked, so the span may have holes.
    pub(super) span: Span,
    /// Oldest first.
    pub(super) bases: Vec<BaseId>,
    /// The last intact segment.
    pub(super) last: SegmentId,
    /// What is wrong with the segment after it, if there is one.
    pub(super) damage: Option<ShippingError>,
    /// The time of the records in the watermark.
    records_ms: Option<u64>,
}

/// One line of chains, oldest first.
pub(super) struct Selected {
    pub(super) chains: Vec<Chain>,
    warning: Option<String>,
    replaced_ms: Option<u64>,
}

impl Repository {
    /// Checks that a time can be restored.
    pub async fn locate(&self, selector: &Selector, until: Until) -> Result<RestorePoint> {
        self.locate_from(selector, until, None).await
    }

    /// Like [`locate`](Self::locate). A segment that is `known` to have been stored shortens the listing, and excludes
    /// earlier chains.
    #[boxed]
    pub(super) async fn locate_from(
        &self,
        selector: &Selector,
        until: Until,
        known: Option<&SegmentId>,
    ) -> Result<RestorePoint> {
        let wanted = if let Until::Time(ms) = until { Some(ms) } else { None };
        let Selected { mut chains, warning, replaced_ms } =
            self.select(selector, wanted.unwrap_or(u64::MAX), known).await?;
        let outside = ShippingError::OutsideSpan {
            time_ms: wanted.unwrap_or_default(),
            spans: describe(&chains),
        };
        if let Some(ms) = wanted {
            let is_covered = chains.iter().any(|it| it.span.contains(ms));
            chains.retain(|it| {
                it.span.contains(ms) || it.span.from_ms <= ms && !is_covered && it.damage.is_some()
            });
        }
        let Some(Chain { span, mut bases, last, damage, records_ms }) = chains.pop() else {
            return Err(outside);
        };
        if let Some(damage) = damage.filter(|_| wanted.is_none_or(|ms| ms > span.until_ms)) {
            return Err(damage);
        }
        let time_ms = wanted.unwrap_or(span.until_ms);
        bases.retain(|base| base.time_ms <= time_ms);
        let base = bases.pop().ok_or(outside)?;
        let has_old_records =
            intact(self.base(&base).await)?.is_some_and(|it| it.extension.is_none());
        let records_ms = records_ms.map(|ms| ms.min(time_ms));
        Ok(RestorePoint {
            time_ms,
            span,
            warning,
            has_old_records,
            replaced_ms,
            base,
            older_bases: bases,
            last,
            records_ms,
        })
    }

    /// Returns the chains of the cluster and of the side of a fork that `selector` means at `time_ms`.
    #[boxed]
    pub(super) async fn select(
        &self,
        selector: &Selector,
        time_ms: u64,
        known: Option<&SegmentId>,
    ) -> Result<Selected> {
        let history = self.history(selector.cluster.as_deref()).await?;
        let (id, cluster) = self.select_cluster(&history, selector, time_ms).await?;
        let (line, warning) = select_line(id, cluster, selector.chain, time_ms)?;
        let replaced = cluster.succession.as_ref().filter(|it| it.time_ms < time_ms).map(|it| {
            format!(
                "cluster {} has replaced cluster {id} as of {}, and its writes are not included",
                it.successor,
                time(it.time_ms)
            )
        });
        let (warning, mut bases) = (warning.or(replaced), cluster.bases_of(&line));
        let known = known.filter(|it| it.cluster == *id && line.contains(&it.chain));
        bases.retain(|base| known.is_none_or(|it| it.chain <= base.after.chain));
        if bases.is_empty() {
            return Err(ShippingError::NoBackup {
                location: self.location(),
                cluster: Some(id.clone()),
            });
        }
        let replaced_ms = cluster.succession.as_ref().map(|it| it.time_ms);
        Ok(Selected { chains: self.chains(&bases, known).await?, warning, replaced_ms })
    }

    async fn select_cluster<'a>(
        &self,
        history: &'a History,
        selector: &Selector,
        time_ms: u64,
    ) -> Result<(&'a String, &'a Cluster)> {
        let all = Vec::from_iter(history.0.iter().filter(|(_, it)| !it.bases.is_empty()));
        let begun = Vec::from_iter(all.iter().copied().filter(|(_, it)| it.began_ms() <= time_ms));
        let is_replaced =
            |id: &str| history.successors(id).any(|next| begun.iter().any(|it| it.0 == next));
        let candidates = Vec::from_iter(begun.iter().copied().filter(|(id, _)| !is_replaced(id)));
        let baseless = self.baseless_clusters(history, time_ms).await?;
        if baseless.is_empty()
            && let ([only], _) | (_, [only]) = (all.as_slice(), candidates.as_slice())
        {
            return Ok(*only);
        }
        if all.is_empty() {
            return Err(ShippingError::NoBackup {
                location: self.location(),
                cluster: selector.cluster.clone(),
            });
        }
        let chains = self
            .chains(&Vec::from_iter(all.iter().flat_map(|it| it.1.bases.clone())), None)
            .await?;
        let covering = Vec::from_iter(chains.iter().filter(|it| it.span.contains(time_ms)));
        let target = selector.target.as_deref().map(short_id).unwrap_or_default();
        let is_target_only =
            !covering.is_empty() && covering.iter().all(|it| it.span.cluster == target);
        let spans = [vec![describe(&chains)], baseless].concat().join(", ");
        match history.0.get_key_value(&target) {
            Some(target) if is_target_only => Ok(target),
            _ if begun.is_empty() => Err(ShippingError::OutsideSpan { time_ms, spans }),
            _ => Err(ShippingError::SeveralClusters { spans }),
        }
    }

    /// Describes the clusters that had begun at `time_ms`, and have segments but no base. One of them may be the one that the
    /// operator means. A cluster that has replaced another, or has been replaced, is no rival.
    async fn baseless_clusters(&self, history: &History, time_ms: u64) -> Result<Vec<String>> {
        let is_successor =
            |id: &str| history.0.keys().any(|it| history.successors(it).any(|it| it == id));
        let mut described = Vec::new();
        for (id, cluster) in history.0.iter().filter(|(_, it)| it.bases.is_empty()) {
            let start = SegmentId { cluster: id.clone(), ..SegmentId::default() };
            if cluster.began_ms() <= time_ms
                && cluster.succession.is_none()
                && !is_successor(id)
                && !self.segments_after(&start).await?.is_empty()
            {
                described.push(format!("cluster {id}, which has no base"));
            }
        }
        Ok(described)
    }

    /// Finds the ends of the chains that `bases` belong to.
    pub(super) async fn chains(
        &self,
        bases: &[BaseId],
        known: Option<&SegmentId>,
    ) -> Result<Vec<Chain>> {
        let mut chains = Vec::new();
        for bases in bases.chunk_by(|one, next| one.after.is_in_chain_of(&next.after)) {
            let (Some(oldest), Some(newest)) = (bases.first(), bases.last()) else { continue };
            let known =
                known.filter(|it| it.is_in_chain_of(&newest.after)).map_or(0, |it| it.number);
            // A base is published only after the segment that follows it.
            let first = newest.after.next();
            let from = first.at(first.number.max(known));
            let mut last = self.last_after(&from).await?.unwrap_or(from);
            let mut damage =
                self.lost_after(&last).await?.map(|it| self.unusable(&it.name(), MISSING));
            let (mut until_ms, mut records_ms) = (newest.time_ms, None);
            while last >= first {
                match self.existing_segment(&last).await {
                    Ok(segment) => {
                        let end = self.watermark_of(&segment).await?.unwrap_or(segment);
                        until_ms = until_ms.max(end.header.complete_ms);
                        records_ms = end.extension.map(|it| it.records_ms);
                        break;
                    }
                    Err(error @ ShippingError::Unusable { .. }) => damage = Some(error),
                    Err(error) => return Err(error),
                }
                let earlier =
                    self.segments_after(&newest.after).await?.into_iter().rfind(|it| *it < last);
                last = earlier.unwrap_or_else(|| newest.after.clone());
            }
            let (cluster, name) = (last.cluster.clone(), self.cluster_name(newest).await?);
            let span = Span { cluster, name, chain: last.chain, from_ms: oldest.time_ms, until_ms };
            chains.push(Chain { span, bases: bases.to_vec(), last, damage, records_ms });
        }
        Ok(chains)
    }

    /// Returns the cluster's name, which comes before its id in the names of scheduled archives.
    async fn cluster_name(&self, id: &BaseId) -> Result<Option<String>> {
        let archive = intact(self.base(id).await)?.map(|it| it.header.archive).unwrap_or_default();
        let name = archive.split_once(&format!("-{}-", id.after.cluster));
        Ok(name.map(|(name, _)| name.escape_default().to_string()))
    }
}

/// Returns the chains that lead to the wanted head at `time_ms`, and a warning if the cluster had another head then.
///
/// After a rollback only one side is running, so that side is the default. If two ran at the same time, there is none.
fn select_line(
    id: &str,
    cluster: &Cluster,
    chain: Option<u64>,
    time_ms: u64,
) -> Result<(Vec<u64>, Option<String>)> {
    let lineage = &cluster.lineage;
    if let Some(chain) = chain {
        if !lineage.chains().any(|it| it == chain) {
            return Err(refused(format!(
                "cluster {id} has no chain {chain}; `kvs dump list` shows its chains"
            )));
        }
        let head = lineage.head_of(chain).filter(|_| !lineage.is_closed(chain)).unwrap_or(chain);
        return Ok((lineage.ancestors(head), None));
    }
    let heads = lineage.heads(time_ms);
    let Some(&newest) = heads.last() else { return Ok((lineage.chains().collect(), None)) };
    // The later chains of the line are only there to be named in an error.
    let line = lineage.line(lineage.head_of(newest).filter(|_| heads.len() == 1).unwrap_or(newest));
    match lineage.describe(id, &heads) {
        Some(fork) if lineage.is_any_contested(&heads) => Err(ShippingError::Forked(fork)),
        Some(fork) => Ok((
            line,
            Some(format!("{fork}. This is chain {newest}; choose the other side with --chain")),
        )),
        None => Ok((line, None)),
    }
}

pub(super) fn describe(chains: &[Chain]) -> String {
    Vec::from_iter(chains.iter().map(|chain| chain.span.to_string())).join(", ")
}
