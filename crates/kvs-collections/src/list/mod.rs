//! Redis lists: sequences of byte strings that grow and shrink at both ends.
//!
//! Each element has one row, whose key is a number, its *position*. The header lists the *runs* of consecutive positions
//! that make up the list, as a piece table does in a text editor. A queue or a stack is a single run, so a push or pop
//! writes the header and one row, and an index is plain arithmetic.
//!
//! ```text
//!                      runs                  rows
//! RPUSH a b c d        0..4                  0=a 1=b 2=c 3=d
//! LREM 1 b             0..1 2..4             0=a     2=c 3=d
//! LINSERT BEFORE d x   0..1 2..3 4..5 3..4   0=a     2=c 3=d 4=x
//! ```
//!
//! No element ever moves, and no read crosses a hole. The runs of a fragmented list go into a tree of pages (module `rope`).
//! A large removal moves its runs to a second sequence in the header, whose rows the garbage collector deletes.
//!
//! ```
//! use std::sync::Arc;
//! use kvs_collections::list::{End, ListCommand};
//! use kvs_core::codec::Bytes;
//! use kvs_core::entity::{LocalEntities, operation::run};
//! use kvs_core::env::Env;
//! use kvs_core::{CallOptions, RowKind, Store};
//!
//! # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
//! let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
//! let (options, env) = (CallOptions::default(), Env::system());
//!
//! let elements = vec![Bytes("first".into()), Bytes("second".into())];
//! let push = ListCommand::Push { end: End::Back, elements, must_exist: false };
//! let len: u64 = run(&store, b"jobs", push, &options, &env).await?;
//! assert_eq!(len, 2);
//!
//! let pop = ListCommand::Pop { end: End::Front, count: 1 };
//! let popped: Vec<Bytes> = run(&store, b"jobs", pop, &options, &env).await?;
//! assert_eq!(popped, [Bytes("first".into())]);
//! # Ok::<(), kvs_core::entity::operation::OperationError>(()) }).unwrap();
//! ```

mod command;
mod read;
mod rope;
#[cfg(test)]
mod tests;
mod write;

use kvs_core::Result;
use kvs_core::entity::{Collection, CollectionState, Rows};
use serde::{Deserialize, Serialize};

use crate::array::Array;
pub use command::{End, IndexError, Inserted, ListCommand, Search};
use rope::{Pages, Rope};

/// The maximum length of an element in bytes. The reply that is stored for the retry of a pop must hold it.
pub const ELEMENT_BYTES_MAX: usize = 15_000_000;
/// The maximum number of elements that one command pushes. A commit has up to 100,000 rows.
pub const ELEMENTS_AT_ONCE_MAX: usize = 99_000;

/// The byte that follows the generation in the keys of elements.
const ELEMENTS: u8 = 0x00;
/// The byte that follows the generation in the keys of pages.
const PAGES: u8 = 0x01;

/// A list's part of the header.
#[derive(Debug, Default, Serialize, Deserialize)]
struct State {
    /// All positions in use are in `low..high`. Both start at 0, and move by at most one for each element.
    low: i64,
    high: i64,
    /// The id of the next new page.
    next_page: i64,
    /// The positions of the elements, in order.
    elements: Rope,
    /// The positions of removed elements whose rows still exist.
    garbage: Rope,
}

impl CollectionState for State {
    const TYPE: &'static str = "list";
    const TAG: u8 = 0xC0;
}

type Header = Collection<State>;

/// Maps a position or a page id to the number in its key, which has the same order.
fn row_number(position: i64) -> u64 {
    position.cast_unsigned() ^ (1 << 63)
}

/// Returns the rows of the elements.
fn element_rows(header: &Header) -> Array {
    Array(header.short_key(ELEMENTS))
}

/// Returns the rows of the pages.
fn page_rows(header: &Header) -> Array {
    Array(header.short_key(PAGES))
}

/// One list during one command. A command does all its reads first, and then commits.
struct List<'a> {
    rows: &'a Rows,
    header: Header,
    pages: Pages<'a>,
}

impl<'a> List<'a> {
    /// Reads the header. A list that doesn't exist is empty.
    async fn open(rows: &'a Rows) -> Result<Self> {
        let header = Header::load_or_new(rows).await?;
        Ok(Self { rows, pages: Pages::new(rows, page_rows(&header)), header })
    }

    fn len(&self) -> u64 {
        self.header.len
    }
}
