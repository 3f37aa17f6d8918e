//! Imports of results as sports publish them: durations, rows without a result, and gzip.

use std::io::{Read, Write};
use std::net::TcpStream;

use flate2::Compression;
use flate2::write::GzEncoder;

use crate::serve::Node;
use crate::store::Store;

const RACE: &str = "member,time\ndi\nann,1:23.456\nbob,59.900\ned,DNF\ncy,2:08:37\nflo,DNF\n,1\n";
const RANKING: &str = "rank,member,time\n1,bob,59.9\n2,ann,83.456\n3,cy,7717.0\n";

fn with_board() -> Store {
    let store = Store::new();
    store.kvs("board declare race --columns time:f64:low").done();
    store
}

fn gzip(bytes: impl AsRef<[u8]>) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(bytes.as_ref()).unwrap();
    encoder.finish().unwrap()
}

#[test]
fn durations_become_seconds_and_invalid_rows_are_counted() {
    let store = with_board();
    let json = r#"[{"member":"di"}, {"member":"ann","time":"1:23.456"}, {"member":"bob","time":59.9},
        {"member":"ed","time":"DNF"}, {"member":"cy","time":"2:08:37"}, {"member":"flo","time":"DNF"}, {"time":1}]"#;
    let semicolons = RACE.replace(',', ";");
    let tabs = RACE.replace(',', "\t").replace('.', ",");
    for file in [gzip(RACE), json.into(), semicolons.into(), tabs.into()] {
        store.write("f", file);
        store.kvs("import race f").failed(1, "(4 of 7), pass --skip-invalid");
        let imported = store.kvs("import race f --replace --skip-invalid --json");
        let imported = imported.noted("skipped 4 of 7 rows").noted("(and 1 more like this)");
        assert_eq!(imported.json()[0]["skipped"], 4);
        store.kvs("export race --format csv --bare").prints(RANKING);
    }
}

#[test]
fn a_result_is_neither_guessed_nor_skipped() {
    let store = with_board();
    store.kvs("board declare whole --columns time:i64:low").done();
    for (board, [ann, bob], problem) in [
        (
            "race",
            ["59.9", "1:30"],
            "line 3: \"1:30\" in time is ambiguous; decide with --durations",
        ),
        ("race", ["1:31:44.742", "+22.457"], "is a gap"),
        ("race", ["2:00:35 WR", "2:04:02"], "is not a duration"),
        ("race", ["58.123", "+1:02.3"], "is a gap"),
        ("race", ["9.58 WR", "9.71"], "is not a number"),
        ("race", ["DNF", ""], "no row is valid"),
        ("whole", ["1:30.031", "1:31.000"], "whose column is f64"),
    ] {
        store.write("f", format!("member,time\nann,{ann}\nbob,{bob}\n"));
        let refused = store.kvs(&format!("import {board} f --replace --skip-invalid"));
        refused.failed(1, problem).failed(1, "nothing was changed");
    }
}

#[test]
fn numbers_keep_their_notation_among_invalid_rows() {
    let store = Store::new();
    store.write("f", "member\tscore\na\t1.234,5\nb\tDNF\nc\tDNS\nd\tinf\n");
    store.kvs("import z f --as zset --skip-invalid").noted("skipped 2 of 4");
    store.kvs("export z --format csv --bare").prints("member,score\na,1234.5\nd,inf\n");
    store.kvs("import s f --as set --skip-invalid").failed(2, "does not apply");
}

