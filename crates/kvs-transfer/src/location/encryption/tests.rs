//! Tests key files, and the errors of decryption.

use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;

use age::secrecy::ExposeSecret;
use kvs_frontend::message::one_line;
use tempfile::TempDir;

use super::*;

/// Creates a key file in `dir`.
fn generate(dir: &TempDir, name: &str) -> KeyFile {
    let path = dir.path().join(name);
    KeyFile::generate(&path).unwrap();
    KeyFile::new(path)
}

fn text(keys: &KeyFile) -> String {
    fs::read_to_string(keys.path()).unwrap()
}

fn encrypted(keys: &KeyFile, plain: &[u8]) -> Vec<u8> {
    let payload = keys.encrypt(plain.to_vec().into()).unwrap();
    let (size, mut bytes) = (payload.size, Vec::new());
    payload.copy_to(&mut bytes).unwrap();
    assert!(size == bytes.len() as u64 && size <= encrypted_size_max(plain.len() as u64));
    bytes
}

fn decrypted(keys: Option<&KeyFile>, bytes: &[u8]) -> io::Result<Vec<u8>> {
    let mut plain = Vec::new();
    decrypt(keys, bytes, &mut plain)?;
    Ok(plain)
}

#[test]
fn a_payload_of_any_size_is_a_standard_age_file() {
    let dir = TempDir::new().unwrap();
    let keys = generate(&dir, "key");
    let identity: age::x25519::Identity = text(&keys).lines().last().unwrap().parse().unwrap();
    for size in [0, 1, 65_536, 65_537, 131_072] {
        let plain = Vec::from_iter((0..size).map(|n: u32| (n % 251) as u8));
        let bytes = encrypted(&keys, &plain);
        assert!(is_encrypted(&bytes) && decrypted(Some(&keys), &bytes).unwrap() == plain, "{size}");
        assert!(age::decrypt(&identity, &bytes).unwrap() == plain, "{size}");
    }
}

#[test]
fn a_new_key_is_private_and_replaces_no_file() {
    let dir = TempDir::new().unwrap();
    let keys = generate(&dir, "key");
    let before = text(&keys);
    assert_eq!(keys.path().metadata().unwrap().mode() & 0o077, 0);
    assert!(
        before.contains(&format!("# public key: {}", keys.check().unwrap().trim_end_matches('…')))
    );
    assert!(KeyFile::generate(keys.path()).unwrap_err().to_string().contains("exists"));
    assert_eq!(text(&keys), before);
}

#[test]
fn a_key_file_is_read_as_editors_save_it() {
    let dir = TempDir::new().unwrap();
    let keys = generate(&dir, "key");
    let (name, plain) = (keys.check().unwrap(), text(&keys));
    let windows = format!("\u{feff}\n  {}\n", plain.replace('\n', " \n")).replace('\n', "\r\n");
    let utf_16 = Vec::from_iter(windows.encode_utf16().flat_map(u16::to_le_bytes));
    for content in [windows.repeat(2).as_bytes(), utf_16.as_slice(), plain.trim().as_bytes()] {
        fs::write(keys.path(), content).unwrap();
        assert_eq!(keys.check().unwrap(), name);
    }
}

#[test]
fn an_unusable_key_file_is_explained_without_quoting_it() {
    let dir = TempDir::new().unwrap();
    let keys = generate(&dir, "key");
    let good = text(&keys);
    let secret = good.lines().last().unwrap();
    keys.check().unwrap();
    for (content, expected) in [
        (String::new(), "has no key"),
        ("# only a comment\n".to_owned(), "has no key"),
        (good.replace("# public key: ", ""), "a public key instead of a secret key on line 2"),
        (secret[..secret.len() - 1].to_owned(), "a truncated or mistyped key on line 1"),
        (format!("{good}hunter2"), "other than an age secret key on line 4"),
        ("age-encryption.org/v1\n".to_owned(), "is itself encrypted"),
        (good.repeat(2_000), "too large"),
    ] {
        fs::write(keys.path(), content).unwrap();
        let problem = one_line(&keys.check().unwrap_err());
        assert!(
            problem.starts_with("--backup-key-file: ") && problem.contains(expected),
            "{problem}"
        );
        assert!(!problem.contains(&secret[20..40]) && !problem.contains("hunter2"), "{problem}");
    }
    fs::remove_file(keys.path()).unwrap();
    assert_eq!(keys.encrypt(Vec::new().into()).err().unwrap().kind(), ErrorKind::PermissionDenied);
    let problem = one_line(&KeyFile::new(secret.into()).check().unwrap_err());
    assert_eq!(problem, "--backup-key-file takes the path of a file, not a key");
}

