//! Union, intersection and difference of sets and sorted sets. The members of a set have the score 1.
//!
//! Each command runs in a transaction and reads its sources in pages. An intersection reads only its smallest source, and a
//! difference only its first. They look those members up in the other sources, whose size doesn't matter.

use std::collections::BTreeMap;
use std::ops::Range;

use kvs::collections::zset::ZRange;
use kvs::internal::{Sorted, Sorter};
use kvs::limits::{VALUE_BYTES_MAX, at_most, transaction_ops_max};
use kvs::{DbaError, Order, Set, ZSet};

/// The number of members in a page of a source.
pub(crate) const PAGE_MEMBERS: u64 = 1_024;
/// The maximum number of members that one command reads or looks up while it holds its locks.
const READS_MAX: usize = 1_000_000;
/// The maximum size of those members.
const READ_BYTES_MAX: usize = 256 << 20;
/// The memory that a member of the result needs in addition to its bytes.
pub(crate) const OVERHEAD_BYTES: usize = 64;

const READS: &str = "number of members that the command reads";
const STORED: &str = "number of members to store";

/// Members with their scores.
type Members = Vec<(Vec<u8>, f64)>;

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Operator {
    Union,
    Intersection,
    Difference,
}

impl Operator {
    /// Returns the operator that follows the first letter of a command's name, such as `ZUNIONSTORE`.
    pub(crate) fn of_command(name: &[u8]) -> Self {
        match name.get(1).map(u8::to_ascii_uppercase) {
            Some(b'U') => Self::Union,
            Some(b'D') => Self::Difference,
            _ => Self::Intersection,
        }
    }
}

#[derive(Clone, Copy)]
pub(crate) enum Aggregate {
    Sum,
    Min,
    Max,
}

impl Aggregate {
    fn apply(self, total: f64, score: f64) -> f64 {
        match self {
            Self::Sum => zero_if_nan(total + score),
            Self::Min if score < total => score,
            Self::Max if score > total => score,
            Self::Min | Self::Max => total,
        }
    }
}

/// Redis defines both `inf - inf` and `0 × inf` as 0 here.
fn zero_if_nan(score: f64) -> f64 {
    if score.is_nan() { 0.0 } else { score }
}

/// Counts the members that a command has read.
#[derive(Default)]
pub(crate) struct Work {
    members: usize,
    bytes: usize,
    /// Whether the command holds no locks, and has no limit.
    is_large: bool,
}

impl Work {
    /// Returns the counter of a large command.
    pub(crate) fn unlimited() -> Self {
        Self { is_large: true, ..Self::default() }
    }

    pub(crate) fn add(&mut self, members: &Members) -> Result<(), DbaError> {
        if self.is_large {
            return Ok(());
        }
        self.members += members.len();
        self.bytes += members.iter().map(|(member, _)| member.len()).sum::<usize>();
        at_most(READS, self.members, READS_MAX)?;
        Ok(at_most(
            "size in bytes of the members that the command reads",
            self.bytes,
            READ_BYTES_MAX,
        )?)
    }
}

enum Handle {
    Set(Set<Vec<u8>>),
    ZSet(ZSet<Vec<u8>>),
}

/// A key that a command combines.
pub(crate) struct Source {
    handle: Handle,
    len: u64,
    pub(crate) weight: f64,
    /// The cursor or the rank of the next page, unless all members have been read.
    next: Option<u64>,

    /// The size of the next page.
    limit: u64,
}

impl Source {
    pub(crate) async fn of_set(set: Set<Vec<u8>>) -> Result<Self, DbaError> {
        Ok(Self::new(set.len().await?, Handle::Set(set)))
    }

    pub(crate) async fn of_zset(zset: ZSet<Vec<u8>>) -> Result<Self, DbaError> {
        Ok(Self::new(zset.len().await?, Handle::ZSet(zset)))
    }

    /// Returns the members of a sorted set that have these `ranks`.
    pub(crate) fn of_ranks(zset: ZSet<Vec<u8>>, ranks: Range<u64>) -> Self {
        Self { next: ranks.clone().next(), ..Self::new(ranks.end, Handle::ZSet(zset)) }
    }

    fn new(len: u64, handle: Handle) -> Self {
        Self { handle, len, weight: 1.0, next: (len > 0).then_some(0), limit: PAGE_MEMBERS }
    }

    /// Reads the next members, and weights their scores. Returns `None` at the end.
    async fn next_page(&mut self, work: &mut Work) -> Result<Option<Members>, DbaError> {
        let Some(from) = self.next else { return Ok(None) };
        let mut page: Members = match &self.handle {
            Handle::Set(set) => {
                let members;
                (members, self.next) = set.scan(from, self.limit as usize).await?;
                members.into_iter().map(|member| (member, 1.0)).collect()
            }
            Handle::ZSet(zset) => loop {
                match zset
                    .page(ZRange::ALL, Order::Ascending, from, self.limit.min(self.len - from))
                    .await
                {
                    // The members are too long for a page of this size.
                    Err(DbaError::Limit(_)) if self.limit > 1 => self.limit /= 4,
                    page => {
                        self.next = Some(from + self.limit).filter(|next| *next < self.len);
                        break page?;
                    }
                }
            },
        };
        work.add(&page)?;
        page.iter_mut().for_each(|(_, score)| *score = zero_if_nan(*score * self.weight));
        Ok(Some(page))
    }

