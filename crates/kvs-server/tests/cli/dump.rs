use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::process::Stdio;

use kvs_testkit::blocking::until_true;

use crate::store::{Store, ended};

/// Returns a store with data of every type.
fn filled() -> Store {
    let store = Store::new();
    store.write("local", "some bytes");
    for command in [
        "put key value",
        "feed add f one",
        "feed add f two",
        "feed remove f 1",
        "sorted insert s a",
        "leaderboard set l ann 3",
        "file put d n local",
    ] {
        store.kvs(command).done();
    }
    store
}

const EVERYTHING: &str = r#"
> get key
value
> feed all f
2	two
> feed add f three
3
> sorted flatten s
a
> leaderboard top l
1  ann  3
> file get d n -o copy
> file ls d
10	n
"#;

#[test]
fn a_saved_store_loads_into_another() {
    let store = filled();
    let saved = store.kvs("dump save all.zip --json").done().json();
    let rows = saved[0]["rows"].as_u64().unwrap();
    assert!(rows > 6, "{rows}");
    let again = store.kvs("dump save all.zip").done();
    assert_eq!(again.text(), format!("saved {rows} rows\n"));

    let other = Store::new();
    std::fs::copy(store.path("all.zip"), other.path("all.zip")).unwrap();
    let loaded = other.kvs("dump load all.zip").done();
    assert_eq!(loaded.text(), format!("loaded {rows} rows\n"));
    other.play(EVERYTHING);
    // Loading again would overwrite the later changes.
    other.kvs("dump load all.zip").failed(1, "already has data, so nothing was changed");
    assert_eq!(other.kvs("--json dump load all.zip --merge").done().json(), saved);
    other.play(EVERYTHING);
    store.play(EVERYTHING);
}

/// The zip library must not print an error of its own.
#[test]
fn a_full_disk_is_reported_in_one_line() {
    let saved = filled().kvs("dump save /dev/full").failed(1, "No space left on device");
    assert!(saved.err.starts_with("kvs: archive /dev/full: "), "{}", saved.err);
    filled().kvs("dump save /dev/null").done();
}

#[test]
fn an_archive_passes_through_pipes() {
    let (store, other) = (filled(), Store::new());
    let archive = store.kvs("dump save -").noted("saved ").out;
    other.run_with(&["dump", "load", "-"], &archive[..99]).failed(1, "archive - is refused");
    other.run_with(&["dump", "load", "-"], &archive).done();
    other.play(EVERYTHING);

    let (fifo, other) = (store.path("fifo"), Store::new());
    assert!(std::process::Command::new("mkfifo").arg(&fifo).status().unwrap().success());
    let loading = other.command(["dump", "load", fifo.to_str().unwrap()]).spawn().unwrap();
    store.kvs("dump save fifo").done();
    ended(loading).done();
    other.play(EVERYTHING);

    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let closed = store.command(["dump", "save", "-"]).stdout(writer).output().unwrap();
    let error = String::from_utf8_lossy(&closed.stderr);
    assert!(closed.status.code() == Some(1) && error.contains("Broken pipe"), "{closed:?}");
}

#[test]
fn an_interrupted_download_removes_its_temporary_file() {
    let store = Store::new();
    let temporary = store.path("tmp");
    std::fs::create_dir(&temporary).unwrap();
    let is_empty = || std::fs::read_dir(&temporary).unwrap().next().is_none();
    for subcommand in ["load", "verify"] {
        let mut command = store.command(["dump", subcommand, "-"]);
        let mut child = command.env("TMPDIR", &temporary).stdin(Stdio::piped()).spawn().unwrap();
        let _open_pipe = child.stdin.take();
        until_true("nothing is downloaded", || !is_empty() || child.try_wait().unwrap().is_some());
        kvs_testkit::signal(&child, "-INT");
        ended(child).failed(1, "stopped by SIGINT; nothing was changed");
        assert!(is_empty());
    }
}

