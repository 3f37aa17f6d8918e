//! Submitting to many boards in one call.

use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::sync::Arc;

use futures_util::{StreamExt, TryStreamExt, stream};
use kvs_core::codec::ordered::OrderedBytes;
use kvs_core::limits::{LimitError, MEMBER_LENGTH, at_most, check_partition};
use kvs_core::{BoxStream, CallOptions, DbaError, Value};
use kvs_sort::board::{
    BoardCommand, BoardRefusal, BoardUpdate, Correction, MEMBER_BYTES_MAX, Mode, Number, Period,
    Score, Submission, UPDATES_MAX, Updated,
};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::submit::encode;
use super::{Board, Result};
use crate::executor::{Executor, run_all};
use crate::registry::{Command, Failure};

/// The maximum number of boards in a call.
const BOARDS_MAX: usize = 10_000;
/// The most periods that a board has open: one of each [kind](kvs_sort::board::PeriodKind).
const OPEN_PERIODS_MAX: usize = 7;
/// The number of boards whose rules are read concurrently.
const CONCURRENCY: usize = 32;

impl Executor {
    /// Returns a handle for calls on many boards.
    pub fn boards<M, S>(&self) -> Boards<M, S> {
        let options = CallOptions::default();
        Boards { executor: self.clone(), options, is_dry_run: false, types: PhantomData }
    }
}

/// Calls on many boards with members of type `M` and scores of type `S`. On a cluster, each node gets one request per 1,024 boards.
///
/// ```
/// # use kvs_core::{RowKind, Store, entity::LocalEntities, env::Env};
/// # use kvs_sort::board::*;
/// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
/// # let store = LocalEntities::new(std::sync::Arc::new(Store::memory().rows(RowKind::Entity)));
/// # let kvs = kvs_consistency::Executor::local(std::sync::Arc::new(store), Env::system());
/// for name in ["league/1", "league/2"] {
///     kvs.board::<String, i64>(name, &Rules::default()).await?;
/// }
/// let boards = kvs.boards::<String, i64>();
/// let goal = ["league/1", "league/2"].map(|name| (name, ("ann".to_owned(), 4)));
/// boards.submit_many(Mode::Add, None, goal).await?;
///
/// let goal = ["league/1", "undeclared"].map(|name| (name, ("ann".to_owned(), 4)));
/// let Err(BoardError::Incomplete { boards: each }) = boards.submit_many(Mode::Add, None, goal).await else { panic!() };
/// assert!(each[0].result.is_ok() && each[1].result.is_err());
///
/// let goal = [("league/1", ("m".repeat(1_000), 4))];
/// assert!(kvs.boards::<String, i64>().dry_run().submit_many(Mode::Add, None, goal).await.is_err());
///
/// assert_eq!(boards.memberships("league/", "ann").await?.boards.len(), 2);
/// assert_eq!(boards.erase_all("league/", "ann").await?.boards[0].periods, [Period::ALL_TIME]);
/// # Ok::<(), BoardError>(()) }).unwrap();
/// ```
pub struct Boards<M = String, S = Vec<Number>> {
    pub(super) executor: Executor,
    options: CallOptions,
    is_dry_run: bool,
    types: PhantomData<fn() -> (M, S)>,
}