    /// Returns the weighted scores of `members` in this source.
    async fn scores(
        &self,
        members: &Members,
        work: &mut Work,
    ) -> Result<Vec<Option<f64>>, DbaError> {
        work.add(members)?;
        let members: Vec<_> = members.iter().map(|(member, _)| member.clone()).collect();
        let scores: Vec<_> = match &self.handle {
            Handle::Set(set) => {
                let found = set.contains_each(members).await?;
                found.into_iter().map(|is_member| is_member.then_some(1.0)).collect()
            }
            Handle::ZSet(zset) => zset.scores(members).await?,
        };
        Ok(scores.into_iter().map(|score| Some(score? * self.weight)).collect())
    }
}

/// An operator and its sources.
pub(crate) struct Combination {
    operator: Operator,
    sources: Vec<Source>,
    aggregate: Aggregate,
    /// The maximum number of members in the result.
    len_max: usize,
}

impl Combination {
    pub(crate) fn new(operator: Operator, mut sources: Vec<Source>, aggregate: Aggregate) -> Self {
        if operator != Operator::Difference {
            // Redis also adds the scores in this order, which decides the rounding.
            sources.sort_by_key(|source| source.len);
        }
        Self { operator, sources, aggregate, len_max: usize::MAX }
    }

    /// Returns the next members of the result, or `None` at the end. In a union, a member recurs for each source that has it.
    async fn next_page(&mut self, work: &mut Work) -> Result<Option<Members>, DbaError> {
        if self.operator == Operator::Union {
            for source in &mut self.sources {
                if let Some(page) = source.next_page(work).await? {
                    return Ok(Some(page));
                }
            }
            return Ok(None);
        }
        let Some((first, others)) = self.sources.split_first_mut() else { return Ok(None) };
        let Some(mut page) = first.next_page(work).await? else { return Ok(None) };
        for other in others {
            if page.is_empty() {
                break;
            }
            let mut scores = other.scores(&page, work).await?.into_iter();
            page.retain_mut(|(_, total)| match (self.operator, scores.next().flatten()) {
                (Operator::Intersection, Some(score)) => {
                    *total = self.aggregate.apply(*total, score);
                    true
                }
                (operator, score) => operator == Operator::Difference && score.is_none(),
            });
        }
        Ok(Some(page))
    }

    /// Fails as soon as the result can't be stored in a transaction. Reading on would hold the locks for seconds.
    pub(crate) fn storable(self) -> Result<Self, DbaError> {
        let lengths = || self.sources.iter().map(|source| source.len as usize);
        // The first source is read, and looked up in the second.
        let first_reads = lengths().next().unwrap_or_default() * self.sources.len().min(2);
        let (at_least, reads) = match self.operator {
            Operator::Union => (lengths().max(), lengths().sum()),
            Operator::Difference => (lengths().reduce(usize::saturating_sub), first_reads),
            Operator::Intersection => (None, first_reads),
        };
        at_most(STORED, at_least.unwrap_or_default(), transaction_ops_max(1))?;
        at_most(READS, reads, READS_MAX)?;
        Ok(Self { len_max: transaction_ops_max(1), ..self })
    }

    /// Returns the members of the result with their scores.
    pub(crate) async fn scores(mut self) -> Result<BTreeMap<Vec<u8>, f64>, DbaError> {
        let (mut totals, mut bytes, mut work) = (BTreeMap::new(), 0, Work::default());
        while let Some(page) = self.next_page(&mut work).await? {
            for (member, score) in page {
                if let Some(total) = totals.get_mut(&member) {
                    *total = self.aggregate.apply(*total, score);
                } else {
                    bytes += member.len() + OVERHEAD_BYTES;
                    at_most("size in bytes of the result", bytes, VALUE_BYTES_MAX)?;
                    totals.insert(member, score);
                }
            }
            at_most(STORED, totals.len(), self.len_max)?;
        }
        Ok(totals)
    }

    /// Returns the result in pages, whatever its size.
    pub(crate) async fn pages(mut self) -> Result<Pages, DbaError> {
        let (mut work, mut merged) = (Work::unlimited(), None);
        if self.operator == Operator::Union && self.sources.len() > 1 {
            let mut by_member = Sorter::default();
            while let Some(page) = self.next_page(&mut work).await? {
                for (member, score) in page {
                    by_member.add(member, score.to_be_bytes().into()).await?;
                }
            }
            merged = Some(by_member.finish().await?);
        }
        Ok(Pages { combination: self, work, merged })
    }

    /// Counts the members of an intersection, up to `limit` unless that is 0.
    pub(crate) async fn count(mut self, limit: u64) -> Result<u64, DbaError> {
        let limit = if limit == 0 { u64::MAX } else { limit };
        let (mut count, mut work) = (0, Work::default());
        while count < limit
            && let Some(page) = self.next_page(&mut work).await?
        {
            count += page.len() as u64;
        }
        Ok(count.min(limit))
    }
}

/// The members of a large result, each once.
pub(crate) struct Pages {
    combination: Combination,
    work: Work,
    /// The members of a union, each with its scores in the order of the sources.
    merged: Option<Sorted>,
}

impl Pages {
    pub(crate) async fn next(&mut self) -> Result<Option<Members>, DbaError> {
        let Some(merged) = &mut self.merged else {
            return self.combination.next_page(&mut self.work).await;
        };
        let aggregate = self.combination.aggregate;
        let total = |(member, scores): (_, Vec<u8>)| {
            let scores = scores.as_chunks().0.iter().copied().map(f64::from_be_bytes);
            (
                member,
                scores.reduce(|total, score| aggregate.apply(total, score)).unwrap_or_default(),
            )
        };
        Ok(merged.next_page().await?.map(|page| page.into_iter().map(total).collect()))
    }
}
