//! A board with members as text.

use kvs::board::{
    BoardError, CohortView, Correction, Mode, Page, Period, RankStyle, Results, Submission,
    Submitted, Updated,
};
use kvs::entities::Executor;
use kvs::internal::Query;
use kvs::{CallOptions, DbaError, OrderedBytes};
use kvs_macros::boxed;
use serde_json::Value;

use super::Score;
use crate::types::codec::Codec;
use crate::types::limits;

type Result<T> = std::result::Result<T, BoardError>;

/// A handle that leaves members encoded.
pub(crate) type RawBoard = kvs::Board<OrderedBytes>;

/// A write whose reply has no ranks.
pub enum Update {
    /// A submit to all open periods, among which the given one must be.
    Submit(Mode, Option<Period>),
    Correct(Correction),
}

/// A board of any member type. Its methods are those of [`kvs::Board`].
pub struct Board {
    /// Its handles claim no type.
    entities: Executor,
    codec: Codec,
    period: Option<Period>,
    ranks: RankStyle,
}

impl Board {
    pub(super) fn new(
        entities: &Executor,
        name: impl Into<Vec<u8>>,
        period: Option<Period>,
        ranks: RankStyle,
    ) -> Self {
        Self { entities: entities.clone(), codec: Codec::new(entities, name), period, ranks }
    }

    pub fn with(self, options: CallOptions) -> Self {
        Self { codec: self.codec.with(options), ..self }
    }

    /// Returns a handle for calls that involve no members. A board that it declares takes the type of its first member.
    pub fn raw(&self) -> RawBoard {
        self.open(&self.entities)
    }

    fn open(&self, entities: &Executor) -> RawBoard {
        let board: RawBoard = entities.existing_board(self.codec.name());
        let board = board.with(self.codec.options()).ranks(self.ranks);
        self.period.map_or_else(|| board.clone(), |period| board.period(period))
    }

    /// Submits scores atomically. A size limit error for a single member states the length that the user sent.
    #[boxed]
    pub async fn submit(
        &self,
        mode: Mode,
        submissions: &[Submission<String, Score>],
    ) -> Result<Vec<Submitted<Score>>> {
        let submit = |codec: Codec| async move {
            self.open(codec.entities()).submit_all(mode, encode(&codec, submissions)?).await
        };
        self.codec.run(submit).await.map_err(|error| match (error, submissions) {
            (BoardError::Dba(error @ DbaError::Limit(_)), [only]) => {
                BoardError::Dba(limits::for_string(only.member.len())(error))
            }
            (error, _) => error,
        })
    }

    #[boxed]
    pub async fn update(&self, update: &Update, submissions: &[Submission]) -> Result<Updated> {
        self.run(|board, codec| async move {
            let encoded = encode(&codec, submissions)?;
            match update {
                Update::Submit(mode, None) => board.submit_unranked(*mode, encoded).await,
                Update::Submit(mode, Some(period)) => {
                    board.period(*period).submit_unranked(*mode, encoded).await
                }
                Update::Correct(correction) => board.correct(correction, encoded).await,
            }
        })
        .await
    }

    #[boxed]
    pub async fn set_data(&self, member: &str, data: &[u8]) -> Result<Vec<Period>> {
        self.run(|board, codec| async move { board.set_data(&codec.member(member)?, data).await })
            .await
    }

    /// Unlike a Rust handle, this refuses to erase a member from other periods than its own.
    #[boxed]
    pub async fn erase(&self, member: &str) -> Result<Vec<Period>> {
        self.raw().check_only_period("erase", true).await?;
        self.run(|board, codec| async move { board.erase(&codec.member(member)?).await }).await
    }

    #[boxed]
    pub async fn rank(&self, member: &str) -> Result<Option<u64>> {
        self.run(|board, codec| async move { board.rank(&codec.member(member)?).await }).await
    }

    #[boxed]
    pub async fn cohort(&self, member: &str) -> Result<CohortView<Value>> {
        self.run(|board, codec| async move {
            Ok(board
                .cohort(&codec.member(member)?)
                .await?
                .decode_with(|it| codec.member_to_json(it))?)
        })
        .await
    }

