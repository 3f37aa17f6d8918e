//! Commands print the same on a server as on an embedded store.

use serde_json::Value;

use crate::serve::Node;
use crate::store::{Ended, Store};
use crate::support::football;

/// An embedded store, and a server with its own data directory.
struct Both {
    node: Node,
    embedded: Store,
}

impl Both {
    fn new() -> Self {
        let embedded = Store::new();
        Self { node: Node::named(&embedded, "node", &[]), embedded }
    }

    /// Runs a command on the embedded store and then on the server.
    fn kvs(&self, command: &str) -> [Ended; 2] {
        [self.embedded.kvs(command), self.node.client(&self.embedded).kvs(command)]
    }
}

#[test]
fn entity_commands_match() {
    let both = Both::new();
    let commands = "feed add f a; feed add f b; feed add f c; feed all f; \
                    feed all f --json --from 2; feed all f --limit 1; feed get f 2; feed get f 9; \
                    feed head f; feed head none; feed next f 3; feed prev f 1 --json; feed prev f 3; \
                    feed cleanup f --json; feed remove f 2; feed remove f 2; \
                    feed remove-after f 3; feed len f; sorted insert s b --json; sorted insert s a; \
                    sorted insert s b --json; sorted flatten s; sorted flatten s --descending; \
                    sorted len s; sorted remove s b; sorted remove s b; leaderboard set l ann 3; \
                    leaderboard set l ann 4 --json; leaderboard add l bob 7.5; leaderboard top l; \
                    leaderboard top l --json; leaderboard rank l ann; leaderboard rank l cyd; \
                    leaderboard around l ann -n 1; leaderboard set l ann inf; \
                    leaderboard remove l ann; leaderboard remove l ann; feed add l a; feed all s; \
                    feed clear f; board declare b --columns laps:i64,millis:i64:low; \
                    board best b ann 9007199254740993,5; board add b bob 1,2 --data Bob; \
                    board top b --json; board among b bob cyd; board count b --min 2; \
                    board set b ann 1; board set b ann nan,1; board top b --period week; \
                    board declare b --columns laps:f64; board top l; leaderboard top b; \
                    board declare x --columns xp --periods season --cohort 2; \
                    board add x ann 9 --unranked; board submit-many add goal --id k; \
                    board submit-many add goal --id k; board submit-many add goal; \
                    board cohort x bob; board rank x bob; board close x 1; \
                    board correct x add ann -4 --periods season:1; \
                    board correct x add cyd 1 --periods season:1; \
                    board correct-many add goal --periods season:1; board set-data x ann Ann; \
                    board result x ann; board results x; board results b; board erase x ann; \
                    board memberships '' bob; board erase-all '' bob; board alter x --keep 2; \
                    board alter b --limit 1; board alter x --tiers 3 --relegate-inactive; \
                    board set-tier x ann 3; board close x 2; board set-tier x ann 3; \
                    board best x ann 1 --data a; board best x ann 2 --data b; \
                    board alter x --cohort 5; board info x";
    let goal = r#"{"board":"x","member":"bob","score":4} {"board":"no","member":"bob","score":4}"#;
    both.embedded.write("goal", goal);
    for command in commands.split("; ") {
        let [local, remote] = both.kvs(command);
        assert_eq!(
            (local.code, local.text(), &local.err),
            (remote.code, remote.text(), &remote.err),
            "{command}"
        );
    }
    // An entity that does not exist is empty.
    for run in both.kvs("feed len none") {
        run.prints("0\n");
    }
}

#[test]
fn a_command_with_an_id_is_applied_once() {
    let both = Both::new();
    for (command, expected) in [
        ("feed add f a --id k", Some("1\n")),
        ("feed add f a --id k --id-window 2h", Some("1\n")),
        ("feed add f b --id k", None),
        ("feed add f b --id-window 2h", None),
        ("feed len f", Some("1\n")),
        ("leaderboard add l ann 2 --id k", Some("2\n")),
        ("leaderboard add l ann 2 --id k", Some("2\n")),
    ] {
        for run in both.kvs(command) {
            match expected {
                Some(text) => assert_eq!(run.done().text(), text, "{command}"),
                None => assert!(run.text().is_empty() && !run.err.is_empty(), "{command}"),
            }
        }
    }
}

#[test]
fn the_demo_matches() {
    let both = Both::new();
    both.embedded.write("football.json", football::sample());
    let without_timings = |run: Ended| -> Vec<Value> {
        let mut lines = run.done().json();
        for fields in lines.iter_mut().filter_map(Value::as_object_mut) {
            fields.retain(|name, _| !["seconds", "entries_per_second"].contains(&name.as_str()));
        }
        lines
    };
    // The second run finds everything loaded.
    for _ in 0..2 {
        let [local, remote] = both.kvs("demo --json --file football.json").map(without_timings);
        assert_eq!(local, remote);
        assert!(remote.iter().any(|line| line["team"] == "Leicester City"));
    }
    let [local, remote] = both.kvs("demo --team Arsenal --file football.json").map(Ended::done);
    assert_eq!(local.text(), remote.text());
    let [_, remote] = both.kvs("feed len 'division/English Premier League'");
    remote.prints("381\n");
}
