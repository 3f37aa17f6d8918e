//! Invalid input is rejected with a specific error, and changes nothing.

use std::ffi::OsStr;
use std::io::Read;
use std::os::unix::ffi::OsStrExt;

use crate::store::{Store, backends, ended};

const VALUE_BYTES_MAX: usize = 16 << 20;

/// Returns a store with data that must survive each test.
fn store() -> Store {
    let store = Store::new();
    store.kvs("put k v").done();
    store.kvs("feed add f entry").done();
    store.kvs("sorted insert s value").done();
    store.kvs("leaderboard set l ann 1").done();
    store.run_with(&["file", "put", "d", "n", "-"], b"bytes").done();
    store
}

const UNCHANGED: &str = r#"
> get k
v
> feed all f
1	entry
> feed len f
1
> sorted flatten s
value
> leaderboard top l
1  ann  1
> file ls d
5	n
> put k v
"#;

#[test]
fn names_that_are_empty_or_too_long() {
    let store = store();
    let long = "x".repeat(1_025);
    for name in ["", &long] {
        let error = match name {
            "" => "length in bytes of an empty key or name is 0, the limit is 1",
            _ => "length in bytes of a key or name is 1025, the limit is 1024",
        };
        for command in [
            &["put", name, "v"][..],
            &["get", name],
            &["delete", name],
            &["feed", "add", name, "v"],
            &["feed", "all", name],
            &["feed", "remove", name, "1"],
            &["sorted", "insert", name, "v"],
            &["sorted", "flatten", name],
            &["leaderboard", "set", name, "m", "1"],
            &["leaderboard", "top", name],
            &["file", "put", name, "n", "/dev/null"],
            &["file", "ls", name],
        ] {
            store.run(command).failed(1, error);
        }
    }
    store
        .run(["sorted", "insert", "s", &long])
        .failed(1, "length in bytes is 1025, the limit is 1012");
    store
        .run(["leaderboard", "set", "l", &long, "1"])
        .failed(1, "member length in bytes is 1025, the limit is 1002");
    // The limits stated in the help.
    store.run(["sorted", "insert", "long", &long[..1_000]]).done();
    store.run(["leaderboard", "set", "long-board", &long[..1_000], "1"]).done();
    store.run(["file", "put", "d", &long, "/dev/null"]).failed(1, "512");
    store.run(["file", "put", "d", "", "/dev/null"]).failed(1, "invalid file name");
    store.play(UNCHANGED);
    store.run(["put", &long[1..], "longest"]).done();
}

#[test]
fn values_over_the_limit() {
    let store = store();
    let over = vec![b'x'; VALUE_BYTES_MAX + 1];
    let limit = "standard input exceeds the value size limit of 16777216 bytes";
    for command in [&["put", "k", "-"][..], &["feed", "add", "f", "-"]] {
        store.run_with(command, &over).failed(1, limit);
        // A value of exactly the limit is too large once its encoding overhead is added.
        let refused = store.run_with(command, &over[1..]);
        refused.failed(1, "value length in bytes is 16777216, the limit is 16777");
    }
    store.play(UNCHANGED);
    store.run_with(&["put", "large", "-"], &over[31..]).done();
    // The limit stated in the help.
    let fits = &over[..16_383 << 10];
    store.run_with(&["feed", "add", "large-feed", "-"], fits).done();
    store.run_with(&["file", "put", "d", "large", "-"], &over).done();
}

#[test]
fn strings_that_are_not_utf_8() {
    let store = store();
    let no_text = OsStr::from_bytes(b"no\xfftext");
    for command in ["put k ?", "put ? v", "feed add f ?", "get ?"] {
        let words =
            command.split(' ').map(|word| if word == "?" { no_text } else { OsStr::new(word) });
        store.run(words).failed(2, "invalid UTF-8");
    }
    for command in
        [&["put", "k", "-"][..], &["feed", "add", "f", "-"], &["sorted", "insert", "s", "-"]]
    {
        let refused = store.run_with(command, b"no\xfftext");
        refused.failed(1, "kvs: standard input is not valid UTF-8 (at byte 2)");
    }
    // Neither a file's contents nor its local path need to be UTF-8.
    let path = store.path("").join(no_text);
    std::fs::write(&path, b"\xff").unwrap();
    let put = ["file", "put", "d", "raw"].map(OsStr::new);
    store.run(put.into_iter().chain([path.as_os_str()])).done();
    let get = ["--json", "file", "get", "d", "raw", "-o"].map(OsStr::new);
    store.run(get.into_iter().chain([path.as_os_str()])).done();
    store.kvs("file rm d raw").done();
    store.play(UNCHANGED);
}

