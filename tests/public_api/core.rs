//! The public API of `kvs-core`.

mod root {
    use kvs_core::{
        Batch, BoxStream, CallOptions, CommandId, Compact, Consistency, Copies, Database, Dba,
        DbaError, Durability, EntityStore, IdempotencyKey, Iterate, Key, Op, Order, Outcome, Page,
        Range, Ready, RecordPage, RecordPlace, RecordRow, Result, ResumeToken, Row, RowKind,
        RowRef, Scan, Schema, Session, Snapshot, SnapshotPage, Store, StoredRow, Value, Versioned,
        delete_all, prefix_end,
    };

    methods! { Batch {
        bytes, check, delete(_, &str), invisible, is_change, is_empty, len, makes_room, making_room,
        new, ops, priority, push, put(_, &str, &str),
    } }
    fields! { CallOptions {
        deadline, consistency, session, command, lasting, max_age, idempotency_key, has_fallback,
        reports_events, ..
    } }
    methods! { CallOptions {
        command, consistency, deadline, expires_at_ms, idempotency_key, lasting, max_age, session,
    } }
    variants! { Consistency { Linearizable, Session, Eventual, All, .. } }
    methods! { Database { COUNT, ZERO, all, is_reserved, is_zero, new, number, of, qualify, split } }
    variants! { DbaError {
        Limit, Deadline, WrongType, Encode, Decode, ResumeToken, CommandForgotten, CommandReused,
        CommandAhead, Changed, Apart, DiskFull, MemoryFull, ReplicasFull, Halfway, Folder,
        LostWrites, Engine, Poisoned, Unsupported, Quorum, Ring, WritesBlocked, Restoring, NotOwner,
        Io, TypeMismatch, Fenced, Standby, ..
    } }
    methods! { DbaError {
        damage_cause, decode(_, &str), encode(_, &str), is_conflict, is_damage, is_retryable,
        outcome,
    } }
    methods! { Key { check, clustering, new(&str, &str), partition } }
    variants! { Op { Put, Delete } }
    methods! { Op { clustering, value } }
    variants! { Outcome { NotApplied, Unknown } }
    methods! { Outcome { remove_from } }
    fields! { Page { resume, .. } }
    methods! { Page {
        bytes, first, is_empty, last, len, push, read::<String>(_, fn(RowRef) -> _), rows, truncate,
        with_capacity,
    } }
    fields! { RecordPage { records, next } }
    fields! { RecordPlace { part, after } }
    fields! { RecordRow { key, value, expires_at_ms } }
    fields! { Row { clustering, value } }
    methods! { Row { as_ref } }
    fields! { RowRef { clustering, value } }
    methods! { RowRef { to_row } }
    fields! { SnapshotPage { bucket, rows, next } }
}

mod codec {
    use kvs_core::codec::{
        Bytes, Encoded, Initial, Json, JsonRecord, Raw, Record, Schema, Shapes, Value, Versioned,
    };

    fields! { Bytes(0) }
    fields! { Encoded(0) }
    methods! { Encoded { check, decode::<String>, is_tagged, new::<String>, version } }
    fields! { Json<String>(0) }
    fields! { JsonRecord { version, text } }
    fields! { Raw(0) }
    trait_items! { Record { to_record, from_record } }
    trait_items! { Schema { VERSION, type Previous, migrate } }
    methods! { Shapes {
        is_text, member_from_json, member_to_json, of_member::<String>, value_from_json,
        value_to_json,
    } }
    trait_items! { Value { encode_into, from_bytes, stored_shapes, to_bytes } }
    fields! { Versioned<String>(0) }
}

mod codec_ordered {
    use kvs_core::codec::ordered::{
        KeyOf, OrderedBytes, encode_into, from_bytes, to_bytes, to_key, to_key_of,
    };

    fields! { OrderedBytes(0) }
    methods! { OrderedBytes { decode::<String>, new::<String> } }
}

mod entity_typed {
    use kvs_core::entity::header::is_kind;
    use kvs_core::entity::typed::{Claim, TypeCheck, ValueUse, shapes_in, stamp, without_shapes};

