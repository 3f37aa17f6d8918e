//! Tables, on an embedded store and on a server.

use crate::serve::Node;
use crate::store::Store;

const PLAYERS: &str = "id,name,team,rating\n7,Saka,Arsenal,87\n41,Rice,Arsenal,88\n20,Palmer,Chelsea,86\n9,Jesus,Arsenal,\n";

/// Checks each command's output, its note, or its exit code and error.
fn play(store: &Store) {
    let script = [
        ("table create players --key id --index team,rating --unique name", ""),
        ("table create players --key id --index team,rating --unique name", ""),
        (
            "table put players players.csv",
            "? 1 of 4 records are left out of the index on team,rating",
        ),
        ("table put players players.csv", "? line 5 has no value for rating"),
        (
            "table get players 7",
            "{\"id\":7,\"name\":\"Saka\",\"rating\":87,\"team\":\"Arsenal\"}\n",
        ),
        (
            "table query players team=Arsenal --descending",
            "id  name  rating  team\n41  Rice      88  Arsenal\n 7  Saka      87  Arsenal\n",
        ),
        (
            "table query players team=Arsenal rating=88.. --json",
            "{\"key\":41,\"record\":{\"id\":41,\"name\":\"Rice\",\"rating\":88,\"team\":\"Arsenal\"}}\n",
        ),
        (
            "table query players rating=80..86",
            "! 1 no index can answer this query: `kvs table index players rating` creates one; existing indexes: team,rating; name",
        ),
        ("table query players id=7", "! 1 use `kvs table get players` to look up a key"),
        (
            "table query players rating>=80",
            "! 2 is not a valid condition; write team=Arsenal, rating=80..90",
        ),
        ("table query players team==A", "! 2 contains operators, e.g. 'team=\"=A\"'"),
        ("table query players team=\"=A\"", ""),
        ("table index players rating", "? the record 9 has no value for rating"),
        (
            "table query players rating=80..86",
            "id  name    rating  team\n20  Palmer      86  Chelsea\n",
        ),
        (
            "table query players --by rating --limit 1",
            "id  name    rating  team\n20  Palmer      86  Chelsea\n",
        ),
        ("table query players name=Ann", ""),
        ("table query players --limit 1", "id  name  rating  team\n 7  Saka      87  Arsenal\n"),
        (
            "table index players team --unique",
            "! 1 the records 7 and 9 have the same indexed values",
        ),
        ("table create players --index name", "! 1 it has the index name (unique)"),
        ("table put players twice.json", "! 1 record 8: another record has the same name"),
        (
            "table status players",
            "records\t4 of version 1\nkey\tid\nindex\tteam,rating\nunique\tname\nindex\trating\n\
             column\tid\tinteger\ncolumn\tname\tstring\ncolumn\trating\tinteger\ncolumn\tteam\tstring\n",
        ),
        ("table verify players", "records\t4\nin indexes\t10\n"),
        ("table delete players 7", ""),
        ("table delete players 7", "! 3 table \"players\" has no record 7"),
        ("table index players rating --drop", ""),
        ("table index players rating --drop", "! 3 has no index on rating"),
        ("ls", "table\tplayers\n"),
        ("schema status --json", "{\"records\":3,\"table\":\"players\",\"version\":1}\n"),
        ("table drop players", ""),
        ("table drop players", "! 3 there is no table \"players\""),
        ("table get players 7", "! 3 there is no table \"players\""),
        ("ls", ""),
    ];
    for (command, expected) in script {
        let ended = store.kvs(command);
        match expected.strip_prefix("! ").and_then(|failure| failure.split_once(' ')) {
            Some((code, error)) => drop(ended.failed(code.parse().unwrap(), error)),
            None if let Some(note) = expected.strip_prefix("? ") => drop(ended.noted(note)),
            None => assert_eq!(ended.done().text(), expected, "{command}"),
        }
    }
}

/// An invalid file imports nothing, or the error says how much was imported.
fn check_first(store: &Store) {
    let rows = |odd: &str| {
        let row = |n| if n == 501 { odd.to_owned() } else { format!("{n},Player {n}") };
        format!("id,name\n{}\n", (1..=600).map(row).collect::<Vec<_>>().join("\n"))
    };
    store.kvs("table create t --key id --unique name").done();
    for (odd, problem) in [
        (",Ann", "odd.csv: line 502: the record has no field \"id\""),
        ("501,Player 7", "odd.csv: line 502: line 8 has the same name"),
    ] {
        store.write("odd.csv", rows(odd));
        store.kvs("table put t odd.csv").failed(1, problem);
        let refused = store.kvs("table put t odd.csv --json");
        refused.failed(1, r#""applied":"no""#);
        store.kvs("table query t").prints("");
    }

    store.write("ann.json", r#"{"id": 0, "name": "Ann"}"#);
    store.kvs("table put t ann.json").done();
    store.write("odd.csv", rows("501,Ann"));
    let part = "500 of 600 records were stored; it is safe to run the command again";
    store.kvs("table put t odd.csv").failed(1, part);
    let again = store.kvs("table put t odd.csv --json");
    again.failed(1, r#""applied":"unknown""#);
    assert_eq!(store.kvs("table query t --json").done().json().len(), 501);
}

/// Two records can swap unique values, however far apart they are in the file.
fn swap_values(store: &Store) {
    let put = |ranks: [usize; 2]| {
        let rank = |id: usize| match id {
            499 => ranks[0],
            500 => ranks[1],
            id => id,
        };
        let rows: String = (0..600).map(|id| format!("{id},{}\n", rank(id))).collect();
        store.write("ranks.csv", format!("id,rank\n{rows}"));
        store.kvs("table put ranks ranks.csv").prints("600\n");
    };
    store.kvs("table create ranks --key id --unique rank").done();
    put([499, 500]);
    put([500, 499]);
    store.kvs("table get ranks 499").prints("{\"id\":499,\"rank\":500}\n");
}

/// An indexed column stays numeric despite a few strings.
fn read_numbers(store: &Store) {
    store.kvs("table create ratings --key name --index rating").done();
    store.write("ratings.csv", "name, rating\nSaka,87\nRice,n/a\nKai,100\nAnn,ill\n");
    let put = store.kvs("table put ratings ratings.csv");
    let put = put.noted("line 5: \"ill\" in rating is not an integer; it is kept as it is");
    assert_eq!(put.text(), "4\n");
    store
        .kvs("table query ratings rating=80..")
        .prints("name  rating\nSaka      87\nKai      100\n");

    store.kvs("table create long --key id").done();
    store.write("long.json", r#"[{"id": 18446744073709551616}, {"id": 18446744073709551617}]"#);
    store.kvs("table put long long.json").done();
    store.kvs("table get long 18446744073709551617").prints("{\"id\":\"18446744073709551617\"}\n");
    assert_eq!(store.kvs("table query long --json").done().json().len(), 2);
}

fn check_tables(store: &Store) {
    store.write("players.csv", PLAYERS);
    store.write("twice.json", r#"{"id": 8, "name": "Saka", "team": "Arsenal", "rating": 1}"#);
    play(store);
    check_first(store);
    swap_values(store);
    read_numbers(store);
}

#[test]
fn on_an_embedded_store() {
    check_tables(&Store::new());
}

#[test]
fn on_a_server() {
    let (store, _node) = Node::with_client();
    check_tables(&store);
}
