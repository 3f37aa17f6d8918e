//! Nodes that come back at other addresses.

use std::net::{SocketAddr, TcpListener};

use futures_util::future::join_all;

use crate::support::{Machine, all_up, cluster, until};

/// Addresses that nobody has.
fn free(count: usize) -> Vec<SocketAddr> {
    let listeners: Vec<_> = (0..count).map(|_| TcpListener::bind("127.0.0.1:0").unwrap()).collect();
    listeners.iter().map(|listener| listener.local_addr().unwrap()).collect()
}

/// Ends all nodes, and starts them again at these addresses, which all of them are told.
async fn moved(machines: &mut [Machine], to: &[SocketAddr]) {
    for machine in &mut *machines {
        machine.kill().await;
    }
    for (machine, address) in machines.iter_mut().zip(to) {
        machine.config.listen = *address;
        machine.config.join = to.iter().map(SocketAddr::to_string).collect();
    }
    join_all(machines.iter_mut().map(Machine::restart)).await;
    all_up(machines).await;
    until("the layout has the new addresses", async || {
        machines.iter().all(|machine| {
            let layout = machine.node().layout().unwrap();
            let known = machines.iter().map(|it| layout.member(it.node().id()).unwrap().address);
            known.eq(to.iter().copied())
        })
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn all_nodes_find_each_other_at_new_addresses() {
    let mut machines = cluster(3, (3, 2, 2)).await;
    machines[0].put("greeting", "hello").await;
    moved(&mut machines, &free(3)).await;
    assert_eq!(machines[1].get("greeting").await.unwrap(), Some(b"hello".to_vec()));

    // The same addresses, handed out anew.
    let mut addresses: Vec<_> = machines.iter().map(|machine| machine.config.listen).collect();
    addresses.rotate_left(1);
    moved(&mut machines, &addresses).await;
    machines[2].put("greeting", "hello again").await;
    assert_eq!(machines[0].get("greeting").await.unwrap(), Some(b"hello again".to_vec()));
}

/// It serves from the layout that it has, as one does that was started where it was before.
#[tokio::test(flavor = "multi_thread")]
async fn one_that_finds_nobody_starts_all_the_same() {
    let mut machines = cluster(3, (3, 2, 2)).await;
    for machine in &mut machines {
        machine.kill().await;
    }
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

/// What was changed of it while it was away stays, though it tells its new name.
#[tokio::test(flavor = "multi_thread")]
async fn one_that_comes_back_knows_its_new_place() {
    let mut machines = cluster(4, (3, 2, 2)).await;
    machines[0].put("greeting", "hello").await;
    let id = machines[2].node().id();
    machines[0].node().place(id, Some(50), None).await.unwrap();
    until("nothing moves", async || {
        machines.iter().all(|it| it.node().layout().unwrap().progress().is_none())
    })
    .await;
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

    // It may be given the quorum that the ring has by now.
    until("nothing moves", async || {
        machines.iter().all(|it| it.node().layout().unwrap().progress().is_none())
    })
    .await;
    machines[2].kill().await;
    let quorum = "2,2,1".parse().unwrap();
    machines[0].node().set_quorum(quorum).await.unwrap();
    machines[2].config.quorum = Some(quorum);
    machines[2].restart().await;
}
