//! Declared boards: leaderboards with columns, tie rules, periods and a size limit.
//!
//! A board is declared with its [`Rules`], and then keeps one ranking for each open [`Period`]. This module has the
//! rules, the commands and their replies. Applications use the handle `kvs::Board`; `docs/types/boards.md` is its manual.
//!
//! ```
//! use std::sync::Arc;
//! use kvs_core::codec::ordered::OrderedBytes;
//! use kvs_core::entity::{LocalEntities, operation};
//! use kvs_core::env::Env;
//! use kvs_core::{CallOptions, RowKind, Store};
//! use kvs_sort::board::{BoardCommand, Column, Cycle, Found, Rules};
//!
//! # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
//! let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
//! let (options, env) = (CallOptions::default(), Env::system());
//! let rules = Rules::new([Column::int("lap_ms").low_first()]).periods([Cycle::Weekly]);
//! assert!(rules.has_closings());
//! let declare = BoardCommand::Declare { rules };
//! let is_new: bool = operation::run(&store, b"laps", declare, &options, &env).await?;
//! assert!(is_new);
//!
//! let find = BoardCommand::Find { member: OrderedBytes::new("ann")?, from: None };
//! let found: Found = operation::run(&store, b"laps", find, &options, &env).await?;
//! assert!(found.periods.is_empty());
//! # Ok::<(), operation::OperationError>(()) }).unwrap();
//! ```
//!
//! # Order
//! An entry's sort key is its columns, then the tie breaker, then the member. Each column takes eight bytes that sort
//! best first. The tie breaker is the board's sequence number at the entry's last change, so it needs no clock.
//!
//! # Periods
//! Each period has its own key prefix, and the header names the open ones. A rollover changes the header and writes one
//! summary row. The first command that finds a period's end time passed stores the rollover, and a query asks its caller
//! to do that first. The open period therefore only moves forward, whatever the next owner's clock says. Only a
//! time that a majority has confirmed ends a period, and only a [rewind](BoardCommand::Rewind) reopens one.
//!
//! The header also records which closings have not reached the board's feed yet. They leave through the
//! [outbox](kvs_core::entity::outbox), because the feed may have another owner. That continues after the board is deleted or
//! has expired.

pub(crate) mod alter;
mod calendar;
mod cleanup;
pub(crate) mod closing;
mod command;
mod correction;
mod error;
mod extended;
mod keywords;
pub(crate) mod league;
pub(crate) mod member;
mod period;
pub(crate) mod plain;
mod read;
pub(crate) mod replace;
pub(crate) mod reply;
mod request;
pub(crate) mod restore;
mod rewind;
mod rules;
mod score;
mod standings;
mod start;
mod state;
mod winners;
mod write;

pub use alter::Alteration;
pub use closing::{Closing, closings_feed};
pub use command::BoardCommand;
pub use correction::Correction;
pub use error::{BoardError, BoardRefusal, BoardUpdate};
pub use keywords::{ColumnType, Cycle, Direction, Mode, Movement, PeriodKind, RankStyle, Ties};
pub use league::{Cohort, CohortEntry, CohortView, League, LeagueOptions, Results};
pub use member::Found;
pub use period::Period;
pub use reply::{BoardInfo, Entry, Page, PeriodInfo, Submitted, Updated};
pub use request::{Query, Submission};
pub use rules::{Column, Rules};
pub use score::{Number, Score};
pub use start::Start;
pub(crate) use state::is_empty;
pub use winners::{ClosingWithWinners, Winner};

/// The type name in a board's header.
pub const TYPE: &str = "board";
/// The maximum number of columns.
pub const COLUMNS_MAX: usize = 8;
/// The longest member, in bytes of its ordered encoding. That of a string is two bytes longer than the string.
pub const MEMBER_BYTES_MAX: usize = 900;
/// The maximum size of an entry's data, in bytes.
pub const DATA_BYTES_MAX: usize = 4 << 10;
/// The name of that limit in errors.
const DATA_LENGTH: &str = "data length in bytes";
/// The maximum number of entries in a page, and of members in a call.
pub const ENTRIES_MAX: usize = 1_000;
/// The maximum of a submit's members times the board's open periods, so that its writes fit into one batch.
pub const UPDATES_MAX: usize = 2_000;
/// The largest number of periods that [`Rules::keep`](Rules#structfield.keep) can name, and of closed periods of one kind
/// that a reply lists.
pub const KEEP_MAX: u32 = 1_000;
/// The value of [`Rules::keep`](Rules#structfield.keep) that keeps all periods, which is the default.
///
/// ```
/// assert_eq!(kvs_sort::board::Rules::default().keep, kvs_sort::board::KEEP_ALL);
/// ```
pub const KEEP_ALL: u32 = u32::MAX;
/// The maximum of [`Rules::winners`].
pub const WINNERS_MAX: u32 = 1_000;
