//! A standby that follows a continuous backup, and its promotion.

use std::fs;
use std::path::Path;

use redis::cmd;
use serde_json::Value;
use tempfile::TempDir;

use crate::cluster::Cluster;
use crate::continuous_backup::{
    assert_start_fails, metric, now_ms, shipping_to, wait_until_shipped,
};
use crate::node::Node;
use crate::scheduled_backups::wait_for;
use crate::support::{assert_contains, assert_fails, stdout_of};
use crate::until_true;

pub(crate) fn standby_of(location: &Path) -> [&str; 4] {
    ["--buckets", "16", "--standby-of", location.to_str().unwrap()]
}

/// Adds a purchase with the idempotency key `id`, and returns its position in the feed.
#[track_caller]
fn buy(node: &Node, id: &str) -> u64 {
    node.client().retry(cmd("FEED.ADD").arg(&["purchases", "sword", "ID", id]))
}

#[track_caller]
fn len(node: &Node, feed: &str) -> u64 {
    node.client().retry(cmd("FEED.LEN").arg(feed))
}

/// Waits until a standby has applied everything up to now, and returns its status.
#[track_caller]
pub(crate) fn catch_up(standby: &Node) -> Value {
    let now = Some(now_ms());
    wait_for(standby, |status| status["standby"]["time_ms"].as_u64() > now)
}

#[test]
fn a_cluster_with_data_does_not_become_a_standby() {
    let (backups, mut node) = (TempDir::new().unwrap(), Node::started(&["--buckets", "16"]));
    buy(&node, "a");
    assert_fails(&node.output(&["dump", "promote"]), "not a standby");
    node.terminate();
    node.flags = standby_of(backups.path()).map(str::to_owned).to_vec();
    assert_start_fails(&mut node, "this cluster has data");
    node.flags.clear();
    node.start();
    assert_eq!(buy(&node, "b"), 2);
    assert_fails(&node.output(&["dump", "now"]), "no reachable node has a backup schedule");
}

#[test]
fn an_empty_standby_is_promoted_only_by_force() {
    let backups = TempDir::new().unwrap();
    let node = Node::started(&standby_of(backups.path()));
    node.wait_for_http("/servez", "has no base yet");
    node.wait_for_http("/readyz", "200 OK");
    for read in ["GET coins", "DBSIZE"] {
        assert_contains(&node.redis(read), &["has not loaded a base"]);
    }
    assert_contains(&node.get("/v1/records/coins"), &["503", "has not loaded a base"]);
    assert_fails(&node.output(&["dump", "promote"]), "use --force");
    let forced = node.output(&["dump", "promote", "--force"]);
    assert_contains(&String::from_utf8_lossy(&forced.stderr), &["WARNING: THE DATA IS INCOMPLETE"]);
    assert_eq!(buy(&node, "a"), 1);
    node.wait_for_http("/servez", "200 OK");
}

