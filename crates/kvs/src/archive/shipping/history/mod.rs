//! The record of which chain follows which, and which cluster has replaced which.
//!
//! ```text
//! log/history/CLUSTER-CHAIN.origin       how the chain began
//! log/history/CLUSTER-CHAIN.contested    empty: another copy of the ring was shipping after the chain had begun
//! log/history/CLUSTER-NUMBER.choice      the side of a fork that an operator has kept; the highest number counts
//! log/history/CLUSTER-TIME.probe         empty and short-lived: asks the writer of that time's watermark for another
//! log/history/CLUSTER.promotion          the standby that has replaced the cluster
//! ```
//!
//! The files hold JSON, and retention never deletes them. A chain that began in version 1 has none, and follows the one
//! before it. `lineage` derives the forks of one cluster.

mod lineage;

use std::collections::BTreeMap;
use std::io::ErrorKind;

use futures_util::stream::{self, StreamExt, TryStreamExt};
use kvs_macros::boxed;
use serde::{Deserialize, Serialize};

use super::error::{Result, ShippingError, refused};
use super::format::{BaseId, SegmentId, short_id};
use super::repository::{Repository, intact, json};
pub(super) use lineage::Lineage;
use lineage::{Choice, Link};

pub(super) const DIR: &str = "log/history";
/// The number of files that are read concurrently.
const AT_ONCE: usize = 16;
/// A chain's first base follows one of its first segments. These cover five minutes.
const FIRST_BASE_MAX: u64 = 100;

/// How a chain began.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Origin {
    pub(super) chain: u64,
    /// The ring's previous chain, or 0.
    pub(super) parent: u64,
    pub(super) began_ms: u64,
    /// The process that began the chain.
    pub(super) writer: u64,
    /// Whether the parent has writes that the ring lacks. Otherwise the chain follows a gap.
    pub(super) is_fork: bool,
    /// Whether another copy of the ring was shipping then.
    pub(super) is_contested: bool,
}

/// The promotion of a standby in place of its primary.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Succession {
    /// The short id of the standby.
    pub(super) successor: String,
    /// The last segment of the primary that it has applied, and the time that it has reached.
    pub(super) last: SegmentId,
    pub(super) time_ms: u64,
    /// When the standby recorded its promotion.
    pub(super) recorded_ms: u64,
}

impl Succession {
    pub(super) fn file(cluster: &str) -> String {
        format!("{cluster}.promotion")
    }

    pub(super) fn name(cluster: &str) -> String {
        format!("{DIR}/{}", Self::file(cluster))
    }
}

/// The histories of the clusters in one storage, by short id.
#[derive(Default)]
pub(super) struct History(pub(super) BTreeMap<String, Cluster>);

/// The history of one cluster.
#[derive(Default)]
pub(super) struct Cluster {
    /// In order.
    pub(super) bases: Vec<BaseId>,
    pub(super) lineage: Lineage,
    pub(super) succession: Option<Succession>,
    /// The number of the last choice.
    choices: u64,
}

impl History {
    /// Returns the clusters that have taken the place of `id`, in order.
    pub(super) fn successors<'a>(&'a self, id: &str) -> impl Iterator<Item = &'a str> + use<'a> {
        let next = |id: &str| Some(self.0.get(id)?.succession.as_ref()?.successor.as_str());
        // The limit ends a cycle.
        std::iter::successors(next(id), move |id| next(id)).take(self.0.len())
    }
}

impl Cluster {
    /// Returns when the cluster began to ship, or 0 if that is unknown. A chain that began in version 1 has no origin, so
    /// only the cluster's very first base can tell.
    pub(super) fn began_ms(&self) -> u64 {
        let is_first = |it: &BaseId| it.after.chain == 1 && it.after.number <= FIRST_BASE_MAX;
        match self.lineage.starts_with_origin() || self.bases.first().is_some_and(is_first) {
            true => self.lineage.began_ms(),
            false => 0,
        }
    }

    /// Returns the bases of some chains, in order.
    pub(super) fn bases_of(&self, chains: &[u64]) -> Vec<BaseId> {
        self.bases.iter().filter(|base| chains.contains(&base.after.chain)).cloned().collect()
    }
}

fn file(cluster: &str, number: u64, kind: &str) -> String {
    format!("{cluster}-{number:06}.{kind}")
}

