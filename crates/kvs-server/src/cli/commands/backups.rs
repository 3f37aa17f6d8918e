//! `kvs dump save` and `keygen`: making backups.

use std::io::{self, IsTerminal};
use std::pin::pin;

use indicatif::HumanCount;
use kvs::ReserveGuard;
use kvs::archive::{ArchiveError, Progress};
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::message;
use kvs_terminal::Output;
use kvs_terminal::progress::{self, Unit};
use kvs_transfer::location::name::ENCRYPTED_SUFFIX;
use kvs_transfer::location::{KeyFile, LocalArchive, Location, Payload, S3Options};
use serde::Serialize;
use serde_json::json;

use crate::cli::args::{ArchiveArgs, SaveArgs};
use crate::cli::target::Target;
use crate::signals::Signals;

/// `kvs dump save`
pub(super) async fn save(args: SaveArgs, target: &Target, out: &mut Output) -> Result {
    let SaveArgs { archive: ArchiveArgs { location, s3, keys }, online } = args;
    let (s3, keys) = (s3.options(), keys.checked()?);
    check_destination(&location, &s3)?;
    let kvs = target.open().await?;
    let mut signals = Signals::new()?;
    let mut stop = pin!(async {
        signals.next().await;
    });
    let (local, is_in_place) = stage(&location, keys, out.is_json())?;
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
        let reserve = kvs.reserve_guard().await.unwrap_or_default();
        send(&local, &location, &s3, keys, reserve, stop, out.is_json()).await?;
    }
    let rows = rows?;
    report(&location, &format!("saved {} rows", HumanCount(rows)), &json!({ "rows": rows }), out)
}

/// Checks the location of a new archive, without accessing it.
pub(super) fn check_destination(location: &Location, s3: &S3Options) -> Result {
    if *location == Location::Stdio && io::stdout().is_terminal() {
        return Err(Failure::Usage("stdout is a terminal; redirect it to a file or a pipe".into()));
    }
    location.check_object_name()?;
    location.check_settings(s3)
}

/// Returns the file in which to write a new archive, and whether that is its destination. If not, it has to be [sent](send).
pub(super) fn stage(
    to: &Location,
    keys: Option<&KeyFile>,
    is_json: bool,
) -> Result<(LocalArchive, bool)> {
    if keys.is_none() && to.to_string().ends_with(ENCRYPTED_SUFFIX) {
        message::note(&format!("{to} will not be encrypted without --backup-key-file"), is_json);
    }
    Ok(match LocalArchive::in_place(to).filter(|_| keys.is_none()) {
        Some(file) => (file, true),
        None => (LocalArchive::temporary(to)?.1, false),
    })
}

/// Copies a new archive to its destination, and encrypts it if there is a key.
pub(super) async fn send(
    local: &LocalArchive,
    to: &Location,
    s3: &S3Options,
    keys: Option<&KeyFile>,
    reserve: ReserveGuard,
    stop: impl Future<Output = ()>,
    is_json: bool,
) -> Result {
    let is_file = LocalArchive::in_place(to).is_some();
    let _spinner = progress::spinner(is_json, if is_file { "encrypting" } else { "sending" });
    let archive = Payload::open(local.path(), keys).await;
    let archive = archive.map_err(|source| Failure::input(format!("cannot write {to}"), source))?;
    to.send(archive, s3, reserve, stop).await
}

/// `kvs dump keygen`
#[cfg(feature = "server")]
pub(super) fn keygen(file: &std::path::Path, out: &mut Output) -> Result {
    if file.as_os_str() == "-" {
        return Err(Failure::Usage("a secret key is never printed; name a file".to_owned()));
    }
    let (public_key, file) = (KeyFile::generate(file)?, file.display().to_string());
    let text = format!(
        "wrote a new key to {file}; keep a copy elsewhere, because its backups cannot be restored without it"
    );
    out.line(text, &json!({ "file": file, "public_key": public_key }))
}

/// Prints the report of a new archive. It goes to stderr if the archive went to stdout.
pub(super) fn report(
    archive: &Location,
    text: &str,
    json: &impl Serialize,
    out: &mut Output,
) -> Result {
    if *archive == Location::Stdio {
        text.lines().for_each(|line| message::note(line, out.is_json()));
        return Ok(());
    }
    out.line(text, json)
}
