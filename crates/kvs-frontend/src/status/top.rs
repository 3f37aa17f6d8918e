//! The reports that `kvs top`, `RING.TOP`, `/v1/nodes` and `/v1/top` share. Fields may be added, so readers must ignore
//! unknown ones.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use kvs::Database;
use serde::{Deserialize, Serialize};

use super::printable::printable;

/// The largest number of keys in a report.
pub const KEYS_MAX: usize = 1_000;

/// All reports at once.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Top {
    pub nodes: Vec<NodeReport>,
    pub hot: HotKeys,
    pub big: BigKeys,
}

/// A member of the cluster and its resource usage.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
pub struct NodeReport {
    pub name: String,
    /// The member's ID, a UUID.
    pub id: String,
    pub state: NodeState,
    /// The release version; null if the node is down.
    pub version: Option<String>,
    /// Null unless the state is `up`.
    pub stats: Option<NodeStats>,
}

/// Whether a node has reported its statistics.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[serde(rename_all = "lowercase")]
pub enum NodeState {
    Up,
    /// The node did not reply within a second.
    Down,
    /// The node is still starting, or is embedded in an application.
    Unsupported,
}

/// The resource usage of a node. A value is null if the platform or the storage engine doesn't report it.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
pub struct NodeStats {
    pub uptime_seconds: u64,
    /// The size of the storage engine's tables and of its unflushed write buffers.
    pub data_bytes: Option<u64>,
    /// The size of the file system that holds the data directory.
    pub(crate) disk_total_bytes: Option<u64>,
    pub(crate) disk_used_bytes: Option<u64>,
    pub disk_free_bytes: Option<u64>,
    pub memory_resident_bytes: Option<u64>,
    pub memory_budget_bytes: Option<u64>,
    /// The CPU usage in the last second; 100 is one core.
    pub cpu_percent: Option<f64>,
    pub(crate) cpu_cores: usize,
    /// Redis commands and HTTP API requests in the last second.
    pub ops_per_second: u64,
    /// Open connections on the Redis port.
    pub connections: usize,
}

/// The keys that clients use most often, on all nodes together.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
pub struct HotKeys {
    /// Hottest first.
    pub keys: Vec<HotKey>,
    /// The nodes whose clients are not included.
    pub missing_nodes: Vec<String>,
}

/// A key and its request rate.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
pub struct HotKey {
    /// The key for display: a backslash is doubled, and a byte that is not printable is `\xNN`.
    pub key: String,
    /// The exact bytes of the key.
    pub(crate) key_base64: String,
    pub db: u8,
    /// An estimate for about the last ten seconds.
    pub ops_per_second: f64,
}

impl HotKey {
    pub fn new(database: Database, key: &[u8], ops_per_second: f64) -> Self {
        let (key, key_base64) = (printable(key), STANDARD.encode(key));
        Self { key, key_base64, db: database.number(), ops_per_second }
    }
}

/// The biggest keys that the latest scan has found.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
pub struct BigKeys {
    /// Biggest first.
    pub keys: Vec<BigKey>,
    /// The number of keys that the scan has measured; null for a user who may not read all keys.
    pub scanned_keys: Option<u64>,
    /// False while the first scan is running, and after an error.
    pub complete: bool,
    /// The time since the scan started.
    pub age_seconds: u64,
    /// Why the scan has skipped keys, if it has.
    pub error: Option<String>,
}

/// A key and its size.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
pub struct BigKey {
    /// The key for display: a backslash is doubled, and a byte that is not printable is `\xNN`.
    pub key: String,
    /// The exact bytes of the key.
    pub(crate) key_base64: String,
    pub db: u8,
    /// The type of an entity, or `record`.
    #[serde(rename = "type")]
    pub kind: String,
    /// The size on one replica, before compression. It is an estimate for a key with many elements.
    pub size_bytes: u64,
}

impl BigKey {
    pub fn new(database: Database, key: &[u8], kind: String, size_bytes: u64) -> Self {
        let (key, key_base64) = (printable(key), STANDARD.encode(key));
        Self { key, key_base64, db: database.number(), kind, size_bytes }
    }
}