impl<M, S> Boards<M, S>
where
    M: Serialize + DeserializeOwned + Send + Sync + 'static,
    S: Score,
{
    /// Returns the handle with options for each board's command. A command id is ignored.
    #[must_use]
    pub fn with(self, mut options: CallOptions) -> Self {
        options.command = None;
        Self { options, ..self }
    }

    /// Returns a handle whose submits and corrections only check their size limits, and return no results. Use it before a
    /// call that needs several parts. [`Boards`] has an example.
    #[must_use]
    pub fn dry_run(self) -> Self {
        Self { is_dry_run: true, ..self }
    }

    /// Submits scores to up to 10,000 boards, [without ranks](Board::submit_unranked). A board refuses them unless `period` is open.
    /// Returns one result for each board, in the order of the names.
    ///
    /// Each board applies its scores atomically, and independently of the others. With an idempotency key, repeating the call applies
    /// only what is missing.
    ///
    /// # Errors
    /// [`Incomplete`](kvs_sort::board::BoardError::Incomplete), with each board's result, unless all boards have applied their
    /// scores. Any other error has changed nothing, such as that for exceeding a size limit on one board.
    pub async fn submit_many(
        &self,
        mode: Mode,
        period: Option<Period>,
        entries: impl IntoIterator<Item = (impl Into<Vec<u8>>, impl Into<Submission<M, S>>)>,
    ) -> Result<Vec<BoardUpdate>> {
        let entries = by_board(entries)?;
        let checks = entries.iter().map(|(name, it)| self.check_open_periods(name, it.len()));
        let checks = Vec::from_iter(checks);
        stream::iter(checks).buffer_unordered(CONCURRENCY).try_collect::<()>().await?;
        self.update(entries, |submissions| BoardCommand::SubmitUnranked {
            period,
            mode,
            submissions,
        })
        .await
    }

    /// Like [`submit_many`](Self::submit_many), for a [correction](Board::correct).
    pub async fn correct_many(
        &self,
        correction: &Correction,
        entries: impl IntoIterator<Item = (impl Into<Vec<u8>>, impl Into<Submission<M, S>>)>,
    ) -> Result<Vec<BoardUpdate>> {
        let entries = by_board(entries)?;
        for submissions in entries.values() {
            check_updates(submissions.len(), correction.periods.len()).map_err(DbaError::from)?;
        }
        self.update(entries, |submissions| BoardCommand::Correct {
            correction: correction.clone(),
            submissions,
        })
        .await
    }

    /// Checks that the board `name` can submit this many `members` to its open periods. Only a large submit reads its rules.
    async fn check_open_periods(&self, name: &[u8], members: usize) -> Result<()> {
        if check_updates(members, OPEN_PERIODS_MAX).is_ok() {
            return Ok(());
        }
        let mut options = self.options.clone();
        options.idempotency_key = None;
        let board = self.executor.existing_board::<M, S>(name).with(options);
        match Box::pin(board.open_info()).await {
            Ok(Some(info)) => {
                Ok(check_updates(members, info.rules.kinds().len()).map_err(DbaError::from)?)
            }
            Err(error) if error.is_retryable() => Err(error),
            // The board's own result will say why it takes no scores.
            Ok(None) | Err(_) => Ok(()),
        }
    }

    async fn update(
        &self,
        entries: BTreeMap<Vec<u8>, Submissions>,
        command: impl Fn(Submissions) -> BoardCommand,
    ) -> Result<Vec<BoardUpdate>> {
        let (mut boards, mut commands) = (Vec::new(), Vec::new());
        for (name, submissions) in entries {
            let board = self.board(name);
            commands.push(board.entity.prepare(Command::Board(command(submissions)))?);
            boards.push(board);
        }
        if self.is_dry_run {
            return Ok(Vec::new());
        }
        let replies: Vec<_> =
            self.run::<std::result::Result<Updated, BoardRefusal>>(commands).collect().await;
        let mut updates = Vec::new();
        for (board, reply) in boards.into_iter().zip(replies) {
            let result = match reply {
                Ok(Ok(reply)) => board.confirmed(reply).await,
                Ok(Err(reason)) => Err(board.refused(reason)),
                Err(failure) => Err(board.error(failure)),
            };
            updates.push(BoardUpdate::new(board.entity.name().to_vec(), result));
        }
        BoardUpdate::all_applied(updates)
    }

    pub(super) fn board(&self, name: Vec<u8>) -> Board<M, S> {
        let board = self.executor.existing_board(name).with(self.options.clone());
        Board { entity: board.entity.of_members::<M>(), ..board }
    }

    pub(super) fn run<A: Value>(
        &self,
        commands: Vec<(Arc<[u8]>, Command)>,
    ) -> BoxStream<'static, A, Failure> {
        run_all(self.executor.router(), commands, self.options.clone())
    }
}

type Submissions = Vec<Submission<OrderedBytes>>;

fn by_board<M: Serialize + DeserializeOwned + 'static, S: Score>(
    entries: impl IntoIterator<Item = (impl Into<Vec<u8>>, impl Into<Submission<M, S>>)>,
) -> Result<BTreeMap<Vec<u8>, Submissions>> {
    let mut boards = BTreeMap::<_, Submissions>::new();
    for (name, submission) in entries {
        boards.entry(name.into()).or_default().extend(encode([submission])?);
    }
    check_sizes(&boards).map_err(DbaError::from)?;
    Ok(boards)
}

/// Checks the limits that a board would otherwise report after the others have changed.
fn check_sizes(boards: &BTreeMap<Vec<u8>, Submissions>) -> std::result::Result<(), LimitError> {
    at_most("boards in a call", boards.len(), BOARDS_MAX)?;
    for (name, submissions) in boards {
        check_partition(name)?;
        for submission in submissions {
            at_most(MEMBER_LENGTH, submission.member.0.len(), MEMBER_BYTES_MAX)?;
        }
    }
    Ok(())
}

fn check_updates(members: usize, periods: usize) -> std::result::Result<(), LimitError> {
    at_most("members times periods in a submit", members.saturating_mul(periods), UPDATES_MAX)
}
