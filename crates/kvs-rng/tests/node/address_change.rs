//! Nodes that restart at different addresses.

use std::net::{SocketAddr, TcpListener};

use futures_util::future::join_all;

use crate::support::{Machine, all_up, cluster, kill_all, until, until_all};

/// Returns unused addresses.
fn free(count: usize) -> Vec<SocketAddr> {
    let listeners: Vec<_> = (0..count).map(|_| TcpListener::bind("127.0.0.1:0").unwrap()).collect();
    listeners.iter().map(|listener| listener.local_addr().unwrap()).collect()
}

/// Stops all nodes, and restarts them at these addresses, which all of them get as seeds.
async fn moved(machines: &mut [Machine], to: &[SocketAddr]) {
    kill_all(machines).await;
    for (machine, address) in machines.iter_mut().zip(to) {
        machine.config.listen = *address;
        machine.config.join = to.iter().map(SocketAddr::to_string).collect();
    }
    join_all(machines.iter_mut().map(Machine::restart)).await;
    all_up(machines).await;
    until_all("the layout has the new addresses", machines, async |machine| {
        let layout = machine.node().layout().unwrap();
        let known = machines.iter().map(|it| layout.member(it.node().id()).unwrap().address);
        known.eq(to.iter().copied())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn all_nodes_find_each_other_at_new_addresses() {
    let mut machines = cluster(3, (3, 2, 2)).await;
    machines[0].put("greeting", "hello").await;
    moved(&mut machines, &free(3)).await;
    assert_eq!(machines[1].get("greeting").await.unwrap(), Some(b"hello".to_vec()));

    // The same addresses, assigned to different nodes.
    let mut addresses: Vec<_> = machines.iter().map(|machine| machine.config.listen).collect();
    addresses.rotate_left(1);
    moved(&mut machines, &addresses).await;
    machines[2].put("greeting", "hello again").await;
    assert_eq!(machines[0].get("greeting").await.unwrap(), Some(b"hello again".to_vec()));
}

/// The node serves from its stored layout, as it would at its old address.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_starts_even_if_it_finds_no_peer() {
    let mut machines = cluster(3, (3, 2, 2)).await;
    kill_all(&mut machines).await;
    machines[0].config.listen = free(1)[0];
    machines[0].restart().await;
    machines[1].config.join = vec![machines[0].config.listen.to_string()];
    machines[1].restart().await;
    machines[2].restart().await;
    all_up(&machines).await;
    let at = machines[0].config.listen;
    until("the others know where it is", async || {
        let layout = machines[2].node().layout().unwrap();
        layout.member(machines[0].node().id()).unwrap().address == at
    })
    .await;
}

async fn is_settled(machine: &Machine) -> bool {
    machine.node().layout().unwrap().progress().is_none()
}

/// Changes made to the member while it was down survive the announcement of its new name.
#[tokio::test(flavor = "multi_thread")]
async fn a_returning_node_keeps_its_new_zone_and_weight() {
    let mut machines = cluster(4, (3, 2, 2)).await;
    machines[0].put("greeting", "hello").await;
    let id = machines[2].node().id();
    machines[0].node().place(id, Some(50), None).await.unwrap();
    until_all("nothing moves", &machines, is_settled).await;
    machines[2].kill().await;
    machines[0].node().place(id, Some(200), None).await.unwrap();
    machines[2].config.name = "another name".to_owned();
    machines[2].restart().await;
    until("its name is known", async || {
        let layout = machines[0].node().layout().unwrap();
        let member = layout.member(id).unwrap();
        assert_eq!(member.weight, 200);
        member.name == "another name"
    })
    .await;

    // It may be configured with the ring's new quorum.
    until_all("nothing moves", &machines, is_settled).await;
    machines[2].kill().await;
    let quorum = "2,2,1".parse().unwrap();
    machines[0].node().set_quorum(quorum).await.unwrap();
    machines[2].config.quorum = Some(quorum);
    machines[2].restart().await;
}
