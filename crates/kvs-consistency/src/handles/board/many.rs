//! Submitting to many boards in one call.

use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::sync::Arc;

use futures_util::StreamExt;
use kvs_core::codec::ordered::OrderedBytes;
use kvs_core::limits::at_most;
use kvs_core::{BoxStream, CallOptions, DbaError, Value};
use kvs_sort::board::{
    BoardCommand, BoardRefusal, Correction, Mode, Number, Period, Score, Submission, Updated,
};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::submit::encode;
use super::{Board, Result};
use crate::executor::{Executor, run_all};
use crate::registry::{Command, Failure};

/// The maximum number of boards in a call.
const BOARDS_MAX: usize = 10_000;

impl Executor {
    /// Returns a handle for calls on many boards.
    pub fn boards<M, S>(&self) -> Boards<M, S> {
        Boards { executor: self.clone(), options: CallOptions::default(), types: PhantomData }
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
/// assert!(boards.submit_many(Mode::Add, None, goal).await?.iter().all(|it| it.result.is_ok()));
///
/// assert_eq!(boards.memberships("league/", "ann").await?.boards.len(), 2);
/// assert_eq!(boards.erase_all("league/", "ann").await?.boards[0].periods, [Period::ALL_TIME]);
/// # Ok::<(), BoardError>(()) }).unwrap();
/// ```
pub struct Boards<M = String, S = Vec<Number>> {
    pub(super) executor: Executor,
    options: CallOptions,
    types: PhantomData<fn() -> (M, S)>,
}

/// What a call on many boards did on one of them.
#[derive(Debug)]
#[non_exhaustive]
pub struct BoardUpdate {
    /// The board's name.
    pub board: Vec<u8>,
    /// Its reply, or an error that says whether the board may have changed.
    pub result: Result<Updated>,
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

    /// Submits scores to up to 10,000 boards, [without ranks](Board::submit_unranked). A board refuses them unless `period` is open.
    /// Returns one result for each board, in the order of the names.
    ///
    /// Each board applies its scores atomically, and independently of the others. With an idempotency key, repeating the call applies
    /// only what is missing.
    ///
    /// # Errors
    /// Fails without changing anything if the call is too large, or a member can't be encoded.
    pub async fn submit_many(
        &self,
        mode: Mode,
        period: Option<Period>,
        entries: impl IntoIterator<Item = (impl Into<Vec<u8>>, impl Into<Submission<M, S>>)>,
    ) -> Result<Vec<BoardUpdate>> {
        self.update(by_board(entries)?, |submissions| BoardCommand::SubmitUnranked {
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
        self.update(by_board(entries)?, |submissions| BoardCommand::Correct {
            correction: correction.clone(),
            submissions,
        })
        .await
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
        let replies: Vec<_> =
            self.run::<std::result::Result<Updated, BoardRefusal>>(commands).collect().await;
        let mut updates = Vec::new();
        for (board, reply) in boards.into_iter().zip(replies) {
            let result = match reply {
                Ok(Ok(reply)) => board.confirmed(reply).await,
                Ok(Err(reason)) => Err(board.refused(reason)),
                Err(failure) => Err(board.error(failure)),
            };
            updates.push(BoardUpdate { board: board.entity.name().to_vec(), result });
        }
        Ok(updates)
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
    at_most("boards in a call", boards.len(), BOARDS_MAX).map_err(DbaError::from)?;
    Ok(boards)
}
