//! Commands on many entities of one node in one request, each as if it had come alone.

use kvs_core::codec::Bytes;
use serde::{Deserialize, Serialize};

/// Most commands of one request.
pub(crate) const COMMANDS_MAX: usize = 1_024;
/// How many commands are under way that don't share a request.
pub(crate) const CONCURRENCY: usize = 64;
/// A request takes no more commands once they have this many bytes, and so do answers to queries.
pub(crate) const BYTES_MAX: usize = 4 << 20;

/// Commands, each for the entity that it names. They are answered with a list of answers in their order, without
/// those that this node has not run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Several {
    /// Whether all of them only read.
    pub(crate) is_query: bool,
    /// Names, and the bytes of the commands.
    pub(crate) commands: Vec<(Bytes, Bytes)>,
}
