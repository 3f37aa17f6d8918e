//! Leaderboards with members as text, for the command line, the Redis port and HTTP.

use kvs::{DbaError, LeaderboardError, OrderedBytes, Standing};
use serde_json::Value;

use super::codec::Codec;
use super::limits;

type Result<T, E = DbaError> = std::result::Result<T, E>;

/// A leaderboard of any member type. Its methods are those of [`kvs::Leaderboard`].
pub struct Leaderboard(pub Codec);

impl Leaderboard {
    pub async fn set(&self, member: &str, score: f64) -> Result<Option<f64>, LeaderboardError> {
        let set = |codec: Codec| async move {
            codec.leaderboard().set(&codec.member(member)?, score).await
        };
        self.0.run(set).await.map_err(for_member(member))
    }

    pub async fn add(&self, member: &str, delta: f64) -> Result<f64, LeaderboardError> {
        let add = |codec: Codec| async move {
            codec.leaderboard().add(&codec.member(member)?, delta).await
        };
        self.0.run(add).await.map_err(for_member(member))
    }

    pub async fn remove(&self, member: &str) -> Result<Option<f64>> {
        self.0
            .run(|codec| async move { codec.leaderboard().remove(&codec.member(member)?).await })
            .await
    }

    pub async fn score(&self, member: &str) -> Result<Option<f64>> {
        self.0
            .run(|codec| async move { codec.leaderboard().score(&codec.member(member)?).await })
            .await
    }

    pub async fn rank(&self, member: &str) -> Result<Option<u64>> {
        self.0
            .run(|codec| async move { codec.leaderboard().rank(&codec.member(member)?).await })
            .await
    }

    pub async fn top(&self, n: usize) -> Result<Vec<Standing<Value>>> {
        let top = |codec: Codec| async move {
            let top = codec.leaderboard().top(n).await?;
            top.into_iter().map(|standing| decode(&codec, standing)).collect::<Result<_>>()
        };
        self.0.run(top).await
    }

    pub async fn around(&self, member: &str, n: usize) -> Result<Vec<Standing<Value>>> {
        let around = |codec: Codec| async move {
            let around = codec.leaderboard().around(&codec.member(member)?, n).await?;
            around.into_iter().map(|standing| decode(&codec, standing)).collect::<Result<_>>()
        };
        self.0.run(around).await
    }

    pub async fn standings_from(
        &self,
        rank: u64,
    ) -> Result<kvs::BoxStream<'static, Standing<Value>>> {
        use futures_util::StreamExt;

        let open = |codec: Codec| {
            let standings = codec.leaderboard().standings_from(rank);
            Ok(standings.map(move |standing| decode(&codec, standing?)).boxed())
        };
        self.0.stream(open).await
    }
}

fn decode(codec: &Codec, standing: Standing<OrderedBytes>) -> Result<Standing<Value>> {
    let Standing { rank, member, score } = standing;
    Ok(Standing { rank, member: codec.member_to_json(&member)?, score })
}

/// Like [`limits::for_string`], for a member.
fn for_member(member: &str) -> impl Fn(LeaderboardError) -> LeaderboardError {
    let for_string = limits::for_string(member.len());
    move |error| match error {
        LeaderboardError::Dba(error) => LeaderboardError::Dba(for_string(error)),
        error => error,
    }
}
