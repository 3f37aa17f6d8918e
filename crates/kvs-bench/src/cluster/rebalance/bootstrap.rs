//! The time that seven empty nodes, started together, take to form a ring.

use futures_util::future::try_join_all;

use super::ring::Ring;
use crate::Result;
use crate::cluster::node::{Addresses, Node, THREE_REPLICAS};
use crate::measure::now;
use crate::report::Report;

const NODES: usize = 7;
/// The time limit, in milliseconds.
const MAX: f64 = 10_000.0;

pub(super) async fn measure(report: &mut Report) -> Result {
    let founder = Addresses::free()?;
    let began = now();
    let mut starts = vec![Node::start(founder, None, &["--quorum", THREE_REPLICAS])];
    for _ in 1..NODES {
        starts.push(Node::start(Addresses::free()?, Some(founder.rpc), &[]));
    }
    let ring = Ring(try_join_all(starts).await?);
    ring.wait_until_ready().await?;
    let took = began.elapsed().as_secs_f64();
    report.bounded("seven empty nodes form a ring", "ms", MAX, took * 1e3);
    Ok(())
}
