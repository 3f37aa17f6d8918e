//! Erases members from the winners that closings list.

use std::collections::BTreeSet;

use futures_util::{StreamExt, TryStreamExt, stream};
use kvs_core::codec::Bytes;
use kvs_core::entity::EntityName;
use kvs_core::entity::header::LOADING;
use kvs_core::entity::operation::Operation;
use kvs_core::limits::at_most;
use kvs_core::{BoxStream, DbaError, Value};
use kvs_feed::{Eid, FeedCommand, FeedEntry, FeedPage, Written};
use kvs_sort::board::{
    BoardCommand, BoardError, BoardInfo, BoardRefusal, ClosingWithWinners, Score, TYPE,
    closings_feed,
};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::memberships::{NAMES_MAX, text_of};
use super::{Boards, Result};
use crate::executor::Entity;
use crate::protocol::batch::COMMANDS_MAX;
use crate::registry::Command;

/// The number of boards that deliver their pending closings concurrently.
const CONCURRENCY: usize = 16;
/// The number of feeds that one batch reads, and of the entries that it reads from all of them.
const BATCH_FEEDS: usize = 256;
const BATCH_ENTRIES: usize = 1_024;

/// Says whether a member, as text, is erased from the board with the given name.
type IsErased<'a> = &'a (dyn Fn(&str, &str) -> bool + Sync);

