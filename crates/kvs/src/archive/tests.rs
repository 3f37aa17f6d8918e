//! Tests of invalid archives that have a valid checksum, and of data that expires before it is loaded.

use std::fs::File;
use std::io::Write;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::time::Duration;

use kvs_core::engine::memory::Memory;
use kvs_core::env::Env;
use kvs_core::{Durability, Store};
use serde_json::{Value, json};
use tempfile::TempDir;
use zip::ZipWriter;

use super::write::{ArchiveWriter, SEAL_LEN, file_options, seal};
use super::{check, manifest, part, read};
use crate::{Condition, Expiry, ExpiryCondition, Kvs};

/// Returns a part with one record, and a manifest that describes it.
fn valid_part() -> (Vec<u8>, Value) {
    let row = kvs_core::StoredRow {
        key: kvs_core::format::stored_key::encode(kvs_core::RowKind::Plain, b"a", b""),
        value: kvs_core::format::envelope::Envelope { expires_at_ms: None, payload: b"1" }.encode(),
    };
    let mut rows = Vec::new();
    part::push(&mut rows, &row).unwrap();
    let (bytes, blake3) = (rows.len(), blake3::hash(&rows).to_hex().to_string());
    let parts = json!([{ "name": "rows/00000000", "rows": 1, "bytes": bytes, "blake3": blake3 }]);
    let counts = json!({ "records": 1, "entities": 0, "rows": 1 });
    let groups = json!([{ "bucket": 7, "counts": counts, "parts": parts }]);
    (rows, json!({ "format": "kvs archive", "version": 2, "groups": groups }))
}

/// Writes an archive of these files, with a valid checksum.
fn archive(files: &[(&str, &[u8])]) -> (TempDir, PathBuf) {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("made.zip");
    let file = File::options().create_new(true).read(true).write(true).open(&path).unwrap();
    let mut zip = ZipWriter::new(file);
    for (name, bytes) in files {
        zip.start_file(*name, file_options()).unwrap();
        zip.write_all(bytes).unwrap();
    }
    zip.set_comment("0".repeat(SEAL_LEN)).unwrap();
    seal(&mut zip.finish().unwrap()).unwrap();
    (dir, path)
}

/// Verifies an archive that has a valid part, `manifest` and the extra files `more`.
async fn checked(manifest: &Value, more: &[(&str, &[u8])]) -> Result<(), String> {
    let (rows, _) = valid_part();
    let manifest = manifest.to_string();
    let files = [("rows/00000000", rows.as_slice()), (manifest::NAME, manifest.as_bytes())];
    let (_dir, path) = archive(&[&files, more].concat());
    check(&path).await.map_err(|error| error.to_string())
}

#[tokio::test]
async fn an_archive_that_reads_back_damaged_replaces_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let (path, draft) = (dir.path().join("a.zip"), dir.path().join("a.zip.partial"));
    std::fs::write(&path, "good").unwrap();
    let mut writer = ArchiveWriter::create(&path, crate::ReserveGuard::default()).await.unwrap();
    // The first bucket's part is in the file once the second one's has begun.
    for bucket in 0..3 {
        let rows = part::rows(&valid_part().0).unwrap();
        (writer, _) = writer.add(Some(bucket), rows).await.unwrap();
    }
    File::options().write(true).open(&draft).unwrap().write_all_at(&[0xFF; 8], 43).unwrap();
    let error = writer.finish().await.unwrap_err().to_string();
    assert!(error.contains("when it was read back"), "{error}");
    assert!(std::fs::read(&path).unwrap() == b"good" && !draft.exists());
}

#[tokio::test]
async fn an_inconsistent_manifest_is_refused() {
    let (_, manifest) = valid_part();
    checked(&manifest, &[]).await.unwrap();
    for (place, wrong, why) in [
        ("/version", json!(5), "version 5"),
        ("/format", json!("other"), "its format is"),
        ("/groups/0/counts/records", json!(2), "bucket 7 has 1 records"),
        ("/groups/0/counts/entities", json!(1), "bucket 7 has 1 records"),
        ("/groups/0/counts/rows", json!(0), "bucket 7 has 1 records"),
        ("/groups/0/parts/0/rows", json!(2), "holds 1 rows, not 2"),
        ("/groups/0/parts/0/bytes", json!(3), "doesn't match the manifest"),
        ("/groups/0/parts/0/bytes", json!(u64::MAX), "too small for the sizes"),
        ("/groups/0/parts/0/blake3", json!("00"), "doesn't match the manifest"),
        ("/groups/0/parts/0/name", json!("../../rows/00000000"), "unexpected file names"),
        ("/groups/0/parts/0/name", json!("manifest.json"), "unexpected file names"),
        ("/groups/0/parts", json!([]), "doesn't list"),
    ] {
        let mut manifest = manifest.clone();
        *manifest.pointer_mut(place).unwrap() = wrong;
        let error = checked(&manifest, &[]).await.unwrap_err();
        assert!(error.contains(why) && error.ends_with("nothing was loaded"), "{place}: {error}");
    }
    let mut twice = manifest.clone();
    let group = twice["groups"][0].clone();
    twice["groups"].as_array_mut().unwrap().push(group);
    assert!(checked(&twice, &[]).await.unwrap_err().contains("unexpected file names"));
    let error = checked(&manifest, &[("../../climbs", b"out")]).await.unwrap_err();
    assert!(error.contains("doesn't list"), "{error}");
}

