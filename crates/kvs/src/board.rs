//! Declared boards: leaderboards with columns, tie rules, periods and a size limit.
//!
//! [`Kvs::board`](crate::Kvs::board) declares a board with its [`Rules`], and returns a [`Board`].
//! The manual is `docs/types/boards.md` in the repository, with `periods.md` and `leagues.md` beside it.
//!
//! ```
//! use kvs::Kvs;
//! use kvs::board::{Column, Cycle, Rules};
//!
//! # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
//! let rules = Rules::new([Column::int("lap_ms").low_first()])
//!     .periods([Cycle::AllTime, Cycle::Weekly])
//!     .zone("Europe/Rome");
//! let laps = Kvs::memory().board::<String, i64>("monza", &rules).await?;
//! laps.best("ann", 81_250).data("replay/17").await?;
//! laps.best("bob", 80_900).await?;
//! laps.best("cid", 83_000).await?;
//!
//! let friends = laps.among(["ann", "cid"]).await?;
//! let ann = &friends.entries[0];
//! assert_eq!((ann.member.as_str(), ann.rank, ann.list_rank), ("ann", 2, 1));
//! # Ok::<(), kvs::Error>(()) }).unwrap();
//! ```

pub use kvs_consistency::{Board, Boards, Membership, Memberships, Submit};
pub use kvs_sort::board::{
    Alteration, BoardError, BoardInfo, BoardRefusal, BoardUpdate, COLUMNS_MAX, Closing,
    ClosingWithWinners, Cohort, CohortEntry, CohortView, Column, ColumnType, Correction, Cycle,
    DATA_BYTES_MAX, Direction, ENTRIES_MAX, Entry, KEEP_ALL, KEEP_MAX, League, LeagueOptions,
    MEMBER_BYTES_MAX, Mode, Movement, Number, Page, Period, PeriodInfo, PeriodKind, Query,
    RankStyle, Results, Rules, Score, Start, Submission, Submitted, TYPE, Ties, UPDATES_MAX,
    Updated, WINNERS_MAX, Winner, closings_feed,
};
