//! The public API of `kvs-consistency`.

mod root {
    use std::future::Ready as Done;

    use kvs_consistency::{
        AROUND_MAX, AddOptions, Added, Answer, BoardUpdate, Boards, COMMAND_BYTES_MAX, ChangePage,
        Command, Condition, Counter, ENTRY_KEY_BYTES_MAX, Entities, EntityHandler, EntityLoader,
        EntityRegion, EntityRows, EntryRef, EntryStamp, Executor, Expiry, ExpiryCondition, Failure,
        Feed, FeedChange, FeedCommand, FeedEntry, FeedEvent, FeedInfo, FeedItem, FeedPage,
        FeedPosition, FeedRange, FeedStart, Follower, Hash, HashCleared, HashCommand, HashPage,
        Integers, ItemPage, KeyCommand, Leaderboard, LeaderboardCommand, LeaseCommand,
        LedgerCommand, Lifetime, List, LockSet, Mark, Marks, Membership, Memberships, MovePhase,
        NodeEntities, OpenTransaction, PAGE_ITEMS_MAX, REGION, ReadThrottle, RedisSettings,
        Register, RegisterChange, RegisterCommand, RegisterError, Registers, Replacement,
        ResetReason, Retention, Set, Several, SortedCommand, SortedPage, SortedSet, Submit, Table,
        TableCommand, TableQuery, TableRow, Together, Transaction, Unchanged, Waiter, Watched,
        WholeCommand, Written, ZSet, apply, collect_garbage, execute, start,
    };

