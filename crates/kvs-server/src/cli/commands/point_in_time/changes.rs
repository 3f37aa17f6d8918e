//! `kvs dump changes`. It has nothing to clean up, so signals keep their default action.

use std::ops::ControlFlow;

use kvs::archive::shipping::{Change, ChangeFilter, ChangeKind, Repository, Until};
use kvs::{Database, ReserveGuard};
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::message;
use kvs_frontend::parse::time::Time;
use kvs_terminal::{Output, progress};
use kvs_transfer::location::shipping_failure;
use serde::Serialize;
use tokio::sync::mpsc::unbounded_channel;

use crate::cli::args::point_in_time::ChangesArgs;
use crate::cli::commands::restore::precise;

/// A change in JSON. A flush has no key, and one of all databases has no database.
#[derive(Serialize)]
struct ListedChange {
    time_ms: u64,
    change: ChangeKind,
    db: Option<u8>,
    key: Option<String>,
}

pub(crate) async fn run(args: ChangesArgs, database: Option<Database>, out: &mut Output) -> Result {
    let filter = filter(&args, database)?;
    let backup = &args.source.backup;
    let (s3, keys) = (backup.s3.options(), backup.keys.checked()?);
    let repository = super::open(&backup.location, &s3, keys, ReserveGuard::default())?;
    name_source(&repository, &filter, out.is_json()).await;
    let spinner = progress::spinner(out.is_json(), "reading the log");
    // Both ends run in this task, so the queue is emptied whenever the reader waits for a segment.
    let (sender, mut receiver) = unbounded_channel();
    let read = async {
        let mut count = 0;
        let mut send = move |change| {
            count += 1;
            match sender.send(change).is_err()
                || args.limit.is_some_and(|limit| count >= limit.get())
            {
                true => ControlFlow::Break(()),
                false => ControlFlow::Continue(()),
            }
        };
        // An error is reported only after the changes before it.
        Ok::<_, Failure>(repository.changes(&filter, &mut send).await)
    };
    let printed = async {
        let (mut changes, mut is_empty) = (Vec::new(), true);
        while receiver.recv_many(&mut changes, usize::MAX).await > 0 {
            is_empty = false;
            spinner.suspend(|| {
                changes.drain(..).try_for_each(|change| print(&change, out))?;
                out.flush()
            })?;
        }
        Ok(is_empty)
    };
    let (read, is_empty) = tokio::try_join!(read, printed)?;
    drop(spinner);
    read.map_err(shipping_failure)?;
    if is_empty {
        let note = match filter.prefix {
            Some(_) => "no changes were found. Changes to plain records are never listed",
            None => "no flushes were found. To list the changes to keys, add --name or --prefix",
        };
        message::note(note, out.is_json());
    }
    Ok(())
}

/// Says whose changes follow, and warns of a fork. If the backup is unusable, reading the changes reports that.
async fn name_source(repository: &Repository, filter: &ChangeFilter, is_json: bool) {
    let until = match *filter.times.end() {
        u64::MAX => Until::Latest,
        ms => Until::Time(ms),
    };
    if let Ok(point) = repository.locate(&filter.selector, until).await {
        message::note(&format!("reading the log of {}", point.span.describe_cluster()), is_json);
        super::warn_of_fork(&point, is_json);
    }
}

fn filter(args: &ChangesArgs, database: Option<Database>) -> Result<ChangeFilter> {
    let since_ms = args.since.and_then(Time::unix_ms).unwrap_or(0);
    let until_ms = match args.until.resolve() {
        Until::Time(ms) => ms,
        Until::Latest => u64::MAX,
    };
    if since_ms > until_ms {
        return Err(Failure::Usage("--since is later than --until".to_owned()));
    }
    Ok(ChangeFilter {
        selector: args.source.selector(),
        times: since_ms..=until_ms,
        database,
        prefix: args.name.as_deref().or(args.prefix.as_deref()).map(Vec::from),
        is_exact: args.name.is_some(),
    })
}

fn print(change: &Change, out: &mut Output) -> Result {
    let (time_ms, is_flush) = (change.time_ms, change.kind == ChangeKind::Flushed);
    let key = (!is_flush).then(|| key_text(&change.key, out.is_json()));
    let db = change.database.map(Database::number);
    if out.is_json() {
        out.json(&ListedChange { time_ms, change: change.kind, db, key })?;
    } else {
        let kind = match change.kind {
            ChangeKind::Written => "written",
            ChangeKind::Deleted => "deleted",
            ChangeKind::Flushed => "flushed",
        };
        let db = db.map_or_else(|| "all databases".to_owned(), |number| format!("db {number}"));
        let subject = key.map(|key| format!("{db:<5}  {key}")).unwrap_or(db);
        out.plain(format_args!("{}  {kind}  {subject}", precise(time_ms)))?;
    }
    if is_flush {
        out.flush()?;
        let before = precise(time_ms.saturating_sub(1));
        message::note(
            &format!("to restore the data before this flush, use --until {before}"),
            out.is_json(),
        );
    }
    Ok(())
}

/// Escapes the bytes of a key that aren't UTF-8. Outside JSON it also escapes control characters, so that a key can't forge
/// a line.
fn key_text(key: &[u8], is_json: bool) -> String {
    let mut text = String::new();
    for chunk in key.utf8_chunks() {
        for character in chunk.valid().chars() {
            match !is_json && (character.is_control() || character == '\\') {
                true => text.extend(character.escape_default()),
                false => text.push(character),
            }
        }
        text.extend(chunk.invalid().escape_ascii().map(char::from));
    }
    text
}
