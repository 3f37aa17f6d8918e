//! Sorted-set commands.

use std::ops::Bound;

use kvs_core::codec::ordered::OrderedBytes;
use kvs_core::entity::header;
use kvs_core::entity::lifecycle::RowLayout;
use kvs_core::entity::operation::{Access, Context, LifecycleStep, Operation, Output, page_items};
use kvs_core::entity::typed::ValueUse;
use kvs_core::{BoxStream, DbaError, Result, stream};
use serde::{Deserialize, Serialize};

use super::{SortedSet, State};
use crate::CLEANUP_ROWS_MAX;

/// A sorted-set command or query. Elements are encoded as [ordered bytes](kvs_core::codec::ordered).
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum SortedCommand {
    /// Adds an element. Returns whether it is new.
    Insert {
        /// The element.
        element: OrderedBytes,
    },
    /// Removes an element. Returns whether it existed.
    Remove {
        /// The element.
        element: OrderedBytes,
    },
    /// Removes all elements. Returns their number (`u64`).
    Clear,
    /// Runs one step of garbage collection. Returns [`Cleaned`](crate::Cleaned).
    Cleanup,
    /// Returns whether the set contains an element.
    Contains {
        /// The element.
        element: OrderedBytes,
    },
    /// Returns a [`SortedPage`] of the elements in a range.
    Page {
        /// The lower bound.
        start: Bound<OrderedBytes>,
        /// The upper bound.
        end: Bound<OrderedBytes>,
        /// Whether the highest element comes first.
        descending: bool,
        /// The maximum number of elements.
        limit: u32,
    },
    /// Returns the number of elements (`u64`).
    Len,
    /// Adds elements atomically. Returns the number of new ones (`u64`).
    InsertAll {
        /// The elements.
        elements: Vec<OrderedBytes>,
    },
}

/// A page of elements in order. The next page starts after its last element.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SortedPage {
    /// The elements.
    pub elements: Vec<OrderedBytes>,
    /// Whether more elements may follow.
    pub more: bool,
}

impl SortedCommand {
    /// Returns whether the command only reads.
    pub fn is_query(&self) -> bool {
        match self {
            Self::Contains { .. } | Self::Page { .. } | Self::Len => true,
            Self::Insert { .. }
            | Self::InsertAll { .. }
            | Self::Remove { .. }
            | Self::Clear
            | Self::Cleanup => false,
        }
    }
}

impl Operation for SortedCommand {
    const TYPE: &'static str = SortedSet::<()>::TYPE;
    const LAYOUT: Option<RowLayout> = Some(SortedSet::<()>::LAYOUT);
    type Error = DbaError;

    fn access(&self) -> Access {
        match self {
            Self::Page { limit: 2.., .. } => Access::ReadSnapshot,
            _ if self.is_query() => Access::ReadRow,
            _ => Access::Write,
        }
    }

    fn value_use(&self) -> Option<ValueUse> {
        Some(match self {
            Self::Clear | Self::Cleanup | Self::Len => ValueUse::Nothing,
            _ => ValueUse::Members,
        })
    }

    fn is_empty_header(header: &[u8]) -> Option<bool> {
        let (state, _) = header::read::<State>(header, &[], Self::TYPE).ok()?;
        Some(state.len == 0)
    }

    fn lifecycle(step: LifecycleStep) -> Option<Self> {
        match step {
            LifecycleStep::Clear => Some(Self::Clear),
            LifecycleStep::Cleanup => Some(Self::Cleanup),
            _ => None,
        }
    }

    fn leaves_garbage(&self) -> bool {
        matches!(self, Self::Clear)
    }

    async fn apply(self, context: Context<'_>) -> Result<Output> {
        let Context { rows, name, options, env, .. } = context;
        let set = SortedSet::<OrderedBytes>::new(rows, name).with(options.clone());
        let set = set.with_random(env.random.clone());
        // Some queries run without the lock, also while their caller's transaction holds it.
        let set = SortedSet { rows: set.rows.unpinned(), ..set };
        Ok(match self {
            Self::Insert { element } => Output::new(set.insert(&element).await?),
            Self::InsertAll { elements } => Output::new(set.insert_all(&elements).await?),
            Self::Remove { element } => Output::new(set.remove(&element).await?),
            Self::Clear => Output::new(set.clear().await?),
            Self::Cleanup => Output::new(set.cleanup(CLEANUP_ROWS_MAX).await?),
            Self::Contains { element } => Output::new(set.contains(&element).await?),
            Self::Page { start, end, descending, limit } => {
                let elements = match descending {
                    false => set.range((start, end)),
                    true => set.range_descending((start, end)),
                };
                Output::new(page(elements, page_items(limit)).await?)
            }
            Self::Len => Output::new(set.len().await?),
        })
    }
}

async fn page(mut all: BoxStream<'_, OrderedBytes>, limit: usize) -> Result<SortedPage> {
    let mut elements = Vec::new();
    while elements.len() < limit
        && let Some(element) = stream::next(&mut all).await.transpose()?
    {
        elements.push(element);
    }
    Ok(SortedPage { more: elements.len() == limit, elements })
}
