//! Cancels a promotion whose time has only a part of a replacing restore, a flush or a transaction.
//!
//! The follower reads the remaining rounds before it applies them. So a standby with a delay can still be promoted to an earlier
//! time, and no cancelled promotion has stopped in the middle of a round.

use kvs_macros::boxed;
use kvs_rng::log::shipping::Applied;

use super::follower::{Follower, Round};
use super::state::{Refusal, Source};
use super::writer::DONE;
use crate::archive::shipping::error::{Result, time};
use crate::archive::shipping::format::BaseId;
use crate::archive::shipping::repository::intact;

/// The result of a check.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    /// The promotion may finish, or there is none.
    Passed,
    /// A segment is missing or damaged. The rounds before it may be applied.
    Unknown,
    Cancelled,
}

impl Follower<'_> {
    /// Checks the promotion, unless it is forced. The checkpoint `reached` must be between two rounds.
    #[boxed]
    pub(super) async fn check_promotion(&self, base: &BaseId, reached: Applied) -> Result<Verdict> {
        let (writer, (_, source)) = (self.writer.id, self.task.source()?);
        let is_exempt = source.is_forced() || source.is_checked;
        let Some(time_ms) = self.promote_at_ms.filter(|_| !is_exempt) else {
            return Ok(Verdict::Passed);
        };
        let at_ms = time_ms.max(reached.time_ms);
        let Some(found) = intact(self.find_problem(base, reached, at_ms).await)? else {
            return Ok(Verdict::Unknown);
        };
        let Some((problem, good_ms)) = found else {
            self.task.change(writer, Some(writer), |source| source.is_checked = true).await?;
            return Ok(Verdict::Passed);
        };
        let (at, good) = (time(at_ms), time(good_ms));
        let advice = match good_ms >= reached.time_ms.max(base.time_ms) {
            true => format!("Promote it with --until {good}"),
            false => format!(
                "It has passed that time, so restore the backup with `kvs dump load --until {good}`, in another cluster or after a promotion with --force"
            ),
        };
        let reason = format!(
            "the data as of {at} is incomplete: {problem}. The last good time is {good}, and the cluster is still a standby. {advice}"
        );
        tracing::warn!(%reason, "refusing the promotion");
        let refusal = Some(Refusal { reason, time_ms, at_ms: self.task.kvs.now_ms() });
        let cancel = |source: &mut Source| {
            (source.promote_at_ms, source.is_rehearsal, source.refusal) = (None, false, refusal);
        };
        self.task.change(writer, Some(writer + 1), cancel).await?;
        Ok(Verdict::Cancelled)
    }

    /// Describes what is incomplete at `at_ms`, and returns the last time before it.
    async fn find_problem(
        &self,
        base: &BaseId,
        mut reached: Applied,
        at_ms: u64,
    ) -> Result<Option<(String, u64)>> {
        let Source { mut unfinished, marked, torn, .. } = self.task.source()?.1;
        let stored = torn.at(reached.segment).to_vec();
        let included = self.included(base, reached).await?;
        let (mut tracker, mut previous) = (self.tracker(reached, included.as_ref(), None), None);
        while reached.time_ms < at_ms {
            let mut next = base.after.at(reached.segment + 1);
            let Round { last, markers, .. } =
                self.await_round(&mut next, reached, &mut previous, tracker.as_mut()).await?;
            let segment = last.header.id.number;
            let time_ms = last.header.complete_ms.clamp(reached.time_ms, at_ms);
            if marked < segment {
                unfinished.add(markers);
            }
            unfinished.note_records(last.records_at(time_ms).unwrap_or(0), time_ms);
            reached = Applied { segment, index: DONE, time_ms, ..reached };
        }
        let mut torn = tracker.and_then(|it| it.intents).map_or(stored, |it| it.torn());
        if !torn.is_empty() {
            // A later base shows that the primary has continued without the missing part. A restore accepts that too.
            let mut bases = self.repository.bases(Some(&base.after.cluster)).await?;
            bases.retain(|it| it.after.is_in_chain_of(&base.after) && it.time_ms <= at_ms);
            torn.retain(|branch| bases.iter().all(|it| it.time_ms < branch.time_ms));
        }
        let torn = torn.first().map(|it| {
            let problem = "the backup has only a part of a transaction then".to_owned();
            (problem, it.time_ms.saturating_sub(1))
        });
        Ok(unfinished.problem(at_ms).into_iter().chain(torn).min_by_key(|(_, good_ms)| *good_ms))
    }
}
