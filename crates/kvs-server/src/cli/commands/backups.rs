//! `kvs dump save`, `list` and `status`: making and finding backups.

use std::collections::BTreeSet;
use std::io::{self, IsTerminal};
use std::pin::pin;

use indicatif::{HumanBytes, HumanCount};
use kvs::ReserveGuard;
use kvs::archive::{ArchiveError, Progress};
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::message;
use kvs_terminal::Alignment::{Left, Right};
use kvs_terminal::progress::{self, Unit};
use kvs_terminal::{Output, or_dash};
use kvs_transfer::location::name::{BackupName, timestamp};
use kvs_transfer::location::{Entry, LocalArchive, Location, local, until};
use serde::Serialize;
use serde_json::json;

use crate::cli::args::{ArchiveArgs, ListBackupsArgs, SaveArgs};
use crate::cli::target::Target;
use crate::signals::Signals;

/// `kvs dump save`
pub(super) async fn save(args: SaveArgs, target: &Target, out: &mut Output) -> Result {
    let SaveArgs { archive: ArchiveArgs { location, s3 }, online } = args;
    let s3 = s3.options();
    let is_stdout = location == Location::Stdio;
    if is_stdout && io::stdout().is_terminal() {
        return Err(Failure::Usage("stdout is a terminal; redirect it to a file or a pipe".into()));
    }
    location.check_object_name()?;
    location.check_settings(&s3)?;
    let kvs = target.open().await?;
    let mut signals = Signals::new()?;
    let mut stop = pin!(async {
        signals.next().await;
    });
    let (local, is_in_place) = match LocalArchive::in_place(&location) {
        Some(file) => (file, true),
        None => (LocalArchive::temporary(&location)?.1, false),
    };
    let bar = progress::bar(out.is_json(), "saving", Unit::Rows, None);
    let progress = |progress: Progress| bar.set_position(progress.rows);
    let saved = if online {
        tokio::select! {
            biased;
            () = stop.as_mut() => Err(ArchiveError::Stopped { path: local.path().into() }.into()),
            saved = kvs.save_online(local.path(), progress) => saved,
        }
    } else {
        kvs.save_until(local.path(), progress, stop.as_mut()).await
    };
    // An incomplete archive is still sent.
    let rows = match saved {
        Err(error @ kvs::Error::Archive(ArchiveError::Incomplete { .. })) => {
            Err(local.explain(error))
        }
        saved => Ok(saved.map_err(|error| local.explain(error))?),
    };
    drop(bar);
    if !is_in_place {
        let _spinner = progress::spinner(out.is_json(), "verifying and sending");
        let verified = until(stop.as_mut(), local::verify(local.path().into())).await;
        verified.map_err(|source| Failure::input("cannot verify the new archive", source))?;
        // A pipe or S3 uses no disk space.
        location.store(local.path(), &s3, ReserveGuard::default(), stop).await?;
    }
    let rows = rows?;
    let summary = format!("saved {} rows", HumanCount(rows));
    if is_stdout {
        message::note(&summary, out.is_json());
        return Ok(());
    }
    out.line(summary, &json!({ "rows": rows }))
}

/// A row of `kvs dump list`. Only scheduled backups have a cluster.
#[derive(Serialize)]
struct ListedArchive {
    location: String,
    time_ms: u64,
    size: u64,
    cluster: Option<String>,
    cluster_id: Option<String>,
}

/// `kvs dump list`
pub(super) async fn list(args: ListBackupsArgs, out: &mut Output) -> Result {
    let describe = |Entry { name, size, modified_ms }| {
        let scheduled = BackupName::parse(&name);
        let started_ms = scheduled.as_ref().and_then(|it| it.time.as_millisecond().try_into().ok());
        let (cluster, cluster_id) = scheduled.map(|it| (it.cluster, it.cluster_id)).unzip();
        let location = args.location.join(&name).to_string();
        ListedArchive {
            location,
            time_ms: started_ms.unwrap_or(modified_ms),
            size,
            cluster,
            cluster_id,
        }
    };
    let is_archive = |file: &Entry| !file.name.starts_with('.') && !file.name.ends_with(".partial");
    let files = args.location.list(&args.s3.options()).await?;
    let mut archives: Vec<_> = files.into_iter().filter(is_archive).map(describe).collect();
    archives.sort_by(|a, b| (a.time_ms, &a.location).cmp(&(b.time_ms, &b.location)));

    let clusters: BTreeSet<_> = archives.iter().filter_map(|it| it.cluster_id.as_ref()).collect();
    if out.is_json() {
        archives.iter().try_for_each(|archive| out.json(archive))?;
    } else {
        let rows = archives.iter().map(|archive| {
            [
                timestamp(archive.time_ms).to_string(),
                or_dash(archive.cluster.as_ref()),
                or_dash(archive.cluster_id.as_ref()),
                HumanBytes(archive.size).to_string(),
                archive.location.clone(),
            ]
        });
        let header = ["TIME", "CLUSTER", "ID", "SIZE", "ARCHIVE"];
        out.columns(Some(header), [Left, Left, Left, Right, Left], rows)?;
    }
    out.flush()?;
    if archives.is_empty() {
        message::note(
            &format!("there are no archives directly in {}", args.location),
            out.is_json(),
        );
    } else if clusters.len() > 1 {
        let note = format!(
            "these backups are from {} clusters. A cluster that lost its data has a new id, and its backups may be \
             empty: restore the newest archive with the old id",
            clusters.len()
        );
        message::note(&note, out.is_json());
    }
    Ok(())
}

/// `kvs dump status`
#[cfg(feature = "server")]
pub(super) async fn status(target: &Target, out: &mut Output) -> Result {
    use std::time::Duration;

    use jiff::SignedDuration;
    use kvs_frontend::status::backups::{BackupStatus, FailedBackup};

    let server = target.connect.open_one().await?;
    let status: BackupStatus = serde_json::from_str(&server.backup_status().await?)
        .map_err(|error| server.strange(false, &error))?;
    if out.is_json() {
        return out.json(&status);
    }
    let schedule = status.schedule.map(|schedule| {
        let every = Duration::from_millis(schedule.every_ms);
        let every = SignedDuration::try_from(every).unwrap_or(SignedDuration::MAX);
        let keep = schedule.keep.map(|keep| format!(", keeping {keep}")).unwrap_or_default();
        format!("every {every:#} to {}{keep}", schedule.to)
    });
    let good = status.last_good.map(|good| {
        let (time, size) = (timestamp(good.started_ms), HumanBytes(good.size));
        format!(
            "{time} on {}: {} ({size}, {} rows)",
            good.node,
            good.location,
            HumanCount(good.rows)
        )
    });
    let running =
        status.running.map(|it| format!("since {} on {}", timestamp(it.started_ms), it.node));
    let describe =
        |it: FailedBackup| format!("{} on {}: {}", timestamp(it.at_ms), it.node, it.error);
    let retention = status.retention_failure.map(|it| format!("failed at {}", describe(it)));
    let failures =
        (status.failures > 0).then(|| format!("{} since the last good backup", status.failures));
    for (label, text) in [
        ("schedule:", schedule.or(Some("none on this node; see --backup-to".to_owned()))),
        ("last good:", good.or(Some("never".to_owned()))),
        ("running:", running),
        ("next:", status.next_ms.map(|ms| timestamp(ms).to_string())),
        ("last failure:", status.last_failure.map(describe)),
        ("failures:", failures),
        ("retention:", retention),
    ] {
        if let Some(text) = text {
            out.plain(format_args!("{label:<14}{text}"))?;
        }
    }
    Ok(())
}
