//! The public API of `kvs-store`.

mod root {
    use std::future::Ready as Done;

    use kvs::{
        AddOptions, Added, Backend, Batch, Board, BoardError, BoxStream, COLUMNS_MAX, CallOptions,
        ChangePage, ClusterConfig, Column, ColumnType, Columns, CommandId, Condition, Consistency,
        Counter, Database, DateOrder, Dba, DbaError, DecimalMark, Durability, ENTRY_KEY_BYTES_MAX,
        Eid, Encoded, EntityName, Entry, EntryRef, EntryStamp, Error, Expiry, ExpiryCondition,
        Feed, FeedChange, FeedEvent, FeedInfo, FeedItem, FeedPosition, FeedRange, FeedStart,
        FileError, FileInfo, Files, GuardedFile, Hash, IdempotencyKey, Indexes, Initial, ItemPage,
        Json, JsonRecord, Key, KeyOf, Kvs, Leaderboard, LeaderboardError, Lifetime, Options, Order,
        OrderedBytes, Outcome, Raw, Record, RecordPage, RecordPlace, RecordRow, Register,
        RegisterError, Registers, Replacement, ReserveGuard, ResetReason, Result, Retention, Scan,
        Schema, Session, Shapes, SortedSet, Standing, Table, TableError, TableInfo, TableQuery,
        TableRow, Timeline, Transaction, Value, Versioned, Written, ZSet, collections,
    };

    variants! { Backend { RocksDb, Fjall, LevelDb, Fs, Memory, .. } }
    methods! { Backend { ALL, is_built_in, name } }
    variants! { Error {
        Dba, Leaderboard, Table, Register, File, Archive, Address, Search, Server, Node, NodeFolder,
        NoBackend, Board, ..
    } }
    methods! { Error { is_conflict, is_retryable, outcome } }
    methods! { Kvs {
        answer_search, backend_name, board::<String, i64>(_, &str, _), boards::<String, i64>,
        cluster, command_id, compact, compare_and_set::<String>(_, &str, _, _),
        connect(Vec<&str>, _), connect_as(Vec<&str>, _, _), database, delete(_, &str),
        delete_prefix(_, &str), delete_with(_, &str, _), delete_with_token(_, &str, _), entities,
        existing_board::<String, i64>(_, &str), existing_index::<String>, feed::<String>(_, &str),
        files(_, &str), flush_buckets, flush_unshared_buckets, get::<String>(_, &str),
        get_siblings::<String>(_, &str), get_with::<String>(_, &str, _), hash::<String>(_, &str),
        increment(_, &str, _), index::<String>, index_files, index_of_hashes,
        index_of_table::<String>, indexes, is_client, keys(_, &str), leaderboard::<String>(_, &str),
        load(_, &str, fn(_) -> _), memory, names(_, &str), node, of_servers,
        on(kvs_core::engine::memory::Memory, _), open(&str), put::<String>(_, &str, _),
        put_all::<String, String>(_, Vec<_>), put_for::<String>(_, &str, _, _),
        put_with::<String>(_, &str, _, _), put_with_token::<String>(_, &str, _, _), ready,
        record_page, record_versions(_, &str), records, register::<String>(_, &str), remove_index,
        remove_with_contents, reserve_guard, restore_with_report(_, &str, _, fn(_) -> _),
        save(_, &str, fn(_) -> _), save_online(_, &str, fn(_) -> _),
        save_until(_, &str, fn(_) -> _, Done<()>), selected_database, sharding, shutdown,
        sorted::<String>(_, &str), table::<String, String>(_, &str, _),
        transact::<(), kvs::Error, Done<_>>(_, Vec<&str>, fn(_) -> _),
        transact_once::<String, kvs::DbaError, Done<_>>(_, Vec<&str>, _, &String, fn(_) -> _),
        transaction(_, Vec<&str>), type_of(_, &str), zset::<String>(_, &str),
    } }
    methods! { Options {
        backend, cache_bytes, counts, durability, exists(&str), new, open(_, &str),
        write_buffer_bytes,
    } }
}

mod archive {
    use kvs::Kvs;
    use kvs::archive::{
        ArchiveError, Progress, RestoreOptions, RestoreReport, RestoredUsers, Summary, check,
        verify,
    };

    variants! { ArchiveError { Io, Refused, Stopped, NotFound, Interrupted, Incomplete, .. } }
    methods! { RestoreOptions { name(_, &str), prefix(_, &str), replace, replace_users } }
    methods! { Kvs { abort_restore, restore(_, &str, _, fn(_) -> _) } }
    fields! { Summary { taken_ms, rows, entities, records, file_bytes, has_users, records_ms, .. } }
    methods! { ArchiveError { outcome } }
    fields! { Progress { rows, total } }
    fields! { RestoreReport { rows, users, unreadable, records_ms, retry_warning, .. } }
    variants! { RestoredUsers { Kept, Loaded, Replaced, .. } }
    methods! { RestoredUsers { warning } }
}

