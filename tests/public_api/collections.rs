//! The public API of `kvs-collections`.

mod root {
    use kvs_collections::{Integers, RegisterError};
}

mod hash {
    use kvs_collections::hash::{HashCleared, HashCommand, HashPage};
}

mod register {
    use kvs_collections::register::{Condition, RegisterChange, RegisterCommand};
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
