//! The public API of `kvs-sort`.

mod root {
    use kvs_sort::{
        AROUND_MAX, CLEANUP_ROWS_MAX, Cleaned, ELEMENT_BYTES_MAX, ELEMENTS_AT_ONCE_MAX,
        Leaderboard, LeaderboardCommand, LeaderboardError, MEMBER_BYTES_MAX, MEMBERS_AT_ONCE_MAX,
        SortedCommand, SortedPage, SortedSet, Standing,
    };

    fields! { Cleaned { removed, more } }
    methods! { Leaderboard<String> {
        LAYOUT, TYPE, add, around, at, below, cleanup, clear, is_empty, len, new(_, &str), rank,
        remove, score, set, set_all, standings, standings_from, top, with, with_random,
    } }
    variants! { LeaderboardError { NotFinite, Dba, .. } }
    methods! { LeaderboardError { is_conflict, is_retryable, outcome } }
    methods! { SortedSet<String> {
        LAYOUT, TYPE, cleanup, clear, contains, descending, first, flatten, insert, insert_all,
        is_empty, last, len, new(_, &str), range(_, std::ops::RangeFull),
        range_descending(_, std::ops::RangeFull), remove, with, with_random,
    } }
    fields! { Standing<String> { rank, member, score } }
}

mod table {
    use kvs_sort::table::{
        BUILD_RECORDS, Built, COLUMNS_MAX, Changes, Checked, Column, ColumnType, Columns,
        DateOrder, DecimalMark, Digest, FOLLOWERS_MAX, Find, FoundRecords, INDEX_FIELDS_MAX,
        INDEX_ROWS_MAX, INDEXES_MAX, IndexInfo, IndexOn, Indexes, PROBLEMS_MAX,
        RECORDS_AT_ONCE_MAX, Replacement, TERM_AND_KEY_BYTES_MAX, Table, TableCommand, TableError,
        TableInfo, TableKey,
    };

    variants! { Built { All, More, Dropped } }
    fields! { Changes { number, moment, records, more, is_ready } }
    fields! { Checked { records, terms, problems, next } }
    methods! { Checked { add } }
    fields! { Column { kind, is_declared, date_order, decimal_mark, is_utc, fraction_digits, .. } }
    methods! { Column { declared, inferred, is_valid_name } }
    variants! { ColumnType { Integer, Number, Boolean, Date, DateTime, String, .. } }
    methods! { ColumnType { is_numeric, is_temporal } }
    fields! { Columns { types, is_typed, key, .. } }
    variants! { DateOrder { Dmy, Mdy, Ymd } }
    variants! { DecimalMark { Point, Comma } }
    methods! { Digest { of } }
    methods! { Find {
        after, all, by(Vec<&str>), descending, equal(_, &str), limit,
        range::<String>(_, std::ops::RangeFull),
    } }
    fields! { FoundRecords { records, next } }
    fields! { IndexInfo { fields, is_unique, is_ready, .. } }
    fields! { IndexOn { fields, is_unique, .. } }
    methods! { Indexes { has, key(_, Vec<&str>), new, on(_, Vec<&str>), unique(_, Vec<&str>) } }
    fields! { Replacement { key, unchanged, record } }
    methods! { Table {
        LAYOUT, TYPE, build, changes, check, cleanup, clear, columns, declare, declare_columns,
        delete_all, drop_index, find, follow, get, info, new(_, &str), older, put_all, replace_all,
        seen, unfollow, unfollow_all, with, with_random,
    } }
    variants! { TableError { NoTable, NoIndex, Building, Declaration, Record, NotUnique, Dba, .. } }
    methods! { TableError { is_conflict, is_retryable, outcome } }
    fields! { TableInfo { versions, key, indexes, .. } }
    methods! { TableInfo { has_ready, is_empty, is_ready, len, newest_version } }
    methods! { TableKey { decode::<String>, new::<String> } }
}

mod board {
    use kvs_sort::board::{
        Alteration, BoardCommand, BoardError, BoardInfo, BoardRefusal, COLUMNS_MAX, Closing,
        Cohort, CohortEntry, CohortView, Column, ColumnType, Correction, Cycle, DATA_BYTES_MAX,
        Direction, ENTRIES_MAX, Entry, Found, KEEP_MAX, League, LeagueOptions, MEMBER_BYTES_MAX,
        Mode, Movement, Number, Page, Period, PeriodInfo, PeriodKind, Query, RankStyle, Results,
        Rules, Score, Start, Submission, Submitted, TYPE, Ties, UPDATES_MAX, Updated,
        closings_feed,
    };