    methods! { Claim { TEXT, as_bytes, from_encoded, of } }
    fields! { TypeCheck { claim, usage, is_empty } }
    methods! { TypeCheck { guard, verify } }
    variants! { ValueUse { Nothing, Values, Members, WritesAnyType, Replaces, ReadsAndReplaces, .. } }
}

mod conformance {
    use kvs_core::conformance::{InTurn, dba, iterate, model};

    methods! { InTurn<String> { new } }
}

mod dba {
    use kvs_core::dba::{BoxStream, Compact, Dba, Iterate, Ready, Snapshot, StoredRow, delete_all};

    trait_items! { Compact { compact } }
    trait_items! { Dba {
        get_with, put_with, delete_with, write_with, scan_with, try_write, write_all_with, locks,
        ranks, heads, changes, wrapped, is_shared, get, put, delete, write, scan, stream,
        has_level_3, try_get, try_get_once,
    } }
    trait_items! { Iterate { keys, delete_prefix } }
    trait_items! { Ready { ready } }
    trait_items! { Snapshot { save, load } }
    fields! { StoredRow { key, value } }
}

mod engine {
    use kvs_core::engine::{
        Engine, EngineError, EngineResult, EngineStats, ExpiryHorizon, SnapshotScan, Verifier,
        Visit, Wait, WriteSet,
    };

    trait_items! { Engine {
        name, folder, get, write, scan, scan_all, sync, compact, can_bulk_load, bulk_load,
        scan_once, with_snapshot, sync_time, working_bytes, make_room, stats, expiry_horizon,
        reclaim_space, compact_while, memory_use, verifier, flush, allow_blob_files,
    } }
    variants! { EngineError { WouldBlock, Failed } }
    methods! { EngineError { into_damage, is_damage, read(&str), write(&str) } }
    fields! { EngineStats {
        tables_bytes, write_buffer_bytes, cache_bytes, cache_hits, cache_misses,
        compactions_running, compacted_bytes, background_errors, stalled, is_stalled, ..
    } }
    methods! { ExpiryHorizon { may_drop, new, set_limit, time_ms } }
    trait_items! { Verifier { step } }
    variants! { Wait { Never, Allowed } }
    methods! { WriteSet {
        batch, bytes, delete_run(_, Vec<&str>), expiring, is_empty, iter, len, makes_room,
        making_room, row, row_behind, stored, with_capacity,
    } }
}

mod engine_fjall {
    use kvs_core::engine::fjall::{Fjall, Tuning};

    methods! { Fjall { open } }
    fields! { Tuning { cache_bytes, write_buffer_bytes } }
    methods! { Tuning { database, keyspace } }
}

mod engine_fs {
    use kvs_core::engine::fs::Fs;

    methods! { Fs { open } }
}

mod engine_leveldb {
    use kvs_core::engine::leveldb::LevelDb;

    methods! { LevelDb { open } }
}

mod engine_memory {
    use kvs_core::engine::memory::Memory;

    methods! { Memory { limited_to, sweeping } }
}

mod engine_rocksdb {
    use kvs_core::engine::rocksdb::{RocksDb, Tuning};

    methods! { RocksDb { open } }
    fields! { Tuning { block_cache_bytes, write_buffer_bytes, counts } }
    methods! { Tuning { options } }
}

mod entity_capability {
    use kvs_core::entity::capability::{
        Catalog, ChangeLogs, Cluster, Snapshots, Transactions, Usage,
    };

    variants! { Usage { Read, List, Listed, Write, Command, .. } }
    trait_items! { Catalog { names, partitions, count, survey, block_restores } }
    trait_items! { ChangeLogs {
        log_of, logs, wait_for_locks, subscriber_cache, local_logs, open_timers,
    } }
    trait_items! { Cluster {
        is_upgraded, supports, part_of, part, flush, resume, neighbour, is_open, admit,
    } }
    trait_items! { Snapshots { view, header, pin, pinned } }
    trait_items! { Transactions { begin_all, try_extend, submit_all, rows_at, watch, is_unchanged } }
}

