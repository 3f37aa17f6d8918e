//! Submitting scores to a declared board.

use futures_util::future::BoxFuture;
use kvs_core::codec::ordered::{self, KeyOf, OrderedBytes};
use kvs_sort::board::{BoardCommand, Mode, PeriodInfo, Score, Submission, Submitted, Updated};
use kvs_sort::internal::WithDisplaced;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{Board, Result};
use crate::registry::{Command, Failure};

/// One member's submit. Await it to send it; see [`Board`] for an example.
#[must_use = "nothing is submitted unless it is awaited"]
pub struct Submit<'a, M, S> {
    board: &'a Board<M, S>,
    mode: Mode,
    submission: kvs_core::Result<Submission<OrderedBytes>>,
}

impl<M, S> Submit<'_, M, S> {
    /// Stores up to 4 KiB with the entry, such as a display name or a replay id. Empty data removes the stored data.
    ///
    /// With [`best`](Board::best), the data is stored only if the score is.
    pub fn data(self, data: impl Into<Vec<u8>>) -> Self {
        Self { submission: self.submission.map(|it| it.data(data)), ..self }
    }
}

impl<'a, M, S> IntoFuture for Submit<'a, M, S>
where
    M: Serialize + DeserializeOwned + Send + Sync + 'static,
    S: Score,
{
    type Output = Result<Submitted<S>>;
    type IntoFuture = BoxFuture<'a, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        let Self { board, mode, submission } = self;
        Box::pin(async move {
            let reply = board.send(mode, vec![submission?]).await?.pop();
            reply.ok_or_else(|| board.error(Failure::invalid_command("the submit got no reply")))
        })
    }
}

impl<M, S> Board<M, S>
where
    M: Serialize + DeserializeOwned + Send + Sync + 'static,
    S: Score,
{
    /// Replaces a member's score. An equal score keeps its place among ties.
    pub fn set<Q: KeyOf<M> + ?Sized>(&self, member: &Q, score: S) -> Submit<'_, M, S> {
        self.submit(Mode::Set, member, score)
    }

    /// Adds to each column of a member's score, which starts at 0. An overflow in any period refuses the whole submit.
    pub fn add<Q: KeyOf<M> + ?Sized>(&self, member: &Q, increments: S) -> Submit<'_, M, S> {
        self.submit(Mode::Add, member, increments)
    }

    /// Replaces a member's score if the new one, as a whole, ranks ahead of it. Each period decides separately, and
    /// reports the data that the new score has [displaced](Submitted::displaced).
    pub fn best<Q: KeyOf<M> + ?Sized>(&self, member: &Q, score: S) -> Submit<'_, M, S> {
        self.submit(Mode::Best, member, score)
    }

    /// Calls [`set`](Self::set), [`add`](Self::add) or [`best`](Self::best).
    pub fn submit<Q: KeyOf<M> + ?Sized>(
        &self,
        mode: Mode,
        member: &Q,
        score: S,
    ) -> Submit<'_, M, S> {
        let member = ordered::to_key_of::<M, Q>(member).map(OrderedBytes);
        let submission = member.map(|member| Submission::new(member, score.to_columns()));
        Submit { board: self, mode, submission }
    }

    /// Submits many scores atomically. They apply in order, and each reply shows the board just after its score.
    ///
    /// # Errors
    /// [`Limit`](kvs_core::DbaError::Limit) for more than 1,000 scores, or if their number times that of the board's
    /// open periods exceeds 2,000.
    pub async fn submit_all(
        &self,
        mode: Mode,
        submissions: impl IntoIterator<Item = impl Into<Submission<M, S>>>,
    ) -> Result<Vec<Submitted<S>>> {
        let submissions = encode(submissions)?;
        self.send(mode, submissions).await
    }

    /// Like [`submit_all`](Self::submit_all), but cheaper, because the reply has no ranks and scores.
    pub async fn submit_unranked(
        &self,
        mode: Mode,
        submissions: impl IntoIterator<Item = impl Into<Submission<M, S>>>,
    ) -> Result<Updated> {
        let submissions = encode(submissions)?;
        let reply = self
            .write(BoardCommand::SubmitUnranked { period: self.period, mode, submissions })
            .await?;
        self.confirmed(reply).await
    }

    /// In a transaction, [confirms](Self::confirm_periods) the open periods of `reply`.
    pub(super) async fn confirmed(&self, reply: Updated) -> Result<Updated> {
        if self.executor.router().is_transaction() {
            self.confirm_periods(reply.periods.iter().map(|(period, _)| *period).collect()).await?;
        }
        Ok(reply)
    }

    async fn send(
        &self,
        mode: Mode,
        submissions: Vec<Submission<OrderedBytes>>,
    ) -> Result<Vec<Submitted<S>>> {
        let (period, ranks) = (self.period, self.ranks);
        let may_displace = mode == Mode::Best && submissions.iter().any(|it| it.data.is_some());
        let replies: Vec<Submitted> = if may_displace {
            let command = BoardCommand::SubmitBest { period, ranks, submissions };
            Box::pin(self.write::<WithDisplaced>(command)).await?.into_results()
        } else {
            self.write(BoardCommand::Submit { period, mode, ranks, submissions }).await?
        };
        if let Some(reply) = replies.first().filter(|_| self.executor.router().is_transaction()) {
            self.confirm_periods(
                reply.other_periods.iter().chain([reply]).map(|it| it.period).collect(),
            )
            .await?;
        }
        replies.into_iter().map(|reply| Ok(reply.decode()?)).collect()
    }

    /// Makes the transaction conflict if it would commit a submit in other periods than these.
    pub(super) async fn confirm_periods(&self, periods: Vec<PeriodInfo>) -> Result<()> {
        let periods: Vec<_> = periods
            .iter()
            .filter(|it| it.ends_ms.is_some() && !it.is_closed)
            .map(|it| it.id)
            .collect();
        if periods.is_empty() {
            return Ok(());
        }
        let confirm = Command::Board(BoardCommand::ConfirmOpen { periods });
        self.entity.without_command().run(confirm).await.map_err(|failure| self.error(failure))
    }
}

pub(super) fn encode<M: Serialize + DeserializeOwned + 'static, S: Score>(
    submissions: impl IntoIterator<Item = impl Into<Submission<M, S>>>,
) -> Result<Vec<Submission<OrderedBytes>>> {
    let encoded = submissions.into_iter().map(|submission| {
        let Submission { member, score, data } = submission.into();
        let member = OrderedBytes(ordered::to_key(&member)?);
        Ok(Submission { member, score: score.to_columns(), data })
    });
    encoded.collect()
}
