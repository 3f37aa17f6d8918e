//! Encrypted archives and continuous backups.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

use redis::cmd;
use tempfile::TempDir;

use crate::continuous_backup::{assert_start_fails, shipping_to, wait_until_shipped};
use crate::node::Node;
use crate::scheduled_backups::wait_for;
use crate::support::{assert_contains, assert_fails, kvs_command, stdout_of, write};
use crate::until_true;

const KEY: &str = "--backup-key-file";

/// Creates a key file, and returns its path.
fn keygen(directory: &TempDir, name: &str) -> String {
    let path = directory.path().join(name).to_str().unwrap().to_owned();
    stdout_of(kvs_command(&["dump", "keygen", &path]).output().unwrap());
    path
}

fn is_encrypted(file: &Path) -> bool {
    fs::read(file).unwrap().starts_with(b"age-encryption.org/v1\n")
}

/// Returns the files under `directory` whose names end with `suffix`.
fn find(directory: &Path, suffix: &str) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory).unwrap().map(|it| it.unwrap().path());
    let files = paths.flat_map(|it| if it.is_dir() { find(&it, suffix) } else { vec![it] });
    files.filter(|it| it.to_str().unwrap().ends_with(suffix)).collect()
}

#[test]
fn an_archive_is_restored_only_with_its_key() {
    let directory = TempDir::new().unwrap();
    let path = |name: &str| directory.path().join(name);
    let command = |line: &str| -> Command {
        let mut command = kvs_command(&Vec::from_iter(line.split(' ')));
        command.current_dir(directory.path()).env_remove("KVS_BACKUP_KEY_FILE");
        command
    };
    let run = |line: &str| stdout_of(command(line).output().unwrap());
    let fails = |line: &str, reason: &str| assert_fails(&command(line).output().unwrap(), reason);
    keygen(&directory, "key");
    keygen(&directory, "other");
    fails("dump keygen key", "key exists");
    run("--data-dir a put coins 7");
    run("--data-dir a dump save plain.zip");
    run("--data-dir a dump save a.zip.age --backup-key-file key");
    let piped = command("--data-dir a dump save -").env("KVS_BACKUP_KEY_FILE", "key").output();
    write(directory.path(), "piped", piped.unwrap().stdout);
    assert_eq!(
        ["plain.zip", "a.zip.age", "piped"].map(|it| is_encrypted(&path(it))),
        [false, true, true]
    );

    fails("--data-dir b dump load a.zip.age", "a.zip.age: it is encrypted, and no key is set");
    fails("--data-dir b dump load a.zip.age --backup-key-file other", "those in other (age1");
    fails("--data-dir b dump load a.zip.age --backup-key-file none", "cannot read none");
    assert!(!path("b").exists());
    let mut load = command("--data-dir b dump load - --backup-key-file key");
    stdout_of(load.stdin(File::open(path("piped")).unwrap()).output().unwrap());
    assert_eq!(run("--data-dir b get coins").trim(), "7");

    for archive in ["plain.zip", "a.zip.age"] {
        assert_contains(&run(&format!("dump verify {archive} {KEY} key")), &["is intact"]);
    }
    run("dump verify plain.zip --max-age 1h");
    fails("dump verify plain.zip --max-age 1ms", "exceeds --max-age");
    let bytes = fs::read(path("a.zip.age")).unwrap();
    write(directory.path(), "a.zip.age", &bytes[..bytes.len() - 1]);
    fails("dump verify a.zip.age --backup-key-file key", "truncated or damaged");
}

#[test]
fn a_node_that_cannot_encrypt_safely_does_not_start() {
    let directory = TempDir::new().unwrap();
    let (key, public) = (keygen(&directory, "key"), write(directory.path(), "public", "age1pq1"));
    let backups = directory.path().join("backups");
    let to = backups.to_str().unwrap();
    for (flags, reason) in [
        (vec!["--backup-to", to, KEY, public.as_str()], "has a public key"),
        (vec!["--standby-of", to, KEY, public.as_str()], "has a public key"),
        (vec!["--backup-to", to, KEY, key.as_str(), "--archive-dir", to], "staged unencrypted"),
        (vec!["--standby-of", to, KEY, key.as_str(), "--archive-dir", to], "staged unencrypted"),
    ] {
        assert_start_fails(&mut Node::temporary(&flags), reason);
    }
}

