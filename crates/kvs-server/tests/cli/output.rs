use std::fs::File;
use std::io::{BufRead, BufReader};
use std::process::Stdio;

use crate::store::{Store, ended};

#[test]
fn a_broken_pipe_is_not_an_error() {
    let store = Store::new();
    // Larger than the pipe buffer.
    let line = "x".repeat(1 << 20);
    store.run_with(&["feed", "add", "f", "-"], line.as_bytes()).done();
    store.kvs("feed add f newest").done();
    store.run_with(&["file", "put", "d", "n", "-"], line.as_bytes()).done();
    for command in
        [&["feed", "all", "f"][..], &["feed", "all", "f", "--json"], &["file", "get", "d", "n"]]
    {
        let mut child = store.command(command).spawn().unwrap();
        let mut out = BufReader::with_capacity(16, child.stdout.take().unwrap());
        assert!(!out.fill_buf().unwrap().is_empty());
        drop(out);
        ended(child).done();
    }
}

#[test]
fn unwritable_output_is_an_error() {
    let store = Store::new();
    store.kvs("put k v").done();
    let full = || Stdio::from(File::options().write(true).open("/dev/full").unwrap());
    let plain = ended(store.command(["get", "k"]).stdout(full()).spawn().unwrap());
    plain.failed(1, "kvs: cannot write the output: No space left on device");
    let json = ended(store.command(["get", "k", "--json"]).stdout(full()).spawn().unwrap());
    json.failed(1, r#""applied":"unknown""#);
}

#[test]
fn usage_errors_exit_with_code_2() {
    let store = Store::new();
    for (command, error) in [
        ("", "Usage: kvs"),
        ("fly", "unrecognized subcommand 'fly'"),
        ("put k", "<VALUE>"),
        ("feed", "Usage: kvs feed"),
        ("feed get f one", "invalid value 'one' for '[EID]'"),
        ("feed remove f", "required arguments were not provided"),
        ("feed get f -1", "-1"),
        ("feed add f hello world", "contains spaces, e.g. 'hello world'"),
        (
            "put k --Raw",
            "unknown flag --Raw; did you mean --raw? To pass it as a value, put -- before it",
        ),
        ("put k -raw", "unknown flag -raw; did you mean --raw"),
        ("put k —raw", "unknown flag —raw; did you mean --raw"),
        (
            "feed add f --limit",
            "--limit is a flag of all, not of add. To pass it as a value, put -- before it",
        ),
        ("leaderboard set l a 1,5", "use a decimal point, as in 1.5"),
        (
            "leaderboard set l a 1234567890123456789",
            "the score would be rounded to 1234567890123456800",
        ),
        ("feed all f --limit many", "invalid value 'many' for '--limit <N>'"),
        ("get k --backend sled", "the backends are rocksdb, fjall, leveldb, fs"),
        ("get k --durability never", "invalid value 'never'"),
        ("demo --season 15/17", "\"15/17\" is not a season such as 2015/16"),
    ] {
        store.run(command.split_whitespace()).failed(2, error);
        let json = store.run(command.split_whitespace().chain(["--json"]));
        let json: serde_json::Value = serde_json::from_str(&json.failed(2, "").err).unwrap();
        assert_eq!(json["applied"], "no");
        assert!(!json["error"].as_str().unwrap().contains('\n'));
    }
    assert!(!store.data().exists());
}

#[test]
fn help_and_version_succeed() {
    let store = Store::new();
    for (command, answer) in [
        ("--help", "Exit codes: 0 success, 1 failure, 2 usage error, 3 not found."),
        ("help feed", "numbered entries, read newest first"),
        ("demo --help", "goal difference and goals"),
        ("--version", concat!("kvs ", env!("CARGO_PKG_VERSION"))),
        ("--version --json", "kvs "),
    ] {
        let ended = store.run(command.split_whitespace()).done();
        assert!(ended.text().contains(answer), "{command}: {}", ended.text());
    }
}

#[test]
fn long_work_shows_its_progress_on_a_terminal_only() {
    let store = Store::new();
    store.write("file", vec![b'x'; 4 << 20]);
    for (command, shown) in [
        ("file put d n file", "storing"),
        ("dump save all.zip", "saving"),
        ("compact", "compacting"),
    ] {
        let seen = store.run_on_terminal(80, command);
        assert!(seen.contains(shown), "{command}: {seen}");
        // Without a terminal, no progress is drawn.
        store.kvs(command).done();
    }
}

#[test]
fn a_table_is_no_wider_than_the_terminal() {
    let store = Store::new();
    let name = "a member whose name is longer than a line";
    store.run(["leaderboard", "set", "l", name, "1234.5"]).done();
    let seen = store.run_on_terminal(30, "leaderboard top l");
    let lines: Vec<_> = seen.lines().collect();
    assert!(lines.len() > 1 && lines.iter().all(|line| line.trim_end().len() <= 30), "{seen}");
    assert!(lines[0].starts_with("1  a member") && lines[0].ends_with("1234.5"), "{seen}");
    let matches = r#"[{"date": "2020-09-01", "division": "A", "home_team": "Manchester City",
        "away_team": "Tottenham Hotspur", "home_score": 12, "away_score": 0}]"#;
    store.write("matches.json", matches);
    let seen = store.run_on_terminal(52, "demo --file matches.json");
    for row in ["1  Manchester City", "2  Tottenham Hotspur"] {
        let row = seen.lines().find(|line| line.trim_start().starts_with(row));
        // The last column, the points, stays on the same line.
        assert!(row.is_some_and(|row| row.len() <= 52 && row.ends_with(['3', '0'])), "{seen}");
    }
    // Piped output is not wrapped.
    store.kvs("leaderboard top l").prints(&format!("1  {name}  1234.5\n"));
}

#[test]
fn control_characters_do_not_break_a_table() {
    let store = Store::new();
    store.run(["leaderboard", "set", "l", "a\nb \u{1b}[31mred\ttab", "1"]).done();
    store.kvs("leaderboard top l").prints("1  a\\nb \\u{1b}[31mred\\ttab  1\n");
}
