//! Rolling upgrades from earlier releases, under load.

use std::env;
use std::path::{Path, PathBuf};
use std::process::Output;

use crate::client::Client;
use crate::cluster::{Cluster, done};
use crate::growing::{has_settled, nothing_is_lost};
use crate::history::History;
use crate::load::Load;
use crate::until;

#[test]
#[ignore = "`cargo xtask test --thorough` builds the release for it"]
fn a_ring_of_the_first_release_is_upgraded_and_grows() {
    upgrade_from(&release("KVS_FIRST_RELEASE"));
}

#[test]
#[ignore = "`cargo xtask test --thorough` builds the release for it"]
fn a_ring_of_the_second_release_is_upgraded_and_grows() {
    upgrade_from(&release("KVS_SECOND_RELEASE"));
}

fn release(variable: &str) -> PathBuf {
    env::var_os(variable).expect("`cargo xtask test --thorough` sets it").into()
}

fn upgrade_from(old: &Path) {
    let new = Path::new(env!("CARGO_BIN_EXE_kvs"));
    let mut cluster = Cluster::start_program(old, 3);
    let doors = cluster.doors();
    let load = Load::start(2, &doors);
    load.goes_on(200);
    let history = History::of(&doors, |history| {
        let restart = |cluster: &mut Cluster, n: usize, binary: &Path| {
            cluster[n].terminate();
            cluster[n].program = binary.to_owned();
            history.goes_on();
            cluster[n].start();
            cluster.wait_for_all();
            load.goes_on(100);
            history.goes_on();
        };
        restart(&mut cluster, 0, new);
        restart(&mut cluster, 1, new);
        is_refused(&cluster, "n2 runs a release that only supports feature level 1");
        cluster[2].terminate();
        is_refused(&cluster, "n2 must confirm");
        cluster[2].start();
        cluster.wait_for_all();

        // Until the level is raised, a node can be rolled back.
        restart(&mut cluster, 1, old);
        restart(&mut cluster, 1, new);
        restart(&mut cluster, 2, new);
        let ring = || Client::new(doors[0]).ring().unwrap();
        assert_eq!(ring()["level"], 1);
        let upgraded = || Some(upgrade(&cluster)).filter(|it| it.status.success());
        assert!(done(until(|| "no upgrade".to_owned(), upgraded)).contains("feature level 2"));
        assert_eq!(ring()["level"], 2);

        let mut node = cluster.newcomer("n3", &[]);
        node.start();
        cluster.add(node);
        has_settled(&cluster);
        load.goes_on(100);
        history.goes_on();
    });
    let mut late = cluster.newcomer("late", &[]);
    late.program = old.to_owned();
    late.spawn();
    assert!(!late.ended().success());
    assert!(late.log().contains("needs a newer release"), "{}", late.log());
    nothing_is_lost(&mut cluster, load, &history);
}

/// Runs `kvs ring upgrade` on node 0, which is the first to get the new release.
fn upgrade(cluster: &Cluster) -> Output {
    crate::starting::ring(cluster.doors()[0], &["upgrade"])
}

#[track_caller]
fn is_refused(cluster: &Cluster, reason: &str) {
    let refused = || {
        let ended = upgrade(cluster);
        assert!(!ended.status.success());
        String::from_utf8_lossy(&ended.stderr).contains(reason).then_some(())
    };
    until(|| format!("{:?}", upgrade(cluster)), refused);
}
