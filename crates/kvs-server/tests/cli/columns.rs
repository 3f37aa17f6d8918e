//! Column types in imports and queries.

use serde_json::{Value, json};

use crate::serve::Node;
use crate::store::Store;

const MATCHES: &str = "id;date;kickoff;zip;fans;xg\r\n\
    1;14/08/2021;14/08/2021 15:00;02134;12.500;1,5\r\n\
    2;02/09/2021;02/09/2021 20:45;10001;980;0,25\r\n\
    3;21/08/2021;21/08/2021 12:30;94110;3.200\r\n;;;\r\n";

/// Returns the keys that a query finds.
fn keys(store: &Store, query: &str) -> Value {
    let found = store.kvs(&format!("table query {query} --json")).done().json();
    found.iter().map(|row| row["key"].clone()).collect()
}

const CREATE: &str =
    "table create t --key id --index date --index kickoff --index zip --index fans";

fn matches() -> Store {
    let store = Store::new();
    store.kvs(CREATE).done();
    let put = store.run_with(&["table", "put", "t", "-"], MATCHES.as_bytes()).done();
    assert_eq!(
        put.types,
        "kvs: column types: date: date, fans: integer, id: integer, kickoff: datetime, xg: number, zip: string\n"
    );
    store
}

#[test]
fn queries_accept_the_spellings_of_the_file() {
    let store = matches();
    for (query, expected) in [
        ("t date=01/08/2021..31/08/2021", json!([1, 3])),
        ("t date=2021-09..", json!([2])),
        ("t date=2021-08..2021-08", json!([1, 3])),
        ("t kickoff=..2021", json!([1, 3, 2])),
        ("t date=2-Sep-21", json!([2])),
        ("t kickoff=21/08/2021", json!([3])),
        ("t kickoff=..2021-08-21", json!([1, 3])),
        ("t kickoff=2021-08-14T15:00..2021-08-21T12:00", json!([1])),
        ("t fans=1.000..", json!([3, 1])),
        ("t fans=20000..", json!([])),
        ("t zip=10001", json!([2])),
    ] {
        assert_eq!(keys(&store, query), expected, "{query}");
    }
    store
        .kvs("table query t fans=many..")
        .failed(2, "\"many\" is not an integer, the type of fans");
    store.kvs("table query t date=08/31/2021").failed(2, "doesn't fit the date order of date");

    // Alone, this file would have an ambiguous date and a numeric zip code.
    store.write("more.csv", "id,date,kickoff,zip,fans\n4,01/08/2021,01/08/2021 15:00,60601,7\n");
    assert_eq!(store.kvs("table put t more.csv").done().types, "");
    let record = &store.kvs("table get t 4").done().json()[0];
    assert_eq!((&record["date"], &record["zip"]), (&json!("2021-08-01"), &json!("60601")));
}

