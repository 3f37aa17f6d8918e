//! A board with members as text.

use kvs::board::{BoardError, Mode, Page, Period, RankStyle, Submission, Submitted};
use kvs::entities::Executor;
use kvs::{CallOptions, DbaError, OrderedBytes};
use serde_json::Value;

use super::Score;
use crate::types::codec::Codec;
use crate::types::limits;

type Result<T> = std::result::Result<T, BoardError>;

/// A handle that leaves members encoded.
pub(crate) type RawBoard = kvs::Board<OrderedBytes>;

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
    pub async fn submit(
        &self,
        mode: Mode,
        submissions: &[Submission<String, Score>],
    ) -> Result<Vec<Submitted<Score>>> {
        let submit = |codec: Codec| async move {
            let mut encoded = Vec::new();
            for Submission { member, score, data, .. } in submissions {
                let member = codec.member(member)?;
                encoded.push(Submission { member, score: score.clone(), data: data.clone() });
            }
            self.open(codec.entities()).submit_all(mode, encoded).await
        };
        self.codec.run(submit).await.map_err(|error| match (error, submissions) {
            (BoardError::Dba(error @ DbaError::Limit(_)), [only]) => {
                BoardError::Dba(limits::for_string(only.member.len())(error))
            }
            (error, _) => error,
        })
    }

    pub async fn remove(&self, member: &str) -> Result<bool> {
        let remove = |codec: Codec| async move {
            self.open(codec.entities()).remove(&codec.member(member)?).await
        };
        self.codec.run(remove).await
    }

    /// Returns a member's entry with `n` neighbours on each side. With `fill`, one side makes up for what the other lacks.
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
}