mod entity {
    use kvs_core::entity::{
        Begun, By, CapabilityRef, Changed, Changes, Collection, CollectionState, CommandId,
        CountedRows, Counts, CountsUpdate, EntityName, EntityStore, Gone, HeaderCache, Held,
        KeyCount, Loading, LocalEntities, Locks, Marked, Names, Part, PendingCommits, Place,
        RESULTS_KEPT, RankCache, Ranking, Ranks, RemoteSubscription, RowCache, RowKey, Rows,
        Scanned, Scope, Started, Submitted, SubscriptionUpdate, Survey, Turn, View, Watches, alone,
        changes, lay_over, lock, ranks, run, start, start_beside, start_with_header,
        start_with_header_or, try_start_with_header, with_counts, within,
    };

    variants! { Begun { Turn, Done } }
    methods! { Changed { add, next, next_names, remove } }
    methods! { Changes {
        has_subscribers, names, new_names, notify, notify_all, notify_if(_, fn(&[u8]) -> _), of,
        subscribe,
    } }
    methods! { CommandId { as_bytes, from_bytes, made_ms, new } }
    fields! { EntityName { name, kind } }
    trait_items! { EntityStore {
        begin, submit, rows, try_begin, begin_all, submit_all, resume, neighbour, is_upgraded,
        watch, is_unchanged, check_writable, confirms_reads, view, header, try_header, hold, held,
        names, count, part, part_of, gone, survey, flush, unloaded, ledger, ledgers, settled, rows_of,
        header_of, try_extend, rows_at, supports, changes, as_transactions, as_snapshots, as_catalog,
        as_change_logs, as_cluster,
    } }
    methods! { dyn EntityStore { transactions, snapshots, catalog, change_logs, cluster } }
    methods! { HeaderCache { forget, forget_all, get, keep, new } }
    fields! { KeyCount { keys, expiring, next, .. } }
    methods! { KeyCount { of } }
    methods! { LocalEntities { forget, loading, new, with_clock } }
    methods! { Locks { lock, lock_all, lock_with, settled, try_lock } }
    fields! { Names { part, names, next } }
    methods! { Names { gone, of } }
    fields! { Part { name, prefix, by, counts, in_turn, options } }
    fields! { Place { part, after } }
    methods! { Place { part, skip_databases } }
    trait_items! { Ranks { rank, select, beyond, prefetch_rank } }
    fields! { Scanned(0) }
    methods! { Scope {
        add, dry_run(Vec<u8>, _), has_new_writes, is_empty, mark, new(Vec<u8>, _),
        over(Vec<u8>, _, _), replaced_by, shared(Vec<u8>, _), take, undo,
    } }
    fields! { Survey { live, gone, next, expiring, .. } }
    methods! { Survey { of } }
    methods! { Turn { command, hold, hold_mut, into_parts, name, new(_, _, u8) } }
    methods! { View { end, new(_, fn() -> _), rows } }
    methods! { Watches { all_changed, changed, is_unchanged, starting_at, watch } }
    fields! { Collection<State> { len, state, .. } }
    methods! { Collection<State> {
        LAYOUT, add_to, commit, decode_or_new(_, _, fn() -> _), key, key_of, load, load_or_new, new,
        prefix,
    } }
    trait_items! { CollectionState { TYPE, TAG, GENERATION_BYTES, EXISTS_WHEN_EMPTY } }
    trait_items! { CountedRows { counts, lock_to_load } }
    methods! { Counts { is_changed_by, new, prepare } }
    methods! { CountsUpdate { apply, cancel } }
    fields! { Marked { rows, bytes, makes_room, .. } }
    methods! { PendingCommits {
        defer, forward, is_behind, is_ordered, new, on_success(_, fn()), poll_wait, release,
        take_lock, wait, with_lock::<String>(_, _, fn() -> _),
    } }
    methods! { RankCache { bytes } }
    methods! { Ranking {
        beyond, count_before, derived, finish, forget, insert, is_empty, len, new, page, pivot,
        rank, ranks_of, remove, scan_all, select,
    } }
    methods! { RemoteSubscription { insert, names, replace, reset, take_update, updated } }
    methods! { RowCache { forget, forget_all, get, get_row, keep, keep_row, new, wrote_row } }
    methods! { RowKey { new } }
    methods! { Rows {
        buffered, dba, deletes, get, header, lock, name, new, options, random, row, row_once, scan,
        state::<i64>, with, with_random, write,
    } }
    fields! { SubscriptionUpdate { add, remove, .. } }
    methods! { SubscriptionUpdate { is_empty } }

