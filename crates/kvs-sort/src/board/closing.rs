//! The feed entries that announce closed periods.

use kvs_core::codec::{Bytes, Json};
use kvs_core::entity::outbox::{Outbox, Outgoing, Receipt};
use kvs_core::entity::{Collection, Rows, header, lifecycle, typed};
use kvs_core::env::Env;
use kvs_core::internal::remnant::Remnant;
use kvs_core::{Batch, CommandId, Database, DbaError, Result, Value};
use serde::{Deserialize, Serialize};

use super::Period;
use super::state::{Board, State};

/// The feed entry for a closed period. It is stored as a JSON string, so that any client can read it.
///
/// To read the [winners](super::Rules::winners) too, decode the entry as [`ClosingWithWinners`](super::ClosingWithWinners).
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

/// Records `receipt`, and returns the next closing to deliver. Those of earlier boards of the same name come first.
pub(super) async fn outbox(rows: &Rows, receipt: Option<Receipt>, env: &Env) -> Result<Outbox> {
    let live = rows.header().await?;
    for mut remnant in Remnant::all(rows).await? {
        if remnant.deleted_ms.is_none() {
            if remnant.is_copy_of(live.as_deref()) || env.clock.agreed_ms() < remnant.removed_ms() {
                continue;
            }
            // A next owner with a slower clock must not find the expired header, and announce its periods again.
            if live.is_none() {
                lifecycle::delete_header(rows).await?;
            }
        }
        let outbox = drain(rows, &mut remnant, receipt, env).await?;
        if outbox.next.is_some() {
            return Ok(outbox);
        }
    }
    let Some(live) = live.filter(|it| header::is_kind(it, super::TYPE)) else {
        return Ok(Outbox::default());
    };
    let mut board = Board::of(rows, &live, &*env.clock, env.clock.agreed_ms())?;
    board.roll().await?;
    let stored = board.header.state.tail.value.clone();
    let outbox = board.advance_outbox(receipt, &live, env).await?;
    if outbox.next != stored {
        board.commit(Batch::new()).await?;
    }
    Ok(outbox)
}

/// Like [`outbox`], for one board that was deleted or has expired. Deletes the remnant after its last closing.
async fn drain(
    rows: &Rows,
    remnant: &mut Remnant,
    receipt: Option<Receipt>,
    env: &Env,
) -> Result<Outbox> {
    if !remnant.check_rows(rows).await? {
        remnant.abandon(rows, "the key's rows are missing").await?;
        return Ok(Outbox::default());
    }
    let (removed_ms, now_ms) = (remnant.removed_ms(), env.clock.agreed_ms());
    let mut board = Board::of(rows, &remnant.header.0, &*env.clock, removed_ms)?;
    let stored = board.header.state.tail.value.clone();
    if let Some(id) = stored.as_ref().map(|it| it.id)
        && receipt == Some(Receipt::Refused(id))
        && remnant.has_timed_out(CommandId::from_bytes(id), &*env.clock)
    {
        remnant.abandon(rows, "the feed still refuses them after seven days").await?;
        return Ok(Outbox::default());
    }
    rows.write(board.advance().await?).await?;
    let outbox = board.advance_outbox(receipt, &remnant.header.0, env).await?;
    let waited_since_ms = remnant.waits_since_ms.filter(|_| !outbox.is_new);
    if outbox.next.is_none() {
        remnant.delete(rows).await?;
        return Ok(Outbox::default());
    }
    if outbox.next != stored || waited_since_ms.is_none() {
        remnant.set_header(&header::encode(super::TYPE, &board.header)?);
        (remnant.deleted_ms, remnant.waits_since_ms) =
            (Some(removed_ms), waited_since_ms.or(Some(now_ms)));
        rows.write(remnant.put(Batch::new())?).await?;
    }
    Ok(outbox)
}

impl Board<'_> {
    /// Records `receipt`, and returns the next closing. The caller stores the changes to the header, whose bytes were `stored`.
    async fn advance_outbox(
        &mut self,
        receipt: Option<Receipt>,
        stored: &[u8],
        env: &Env,
    ) -> Result<Outbox> {
        let (mut next, mut is_new) = (self.header.state.tail.value.take(), false);
        match (receipt, &mut next) {
            (Some(Receipt::Delivered(id)), Some(outgoing)) if outgoing.id == id => next = None,
            (Some(Receipt::Refused(id)), Some(outgoing)) if outgoing.id == id => {
                outgoing.id = *CommandId::new(env).as_bytes();
            }
            _ => {}
        }
        if next.is_none()
            && let Some(entry) = self.take_closing(stored).await?
        {
            let (id, feed) =
                (*CommandId::new(env).as_bytes(), self.rules().closings_feed(self.rows.name()));
            (next, is_new) = (Some(Outgoing { id, feed: Bytes(feed), entry: Bytes(entry) }), true);
        }
        self.header.state.tail.value.clone_from(&next);
        Ok(Outbox { next, is_new, due_ms: self.header.state.next_end_ms() })
    }

    /// Returns the next feed entry of the earliest unpublished closing. After the last one, marks the closing as published.
    async fn take_closing(&mut self, stored: &[u8]) -> Result<Option<Vec<u8>>> {
        let mut closed = Vec::new();
        for series in self.series().iter().filter(|it| it.unpublished < it.open.index) {
            closed.push(self.summary(series, series.unpublished).await?);
        }
        let begun = if closed.is_empty() { None } else { self.announcement().await? };
        closed.retain(|period| begun.as_ref().is_none_or(|it| it.kind == period.kind));
        let Some(period) = closed.into_iter().min_by_key(|period| period.ends_ms) else {
            return Ok(None);
        };
        let closing = Closing {
            board: String::from_utf8_lossy(Database::split(self.rows.name()).1).into_owned(),
            period: period.id(),
            members: period.len,
            starts_ms: period.starts_ms,
            ends_ms: period.ends_ms.unwrap_or(period.starts_ms),
        };
        let (entry, has_more) = if self.rules().winner_count() > 0 || begun.is_some() {
            let shapes = typed::shapes_in(stored)?;
            let part = self.next_part(&period, closing, begun, shapes.as_ref()).await?;
            // `Json` would refuse a member that is read back as another kind of number.
            let text =
                serde_json::to_string(&part).map_err(|it| DbaError::encode("closing", it))?;
            (text.to_bytes()?, part.more)
        } else {
            (Json(closing).to_bytes()?, false)
        };
        for series in self.header.state.series.iter_mut().filter(|it| it.open.kind == period.kind) {
            series.unpublished += u32::from(!has_more);
        }
        Ok(Some(entry))
    }
}
