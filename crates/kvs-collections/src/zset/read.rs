//! The queries of a sorted set.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, Range};

use kvs_core::codec::Bytes;
use kvs_core::entity::operation::PAGE_ITEMS_MAX;
use kvs_core::entity::within;
use kvs_core::limits::{PAGE_ROWS_MAX, at_most};
use kvs_core::{Order, Result, Scan};
use serde::{Deserialize, Serialize};

use super::rows::{Entry, MemberRow, cursor_bytes};
use super::{MEMBERS, ScoredMember, ZSet, corrupt};
use crate::member::MemberId;
use crate::reply::Reply;
use crate::sample;

/// The number of entries that are read at a time.
const CHUNK: u64 = 4_096;
/// A scan returns a set of up to this many members in one page and in order, as Redis does.
const SMALL_SET: u64 = 128;
/// A sample reads a window of this many ranks as one page if it needs [`DENSE`] of them. Each single rank may cost a block.
const WINDOW: u64 = 1_024;
const DENSE: usize = 16;

/// A page of a scan over a sorted set.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ZSetPage {
    /// The members with their scores.
    pub members: Vec<ScoredMember>,
    /// The cursor of the next page; `None` on the last page.
    pub next: Option<u64>,
}

/// The members of a reply. Each needs 32 bytes of memory in addition to its own.
type Members = Reply<ScoredMember, 32>;

/// Returns the number of ranks.
pub(super) fn count(ranks: &Range<u64>) -> usize {
    usize::try_from(ranks.end.saturating_sub(ranks.start)).unwrap_or(usize::MAX)
}

/// Splits up to `n` ranks off the front of `ranks`, or off the back if `is_reversed`.
pub(super) fn split_off(ranks: &mut Range<u64>, n: u64, is_reversed: bool) -> Range<u64> {
    let n = n.min(ranks.end.saturating_sub(ranks.start));
    if is_reversed {
        ranks.end -= n;
        ranks.end..ranks.end + n
    } else {
        ranks.start += n;
        ranks.start - n..ranks.start
    }
}

impl ZSet<'_> {
    pub(super) async fn scores(&self, members: &[Bytes]) -> Result<Vec<Option<f64>>> {
        self.read_ahead(members.iter()).await;
        let mut scores = Vec::with_capacity(members.len());
        for Bytes(member) in members {
            scores.push(self.row(&MemberId::of(member)).await?.map(|row| row.score));
        }
        Ok(scores)
    }

    pub(super) async fn rank(&self, member: Vec<u8>, is_reversed: bool) -> Result<Option<u64>> {
        let (id, _) = MemberId::take(member);
        let Some(row) = self.row(&id).await? else { return Ok(None) };
        let rank = self.ranking.rank(&id.entry_key(&row)).await?;
        Ok(Some(if is_reversed { self.len().saturating_sub(rank + 1) } else { rank }))
    }

    /// Returns the entries at `ranks`. The caller bounds their number.
    pub(super) async fn entries(&self, ranks: Range<u64>, is_reversed: bool) -> Result<Vec<Entry>> {
        if ranks.is_empty() {
            return Ok(Vec::new());
        }
        let order = if is_reversed { Order::Descending } else { Order::Ascending };
        self.ranking.page(ranks, order).await?.into_iter().map(Entry::decode).collect()
    }

    /// Returns the members at `ranks`. Fails without reading if there are too many for a reply.
    pub(super) async fn members(
        &self,
        mut ranks: Range<u64>,
        is_reversed: bool,
    ) -> Result<Vec<ScoredMember>> {
        let mut reply = Members::expecting(count(&ranks) as u64)?;
        while !ranks.is_empty() {
            let chunk = split_off(&mut ranks, CHUNK, is_reversed);
            reply.items.reserve(count(&chunk));
            for entry in self.entries(chunk, is_reversed).await? {
                let score = entry.score;
                let member = match entry.into_short_member() {
                    Ok(member) => member,
                    Err(entry) => self.member(&entry).await?,
                };
                reply.push(member, |member| (member, score))?;
            }
        }
        Ok(reply.items)
    }

    /// Returns random members, each with the same probability.
    pub(super) async fn sample(&self, count: u64, is_distinct: bool) -> Result<Vec<ScoredMember>> {
        let len = self.len();
        if len == 0 || (is_distinct && count >= len) {
            return self.members(0..len, false).await;
        }
        let wanted = usize::try_from(count).unwrap_or(usize::MAX);
        at_most("number of random members", wanted, PAGE_ITEMS_MAX as usize)?;
        let ranks = sample::indexes(self.rows, len, count, is_distinct);
        let entries = self.entries_at(ranks.iter().copied().collect()).await?;
        let mut reply = Members::default();
        for rank in ranks {
            let entry = entries.get(&rank).ok_or_else(|| corrupt("an entry is missing"))?;
            reply.push(self.member(entry).await?, |member| (member, entry.score))?;
        }
        Ok(reply.items)
    }

    /// Returns the entries at scattered ranks.
    async fn entries_at(&self, ranks: BTreeSet<u64>) -> Result<BTreeMap<u64, Entry>> {
        let (ranks, mut entries) = (Vec::from_iter(ranks), BTreeMap::new());
        for window in ranks.chunk_by(|one, next| one / WINDOW == next / WINDOW) {
            if let [first, .., last] = *window
                && window.len() >= DENSE
            {
                let page = (first..=last).zip(self.entries(first..last + 1, false).await?);
                entries.extend(page.filter(|(rank, _)| window.binary_search(rank).is_ok()));
            } else {
                for rank in window {
                    entries.insert(*rank, self.entry_at(*rank).await?);
                }
            }
        }
        Ok(entries)
    }

    /// Returns a page in cursor order. Members with the same cursor stay on one page, so a page may exceed `limit`.
    pub(super) async fn scan(&self, from: u64, limit: usize) -> Result<ZSetPage> {
        if self.len() <= SMALL_SET
            // Long members may not fit one reply. Any other failure recurs below.
            && let Ok(members) = self.members(0..self.len(), false).await
        {
            return Ok(ZSetPage { members, next: None });
        }
        let prefix = self.header.key(&[MEMBERS]);
        let range = within(&prefix, (Bound::Included(cursor_bytes(from).into()), Bound::Unbounded));
        let mut next = Some(Scan::range(range).limit(limit.saturating_add(1).min(PAGE_ROWS_MAX)));
        let (mut reply, mut last) = (Members::default(), None);
        while let Some(scan) = next {
            let page = self.rows.scan(&scan).await?;
            for row in page.rows() {
                let key = row.clustering.get(prefix.len()..).unwrap_or_default();
                let (cursor, id) = MemberId::read_row_key(key)?;
                let row = MemberRow::decode(row.value.to_vec())?;
                let member = id.into_member(&row.tail);
                let is_full = reply.items.len() >= limit || !reply.has_capacity_for(&member);
                if is_full && last.is_some_and(|last| last != cursor) {
                    return Ok(ZSetPage { members: reply.items, next: Some(cursor) });
                }
                reply.push(member, |member| (member, row.score))?;
                last = Some(cursor);
            }
            next = page.resume.map(|token| scan.resume(token));
        }
        Ok(ZSetPage { members: reply.items, next: None })
    }
}
