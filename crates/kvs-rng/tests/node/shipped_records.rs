//! Records reach a continuous backup through the logs.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use kvs_core::testing::SkewedClock;
use kvs_core::{Batch, CallOptions, Dba, Key};
use kvs_rng::layout::Shipping;
use kvs_rng::log::shipping::{Marker, Offsets, RoundError, ShippedEntry, for_each_record};
use kvs_rng::node::Unready;

use crate::support::{
    Machine, cluster, cluster_with, config, key, kill_all, until, until_all, write_keys,
};

const KEYS: usize = 20;

/// What a backup has learned from the entries of one chain.
#[derive(Default)]
struct Backup {
    chain: u64,
    offsets: Option<Offsets>,
    complete_ms: u64,
    /// Each record's value and expiry time.
    records: BTreeMap<Key, (Vec<u8>, Option<u64>)>,
    /// The number of copies, and the time of the latest one.
    copies: usize,
    copied_ms: u64,
    restored_ms: Option<u64>,
}

/// Changes the state of log shipping, and waits until all running nodes have applied it.
async fn set_shipping(machines: &[Machine], change: impl FnOnce(&mut Shipping)) {
    let state = |machine: &Machine| machine.node().layout().unwrap().shipping().clone();
    let (expected, mut next) = (state(&machines[0]), state(&machines[0]));
    change(&mut next);
    machines[0].node().set_shipping(expected, next.clone()).await.unwrap();
    until_all("all have the new state", machines, async |machine| state(machine) == next).await;
}

impl Backup {
    /// Begins a new chain.
    async fn begin(machines: &[Machine]) -> Self {
        set_shipping(machines, |it| (it.chain, it.is_on) = (it.chain + 1, true)).await;
        let chain = machines[0].node().layout().unwrap().shipping().chain;
        let mut backup = Self { chain, ..Self::default() };
        backup.ship(&machines[0]).await;
        backup
    }

    /// Ships the writes that are acknowledged now, in one round.
    async fn ship(&mut self, machine: &Machine) {
        let (logs, now_ms) = (machine.node().logs(), machine.node().env().clock.now_ms());
        until("all records are copied", async || logs.copy_records().await.unwrap() > Some(now_ms))
            .await;
        self.round(machine).await;
    }

    /// Ships the committed entries.
    async fn round(&mut self, machine: &Machine) {
        let logs = machine.node().logs();
        let round = logs.begin_round(self.chain, self.offsets.clone(), self.complete_ms);
        let mut round = round.await.unwrap();
        while !round.is_complete() {
            let runs = round.next_runs().await.unwrap();
            runs.iter().flat_map(|run| &run.entries).for_each(|entry| self.apply(entry));
        }
        (self.offsets, self.complete_ms) = (Some(round.offsets.clone()), round.until_ms);
    }

    fn apply(&mut self, entry: &ShippedEntry) {
        let Some(writes) = &entry.writes else { return };
        if Marker::of(writes).unwrap() == Some(Marker::Restored) {
            self.restored_ms = Some(entry.time_ms);
        }
        let applied = for_each_record(writes, |key, envelope| {
            (self.copies, self.copied_ms) = (self.copies + 1, self.copied_ms.max(entry.time_ms));
            match envelope {
                Some(it) => self.records.insert(key, (it.payload.to_vec(), it.expires_at_ms)),
                None => self.records.remove(&key),
            };
        });
        applied.unwrap();
    }

