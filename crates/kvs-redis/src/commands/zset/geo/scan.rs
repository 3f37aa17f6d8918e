//! Finds the members in an area, by reading its cells in pages.

use std::collections::VecDeque;

use kvs::collections::zset::ZRange;
use kvs::limits::{VALUE_BYTES_MAX, at_most};
use kvs::{DbaError, Order};

use super::area::Area;
use super::geohash::{Cell, Point};
use super::query::Query;
use crate::commands::util::algebra::{OVERHEAD_BYTES, PAGE_MEMBERS, Work};

/// A member in the area.
pub(super) struct Match {
    pub(super) member: Vec<u8>,
    pub(super) score: f64,
    /// The distance from the center, in the query's unit.
    pub(super) distance: f64,
}

fn size(matches: &[Match]) -> usize {
    matches.iter().map(|it| it.member.len() + OVERHEAD_BYTES).sum()
}

/// A search in progress. A transaction or a fence must keep the source from changing.
pub(super) struct Scan<'a> {
    query: &'a Query,
    cells: VecDeque<Cell>,
    /// The number of members that have been read from the first of the `cells`.
    offset: u64,
    page_members: u64,
    /// The number of further matches after which the scan stops.
    wanted: usize,
    work: Work,
}

impl<'a> Scan<'a> {
    pub(super) fn new(query: &'a Query, work: Work) -> Self {
        let cells = query.area.map(Area::cells).unwrap_or_default().into();
        let wanted = query.options.count.filter(|_| query.options.takes_any).unwrap_or(usize::MAX);
        Self { query, cells, offset: 0, page_members: PAGE_MEMBERS, wanted, work }
    }

    /// Returns the matches among the next members, or `None` at the end.
    pub(super) async fn next_page(&mut self) -> Result<Option<Vec<Match>>, DbaError> {
        let Query { source, area, options } = self.query;
        let (Some(area), Some(&cell), 1..) = (area, self.cells.front(), self.wanted) else {
            return Ok(None);
        };
        let page = loop {
            let range = ZRange::scores(cell.scores());
            match source.page(range, Order::Ascending, self.offset, self.page_members).await {
                // The members are too long for a page of this size.
                Err(DbaError::Limit(_)) if self.page_members > 1 => self.page_members /= 2,
                page => break page?,
            }
        };
        self.work.add(&page)?;
        self.offset += self.page_members;
        if (page.len() as u64) < self.page_members {
            self.cells.pop_front();
            self.offset = 0;
        }
        let matches = page.into_iter().filter_map(|(member, score)| {
            let meters = area.meters_if_inside(Point::of_score(score))?;
            Some(Match { member, score, distance: meters / options.unit_meters })
        });
        let matches = Vec::from_iter(matches.take(self.wanted));
        self.wanted -= matches.len();
        Ok(Some(matches))
    }

    /// Returns the query's result, in order. It buffers at most twice the size of the largest result, plus a page.
    pub(super) async fn select(mut self) -> Result<Vec<Match>, DbaError> {
        let (mut matches, mut bytes) = (Vec::new(), 0);
        while let Some(page) = self.next_page().await? {
            bytes += size(&page);
            matches.extend(page);
            let has_surplus = self.query.options.count.is_some_and(|it| matches.len() / 2 > it);
            if has_surplus || bytes > 2 * VALUE_BYTES_MAX {
                bytes = self.trim(&mut matches)?;
            }
        }
        self.trim(&mut matches)?;
        Ok(matches)
    }

    /// Sorts the matches, drops those beyond `COUNT`, and returns the size of the rest.
    fn trim(&self, matches: &mut Vec<Match>) -> Result<usize, DbaError> {
        if let Some(order) = self.query.options.order {
            matches.sort_by(|one, other| {
                let ordering = one.distance.total_cmp(&other.distance);
                if order == Order::Ascending { ordering } else { ordering.reverse() }
            });
        }
        matches.truncate(self.query.options.count.unwrap_or(usize::MAX));
        let bytes = size(matches);
        at_most("size in bytes of the result", bytes, VALUE_BYTES_MAX)?;
        Ok(bytes)
    }
}
