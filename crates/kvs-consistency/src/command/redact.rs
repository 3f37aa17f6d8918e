//! Removes the names of feeds from the replies of timelines, for a reader that may not see them.

use kvs_core::codec::Bytes;

use crate::protocol::lease::Granted;
use crate::protocol::transaction::StepReply;
use crate::protocol::{EntityRows, LeaseCommand, Together, WholeCommand};
use crate::registry::{Command, Failure, redact_marker, redact_row};
use crate::reply::Answer;

/// Takes the names of a timeline and of one of its feeds, and returns whether the feed may be shown.
type IsVisible<'a> = &'a dyn Fn(&[u8], &[u8]) -> bool;

impl Command {
    /// Returns `answer`, the reply of the entity `name` to this command, without the feeds that `is_visible` rejects. That
    /// covers the replies to nested commands, so [`try_for_each_part`](Self::try_for_each_part) must have limited their depth.
    #[doc(hidden)]
    pub fn redact_feeds(&self, name: &[u8], answer: Answer, is_visible: IsVisible<'_>) -> Answer {
        match answer.failure() {
            Some(_) => answer,
            None => self.redact(name, answer, is_visible).unwrap_or_else(Answer::from),
        }
    }

    fn redact(
        &self,
        name: &[u8],
        answer: Answer,
        is_visible: IsVisible<'_>,
    ) -> Result<Answer, Failure> {
        let shows = |feed: &[u8]| is_visible(name, feed);
        Ok(match self.untyped() {
            _ if self.lists_feeds() => {
                let mut feeds: Vec<Bytes> = answer.take()?;
                feeds.retain(|feed| shows(&feed.0));
                Answer::value(feeds)
            }
            _ if self.reads_marker() => Answer::value(redact_marker(answer.take()?, shows)),
            Self::Whole(WholeCommand::Read { .. }) => {
                let EntityRows { rows: stored, more } = answer.take()?;
                let mut rows = Vec::with_capacity(stored.len());
                for (clustering, Bytes(value)) in stored {
                    let value = redact_row(&clustering.0, value, shows)?;
                    rows.extend(value.map(|value| (clustering, Bytes(value))));
                }
                Answer::value(EntityRows { rows, more })
            }
            Self::At { query, .. } => {
                Self::from_bytes(&query.0)?.redact(name, answer, is_visible)?
            }
            Self::Several(batch) => {
                let mut replies: Vec<Option<Bytes>> = answer.take()?;
                for (command, reply) in batch.commands.iter().zip(&mut replies) {
                    redact_nested(command, reply, is_visible)?;
                }
                Answer::value(replies)
            }
            Self::Together(step) | Self::Lease(LeaseCommand::Step { step, .. })
                if !step.is_last =>
            {
                Answer::value(redact_step(step, answer.take()?, is_visible)?)
            }
            Self::Lease(LeaseCommand::Acquire(step)) if !step.is_last => {
                let granted: Granted = answer.take()?;
                let seen = redact_step(step, granted.seen, is_visible)?;
                Answer::value(Granted { seen, ..granted })
            }
            _ => answer,
        })
    }
}

/// Redacts the reply to a step of a transaction, which is that of its last command.
fn redact_step(
    step: &Together,
    mut reply: StepReply,
    is_visible: IsVisible<'_>,
) -> Result<StepReply, Failure> {
    if let Some(last) = step.commands.last() {
        redact_nested(last, &mut reply.answer, is_visible)?;
    }
    Ok(reply)
}

fn redact_nested(
    (name, command): &(Bytes, Bytes),
    reply: &mut Option<Bytes>,
    is_visible: IsVisible<'_>,
) -> Result<(), Failure> {
    if let Some(Bytes(bytes)) = reply.take() {
        let (command, answer) = (Command::from_bytes(&command.0)?, Answer::from_bytes(bytes));
        *reply = Some(Bytes(command.redact_feeds(&name.0, answer, is_visible).into_bytes()));
    }
    Ok(())
}
