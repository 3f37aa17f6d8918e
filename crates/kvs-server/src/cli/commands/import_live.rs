//! `kvs import --follow`, `--verify` and `--finish`.

use std::fs;
use std::path::Path;
use std::time::Duration;

use indicatif::{HumanBytes, HumanCount, ProgressBar};
use kvs::client::Authority;
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::message;
use kvs_frontend::parse::secret;
use kvs_terminal::Output;
use kvs_terminal::progress;
use kvs_transfer::rdb::follow::{self, Endpoint, Import, Monitor, Phase, Status, Verified};
use kvs_transfer::rdb::{self, Examples, count};
use serde_json::json;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::import_rdb::{self, FLAGS};
use crate::cli::args::{ImportArgs, LiveArgs};
use crate::cli::target::Target;
use crate::signals::Signals;

const STATUS_PERIOD: Duration = Duration::from_secs(1);

pub(crate) async fn run(args: &ImportArgs, target: &Target, out: &mut Output) -> Result {
    let (live, connect, is_json) = (&args.live, &target.connect, out.is_json());
    if connect.is_empty() {
        return Err(Failure::Usage(
            "--follow, --verify and --finish need a server: add --connect HOST:PORT with the Redis port of a kvs node".to_owned(),
        ));
    }
    let mut options = import_rdb::options(&args.rdb, target);
    let url = args.name.as_deref().filter(|_| !live.finish);
    let source = url.map(|url| endpoint(url, live, &mut options)).transpose()?;
    let bar = progress::spinner(is_json, "connecting");
    let shared = bar.clone();
    let monitor = Monitor::new(move |note| shared.suspend(|| message::note(note, is_json)));
    let kvs = connect.open().await?;
    let target =
        &follow::Target::new(&kvs, connect.addresses()?, connect.password()?, monitor.clone());
    let Some(source) = &source else {
        bar.set_message("restoring the TTLs");
        follow::finish(target).await?;
        bar.finish_and_clear();
        return out.line("finished", &json!({ "phase": "finished" }));
    };
    let mut signals = Signals::new()?;
    if live.follow {
        let (stop, stops) = watch::channel(0);
        let import = Import { source, target, options, names: &FLAGS, stops };
        let mut running = Box::pin(with_status(import.run(), &monitor, &bar, Some(&mut *out)));
        loop {
            tokio::select! {
                finished = &mut running => break finished?,
                signal = signals.next() => {
                    if *stop.borrow() == 0 {
                        monitor.note(&format!("received {signal}; finishing. A second signal interrupts the import"));
                    }
                    stop.send_modify(|stops| *stops += 1);
                }
            }
        }
        drop(running);
        let Status { applied, writes, skipped, .. } = monitor.status();
        let plain = format!(
            "finished at offset {applied}: {} writes, {} skipped",
            HumanCount(writes),
            HumanCount(skipped)
        );
        let json = json!({
            "phase": "finished", "offset": applied, "writes": writes, "skipped": skipped,
        });
        bar.suspend(|| out.line(plain, &json).and_then(|()| out.flush()))?;
    }
    if !live.verify {
        bar.finish_and_clear();
        return Ok(());
    }
    let comparing = Box::pin(follow::verify(source, target, options, &FLAGS));
    let verified = tokio::select! {
        verified = with_status(comparing, &monitor, &bar, None) => verified,
        signal = signals.next() => Err(Failure::Refused(format!("received {signal} during the comparison"))),
    };
    bar.finish_and_clear();
    summarize(&verified?, out)
}

/// Returns the source, and adds the database in its URL to `options`.
fn endpoint(url: &str, args: &LiveArgs, options: &mut rdb::Options) -> Result<Endpoint> {
    let read = |path: &Path| {
        fs::read(path)
            .map_err(|error| Failure::input(format!("cannot read {}", path.display()), error))
    };
    let authority = args.source_ca.as_deref().map(read).transpose()?;
    let mut source = Endpoint::parse(url, authority.map(|pem| Authority(pem.into())))?;
    if let Some(path) = &args.source_password_file {
        source.password = Some(secret::password(path)?);
    }
    if let (Some(certificate), Some(key)) = (&args.source_cert, &args.source_key) {
        source.identity = Some([read(certificate)?, read(key)?].join(&b'\n'));
    }
    if options.source_database.zip(source.database).is_some_and(|(flag, url)| flag != url) {
        return Err(Failure::Usage("the URL and --source-db name different databases".to_owned()));
    }
    options.source_database = options.source_database.or(source.database);
    Ok(source)
}

