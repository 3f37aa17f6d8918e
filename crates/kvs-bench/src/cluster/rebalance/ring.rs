//! A ring that nodes join and leave.

use std::time::Duration;

use serde::Deserialize;
use serde::de::IgnoredAny;
use tokio::time::sleep;

use crate::Result;
use crate::cluster::metrics::Metrics;
use crate::cluster::node::{Addresses, Node, THREE_REPLICAS};
use crate::cluster::resp::{Resp, connect_to};
use crate::measure::now;

/// The polling interval for the rebalance status.
const PERIOD: Duration = Duration::from_millis(50);
/// Maximum duration of a rebalance.
const MOVE_MAX: Duration = Duration::from_secs(1_200);
/// Maximum time to wait for compactions.
const COMPACTION_MAX: Duration = Duration::from_secs(600);
/// The number of consecutive seconds without compactions that counts as idle.
const IDLE_SECONDS: u32 = 3;

/// The nodes of a ring. The first one bootstrapped it.
pub(super) struct Ring(pub(super) Vec<Node>);

impl Ring {
    /// Starts two nodes with a replication factor of 3.
    pub(super) async fn bootstrap(flags: &[&str]) -> Result<Self> {
        let flags = [&["--quorum", THREE_REPLICAS], flags].concat();
        let mut ring = Self(vec![Node::start(Addresses::free()?, None, &flags).await?]);
        ring.join(Addresses::free()?, &[]).await?;
        Ok(ring)
    }

    /// Adds a node, and returns the time until it has its share of the data.
    pub(super) async fn join(&mut self, addresses: Addresses, flags: &[&str]) -> Result<Duration> {
        let began = now();
        let member = self.0.first().map(|node| node.addresses.rpc);
        self.0.push(Node::start(addresses, member, flags).await?);
        self.wait_until_ready().await?;
        Ok(began.elapsed())
    }

    /// Decommissions the newest node and stops it.
    pub(super) async fn leave(&mut self) -> Result {
        let (Some(gone), Some(first)) = (self.0.pop(), self.0.first()) else { return Ok(()) };
        let mut leave = redis::cmd("RING.LEAVE");
        leave.arg(gone.addresses.rpc.to_string());
        let () = query(first, &leave).await?;
        self.wait_until_ready().await?;
        drop(gone);
        self.wait_for_compactions().await
    }

    /// Waits until every node sees all members as up and no rebalance in progress.
    pub(super) async fn wait_until_ready(&self) -> Result {
        let until = now() + MOVE_MAX;
        for node in &self.0 {
            loop {
                let status: String = query(node, &redis::cmd("RING.STATUS")).await?;
                if serde_json::from_str::<Status>(&status)?.is_stable(self.0.len()) {
                    break;
                }
                if now() > until {
                    return Err(format!("the rebalance timed out: {status}").into());
                }
                sleep(PERIOD).await;
            }
        }
        Ok(())
    }

    /// Waits for compactions to finish, so that they don't disturb the next measurement.
    pub(super) async fn wait_for_compactions(&self) -> Result {
        let until = now() + COMPACTION_MAX;
        let mut idle_seconds = 0;
        while idle_seconds < IDLE_SECONDS && now() < until {
            sleep(Duration::from_secs(1)).await;
            let mut running = 0.0;
            for node in &self.0 {
                running +=
                    Metrics::of(node.addresses.http).await?.sum("kvs_engine_compactions", "");
            }
            idle_seconds = if running == 0.0 { idle_seconds + 1 } else { 0 };
        }
        Ok(())
    }

    /// Returns clients that are spread over all nodes.
    pub(super) fn clients(&self) -> Resp {
        Resp::ring(self.0.iter().map(|node| node.addresses.resp).collect())
    }
}

async fn query<T: redis::FromRedisValue>(node: &Node, command: &redis::Cmd) -> Result<T> {
    Ok(command.query_async(&mut connect_to(node.addresses.resp, 0).await?).await?)
}

/// The relevant fields of `RING.STATUS`.
#[derive(Deserialize)]
struct Status {
    moving: Option<IgnoredAny>,
    members: Vec<Member>,
}

#[derive(Deserialize)]
struct Member {
    state: Option<String>,
}

impl Status {
    fn is_stable(&self, members: usize) -> bool {
        let is_up = |member: &Member| member.state.as_deref() == Some("up");
        self.moving.is_none() && self.members.len() == members && self.members.iter().all(is_up)
    }
}