    methods! { Answer {
        failed, failure, from_bytes, into_bytes, read::<String>, take::<String>, value(String),
    } }
    variants! { Command {
        TypeOf, Feed, Sorted, Leaderboard, Register, Directory, Hold, At, Vacate, Watch, Together,
        Become, Names, Table, Several, Hash, Ledger, Whole, Lease, Count, Flush, Key, Board, ZSet,
        Timeline, Stream, List, Set, Build, Replies, Typed, ..
    } }
    methods! { Command { from_bytes, is_query, to_bytes } }
    variants! { Condition { Always, IfAbsent, IfPresent } }
    trait_items! { Entities {
        execute, run, run_elsewhere, begin, ledgers, ledger, rows, env, changes, read_throttle,
        view, checks_types, is_transaction, without_events,
    } }
    methods! { Waiter { changed, read::<String, kvs::DbaError>(_, Done<_>) } }
    methods! { ReadThrottle { new } }
    methods! { EntityHandler { new } }
    methods! { EntityLoader { add, finish } }
    fields! { EntityRows { rows, more } }
    methods! { Executor {
        board::<String, i64>(_, &str, _), boards::<String, i64>, count,
        existing_board::<String, i64>(_, &str), existing_table::<String, String>(_, &str),
        expire(_, &str, _, _, _), feed::<String>(_, &str), files(_, &str, _, _), has_same_contents,
        hash::<String>(_, &str), leaderboard::<String>(_, &str), lifetime(_, &str, _),
        list::<String>(_, &str), load(_, &str), local, local_persistent, names(_, &str), names_from,
        put_in_place(_, _, &str, _), register::<String>(_, &str), registers::<String>, remote,
        remove(_, &str, _), rows_of(_, &str), run_all::<String>, set::<String>(_, &str),
        sorted::<String>(_, &str), stored_reply, table::<String, String>(_, &str, _),
        transact::<(), kvs::Error, Done<_>>(_, Vec<&str>, _, _, fn(_) -> _),
        transact_once::<String, kvs::DbaError, Done<_>>(_, Vec<&str>, _, _, _, fn(_) -> _),
        transaction(_, Vec<&str>, _), transaction_if(_, Vec<&str>, _, _),
        transaction_on_demand(_, Vec<&str>, _, _), type_of(_, &str), waiter(_, Vec<&str>),
        watch(_, &str, _), with_events, without_events, zset::<String>(_, &str),
    } }
    variants! { Expiry { Never, Kept, After, AtMs, .. } }
    variants! { ExpiryCondition { Always, IfNone, IfAny, IfLater, IfEarlier, IfAnyEarlier, .. } }
    variants! { Failure { Dba, Leaderboard, Register, File, Table, Refused, .. } }
    methods! { Failure { is_conflict, is_retryable, is_unknown_command, outcome } }
    methods! { Feed<String> {
        add, add_all, add_all_if, add_all_keyed, add_with, all, change_pages, changes, cleanup,
        clear, count, edit(_, &str, _), expire, get, head, info, is_empty, item(_, &str), items,
        len, lifetime, next, page, prev, put(_, &str, _), raise_head, range, read_changes, remove,
        remove_after, remove_item(_, &str), restore, set_retention, watch, with,
    } }
    variants! { FeedCommand {
        Add, Remove, RemoveAfter, Clear, Cleanup, Get, Page, Prev, Len, AddAll, Newer, AddWith, Put,
        Edit, RemoveItem, SetRetention, Restore, Item, Read, Count, Info, Changes, Newest, ..
    } }
    methods! { FeedCommand { is_query, needs_level_2 } }
    fields! { FeedEntry { eid, value } }
    methods! { FeedEntry { decode::<String> } }
    fields! { FeedPage { entries, next } }
    fields! { Follower { index, number, prefixes } }
    methods! { Hash<String> {
        TYPE, all, clear, compare_and_set(_, &str, _, _), contains(_, &str), expire, fields,
        get(_, &str), get_all(_, Vec<&str>), is_empty, len, lifetime, page, put(_, &str, _),
        put_all(_, Vec<(&str, _)>), remove(_, &str), remove_all(_, Vec<&str>), with,
    } }
    methods! { Hash<i64> { increment(_, &str, _) } }
    methods! { Hash<kvs::Raw> { increment_decimal(_, &str, _), increment_float(_, &str, &str) } }
    fields! { HashCleared { fields, after } }
    variants! { HashCommand {
        Get, Page, Len, Put, Delete, CompareAndSet, Increment, Clear, Expire, Lifetime,
        IncrementFloat, ..
    } }
    methods! { HashCommand { is_compact, is_query, to_row_form } }
    fields! { HashPage { fields, next } }
    variants! { Integers { Encoded, Decimal } }
    methods! { Leaderboard<String> {
        add, around, at, by::<String>, cleanup, clear, expire, is_empty, len, lifetime, rank,
        remove, replacement, score, set, set_all, standings, standings_from, top, with,
    } }
    variants! { LeaderboardCommand {
        Set, Add, Remove, Clear, Cleanup, Score, Rank, Around, From, Below, Len, SetAll, Erase, ..
    } }
    methods! { LeaderboardCommand { is_query } }
    variants! { LeaseCommand { Acquire, Step, Release, .. } }
    methods! { LeaseCommand { holds_locks, is_query } }
    variants! { LedgerCommand { Follow, Unfollow, Marked, Seen, .. } }
    methods! { LedgerCommand { is_query } }
    fields! { Lifetime { end_ms, left } }
    fields! { Mark { stamp, name } }
    fields! { Marks { marks, more } }
    methods! { NodeEntities { new } }
    trait_items! { OpenTransaction {
        run, try_lock, freeze_time, commit, has_conflict, discard_writes,
    } }
    methods! { LockSet { contains, has_failed, is_too_large, names } }
    methods! { Register<String> {
        compare_and_set, delete, exists, expire, get, get_and_expire, lifetime, overwrite, replace,
        replace_if, replace_until, set, set_if, set_until, take, with,
    } }
    methods! { Register<i64> { increment } }
    methods! { Register<kvs::Raw> {
        append(_, &str), bit, bit_count, bit_fields, bit_position, increment_decimal,
        increment_float(_, &str), set_bit, set_range(_, _, &str),
    } }
    fields! { RegisterChange { applied, before } }
    variants! { RegisterCommand {
        Get, Exists, Set, Delete, CompareAndSet, Increment, SetUntil, Expire, Lifetime, String, ..
    } }
    methods! { RegisterCommand { is_query } }
    variants! { RegisterError { NotAnInteger, Overflow, Dba, Float, .. } }
    methods! { RegisterError { is_conflict, is_retryable, outcome } }
    methods! { Registers<String> {
        delete(_, Vec<&str>), exist(_, Vec<&str>), get(_, Vec<&str>), set(_, Vec<(&str, _)>), with,
    } }
    variants! { SortedCommand {
        Insert, Remove, Clear, Cleanup, Contains, Page, Len, InsertAll, ..
    } }
    methods! { SortedCommand { is_query } }
    fields! { SortedPage { elements, more } }
    methods! { SortedSet<String> {
        by::<String>, cleanup, clear, contains, descending, expire, first, flatten, insert,
        insert_all, is_empty, last, len, lifetime, page(_, std::ops::RangeFull, _, _),
        range(_, std::ops::RangeFull), range_descending(_, std::ops::RangeFull), remove, with,
    } }
    methods! { Table<String, kvs::Versioned<kvs::Initial>> { upgrade } }
    methods! { Table<String, String> {
        TYPE, all, canonical_key, cleanup, clear, columns, declare_columns, delete::<String>,
        drop_index(_, Vec<&str>), expire, find(_, Vec<&str>), get::<String>, info, is_empty, len,
        lifetime, outdated_indexes, put::<String>, put_all, verify, versions, with,
    } }
    variants! { TableCommand {
        Declare, Put, Delete, Clear, Cleanup, Get, Find, Info, Build, DropIndex, Check, Older,
        Replace, Follow, Unfollow, Changes, Seen, Columns, DeclareColumns, DeclareExact, FindExact,
        OutdatedIndexes, CanonicalKey, ..
    } }
    methods! { TableCommand { fallback, find, is_query, needs_level_2 } }
    methods! { TableQuery<String, String> {
        after, descending, equal(_, &str), limit, or_digits, page,
        range::<String>(_, std::ops::RangeFull), stream,
    } }
    fields! { TableRow<String, String> { key, record } }
    methods! { Transaction {
        commit, copy(_, &str, &str), discard_writes, rename(_, &str, &str), store_reply,
    } }
    variants! { WholeCommand { Read, Clear, Write, Put, Begin, Add, Replace, .. } }
    methods! { Executor { load_all } }
    fields! { BoardUpdate { board, result, .. } }
    methods! { Boards<String, i64> {
        correct_many(_, _, Vec<(&str, (String, i64))>), erase_all::<String>(_, &str, _),
        memberships::<String>(_, &str, _), submit_many(_, _, _, Vec<(&str, (String, i64))>), with,
    } }
    methods! { Counter { increment } }
    variants! { KeyCommand {
        Delete, Expire, Lifetime, Overwrite, Idempotent, FindReply, StoreReply, Shapes, Size,
        CheckLevel3, ..
    } }
    fields! { Membership { board, periods, .. } }
    fields! { Memberships { boards, skipped, .. } }
    variants! { MovePhase { Idle, Draining, Moving } }
    fields! { RedisSettings { database, phase, notifications } }
    methods! { RedisSettings { NAME, decode, encode } }
    methods! { Replacement<String> {
        add, add_all::<kvs::DbaError>(_, kvs::BoxStream<String>), during::<()>(_, Done<()>), finish,
        force, on_progress(_, fn(_) -> _),
    } }
    methods! { Submit<String, i64> { data(_, &str) } }
}

