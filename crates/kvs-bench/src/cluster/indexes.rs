//! Full-text indexes on three nodes.

use std::time::Duration;

use kvs::Kvs;

use super::kvs::Processes;
use crate::Result;
use crate::measure::now;

/// Maximum time for documents to become searchable on every node.
const FOUND_MAX: Duration = Duration::from_secs(60);

/// A three-node cluster and a client.
pub(crate) struct Nodes {
    pub(crate) kvs: Kvs,
    processes: Processes,
}

impl Nodes {
    pub(crate) async fn start() -> Result<Self> {
        let processes = Processes::start(3, &[]).await?;
        let addresses = processes.addresses().iter().map(ToString::to_string);
        Ok(Self { kvs: Kvs::connect(addresses, None).await?, processes })
    }

    /// Returns the time until every node's copy of `index` has all `documents`.
    pub(crate) async fn found(&self, index: &str, documents: u64) -> Result<Duration> {
        let began = now();
        for address in self.processes.addresses() {
            let node = Kvs::connect([address.to_string()], None).await?;
            let index = node.existing_index::<serde_json::Value>(index).await?;
            while index.len().await? < documents {
                if began.elapsed() > FOUND_MAX {
                    return Err("timed out waiting for a node to index all documents".into());
                }
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        }
        Ok(began.elapsed())
    }
}
