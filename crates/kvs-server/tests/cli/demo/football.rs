//! The demo with its built-in data.

use std::collections::HashSet;

use serde_json::json;

use super::DemoOutput;
use crate::store::Store;
use crate::support::football;

#[test]
fn the_demo_loads_once_and_shows_what_is_asked_for() {
    let store = Store::new();
    let shown = DemoOutput::of(store.kvs("demo --json"));
    assert_eq!(shown.loaded(), [6_508, 6_508, 3 * 6_508]);
    let load = shown.one("load");
    assert_eq!((&load["not_played"], &load["repeated"]), (&json!(4), &json!(0)));
    assert_eq!(load["tables"], 20);
    assert!(load["seconds"].as_f64().unwrap() > 0.0);

    let table = shown.table();
    assert_eq!(table.len(), 20);
    assert_eq!(table[..3], ["1 Leicester City 81", "2 Arsenal 71", "3 Tottenham Hotspur 70"]);
    // On points alone the two would be the other way round.
    assert_eq!(table[3..5], ["4 Manchester City 66", "5 Manchester United 66"]);
    assert_eq!(table[19], "20 Aston Villa 17");
    let leicester = shown.all("table").next().unwrap();
    let fields = ["played", "won", "drawn", "lost", "goals_for", "goals_against", "difference"];
    let numbers = fields.map(|field| leicester[field].as_i64().unwrap());
    assert_eq!(numbers, [38, 23, 12, 3, 68, 36, 32]);
    assert!(shown.all("table").all(|line| line["played"] == 38));

    let matches: Vec<_> = shown.all("match").collect();
    assert_eq!(matches.len(), 10);
    let dates: Vec<_> = matches.iter().map(|line| line["date"].as_str().unwrap()).collect();
    assert_eq!(dates[0], "2017-05-21");
    assert!(dates.is_sorted_by(|newer, older| newer >= older), "{dates:?}");
    let rank = json!({
        "type": "rank",
        "division": "English Premier League",
        "season": "2015/16",
        "team": "Leicester City",
        "rank": 1,
        "teams": 20,
    });
    assert_eq!(shown.one("rank"), &rank);
    let neighbours: Vec<_> = shown.all("neighbour").map(|line| line["team"].clone()).collect();
    assert_eq!(neighbours, ["Arsenal", "Tottenham Hotspur"]);

    again(&store);
    choices(&store);
    feeds_and_leaderboards(&store);
}

fn again(store: &Store) {
    let plain = store.kvs("demo").done();
    let mut lines = plain.text().lines();
    assert_eq!(lines.next(), Some("found 6,508 matches, nothing to load"));
    assert_eq!(lines.next(), Some("unplayed matches (no score): 4"));
    for text in [
        "Leicester City: the newest 10 of 114 matches",
        "2017-05-21",
        "English Premier League 2015/16",
        "Leicester City: rank 1 of 20 in English Premier League 2015/16",
        "81 points",
    ] {
        assert!(plain.text().contains(text), "{text}: {}", plain.text());
    }
    let line = plain.text().lines().find(|line| line.contains("68:36")).unwrap();
    let words: Vec<_> = line.split_whitespace().collect();
    assert_eq!(words, ["1", "Leicester", "City", "38", "23", "12", "3", "68:36", "+32", "81"]);
}

/// Each run reads the feeds of all matches in its file, so these runs use a file with one match of each table.
fn choices(store: &Store) {
    let (mut matches, mut tables) = (football::matches(), HashSet::new());
    matches.retain(|game| {
        let month = &game["date"].as_str().unwrap()[..7];
        month.ends_with("-09") && tables.insert(format!("{} {month}", game["division"]))
    });
    store.write("some.json", serde_json::to_vec(&matches).unwrap());
    let demo = |flags: &str| store.kvs(&format!("demo --file some.json {flags}"));
    let premier_league = "English Premier League";
    let (leicester, juventus) = ("1 Leicester City 81", "1 Juventus 91");
    for (asked, expected, rank, first) in [
        ("--team Juventus", ["Serie A", "2016/17", "Juventus"], 1, juventus),
        ("--team Arsenal --season 2015/16", [premier_league, "2015/16", "Arsenal"], 2, leicester),
        ("--team 'Aston Villa'", [premier_league, "2015/16", "Aston Villa"], 20, leicester),
        ("--division 'Serie A'", ["Serie A", "2016/17", "Juventus"], 1, juventus),
        (
            "--division 'Primera Division' --season 2013-14",
            ["Primera Division", "2013/14", "Atletico"],
            1,
            "1 Atletico 90",
        ),
        (
            "--season 2013",
            [premier_league, "2013/14", "Manchester City"],
            1,
            "1 Manchester City 86",
        ),
    ] {
        let shown = DemoOutput::of(demo(&format!("--json {asked}")));
        let place = shown.one("rank");
        let found = ["division", "season", "team"].map(|field| place[field].as_str().unwrap());
        assert_eq!(found, expected, "{asked:?}");
        assert_eq!((shown.table()[0].as_str(), &place["rank"]), (first, &json!(rank)), "{asked:?}");
    }

    // Both the unplayed match and its replay are listed.
    let villa = DemoOutput::of(demo("--json --team 'Aston Villa'"));
    let matches = villa.matches();
    for (date, score) in [("2016-04-30", "not played"), ("2016-05-07", "0:0")] {
        assert!(matches.contains(&(date.to_owned(), score.to_owned())), "{matches:?}");
    }

    for (asked, error) in [
        ("--team Leicester", "there is no team \"Leicester\"; similar names: Leicester City, "),
        ("--division 'premier league'", "similar names: English Premier League, "),
        ("--season 1966", "the file has no season 1966; it has: 2013/14, 2014/15, 2015/16"),
        ("--division 'Serie A' --season 2012", "Serie A has no season 2012; it has: 2013"),
        (
            "--team Arsenal --division 'Serie A'",
            "\"Arsenal\" has no matches in Serie A; it has matches in: English",
        ),
        (
            "--team 'Leicester City' --season 2013",
            "in 2013; it has matches in: English Premier League 2016/17",
        ),
    ] {
        demo(asked).failed(3, error);
    }
}

/// The demo's feeds and leaderboards are like any others.
fn feeds_and_leaderboards(store: &Store) {
    let backend = store.path("demo-data").read_dir().unwrap().next().unwrap().unwrap();
    let dir = backend.path();
    let demo = store.with(&["--data-dir", dir.to_str().unwrap()]);
    demo.kvs("feed len 'division/Serie A'").prints("1523\n");
    demo.kvs("feed len 'team/Leicester City'").prints("114\n");
    demo.kvs("sorted len teams").prints("116\n");
    let top = demo.kvs("leaderboard top 'table/English Premier League/2015/16' -n 1");
    top.prints("1  Leicester City  81\n");
    let top = demo.kvs("board top 'table/English Premier League/2015/16' -n 1");
    top.prints("rank  member          points  difference  goals\n   1  Leicester City      81          32     68\n");
    // Other commands use a different default data directory.
    store.kvs("put key value").done();
    // The entries are matches, which are shown as JSON.
    let head = demo.kvs("feed head 'team/Leicester City'").done();
    let game: serde_json::Value =
        serde_json::from_str(head.text().split_once('\t').unwrap().1).unwrap();
    assert!(
        game["home_team"] == "Leicester City" || game["away_team"] == "Leicester City",
        "{game}"
    );
    assert!(game["date"].is_string() && game["score"]["home"].is_u64(), "{game}");
    demo.kvs("feed add 'team/Leicester City' 'a text'")
        .failed(1, "holds values of type Match (version 2), not strings");
}
