//! `kvs dump verify` for a continuous backup.

use indicatif::HumanCount;
use kvs::ReserveGuard;
use kvs::archive::shipping::{
    Report, Repository, RestorePoint, Selector, ShippingError, Span, Until, VerifyProgress,
};
use kvs::env::Env;
use kvs_frontend::error::{Failure, Result};
use kvs_terminal::Output;
use kvs_terminal::progress::{self, Unit};
use kvs_transfer::location::shipping_failure;
use serde::Serialize;

use super::spans;
use crate::cli::args::VerifyArgs;
use crate::cli::commands::backup_status::old_records;
use crate::cli::commands::verify::{conclude, too_old};

/// The JSON output.
#[derive(Serialize)]
struct Verified<'a> {
    ok: bool,
    /// The newest time that can be restored.
    latest_ms: Option<u64>,
    #[serde(flatten)]
    report: &'a Report,
}

pub(crate) async fn run(args: &VerifyArgs, out: &mut Output) -> Result {
    let (s3, keys) = (args.s3.options(), args.keys.checked()?);
    let repository = super::open(&args.location, &s3, keys, ReserveGuard::default())?;
    // The spans are those at the start, so a long check must not make them look old.
    let now_ms = Env::system().clock.now_ms();
    let head = head(&repository, args).await?;
    let report = read_all(&repository, args.cluster.as_deref(), out.is_json()).await?;

    let is_current = |span: &&Span| {
        head.as_ref()
            .is_none_or(|it| it.span.cluster == span.cluster && it.span.chain == span.chain)
    };
    let latest_ms = report.spans.iter().filter(is_current).map(|span| span.until_ms).max();
    // A cluster that has been replaced may keep shipping, and so may one whose records have stopped arriving.
    let limits = head.iter().flat_map(|it| [it.replaced_ms, it.records_ms]).flatten();
    let current_ms = latest_ms.map(|ms| limits.fold(ms, u64::min));
    let mut problem = problem(args, &report, current_ms, now_ms);
    let reason = head.and_then(|head| match head.replaced_ms {
        Some(_) => head.warning,
        None => old_records(head.records_ms, latest_ms)
            .filter(|_| report.problems.is_empty() && args.max_age.is_some())
            .map(|_| "this is the time of its plain records; its other data is newer".to_owned()),
    });
    if let Some(reason) = reason {
        problem = problem.map(|problem| format!("{problem}. Note that {reason}"));
    }
    let printed = match out.is_json() {
        true => out.json(&Verified { ok: problem.is_none(), latest_ms, report: &report }),
        false => print(args, &report, out),
    };
    conclude(args, problem, printed, out)
}

/// Returns the point that `--until latest` restores, so that neither another cluster nor an abandoned chain satisfies `--max-age`.
/// It is `None` if there are several, or if the report will say what is wrong.
async fn head(repository: &Repository, args: &VerifyArgs) -> Result<Option<RestorePoint>> {
    let selector = Selector { cluster: args.cluster.clone(), chain: args.chain, target: None };
    let needs_one_cluster = args.max_age.is_some() || args.chain.is_some();
    match repository.locate(&selector, Until::Latest).await {
        Ok(point) => Ok(Some(point)),
        Err(ShippingError::Unusable { .. } | ShippingError::Forked(_)) => Ok(None),
        Err(ShippingError::SeveralClusters { .. }) if !needs_one_cluster => Ok(None),
        Err(error @ ShippingError::NoBackup { .. }) => {
            Err(Failure::not_found(format!("{error}. To verify an archive, name its file")))
        }
        Err(error) => Err(shipping_failure(error)),
    }
}

async fn read_all(repository: &Repository, cluster: Option<&str>, is_json: bool) -> Result<Report> {
    let bar = progress::bar(is_json, "verifying bases and segments", Unit::Percent, Some(1));
    let mut show = |VerifyProgress { done, total }: VerifyProgress| {
        bar.set_length(total);
        bar.set_position(done);
    };
    repository.verify(cluster, &mut show).await.map_err(shipping_failure)
}

/// Returns the most serious reason to fail.
fn problem(
    args: &VerifyArgs,
    report: &Report,
    latest_ms: Option<u64>,
    now_ms: u64,
) -> Option<String> {
    if let Some(first) = report.problems.first() {
        return Some(format!(
            "{first}. Put back an intact copy, or take a new base with `kvs dump now`"
        ));
    }
    if let Some(fork) = report.forks.first().filter(|_| args.chain.is_none()) {
        return Some(format!("{fork}. {}", spans::advice(&args.location)));
    }
    if latest_ms.is_none() {
        return Some("no time can be restored; take a new base with `kvs dump now`".to_owned());
    }
    too_old(latest_ms, args.max_age?, now_ms)
}

fn print(args: &VerifyArgs, report: &Report, out: &mut Output) -> Result {
    let state = if report.problems.is_empty() { "is intact" } else { "is damaged; still usable" };
    let [bases, segments] = [(report.bases, "base"), (report.segments, "segment")]
        .map(|(n, noun)| format!("{} {noun}{}", HumanCount(n), if n == 1 { "" } else { "s" }));
    out.plain(format_args!("{} {state}: {bases}, {segments}", args.location))?;
    spans::print_table(&report.spans, out)?;
    let findings =
        [("problem", &report.problems), ("fork", &report.forks), ("note", &report.notes)];
    for (label, lines) in findings {
        lines.iter().try_for_each(|line| out.plain(format_args!("{label}: {line}")))?;
    }
    Ok(())
}