    #[boxed]
    pub async fn result(&self, member: &str) -> Result<Option<CohortView<Value>>> {
        self.run(|board, codec| async move {
            let view = board.result(&codec.member(member)?).await?;
            Ok(view.map(|view| view.decode_with(|it| codec.member_to_json(it))).transpose()?)
        })
        .await
    }

    #[boxed]
    pub async fn results(&self, cursor: u64, n: usize) -> Result<Results<Value>> {
        self.run(|board, codec| async move {
            Ok(board.results(cursor, n).await?.decode_with(|it| codec.member_to_json(it))?)
        })
        .await
    }

    #[boxed]
    pub async fn set_tier(&self, member: &str, tier: u32) -> Result<u32> {
        self.run(|board, codec| async move { board.set_tier(&codec.member(member)?, tier).await })
            .await
    }

    #[boxed]
    pub async fn set_tiers(&self, tiers: &[(String, u32)]) -> Result<Vec<u32>> {
        self.run(|board, codec| async move {
            let mut encoded = Vec::new();
            for (member, tier) in tiers {
                encoded.push((codec.member(member)?, *tier));
            }
            board.set_tiers(encoded).await
        })
        .await
    }

    /// Unlike a Rust handle, this refuses to clear other periods than its own.
    #[boxed]
    pub async fn clear(&self) -> Result<u64> {
        self.raw().check_only_period("clear", false).await?;
        self.raw().clear().await
    }

    /// Unlike a Rust handle, this refuses to remove a member from other periods than its own.
    #[boxed]
    pub async fn remove(&self, member: &str) -> Result<bool> {
        self.raw().check_only_period("remove", false).await?;
        self.run(|board, codec| async move { board.remove(&codec.member(member)?).await }).await
    }

    /// Returns a member's entry with `n` neighbours on each side. With `fill`, one side makes up for what the other lacks.
    #[boxed]
    pub async fn around(&self, member: &str, n: usize, fill: bool) -> Result<Page<Value, Score>> {
        self.read(|board, codec| async move {
            let member = codec.member(member)?;
            if fill {
                board.around_filled(&member, n).await
            } else {
                board.around(&member, n).await
            }
        })
        .await
    }

    #[boxed]
    pub async fn among(&self, members: &[String]) -> Result<Page<Value, Score>> {
        self.read(|board, codec| async move {
            let mut encoded = Vec::new();
            for member in members {
                encoded.push(codec.member(member)?);
            }
            board.among(&encoded).await
        })
        .await
    }

    /// Runs a query, and decodes the members of its page.
    pub async fn read<F>(&self, query: impl Fn(RawBoard, Codec) -> F) -> Result<Page<Value, Score>>
    where
        F: Future<Output = Result<Page<OrderedBytes, Score>>>,
    {
        let read = |codec: Codec| {
            let page = query(self.open(codec.entities()), codec.clone());
            async move { Ok(page.await?.decode_with(|member| codec.member_to_json(member))?) }
        };
        self.codec.run(read).await
    }

    /// Like [`read`](Self::read), for a batch of queries.
    pub async fn read_all(
        &self,
        queries: impl Fn(&Codec) -> Result<Vec<Query>>,
    ) -> Result<Vec<Page<Value>>> {
        self.run(|board, codec| {
            let queries = queries(&codec);
            async move {
                let pages = board.read_all(&queries?).await?;
                pages
                    .into_iter()
                    .map(|page| Ok(page.decode_with(|it| codec.member_to_json(it))?))
                    .collect()
            }
        })
        .await
    }

    /// Runs `call` with the board's member type.
    async fn run<T, F: Future<Output = Result<T>>>(
        &self,
        call: impl Fn(RawBoard, Codec) -> F,
    ) -> Result<T> {
        self.codec.run(|codec| call(self.open(codec.entities()), codec)).await
    }
}

fn encode(codec: &Codec, submissions: &[Submission]) -> Result<Vec<Submission<OrderedBytes>>> {
    let encode = |Submission { member, score, data }: &Submission| {
        Ok(Submission { member: codec.member(member)?, score: score.clone(), data: data.clone() })
    };
    submissions.iter().map(encode).collect()
}