#[test]
fn a_standby_follows_across_a_crash_and_takes_over() {
    let backups = TempDir::new().unwrap();
    let mut primary = Node::started(&shipping_to(backups.path()));
    let [.., flag, location] = standby_of(backups.path());
    let mut standby =
        Node::started(&[&shipping_to(backups.path())[..], &[flag, location]].concat());
    buy(&primary, "a");
    let status = catch_up(&standby);
    assert_eq!(len(&standby, "purchases"), 1);
    for field in ["continuous", "next_ms", "running", "last_good", "last_failure"] {
        assert!(status[field].is_null(), "{status}");
    }
    assert_contains(&standby.redis("SET coins 1"), &["-READONLY"]);
    assert_contains(&standby.run(&["ring", "status"]), &["\nstandby "]);
    assert_contains(&standby.run(&["dump", "status"]), &["cluster:", "following", "chain:"]);
    assert_contains(&standby.get("/v1/backups"), &[r#""phase":"following""#]);
    standby.wait_for_http("/readyz", "200 OK");
    standby.wait_for_http("/servez", "200 OK");
    assert!(metric(&standby, "kvs_standby") > 0.0);

    standby.kill();
    buy(&primary, "b");
    standby.start();
    catch_up(&standby);
    assert_eq!(len(&standby, "purchases"), 2);
    primary.kill();

    let promoted = standby.output(&["dump", "promote"]);
    let notes = String::from_utf8_lossy(&promoted.stderr);
    assert!(notes.contains("keep the old primary") && !notes.contains("WARNING"), "{notes}");
    let report = stdout_of(promoted);
    assert_contains(&report, &["accepts writes", "was a standby of cluster"]);
    assert_eq!(["a", "b", "c"].map(|id| buy(&standby, id)), [1, 2, 3]);
    assert!(wait_until_shipped(&standby)["standby"].is_null());

    standby.kill();
    standby.start();
    assert_eq!(buy(&standby, "d"), 4);
    assert_eq!(standby.run(&["dump", "promote"]), report);
}

#[test]
fn a_delayed_standby_stops_before_a_mistake() {
    let (backups, began_ms) = (TempDir::new().unwrap(), now_ms());
    let primary = Node::started(&shipping_to(backups.path()));
    wait_until_shipped(&primary);
    let flags = [&standby_of(backups.path())[..], &["--standby-delay=1h"]].concat();
    let (standby, forced) = (Node::started(&flags), Node::started(&flags));
    buy(&primary, "a");
    let before_ms = &wait_until_shipped(&primary)["continuous"]["until_ms"];
    primary.client().retry::<()>(&cmd("FLUSHALL"));
    wait_until_shipped(&primary);
    for node in [&standby, &forced] {
        let status = &wait_for(node, |it| it["standby"]["phase"] == "following")["standby"];
        let [time_ms, records_ms] =
            ["time_ms", "records_ms"].map(|it| status[it].as_u64().unwrap());
        assert!((began_ms..=time_ms + 1).contains(&records_ms), "{status}");
        assert_eq!(len(node, "purchases"), 0, "it stays at its base");
    }
    standby.wait_for_http("/metrics", "\nkvs_standby_delay_seconds 3600\n");

    assert_fails(&standby.output(&["dump", "promote"]), "has a delay");
    assert_fails(&standby.output(&["dump", "promote", "--until", "2020-01-01"]), "already reached");
    let report = standby.run(&[
        "dump",
        "promote",
        "--rehearsal",
        "--json",
        "--until",
        &before_ms.to_string(),
    ]);
    assert_contains(&report, &[&format!(r#""time_ms":{before_ms}"#), r#""is_consistent":true"#]);
    assert_eq!(len(&standby, "purchases"), 1);

    drop(primary);
    fs::remove_dir_all(backups.path()).unwrap();
    assert_contains(
        &forced.run(&["dump", "promote", "--json", "--force"]),
        &[r#""is_consistent":true"#],
    );
    assert_eq!(buy(&forced, "b"), 1);
}

#[test]
#[ignore = "waits for the end of a period, which is at a full minute"]
fn three_nodes_replace_their_follower_and_close_an_overdue_period_once() {
    let backups = TempDir::new().unwrap();
    let primary = Cluster::start(3, &shipping_to(backups.path()));
    let mut standby = Cluster::start(3, &standby_of(backups.path()));
    buy(&primary[0], "a");
    let status = catch_up(&standby[0]);
    let follower =
        standby.nodes().iter().position(|it| status["standby"]["node"] == it.name).unwrap();
    standby[follower].kill();
    buy(&primary[1], "b");
    catch_up(&standby[(follower + 1) % 3]);
    standby.start_node(follower);

    // On a slow machine, the period may end before its board is declared.
    let (board, ends_ms) = loop {
        let minute = (now_ms() + 10_000).div_ceil(60_000);
        let start = format!("{:02}:{:02}", minute / 60 % 24, minute % 60);
        let rules = ["COLUMNS", "points", "PERIODS", "day", "START", &start];
        primary[0].client().retry::<()>(cmd("BOARD.DECLARE").arg(minute).arg(&rules));
        primary[0].client().retry::<()>(cmd("BOARD.SET").arg(minute).arg("ann").arg(5));
        if now_ms() < minute * 60_000 {
            break (minute, minute * 60_000);
        }
    };
    wait_until_shipped(&primary[0]);
    drop(primary);
    let (was_open, closings) = (now_ms() < ends_ms, format!("{board}/closings"));
    until_true("the period is not overdue", || now_ms() > ends_ms + 3_000);
    assert!(!was_open || len(&standby[0], &closings) == 0);

    standby.run(&["dump", "promote"]);
    until_true("the period stays open", || len(&standby[1], &closings) > 0);
    standby[0].kill();
    standby.start_node(0);
    assert_eq!(["a", "b", "c"].map(|id| buy(&standby[2], id)), [1, 2, 3]);
    assert_eq!(len(&standby[0], &closings), 1);
    assert_contains(&standby.run(&["feed", "all", &closings]), &[r#""members":1"#]);
}
