//! Point-in-time snapshots of a ring.

use std::collections::BTreeMap;
use std::time::Duration;

use kvs_core::codec::Bytes;
use kvs_core::entity::Begun;
use kvs_core::format::envelope::Envelope;
use kvs_core::format::stored_key;
use kvs_core::internal::two_phase::{BranchId, Decision, Intent, Prepared};
use kvs_core::{Batch, CallOptions, DbaError, RowKind, Value};
use kvs_rng::hash::Bucket;
use kvs_rng::layout::Shipping;
use kvs_rng::log::shipping::{Applied, Step};
use kvs_rng::node::Node;

use crate::entities::add;
use crate::support::{Machine, all_up, cluster, cluster_with, until};

/// Values by the names of records and counters.
type Content = BTreeMap<String, Vec<u8>>;

async fn take(node: &Node) -> u64 {
    let mut id = None;
    until("a snapshot is taken", async || {
        id = node.take_snapshot().await.ok().flatten();
        id.is_some()
    })
    .await;
    id.unwrap()
}

/// Takes a snapshot that includes all these machines.
async fn take_everywhere(machines: &[Machine]) -> u64 {
    let held = || machines.iter().map(|machine| machine.node().snapshots_held());
    loop {
        let before: Vec<usize> = held().collect();
        let id = take(machines[0].node()).await;
        if held().zip(before).all(|(now, before)| now > before) {
            return id;
        }
        machines[0].node().release_snapshot(id).await;
    }
}

/// Reads one page into `content`, and returns the next cursor.
async fn read(
    node: &Node,
    id: u64,
    cursor: &[u8],
    content: &mut Content,
) -> Result<Option<Vec<u8>>, DbaError> {
    let page = node.read_snapshot(id, cursor).await?;
    for row in page.rows {
        let (kind, key) = stored_key::decode(&row.key).unwrap();
        if kind == RowKind::Plain || key.clustering() == [0x10] {
            let name = String::from_utf8(key.partition().to_vec()).unwrap();
            let value = Envelope::decode(&row.value).unwrap().payload.to_vec();
            assert_eq!(content.insert(name, value), None);
        }
    }
    Ok(page.next)
}

