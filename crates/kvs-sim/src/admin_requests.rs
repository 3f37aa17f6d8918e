//! Operator requests to change the ring. Each is retried, through one node after another, until it succeeds.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use kvs_rng::consensus::ProposeError;
use kvs_rng::layout::Quorum;
use kvs_rng::node::Node;
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

use crate::net::{PORT, address_of};
use crate::world::World;

/// The polling interval for pending requests.
const PERIOD: Duration = Duration::from_millis(50);
/// How long one node is tried before the next.
pub(crate) const TIME_PER_NODE: Duration = Duration::from_secs(4);

/// A requested ring change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    /// Remove a dead node.
    Remove(usize),
    /// Change the ring's quorum.
    SetQuorum(Quorum),
    /// Cancel the change in progress.
    Cancel,
}

/// The pending requests. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Orders(Arc<Mutex<Vec<Order>>>);

impl Orders {
    /// Queues a request.
    pub(crate) fn add(&self, order: Order) {
        self.0.lock().push(order);
    }

    /// Returns whether no request is pending.
    pub fn are_done(&self) -> bool {
        self.0.lock().is_empty()
    }

    fn open(&self) -> Vec<Order> {
        self.0.lock().clone()
    }

    fn done(&self, order: Order) {
        let mut orders = self.0.lock();
        if let Some(index_in_queue) = orders.iter().position(|it| *it == order) {
            orders.remove(index_in_queue);
        }
    }
}

/// Submits the pending requests through node `index` whenever it is the selected node. Never returns.
pub(crate) async fn carry_out(world: &World, node: &Node, index: usize) {
    loop {
        sleep(PERIOD).await;
        let orders = world.orders.open();
        if orders.is_empty() || !world.is_selected(index) {
            continue;
        }
        for order in orders {
            if matches!(timeout(TIME_PER_NODE, is_done(node, order)).await, Ok(true)) {
                tracing::info!(ms = world.time.ms(), index, ?order, "done");
                world.orders.done(order);
            }
        }
    }
}

async fn is_done(node: &Node, order: Order) -> bool {
    match order {
        Order::Remove(gone) => {
            let address = SocketAddr::new(address_of(gone), PORT);
            let Some(layout) = node.layout() else { return false };
            let mut members = layout.members().values();
            match members.find(|member| member.address == address) {
                // May fail until other nodes have recovered its data.
                Some(member) => node.remove(member.id, false).await.is_ok(),
                None => true,
            }
        }
        Order::SetQuorum(quorum) => match node.set_quorum(quorum).await {
            Ok(_) => true,
            Err(ProposeError::Refused { layout, .. }) => {
                layout.or_else(|| node.layout()).is_some_and(|layout| layout.quorum() == quorum)
            }
            Err(_) => false,
        },
        // A refusal means that nothing is in progress, or that it is too late to cancel.
        Order::Cancel => {
            matches!(node.cancel().await, Ok(_) | Err(ProposeError::Refused { .. }))
        }
    }
}
