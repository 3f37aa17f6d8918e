//! The parts of boards that a stream can follow: how a request names them, and their events.

use std::fmt::Display;
use std::str::FromStr;

use axum::body::Bytes;
use futures_util::future::try_join_all;
use kvs::board::{BoardError, BoardRefusal, ENTRIES_MAX, Page, Period};
use kvs::collections::zset::ZRange;
use kvs::internal::Query;
use kvs::{Kvs, Order};
use kvs_frontend::access::token::BoardView;
use kvs_frontend::types::board::{league, query, reply};
use kvs_frontend::types::codec::Codec;
use kvs_frontend::types::leaderboard::Leaderboard;
use kvs_frontend::types::reply::{Content, ScoreColumn};
use serde::Serialize;
use serde_json::{Value, json};

use super::sse;
use crate::request::Parameters;
use crate::response::{ApiError, ApiResult};

/// The maximum number of views in a stream.
pub(super) const VIEWS_MAX: usize = 100;
const TOP_DEFAULT: u32 = 10;

/// A board and one of its periods.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct Source {
    pub(super) board: String,
    pub(super) period: Option<Period>,
}

/// Takes the views that a request names.
pub(super) fn parse(parameters: &mut Parameters) -> ApiResult<Vec<(Source, BoardView)>> {
    let [tops, around, among, cohorts] =
        ["board", "around", "among", "cohort"].map(|it| parameters.take_all(it));
    if tops.len() + around.len() + among.len() + cohorts.len() > VIEWS_MAX {
        return Err(ApiError::bad_request(format!(
            "a stream follows at most {VIEWS_MAX} views of boards"
        )));
    }
    let mut views = Vec::new();
    for (top, board) in one_each(parameters, "top", tops.len())?.into_iter().zip(tops) {
        views.push((
            board,
            BoardView::Top(within("top", top.unwrap_or(TOP_DEFAULT), 1, ENTRIES_MAX)?),
        ));
    }
    if around.len() + among.len() + cohorts.len() > 0 {
        let member = parameters.take("member").ok_or_else(|| {
            ApiError::bad_request("around, among and cohort need the parameter member")
        })?;
        for (n, board) in one_each(parameters, "neighbours", around.len())?.into_iter().zip(around)
        {
            let n = within("neighbours", n.unwrap_or(query::AROUND as u32), 0, ENTRIES_MAX / 2)?;
            views.push((board, BoardView::Around(member.clone(), n)));
        }
        if !among.is_empty() {
            let mut members = parameters.take_all("friend");
            within("the number of friends", members.len() as u32, 0, ENTRIES_MAX - 1)?;
            members.push(member.clone());
            views.extend(among.into_iter().map(|board| (board, BoardView::Among(members.clone()))));
        }
        views.extend(cohorts.into_iter().map(|board| (board, BoardView::Cohort(member.clone()))));
    }
    let periods = one_each(parameters, "period", views.len())?;
    Ok(views
        .into_iter()
        .zip(periods)
        .map(|((board, view), period)| (Source { board, period }, view))
        .collect())
}

/// Takes a parameter that is given once for all of `count` views, or once for each. An empty value stands for the default.
fn one_each<T: FromStr<Err: Display> + Clone>(
    parameters: &mut Parameters,
    name: &str,
    count: usize,
) -> ApiResult<Vec<Option<T>>> {
    let parse = |text: &String| {
        let value = (!text.is_empty()).then(|| text.parse()).transpose();
        value.map_err(|problem| ApiError::bad_request(format!("{name}={text}: {problem}")))
    };
    let given = if count == 0 { Vec::new() } else { parameters.take_all(name) };
    match given.as_slice() {
        [] => Ok(vec![None; count]),
        [only] => Ok(vec![parse(only)?; count]),
        each if each.len() == count => each.iter().map(parse).collect(),
        _ => Err(ApiError::bad_request(format!(
            "give {name} once, or once for each of its {count} views"
        ))),
    }
}

fn within(name: &str, value: u32, min: usize, max: usize) -> ApiResult<u32> {
    match (min..=max).contains(&(value as usize)) {
        true => Ok(value),
        false => Err(ApiError::bad_request(format!("{name}={value}: must be from {min} to {max}"))),
    }
}

/// Returns the name of a view's events.
pub(super) fn event_name(view: &BoardView) -> &'static str {
    match view {
        BoardView::Top(_) => "top",
        BoardView::Around(..) => "around",
        BoardView::Among(_) => "among",
        BoardView::Cohort(_) => "cohort",
    }
}

/// The data of an event.
#[derive(Serialize)]
struct Event<'a, T> {
    board: &'a str,
    #[serde(flatten)]
    fields: T,
}

#[derive(Serialize)]
struct Entries {
    entries: Vec<Entry>,
    period: reply::BoardPeriod,
}

#[derive(Serialize)]
struct Entry {
    #[serde(skip_serializing_if = "Option::is_none")]
    data: Option<Content>,
    member: Value,
    rank: u64,
    score: Vec<ScoreColumn>,
}

