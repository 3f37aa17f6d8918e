//! A market without hash tags. Whatever happens to the cluster, the coins add up, and each item has one owner.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::thread::{self, JoinHandle};

use redis::{Pipeline, pipe};
use serde_json::Value;
use tempfile::TempDir;

use crate::client::Failover;
use crate::cluster::Cluster;
use crate::continuous_backup::{metric, now_ms, shipping_to, wait_until_shipped};
use crate::node::Node;
use crate::standby::{catch_up, standby_of};
use crate::support::{assert_contains, assert_fails};
use crate::{PERIOD, until_some, until_true};

const PLAYERS: u64 = 24;
const COINS: i64 = 1_000;
const TRADERS: u64 = 6;
const KILLS_MAX: usize = 60;

/// Gives each player coins, and the item with the player's number.
fn open_market(cluster: &Cluster) {
    let mut setup = pipe();
    for player in 0..PLAYERS {
        setup.atomic().set(format!("coins:{player}"), COINS).del(format!("items:{player}"));
        setup.rpush(format!("items:{player}"), player);
    }
    Failover::new(&cluster.resp_addrs(), 0, 0).retry(|it| setup.exec(it));
}

fn pay(buyer: u64, seller: u64) -> Pipeline {
    let mut trade = pipe();
    trade.atomic().decr(format!("coins:{buyer}"), 7).incr(format!("coins:{seller}"), 7);
    trade
}

fn trade(buyer: u64, seller: u64) -> Pipeline {
    let mut trade = pay(buyer, seller);
    trade.cmd("RPOPLPUSH").arg(format!("items:{seller}")).arg(format!("items:{buyer}"));
    trade
}

/// Reads the whole market in one transaction, and checks it.
#[track_caller]
fn audit(node: &Node, what: &str) {
    let mut read = pipe();
    for player in 0..PLAYERS {
        read.atomic().get(format!("coins:{player}")).lrange(format!("items:{player}"), 0, -1);
    }
    let values: Vec<redis::Value> =
        Failover::new(&[node.addresses().resp], 0, 0).retry(|it| read.query(it));
    let (mut coins, mut items) = (0, Vec::new());
    for player in values.chunks(2) {
        let player = redis::Value::Array(player.to_vec());
        let (own_coins, own_items): (i64, Vec<u64>) = redis::from_redis_value(player).unwrap();
        coins += own_coins;
        items.extend(own_items);
    }
    items.sort_unstable();
    assert_eq!((coins, items), (COINS * PLAYERS as i64, Vec::from_iter(0..PLAYERS)), "{what}");
}

/// Clients that trade until this is dropped.
struct Traders {
    trades: Arc<AtomicU64>,
    is_stopped: Arc<AtomicBool>,
    threads: Vec<JoinHandle<()>>,
}

impl Traders {
    fn start(addresses: &[SocketAddr], deal: fn(u64, u64) -> Pipeline) -> Self {
        let (trades, is_stopped) = (Arc::<AtomicU64>::default(), Arc::<AtomicBool>::default());
        let start = |trader: u64| {
            let (addresses, trades, is_stopped) =
                (addresses.to_vec(), trades.clone(), is_stopped.clone());
            thread::spawn(move || {
                let mut client = Failover::new(&addresses, 0, trader as usize);
                for number in (trader * 101..).take_while(|_| !is_stopped.load(SeqCst)) {
                    let seller = (number + 1 + number / 7 % (PLAYERS - 1)) % PLAYERS;
                    match client.attempt(|it| deal(number % PLAYERS, seller).exec(it)) {
                        Ok(()) => _ = trades.fetch_add(1, SeqCst),
                        Err(_) => thread::sleep(PERIOD),
                    }
                }
            })
        };
        let threads = (0..TRADERS).map(start).collect();
        Self { trades, is_stopped, threads }
    }

    /// Waits for more trades, and returns a time in their middle.
    #[track_caller]
    fn progress(&self) -> u64 {
        let wait = || {
            let wanted = self.trades.load(SeqCst) + 20;
            until_true("no trade succeeds", || self.trades.load(SeqCst) >= wanted);
            now_ms()
        };
        [wait(), wait()][0]
    }
}

impl Drop for Traders {
    fn drop(&mut self) {
        self.is_stopped.store(true, SeqCst);
        self.threads.drain(..).for_each(|thread| drop(thread.join()));
    }
}

