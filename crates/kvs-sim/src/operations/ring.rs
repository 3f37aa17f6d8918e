//! The operations on the whole ring. The checks of records, entities and snapshots cover their results.

use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::SeqCst;

use async_trait::async_trait;

use super::{POLL_MS_MAX, Steps};
use crate::backup;
use crate::probes::Probed;
use crate::workloads::Context;

/// Adds the last machine to the ring.
#[derive(Debug)]
pub(super) struct Rebalance;

#[async_trait(?Send)]
impl Steps for Rebalance {
    async fn run(&self, context: &Context) -> Probed {
        let (world, index) = (&context.world, context.world.scenario.nodes - 1);
        let machine = world.machines.get(index).ok_or("the scenario has no nodes")?;
        machine.is_there.store(true, SeqCst);
        let has_joined =
            || world.reports().get(&index).is_some_and(|it| it.status.moving.is_none());
        // An operator may cancel the join.
        while !has_joined() && !machine.has_left.load(SeqCst) {
            context.pause(POLL_MS_MAX).await;
        }
        Ok(())
    }
}

#[derive(Debug, Default)]
pub(super) struct Upgrade {
    /// The number of machines that were told to restart.
    restarted: AtomicUsize,
}

#[async_trait(?Send)]
impl Steps for Upgrade {
    async fn run(&self, context: &Context) -> Probed {
        for (index, machine) in context.world.machines.iter().enumerate() {
            // This node's own restart drops the step, and another node resumes it.
            if self.restarted.fetch_max(index + 1, SeqCst) <= index {
                machine.restarts.store(true, SeqCst);
            }
            let is_member = || machine.is_there.load(SeqCst) && !machine.has_left.load(SeqCst);
            let is_back =
                || !machine.restarts.load(SeqCst) && context.world.reports().contains_key(&index);
            while is_member() && !is_back() {
                context.pause(POLL_MS_MAX).await;
            }
        }
        Ok(())
    }
}

#[derive(Debug)]
pub(super) struct Backup;

#[async_trait(?Send)]
impl Steps for Backup {
    async fn run(&self, context: &Context) -> Probed {
        backup::take_snapshot(&context.world, context.node, &context.kvs).await
    }
}