    fields! { Alteration { keep, limit, .. } }
    methods! { Alteration {
        cohort, keep, limit, promote, promote_min, relegate, relegate_inactive, tiers,
    } }
    variants! { BoardCommand {
        Declare, Submit, Remove, Clear, CloseSeason, Roll, Cleanup, Outbox, Info, Read, ConfirmOpen,
        Restore, Rewind, SubmitUnranked, Correct, Alter, Trim, SetData, Erase, Find, ReadAll,
        SetTiers, ..
    } }
    variants! { BoardError { Refused, Dba, .. } }
    methods! { BoardError { is_conflict, is_retryable, outcome } }
    fields! { BoardInfo { rules, periods, closings, revisions, .. } }
    methods! { BoardInfo { rules_in } }
    variants! { BoardRefusal {
        Invalid, AlreadyDeclared, HasMembers, NotDeclared, ColumnCount, InvalidScore, Overflow,
        UnknownPeriod, PeriodClosed, UnknownMember, ..
    } }
    fields! { Closing { board, period, members, starts_ms, ends_ms, .. } }
    fields! { Cohort<String, i64> { tier, number, entries, .. } }
    fields! { CohortEntry<String, i64> { rank, global_rank, movement, member, score, data, .. } }
    fields! { CohortView<String, i64> {
        period, revision, columns, tier, rank, movement, cohort, ..
    } }
    methods! { CohortView<kvs::OrderedBytes> {
        decode_with::<String, i64>(_, fn(&kvs::OrderedBytes) -> _),
    } }
    fields! { Column { name, kind, order } }
    methods! { Column { float(&str), high_first, int(&str), low_first, zero } }
    variants! { ColumnType { Int, Float } }
    fields! { Correction { mode, periods, create, .. } }
    methods! { Correction { create, new(_, Vec<_>) } }
    variants! { Cycle { AllTime, Daily, Weekly, Monthly, Season } }
    variants! { Direction { HighFirst, LowFirst } }
    fields! { Entry<String, i64> { rank, list_rank, top_percent, member, score, data, .. } }
    fields! { Found { periods, has_tier, has_more } }
    fields! { League { cohort, tiers, promote, relegate, .. } }
    methods! { League { new, promote, relegate, tiers } }
    fields! { LeagueOptions { relegate_inactive, promote_min, .. } }
    variants! { Mode { Set, Add, Best } }
    variants! { Movement { Stay, Up, Down } }
    variants! { Number { Int, Float } }
    methods! { Number { to_f64 } }
    fields! { Page<String, i64> { period, columns, total, entries, revision, .. } }
    methods! { Page<kvs::OrderedBytes> {
        decode::<String, i64>, decode_with::<String, i64>(_, fn(&kvs::OrderedBytes) -> _),
    } }
    methods! { Period {
        ALL_TIME, DAY, HOUR, MONTH, SEASON, WEEK, YEAR, ago, cycle, is_relative, kind, open, season,
    } }
    fields! { PeriodInfo { id, members, starts_ms, ends_ms, is_closed, .. } }
    variants! { PeriodKind { AllTime, Daily, Weekly, Monthly, Season, Hourly, Yearly, .. } }
    variants! { Query { Page, Around, Among, Range, TopPercent, .. } }
    variants! { RankStyle { Position, Shared } }
    fields! { Results<String, i64> { period, revision, columns, cohorts, next, .. } }
    methods! { Results<kvs::OrderedBytes> {
        decode_with::<String, i64>(_, fn(&kvs::OrderedBytes) -> _),
    } }
    fields! { Rules { columns, ties, periods, zone, keep, limit, .. } }
    methods! { Rules {
        closings(_, &str), closings_feed, has_closings, keep, kinds, league, league_kind,
        league_options, league_rules, limit, new(Vec<_>), period_kinds(_, Vec<_>), period_start,
        periods(_, Vec<_>), promote_min(_, i64), relegate_inactive, shared_feed, start, ties,
        zone(_, &str),
    } }
    trait_items! { Score { to_columns, from_columns } }
    fields! { Submission<String, i64> { member, score, data } }
    methods! { Submission<String, i64> { data(_, &str), new } }
    fields! { Submitted<i64> {
        is_changed, score, rank_before, rank, period, other_periods, displaced, keep_displaced, ..
    } }
    methods! { Submitted { decode::<i64> } }
    variants! { Ties { First, Last, Name } }
    fields! { Updated { changed, periods, .. } }
}
