//! The public API of `kvs-sort`.

mod root {
    use kvs_sort::{
        AROUND_MAX, CLEANUP_ROWS_MAX, Cleaned, ELEMENT_BYTES_MAX, ELEMENTS_AT_ONCE_MAX,
        Leaderboard, LeaderboardCommand, LeaderboardError, MEMBER_BYTES_MAX, MEMBERS_AT_ONCE_MAX,
        SortedCommand, SortedPage, SortedSet, Standing,
    };

    fields! { Cleaned { removed, more } }
    methods! { Leaderboard<String> {
        TYPE, add, around, at, below, cleanup, clear, is_empty, len, new(_, &str), rank, remove,
        score, set, set_all, standings, standings_from, top, with, with_random,
    } }
    variants! { LeaderboardError { NotFinite, Dba, .. } }
    methods! { LeaderboardError { is_conflict, is_retryable, outcome } }
    methods! { SortedSet<String> {
        TYPE, cleanup, clear, contains, descending, first, flatten, insert, insert_all, is_empty,
        last, len, new(_, &str), range(_, std::ops::RangeFull),
        range_descending(_, std::ops::RangeFull), remove, with,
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
        TYPE, build, changes, check, cleanup, clear, declare, delete_all, drop_index, find, follow,
        get, info, new(_, &str), older, put_all, replace_all, seen, unfollow, unfollow_all, with,
        columns, declare_columns,
    } }
    variants! { TableError { NoTable, NoIndex, Building, Declaration, Record, NotUnique, Dba, .. } }
    methods! { TableError { is_conflict, is_retryable, outcome } }
    fields! { TableInfo { versions, key, indexes, .. } }
    methods! { TableInfo { has_ready, is_empty, is_ready, len, newest_version } }
    methods! { TableKey { decode::<String>, new::<String> } }
}