#[test]
fn names_of_another_type() {
    let store = store();
    for (command, error) in [
        ("feed add s x", "kvs: \"s\" is of type sorted, not feed"),
        ("feed all s", "kvs: \"s\" is of type sorted, not feed"),
        ("feed len l", "kvs: \"l\" is of type leaderboard, not feed"),
        ("sorted insert f x", "kvs: \"f\" is of type feed, not sorted"),
        ("sorted flatten d", "kvs: \"d\" is of type directory, not sorted"),
        ("leaderboard set f ann 1", "kvs: \"f\" is of type feed, not leaderboard"),
        ("leaderboard top s", "kvs: \"s\" is of type sorted, not leaderboard"),
        ("file put f n /dev/null", "\"f\" is of type feed, not directory"),
        ("file ls f", "kvs: \"f\" is of type feed, not directory"),
    ] {
        store.kvs(command).failed(1, error);
    }
    store.play(UNCHANGED);
}

#[test]
fn unusable_data_directories() {
    let store = Store::new();
    store.write("file", "text");
    std::fs::create_dir(store.path("other")).unwrap();
    std::fs::write(store.path("other/thesis.txt"), "mine").unwrap();
    store.kvs("put k v --data-dir other").failed(1, "kvs: data directory other: contains");
    for command in ["put k v --data-dir file", "get k --data-dir file"] {
        let refused = store.kvs(command);
        refused.failed(1, "kvs: data directory file: is a file, not a directory");
    }
    std::os::unix::fs::symlink("nowhere", store.path("link")).unwrap();
    store
        .kvs("put k v --data-dir link")
        .failed(1, "kvs: data directory link: is a dangling symbolic link");
    store.kvs("put k v --data-dir file/in").failed(1, "kvs: data directory file/in: ");
    store.kvs("get k --data-dir file/in").failed(1, "kvs: ");
    assert_eq!(std::fs::read(store.path("other/thesis.txt")).unwrap(), b"mine");
    assert_eq!(std::fs::read_dir(store.path("other")).unwrap().count(), 1);

    // Not even root can create a directory there.
    store.kvs("put k v --data-dir /proc/kvs").failed(1, "kvs: data directory /proc/kvs: ");
    let json = store.kvs("put k v --data-dir /proc/kvs --json");
    json.failed(1, r#""retryable":false,"applied":"no"}"#);
}

#[test]
fn a_directory_of_another_backend() {
    let store = store();
    let [own, others @ ..] = &*backends() else { panic!("there is no backend") };
    store.run(["get", "k", "--backend", own]).done();
    for backend in others {
        let error = format!("kvs: data directory data: holds a {own} store, not a {backend} one");
        store.run(["get", "k", "--backend", backend]).failed(1, &error);
    }
    store.play(UNCHANGED);
}

#[test]
fn a_store_that_is_open_elsewhere() {
    let store = store();
    let large = "x".repeat(1 << 20);
    store.run_with(&["feed", "add", "large", "-"], large.as_bytes()).done();
    // The output exceeds the pipe buffer, so after the first read the process blocks with the store open.
    let mut child = store.command(["feed", "all", "large"]).spawn().unwrap();
    let mut out = child.stdout.take().unwrap();
    out.read_exact(&mut [0]).unwrap();
    let whose =
        format!("kvs: data directory data: is already in use by process {} (kvs)", child.id());
    store.kvs("get k").failed(1, &whose);
    drop(out);
    ended(child).done();
    store.play(UNCHANGED);
}

#[test]
fn short_commands_at_the_same_time_wait_for_one_another() {
    let store = store();
    let adds = (0..6).map(|n| store.command(["feed", "add", "together", &n.to_string()]));
    let adds: Vec<_> = adds.map(|mut add| add.spawn().unwrap()).collect();
    adds.into_iter().for_each(|add| drop(ended(add).done()));
    assert_eq!(store.kvs("feed all together").done().text().lines().count(), 6);
}
