//! Downloads and verifies the files of a manifest.

use kvs_core::env::blocking;
use kvs_core::file::{FileError, FileStream, Files};
use kvs_core::stream;
use xxhash_rust::xxh3::Xxh3Default;

use super::manifest::{FileRange, Manifest};
use crate::error::{Result, SearchError};
use crate::local::Local;

/// Downloads the files of `manifest` that `local` lacks.
///
/// # Errors
/// Fails with [`FileError::NotFound`] or [`FileError::Changed`] if the index changed after the manifest was read; read
/// it again. Fails with [`SearchError::Damaged`] if a stored file is corrupt.
pub(crate) async fn fetch(files: &Files, manifest: &Manifest, local: &Local) -> Result<()> {
    let (own, named) = (local.clone(), manifest.files.clone());
    let missing = blocking(move || {
        let mut missing = Vec::new();
        for (name, part) in named {
            if !own.holds(&name, part.bytes, part.checksum)? {
                missing.push((name, part));
            }
        }
        Ok::<_, SearchError>(missing)
    });
    for (name, part) in missing.await? {
        fetch_one(files, &name, &part, local).await?;
    }
    Ok(())
}

/// Verifies the checksums of all stored files of `manifest`.
///
/// # Errors
/// Same as [`fetch`].
pub(crate) async fn check(files: &Files, manifest: &Manifest) -> Result<()> {
    for (name, part) in &manifest.files {
        let (mut pieces, mut checksum) = (read(files, name, part).await?, Xxh3Default::new());
        while let Some(piece) = stream::next(&mut pieces).await {
            checksum.update(&piece.map_err(|error| broken(name, part, error))?);
        }
        if checksum.digest() != part.checksum {
            return Err(damaged(name, part));
        }
    }
    Ok(())
}

async fn fetch_one(files: &Files, name: &str, part: &FileRange, local: &Local) -> Result<()> {
    let mut pieces = read(files, name, part).await?;
    let mut copy = local.begin(name)?;
    while let Some(piece) = stream::next(&mut pieces).await {
        let piece = piece.map_err(|error| broken(name, part, error))?;
        copy = blocking(move || copy.append(&piece)).await?;
    }
    let (bytes, checksum) = (part.bytes, part.checksum);
    match blocking(move || copy.finish(bytes, checksum)).await? {
        true => Ok(()),
        false => Err(damaged(name, part)),
    }
}

async fn read(files: &Files, name: &str, part: &FileRange) -> Result<FileStream<Vec<u8>>> {
    let stored = files.open(&part.of).await?;
    match stored.read(part.start..part.start.saturating_add(part.bytes)) {
        Err(FileError::Range { .. }) => Err(damaged(name, part)),
        pieces => Ok(pieces?),
    }
}

fn broken(name: &str, part: &FileRange, error: FileError) -> SearchError {
    match error {
        FileError::Damaged { .. } => damaged(name, part),
        error => error.into(),
    }
}

fn damaged(name: &str, part: &FileRange) -> SearchError {
    SearchError::Damaged { file: name.to_owned(), stored: part.of.clone() }
}