#[test]
fn a_table_remembers_a_column_of_durations() {
    let store = Store::new();
    store.write("f", "id,start,time\n1,15:00,1:30.031\n2,15:05,DNF\n3,15:10,1:29\n");
    let plain = store.kvs("import plain f --as table --key id").noted("--type \"time\"=duration");
    assert!(!plain.err.contains("start"), "{plain:?}");
    store.kvs("table create t --key id --index time --type time=duration").done();
    store.kvs("table put t f").failed(1, "--durations m:s");
    store.kvs("table put t f --durations m:s").failed(1, "(1 of 3), pass --skip-invalid");
    let put =
        store.kvs("table put t f --durations m:s --skip-invalid --json").noted("skipped 1 of 3");
    assert_eq!(put.text(), "{\"records\":3,\"skipped\":1}\n");
    store.kvs("export t --format csv --bare").prints("id,start,time\n1,15:00,90.031\n3,15:10,89\n");
    for condition in ["time=1:30.031", "time=1:30.0..2:00:00"] {
        assert_eq!(store.kvs(&format!("table query t {condition} --json")).done().json().len(), 1);
    }
    assert!(store.kvs("table query t time=1:29").err.contains("write 1:29.0"));
}

#[test]
fn only_a_converted_column_proves_an_unusual_decimal_mark() {
    for (other, is_number) in [("188.4", true), ("1:41.207", false)] {
        let store = with_board();
        store.write("f", format!("member;time;other\nann;28.514;{other}\n"));
        for (name, options) in [
            ("race", "--score time"),
            ("l", "--as leaderboard --score time"),
            ("z", "--as zset --score time"),
            ("t", "--as table --key member"),
            ("e", "--as feed --key other"),
        ] {
            let mut import = format!("import {name} f {options}");
            // Only the table converts the other column.
            if !is_number || name != "t" {
                store.kvs(&import).failed(1, "is ambiguous");
                import += " --decimal point";
            }
            assert_eq!(store.kvs(&import).code, 0, "{import}");
            let exported = store.kvs(&format!("export {name} --bare")).done();
            assert!(exported.text().contains(":28.514"), "{name}: {}", exported.text());
        }
    }
}