mod client {
    use kvs::client::{
        Address, AddressError, Authority, CONNECTIONS_MAX, ClientError, Connection, Link,
        RemoteEntities, RemoteRecords, Servers,
    };
}

mod cluster {
    use kvs::cluster::{
        CLUSTER_NAME_MAX, CausalToken, CertificateError, Certificates, Change, ClusterConfig,
        ClusterId, Condition, DatabaseState, DatabaseStates, DiskRoom, DiskStatus, EngineStats,
        Exposed, Forecast, GossipKey, Hashing, HashingError, KeyError, LastWriteWins, Layout,
        Level, Loading, Logs, Member, MemberStatus, Merge, Node, NodeConfig, NodeError, NodeId,
        OverdueTransaction, Owner, OwnerCallError, Owners, PeerCounters, ProposeError, Prospect,
        Quorum, READ_LEASE, RegionHandler, Release, Resolved, Resolver, Ring, RingState,
        SCRUB_INTERVAL, Security, Sibling, Siblings, State, Status, StopBlocker, StoppedNode,
        TransactionReport, Unready, group, sharding, stopped_node,
    };

    use kvs::cluster::{ClusterKeyError, KeyFingerprint, KeyFingerprints};

    fields! { ClusterConfig { dir, storage, node } }
    methods! { ClusterConfig { new(&str, _) } }
    fields! { Siblings<String> { values, token } }
}

mod entities {
    use kvs::entities::{
        Answer, Bytes, Changed, Changes, Command, Entities, Executor, Failure, Held,
        IdempotentRequest, KeyCount, LockSet, Locks, Names, PAGE_ITEMS_MAX, PendingCommits, Place,
        Unchanged, Waiter, Watched, operation,
    };
}

mod env {
    use kvs::env::{
        Background, Backoff, Clock, Env, ManualClock, Pause, Place, Random, SeededRandom,
        SteadyClock, SystemClock, SystemRandom, TimeFloor, WaitingRoom, after, blocking, boot_id,
        in_background, open_files_max, quick, raise_open_files_max, spawn, uncancelled,
    };
}

mod env_net {
    use kvs::env::net::{BoxByteStream, ByteStream, Datagrams, Listener, Network, Sockets, bind};
}

mod memory {
    use kvs::memory::{BudgetTooSmall, MemoryBudget, Pool};
}

mod file {
    use kvs::file::{
        CHUNK_BYTES_DEFAULT, CHUNK_BYTES_MAX, CHUNK_BYTES_MIN, Cleaned, Directories,
        DirectoryAnswer, DirectoryCommand, Draft, FileError, FileId, FileInfo, FileStream, Files,
        GRACE_DEFAULT, NAME_BYTES_MAX, OpenFile, Orphans, Result, chunk_keys,
    };
}

mod file_source {
    use kvs::file::source::{Source, bytes, reader};
}

mod limits {
    use kvs::limits::{
        BATCH_BYTES_MAX, BATCH_OPS_MAX, CLUSTERING_BYTES_MAX, ELEMENT_LENGTH, LimitError,
        MEMBER_LENGTH, PAGE_BYTES_MAX, PAGE_ROWS_MAX, PARTITION_BYTES_MAX, TRANSACTION_OPS_MAX,
        VALUE_BYTES_MAX, VALUE_LENGTH, at_most, check_clustering, check_partition,
        check_transaction, check_value, transaction_bytes_max, transaction_ops_max,
    };
}

mod live {
    use kvs::live::{
        Decoder, Encoder, EventId, FEEDS_MAX, Hub, NEWEST_MAX, SharedEvent, Source, Start,
        Subscription, Update,
    };

    methods! { kvs::Kvs { hub::<String> } }
}

mod search {
    use kvs::search::{
        ANSWER_BYTES_MAX, Answer, Attribute, COUNTS_MAX, DOCUMENT_BYTES_MAX, FIELDS_MAX, Fields,
        Found, HASH_QUERY_BYTES_MAX, HITS_MAX, HashQuery, HashSchema, Highlight, Hit, Index,
        KEY_BYTES_MAX, KEYWORD_BYTES_MAX, LANGUAGES, Language, QUERY_BYTES_MAX, QUERY_DEPTH_MAX,
        Replacement, Request, Search, SearchError, Verified, directory_of, index_in,
    };
}

