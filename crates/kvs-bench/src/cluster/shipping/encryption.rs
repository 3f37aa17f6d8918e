//! The CPU time of `kvs dump save` with and without a key.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use super::{SET, Settings, rings};
use crate::Result;
use crate::cluster::kvs::Processes;
use crate::cluster::pipeline::{Load, scattered};
use crate::cluster::process::{children_cpu_seconds, output};
use crate::measure::median;
use crate::report::Report;

/// Encryption costs by the byte, so large random values show more of it than small or compressible ones.
const KEYS: u64 = 100_000;
/// The highest ratio to an unencrypted save.
const GOAL: f64 = 1.1;
const VALUE_BYTES: usize = 1_000;
/// The number of saves of each kind in a run.
const SAVES: u32 = 4;
/// The start of an encrypted archive.
const AGE_MAGIC: &[u8] = b"age-encryption.org/";

/// The CPU time of a save in milliseconds, and the size of its archive in KiB.
struct Saved {
    cpu_ms: f64,
    kib: f64,
}

pub(super) async fn measure(settings: &Settings, report: &mut Report) -> Result {
    let directory = tempfile::tempdir()?;
    let key = directory.path().join("backup.key");
    output(settings.dump("keygen")?.arg(&key))?;
    let ring = rings::start(settings, 3, &[]).await?;
    rings::write(&ring, "ready").await?;
    let load = Load { value_bytes: VALUE_BYTES, ..Load::new(ring.addresses(), SET) };
    load.send(0..KEYS, scattered).await?;
    ring.until_idle().await?;

    // The first save fills the caches.
    save(settings, &ring, None)?;
    let (mut plain, mut encrypted) = (Vec::new(), Vec::new());
    for pair in 0..SAVES.saturating_mul(settings.runs) {
        let is_first = pair.is_multiple_of(2);
        for is_encrypted in [is_first, !is_first] {
            match is_encrypted {
                true => encrypted.push(save(settings, &ring, Some(&key))?),
                false => plain.push(save(settings, &ring, None)?),
            }
        }
    }
    let mut record = |what: &str, unit: &'static str, field: fn(&Saved) -> f64| -> Result {
        let [plain, encrypted] =
            [&plain, &encrypted].map(|saves| median(&Vec::from_iter(saves.iter().map(field))));
        let (plain, encrypted) = plain.zip(encrypted).ok_or("no saves")?;
        report.add(what, unit, Some(("unencrypted".to_owned(), plain)), encrypted, Some(GOAL));
        Ok(())
    };
    record("CPU of an encrypted save, client and nodes", "ms", |saved| saved.cpu_ms)?;
    record("size of an encrypted archive", "KiB", |saved| saved.kib)
}

fn save(settings: &Settings, ring: &Processes, key: Option<&Path>) -> Result<Saved> {
    let (directory, mut command) = (tempfile::tempdir()?, settings.dump("save")?);
    let path = directory.path().join("archive");
    command.arg(&path).args(["--connect", &ring.address()?.to_string()]);
    if let Some(key) = key {
        command.arg("--backup-key-file").arg(key);
    }
    let cpu_seconds = || Result::Ok(ring.cpu_seconds()? + children_cpu_seconds()?);
    let before = cpu_seconds()?;
    output(&mut command)?;
    let cpu_ms = 1e3 * (cpu_seconds()? - before);

    let (mut archive, mut start) = (File::open(&path)?, [0_u8; AGE_MAGIC.len()]);
    archive.read_exact(&mut start)?;
    if (start.as_slice() == AGE_MAGIC) != key.is_some() {
        return Err("only the saves with a key may be encrypted; unset KVS_BACKUP_KEY_FILE".into());
    }
    Ok(Saved { cpu_ms, kib: archive.metadata()?.len() as f64 / 1024.0 })
}
