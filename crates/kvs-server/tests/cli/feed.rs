use std::io::{BufRead, BufReader};

use kvs_testkit::Process;
use serde_json::Value;

use crate::serve::Node;
use crate::store::Store;

#[test]
fn entries_are_numbered_and_read_newest_first() {
    Store::new().play(
        r#"
> feed add goals one
1
> feed add goals -2
2
> feed add goals 'number three'
3
> feed all goals
3	number three
2	-2
1	one
> feed all goals --from 2
2	-2
1	one
> feed all goals --limit 1
3	number three
> feed all goals --from 2 --limit 1
2	-2
> feed all goals --limit 0
> feed all nothing
> feed len goals
3
> feed len nothing
0
> feed head goals
3	number three
> feed get goals 2
2	-2
> feed next goals 2
1	one
> feed prev goals 2
3	number three
> feed next goals 1
! 3 kvs: feed "goals" has no entry older than 1
> feed prev goals 3
! 3 kvs: feed "goals" has no entry newer than 3
> feed get goals 4
! 3 kvs: feed "goals" has no entry 4
> feed head nothing
! 3 kvs: feed "nothing" has no entries
"#,
    );
}

#[test]
fn entries_are_removed_and_numbers_never_used_again() {
    Store::new().play(
        r#"
> feed add f a
1
> feed add f b
2
> feed add f c
3
> feed remove f 3
> feed remove f 3
! 3 kvs: feed "f" has no entry 3
> feed cleanup f
1
> feed cleanup f
0
> feed add f d
4
> feed remove-after f 2
1
> feed all f
4	d
2	b
> feed clear f
2
> feed all f
> feed add f e
5
"#,
    );
}

#[test]
fn feeds_as_json() {
    Store::new().play(
        r#"
> --json feed add f 'a	"b"'
{"eid":1}
> --json feed add f c
{"eid":2}
> --json feed all f
{"eid":2,"value":"c"}
{"eid":1,"value":"a\t\"b\""}
> --json feed head f
{"eid":2,"value":"c"}
> --json feed get f 1
{"eid":1,"value":"a\t\"b\""}
> --json feed len f
{"len":2}
> --json feed get f 9
! 3 {"error":"feed \"f\" has no entry 9","retryable":false,"applied":"no"}
> --json feed remove f 2
{"removed":2}
> --json feed cleanup f
{"entries":1}
> --json feed remove-after f 1
{"entries":0}
> --json feed clear f
{"entries":1}
"#,
    );
}

#[test]
fn an_entry_can_come_from_the_standard_input() {
    let store = Store::new();
    store.run_with(&["feed", "add", "f", "-"], b"from outside").prints("1\n");
    store.play("> feed all f\n1\tfrom outside\n");
}

#[test]
fn entries_have_keys_revisions_and_a_retention() {
    let store = Store::new();
    store.play(
        r#"
> feed add f a --key k --if-head 0
1
> --json feed add f b --key k
{"eid":1,"exists":true}
> feed add f b --if-head 0
! 1 kvs: the head of the feed is 1; nothing was added. Read the newer entries and try again
> feed put f 1 b
2	1
> --json feed edit f --key 1 -2
{"eid":2,"revision":2}
> feed edit f 1 d
1	2
> feed edit f k d
! 2 kvs: "k" is not an entry ID; for a key, add --key
> feed get f --key k
1	d
> feed all f --oldest-first --since 2020-01-01
1	d
2	-2
> feed all f --until 2020-01-01
> feed retain f --max-entries 1 --max-age 7d
1
> feed remove f --key k
! 3 kvs: feed "f" has no entry with the key "k"
"#,
    );
    let entry = &store.kvs("feed get f 2 --long --json").done().json()[0];
    let time = jiff::Timestamp::from_millisecond(entry["time_ms"].as_i64().unwrap()).unwrap();
    store.play(&format!("> feed all f -l\n2\t{time:.3}\t1\t2\t-2\n"));
    let info = store.kvs("feed info f").done();
    assert!(info.text().starts_with("len\t1\nhead\t2\nmax_entries\t1\nmax_age_ms\t604800000\n"));
    assert_eq!(store.kvs("feed retain f").code, 2);
    store.play("> feed retain f --all\n0\n> --json feed remove f --key 1\n{\"removed\":2}\n");
}

#[test]
fn changes_are_followed_and_resumed() {
    let (store, _node) = Node::with_client();
    let follow = |start: &[&str]| {
        let args = [&["feed", "changes", "f", "--json"], start].concat();
        let mut child = Process::spawn(&mut store.command(args));
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
        (child, move || serde_json::from_str::<Value>(&lines.next().unwrap().unwrap()).unwrap())
    };
    store.kvs("feed put f k goal").done();
    let (_first, mut next) = follow(&["--all"]);
    assert_eq!(next()["event"], "add");
    store.kvs("feed put f k disallowed").done();
    let edit = next();
    assert!(edit["event"] == "edit" && edit["value"] == "disallowed", "{edit}");

    store.kvs("feed remove f --key k").done();
    let (_second, mut next) = follow(&["--after", edit["position"].as_str().unwrap()]);
    let removal = next();
    assert!(removal["event"] == "remove" && removal["key"] == "k", "{removal}");
}