mod timeline {
    use kvs::timeline::{
        FEED_NAME_BYTES_MAX, FOLLOWS_MAX, Merge, TYPE, Timeline, TimelineCursor, TimelineEntry,
        TimelinePage, UNREAD_MAX,
    };

    methods! { kvs::Kvs { merge::<String>(_, Vec<&str>), timeline::<String>(_, &str) } }
}

mod streams {
    use kvs::{ConsumerGroup, Kvs, XStream, type_names};

    methods! { Kvs { now_ms, reset_clock } }
    methods! { Kvs { stream::<String>(_, &str) } }
}

mod lists_and_sets {
    use kvs::{End, Kvs, List, Set};

    variants! { End { Front, Back } }
    methods! { Kvs { list::<String>(_, &str), set::<String>(_, &str) } }
    methods! { List<String> {
        TYPE, all, find(_, &str, _), get, insert(_, _, &str, &str), is_empty, len,
        overwrite(_, Vec<&str>), pop, push(_, _, &str), push_all(_, _, Vec<&str>),
        push_if_exists(_, _, Vec<&str>), put_back(_, _, Vec<&str>), range, remove(_, &str, _, _),
        set(_, _, &str), trim, with,
    } }
    methods! { Set<String> {
        TYPE, add(_, &str), add_all(_, Vec<&str>), all, contains(_, &str),
        contains_each(_, Vec<&str>), is_empty, len, members, overwrite(_, Vec<&str>), pop,
        put_back(_, Vec<&str>), remove_all(_, Vec<&str>), sample, scan, with,
    } }
}

mod board {
    use kvs::board::{
        Alteration, Board, BoardError, BoardInfo, BoardRefusal, BoardUpdate, Boards, COLUMNS_MAX,
        Closing, Cohort, CohortEntry, CohortView, Column, ColumnType, Correction, Cycle,
        DATA_BYTES_MAX, Direction, ENTRIES_MAX, Entry, KEEP_MAX, League, LeagueOptions,
        MEMBER_BYTES_MAX, Membership, Memberships, Mode, Movement, Number, Page, Period,
        PeriodInfo, PeriodKind, Query, RankStyle, Results, Rules, Score, Start, Submission, Submit,
        Submitted, TYPE, Ties, UPDATES_MAX, Updated, closings_feed,
    };
}

mod cluster_sharding {
    use kvs::cluster::sharding::{
        Call, Cause, Config, DEADLINE_MAX, Failure, Handled, Handler, KEEP, LocalSharding,
        PATIENCE, REGION_NAME_BYTES_MAX, Region, SendError, Sharding, StartError, Stateless,
        TEXT_BYTES_MAX, TRIES_MAX, stateless,
    };
}

mod entities_operation {
    use kvs::entities::operation::{
        Access, Context, LifecycleStep, Movement, Operation, OperationError, Output,
        PAGE_ITEMS_MAX, Refusal, Since, TypeError, page_items, run,
    };
}

mod collections_hash {
    use kvs::collections::hash::{HashCleared, HashCommand, HashPage};
}

mod collections_list {
    use kvs::collections::list::{
        ELEMENT_BYTES_MAX, ELEMENTS_AT_ONCE_MAX, End, IndexError, Inserted, ListCommand, Search,
    };
}

mod collections_register {
    use kvs::collections::register::{Condition, RegisterChange, RegisterCommand};
}

mod collections_set {
    use kvs::collections::set::{
        MEMBER_BYTES_MAX, MEMBERS_AT_ONCE_MAX, SAMPLE_MEMBERS_MAX, SetCommand,
    };
}

mod collections_stream {
    use kvs::collections::stream::{
        Appended, AutoClaimed, ClaimOptions, ConsumerInfo, DeliveryTime, DumpCursor, DumpPage,
        ENTRIES_AT_ONCE_MAX, ENTRY_BYTES_MAX, EntryPage, GroupCommand, GroupInfo, InvalidId, Keep,
        NAME_BYTES_MAX, NewId, PendingEntry, PendingFilter, PendingPage, PendingSummary, Removed,
        StreamCommand, StreamEntry, StreamError, StreamId, StreamInfo, StreamItem, Trim,
    };
}

mod collections_string {
    use kvs::collections::string::{
        BitField, BitFieldOp, BitRange, FloatError, Overflow, RangeUnit, StringCommand, add_floats,
    };
}

mod collections_zset {
    use kvs::collections::zset::{
        AddCondition, Added, MEMBER_BYTES_MAX, MEMBERS_AT_ONCE_MAX, NotANumber, RemovedRange,
        ScoredMember, ZRange, ZSetCommand, ZSetPage,
    };
}

mod collections {
    use kvs::collections::{Integers, RegisterError};
}

mod env_private {
    use kvs::env::private::{create_dir_all, options, restrict};
}
