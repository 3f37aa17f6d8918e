//! Keys with a long TTL are stored before the faults, and must still be there after them. The faults include compactions
//! under a wrong clock.

use std::time::Duration;

use kvs::Kvs;
use kvs_consistency::{Condition, Expiry};

use crate::probes::Probed;
use crate::scenario::{Fault, Scenario};

/// Longer than any simulation including its suspend, and shorter than the largest clock skew.
const TTL: Duration = Duration::from_secs(86_400);

/// Returns whether keys with a TTL are probed: a node must compact, database 0 must not move, and at most one clock may ever be past their
/// expiry. Two such clocks can be a majority.
pub(super) fn is_checked(scenario: &Scenario) -> bool {
    let is_past_expiry = |node: &usize| {
        scenario.has(|fault| {
            matches!(*fault, Fault::Clock(of, ms) if of == *node && i128::from(ms) * 2 > TTL.as_millis().cast_signed())
        })
    };
    scenario.has(|fault| matches!(fault, Fault::Compact(_)))
        && scenario.home().is_zero()
        && (0..scenario.nodes).filter(is_past_expiry).count() <= 1
}

pub(super) async fn store(_: usize, key: usize, kvs: Kvs) -> Probed<bool> {
    let register = kvs.register::<u64>(name(key));
    Ok(register.set_until(&1, Condition::Always, Expiry::After(TTL)).await?)
}

pub(super) async fn read(_: usize, key: usize, kvs: Kvs) -> Probed<bool> {
    Ok(kvs.register::<u64>(name(key)).exists().await?)
}

fn name(key: usize) -> String {
    format!("expiring/{key}")
}
