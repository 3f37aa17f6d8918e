//! `kvs dump list`: the archives at a location.

use std::collections::BTreeSet;

use indicatif::HumanBytes;
use kvs::env::Env;
use kvs_frontend::error::Result;
use kvs_frontend::message;
use kvs_terminal::Alignment::{Left, Right};
use kvs_terminal::{Output, or_dash};
use kvs_transfer::location::listing::newest_archive_warning;
use kvs_transfer::location::name::{BackupName, timestamp};
use kvs_transfer::location::pins::Pin;
use kvs_transfer::location::{Entry, Location};
use serde::Serialize;

use crate::cli::args::ListBackupsArgs;

/// A row of the list. Only scheduled backups have a cluster.
#[derive(Serialize)]
struct ListedArchive {
    location: String,
    time_ms: u64,
    size: u64,
    cluster: Option<String>,
    cluster_id: Option<String>,
    pin: Option<ListedPin>,
}

/// The pin that protects an archive the longest.
#[derive(Serialize)]
struct ListedPin {
    until_ms: Option<u64>,
    automatic: bool,
}

pub(super) async fn run(args: ListBackupsArgs, out: &mut Output) -> Result {
    #[cfg_attr(not(feature = "server"), expect(unused_variables, reason = "only spans need a key"))]
    let keys = args.keys.checked()?;
    let files = args.location.list(&args.s3.options()).await?;
    let archives = archives(&args.location, &files);

    #[cfg(feature = "server")]
    let replaced =
        super::point_in_time::spans::list(&args.location, &args.s3.options(), keys, out).await?;
    #[cfg(not(feature = "server"))]
    let replaced = Vec::<String>::new();
    if out.is_json() {
        archives.iter().try_for_each(|archive| out.json(archive))?;
    } else {
        print_table(&archives, out)?;
    }
    out.flush()?;
    let mut clusters: BTreeSet<_> =
        archives.iter().filter_map(|it| it.cluster_id.as_ref()).collect();
    // After a promotion, the new id is the right one.
    clusters.retain(|id| !replaced.contains(id));
    if archives.is_empty() {
        message::note(
            &format!("there are no archives directly in {}", args.location),
            out.is_json(),
        );
    } else if clusters.len() > 1 {
        let advice = match newest_archive_warning(&files) {
            Some(warning) => format!("WARNING: {warning}"),
            None => "A cluster that lost its data has a new id, and its backups may be empty: restore the newest archive \
                     with the old id"
                .to_owned(),
        };
        let note = format!("these backups are from {} clusters. {advice}", clusters.len());
        message::note(&note, out.is_json());
    }
    Ok(())
}

/// Returns the archives among the files of `directory`, oldest first.
fn archives(directory: &Location, files: &[Entry]) -> Vec<ListedArchive> {
    let now_ms = Env::system().clock.now_ms();
    let pins = files.iter().filter_map(|file| Pin::parse(&file.name));
    let pins = Vec::from_iter(pins.filter(|pin| !pin.has_expired(now_ms)));
    let is_archive =
        |Entry { name, .. }: &&Entry| !name.starts_with('.') && !name.ends_with(".partial");
    let describe = |Entry { name, size, modified_ms }: &Entry| {
        let scheduled = BackupName::parse(name);
        let started_ms = scheduled.as_ref().and_then(|it| it.time.as_millisecond().try_into().ok());
        let (cluster, cluster_id) = scheduled.map(|it| (it.cluster, it.cluster_id)).unzip();
        let own_pins = pins.iter().filter(|pin| pin.archive == *name);
        let pin = own_pins.max_by_key(|pin| pin.until_ms.unwrap_or(u64::MAX));
        ListedArchive {
            location: directory.join(name).to_string(),
            time_ms: started_ms.unwrap_or(*modified_ms),
            size: *size,
            cluster,
            cluster_id,
            pin: pin.map(|pin| ListedPin { until_ms: pin.until_ms, automatic: pin.is_automatic }),
        }
    };
    let mut archives = Vec::from_iter(files.iter().filter(is_archive).map(describe));
    archives.sort_by(|a, b| (a.time_ms, &a.location).cmp(&(b.time_ms, &b.location)));
    archives
}

/// The table has a column for pins only if there are any. The archive is always the last column.
fn print_table(archives: &[ListedArchive], out: &mut Output) -> Result {
    let describe = |pin: &ListedPin| {
        let until = pin.until_ms.map(|ms| format!("until {}", timestamp(ms)));
        let origin = if pin.automatic { " (automatic)" } else { "" };
        format!("{}{origin}", until.as_deref().unwrap_or("forever"))
    };
    let rows = archives.iter().map(|archive| {
        [
            timestamp(archive.time_ms).to_string(),
            or_dash(archive.cluster.as_ref()),
            or_dash(archive.cluster_id.as_ref()),
            HumanBytes(archive.size).to_string(),
            or_dash(archive.pin.as_ref().map(describe)),
            archive.location.clone(),
        ]
    });
    if archives.iter().any(|archive| archive.pin.is_some()) {
        let header = ["TIME", "CLUSTER", "ID", "SIZE", "PINNED", "ARCHIVE"];
        return out.columns(Some(header), [Left, Left, Left, Right, Left, Left], rows);
    }
    let rows = rows.map(|[time, name, id, size, _, archive]| [time, name, id, size, archive]);
    let header = ["TIME", "CLUSTER", "ID", "SIZE", "ARCHIVE"];
    out.columns(Some(header), [Left, Left, Left, Right, Left], rows)
}