fn name(cluster: &str, number: u64, kind: &str) -> String {
    format!("{DIR}/{}", file(cluster, number, kind))
}

/// The inverse of [`file`]. The number of a promotion is 0.
fn parse(file: &str) -> Option<(&str, u64, &str)> {
    let (stem, kind) = file.split_once('.')?;
    let (cluster, number) = stem.split_once('-').unwrap_or((stem, "0"));
    let is_id = !cluster.is_empty() && cluster.bytes().all(|digit| digit.is_ascii_hexdigit());
    is_id.then_some((cluster, number.parse().ok()?, kind))
}

impl Repository {
    /// Reads the history of the clusters whose ids start with `prefix`.
    #[boxed]
    pub(super) async fn history(&self, prefix: Option<&str>) -> Result<History> {
        // A chain's origin is stored before its bases, so the origins are listed second.
        let (bases, mut files) = (self.bases(prefix).await?, self.list(DIR, "").await?);
        let (prefix, mut history) = (short_id(prefix.unwrap_or_default()), History::default());
        files.retain(|file| file.starts_with(&prefix));
        let reads = Vec::from_iter(files.iter().map(|file| self.cache_origin(file)));
        stream::iter(reads).buffer_unordered(AT_ONCE).try_collect::<()>().await?;

        for base in bases {
            let cluster = history.0.entry(base.after.cluster.clone()).or_default();
            cluster.lineage.link(base.after.chain).add_base(base.time_ms);
            cluster.bases.push(base);
        }
        for (file, (id, number, kind)) in files.iter().filter_map(|it| Some((it, parse(it)?))) {
            let cluster = history.0.entry(id.to_owned()).or_default();
            match kind {
                "origin" => cluster.lineage.link(number).add_origin(self.origins.lock().get(file)),
                "contested" => cluster.lineage.contest(number),
                "choice" => cluster.choices = cluster.choices.max(number),
                "promotion" => cluster.succession = self.succession(id).await?,
                _ => {}
            }
        }
        for (id, cluster) in history.0.iter_mut().filter(|(_, it)| it.choices > 0) {
            let choice = self.read_json(&name(id, cluster.choices, "choice")).await;
            cluster.lineage.choice = intact(choice)?.flatten();
        }
        Ok(history)
    }

    /// Reads the history of the cluster with the short id `id`.
    pub(super) async fn history_of(&self, id: &str) -> Result<Cluster> {
        Ok(self.history(Some(id)).await?.0.remove(id).unwrap_or_default())
    }

    async fn cache_origin(&self, file: &str) -> Result<()> {
        let is_new = file.ends_with(".origin") && !self.origins.lock().contains_key(file);
        if is_new
            && let Some(Some(origin)) = intact(self.read_json(&format!("{DIR}/{file}")).await)?
        {
            self.origins.lock().insert(file.to_owned(), origin);
        }
        Ok(())
    }

    /// Stores the origin of a chain of `cluster`. Returns `false` if another copy of the ring has taken the chain's number.
    pub(super) async fn record_origin(&self, cluster: &str, origin: &Origin) -> Result<bool> {
        let name = name(cluster, origin.chain, "origin");
        let mut stored = intact(self.read_json::<Origin>(&name).await)?;
        if stored == Some(None) {
            if self.create(&name, json(origin)?).await? {
                return Ok(true);
            }
            stored = intact(self.read_json(&name).await)?;
        }
        match stored {
            Some(Some(stored)) => Ok(stored == *origin),
            Some(None) => Err(self.failed(&name, ErrorKind::NotFound.into())),
            None => self.replace(&name, json(origin)?).await.map(|_| true),
        }
    }

    /// Records that another copy of the ring is still shipping, although `chain` has begun.
    pub(super) async fn contest(&self, cluster: &str, chain: u64) -> Result<()> {
        self.create(&name(cluster, chain, "contested"), Vec::new()).await.map(drop)
    }

    /// Asks the writer of the watermark of `time_ms` to show that it is running.
    pub(super) async fn send_probe(&self, cluster: &str, time_ms: u64) -> Result<()> {
        self.create(&name(cluster, time_ms, "probe"), Vec::new()).await.map(drop)
    }

    pub(super) async fn has_probe(&self, cluster: &str, time_ms: u64) -> Result<bool> {
        self.exists(&name(cluster, time_ms, "probe")).await
    }

