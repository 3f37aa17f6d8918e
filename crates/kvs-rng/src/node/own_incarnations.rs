//! This node's recent incarnations, which it announces to its peers.
//!
//! On each start, the node draws a random nonce for its incarnation, persists it, and announces it. Two copies of a
//! data directory draw different nonces, so one copy won't remember what the other announced; see
//! [`peer_incarnations`](super::peer_incarnations).
//!
//! ```text
//! Meta "node/runs"  → version 0x02, list of: incarnation, nonce; oldest first
//! ```

use kvs_core::engine::WriteSet;
use kvs_core::env::Env;
use kvs_core::internal::binary;
use kvs_core::{DbaError, RowKind, Store};
use serde::{Deserialize, Serialize};

use crate::identity::Incarnation;

const WHAT: &str = "incarnations of a node";
const NAME: &[u8] = b"node/runs";
/// Version 1 was never stored, and contained only the newest incarnation.
const VERSION: u8 = 2;
/// The maximum number of remembered incarnations. A stale copy that restarts more often than this before it contacts a
/// peer goes undetected.
const KEPT_MAX: usize = 128;

/// An incarnation, and the nonce that distinguishes it from a copy's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Run {
    pub(super) incarnation: Incarnation,
    /// Random, and never 0.
    pub(super) nonce: u64,
}

/// A node's recent incarnations, oldest first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct OwnIncarnations(pub(super) Vec<Run>);

impl OwnIncarnations {
    /// Persists a new incarnation. Must be called before it is announced.
    pub(super) async fn begin(
        store: &Store,
        incarnation: Incarnation,
        env: &Env,
    ) -> Result<Self, DbaError> {
        let raw = store.vital().raw();
        let mut own = match raw.get(key()).await? {
            Some(bytes) => Self::decode(&bytes)?,
            None => Self(Vec::new()),
        };
        own.0.push(Run { incarnation, nonce: env.random.next_u64().max(1) });
        own.0.drain(..own.0.len().saturating_sub(KEPT_MAX));
        let mut writes = WriteSet::default();
        writes.stored(&key(), Some(&own.encode()?));
        raw.write(writes).await?;
        Ok(own)
    }

    pub(super) fn newest(&self) -> Option<Run> {
        self.0.last().copied()
    }

    /// Returns whether `one` is in the list, or is older than all entries.
    pub(super) fn includes(&self, one: Run) -> bool {
        self.0.first().is_none_or(|first| one.incarnation < first.incarnation)
            || self.0.contains(&one)
    }

    pub(super) fn encode(&self) -> Result<Vec<u8>, DbaError> {
        binary::append(&self.0, vec![VERSION]).map_err(|error| DbaError::encode(WHAT, error))
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Self, DbaError> {
        let problem = match bytes {
            [VERSION, body @ ..] => match binary::take(body) {
                Ok((own, [])) => return Ok(Self(own)),
                Ok(_) => "trailing bytes".to_owned(),
                Err(error) => error.to_string(),
            },
            [version, ..] => format!("unknown version {version}, this release knows {VERSION}"),
            [] => "no bytes".to_owned(),
        };
        Err(DbaError::decode(WHAT, problem))
    }
}

fn key() -> Vec<u8> {
    [&[RowKind::Meta as u8], NAME].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(incarnation: u64, nonce: u64) -> Run {
        Run { incarnation: Incarnation(incarnation), nonce }
    }

    #[tokio::test]
    async fn recent_incarnations_are_remembered() {
        let (store, env) = (Store::memory(), Env::system());
        let mut announced = Vec::new();
        for incarnation in 1..=KEPT_MAX as u64 + 2 {
            let own = OwnIncarnations::begin(&store, Incarnation(incarnation), &env).await.unwrap();
            announced.push(own.newest().unwrap());
            assert!(announced.iter().all(|one| own.includes(*one)));
            assert!(own.0.len() <= KEPT_MAX);
            assert!(!own.includes(run(incarnation, 0)));
            assert!(!own.includes(run(incarnation + 1, 1)));
        }
    }

    #[test]
    fn the_format_is_stable_and_strict() {
        let own = OwnIncarnations(vec![run(5, 300), run(7, 1)]);
        // The frozen encoding of this version.
        let frozen = [2, 2, 5, 0xAC, 0x02, 7, 1];
        assert_eq!(own.encode().unwrap(), frozen);
        assert_eq!(OwnIncarnations::decode(&frozen).unwrap(), own);
        for wrong in
            [&[][..], &[1, 5, 1], &[2, 1, 5], &[2, 1, 5, 1, 0], &[2, 0xFF, 0xFF, 0xFF, 0x7F]]
        {
            assert!(OwnIncarnations::decode(wrong).is_err(), "{wrong:?}");
        }
    }
}
