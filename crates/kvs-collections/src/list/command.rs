//! List commands.

use kvs_core::codec::Bytes;
use kvs_core::entity::CollectionState;
use kvs_core::entity::lifecycle::RowLayout;
use kvs_core::entity::operation::{
    Access, Context, LifecycleStep, Movement, Operation, OperationError, Output, TypeError,
    page_items,
};
use kvs_core::env::Env;
use kvs_core::limits::at_most;
use kvs_core::{Batch, DbaError, Result};
use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::write::{DELETES_MAX, push};
use super::{ELEMENT_BYTES_MAX, ELEMENTS_AT_ONCE_MAX, Header, List, State};
use crate::array::clamp;
use crate::commit;

/// A push of up to this many elements fits into the single batch of a header-only command.
const HEADER_ONLY_ELEMENTS_MAX: usize = 1_000;

/// An end of a list.
///
/// ```
/// use kvs_collections::list::End;
///
/// assert_eq!(End::Front.opposite(), End::Back);
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum End {
    /// The end with index 0, which Redis calls left or head.
    Front,
    /// The end with index -1, which Redis calls right or tail.
    Back,
}

impl End {
    /// Returns the other end.
    #[must_use]
    pub fn opposite(self) -> Self {
        if self == Self::Front { Self::Back } else { Self::Front }
    }
}

/// Which occurrences of an element to find, like the options of `LPOS`.
///
/// ```
/// use kvs_collections::list::{End, Search};
///
/// let last_two = Search { from: End::Back, count: 2, ..Search::FIRST };
/// assert_eq!(last_two.skip, 0);
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Search {
    /// The end at which the search starts.
    pub from: End,
    /// The number of occurrences to skip.
    pub skip: u64,
    /// The maximum number of occurrences to find after those.
    pub count: u64,
    /// The maximum number of elements to compare.
    pub within: u64,
}

impl Search {
    /// Finds the first occurrence.
    pub const FIRST: Self = Self { from: End::Front, skip: 0, count: 1, within: u64::MAX };
}

/// The result of [`ListCommand::Insert`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Inserted {
    /// The element was inserted, and the list now has this length.
    Len(u64),
    /// The list doesn't exist.
    NoList,
    /// The list doesn't contain the pivot.
    NoPivot,
}

/// [`ListCommand::Set`] named an element that doesn't exist. Not applied; final.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error, Serialize, Deserialize)]
pub enum IndexError {
    /// The list doesn't exist.
    #[error("no such key")]
    NoList,
    /// The list is too short.
    #[error("index out of range")]
    OutOfRange,
}

impl TypeError for IndexError {
    const TYPE: &'static str = State::TYPE;
}

/// A command or query on a Redis list. Indexes start at 0, and negative ones count from the back.
///
/// A reply holds at most 16 MiB, counting 8 bytes per element in addition to the element itself. A command that needs more
/// fails with [`Limit`](DbaError::Limit).
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ListCommand {
    /// Returns the number of elements (`u64`).
    Len,
    /// Returns a range of elements, as a list of [`Bytes`].
    Range {
        /// The index of the first element.
        first: i64,
        /// The index of the last element.
        last: i64,
    },
    /// Returns a list of [`Bytes`] that ends early if the reply is full, and the index of the next element (an optional `u64`).
    Page {
        /// The index of the first element.
        from: u64,
        /// The maximum number of elements.
        limit: u32,
    },
    /// Returns the indexes of at most a million occurrences of an element, as a list of `u64`.
    Find {
        /// The element.
        element: Bytes,
        /// The occurrences to find.
        search: Search,
    },
    /// Adds elements at one end, one after another. Returns the new length (`u64`).
    Push {
        /// The end.
        end: End,
        /// The elements.
        elements: Vec<Bytes>,
        /// Whether to do nothing if the list doesn't exist.
        must_exist: bool,
    },
    /// Removes elements at one end, and returns them as a list of [`Bytes`], outermost first.
    Pop {
        /// The end.
        end: End,
        /// The maximum number of elements.
        count: u64,
    },
    /// Replaces an element, and returns `()`. Fails with [`IndexError`].
    Set {
        /// The index.
        index: i64,
        /// The new element.
        element: Bytes,
    },
    /// Inserts an element next to the first occurrence of another. Returns [`Inserted`].
    Insert {
        /// The other element.
        pivot: Bytes,
        /// The side of the pivot; [`End::Front`] inserts before it.
        side: End,
        /// The new element.
        element: Bytes,
    },
    /// Removes occurrences of an element. Returns their number (`u64`).
    Remove {
        /// The element.
        element: Bytes,
        /// The end at which the search starts.
        from: End,
        /// The maximum number of occurrences.
        count: u64,
    },
    /// Removes all elements outside a range, in one small write. Returns `()`.
    Trim {
        /// The index of the first element to keep.
        first: i64,
        /// The index of the last element to keep.
        last: i64,
    },
    /// Performs [`LifecycleStep::Cleanup`].
    Cleanup,
    /// Like [`Push`](Self::Push), to undo a pop. It may use the disk reserve, as that pop did.
    PutBack {
        /// The end.
        end: End,
        /// The elements, innermost first.
        elements: Vec<Bytes>,
    },
}