#[test]
fn an_unconverted_column_only_confirms_the_usual_decimal_mark() {
    for (file, score, is_ambiguous) in [
        ("member,score,ids\nann,\"12,500\",\"1,2\"\n", 12_500.0, true),
        ("member\tscore\tids\nann\t12,500\t1,2\n", 12_500.0, true),
        (r#"[{"member":"ann","score":"12,500","ids":"1,2"}]"#, 12_500.0, true),
        ("member;score;speed\nann;12.500;1.2\n", 12.5, true),
        ("member,score,speed\nann,12.500,1.2\n", 12.5, false),
        ("member,score,lap\nann,12.500,1:41.207\n", 12.5, false),
    ] {
        let store = Store::new();
        store.write("f", file);
        let imported = store.kvs("import z f --as zset");
        if is_ambiguous {
            imported.failed(1, "is ambiguous");
            store.kvs("import z f --as zset --decimal point").done();
        }
        assert_eq!(store.kvs("export z --bare").json()[0]["score"], score, "{file}");
    }
}

#[test]
fn a_feed_takes_the_date_order_from_the_other_columns() {
    let store = Store::new();
    store.write("f", "at,value,until\n02/03/2021,a,02/14/2021\n");
    store.kvs("import e f --as feed --time at --value value").done();
    let february_3 = 1_612_310_400_000_u64;
    assert_eq!(store.kvs("export e --bare").json()[0]["time_ms"], february_3);
}

#[test]
fn a_declared_notation_applies_to_scores_in_json() {
    let store = Store::new();
    store.write("f", r#"[{"member":"007","score":"1.250"}]"#);
    store
        .kvs("import z f --as zset --type score=number:comma --type member=integer")
        .noted("doesn't convert that column");
    assert_eq!(store.kvs("export z --bare").json()[0]["score"], 1250.0);
}

#[test]
fn skipped_rows_decide_no_type() {
    let store = with_board();
    let options = "--as table --key place --type time=duration --skip-invalid";
    store.write("f", "place,laps,time,day\n1,9,59.9,02/03/2021\nNC,3,DNF,02/14/2021\n,all,1:30,\n");
    store.kvs(&format!("import t f {options}")).noted("skipped 2 of 3");
    // Only a skipped row shows that the month comes first.
    let expected = serde_json::json!({ "place": 1, "laps": 9, "time": 59.9, "day": "2021-02-03" });
    assert_eq!(store.kvs("export t --bare").json(), [expected]);

    store.write("f", r#"[{"place":2}, {"place":3,"time":"DNF"}]"#);
    store.kvs("table put t f --skip-invalid").noted("skipped 1 of 2");
    store.write("f", "place,time\n1,2:00:35 WR\n2,2:04:02\n");
    store.kvs("table put t f --skip-invalid").failed(1, "is not a duration");

    store.write("f", "member,time\nann,59.9\n,1:30\n");
    store.kvs("import race f --skip-invalid").noted("skipped 1 of 2");
}

#[test]
fn the_longest_time_wins_only_on_request() {
    let store = with_board();
    store.kvs("board declare high --columns time:f64").done();
    store.write("f", "member,score\nann,1:23.456\nbob,1:25.003\n");
    for (arguments, stops) in [
        ("l f --as leaderboard", true),
        ("l f --replace", true),
        ("high f", true),
        ("race f --mode best", false),
        ("z f --as zset", false),
        ("z f --mode best", true),
    ] {
        let mut import = format!("import {arguments}");
        if stops {
            store.kvs(&import).failed(1, "--longest-wins").failed(1, "time:f64:low");
            import += " --longest-wins";
        }
        store.kvs(&import).noted("stored as seconds");
    }
}

#[test]
fn gaps_without_a_colon_stop_a_ranking() {
    let store = with_board();
    let json = r#"[{"member":"ann","time":58.12}, {"member":"bob","time":"+2.45"}]"#;
    for (file, warns) in [
        ("member,time\nann,58.12\nbob,+2.45\n", true),
        (json, true),
        ("member,time\nann,0\nbob,+2.45\n", false),
        ("member,time\nann,1.5\nbob,+2.45\ncy,-3\n", false),
    ] {
        store.write("f", file);
        for (command, code) in [
            ("import race f", i32::from(warns)),
            ("import race f --type time=number", 0),
            ("import t f --as table --key member", 0),
        ] {
            let imported = store.kvs(command);
            let found = (imported.code, imported.err.contains("looks like a gap"));
            assert_eq!(found, (code, warns), "{file}: {imported:?}");
        }
    }
    store.write("f", json.replace("+2.45", "+1:02.3"));
    store.kvs("import race f").failed(1, "is a gap");
}

#[test]
fn an_rdb_file_may_be_compressed() {
    let store = Store::new();
    store.write("dump.rdb.gz", gzip(crate::rdb::file(b"\0\x01k\x01v")));
    assert!(store.kvs("import dump.rdb.gz").done().text().starts_with("imported 1 key"));
}

#[test]
fn http_takes_the_same_files_and_options() {
    let (store, node) = Node::with_client();
    let file = gzip("member,score\nann,1:30\nbob,DNF\n");
    for (query, body, expected) in [
        ("", &file[..20], "400 Bad Request"),
        ("", &file[..], "is ambiguous"),
        ("&durations=h:m", &file[..], "skip_invalid over HTTP"),
        ("&durations=h:m&skip_invalid", &file[..], r#""records":2,"skipped":1"#),
    ] {
        let head = format!(
            "POST /v1/import/z?as=zset{query} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nContent-Length: {}\r\n\r\n",
            body.len()
        );
        let (mut socket, mut response) = (TcpStream::connect(&node.http).unwrap(), String::new());
        socket.write_all(&[head.as_bytes(), body].concat()).unwrap();
        socket.read_to_string(&mut response).unwrap();
        assert!(response.contains(expected), "{response}");
    }
    store.kvs("export z --format csv --bare").prints("member,score\nann,5400.0\n");
}