    #[derive(Default, serde::Serialize, serde::Deserialize)]
    struct State;

    impl CollectionState for State {
        const TYPE: &'static str = "state";
        const TAG: u8 = 0x80;
    }
}

mod entity_changelog {
    use kvs_core::entity::changelog::{FOLLOWERS, ROWS, SubscriberCache, TIMERS, is_name, name};

    methods! { SubscriberCache { invalidate, is_empty, new, set_empty } }
}

mod entity_dump {
    use kvs_core::entity::dump::{copied, removed};
}

mod entity_header {
    use kvs_core::entity::header::{
        CLUSTERING, LOADING, OUTLASTING, encode, encode_bytes, ending, expires_at_ms, kind, load,
        load_with_end, read, read_bytes, state, type_of, unless_expired, vacate, with_expiry,
    };
}

mod entity_history {
    use kvs_core::entity::history::{
        AHEAD_MAX, RECENT_KEPT_MAX, RESULTS_KEPT, check_time, find, record, record_among,
    };
}

mod entity_ledger {
    use kvs_core::entity::ledger::{FOLLOWERS, ROWS, SubscriberCache, TIMERS, is_name, name};
}

mod entity_whole {
    use kvs_core::entity::whole::{copied, removed};
}

mod env {
    use std::future::Ready as Done;

    use kvs_core::env::{
        Background, Backoff, Clock, Env, ManualClock, Pause, Place, Random, SeededRandom,
        SteadyClock, SystemClock, SystemRandom, TimeFloor, WaitingRoom, after, blocking, boot_id,
        in_background, open_files_max, quick, raise_open_files_max, spawn, uncancelled,
    };

    methods! { Backoff { delay, from_millis, new, next_delay, reset, wait, wait_within } }
    methods! { Background { is_over, run(Done<()>) } }
    trait_items! { Clock { now_ms, monotonic, confirmed_ms, since_boot, is_confirmed, agreed_ms } }
    methods! { kvs_core::env::SteadyClock { floor, lead_ms, new, raise } }
    methods! { kvs_core::env::TimeFloor { reset } }
    methods! { kvs_core::Store { forget_time, reset_clock, with_clock } }
    fields! { Env { clock, random } }
    methods! { Env { manual, system } }
    methods! { ManualClock { advance, new } }
    methods! { Pause { begin, end, over::<Done<()>> } }
    trait_items! { Random { fill, next_u64 } }
    methods! { SeededRandom { new } }
    methods! { WaitingRoom { enter, new } }
    fields! { TimeFloor { resets, time_ms } }
}

mod env_net {
    use kvs_core::env::net::{
        BoxByteStream, ByteStream, Datagrams, Listener, Network, Sockets, bind,
    };

    trait_items! { Datagrams { send, receive, address } }
    trait_items! { Listener { accept, address } }
    trait_items! { Network { listen, connect, datagrams, resolve } }
}

mod file {
    use kvs_core::file::{
        CHUNK_BYTES_DEFAULT, CHUNK_BYTES_MAX, CHUNK_BYTES_MIN, Cleaned, Directories,
        DirectoryAnswer, DirectoryCommand, Draft, FileError, FileId, FileInfo, FileStream, Files,
        GRACE_DEFAULT, NAME_BYTES_MAX, OpenFile, Orphans, Result, chunk_keys,
    };