/// Writes records and counters, and records what a snapshot must then contain.
async fn write(machines: &[Machine], value: &str, content: &mut Content) {
    let writer = machines.iter().find(|machine| machine.node.is_some()).unwrap();
    for n in 0..8 {
        let (record, counter) = (format!("record {n}"), format!("counter {n}"));
        writer.put(&record, value).await;
        content.insert(record, value.into());
        let count = add(machines, &counter).await + 1;
        content.insert(counter, count.to_be_bytes().to_vec());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_survives_later_writes_and_the_loss_of_its_coordinator() {
    let mut machines = cluster(3, (3, 2, 2)).await;
    let mut expected = Content::new();
    write(&machines, "first", &mut expected).await;
    // The node that will serve the reader misses the last writes.
    machines[2].kill().await;
    write(&machines, "second", &mut expected).await;
    machines[0].delete("record 0").await;
    expected.remove("record 0");
    machines[2].restart().await;
    all_up(&machines).await;
    let id = take_everywhere(&machines).await;
    write(&machines, "too late", &mut Content::new()).await;

    let (mut found, mut cursor) = (Content::new(), Some(Vec::new()));
    while let Some(at) = cursor {
        if found.len() >= expected.len() / 2 && machines[0].node.is_some() {
            machines[0].kill().await;
        }
        cursor = read(machines[2].node(), id, &at, &mut found).await.unwrap();
    }
    assert_eq!(found, expected);
    machines[2].node().release_snapshot(id).await;
    until("it is released", async || machines[1].node().snapshots_held() == 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_needs_a_quorum_and_is_read_through_any_node() {
    let mut machines = cluster(3, (3, 2, 2)).await;
    let mut expected = Content::new();
    write(&machines, "first", &mut expected).await;
    machines[2].kill().await;
    let id = take(machines[0].node()).await;
    machines[2].restart().await;
    all_up(&machines).await;
    assert_eq!(machines[2].node().snapshots_held(), 0);
    let (mut found, mut cursor) = (Content::new(), Some(Vec::new()));
    while let Some(at) = cursor {
        cursor = read(machines[2].node(), id, &at, &mut found).await.unwrap();
    }
    assert_eq!(found, expected);

    machines[1].kill().await;
    // Since its restart, node 2 may still be reached through the dead node.
    until("node 2 replies", async || {
        let error = read(machines[0].node(), id, &[], &mut Content::new()).await.unwrap_err();
        error.to_string().contains("node 2: it doesn't hold the snapshot")
    })
    .await;
    machines[2].kill().await;
    let error = machines[0].node().take_snapshot().await.unwrap_err();
    assert!(error.is_retryable() && error.to_string().contains("too few nodes"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_holds_few_snapshots() {
    let machines = cluster(1, (1, 1, 1)).await;
    let node = machines[0].node();
    let mut ids = Vec::new();
    for _ in 0..4 {
        ids.push(take(node).await);
    }
    let error = node.take_snapshot().await.unwrap_err();
    assert!(error.to_string().contains("holds 4 snapshots"), "{error}");
    node.release_snapshot(ids[0]).await;
    take(node).await;
    assert!(node.read_snapshot(ids[0], &[]).await.is_err());
    assert!(node.read_snapshot(ids[1], b"not a cursor").await.is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_expires_when_its_reader_is_silent() {
    let silence = Duration::from_millis(100);
    let machines = cluster_with(3, (3, 2, 2), |_, config| config.saver_silence = silence).await;
    let id = take(machines[0].node()).await;
    until("it expires", async || machines.iter().all(|it| it.node().snapshots_held() == 0)).await;
    let error = machines[1].node().read_snapshot(id, &[]).await.unwrap_err();
    assert!(error.to_string().contains("start the backup again"), "{error}");
}

/// Commits a row to the change log of the entity `name`, at its owner.
pub(crate) async fn write_log(machines: &[Machine], name: &str, key: Vec<u8>, value: Vec<u8>) {
    let write = async |machine: &Machine| {
        let store = machine.node().entities();
        let log = store.change_logs().log_of(name.as_bytes()).unwrap();
        let begun = store.begin(log.clone(), &CallOptions::default()).await?;
        let Begun::Turn(turn) = begun else { panic!("the command has no id") };
        let writes = vec![(log, Batch::new().put(key.clone(), value.clone()))];
        store.transactions().submit_all(turn, writes, Vec::new()).await
    };
    until("an owner has the row", async || {
        futures_util::future::join_all(machines.iter().map(write)).await.iter().any(Result::is_ok)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_has_the_rows_of_the_intents_whose_decisions_it_has() {
    let mut machines = cluster(3, (3, 2, 2)).await;
    let (store, mut expected) = (machines[0].node().entities(), Content::new());
    let mut names = Vec::from_iter((0..12).map(|n| format!("wallet {n}")));
    names.sort_by_key(|name| store.cluster().part_of(name.as_bytes()));
    let branch = |name: &str, id| {
        let log = Bytes(store.change_logs().log_of(name.as_bytes()).unwrap().to_vec());
        BranchId { log, id }
    };
    // Half of the homes come before their branches, and half after.
    for ((name, home), id) in names.iter().zip(names.iter().rev()).zip(0..) {
        let entities = vec![Prepared::new(name.as_bytes(), false, Batch::new().put([0x10], "new"))];
        let intent = Intent {
            home: branch(home, 100 + id),
            intents: 1,
            time_ms: 0,
            entities,
            events: vec![],
        };
        write_log(&machines, name, Intent::key(id), intent.to_bytes().unwrap()).await;
        if id % 2 == 0 {
            let decision = Decision { branches: vec![branch(name, id)] }.to_bytes().unwrap();
            write_log(&machines, home, Decision::key(100 + id), decision).await;
            expected.insert(name.clone(), "new".into());
        }
    }
    drop(store);
    let id = take_everywhere(&machines).await;

    let mut content = Content::new();
    let mut cursor = read(machines[0].node(), id, &[], &mut content).await.unwrap();
    machines[0].kill().await;
    while let Some(at) = cursor {
        cursor = read(machines[1].node(), id, &at, &mut content).await.unwrap();
    }
    assert_eq!(content, expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_is_saved_only_between_two_rounds() {
    let machines = cluster(1, (1, 1, 1)).await;
    let node = machines[0].node();
    let standby = Shipping { standby_writer: Some(1), ..Shipping::default() };
    node.set_shipping(Shipping::default(), standby).await.unwrap();
    for (segment, index) in [(0, 0), (1, 0), (1, Applied::DONE), (2, 7)] {
        let position = Applied { segment, index, ..Applied::default() };
        node.logs()
            .apply_shipped(1, Bucket(0), Step { position, ..Step::default() })
            .await
            .unwrap();
        let taken = node.take_snapshot().await;
        assert_eq!(taken.is_ok(), segment == 0 || index == Applied::DONE, "{taken:?}");
        assert!(taken.err().is_none_or(|error| error.is_retryable()));
    }
    let refused = node.stop_writes(7, "a backup").await.unwrap_err();
    assert!(refused.to_string().contains("a standby could have half of a"), "{refused}");
    let standby = node.layout().unwrap().shipping().clone();
    node.set_shipping(standby.clone(), Shipping { is_on: true, ..standby }).await.unwrap();
    let refused = node.stop_writes(7, "a backup").await.unwrap_err();
    assert!(refused.to_string().contains("a primary whose writes are stopped"), "{refused}");
}