#[test]
fn a_listing_tells_clusters_apart() {
    let store = Store::new();
    store.kvs("dump list .").noted("there are no archives");
    store.write("kvs-bbbbbbbbbbbb-20200101T000000Z.zip", "full of data");
    store.write("kvs-aaaaaaaaaaaa-20200102T000000Z.zip", "empty");
    store.write("kvs-aaaaaaaaaaaa-20200103T000000Z.zip.partial", "");
    store.write("manual.zip", "");
    let listing = store.kvs("dump list .").noted("from 2 clusters");
    let rows: Vec<Vec<_>> =
        listing.text().lines().map(|it| it.split_whitespace().collect()).collect();
    assert_eq!(rows.len(), 4, "{rows:?}");
    assert_eq!(rows[1][..5], ["2020-01-01T00:00:00Z", "kvs", "bbbbbbbbbbbb", "12", "B"]);
    assert_eq!(rows[3][1..], ["-", "-", "0", "B", "./manual.zip"]);
    store.kvs("dump list none").failed(1, "cannot list none: No such file");
    store.kvs("dump save s3://bucket/").failed(2, "is not an archive");
    store.kvs("dump status").failed(2, "needs a server");
}

#[test]
fn the_first_failure_of_a_retried_s3_request_is_printed() {
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoint = format!("http://{}", server.local_addr().unwrap());
    std::thread::spawn(move || {
        for status in ["503 Slow Down", "503 Slow Down", "403 Forbidden"] {
            let (mut stream, _) = server.accept().unwrap();
            BufReader::new(&stream).lines().map(Result::unwrap).find(String::is_empty);
            write!(stream, "HTTP/1.1 {status}\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
                .unwrap();
        }
    });
    let store = Store::new();
    let mut command = store.command(["dump", "list", "s3://bucket", "--s3-endpoint", &endpoint]);
    command.envs([
        ("AWS_ACCESS_KEY_ID", "id"),
        ("AWS_SECRET_ACCESS_KEY", "secret"),
        ("NO_PROXY", "127.0.0.1"),
    ]);
    let err = ended(command.spawn().unwrap()).err;
    let lines: Vec<_> = err.lines().collect();
    assert_eq!(lines.len(), 2, "{err}");
    assert!(lines[0].contains("is retried for up to 45 s: ") && lines[0].contains("503"), "{err}");
    assert!(lines[1].contains("access is denied"), "{err}");
}

#[test]
fn an_invalid_archive_changes_nothing() {
    let store = filled();
    store.kvs("dump save all.zip").done();
    let mut bytes = std::fs::read(store.path("all.zip")).unwrap();
    store.write("cut.zip", &bytes[..bytes.len() / 2]);
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    store.write("altered.zip", bytes);
    store.write("text.zip", "no archive");
    for (name, cause) in [
        ("cut.zip", "it doesn't end with a checksum"),
        ("altered.zip", "its checksum is wrong"),
        ("text.zip", "it is not a zip file"),
    ] {
        let error = format!("kvs: archive {name} is refused: {cause}");
        store.run(["dump", "load", name]).failed(1, &error);
    }
    store.kvs("dump load none.zip").failed(1, "kvs: archive none.zip: No such file");
    store.kvs("dump save none/all.zip").failed(1, "kvs: archive none/all.zip: No such");
    store.play(EVERYTHING);
}

#[test]
fn verify_reports_the_contents_without_a_store() {
    let (store, other) = (filled(), Store::new());
    store.kvs("dump save all.zip").done();
    let bytes = std::fs::read(store.path("all.zip")).unwrap();
    let report = other.run_with(&["dump", "verify", "-"], &bytes).done();
    for part in ["- is intact", "taken: 2", "database 0: ", "feed 1", "records: 1", "10 B"] {
        assert!(report.text().contains(part), "{part}: {}", report.text());
    }
    let json = store.kvs("dump verify all.zip --json").done().json();
    assert_eq!(json[0]["entities"]["0"]["leaderboard"], 1);
    other.run_with(&["dump", "verify", "-"], &bytes[..100]).failed(1, "archive - is refused");
    assert!(!other.data().exists());
}

#[test]
fn a_part_is_restored_and_replacing_needs_confirmation() {
    let store = filled();
    store.kvs("dump save all.zip").done();
    store.kvs("put key changed").done();
    store.kvs("put keyhole new").done();
    store.kvs("dump load all.zip --name ke").failed(3, r#"has no key named "ke" in database 0"#);
    store.kvs("dump load all.zip --name f --db 1").failed(3, "in database 1");
    store.kvs("dump load all.zip --db 1").failed(2, "add --name or --prefix");
    store.kvs("dump load all.zip --replace").failed(1, "add --delete-current-data");
    store.kvs("dump load all.zip --name key").prints("loaded 1 rows\n");
    store.kvs("get keyhole").prints("new\n");
    store.kvs("dump load all.zip --prefix key --replace --delete-current-data").done();
    assert_eq!(store.kvs("get keyhole").code, 3);
    store.play(EVERYTHING);
}