#[tokio::test]
async fn a_zip_bomb_is_refused() {
    let zeros = vec![0; usize::try_from(part::BYTES_MAX).unwrap() + 1];
    let (_, mut manifest) = valid_part();
    manifest["groups"][0]["parts"][0]["bytes"] = json!(1);
    let manifest = manifest.to_string();
    let files: [(&str, &[u8]); 2] =
        [("rows/00000000", &zeros), (manifest::NAME, manifest.as_bytes())];
    let (_dir, path) = archive(&files);
    let error = check(&path).await.unwrap_err().to_string();
    assert!(error.contains("has more than"), "{error}");
}

/// The size limit must hold for any archive size and compression ratio.
#[test]
fn the_manifest_of_a_large_archive_is_read() {
    let (parts, smallest) = (1_u64 << 24, part::BYTES as u64 / read::GROWTH_MAX);
    let (name, checksum) = (manifest::part_name(1 << 24), "0".repeat(64));
    let part =
        json!({ "name": name, "rows": part::BYTES, "bytes": part::BYTES_MAX, "blake3": checksum });
    let bytes = parts * (part.to_string().len() as u64 + 1);
    assert!(bytes > manifest::bytes_max(0) && bytes <= manifest::bytes_max(parts * smallest));
}

/// A user with only a damaged copy learns which buckets are intact.
#[tokio::test]
async fn an_altered_archive_names_what_is_damaged() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.zip");
    let kvs = Kvs::memory();
    kvs.put("a", &1).await.unwrap();
    kvs.save(&path, drop).await.unwrap();
    let mut bytes = std::fs::read(&path).unwrap();
    // Flip a bit in the first part, after its zip header.
    bytes[60] ^= 1;
    std::fs::write(&path, bytes).unwrap();
    let error = check(&path).await.unwrap_err().to_string();
    assert!(error.contains("(damaged: the store; intact: 0 others)"), "{error}");
}

/// Neither expired rows nor leftover rows without a header replace newer data.
#[tokio::test]
async fn expired_rows_replace_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.zip");
    let (env, clock) = Env::manual(1_000_000, 7);
    let kvs = Kvs::new(Store::new(Memory::default(), Durability::Os, env));
    let minute = Duration::from_secs(60);
    kvs.put_for("top", &1, minute).await.unwrap();
    kvs.put("lasting", &1).await.unwrap();
    let register = kvs.register::<u64>("session");
    register.set_until(&1, Condition::Always, Expiry::After(minute)).await.unwrap();
    let hash = kvs.hash::<u64>("player");
    hash.put("goals", &1).await.unwrap();
    hash.expire(Expiry::After(minute), ExpiryCondition::Always).await.unwrap();
    let removed = kvs.register::<u64>("removed");
    removed.set(&1).await.unwrap();
    let once = kvs_core::CallOptions::default().command(kvs.command_id());
    assert!(removed.with(once).delete().await.unwrap());
    kvs.save(&path, drop).await.unwrap();

    clock.advance(2 * minute);
    kvs.put("top", &2).await.unwrap();
    kvs.put("lasting", &2).await.unwrap();
    register.set(&2).await.unwrap();
    for name in ["player", "removed"] {
        kvs.feed::<u64>(name).add(&2).await.unwrap();
    }
    let merge = super::RestoreOptions::default().merge(true);
    assert_eq!(kvs.restore(&path, &merge, drop).await.unwrap(), 1);
    assert_eq!(kvs.get("top").await.unwrap(), Some(2));
    assert_eq!(kvs.get("lasting").await.unwrap(), Some(1));
    assert_eq!(register.get().await.unwrap(), Some(2));
    for name in ["player", "removed"] {
        assert_eq!(kvs.feed::<u64>(name).len().await.unwrap(), 1, "{name}");
    }
}

#[test]
fn a_verification_stops_when_its_caller_is_gone() {
    use read::Visitor;

    let caller = std::sync::Arc::new(());
    let mut visitor = read::Cancellable { visitor: (), caller: std::sync::Arc::downgrade(&caller) };
    let row = kvs_core::StoredRow { key: Vec::new(), value: Vec::new() };
    assert!(visitor.visit(&row).is_ok());
    drop(caller);
    assert!(visitor.visit(&row).is_err());
}
