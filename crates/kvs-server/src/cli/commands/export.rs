//! `kvs export` and `kvs import`.

use std::fs::{self, File, Permissions};
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use futures_util::TryStreamExt;
use kvs::BoxStream;
use kvs::env::private;
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::message;
use kvs_terminal::Output;
use kvs_terminal::paths;
use kvs_terminal::progress::{self, Unit};
use kvs_transfer::counts::Counts;
use kvs_transfer::export::{self, Chunk, Format, ImportOptions, Selection};
use kvs_transfer::rdb::is_rdb_file;
use serde::Serialize;
use serde_json::json;

use super::{import_live, import_rdb};
use crate::cli::args::{ExportArgs, ImportArgs};
use crate::cli::import_progress;
use crate::cli::input;
use crate::cli::target::Target;

type Chunks = BoxStream<'static, Chunk, Failure>;

/// The JSON output of an import.
#[derive(Serialize)]
struct Summary {
    #[serde(flatten)]
    counts: Counts,
    #[serde(rename = "type")]
    kind: &'static str,
}

pub(crate) async fn export(args: ExportArgs, target: &Target, out: &mut Output) -> Result {
    let ExportArgs { name, format, output, bare, limit, period, query, text, sort, descending } =
        args;
    let output = output.filter(|path| path != Path::new("-"));
    let is_csv = output
        .as_ref()
        .and_then(|path| path.extension())
        .is_some_and(|it| it.eq_ignore_ascii_case("csv"));
    let format = format.unwrap_or(if is_csv { Format::Csv } else { Format::JsonLines });
    let selection = Selection {
        name,
        limit,
        period,
        query,
        text,
        sort,
        is_descending: descending,
        rights: None,
    };
    let kvs = target.open().await?;
    let mut chunks = export::export(&kvs, &selection, format, bare).await?;
    if let Some(path) = output {
        let records = save(chunks, &path, out.is_json()).await?;
        return out.line(records, &json!({ "records": records }));
    }
    while let Some(Chunk { text, .. }) = chunks.try_next().await? {
        out.plain(text.strip_suffix('\n').unwrap_or(&text))?;
    }
    Ok(())
}

/// Writes an export to `path`, and returns its number of records. A failure leaves an existing file as it was.
async fn save(chunks: Chunks, path: &Path, no_progress: bool) -> Result<u64> {
    let failed = |source| Failure::input(path.display().to_string(), source);
    // A rename would replace a link, a pipe or a device.
    if fs::symlink_metadata(path).is_ok_and(|found| !found.is_file()) {
        let file = private::options(path).write(true).create(true).truncate(true).open(path);
        let file = file.map_err(failed)?;
        if file.metadata().is_ok_and(|found| found.is_file()) {
            // The file may belong to another account.
            let _ = private::restrict(&file);
        }
        return write(chunks, &file, path, no_progress).await;
    }
    let mut builder = tempfile::Builder::new();
    let directory = path.parent().unwrap_or(Path::new("."));
    let file = builder
        .prefix(".kvs-export-")
        .make_in(directory, |path| private::options(path).write(true).create_new(true).open(path))
        .map_err(failed)?;
    if let Ok(replaced) = fs::metadata(path) {
        let without_others = Permissions::from_mode(replaced.permissions().mode() & !0o007);
        file.as_file().set_permissions(without_others).map_err(failed)?;
    }
    let records = write(chunks, file.as_file(), path, no_progress).await?;
    file.as_file().sync_all().map_err(failed)?;
    file.persist(path).map_err(|error| failed(error.error))?;
    Ok(records)
}

async fn write(mut chunks: Chunks, mut file: &File, path: &Path, no_progress: bool) -> Result<u64> {
    let (bar, mut total) = (progress::bar(no_progress, "exporting", Unit::Rows, None), 0);
    while let Some(Chunk { text, records }) = chunks.try_next().await? {
        let written = file.write_all(text.as_bytes());
        written.map_err(|source| Failure::input(path.display().to_string(), source))?;
        total += records;
        bar.set_position(total);
    }
    Ok(total)
}

pub(crate) async fn import(args: ImportArgs, target: &Target, out: &mut Output) -> Result {
    if args.live.follow || args.live.verify || args.live.finish {
        return Box::pin(import_live::run(&args, target, out)).await;
    }
    let name = args.name.unwrap_or_default();
    let Some(path) = args.path else {
        if name.starts_with("redis://") || name.starts_with("rediss://") {
            return Err(Failure::Usage("a running Redis needs --follow or --verify".to_owned()));
        }
        let path = paths::expand_tilde(Path::new(&name));
        return import_rdb::run(&path, &args.rdb, target, out).await;
    };
    if is_rdb_file(&path) {
        let path = path.display();
        return Err(Failure::Usage(format!(
            "{path} is an RDB file, whose keys have their own names; run `kvs import {path}`"
        )));
    }
    let (read, rows) = args.read.into();
    let options = ImportOptions {
        kind: args.kind,
        member: args.member,
        score: args.score,
        key: args.key,
        value: args.value,
        time: args.time,
        tier: args.tier,
        append: args.append,
        mode: args.mode,
        replace: args.rdb.replace,
        force: args.force,
        period: args.period,
        again: args.again,
        resume: args.resume,
        longest_wins: args.longest_wins,
        allow_future: args.allow_future,
        read,
        rows,
        rights: None,
    };
    let source = input::source(&path)?;
    let kvs = target.open_or_create().await?;
    let bar = progress::bar(out.is_json(), "importing", Unit::Records, None);
    let imported =
        export::import(&kvs, &name, source, options, import_progress::callback(bar)).await;
    kvs.shutdown().await;
    let imported = imported?;
    imported.notes.iter().for_each(|note| message::note(note, out.is_json()));
    out.line(imported.counts.records, &Summary { counts: imported.counts, kind: imported.kind })
}