fn check_element(Bytes(element): &Bytes) -> Result<()> {
    Ok(at_most("length in bytes of an element", element.len(), ELEMENT_BYTES_MAX)?)
}

impl Operation for ListCommand {
    const TYPE: &'static str = State::TYPE;
    const LAYOUT: Option<RowLayout> = Some(Header::LAYOUT);
    type Error = OperationError;

    fn access(&self) -> Access {
        match self {
            Self::Len => Access::ReadRow,
            Self::Range { .. } | Self::Page { .. } | Self::Find { .. } => Access::ReadSnapshot,
            Self::Push { .. }
            | Self::Pop { .. }
            | Self::Set { .. }
            | Self::Insert { .. }
            | Self::Remove { .. }
            | Self::Trim { .. }
            | Self::Cleanup
            | Self::PutBack { .. } => Access::Write,
        }
    }

    fn lifecycle(step: LifecycleStep) -> Option<Self> {
        (step == LifecycleStep::Cleanup).then_some(Self::Cleanup)
    }

    fn movement(&self) -> Option<Movement> {
        match self {
            // An empty element takes space too.
            Self::Push { elements, .. } => {
                Some(Movement::Push { bytes: elements.iter().map(|it| it.0.len() + 1).sum() })
            }
            Self::Pop { .. } => Some(Movement::Pop),
            _ => None,
        }
    }

    fn leaves_garbage(&self) -> bool {
        match self {
            Self::Pop { count, .. } | Self::Remove { count, .. } => *count > DELETES_MAX,
            Self::Trim { .. } => true,
            _ => false,
        }
    }

    fn check(&self) -> Result<()> {
        match self {
            Self::Push { elements, .. } | Self::PutBack { elements, .. } => {
                at_most("number of elements in one command", elements.len(), ELEMENTS_AT_ONCE_MAX)?;
                elements.iter().try_for_each(check_element)
            }
            Self::Set { element, .. } | Self::Insert { element, .. } => check_element(element),
            _ => Ok(()),
        }
    }

    fn is_header_only(&self) -> bool {
        match self {
            Self::Len => true,
            Self::Push { elements, .. } => elements.len() <= HEADER_ONLY_ELEMENTS_MAX,
            _ => false,
        }
    }

    fn apply_to_header(
        &self,
        name: &[u8],
        header: Option<&[u8]>,
        env: &Env,
    ) -> Result<(Output, Batch), OperationError> {
        self.check()?;
        let mut header = Header::decode_or_new(name, header, || env.random.next_u64())?;
        let writes = match self {
            Self::Len => Batch::new(),
            Self::Push { end, elements, must_exist } => {
                push(&mut header, *end, elements.iter().cloned(), *must_exist)?
            }
            _ => return Err(DbaError::decode("command", "it needs the list's rows").into()),
        };
        Ok((Output::new(header.len), writes))
    }

    async fn apply(self, context: Context<'_>) -> Result<Output, OperationError> {
        self.check()?;
        Box::pin(self.run(context)).await
    }
}

impl ListCommand {
    async fn run(self, context: Context<'_>) -> Result<Output, OperationError> {
        let rows = context.into_rows();
        let mut list = List::open(&rows).await?;
        let len = list.len();
        Ok(match self {
            Self::Len => Output::new(len),
            Self::Range { first, last } => {
                let rope = list.slice(clamp(first, last, len)).await?;
                Output::new(list.elements(rope, End::Front).await?)
            }
            Self::Page { from, limit } => Output::new(list.page(from, page_items(limit)).await?),
            Self::Find { element, search } => Output::new(list.find(&element.0, search).await?),
            Self::Push { end, elements, must_exist } => {
                commit::write(&rows, push(&mut list.header, end, elements, must_exist)?).await?;
                Output::new(list.len())
            }
            Self::Pop { end, count } => Output::new(list.pop(end, count).await?),
            Self::Set { index, element } => list.set(index, element.0).await.map(Output::new)?,
            Self::Insert { pivot, side, element } => {
                Output::new(list.insert(&pivot.0, side, element.0).await?)
            }
            Self::Remove { element, from, count } => {
                Output::new(list.remove(&element.0, from, count).await?)
            }
            Self::Trim { first, last } => {
                list.trim(clamp(first, last, len)).await.map(Output::new)?
            }
            Self::Cleanup => Output::new(list.clean_up().await?),
            Self::PutBack { end, elements } => {
                let batch = push(&mut list.header, end, elements, false)?;
                commit::write(&rows, batch.making_room()).await?;
                Output::new(list.len())
            }
        })
    }
}