impl<M, S> Boards<M, S>
where
    M: Serialize + DeserializeOwned + Send + Sync + 'static,
    S: Score,
{
    /// Removes the erased winners from the feeds of closings among `names`, and from those of the boards among them. The other
    /// winners keep their ranks. Returns the feeds of boards with winners that `may_write` has refused. With
    /// `is_only_writer`, it uses no transactions.
    pub(super) async fn erase_winners(
        &self,
        names: BoxStream<'_, EntityName>,
        is_erased: IsErased<'_>,
        may_write: &(dyn Fn(&[u8]) -> bool + Sync),
        is_only_writer: bool,
    ) -> Result<Vec<Vec<u8>>> {
        let (mut feeds, mut denied) = (BTreeSet::new(), BTreeSet::new());
        let mut pages = names.try_chunks(COMMANDS_MAX);
        while let Some(page) = pages.next().await {
            let page = page.map_err(|error| error.1)?;
            let of_kind = |kind: &str| {
                let found = page.iter().filter(|it| it.kind == kind && may_write(&it.name));
                Vec::from_iter(found.map(|it| it.name.clone()))
            };
            let (boards, listed) = (of_kind(TYPE), of_kind(FeedCommand::TYPE));
            let mut announcing = Vec::new();
            for (board, feed, has_winners) in self.feeds_of(boards).await? {
                if may_write(&feed) {
                    feeds.insert(feed);
                    announcing.extend(has_winners.then_some(board));
                } else if has_winners {
                    denied.insert(feed);
                }
            }
            self.publish(announcing).await?;
            feeds.extend(self.with_closings(listed).await?);
            at_most("feeds of closings", feeds.len(), NAMES_MAX).map_err(DbaError::from)?;
        }
        let mut unread = Vec::from_iter(feeds.into_iter().map(|feed| (feed, None)));
        while !unread.is_empty() {
            let batch = unread.split_off(unread.len().saturating_sub(BATCH_FEEDS));
            let limit = (BATCH_ENTRIES / batch.len()) as u32;
            for (feed, FeedPage { entries, next }) in self.pages(batch, limit).await? {
                for entry in entries {
                    if without_erased(&entry, is_erased).is_some() {
                        self.edit(&feed, entry.eid, is_erased, is_only_writer).await?;
                    }
                }
                unread.extend(next.map(|next| (feed, Some(next))));
            }
        }
        Ok(denied.into_iter().collect())
    }

    fn entity(&self, name: &[u8]) -> Entity {
        self.board(name.to_vec()).entity.without_command().unchecked()
    }

    /// Returns the boards that have closings, each with its feed and whether it lists winners.
    async fn feeds_of(&self, boards: Vec<Vec<u8>>) -> Result<Vec<(Vec<u8>, Vec<u8>, bool)>> {
        let describe = Command::Board(BoardCommand::Describe { is_after_roll: true });
        let queries = boards.into_iter().map(|board| (board, describe.clone())).collect();
        let mut feeds = Vec::new();
        for (board, reply) in self.query::<Option<(Vec<u64>, BoardInfo)>>(queries).await? {
            if let Some((_, BoardInfo { rules, .. })) = reply
                && rules.has_closings()
            {
                let feed = rules.closings_feed(&board);
                feeds.push((board, feed, rules.winner_count() > 0));
            }
        }
        Ok(feeds)
    }

    /// Delivers the pending closings of `boards`, whose winners were read before the erasure.
    async fn publish(&self, boards: Vec<Vec<u8>>) -> Result<()> {
        let publish = |name| async move { self.board(name).publish_closings().await };
        stream::iter(boards).map(Ok).try_for_each_concurrent(CONCURRENCY, publish).await
    }

    /// Returns those of `feeds` that hold closings, judging by the name or the newest entry. Their boards may be gone.
    async fn with_closings(&self, feeds: Vec<Vec<u8>>) -> Result<Vec<Vec<u8>>> {
        let suffix = closings_feed(b"");
        let (mut found, others): (Vec<_>, Vec<_>) =
            feeds.into_iter().partition(|feed| feed.ends_with(&suffix));
        let others = others.into_iter().map(|feed| (feed, None)).collect();
        for (feed, page) in self.pages(others, 1).await? {
            found.extend(page.entries.first().and_then(closing_in).map(|_| feed));
        }
        Ok(found)
    }

    async fn pages(
        &self,
        starts: Vec<(Vec<u8>, Option<Eid>)>,
        limit: u32,
    ) -> Result<Vec<(Vec<u8>, FeedPage)>> {
        let page = |(feed, from)| (feed, Command::Feed(FeedCommand::Page { from, limit }));
        self.query(starts.into_iter().map(page).collect()).await
    }

    /// Runs queries in one batch. Leaves out the keys that are gone, or have another type.
    async fn query<A: Value>(&self, queries: Vec<(Vec<u8>, Command)>) -> Result<Vec<(Vec<u8>, A)>> {
        let (mut names, mut commands, mut found) = (Vec::new(), Vec::new(), Vec::new());
        for (name, query) in queries {
            commands.push(self.entity(&name).prepare(query)?);
            names.push(name);
        }
        let replies: Vec<_> = self.run::<A>(commands).collect().await;
        for (name, reply) in names.into_iter().zip(replies) {
            match reply.map_err(|failure| self.board(name.clone()).error(failure)) {
                Ok(reply) => found.push((name, reply)),
                Err(BoardError::Dba(DbaError::WrongType { found, .. })) if found != LOADING => {}
                Err(BoardError::Refused { reason: BoardRefusal::NotDeclared, .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(found)
    }

    /// Rewrites one closing in a transaction, so that it can't undo the concurrent erasure of another winner.
    async fn edit(
        &self,
        feed: &[u8],
        eid: Eid,
        is_erased: IsErased<'_>,
        is_only_writer: bool,
    ) -> kvs_core::Result<()> {
        let entity = self.entity(feed);
        let transaction = match is_only_writer {
            true => None,
            false => Some(self.executor.transaction([feed.to_vec()], entity.options()).await?),
        };
        let entity = transaction.as_ref().map_or_else(|| entity.clone(), |it| entity.within(it));
        let entry: Option<FeedEntry> = entity.run(Command::Feed(FeedCommand::Get { eid })).await?;
        if let Some(closing) = entry.and_then(|entry| without_erased(&entry, is_erased)) {
            let text =
                serde_json::to_string(&closing).map_err(|it| DbaError::encode("closing", it))?;
            let edit = FeedCommand::Edit { target: eid.into(), entry: Bytes(text.to_bytes()?) };
            entity.run::<Option<Written>>(Command::Feed(edit)).await?;
        }
        match transaction {
            Some(transaction) => transaction.commit().await,
            None => Ok(()),
        }
    }
}

fn closing_in(entry: &FeedEntry) -> Option<ClosingWithWinners> {
    serde_json::from_str(&String::from_bytes(&entry.value.0).ok()?).ok()
}

/// Returns the closing in `entry` without its erased winners, if it has any.
fn without_erased(entry: &FeedEntry, is_erased: IsErased<'_>) -> Option<ClosingWithWinners> {
    let mut closing = closing_in(entry)?;
    let (board, count) = (&closing.closing.board, closing.winners.len());
    closing.winners.retain(|winner| !is_erased(board, &text_of(&winner.member)));
    (closing.winners.len() < count).then_some(closing)
}
