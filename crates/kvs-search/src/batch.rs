//! Batches of changes to an index.

use std::sync::Arc;

use kvs_core::entity::idempotency::FencingToken;
use tokio::sync::oneshot;

use crate::document::Change;
use crate::error::{Result, SearchError};
use crate::follow_state::FollowState;
use crate::source::Moment;

/// Changes that are applied atomically.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Batch {
    pub(crate) changes: Vec<Change>,
    /// The source position at which they were read, if the index follows a source.
    pub(crate) moment: Option<Moment>,
    /// If present, the changes are applied only while it is valid.
    pub(crate) token: Option<FencingToken>,
}

impl From<Vec<Change>> for Batch {
    fn from(changes: Vec<Change>) -> Self {
        Self { changes, moment: None, token: None }
    }
}

impl Batch {
    /// Checks that the index may apply this batch, and advances `followed`. Returns whether the existing documents are
    /// obsolete and must be deleted first.
    pub(crate) fn check(&self, followed: &mut Option<FollowState>) -> Result<bool> {
        match (followed, self.moment) {
            (None, None) => Ok(false),
            (Some(followed), None) => Err(followed.refusal()),
            (Some(followed), Some(moment)) if followed.takes(moment) => {
                let is_obsolete = moment.number > followed.moment.number;
                followed.moment = moment;
                Ok(is_obsolete)
            }
            // Another indexer committed first, or the index was recreated.
            (_, Some(_)) => Err(SearchError::Overtaken),
        }
    }
}

/// A queued batch, with the channel for its result.
pub(crate) struct PendingBatch {
    pub(crate) batch: Arc<Batch>,
    pub(crate) done: oneshot::Sender<Result<()>>,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::hashes::HashSchema;

    #[test]
    fn batches_from_earlier_positions_are_rejected() {
        let at = |number, changes| Moment { number, changes };
        let mut followed = Some(FollowState { table: "t".to_owned(), moment: at(1, 5) });
        for (moment, expected) in [
            (at(1, 5), Some(false)),
            (at(1, 4), None),
            (at(1, 9), Some(false)),
            (at(2, 3), Some(true)),
            (at(1, 10), None),
            (at(2, 3), Some(false)),
        ] {
            let batch = Batch { changes: Vec::new(), moment: Some(moment), token: None };
            assert_eq!(batch.check(&mut followed).ok(), expected, "{moment:?}");
        }
        let schema = HashSchema::new(["p:"]);
        let mut hashes = Some(FollowState::new_hashes(&schema, 7).unwrap());
        for (moment, is_taken) in [
            (at(7, 0), false),
            (at(7, 1), true),
            (at(7, 1), false),
            (at(7, 3), false),
            (at(6, 2), false),
            (at(7, 2), true),
            (at(9, 3), true),
            (at(8, 4), false),
        ] {
            let batch = Batch { changes: Vec::new(), moment: Some(moment), token: None };
            assert_eq!(batch.check(&mut hashes).is_ok(), is_taken, "{moment:?}");
        }
        assert_eq!(hashes.as_ref().unwrap().hashes().unwrap().unwrap(), schema);
        let by_hand = Batch::from(Vec::new());
        let error = by_hand.check(&mut hashes).unwrap_err();
        assert!(matches!(error, SearchError::FollowsHashes), "{error}");

        let error = by_hand.check(&mut followed).unwrap_err();
        assert!(matches!(error, SearchError::Follows { .. }), "{error}");
        assert!(!by_hand.check(&mut None).unwrap());
    }
}
