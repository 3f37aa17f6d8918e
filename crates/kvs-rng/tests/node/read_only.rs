//! Blocking writes for a backup.

use std::time::Duration;

use kvs_core::{CallOptions, Dba, DbaError, Key};
use kvs_rng::consensus::ProposeError;
use kvs_rng::log::Owner;
use kvs_rng::node::Node;

use crate::entities::{add, add_at};
use crate::support::{Machine, all_up, cluster, cluster_with, until};

async fn write(node: &Node) -> Result<(), DbaError> {
    node.ring().put(&Key::from("key"), b"later".to_vec()).await
}

/// Checks that every running node serves reads, and rejects writes with the backup's name.
async fn assert_read_only(machines: &[Machine], saver: &str) {
    for machine in machines.iter().filter(|machine| machine.node.is_some()) {
        let node = machine.node();
        let error = write(node).await.unwrap_err();
        assert!(error.is_retryable() && error.to_string().contains(saver), "{error}");
        assert_eq!(machine.get("key").await.unwrap().as_deref(), Some(b"before".as_slice()));
        if node.owners().owner(b"counter") == Owner::Here {
            let error = add_at(node, "counter", &CallOptions::default()).await.unwrap_err();
            assert!(error.is_retryable() && error.to_string().contains(saver), "{error}");
        }
    }
}

async fn all_write(machines: &[Machine]) {
    for machine in machines.iter().filter(|machine| machine.node.is_some()) {
        machine.put("key", "before").await;
    }
    add(machines, "counter").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_are_blocked_until_the_backup_resumes_them() {
    let machines = cluster(3, (3, 2, 2)).await;
    all_write(&machines).await;
    let [a, b, c] = [0, 1, 2].map(|n| machines[n].node());
    a.stop_writes(7, "a backup").await.unwrap();
    assert_read_only(&machines, "a backup, through node 0, backs").await;
    // A retry, as after a lost reply.
    a.stop_writes(7, "a backup").await.unwrap();
    let error = b.stop_writes(8, "another one").await.unwrap_err();
    assert!(!error.is_retryable() && error.to_string().contains("a backup"), "{error}");
    b.keep_stopped(7).await.unwrap();
    c.resume_writes(7).await.unwrap();
    let error = b.keep_stopped(7).await.unwrap_err();
    assert!(matches!(error, ProposeError::Refused { .. }), "{error}");
    all_write(&machines).await;
    b.stop_writes(8, "another one").await.unwrap();
    b.resume_writes(8).await.unwrap();
    all_write(&machines).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_resume_when_the_heartbeats_stop() {
    let silence = Duration::from_secs(1);
    let mut machines = cluster_with(3, (3, 2, 2), |_, config| config.saver_silence = silence).await;
    all_write(&machines).await;
    until("all vote", async || {
        machines[0].node().status().await.unwrap().members.iter().all(|member| member.votes)
    })
    .await;
    let leader = machines[0].node().status().await.unwrap().leader.unwrap();
    let leads = machines.iter().position(|machine| machine.node().id() == leader).unwrap();
    let saver = machines[(leads + 1) % 3].node();
    saver.stop_writes(7, "a backup").await.unwrap();
    // The next leader doesn't know the previous leader's heartbeats.
    machines[leads].kill().await;
    all_write(&machines).await;
    let error = machines[(leads + 1) % 3].node().keep_stopped(7).await.unwrap_err();
    assert!(matches!(error, ProposeError::Refused { .. }), "{error}");
    machines[leads].restart().await;
    all_up(&machines).await;
    all_write(&machines).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_was_down_rejects_writes_when_it_returns() {
    let mut machines = cluster(3, (3, 2, 2)).await;
    all_write(&machines).await;
    machines[2].kill().await;
    until("writing stops without it", async || {
        machines[0].node().stop_writes(8, "a backup").await.is_ok()
    })
    .await;
    assert_read_only(&machines, "a backup").await;
    machines[2].restart().await;
    until("it knows", async || {
        let layout = machines[2].node().layout().unwrap();
        layout.saver().is_some_and(|saver| saver.absent.contains(&machines[2].node().id()))
    })
    .await;
    assert_read_only(&machines, "a backup").await;
    machines[2].node().resume_writes(8).await.unwrap();
    all_write(&machines).await;
}