mod timelines {
    use kvs_consistency::{Executor, Merge, Timeline, TimelineEntry, TimelinePage, UNREAD_MAX};

    methods! { Executor { merge::<String>(_, Vec<&str>), timeline::<String>(_, &str) } }
    methods! { kvs_consistency::Board<String, i64> { entries, rewind } }
    methods! { kvs_consistency::ZSet<String> {
        TYPE, add(_, &str, _), add_all(_, Vec<(&str, _)>), add_if(_, Vec<(&str, _)>, _), all, count,
        forced_replacement, increment(_, &str, _), increment_if(_, &str, _, _), is_empty, len,
        overwrite(_, Vec<(&str, _)>), page, pop, put_back(_, Vec<(&str, _)>), range,
        rank(_, &str, _), remove_all(_, Vec<&str>), remove_range, replacement, sample, scan,
        score(_, &str), scores(_, Vec<&str>), with,
    } }
    methods! { Merge<String> {
        as_text, feeds, newest, page, retain(_, fn(&[u8]) -> _), unread, with,
    } }
    methods! { Timeline<String> {
        follow(_, Vec<&str>), following, mark, mark_all, marker, merge, page,
        unfollow(_, Vec<&str>), unread, watch_following, with,
    } }
    fields! { TimelineEntry<String> { feed, item, .. } }
    methods! { TimelineEntry<String> { cursor } }
    fields! { TimelinePage<String> { entries, next, .. } }
}

