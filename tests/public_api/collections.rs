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
}

mod set {
    use kvs_collections::set::{
        MEMBER_BYTES_MAX, MEMBERS_AT_ONCE_MAX, SAMPLE_MEMBERS_MAX, SetCommand,
    };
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
}

mod string {
    use kvs_collections::string::{
        BitField, BitFieldOp, BitRange, FloatError, Overflow, RangeUnit, StringCommand, add_floats,
    };
}

mod zset {
    use kvs_collections::zset::{
        AddCondition, Added, MEMBER_BYTES_MAX, MEMBERS_AT_ONCE_MAX, NotANumber, RemovedRange,
        ScoredMember, ZRange, ZSetCommand, ZSetPage,
    };
}