    fields! { Cleaned { runs, chunks, .. } }
    trait_items! { Directories { run } }
    methods! { DirectoryCommand { apply, is_query } }
    methods! { Draft { create, create_private, keep } }
    variants! { FileError {
        NotFound, Exists, Name, Range, Changed, Damaged, Source, Expired, Replaced, Reserved,
        Upload, Dba, ..
    } }
    methods! { FileError { is_conflict, is_retryable, outcome } }
    methods! { FileId { from_array, random, to_array } }
    fields! { FileInfo { name, id, size, created_ms, modified_ms, .. } }
    methods! { Files {
        TYPE, append, append_bytes, append_if_unchanged, chunk_bytes, cleanup, copy, create, delete,
        delete_if_unchanged, grace, list, new(_, _, &str, _), open, over(_, _, &str, _), put,
        put_bytes, put_if, put_if_unchanged, put_new, read, read_range(_, _, std::ops::RangeFull),
        reserved_by, size, stat,
    } }
    methods! { OpenFile { info, read(_, std::ops::RangeFull) } }
    methods! { Orphans { adopt, is_empty, lose, next_note } }
}

mod file_source {
    use kvs_core::file::source::{Source, bytes, reader};
}

mod format {
    use kvs_core::format;
}

mod format_ending {
    use kvs_core::format::ending::ending;
}

mod format_expiry {
    use kvs_core::format::expiry::ending;
}

mod format_envelope {
    use kvs_core::format::envelope::{Envelope, OVERHEAD};

    fields! { Envelope { expires_at_ms, payload } }
    methods! { Envelope { decode, encode, encode_into, is_expired(_, fn() -> _), new, of_entity } }
}

mod format_stored_key {
    use kvs_core::format::stored_key::{
        RowKind, decode, encode, encode_into, partition_length, partition_prefix, partition_range,
        prefix_range, prefix_range_after,
    };

    variants! { RowKind { Plain, Entity, Chunk, Meta, Log, Replica, Digest, Hint, .. } }
    methods! { RowKind { ALL, name, of } }
}

mod limits {
    use kvs_core::limits::{
        BATCH_BYTES_MAX, BATCH_OPS_MAX, CLUSTERING_BYTES_MAX, ELEMENT_LENGTH, LimitError,
        MEMBER_LENGTH, PAGE_BYTES_MAX, PAGE_ROWS_MAX, PARTITION_BYTES_MAX, TRANSACTION_OPS_MAX,
        VALUE_BYTES_MAX, VALUE_LENGTH, at_most, check_clustering, check_partition,
        check_transaction, check_value, transaction_bytes_max, transaction_ops_max,
    };

    fields! { LimitError { what, found, limit } }
}

mod memory {
    use kvs_core::memory::{BudgetTooSmall, MemoryBudget, Pool};

    methods! { kvs_core::Store { memory_use } }
    fields! { BudgetTooSmall { bytes, .. } }
    methods! { MemoryBudget { MIN, bytes, current, install, new, size_of } }
    variants! { Pool {
        BlockCache, WriteBuffers, EntityHeaders, RankCounts, DeletedRanges, EntityLogs, Replication,
        Snapshots, SearchWriter, Writes, Requests, ReadAhead, Replies, Subscriptions, Messages,
        Scripts, HttpRequests, HttpResponses, Events, MemoryBackend, CachedReplies, Sorting,
        ScriptKeys, ..
    } }
    methods! { Pool { ALL, bytes, description } }
}

mod scan {
    use kvs_core::scan::{Order, Range, ResumeToken, Scan, half_open, is_empty, prefix_end};

    variants! { Order { Ascending, Descending } }
    methods! { ResumeToken { as_bytes, from_bytes(&str), last, new } }
    methods! { Scan {
        LIMIT_DEFAULT, all, descending, limit, longer, order, ordering, page_rows, prefix(&str),
        range, remaining, resume, short,
    } }
}

mod session {
    use kvs_core::session::{POSITION_BYTES_MAX, Reached, SESSION_BUCKETS_MAX, Session};

    variants! { Reached { Nothing, Position, Forgotten } }
    methods! { Session { advance, from_bytes, join, new, reached, to_bytes } }
}

mod store {
    use kvs_core::store::{
        Copies, DiskRoom, Durability, EngineSnapshot, Folder, GuardedFile, HEAD_BYTES, Heads,
        Priority, Raw, ReserveGuard, Rows, Store, StoredRows, WritePause,
    };

