//! `kvs dump resolve`: chooses the side of a fork.

use kvs::ReserveGuard;
use kvs::archive::shipping::{Repository, Span};
use kvs_frontend::error::{Failure, Result};
use kvs_terminal::Output;
use kvs_transfer::location::shipping_failure;
use serde_json::json;

use super::unchanged;
use crate::cli::args::point_in_time::{BackupArgs, ResolveArgs};

pub(crate) async fn run(args: ResolveArgs, out: &mut Output) -> Result {
    let ResolveArgs { chain, backup } = args;
    let (s3, keys) = (backup.s3.options(), backup.keys.checked()?);
    let repository =
        super::open(&backup.location, &s3, keys, ReserveGuard::default()).map_err(unchanged)?;
    let span = find_cluster(&repository, &backup, chain).await.map_err(unchanged)?;
    let abandoned =
        repository.resolve(Some(span.cluster.as_str()), chain).await.map_err(shipping_failure)?;
    let mut text =
        format!("restores and standbys of {} now follow chain {chain}", span.describe_cluster());
    if !abandoned.is_empty() {
        let chains = Vec::from_iter(abandoned.iter().map(|chain| format!("chain {chain}")));
        text = format!(
            "{text}\nabandoned, and left to retention: {}\nif a copy of the cluster still ships there, stop it or give it \
             another --backup-to",
            chains.join(", ")
        );
    }
    out.line(text, &json!({ "cluster": span.cluster, "chain": chain, "abandoned": abandoned }))
}

/// Returns a span of the only cluster that the arguments can mean. A copy may have another name, so a span of `chain` is preferred.
async fn find_cluster(repository: &Repository, backup: &BackupArgs, chain: u64) -> Result<Span> {
    let location = &backup.location;
    let report = repository.survey(backup.cluster.as_deref()).await.map_err(shipping_failure)?;
    let mut clusters = report.spans.clone();
    clusters.dedup_by(|one, other| one.cluster == other.cluster);
    if clusters.len() > 1 {
        return Err(Failure::Refused(format!(
            "{location} has the backups of several clusters: {}; choose one with --cluster",
            Vec::from_iter(clusters.iter().map(Span::describe_cluster)).join(", ")
        )));
    }
    let span = report.spans.into_iter().max_by_key(|span| span.chain == chain);
    span.ok_or_else(|| {
        let cluster = backup.cluster.as_ref().map(|id| format!(" of cluster {id}"));
        let cluster = cluster.unwrap_or_default();
        Failure::not_found(format!("{location} has no restorable continuous backup{cluster}"))
    })
}
