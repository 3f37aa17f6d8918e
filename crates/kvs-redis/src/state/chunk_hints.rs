//! Remembers the directories of the runs that clients have recently begun or been told about.
//!
//! A client's requests may go to different nodes, so a node without a hint asks the others. A hint is never trusted: it only
//! says which directory to ask.

use std::collections::HashMap;
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{BoxStream, StreamExt};
use kvs::entities::Bytes;
use kvs::file::FileId;
use kvs::internal::RunRef;
use kvs::internal::Service;
use kvs::{DbaError, Kvs, Value as _};
use parking_lot::Mutex;

/// Replies with the hint for a run.
const SERVICE: Service = Service { region: "redis/chunks", timeout: Duration::from_secs(1) };
/// The number of hints in a generation.
const GENERATION_HINTS: usize = 4_096;

/// A directory that may refer to a run.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Hint {
    /// The stored name.
    pub(crate) directory: Arc<[u8]>,
    pub(crate) run: RunRef,
}

impl Hint {
    fn encode(&self) -> Result<Vec<u8>, DbaError> {
        (Bytes(self.directory.to_vec()), self.run).to_bytes()
    }

    fn decode(bytes: &[u8]) -> Result<Self, DbaError> {
        let (Bytes(directory), run) = <(Bytes, RunRef)>::from_bytes(bytes)?;
        Ok(Self { directory: directory.into(), run })
    }
}

/// The hints of one node: the current generation, and the one before it.
#[derive(Default)]
pub(crate) struct Hints(Mutex<[HashMap<FileId, Hint>; 2]>);

impl Hints {
    /// Notes that `directory` refers to `runs`.
    pub(crate) fn add(&self, directory: &[u8], runs: impl IntoIterator<Item = RunRef>) {
        let (directory, mut generations) = (Arc::<[u8]>::from(directory), self.0.lock());
        let [current, previous] = &mut *generations;
        for run in runs {
            if current.len() == GENERATION_HINTS {
                *previous = mem::take(current);
            }
            current.insert(run.run, Hint { directory: directory.clone(), run });
        }
    }

    pub(crate) fn get(&self, run: FileId) -> Option<Hint> {
        self.0.lock().iter().find_map(|hints| hints.get(&run)).cloned()
    }

    /// Replies to the other nodes' requests for hints.
    pub(crate) fn serve_peers(self: &Arc<Self>, kvs: &Kvs) {
        if let Some(node) = kvs.node() {
            SERVICE.serve_weak(&*node.owners(), self, |hints, run| async move {
                hints.get(FileId::from_array(run.try_into().ok()?))?.encode().ok()
            });
        }
    }
}

/// Asks all other members for their hints, and streams those in the order of their arrival.
pub(crate) fn of_peers(kvs: &Kvs, run: FileId) -> BoxStream<'_, Hint> {
    let replies = SERVICE.call_all(kvs.node(), &run.to_array());
    let hints = replies.filter_map(move |(_, reply)| async move {
        Hint::decode(&reply.ok()?).ok().filter(|hint| hint.run.run == run)
    });
    hints.boxed()
}

#[cfg(test)]
mod tests {
    use kvs::internal::RowRef;

    use super::*;

    #[test]
    fn the_encoding_of_a_hint_is_stable() {
        let clustering = [&[0x11][..], &[8; 16], &9_u64.to_be_bytes()].concat();
        let value = [&[1, 1][..], &[7; 16], &[5, 0x80, 8]].concat();
        let run = RunRef::in_row(RowRef { clustering: &clustering, value: &value }).unwrap();
        let hint = Hint { directory: b"d"[..].into(), run };
        let bytes = [&[1, 1, 1, b'd'][..], &[7; 16], &[1], &[8; 16], &[9]].concat();
        assert_eq!((hint.encode().unwrap(), Hint::decode(&bytes).unwrap()), (bytes, hint));
    }

    #[test]
    fn the_oldest_hints_are_forgotten() {
        let (hints, id) = (Hints::default(), |n| FileId::from_array((n as u128).to_be_bytes()));
        hints.add(b"d", (0..=2 * GENERATION_HINTS).map(|n| RunRef::marker(id(n))));
        assert!(hints.get(id(0)).is_none() && hints.get(id(GENERATION_HINTS)).is_some());
    }
}
