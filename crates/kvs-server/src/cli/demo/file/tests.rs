use kvs_demo::Seasons;

use super::*;

const MATCH: &str = r#"{"date": "2016-05-02", "division": "Premier League", "home_team": "Chelsea",
    "away_team": "Spurs", "home_score": 2, "away_score": 2}"#;

/// Returns [`MATCH`] with `part` replaced.
fn with(part: &str, by: &str) -> String {
    assert!(MATCH.contains(part), "{part}");
    MATCH.replace(part, by)
}

fn read_bytes(bytes: &[u8]) -> Result<Matches, String> {
    read(bytes, "m.json").map_err(|failure| failure.to_string())
}

fn read_text(text: &str) -> Result<Matches, String> {
    read_bytes(text.as_bytes())
}

fn read_records(records: &[&str]) -> Result<Matches, String> {
    read_text(&format!("[{}]", records.join(",")))
}

fn scores(matches: &Matches) -> Vec<String> {
    let score = |game: &Match| game.score.map_or("none".to_owned(), |score| score.to_string());
    matches.matches.iter().map(score).collect()
}

#[test]
fn unambiguous_input_is_accepted() {
    let not_played = with("2, \"away_score\": 2", "null, \"away_score\": null");
    let without = with(", \"home_score\": 2, \"away_score\": 2", "");
    let later = with("05-02", "08-02");
    let cases: &[(&[&str], &[&str], usize)] = &[
        (&[MATCH], &["2:2"], 0),
        (&[&with("2,", "2.0,")], &["2:2"], 0),
        (&[&with("2,", "0,")], &["0:2"], 0),
        (&[&not_played], &["none"], 0),
        (&[&without], &["none"], 0),
        (&[MATCH, MATCH, MATCH], &["2:2"], 2),
        (&[MATCH, &with("\"Chelsea\"", "\" Chelsea\\n\"")], &["2:2"], 1),
        (&[&not_played, MATCH], &["2:2"], 1),
        (&[MATCH, &not_played], &["2:2"], 1),
        (&[&not_played, &without], &["none"], 1),
        (&[&later, &not_played, MATCH], &["2:2", "2:2"], 1),
        (&[&with("2}", "2, \"stadium\": [1]}")], &["2:2"], 0),
        (&[&with("2, \"away_score\": 2", "\" 2 \", \"away_score\": \"2\"")], &["2:2"], 0),
        (&[&with("2, \"away_score\": 2", "\"\", \"away_score\": \"\"")], &["none"], 0),
        (&[&with("2, \"away_score\": 2", "\"N/A\", \"away_score\": \"-\"")], &["none"], 0),
        (&[&with("home_score", "Home-Goals")], &["2:2"], 0),
        (&[&with("home_score\": 2, \"away_score\": 2", "score\": \"-:-\"")], &["none"], 0),
        (
            &[&with("home_score\": 2, \"away_score\": 2", "score\": {\"ft\": [null, null]}")],
            &["none"],
            0,
        ),
    ];
    for (records, expected, repeated) in cases {
        let matches = read_records(records).unwrap();
        assert_eq!(
            (
                scores(&matches).iter().map(String::as_str).collect::<Vec<_>>().as_slice(),
                matches.repeated
            ),
            (*expected, *repeated),
            "{records:?}"
        );
    }
    assert!(read_text(&format!("\u{feff} [{MATCH}]\n")).is_ok());
}