#[test]
fn the_servers_ports_use_the_types() {
    let (store, node) = Node::with_client();
    store.kvs(CREATE).done();
    store.run_with(&["table", "put", "t", "-"], MATCHES.as_bytes()).done();
    let put = r#"TABLE.PUT t 4 '{"date":"30/08/2021","zip":60601}'"#;
    let replies =
        node.redis(&format!("{put}\r\nTABLE.QUERY t BY date FROM 22/08/2021 TO 01/09/2021"));
    assert!(replies.contains("*1\r\n*2\r\n$1\r\n4\r\n"), "{replies}");
    assert!(replies.contains(r#"{"date":"2021-08-30","zip":"60601"}"#), "{replies}");
    let found = node.http("/v1/tables/t/records?by=zip&equal=10001");
    assert!(found.contains(r#""date":"2021-09-02""#), "{found}");
    assert!(node.http("/v1/tables/t").contains(r#""zip":"string""#));
    assert!(node.http("/v1/tables/t/records?by=fans&from=many").starts_with("HTTP/1.1 400"));
    let refused = node.redis("TABLE.CREATE d TYPE n integer\r\nTABLE.PUT d 1 '{\"n\":\"x\"}'");
    assert!(refused.starts_with("+OK\r\n-ERR n must be an integer"), "{refused}");
}

#[test]
fn a_table_with_records_but_no_types_keeps_its_behaviour() {
    let (store, node) = Node::with_client();
    node.redis("TABLE.CREATE t KEY id INDEX zip\r\nTABLE.PUT t 1 '{\"zip\":\"10001\"}'");
    store.write("more.csv", "id,zip,date\n2,94110,14/08/2021\n3,60601,\n");
    assert_eq!(store.kvs("table put t more.csv").done().types, "");
    assert_eq!(
        store.kvs("table get t 2").done().json(),
        [json!({ "id": 2, "zip": 94_110, "date": "14/08/2021" })]
    );
    let found = store.kvs("table query t zip=10001 --json").noted("zip was compared as a string");
    assert_eq!(found.json()[0]["key"], 1);
}

#[test]
fn doubts_are_reported_with_the_option_that_settles_them() {
    let store = Store::new();
    store.write("days.csv", "day,Rating\n01/02/2021,81\n03/02/2021,ill\n");
    store.kvs("table create t --key day --index rating --type Rating=integer").done();
    store.kvs("table put t days.csv").failed(1, "is ambiguous; decide with --date-order");
    store
        .kvs("table put t days.csv --date-order mdy")
        .failed(1, "line 3: \"ill\" in Rating is not an integer");
    store
        .kvs("table put t days.csv --date-order mdy --null ill")
        .noted("no record has a value for the indexed field \"rating\"; did you mean \"Rating\"?");
    assert_eq!(keys(&store, "t"), json!(["2021-01-02", "2021-03-02"]));
    assert_eq!(store.kvs("table get t 03/02/2021").done().json(), [json!({ "day": "2021-03-02" })]);
}

#[test]
fn nested_keys_and_lists_are_indexed() {
    let store = Store::new();
    let team =
        |id, name| json!({ "team": { "id": id }, "lineup": [{ "name": name }, { "name": "Ida" }] });
    let response = json!({ "errors": [], "response": [team(1, "Kit"), team(2, "Omar")] });
    store.write("teams.json", response.to_string());
    store.kvs("table create t --key team.id --index lineup.name").done();
    store.kvs("table put t teams.json").noted("the records are read from response");
    assert_eq!(keys(&store, "t lineup.name=Omar"), json!([2]));
    assert_eq!(keys(&store, "t lineup.name=A..Z"), json!([1, 2]));
    store.kvs("index create i --text lineup.name").done();
    store.kvs("index put i teams.json --key team.id --records response").done();
    assert_eq!(store.kvs("search i omar --json").done().json()[1]["key"], "2");
}

#[test]
fn a_search_index_gives_its_fields_their_types() {
    let store = Store::new();
    store.write("players.csv", ",Player Name,3P,FG%\n0,Kit Marlow,NA,.5\n1,300,NA\n");
    store.kvs("index create i --text 'Player Name' --integer 3P --number FG%").done();
    store
        .kvs("index put i players.csv --key column1")
        .noted("no record has a value for the indexed field \"3P\"");
    let found = store.kvs("search i marlow --json").done().json();
    assert_eq!(
        found[1]["record"],
        json!({ "column1": 0, "Player Name": "Kit Marlow", "FG%": 0.5 })
    );
}

#[test]
fn integers_of_any_size_are_printed_exactly() {
    let (store, node) = Node::with_client();
    let [one, two] = ["100000000000000000001", "100000000000000000002"];
    node.redis("TABLE.CREATE t INDEX n");
    node.redis(&format!(r#"TABLE.PUT t 1 '{{"n":{one}}}' 2 '{{"n":{two}}}'"#));
    let line = format!("{{\"key\":2,\"record\":{{\"n\":{two}}}}}\n");
    assert!(store.kvs("table query t --json").done().text().ends_with(&line));
    assert!(store.kvs("table query t").done().text().contains(two));
    assert_eq!(store.kvs("table get t 2 --json").done().text(), line);
}

#[test]
fn only_an_untyped_table_keeps_both_spellings_of_a_key() {
    let (store, node) = Node::with_client();
    store.write("one.csv", "id,n\n7,1\n");
    store.kvs("table create inferred --key id").done();
    store.kvs("table put inferred one.csv").done();
    store.kvs("table create untyped --key id").done();
    node.redis("TABLE.PUT untyped 7 {}");
    store.kvs("table create untyped --key id --type id=integer").done();
    for (table, expected) in [("inferred", json!([7])), ("untyped", json!([7, "7"]))] {
        node.redis(&format!(r#"TABLE.PUT {table} '"7"' {{}}"#));
        assert_eq!(keys(&store, table), expected);
    }
}

#[test]
fn a_type_that_stored_records_lack_is_refused() {
    let (store, node) = Node::with_client();
    store.write("zips.csv", "id,zip,day\n1,10001,2021-08-14\n");
    store.kvs("table create t --key id --index zip").done();
    store.kvs("table put t zips.csv").done();
    let refusal = "records whose zip is not of the type string";
    for command in
        ["table create t --key id --type zip=string", "table put t zips.csv --type zip=string"]
    {
        store.kvs(command).failed(1, refusal);
    }
    assert!(node.redis("TABLE.CREATE t KEY id TYPE zip string").contains(refusal));
    assert!(store.kvs("table query t zip=10001").done().text().contains("10001"));
    store
        .kvs("table create t --key id --type zip=number --type day=datetime --type new=date")
        .done();
}

#[test]
fn imports_match_integer_keys_that_are_stored_as_strings() {
    let (store, node) = Node::with_client();
    store.kvs("table create t --key id --type n=integer").done();
    node.redis(r#"TABLE.PUT t 7 {} '"7"' {} '"8"' {}"#);
    store.kvs("table create t --key id --type id=integer").done();
    store.write("more.csv", "id,n\n8,1\n");
    store.kvs("table put t more.csv").done();
    assert_eq!(keys(&store, "t"), json!([7, "7", "8"]));

    store.write("t.jsonl", store.kvs("export t --format jsonl").out);
    store.kvs("table create copy --key id").done();
    store.kvs("table put copy t.jsonl").done();
    assert_eq!(keys(&store, "copy"), json!([7, "7", "8"]));
    assert!(node.http("/v1/tables/copy").contains(r#""id":"integer""#));
    store.kvs("table put copy t.jsonl").noted("import the file into a new table");
}

#[test]
fn an_untyped_table_indexes_lists() {
    let (store, node) = Node::with_client();
    store.kvs("table create t --key id").done();
    node.redis(r#"TABLE.PUT t 1 '{"teams":[{"id":1}]}'"#);
    store.write("more.json", r#"[{"id":2,"teams":[{"id":1}]}]"#);
    store.kvs("table index t teams.id").done();
    assert!(!store.kvs("table put t more.json").err.contains("left out"));
    assert_eq!(keys(&store, "t teams.id=1"), json!([1, 2]));
}

#[test]
fn an_ambiguous_century_needs_the_first_year() {
    let (store, node) = Node::with_client();
    store.write("born.csv", "id,born\n1,23/10/40\n2,24/06/87\n");
    store.kvs("table create t --key id --index born").done();
    store.kvs("table put t born.csv").failed(1, "--years-from").failed(1, "nothing was changed");
    store.kvs("table put t born.csv --years-from 1930").done();
    assert_eq!(keys(&store, "t born=1940-10-23"), json!([1]));
    assert_eq!(keys(&store, "t born=24/06/87"), json!([2]));
    store.kvs("table query t born=23/10/40").failed(2, "century is ambiguous");
    assert!(node.redis(r#"TABLE.PUT t 3 '{"born":"30/10/60"}'"#).contains("century"));
}

#[test]
fn an_untyped_table_takes_no_column_of_numbers_and_strings() {
    let (store, node) = Node::with_client();
    store.kvs("table create t --key id --index zip").done();
    node.redis(r#"TABLE.PUT t 1 '{"zip":"94110"}'"#);
    store.write("zips.csv", "id,zip\n1,02134\nb,10001\n");
    store.kvs("table put t zips.csv").failed(1, "zip mixes numbers and strings");
    store.kvs("table put t zips.csv --type zip=string").done();
    assert_eq!(keys(&store, "t zip=02134"), json!([1]));
    assert_eq!(keys(&store, "t zip=10001"), json!(["b"]));
}