    pub(super) async fn delete_probe(&self, cluster: &str, time_ms: u64) -> Result<()> {
        self.delete(DIR, vec![file(cluster, time_ms, "probe")]).await
    }

    /// Returns the promotion that has replaced `cluster`.
    pub(super) async fn succession(&self, cluster: &str) -> Result<Option<Succession>> {
        Ok(intact(self.read_json(&Succession::name(cluster)).await)?.flatten())
    }

    /// Records a promotion. Returns `false` if another standby has replaced the primary first.
    pub(super) async fn record_succession(&self, succession: &Succession) -> Result<bool> {
        let primary = &succession.last.cluster;
        let name = Succession::name(primary);
        if self.create(&name, json(succession)?).await? {
            return Ok(true);
        }
        match self.succession(primary).await? {
            Some(stored) => Ok(stored.successor == succession.successor),
            None => self.replace(&name, json(succession)?).await.map(|_| true),
        }
    }

    /// Settles the forks of a cluster in favour of the side that has `chain`, and returns the abandoned chains. Restores and
    /// standbys then use that side. Nothing is deleted until retention reaches it, and a later call can choose again.
    #[boxed]
    pub async fn resolve(&self, cluster: Option<&str>, chain: u64) -> Result<Vec<u64>> {
        let mut clusters = self.history(cluster).await?.0;
        clusters.retain(|_, it| it.lineage.has_ever_forked());
        if clusters.len() > 1 {
            let spans = Vec::from_iter(clusters.into_keys()).join(", ");
            return Err(ShippingError::SeveralClusters { spans });
        }
        let (id, Cluster { mut lineage, choices, .. }) = clusters.pop_first().ok_or_else(|| {
            refused(format!("the backup at {} has no fork; nothing was changed", self.location()))
        })?;
        let choice: Choice = lineage.choose(chain).ok_or_else(|| {
            refused(format!(
                "cluster {id} has no chain {chain} with a base; `kvs dump list` shows its chains. Nothing was changed"
            ))
        })?;
        if !self.create(&name(&id, choices + 1, "choice"), json(&choice)?).await? {
            return Err(refused("someone else has just settled the fork; nothing was changed"));
        }
        Ok(lineage.chains().filter(|chain| lineage.is_abandoned(*chain)).collect())
    }
}

impl Link {
    /// Takes the chain's origin, or `None` if that is damaged. The chain might then be a fork, so it counts as one.
    fn add_origin(&mut self, origin: Option<&Origin>) {
        let Some(origin) = origin else {
            self.is_fork = true;
            return;
        };
        self.began_ms = self.began_ms.min(origin.began_ms);
        (self.parent, self.is_fork) = (Some(origin.parent), origin.is_fork);
        self.is_contested |= origin.is_contested;
    }

    fn add_base(&mut self, time_ms: u64) {
        (self.began_ms, self.has_base) = (self.began_ms.min(time_ms), true);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_formats_are_pinned() {
        assert_eq!(name("ab", 7, "origin"), "log/history/ab-000007.origin");
        assert_eq!(parse("ab-000007.origin"), Some(("ab", 7, "origin")));
        assert_eq!(parse(&Succession::file("ab")), Some(("ab", 0, "promotion")));
        assert_eq!(parse(".DS_Store"), None);
        let origin = Origin {
            chain: 7,
            parent: 6,
            began_ms: 5,
            writer: 4,
            is_fork: true,
            is_contested: false,
        };
        let expected =
            r#"{"chain":7,"parent":6,"began_ms":5,"writer":4,"is_fork":true,"is_contested":false}"#;
        assert_eq!(json(&origin).unwrap(), expected.as_bytes());
        let last = SegmentId { cluster: "ab".to_owned(), chain: 2, number: 3 };
        let succession =
            Succession { successor: "cd".to_owned(), last, time_ms: 9, recorded_ms: 10 };
        let expected = r#"{"successor":"cd","last":{"cluster":"ab","chain":2,"number":3},"time_ms":9,"recorded_ms":10}"#;
        assert_eq!(json(&succession).unwrap(), expected.as_bytes());
        assert_eq!(json(&Choice { chain: 2, highest: 3 }).unwrap(), br#"{"chain":2,"highest":3}"#);
    }
}