#[test]
fn ambiguous_or_invalid_input_is_rejected() {
    let cases: &[(&str, &str)] = &[
        (" \n", "m.json: the file is empty"),
        ("{\"a\": [], \"b\": []}", "m.json: the file contains an object, not an array of matches"),
        ("Chelsea 2:2 Spurs", "m.json: invalid JSON: "),
        ("Chelsea 2:2 Spurs", "not CSV either: no line has the columns date, "),
        ("{}", "m.json: the file contains an object, not an array of matches"),
        ("{\"matches\": []}", "m.json: the file has no matches"),
        (&format!("{MATCH}\n{{"), "invalid JSON: EOF while parsing an object at line 3"),
        ("date,home_team,away_team\n2016-05-02,A,B", "line 2: division is missing"),
        (
            "note,date,home,away,div\n5\" TV,2016-05-02,A,B,C\n\"no,2016-05-03,A,B,C\n,2016-05-04,A,B,C\n",
            "line 3: unclosed quotation mark",
        ),
        ("12", "m.json: the file contains a number, not"),
        ("[]", "m.json: the file has no matches"),
        ("[[]]", "record 1: expected an object, found an array"),
        (&format!("[{MATCH}, null]"), "record 2: expected an object, found null"),
    ];
    for (text, problem) in cases {
        let found = read_text(text).unwrap_err();
        assert!(found.contains(problem), "{text}: {found}");
    }

    let long = "x".repeat(201);
    let cases = [
        ("2016-05-02", "2016-02-30", "date: \"2016-02-30\" is not a date"),
        ("2016-05-02", "02/05/2016", "date: \"02/05/2016\" may be 2016-05-02 or 2016-02-05"),
        ("\"2016-05-02\"", "20160502", "date is a number, not a string"),
        ("\"2016-05-02\"", "null", "date is missing"),
        ("\"date\"", "\"day\"", "date is missing"),
        ("Premier League", "", "division is empty"),
        ("Premier League", " ", "division is empty"),
        ("Premier League", &long, "division has 201 bytes, the limit is 200"),
        ("\"Chelsea\"", "[\"Chelsea\"]", "home_team is an array, not a string"),
        ("Chelsea", "Chel\\u0007sea", "home_team is \"Chel\\u{7}sea\", which has a control"),
        ("\"away_team\"", "\"guest\"", "away_team is missing"),
        ("Spurs", "Chelsea", "home_team and away_team are both \"Chelsea\""),
        ("Spurs", " Chelsea ", "home_team and away_team are both \"Chelsea\""),
        ("2,", "null,", "home_score is missing, but away_score is 2"),
        ("2}", "null}", "away_score is missing, but home_score is 2"),
        ("2,", "-1,", "home_score is -1, not a whole number from 0 to 999"),
        ("2,", "1.5,", "home_score is 1.5, not a whole number"),
        ("2}", "1000}", "away_score is 1000, not a whole number from 0 to 999"),
        ("2}", "1e400}", "invalid JSON: number out of range"),
        ("2,", "\"two\",", "home_score is \"two\", not a whole number"),
        (
            "home_score",
            "home_scroe",
            "home_score is missing, but away_score is 2; is home_scroe meant",
        ),
        (
            "home_score\": 2, \"away",
            "gaols\": [], \"score_by",
            "score_by_score is not a known field",
        ),
        ("2}", "2, \"season\": \"2015/17\"}", "season: \"2015/17\" is not a season"),
        ("2,", "true,", "home_score is true, not a whole number"),
        (
            "home_score\": 2, \"away_score\": 2",
            "score\": \"2:0 n.V.\"",
            "score is \"2:0 n.V.\", not a score",
        ),
    ];
    for (part, by, problem) in cases {
        let found = read_records(&[&with("Chelsea", "Leeds"), &with(part, by)]).unwrap_err();
        assert!(found.contains(problem), "{by}: {found}");
        assert!(found.contains("record 2: ") || found.contains("JSON"), "{by}: {found}");
    }
}

/// Parses a file and formats each match as one line.
fn parsed_lines(bytes: &[u8]) -> Vec<String> {
    let line = |game: &Match| {
        let score = game.score.map_or("none".to_owned(), |score| score.to_string());
        let season = game.season.map_or(String::new(), |season| season.to_string());
        let Match { date, division, home_team, away_team, .. } = game;
        format!("{date} {division} {season} {home_team} {score} {away_team}")
    };
    read_bytes(bytes).unwrap().matches.iter().map(line).collect()
}