#[test]
fn the_market_survives_a_kill_a_join_restores_and_a_promotion() {
    let backups = TempDir::new().unwrap();
    let (shipping, location) = (shipping_to(backups.path()), backups.path().to_str().unwrap());
    let mut cluster = Cluster::start(3, &shipping);
    let (standby, copy) =
        (Node::started(&standby_of(backups.path())), Node::started(&["--buckets", "16"]));
    open_market(&cluster);
    wait_until_shipped(&cluster[0]);
    let traders = Traders::start(&cluster.resp_addrs(), trade);
    let mut times = vec![traders.progress()];

    cluster[1].kill();
    times.extend([now_ms(), traders.progress()]);
    audit(&cluster[0], "after a kill");
    cluster.start_node(1);

    let mut joiner = cluster.new_member("n3", &shipping);
    joiner.start();
    times.push(traders.progress());
    joiner.wait_for_ring("the join is unfinished", |ring| {
        ring["members"][3].is_object() && ring["moving"].is_null()
    });
    audit(&joiner, "after a join");

    let restore = |node: &Node, source: &[&str]| {
        node.run(&[&["dump", "load"], source, &["--replace", "--delete-current-data"]].concat());
        audit(node, &source.join(" "));
    };
    let archive = cluster.file("market.zip");
    cluster.run(&["dump", "save", &archive]);
    restore(&copy, &[&archive]);
    catch_up(&standby);
    standby.run(&["dump", "save", &archive]);
    restore(&copy, &[&archive]);
    wait_until_shipped(&cluster[0]);
    for time_ms in &times {
        restore(&copy, &[location, "--until", &time_ms.to_string()]);
    }
    restore(&cluster[0], &[location, "--until", &times[0].to_string()]);

    // The backup ends in the middle of the trading.
    traders.progress();
    catch_up(&standby);
    cluster.nodes_mut().iter_mut().chain([&mut joiner]).for_each(Node::kill);
    drop(traders);
    assert_contains(&standby.run(&["dump", "promote", "--json"]), &[r#""is_consistent":true"#]);
    audit(&standby, "after a promotion");
}

#[test]
fn an_operator_finds_and_resolves_the_payments_whose_home_is_lost() {
    // A bucket loses its majority with either replica, but the other one has all commits.
    let mut cluster = Cluster::start(3, &[]);
    cluster[0].wait_for_voters();
    cluster.run(&["ring", "quorum", "2,2,1"]);
    cluster[0].wait_for_ring("the quorum hasn't changed", |ring| ring["quorum"]["n"] == 2);
    cluster.wait_for_rebalance();
    cluster[2].flags.retain(|flag| !["--quorum", "3,2,2"].contains(&flag.as_str()));
    open_market(&cluster);
    assert_contains(
        &cluster.run(&["ring", "resolve", "--accept-loss", "n2"]),
        &["nothing was changed"],
    );

    let blocked = |node: &Node| -> Vec<Value> {
        let lines = node.run(&["ring", "transactions", "--json"]);
        lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    };
    // A kill blocks a payment only by chance.
    let transaction = (0..KILLS_MAX).find_map(|_| {
        let traders = Traders::start(&cluster.resp_addrs()[2..], pay);
        traders.progress();
        cluster[2].kill();
        drop(traders);
        cluster.wait_until_down(2);
        // The payments whose homes have a majority finish without an operator.
        let found = until_some("a payment stays unfinished", || {
            let all = blocked(&cluster[0]);
            all.iter().all(|it| it["has_majority"] == false).then_some(all)
        });
        // An owner without a majority reports its intents until it steps down.
        let is_locked = |it: &Value| {
            let read = format!("GET {}", it["keys"][0][1].as_str().unwrap());
            cluster[0].redis(&read).contains(it["id"].as_str().unwrap())
        };
        let locked = found.into_iter().find(is_locked);
        if locked.is_none() {
            cluster.start_node(2);
        }
        locked
    });
    let transaction = transaction.expect("no kill blocks a payment");
    let (node, id) = (&cluster[0], transaction["id"].as_str().unwrap());
    let key = transaction["keys"][0][1].as_str().unwrap();
    assert_contains(&node.run(&["ring", "status"]), &["\nintents ", "see `kvs ring transactions`"]);
    assert_contains(&node.run(&["ring", "transactions"]), &[id, key, "n2 (down)"]);
    let age = |n| metric(&cluster[n], "kvs_transaction_oldest_intent_age_seconds");
    assert!(age(0).max(age(1)) >= 1.0);

    assert_fails(&node.output(&["ring", "resolve"]), "down: n2. Nothing was changed");
    assert_fails(&node.output(&["ring", "resolve", "--accept-loss", "n1,n2"]), "now wait for n2.");
    assert!(blocked(node).iter().any(|it| it["id"] == id));
    let report = node.run(&["ring", "resolve", "--accept-loss", "n2"]);
    assert_contains(&report, &["n2 was removed", id, key]);
    let has_outcome = |line: &str| line.contains("has committed") || line.contains("was aborted");
    assert!(report.lines().skip(1).all(has_outcome), "{report}");
    audit(node, "after the removal");
}
