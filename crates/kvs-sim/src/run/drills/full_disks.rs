//! A producer writes until all disks have only their reserve left. Reads and deletes must continue.

use std::time::Duration;

use kvs::Kvs;
use kvs_core::Key;
use tokio::time::sleep;

use crate::check::Violation;
use crate::disk::{LARGE_BYTES, Room};
use crate::probes::{Probe, Probed};
use crate::run::Driver;
use crate::scenario::Fault;
use crate::world::World;

/// The pause between two writes to a key.
const PAUSE: Duration = Duration::from_millis(150);
/// The longest time between two disks filling up.
const STAGGER_MS: u64 = 300;
/// The time for nodes to learn of each other's full disks, and for refused writes to time out.
const SETTLING_MS: u64 = 4_000;
/// The timeout for a node to start.
const STARTING_MS: u64 = 10_000;

impl Driver<'_> {
    pub(super) fn fill_disks(&mut self) -> Result<(), Violation> {
        let nodes = self.shuffled_nodes();
        let (Some(&producer), Some(&last)) = (nodes.first(), nodes.last()) else { return Ok(()) };
        self.probe(Probe::on_keys(write).at(producer), "keys are stored")?;

        self.world.probes.begin(Probe::on_keys(produce).at(producer));
        for node in self.shuffled_nodes() {
            self.wait(self.draw.below(STAGGER_MS))?;
            self.apply(Fault::Fill(node, Room::Reserve));
        }
        self.wait(STAGGER_MS)?;
        let _ = self.world.probes.end();
        if self.draw.chance(40) {
            self.apply(Fault::Kill(last));
            self.apply(Fault::Start(last));
            let is_up = |world: &World| world.all_reports().is_some();
            self.until("a node did not start on a full disk", STARTING_MS, is_up)?;
        }
        self.wait(SETTLING_MS)?;

        self.probe(Probe::on_keys(read), "reads continue on full disks")?;
        if !self.violations.is_empty() {
            // The rest would only wait for more timeouts.
            return Ok(());
        }
        self.probe(Probe::on_keys(delete).at(last), "deletes continue on full disks")?;
        self.heal();
        self.until_healthy()
    }
}

fn name(key: usize) -> String {
    format!("job/{key}")
}

async fn write(_: usize, key: usize, kvs: Kvs) -> Probed<bool> {
    kvs.register::<String>(name(key)).set(&"x".repeat(LARGE_BYTES)).await?;
    kvs.records().put(&Key::from(name(key).as_str()), vec![1]).await?;
    Ok(true)
}

/// Overwrites a key until the probe ends, and ignores refusals.
async fn produce(node: usize, key: usize, kvs: Kvs) -> Probed<bool> {
    loop {
        let _ = write(node, key, kvs.clone()).await;
        sleep(PAUSE).await;
    }
}

async fn read(_: usize, key: usize, kvs: Kvs) -> Probed<bool> {
    let record = kvs.records().get(&Key::from(name(key).as_str())).await?;
    Ok(record.is_some() && kvs.register::<String>(name(key)).exists().await?)
}

async fn delete(_: usize, key: usize, kvs: Kvs) -> Probed<bool> {
    kvs.register::<String>(name(key)).delete().await?;
    kvs.records().delete(&Key::from(name(key).as_str())).await?;
    Ok(true)
}
