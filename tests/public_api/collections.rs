//! The public API of `kvs-collections`.

mod root {
    use kvs_collections::{Integers, RegisterError};
}

mod hash {
    use kvs_collections::hash::{HashCleared, HashCommand, HashPage};
}

mod list {
    use kvs_collections::list::{
        ELEMENT_BYTES_MAX, ELEMENTS_AT_ONCE_MAX, End, IndexError, Inserted, ListCommand, Search,
    };

    methods! { End { opposite } }
    variants! { IndexError { NoList, OutOfRange } }
    variants! { Inserted { Len, NoList, NoPivot } }
    variants! { ListCommand {
        Len, Range, Page, Find, Push, Pop, Set, Insert, Remove, Trim, Cleanup, PutBack, ..
    } }
    fields! { Search { from, skip, count, within } }
    methods! { Search { FIRST } }
}

mod set {
    use kvs_collections::set::{
        MEMBER_BYTES_MAX, MEMBERS_AT_ONCE_MAX, SAMPLE_MEMBERS_MAX, SetCommand,
    };

    variants! { SetCommand { Len, Contains, Members, Scan, Sample, Add, Remove, Pop, PutBack, .. } }
}

mod register {
    use kvs_collections::register::{Condition, RegisterChange, RegisterCommand};
}

mod stream {
    use kvs_collections::stream::{
        Appended, AutoClaimed, ClaimOptions, ConsumerInfo, DeliveryTime, DumpCursor, DumpPage,
        ENTRIES_AT_ONCE_MAX, ENTRY_BYTES_MAX, EntryPage, GroupCommand, GroupInfo, InvalidId, Keep,
        NAME_BYTES_MAX, NewId, PendingEntry, PendingFilter, PendingPage, PendingSummary, Removed,
        StreamCommand, StreamEntry, StreamError, StreamId, StreamInfo, StreamItem, Trim,
    };

    fields! { Appended { id, trimmed } }
    fields! { AutoClaimed<String> { entries, deleted, next } }
    fields! { ClaimOptions {
        min_idle_ms, time, deliveries, is_forced, is_id_only, last_delivered_id,
    } }
    fields! { ConsumerInfo { name, pending, seen_ms, idle_ms, .. } }
    variants! { DeliveryTime { AgoMs, AtMs } }
    fields! { DumpPage { items, next } }
    fields! { EntryPage<String> { entries, next } }
    variants! { GroupCommand {
        HasUnread, Consumers, PendingSummary, Pending, Deliver, Redeliver, Acknowledge, Claim,
        AutoClaim, Seek, CreateConsumer, DeleteConsumer, Activity, ..
    } }
    fields! { GroupInfo { name, consumers, pending, last_delivered_id, entries_read, lag, .. } }
    variants! { Keep { Newest, From } }
    variants! { NewId { Auto, AtMs, Exact } }
    fields! { PendingEntry { id, consumer, delivered_ms, deliveries } }
    fields! { PendingFilter { start, end, consumer, min_idle_ms, limit } }
    fields! { PendingPage { entries, now_ms, next, .. } }
    fields! { PendingSummary { len, ids, consumers, .. } }
    fields! { Removed { entries, has_more } }
    variants! { StreamCommand {
        Info, Range, Add, Trim, Delete, SetLastId, Groups, CreateGroup, DestroyGroup, Group, Dump,
        Restore, Cleanup, ..
    } }
    fields! { StreamEntry<String> { id, fields } }
    methods! { StreamEntry { size } }
    variants! { StreamError {
        NoStream, NoGroup, GroupExists, IdTooSmall, IdsExhausted, LastIdTooSmall,
        EntriesAddedTooSmall, ..
    } }
    fields! { StreamId { ms, seq } }
    methods! { StreamId { MAX, MIN, new, next, previous } }
    fields! { StreamInfo {
        len, first_entry_id, last_entry_id, last_id, max_deleted_id, entries_added, groups, ..
    } }
    variants! { StreamItem { Entry, Counters, Group, Consumer, Pending } }
    methods! { StreamItem { size } }
    fields! { Trim { keep, is_approximate, limit } }
    methods! { Trim { approximate, exact } }
}

mod string {
    use kvs_collections::string::{
        BitField, BitFieldOp, BitRange, FloatError, Overflow, RangeUnit, StringCommand, add_floats,
    };

    methods! { BitField { bit, signed, unsigned } }
    variants! { BitFieldOp { Get, Set, Increment } }
    fields! { BitRange { start, end, unit } }
    variants! { FloatError { InvalidValue, InvalidIncrement, Infinite, OutOfRange, .. } }
    variants! { Overflow { Wrap, Saturate, Fail } }
    variants! { RangeUnit { Byte, Bit } }
    variants! { StringCommand {
        Append, SetRange, IncrementFloat, BitFields, BitCount, BitPosition, ..
    } }
    methods! { StringCommand { apply, is_query } }
}

mod zset {
    use kvs_collections::zset::{
        AddCondition, Added, MEMBER_BYTES_MAX, MEMBERS_AT_ONCE_MAX, NotANumber, RemovedRange,
        ScoredMember, ZRange, ZSetCommand, ZSetPage,
    };

    fields! { AddCondition { may_insert, may_raise, may_lower } }
    methods! { AddCondition { ONLY_NEW } }
    fields! { Added { new, updated } }
    fields! { RemovedRange { members, rest } }
    variants! { ZRange { Rank, Score, Lex, .. } }
    methods! { ZRange { ALL, scores(std::ops::RangeFull) } }
    variants! { ZSetCommand {
        Len, Scores, Rank, Count, Range, Scan, Sample, Add, Increment, Remove, RemoveRange,
        RemoveRest, Pop, PutBack, ..
    } }
    fields! { ZSetPage { members, next } }
}
