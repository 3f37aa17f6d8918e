//! Other local accounts can't read what a node and the command line store, whatever the umask is.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use tempfile::TempDir;

use crate::node::Node;
use crate::support::stdout_of;
use crate::until_some;

fn mode(path: impl AsRef<Path>) -> u32 {
    fs::metadata(path).unwrap().permissions().mode() & 0o777
}

fn set_mode(path: impl AsRef<Path>, mode: u32) {
    fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
}

#[test]
fn the_command_line_writes_private_files() {
    let directory = TempDir::new().unwrap();
    let path = |name| directory.path().join(name);
    let run = |words: &str| {
        let script = format!("umask 0 && exec \"$0\" --data-dir data {words}");
        let mut command = Command::new("sh");
        command.args(["-c", &script, env!("CARGO_BIN_EXE_kvs")]).current_dir(directory.path());
        stdout_of(command.output().unwrap());
    };
    let save_and_export = || ["dump save backup.zip", "export goals -o goals.csv"].map(run);
    let modes = || ["data", "backup.zip", "goals.csv"].map(|name| mode(path(name)));
    run("feed add goals Saka");
    save_and_export();
    assert_eq!(modes(), [0o700, 0o600, 0o600]);

    // What an earlier release has left keeps only the permissions of its group.
    for (name, mode) in [("data", 0o755), ("backup.zip", 0o644), ("goals.csv", 0o644)] {
        set_mode(path(name), mode);
    }
    save_and_export();
    assert_eq!(modes(), [0o750, 0o640, 0o640]);

    fs::create_dir(path("shared")).unwrap();
    set_mode(path("shared"), 0o2750);
    run("dump save shared/backup.zip");
    assert_eq!(mode(path("shared/backup.zip")), 0o660);
}

#[test]
fn a_node_writes_private_files() {
    let directory = TempDir::new().unwrap();
    let [backups, archives] = ["backups", "archives"].map(|name| directory.path().join(name));
    let (to, archive_dir) = (backups.to_str().unwrap(), archives.to_str().unwrap());
    let flags =
        ["--buckets", "8", "--backup-every", "1s", "--backup-to", to, "--archive-dir", archive_dir];
    let node = Node::started_in(directory.path(), "n", &flags);
    assert!(node.request("PUT /v1/archives/old.zip", "", "z").starts_with("HTTP/1.1 201"));
    let first_backup = || {
        let mut files = fs::read_dir(&backups).ok()?.flatten().map(|file| file.path());
        files.find(|file| file.extension().is_some_and(|it| it == "zip"))
    };
    let backup = until_some("no backup", first_backup);
    assert_eq!([&node.data, &archives, &backups].map(mode), [0o700; 3]);
    assert_eq!([backup, archives.join("old.zip")].map(mode), [0o600; 2]);
    assert_eq!(mode(node.data.join("KVS")) & 0o007, 0);
}