#[test]
fn public_data_formats_parse() {
    let openfootball = r#"{"name": "Liga A 2020/21", "matches": [
        {"round": "Matchday 1", "date": "2020-09-01", "time": "20:30", "team1": "Reds", "team2": "Blues",
         "score": {"ht": [1, 0], "ft": [2, 0]}},
        {"date": "2021-05-01", "team1": "Blues", "team2": "Reds"}]}"#;
    let older = r#"{"name": "Liga A 2020/21", "rounds": [{"name": "1", "matches": [
        {"date": "2020-09-01", "team1": {"name": "Reds", "code": "RED"}, "team2": {"name": "Blues"},
         "score1": 2, "score2": 0}]},
        {"matches": [{"date": "2021-05-01", "team1": "Blues", "team2": "Reds", "score": null}]}]}"#;
    let api = r#"{"matches": [{"competition": {"name": "Liga A"}, "season": {"id": 7},
        "utcDate": "2020-09-01T18:30:00Z", "homeTeam": {"name": "Reds"}, "awayTeam": {"name": "Blues"},
        "score": {"winner": "HOME_TEAM", "fullTime": {"home": 2, "away": 0}}}]}"#;
    let england = "Div,Date,Time,HomeTeam,AwayTeam,FTHG,FTAG,FTR,HTHG\r\n\
        E0,01/08/20,15:00,Reds,Blues,2,0,H,1\r\n,,,\r\n";
    let semicolons = "sep=;\nCountry;League;Season;Date;Home;Away;HG;AG\n\
        X;Liga A;2020;\"01/08/2020\";Reds;\"Blues; B\";;\n";
    let tabs = "Matches of the year\n\nDate\tDivision\tHome team\tAway team\tResult\n\
        1.8.2020\tA\tReds\tBlues\t2-0\n";
    let wrapped = r#"{"count": 1, "data": [
        {"date": "2020-09-01", "division": "Liga A", "season": "2020–21", "home": "Reds", "away": "Blues",
         "result": "2:0"}]}"#;
    let sides = "date,division,home_team,away_team,home,away\n\
        2020-09-01,Liga A,Reds,Blues,2,0\n2021-05-01,Liga A,Blues,Reds,,\n";
    let teams = r#"[{"date": "2020-09-01", "division": "Liga A", "home_team": {"name": "Reds", "goals": 2},
        "away_team": {"name": "Blues", "goals": 0}}]"#;
    let lines = r#"{"date": "2020-09-01", "division": "A", "home": "B", "away": "C", "score": [1, 0]}

        {"date": "2020-09-02", "division": "A", "home": "C", "away": "B", "score": "1:0"}"#;
    let both =
        ["2020-09-01 Liga A 2020/21 Reds 2:0 Blues", "2021-05-01 Liga A 2020/21 Blues none Reds"];
    for (text, expected) in [
        (openfootball, &both[..]),
        (older, &both),
        (wrapped, &both[..1]),
        (api, &["2020-09-01 Liga A  Reds 2:0 Blues"]),
        (teams, &["2020-09-01 Liga A  Reds 2:0 Blues"]),
        (sides, &["2020-09-01 Liga A  Reds 2:0 Blues", "2021-05-01 Liga A  Blues none Reds"]),
        (england, &["2020-08-01 E0  Reds 2:0 Blues"]),
        (semicolons, &["2020-08-01 Liga A 2020 Reds none Blues; B"]),
        (tabs, &["2020-08-01 A  Reds 2:0 Blues"]),
        (lines, &["2020-09-01 A  B 1:0 C", "2020-09-02 A  C 1:0 B"]),
    ] {
        assert_eq!(parsed_lines(text.as_bytes()), expected, "{text}");
    }
}

#[test]
fn common_encodings_are_decoded() {
    let text = format!("[{}]", with("Chelsea", "Café"));
    let utf_16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let marked = [b"\xFF\xFE", &utf_16[..]].concat();
    let windows: Vec<u8> = text.chars().map(|letter| letter as u8).collect();
    for (bytes, notes) in [(text.as_bytes(), 0), (&utf_16, 0), (&marked, 0), (&windows, 1)] {
        let matches = read_bytes(bytes).unwrap();
        assert_eq!(matches.matches[0].home_team, "Café");
        assert_eq!(matches.notes.len(), notes, "{:?}", matches.notes);
    }
    for (bytes, problem) in [
        (
            &b"PK\x03\x04\xFF"[..],
            "m.json: the file is a zip archive, possibly a spreadsheet; export it as CSV",
        ),
        (
            b"\x1F\x8B\x08\xFF",
            "m.json: the gzip file is truncated or damaged; download or compress it again; nothing was changed",
        ),
        (
            b"Caf\xC3\xA9 Caf\xE9",
            "m.json: the file is not valid UTF-8 (at byte 9); save it as UTF-8",
        ),
        (b"\x00\xFF\x81", "m.json: the file is not text in UTF-8, UTF-16 or Windows-1252"),
    ] {
        assert_eq!(read_bytes(bytes).unwrap_err(), problem);
    }
}