/// Runs `work`, and shows its status on the terminal, or else as lines on `out`.
async fn with_status<T>(
    work: impl Future<Output = Result<T>>,
    monitor: &Monitor,
    bar: &ProgressBar,
    mut out: Option<&mut Output>,
) -> Result<T> {
    let mut work = Box::pin(work);
    loop {
        let (since, before) = (Instant::now(), monitor.status().writes);
        tokio::select! {
            result = &mut work => return result.inspect_err(|_| bar.finish_and_clear()),
            () = sleep(STATUS_PERIOD) => {}
        }
        let status = monitor.status();
        let rate = ((status.writes - before) as f64 / since.elapsed().as_secs_f64()).round() as u64;
        let (behind, lag_ms) = (
            status.received.saturating_sub(status.applied),
            status.lag().map(|lag| lag.as_millis() as u64),
        );
        let text = describe(&status, behind, rate);
        match &mut out {
            Some(out) if bar.is_hidden() => {
                let json = json!({
                    "phase": status.phase, "lag_ms": lag_ms, "lag_bytes": lag_ms.map(|_| behind), "offset": status.applied,
                    "writes": status.writes, "writes_per_second": rate, "skipped": status.skipped,
                });
                // A closed pipe must not stop the import.
                let _ = out.line(text, &json).and_then(|()| out.flush());
            }
            _ => bar.set_message(text),
        }
    }
}

fn describe(status: &Status, behind: u64, rate: u64) -> String {
    let size = HumanBytes(status.snapshot_bytes);
    let read = format!("{} of {size}", HumanBytes(status.snapshot_position));
    let text = match (status.phase, status.lag()) {
        (Phase::Starting, _) => format!("starting: received {size}"),
        (Phase::Checking, _) => format!("checking the snapshot: {read}"),
        (Phase::Loading, _) => format!("loading the snapshot: {read}"),
        (Phase::Verifying, _) => format!("comparing: {read}"),
        (Phase::Finishing, _) => "restoring the TTLs".to_owned(),
        (Phase::Following, None) => "waiting for the source: lag unknown".to_owned(),
        (Phase::Following, Some(lag)) => {
            let (seconds, behind, rate) = (lag.as_secs_f64(), HumanBytes(behind), HumanCount(rate));
            format!("following: lag {seconds:.2} s, {behind} behind, {rate} writes/s")
        }
    };
    match status.skipped {
        0 => text,
        skipped => format!("{text}, {} skipped", HumanCount(skipped)),
    }
}

fn summarize(Verified { equal, changed, differences }: &Verified, out: &mut Output) -> Result {
    let different: u64 = differences.values().map(|keys| keys.count).sum();
    if out.is_json() {
        let differences = differences.iter().map(|((database, how), Examples { count, examples })| {
            json!({ "database": database, "what": how, "count": count, "examples": examples })
        });
        let differences = Vec::from_iter(differences);
        out.json(&json!({ "equal": equal, "changed": changed, "different": different, "differences": differences }))?;
    } else {
        out.plain(format_args!("{} equal, {} different", count(*equal), HumanCount(different)))?;
        if *changed > 0 {
            out.plain(format_args!(
                "not compared, because the source was changing them: {}",
                count(*changed)
            ))?;
        }
        for ((database, how), keys) in differences {
            out.plain(format_args!("database {database}, {how}: {keys}"))?;
        }
    }
    out.flush()?;
    match different {
        0 => Ok(()),
        _ => Err(Failure::Refused(format!("the source and kvs differ in {}", count(different)))),
    }
}