#[test]
fn a_rotation_takes_effect_at_once() {
    let dir = TempDir::new().unwrap();
    let [old, new, keys] = ["old", "new", "current"].map(|name| generate(&dir, name));
    let install = |order: &[&KeyFile]| {
        fs::write(keys.path(), String::from_iter(order.iter().copied().map(text))).unwrap();
    };
    install(&[&old, &new]);
    let before = encrypted(&keys, b"before");
    install(&[&new, &old]);
    let after = encrypted(&keys, b"after");
    assert_eq!(decrypted(Some(&keys), &before).unwrap(), b"before");
    assert_eq!(decrypted(Some(&new), &after).unwrap(), b"after");

    install(&[&new]);
    let error = decrypted(Some(&keys), &before).unwrap_err();
    let tried = format!("{} ({})", keys.path().display(), new.check().unwrap());
    assert!(error.to_string().contains(&tried), "{error}");
    let needed = format!("the key {}", old.check().unwrap());
    for error in [error, decrypted(None, &before).unwrap_err()] {
        assert_eq!(error.kind(), ErrorKind::PermissionDenied);
        assert!(error.to_string().contains(&needed), "{error}");
    }
}

#[test]
fn a_post_quantum_key_can_replace_an_x25519_key() {
    let dir = TempDir::new().unwrap();
    let (keys, identity) = (generate(&dir, "key"), age::pq::Identity::generate());
    let before = encrypted(&keys, b"before");
    let both = format!("{}\n{}", identity.to_string().expose_secret(), text(&keys));
    fs::write(keys.path(), both).unwrap();
    let after = encrypted(&keys, b"after");
    assert_eq!(age::decrypt(&identity, &after).unwrap(), b"after");
    assert_eq!(decrypted(Some(&keys), &after).unwrap(), b"after");
    assert_eq!(decrypted(Some(&keys), &before).unwrap(), b"before");
    assert!(decrypted(None, &after).unwrap_err().to_string().contains("the key age1pq1"));
}

#[test]
fn a_file_from_another_tool_needs_no_key_name() {
    let dir = TempDir::new().unwrap();
    let [keys, other] = ["key", "other"].map(|name| generate(&dir, name));
    let identity: age::x25519::Identity = text(&keys).lines().last().unwrap().parse().unwrap();
    let bytes = age::encrypt(&identity.to_public(), b"rows").unwrap();
    assert_eq!(decrypted(Some(&keys), &bytes).unwrap(), b"rows");
    assert_eq!(decrypted(Some(&other), &bytes).unwrap_err().kind(), ErrorKind::PermissionDenied);
}

#[test]
fn damage_is_not_taken_for_a_wrong_key() {
    let dir = TempDir::new().unwrap();
    let keys = generate(&dir, "key");
    let bytes = encrypted(&keys, &[7; 65_537]);
    // The header ends with its MAC. A nonce, a full chunk and a chunk of one byte follow.
    let (last_chunk, payload) = (bytes.len() - 17, bytes.len() - 65_537 - 32);
    let altered = |at: usize| {
        let mut bytes = bytes.clone();
        bytes[at] = if bytes[at] == b'A' { b'B' } else { b'A' };
        bytes
    };
    let truncated = [MAGIC.len(), 100, payload - 1, payload, last_chunk, bytes.len() - 1]
        .map(|size| bytes[..size].to_vec());
    // The wrapped key and the key's name are within the first 160 bytes.
    let offsets = (MAGIC.len()..160).chain([payload - 30, payload - 1, payload, last_chunk]);
    let changed = Vec::from_iter(offsets.map(altered));
    let extended =
        [[&bytes[..], &b"x"[..]].concat(), [MAGIC, vec![b'x'; 100_000].as_slice()].concat()];
    for (case, damaged) in truncated.iter().chain(&changed).chain(&extended).enumerate() {
        assert_eq!(
            decrypted(Some(&keys), damaged).unwrap_err().kind(),
            ErrorKind::InvalidData,
            "{case}"
        );
    }
}
