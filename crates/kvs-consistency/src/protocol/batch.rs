//! Batches: independent commands for one node, sent in one request.

use kvs_core::codec::Bytes;
use serde::{Deserialize, Serialize};

/// The maximum number of commands in a batch.
pub(crate) const COMMANDS_MAX: usize = 1_024;
/// The maximum number of unbatched commands in flight.
pub(crate) const CONCURRENCY: usize = 64;
/// The size limit of a batch's commands, and of the replies to a batch of queries.
pub(crate) const BYTES_MAX: usize = 4 << 20;

/// A batch of independent commands. The reply lists their replies in order, with `None` for each command that the node
/// didn't run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Several {
    /// Whether all commands only read.
    pub(crate) is_query: bool,
    /// Entity names with their encoded commands.
    pub(crate) commands: Vec<(Bytes, Bytes)>,
}