#[test]
fn a_command_gets_an_encrypted_archive() {
    let directory = TempDir::new().unwrap();
    let key = keygen(&directory, "key");
    let to = format!("pipe:cat > '{}'/$KVS_BACKUP_NAME", directory.path().display());
    let node = Node::started(&["--buckets", "8", "--backup-to", &to, KEY, &key]);
    let status = wait_for(&node, |status| status["last_good"].is_object());
    let archive = find(directory.path(), ".zip.age").remove(0);
    assert!(is_encrypted(&archive));
    assert_eq!(status["last_good"]["size"], archive.metadata().unwrap().len());
    node.run(&["dump", "verify", archive.to_str().unwrap(), KEY, &key]);
}

#[test]
fn a_job_encrypts_its_archive_and_loads_it_again() {
    let directory = TempDir::new().unwrap();
    let (key, archives) = (keygen(&directory, "key"), directory.path().join("archives"));
    let flags = ["--backup-to", "pipe:cat", KEY, &key, "--archive-dir", archives.to_str().unwrap()];
    let node = Node::started(&[&["--buckets", "8"], &flags[..]].concat());
    node.run(&["put", "greeting", "hello"]);
    node.request("POST /v1/jobs", "", r#"{"job":"save","archive":"a.zip"}"#);
    node.wait_for_http("/v1/jobs/1", r#""state":"done""#);
    assert!(is_encrypted(&archives.join("a.zip")));

    node.run(&["delete", "greeting"]);
    node.request("POST /v1/jobs", "", r#"{"job":"load","archive":"a.zip","merge":true}"#);
    node.wait_for_http("/v1/jobs/2", r#""state":"done""#);
    assert_eq!(node.run(&["get", "greeting"]).trim(), "hello");
}

#[test]
fn a_continuous_backup_is_followed_and_restored_across_a_rotation() {
    let (backups, directory) = (TempDir::new().unwrap(), TempDir::new().unwrap());
    let to = backups.path().to_str().unwrap();
    let [old, new] = ["old", "new"].map(|name| keygen(&directory, name));
    let [old_text, new_text] = [&old, &new].map(|path| fs::read_to_string(path).unwrap());
    let keys = write(directory.path(), "keys", &old_text);
    let primary =
        Node::started(&[&shipping_to(backups.path())[..], &[KEY, keys.as_str()]].concat());
    let standby = Node::started(&["--buckets", "16", "--standby-of", to, KEY, &keys]);
    let add_coin = || {
        primary.client().retry::<u64>(cmd("INCR").arg("coins"));
        wait_until_shipped(&primary);
    };
    add_coin();
    fs::rename(write(directory.path(), "next", new_text + &old_text), &keys).unwrap();
    add_coin();
    until_true("the standby doesn't follow", || {
        standby.client().send::<u64>(cmd("GET").arg("coins")).is_ok_and(|coins| coins == 2)
    });
    for suffix in [".zip.age", ".segment"] {
        let files = find(backups.path(), suffix);
        assert!(!files.is_empty() && files.iter().all(|file| is_encrypted(file)), "{files:?}");
    }
    assert!(find(backups.path(), ".zip").is_empty());
    assert_contains(
        &primary.run(&["dump", "list", to, KEY, &keys]),
        &["RESTORABLE FROM", ".zip.age"],
    );
    assert_contains(&primary.run(&["dump", "verify", to, KEY, &keys]), &["is intact"]);
    assert_fails(&primary.output(&["dump", "verify", to]), "no key is set");

    let copy = Node::started(&["--buckets", "16"]);
    let load = |flags: &[&str]| {
        copy.output(&[&["dump", "load", to, "--until", "latest"][..], flags].concat())
    };
    assert_fails(&load(&[]), "no key is set");
    assert_fails(&load(&[KEY, &old]), "encrypted to another key");
    assert_fails(&load(&[KEY, &new]), "encrypted to another key");
    stdout_of(load(&[KEY, &keys]));
    assert_eq!(copy.client().retry::<u64>(cmd("GET").arg("coins")), 2);

    let archive = directory.path().join("replayed.zip.age");
    primary.run(&["dump", "replay", to, archive.to_str().unwrap(), KEY, &keys]);
    assert!(is_encrypted(&archive));
    primary.run(&["dump", "verify", archive.to_str().unwrap(), KEY, &new]);
}