    /// Checks that the backup has `value` in all test records.
    #[track_caller]
    fn assert_has(&self, value: &str) {
        for key in (0..KEYS).map(key).map(Key::from) {
            assert_eq!(self.records.get(&key), Some(&(value.as_bytes().to_vec(), None)), "{key}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_kind_of_write_is_shipped() {
    let machines = cluster(1, (1, 1, 1)).await;
    let (machine, ring) = (&machines[0], machines[0].node().ring());
    assert_eq!(machine.node().logs().copy_records().await.unwrap(), None);
    let mut backup = Backup::begin(&machines).await;
    let (options, hour) = (CallOptions::default(), Duration::from_secs(3_600));
    machine.put("deleted", "1").await;
    backup.ship(machine).await;
    assert_eq!(backup.records.len(), 1);

    machine.delete("deleted").await;
    ring.write(b"batch", Batch::new().put("a", "1").put("b", "2")).await.unwrap();
    ring.put_with(&"expires".into(), b"3".to_vec(), &options.clone().lasting(hour)).await.unwrap();
    let read = ring.get_siblings(&"token".into(), &options).await.unwrap();
    ring.put_with_token(&"token".into(), b"4".to_vec(), &read.token, &options).await.unwrap();
    backup.ship(machine).await;
    let found = backup.records.iter().map(|(key, (value, expires_at_ms))| {
        format!("{key} {} {}", value.escape_ascii(), expires_at_ms.is_some())
    });
    let expected = ["batch:a 1 false", "batch:b 2 false", "expires 3 true", "token 4 false"];
    assert_eq!(Vec::from_iter(found), expected);

    let offsets = backup.offsets.clone();
    backup.ship(machine).await;
    assert_eq!((backup.offsets, backup.copies), (offsets, 6), "an idle ring appends nothing");
}

#[tokio::test(flavor = "multi_thread")]
async fn records_are_copied_without_a_request_and_with_a_node_down() {
    let mut machines = cluster(3, (3, 2, 2)).await;
    let mut backup = Backup::begin(&machines).await;
    write_keys(&machines, KEYS, "old").await;
    until("all records are copied", async || {
        backup.round(&machines[0]).await;
        backup.records.len() == KEYS
    })
    .await;
    backup.assert_has("old");

    write_keys(&machines, KEYS, "new").await;
    machines[2].kill().await;
    machines[1].put("late", "1").await;
    backup.ship(&machines[0]).await;
    backup.assert_has("new");
    assert!(backup.records.contains_key(&Key::from("late")));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_time_advances_under_a_constant_load() {
    let machines = cluster(3, (3, 2, 2)).await;
    let mut backup = Backup::begin(&machines).await;
    let load = until("the records are shipped", async || {
        machines[1].put("hot", "1").await;
        false
    });
    let shipping = async {
        for value in ["1", "2", "3"] {
            write_keys(&machines, KEYS, value).await;
            backup.ship(&machines[0]).await;
            backup.assert_has(value);
        }
    };
    tokio::select! {
        () = shipping => {}
        () = load => {}
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stopped_primary_and_a_restore_copy_their_records() {
    let mut machines = cluster(1, (1, 1, 1)).await;
    let mut backup = Backup::begin(&machines).await;
    let (node, mut options) = (machines[0].node(), CallOptions::default());
    options.restore = Some(7);
    node.begin_restore(7, "ann", false).await.unwrap();
    node.ring().put_with(&"restored".into(), Vec::new(), &options).await.unwrap();
    node.finish_restore(7).await.unwrap();
    backup.round(&machines[0]).await;
    assert!(backup.copies == 1 && Some(backup.copied_ms) < backup.restored_ms);

    write_keys(&machines, KEYS, "last").await;
    set_shipping(&machines, |it| it.standby_writer = Some(8)).await;
    machines[0].crash().await;
    backup.ship(&machines[0]).await;
    backup.assert_has("last");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_chain_ends_if_the_only_replica_gives_up() {
    let machines = cluster(1, (1, 1, 1)).await;
    let node = machines[0].node();
    Backup::begin(&machines).await;
    node.give_up_dirty_keys().await.unwrap();
    assert!(matches!(node.logs().copy_records().await, Err(RoundError::Gap(_))));

    let mut backup = Backup::begin(&machines).await;
    write_keys(&machines, KEYS, "new").await;
    backup.ship(&machines[0]).await;
    backup.assert_has("new");
}

/// Runs on one thread, so that the log can be captured.
#[tokio::test]
async fn the_other_replicas_cover_for_one_that_gives_up() {
    let log = tempfile::NamedTempFile::new().unwrap();
    let writer = Arc::new(log.reopen().unwrap());
    let writing = tracing_subscriber::fmt().with_ansi(false).with_writer(writer).finish();
    let _writing = tracing::subscriber::set_default(writing);
    let machines = cluster(3, (3, 2, 2)).await;
    let mut backup = Backup::begin(&machines).await;
    write_keys(&machines, KEYS, "old").await;
    machines[2].node().give_up_dirty_keys().await.unwrap();
    backup.ship(&machines[0]).await;
    backup.assert_has("old");

    until("the replica counts again", async || {
        std::fs::read_to_string(log.path()).unwrap().contains("the records that this node gave up")
    })
    .await;
    write_keys(&machines, KEYS, "new").await;
    machines[1].node().give_up_dirty_keys().await.unwrap();
    backup.ship(&machines[0]).await;
    backup.assert_has("new");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_cannot_date_its_writes_is_not_ready() {
    let (mut machines, clock) = (cluster(2, (2, 2, 2)).await, Arc::<SkewedClock>::default());
    Backup::begin(&machines).await;
    kill_all(&mut machines).await;
    clock.skew(-3_600_000);
    machines[1].config.env.clock = clock.clone();
    for machine in &mut machines {
        machine.restart().await;
    }
    let is_unconfirmed = async |machine: &Machine| {
        machine.node().problems().await.iter().any(|it| matches!(it, Unready::TimeUnconfirmed))
    };
    assert!(is_unconfirmed(&machines[0]).await && is_unconfirmed(&machines[1]).await);
    clock.skew(0);
    until_all("the clocks agree", &machines, async |it| !is_unconfirmed(it).await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn with_a_write_quorum_of_one_all_replicas_must_report() {
    let mut machines = cluster_with(3, (3, 1, 1), |_, it| it.allow_weak_quorum = true).await;
    let mut backup = Backup::begin(&machines).await;
    machines[2].kill().await;
    write_keys(&machines[..2], KEYS, "1").await;
    assert_eq!(machines[0].node().logs().copy_records().await.unwrap(), None);
    machines[2].restart().await;
    backup.ship(&machines[0]).await;
    backup.assert_has("1");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rebalance_ships_only_what_changes() {
    let mut machines = cluster(1, (1, 1, 1)).await;
    for n in 0..KEYS {
        machines[0].put(&format!("in the base {n}"), "1").await;
    }
    let mut backup = Backup::begin(&machines).await;
    let seed = machines[0].config.listen;
    write_keys(&machines, KEYS, "old").await;
    machines.push(Machine::start(config("joiner", &[seed])).await);
    until_all("all data has moved", &machines, async |machine| {
        let layout = machine.node().layout().unwrap();
        layout.progress().is_none() && layout.members().len() == 2
    })
    .await;
    backup.ship(&machines[1]).await;
    backup.assert_has("old");
    assert_eq!(backup.records.len(), KEYS);
}