impl Source {
    /// Reads views of one kind, and returns the lines of their events. A missing board is empty.
    pub(super) async fn read(
        self,
        kvs: Kvs,
        views: Vec<BoardView>,
    ) -> Result<Vec<Bytes>, kvs::Error> {
        let kind = kvs.type_of(&*self.board).await?;
        self.read_or_empty(&kvs, kind.as_deref(), views).await
    }

    /// The board may have been deleted since its `kind` was read.
    async fn read_or_empty(
        &self,
        kvs: &Kvs,
        kind: Option<&str>,
        views: Vec<BoardView>,
    ) -> Result<Vec<Bytes>, kvs::Error> {
        match self.read_as(kvs, kind, &views).await {
            Err(kvs::Error::Board(BoardError::Refused {
                reason: BoardRefusal::NotDeclared,
                ..
            })) => Ok(views.iter().map(|view| self.empty(view)).collect()),
            read => read,
        }
    }

    async fn read_as(
        &self,
        kvs: &Kvs,
        kind: Option<&str>,
        views: &[BoardView],
    ) -> Result<Vec<Bytes>, kvs::Error> {
        let board = &query::board(kvs.entities(), &*self.board, self.period);
        let is_plain = kind != Some(kvs::board::TYPE) && self.period.is_none();
        let read_one = |view: BoardView| async move {
            Ok::<_, kvs::Error>(match &view {
                BoardView::Cohort(member) if kind.is_some() => {
                    self.event(&view, league::view(board.cohort(member).await?, false))
                }
                BoardView::Top(n) if kind.is_some() => self.event(
                    &view,
                    json!({ "entries": self.plain_top(kvs, kind == Some("zset"), *n).await? }),
                ),
                _ => self.empty(&view),
            })
        };
        match (kind, views.first(), is_plain) {
            (None, ..)
            | (_, Some(BoardView::Cohort(_)), _)
            | (_, Some(BoardView::Top(_)), true) => {
                try_join_all(views.iter().cloned().map(read_one)).await
            }
            _ => {
                let pages = board
                    .read_all(|codec| views.iter().map(|view| page_query(view, codec)).collect())
                    .await?;
                Ok(views
                    .iter()
                    .zip(pages)
                    .map(|(view, page)| self.event(view, entries(page)))
                    .collect())
            }
        }
    }

    fn empty(&self, view: &BoardView) -> Bytes {
        self.event(view, json!({ "entries": [] }))
    }

    fn event(&self, view: &BoardView, fields: impl Serialize) -> Bytes {
        sse::fields(event_name(view), Event { board: &self.board, fields }).into()
    }

    /// Reads the best entries of a Redis sorted set or a plain leaderboard.
    async fn plain_top(&self, kvs: &Kvs, is_zset: bool, n: u32) -> Result<Value, kvs::Error> {
        let entry = |rank: u64, member: Value, score: f64| {
            // JSON has no infinity.
            let score = if score.is_finite() { json!(score) } else { json!(score.to_string()) };
            json!({ "rank": rank, "member": member, "score": score })
        };
        if is_zset {
            let page = kvs
                .zset::<Vec<u8>>(&*self.board)
                .page(ZRange::ALL, Order::Descending, 0, n.into())
                .await?;
            return Ok((1..)
                .zip(page)
                .map(|(rank, (member, score))| {
                    entry(rank, json!(String::from_utf8(member).ok()), score)
                })
                .collect());
        }
        let page = Leaderboard(Codec::new(kvs.entities(), &*self.board)).top(n as usize).await?;
        Ok(page.into_iter().map(|it| entry(it.rank, it.member, it.score)).collect())
    }
}

fn page_query(view: &BoardView, codec: &Codec) -> Result<Query, BoardError> {
    Ok(match view {
        BoardView::Top(n) => Query::Page { rank: 1, limit: *n },
        BoardView::Around(member, n) => {
            Query::Around { member: codec.member(member)?, n: *n, is_filled: false }
        }
        BoardView::Among(members) => Query::Among {
            members: members.iter().map(|it| codec.member(it)).collect::<Result<_, _>>()?,
        },
        BoardView::Cohort(member) => Query::Among { members: vec![codec.member(member)?] },
    })
}

fn entries(page: Page<Value>) -> Entries {
    let entries = page.entries.into_iter().map(|it| Entry {
        data: (!it.data.is_empty()).then_some(Content::Bytes(it.data)),
        member: it.member,
        rank: it.rank,
        score: it.score.into_iter().map(ScoreColumn::Number).collect(),
    });
    Entries { entries: entries.collect(), period: reply::revised(&page.period, page.revision) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_board_that_is_deleted_during_a_read_is_empty() {
        let (kvs, source) = (Kvs::memory(), Source { board: "cup".to_owned(), period: None });
        for view in [BoardView::Top(1), BoardView::Cohort("ann".to_owned())] {
            let expected = [source.empty(&view)];
            let events = source.read_or_empty(&kvs, Some(kvs::board::TYPE), vec![view]).await;
            assert_eq!(events.unwrap(), expected);
        }
    }
}