#[test]
fn a_season_may_be_named_by_one_of_its_years() {
    let of = |date: &str, season: &str| {
        with("2016-05-02", date).replace("2}", &format!("2, \"season\": {season}}}"))
    };
    for (records, expected) in [
        ([of("2015-09-01", "2015"), of("2016-05-01", "\"2015\"")], "2015/16"),
        ([of("2015-09-01", "2016"), of("2016-05-01", "2016")], "2015/16"),
        ([of("2016-03-01", "2016"), of("2016-10-01", "2016")], "2016"),
        ([of("2015-09-01", "\"2015-16\""), of("2016-05-01", "\"2015/2016\"")], "2015/16"),
        ([of("2020-09-01", "\"20/21\""), of("2021-05-01", "\"2020/21\"")], "2020/21"),
    ] {
        let matches = read_records(&records.each_ref().map(String::as_str)).unwrap().matches;
        let season = Seasons::of_all(&matches);
        let seasons: Vec<_> = matches.iter().map(|game| season(game).to_string()).collect();
        assert_eq!(seasons, [expected; 2], "{records:?}");
    }
}

#[test]
fn a_match_with_two_dates_is_reported() {
    let matches = read_records(&[MATCH, &with("05-02", "05-03")]).unwrap();
    let note = "Chelsea - Spurs appears on both 2016-05-02 and 2016-05-03; counting both matches";
    assert_eq!((matches.matches.len(), matches.notes), (2, vec![note.to_owned()]));
}

#[test]
fn unrecognized_score_fields_are_reported() {
    let table = "date;division;home_team;away_team;hs;as;place\n2016-05-02;A;B;C;2;0;X\n";
    let notes = read_text(table).unwrap().notes;
    assert_eq!(notes, ["no match has a score; unrecognized numeric fields: as, hs"]);
    assert!(read_records(&[&with("2}", "2, \"round\": 3}")]).unwrap().notes.is_empty());
}

#[test]
fn two_scores_of_a_match_are_refused() {
    let found = read_records(&[&with("Chelsea", "Leeds"), MATCH, MATCH, &with("2,", "3,")]);
    let problem = "record 4: the score is 3:2, but record 2 gives 2:2 for the same match";
    assert_eq!(found.unwrap_err(), format!("m.json: {problem}"));
}

#[test]
fn matches_are_stably_sorted_by_date() {
    let records = [("05-09", "A"), ("05-02", "B"), ("05-09", "C"), ("05-02", "D")];
    let records = records.map(|(date, team)| with("05-02", date).replace("Chelsea", team));
    let matches = read_records(&records.each_ref().map(String::as_str)).unwrap();
    let teams: Vec<_> = matches.matches.iter().map(|game| game.home_team.as_str()).collect();
    assert_eq!(teams, ["B", "D", "A", "C"]);
}

#[test]
fn the_built_in_data_matches_its_description() {
    let football = read(Matches::BUILT_IN, "football.json").unwrap();
    assert!(football == Matches::built_in().unwrap(), "the two parsers disagree");
    let matches = &football.matches;
    assert_eq!((matches.len(), football.repeated), (6_508, 0));
    assert_eq!(matches.first().unwrap().date.to_string(), "2013-07-20");
    assert_eq!(matches.last().unwrap().date.to_string(), "2017-05-28");
    assert!(football.notes.is_empty(), "{:?}", football.notes);
    let season = Seasons::of_all(matches);
    let not_played: Vec<_> = matches.iter().filter(|game| game.score.is_none()).collect();
    assert_eq!(not_played.len(), 4);
    for game in not_played {
        let is_same = |other: &&Match| {
            other.teams() == game.teams() && season(other) == season(game) && other.score.is_some()
        };
        assert_eq!(matches.iter().filter(is_same).count(), 1, "{game:?}");
    }
}
