//! The feed entries that announce closed periods.

use kvs_core::codec::{Bytes, Json};
use kvs_core::entity::outbox::{Outbox, Outgoing, Receipt};
use kvs_core::entity::{Collection, header};
use kvs_core::env::Env;
use kvs_core::{Batch, CommandId, Database, Result, Value};
use serde::{Deserialize, Serialize};

use super::Period;
use super::state::{Board, State, Summary};

/// The feed entry for a closed period. It is stored as a JSON string, so that any client can read it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Closing {
    /// The board's name.
    pub board: String,
    /// The closed period.
    pub period: Period,
    /// The final number of members.
    pub members: u64,
    /// The period's start, in milliseconds since 1970 UTC.
    pub starts_ms: u64,
    /// The period's end.
    pub ends_ms: u64,
}

/// Returns the name of the feed that receives a board's [`Closing`]s, unless its rules [name another](super::Rules::closings).
///
/// ```
/// assert_eq!(kvs_sort::board::closings_feed(b"laps"), b"laps/closings");
/// ```
pub fn closings_feed(board: &[u8]) -> Vec<u8> {
    [board, b"/closings"].concat()
}

/// Returns when the board with this header has its next closing to deliver, which is 0 if it has one already.
pub fn due_ms(header: &[u8]) -> Option<u64> {
    if !header::is_kind(header, super::TYPE) {
        return None;
    }
    header::state::<Collection<State>>(header).ok()?.state.due_ms()
}

impl State {
    fn due_ms(&self) -> Option<u64> {
        if self.tail.value.is_some() || self.series.iter().any(|it| it.unpublished < it.open.index)
        {
            return Some(0);
        }
        self.next_end_ms()
    }

    fn next_end_ms(&self) -> Option<u64> {
        self.series.iter().filter_map(|series| series.open.ends_ms).min()
    }
}

impl Board<'_> {
    /// Records `receipt`, and returns the next closing to deliver.
    pub(super) async fn outbox(&mut self, receipt: Option<Receipt>, env: &Env) -> Result<Outbox> {
        let stored = self.header.state.tail.value.take();
        let (mut next, mut is_new) = (stored.clone(), false);
        match (receipt, &mut next) {
            (Some(Receipt::Delivered(id)), Some(outgoing)) if outgoing.id == id => next = None,
            (Some(Receipt::Refused(id)), Some(outgoing)) if outgoing.id == id => {
                outgoing.id = *CommandId::new(env).as_bytes();
            }
            _ => {}
        }
        if next.is_none()
            && let Some(closing) = self.take_closing().await?
        {
            let (id, feed) =
                (*CommandId::new(env).as_bytes(), self.rules().closings_feed(self.rows.name()));
            let entry = Bytes(Json(closing).to_bytes()?);
            (next, is_new) = (Some(Outgoing { id, feed: Bytes(feed), entry }), true);
        }
        self.header.state.tail.value.clone_from(&next);
        if next != stored {
            self.commit(Batch::new()).await?;
        }
        Ok(Outbox { next, is_new, due_ms: self.header.state.next_end_ms() })
    }

    /// Returns the earliest unpublished closing, and marks it as published in the header.
    async fn take_closing(&mut self) -> Result<Option<Closing>> {
        let mut closed = Vec::new();
        for series in self.series().iter().filter(|it| it.unpublished < it.open.index) {
            closed.push(self.summary(series, series.unpublished).await?);
        }
        let Some(Summary { kind, index, len, starts_ms, ends_ms, .. }) =
            closed.into_iter().min_by_key(|period| period.ends_ms)
        else {
            return Ok(None);
        };
        for series in self.header.state.series.iter_mut().filter(|it| it.open.kind == kind) {
            series.unpublished += 1;
        }
        Ok(Some(Closing {
            board: String::from_utf8_lossy(Database::split(self.rows.name()).1).into_owned(),
            period: Period::at(kind, index),
            members: len,
            starts_ms,
            ends_ms: ends_ms.unwrap_or(starts_ms),
        }))
    }
}
