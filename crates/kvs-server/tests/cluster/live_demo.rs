//! Runs the browser tests of `kvs demo --live` and its page, which are in `tests/console`.

use std::io::{BufRead, BufReader};
use std::process::Stdio;

use kvs::Kvs;
use kvs_testkit::Process;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tempfile::TempDir;

use crate::browser::browser;
use crate::cluster::Cluster;
use crate::retry;
use crate::script::Script;
use crate::support::{kvs_command, stdout_of, write};

#[derive(Serialize, Deserialize)]
struct Fixture {
    date: String,
    home: String,
    away: String,
    score: Option<(u16, u16)>,
}

#[test]
fn the_page_shows_a_season_until_its_final_table() {
    let Some(mut program) = browser("demo.mjs") else { return };
    let directory = TempDir::new().unwrap();
    let mut demo =
        kvs_command(&["demo", "--live", "--json", "--pace", "1ms", "--http-addr", "127.0.0.1:0"]);
    let mut demo = Process::spawn(demo.current_dir(&directory).stdout(Stdio::piped()));
    let line = BufReader::new(demo.stdout.as_mut().unwrap()).lines().next().unwrap().unwrap();
    let line: Value = serde_json::from_str(&line).unwrap();
    assert_eq!(line["replaying"], "English Premier League 2015/16");
    program.env("PAGE", line["page"].as_str().unwrap());
    Script::start(&mut program).finish();
}

#[test]
fn a_copy_of_the_page_resumes_at_another_node() {
    let Some(mut program) = browser("failover.mjs") else { return };
    let directory = TempDir::new().unwrap();
    let key: &str = &write(directory.path(), "token.key", "0123456789abcdef".repeat(4));
    let mut cluster = Cluster::start(3, &["--token-key-file", key]);
    let token = ["token", "--key-file", key, "--prefix", "live/", "--ttl", "1h"];
    program.env("TOKEN", stdout_of(kvs_command(&token).output().unwrap()).trim());
    let nodes = cluster.nodes().iter().map(|node| format!("http://{}", node.addresses().http));
    program.env("NODES", nodes.collect::<Value>().to_string());

    let runtime = tokio::runtime::Runtime::new().unwrap();
    let kvs = runtime.block_on(Kvs::connect([cluster.resp_addrs()[2].to_string()], None)).unwrap();
    let (feed, table) = (kvs.feed("live/matches"), kvs.leaderboard::<String>("live/table"));
    let put = |key: &str, score| {
        let [date, home, away] = ["2016-05-02", key, "guests"].map(str::to_owned);
        let fixture = Fixture { date, home, away, score };
        retry("no write is accepted", || runtime.block_on(feed.put(key, &fixture)));
    };
    let score = |team: &str| {
        retry("no write is accepted", || runtime.block_on(table.set(&team.to_owned(), 3.0)))
    };

    put("edited", None);
    put("removed", None);
    score("Ants");
    let mut script = Script::start(&mut program);
    script.wait_for("streaming");
    cluster[0].kill();
    put("edited", Some((2, 2)));
    put("added", None);
    retry("no write is accepted", || runtime.block_on(feed.remove_item("removed")));
    put("<b>last</b>", None);
    score("Bees");
    script.finish();
}
