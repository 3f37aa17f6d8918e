//! `kvs file`: files of any size, in directories.

use std::io::{self, IsTerminal, Write};
use std::path::Path;

use futures_util::TryStreamExt;
use indicatif::ProgressBar;
use kvs::file::source::{self, Source};
use kvs::file::{Draft, FileInfo, OpenFile};
use kvs_frontend::error::{Failure, Result};
use kvs_terminal::Output;
use kvs_terminal::progress::{self, Unit};
use serde_json::{Value, json};

use crate::cli::args::FileCommand;
use crate::cli::input;
use crate::cli::target::Target;

pub(crate) async fn run(command: FileCommand, target: &Target, out: &mut Output) -> Result {
    match command {
        FileCommand::Put { dir, name, path } => {
            let bytes = upload(&path, out)?;
            let size = target.open_or_create().await?.files(dir).put(&name, bytes).await?;
            out.quiet(&json!({ "name": name, "size": size }))
        }
        FileCommand::Append { dir, name, path } => {
            let bytes = upload(&path, out)?;
            let range = target.open().await?.files(dir).append(&name, bytes).await?;
            out.quiet(&json!({ "name": name, "size": range.end }))
        }
        FileCommand::Get { dir, name, output } => {
            let file = target.open().await?.files(dir).open(&name).await?;
            match output.filter(|path| path != Path::new("-")) {
                Some(path) => download(&file, &path, out).await,
                None => print(&file, out).await,
            }
        }
        FileCommand::Ls { dir, prefix } => {
            let mut files = target.open().await?.files(dir).list(&prefix).await?;
            while let Some(file) = files.try_next().await? {
                out.line(format_args!("{}\t{}", file.size, file.name), &to_json(&file))?;
            }
            Ok(())
        }
        FileCommand::Stat { dir, name } => {
            let file = target.open().await?.files(dir).stat(&name).await?;
            let FileInfo { name, size, created_ms, modified_ms, .. } = &file;
            out.line(
                format_args!(
                    "name\t{name}\nsize\t{size}\ncreated_ms\t{created_ms}\nmodified_ms\t\
                     {modified_ms}"
                ),
                &to_json(&file),
            )
        }
        FileCommand::Rm { dir, name } => {
            let files = target.open().await?.files(dir);
            if !files.delete(&name).await? {
                return Err(Failure::not_found(format!("there is no file {name:?}")));
            }
            files.cleanup().await?;
            out.quiet(&json!({ "removed": name }))
        }
        FileCommand::Cleanup { dir } => {
            let cleaned = target.open().await?.files(dir).cleanup().await?;
            out.line(cleaned.chunks, &json!({ "chunks": cleaned.chunks }))
        }
    }
}

fn to_json(file: &FileInfo) -> Value {
    json!({
        "name": file.name,
        "size": file.size,
        "created_ms": file.created_ms,
        "modified_ms": file.modified_ms,
    })
}

/// Opens a local file as a byte stream that updates a progress bar.
fn upload(path: &Path, out: &Output) -> Result<Source<'static>> {
    let (bytes, length) = input::open(path)?;
    let bar = progress::bar(out.is_json(), "storing", Unit::Bytes, length);
    Ok(source::reader(bar.wrap_read(bytes)))
}

/// Downloads a file to a local path, atomically replacing any existing file.
async fn download(file: &OpenFile, path: &Path, out: &mut Output) -> Result {
    let failed = |source| Failure::input(path.display().to_string(), source);
    let (draft, mut copy) = Draft::create(path).map_err(failed)?;
    let bar = bar(file, out.is_json());
    let mut chunks = file.read(..)?;
    while let Some(chunk) = chunks.try_next().await? {
        copy.write_all(&chunk).map_err(failed)?;
        bar.inc(chunk.len() as u64);
    }
    draft.keep(&copy).map_err(failed)?;
    out.quiet(&json!({ "path": path.display().to_string(), "size": file.info().size }))
}

/// Downloads a file to stdout.
async fn print(file: &OpenFile, out: &mut Output) -> Result {
    let bar = bar(file, out.is_json() || io::stdout().is_terminal());
    let mut chunks = file.read(..)?;
    while let Some(chunk) = chunks.try_next().await? {
        out.bytes(&chunk)?;
        bar.inc(chunk.len() as u64);
    }
    Ok(())
}

fn bar(file: &OpenFile, hidden: bool) -> ProgressBar {
    progress::bar(hidden, "reading", Unit::Bytes, Some(file.info().size))
}