mod streams {
    use kvs_collections::stream::StreamId;
    use kvs_consistency::{ConsumerGroup, Executor, XStream, type_names};

    methods! { Executor { stream::<String>(_, &str) } }
    methods! { XStream<String> {
        TYPE, add(_, Vec<(&str, &str)>), add_with(_, _, Vec<(&str, &str)>, _, _),
        delete(_, Vec<StreamId>), dump, entries, group(_, &str), groups, info, is_empty, len, page,
        restore, set_last_id, trim, with,
    } }
    methods! { ConsumerGroup<String> {
        acknowledge(_, Vec<StreamId>), activity, auto_claim(_, &str, _, _, _),
        claim(_, &str, Vec<StreamId>, _), consumers, create, create_consumer(_, &str), create_with,
        delete_consumer(_, &str), destroy, has_unread, pending, pending_summary, read(_, &str, _),
        read_pending(_, &str, _, _), seek, take(_, &str, _),
    } }
}

mod live {
    use kvs_consistency::live::{
        Decoder, Encoder, EventId, FEEDS_MAX, Hub, NEWEST_MAX, SharedEvent, Source, Start,
        Subscription, Update,
    };
    use kvs_consistency::{Board, Executor, Leaderboard, Waiter, ZSet};
    use kvs_core::DbaError;

    trait_items! { Encoder { type Event, encode } }
    methods! { Hub<Decoder<String>> {
        event_bytes, feed_count, in_database, is_low_on_memory, new, subscribe,
        subscribe_where(_, _, _, fn(&[u8]) -> _),
    } }
    fields! { SharedEvent<String> { feed, event, .. } }
    variants! { Source { Feeds, Timeline, .. } }
    methods! { Source { feeds(Vec<&str>), timeline(&str) } }
    variants! { Start { Now, Newest, After, .. } }
    methods! { Subscription<Decoder<String>> { feeds, id, next } }
    variants! { Update<String> { Event, Following } }
    methods! { Executor { hub::<String> } }
    methods! { Waiter { states(_, fn() -> std::future::Ready<Result<u8, DbaError>>, _) } }
    methods! { Board { watch_top } }
    methods! { Leaderboard<String> { watch_top } }
    methods! { ZSet<String> { watch_top } }
    methods! { Board<String, i64> {
        add::<String>, alter, among::<String>(_, Vec<_>), around::<String>, around_filled::<String>,
        best::<String>, clear, close_season, closings, cohort::<String>,
        correct(_, _, Vec<(String, i64)>), count::<i64>(_, std::ops::RangeFull), declare,
        erase::<String>, expire, get::<String>, info, is_empty, len, lifetime, page, period,
        publish_closings, range::<i64>(_, std::ops::RangeFull, _, _), rank::<String>, ranks,
        read_all, remove::<String>, replacement, restore(_, _, _, Vec<(String, i64)>),
        result::<String>, results, set::<String>, set_data::<String>(_, _, &str),
        set_tier::<String>, set_tiers(_, Vec<_>), submit::<String>,
        submit_all(_, _, Vec<(String, i64)>), submit_unranked(_, _, Vec<(String, i64)>), top,
        top_percent, watch::<String, std::future::Ready<_>>(_, fn(_) -> _), with,
    } }
}

mod shapes {
    use kvs_consistency::{Executor, Typed};

    methods! { Executor { all_databases, database, selected } }
    methods! { Executor { as_text, shapes(_, &str, _), stored_size(_, &str, _, _), with_shapes } }
}
