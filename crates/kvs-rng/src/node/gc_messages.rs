//! What the leader of the layout asks the members for a [collection](crate::layout::Collection), and what they say.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::methods::{decode, encode, faults, not_ready};
use super::service::{Inbox, part};
use crate::hash::Bucket;
use crate::replica::Estimate;
use crate::transport::Fault;
use crate::version::VersionVector;

/// How long rows are removed for one question.
const REMOVAL: Duration = Duration::from_secs(5);

/// A question, and something to do. Version 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Question {
    /// How much is there to be collected?
    Estimate,
    /// How many writes has the node minted, and what time is it there?
    Mark,
    /// Of which buckets does it have all that the other replicas have? It fetches the rest.
    Compare,
    /// Is everything removed that was collected? It goes on with that for some seconds.
    Remove,
}

/// What one node says. Version 1.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Answer {
    /// The version of the layout that it went by all the time; 0 if there was none.
    pub(super) layout: u64,
    pub(super) said: Said,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Said {
    /// So many rows were looked at, and so many had ended; and up to which write of each node these were ever seen.
    Estimated {
        rows: u64,
        ended: u64,
        minters: VersionVector,
    },
    Marked {
        writes: u64,
        now_ms: u64,
    },
    Compared(BTreeSet<Bucket>),
    Removed(bool),
}

impl Question {
    /// The answer of the node that `inbox` belongs to.
    pub(super) async fn answer(self, inbox: &Inbox) -> Result<Answer, Fault> {
        let coordinator = part(&inbox.coordinator)?;
        let replica = coordinator.replica();
        let version = || coordinator.layout().map_or(0, |layout| layout.version());
        let layout = version();
        let said = match self {
            Self::Estimate => {
                let estimate = coordinator.estimate_ended().await.map_err(not_ready)?;
                let Estimate { rows, ended, minters } = estimate;
                Said::Estimated { rows, ended, minters }
            }
            Self::Mark => Said::Marked {
                writes: replica.mark().await,
                now_ms: part(&inbox.clock)?.system_ms(),
            },
            Self::Compare => Said::Compared(coordinator.compared().await.map_err(not_ready)?),
            Self::Remove => {
                Said::Removed(replica.remove_collected(REMOVAL).await.map_err(not_ready)?)
            }
        };
        // Of another layout it would say something else.
        Ok(Answer { layout: if version() == layout { layout } else { 0 }, said })
    }
}

/// Serves the question of another node.
pub(super) async fn serve(inbox: &Inbox, question: &[u8]) -> Result<Vec<u8>, Fault> {
    let question: Question =
        decode(question).map_err(|error| Fault::new(faults::REFUSED, error.to_string()))?;
    encode(&question.answer(inbox).await?)
}