    methods! { Copies { check_room, folder, in_memory, retain(_, fn(&str) -> _) } }
    fields! { DiskRoom { total, free, reserve, .. } }
    variants! { Durability { Always, Interval, Os } }
    methods! { EngineSnapshot { get, scan } }
    methods! { Folder {
        accept_loss, breaks_off, check_free, check_synced, data, engine_in, forget_synced,
        has_spare_room, is_new, knows_synced, open, path, problem(_, _, &str), ready, sync_files,
        synced, write_buffer_bytes_max,
    } }
    methods! { GuardedFile { check_space, into_inner } }
    variants! { Priority { Data, Consuming, Freeing, Vital } }
    fields! { ReserveGuard { disk_id, reserve } }
    methods! { ReserveGuard { guard } }
    fields! { Heads { rows, headless, next } }
    methods! { Rows { put_all } }
    methods! { Store {
        copies, disk_room, engine_name, engine_snapshot, engine_stats, env, expiry_horizon,
        forget_loss, has_gap, has_lost_writes, is_durable, mark_if_synced, memory,
        new(kvs_core::engine::memory::Memory, _, _), pause_writes, raw, rows, synced, vital,
        with_synced_mark, admitted, check_space, reserve_guard,
    } }
    methods! { StoredRows {
        bulk_load, can_bulk_load, delete_range, get, heads, holds, scan, scan_once, scan_partition,
        synced, try_get::<String>(_, _, fn(&[u8]) -> _), try_write, write, write_unsynced,
    } }
}

mod stream {
    use kvs_core::stream::{Fetch, Fetched, failed, filled, lazy_pages, next, pages, rows};
}

mod entity_expiry {
    use kvs_core::entity::expiry::{Expiry, ExpiryCondition, Lifetime};

    methods! { Expiry { end_ms(_, _, fn() -> _) } }
    methods! { ExpiryCondition { is_met } }
    methods! { Lifetime { new } }
}

mod entity_lifecycle {
    use kvs_core::entity::lifecycle::{
        KeyRange, MARKER, RowLayout, WithGeneration, copy, delete, delete_header, expire,
        has_marker, prefix_range, scan, sweep,
    };

    fields! { RowLayout { live_rows, with_generation } }
    methods! { RowLayout { HEADER_ONLY, is_header_only, needs_marker } }
}

mod entity_operation {
    use kvs_core::entity::operation::{
        Access, Context, LifecycleStep, Movement, Operation, OperationError, Output,
        PAGE_ITEMS_MAX, Refusal, Since, TypeError, page_items, run,
    };

    variants! { Access { ReadRow, ReadSnapshot, Write } }
    fields! { Context { rows, name, options, env, .. } }
    methods! { Context { apply_to_header::<kvs_feed::FeedCommand>, into_rows, new } }
    variants! { LifecycleStep { Clear, Cleanup, Outbox, .. } }
    variants! { Movement { Push, Pop } }
    trait_items! { Operation {
        TYPE, LAYOUT, type Error, access, apply, lifecycle, leaves_garbage, movement, since,
        value_use, is_empty_header, check, is_header_only, needs_rows, apply_to_header, after_copy,
    } }
    variants! { OperationError { Dba, Refused } }
    methods! { Output { bytes, encoded, new(String), take::<String> } }
    methods! { Refusal { decode::<kvs_collections::list::IndexError> } }
    variants! { Since { FirstRelease, SecondRelease, Level2, Level3, Level4, Level5, .. } }
    methods! { Since { LATEST } }
    trait_items! { TypeError { TYPE } }
}

mod entity_idempotency {
    use kvs_core::entity::idempotency::{
        IdempotencyKey, IdempotentRequest, REPLY_BYTES_MAX, find, has_expired, reclaim, store,
        store_new, writes,
    };

    methods! { IdempotentRequest { alias } }
    methods! { IdempotencyKey {
        BYTES_MAX, WINDOW_DEFAULT, WINDOW_MAX, new(&str), request, with_window,
    } }
}

mod entity_outbox {
    use kvs_core::entity::outbox::{Outbox, Outgoing, Receipt};

    fields! { Outbox { next, is_new, due_ms } }
    fields! { Outgoing { id, feed, entry } }
    variants! { Receipt { Delivered, Refused } }
}

mod env_private {
    use kvs_core::env::private::{create_dir_all, options, restrict};
}
