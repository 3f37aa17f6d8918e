//! The public API of `kvs-check`.

mod root {
    use kvs_check::{Limits, Report, Text, Verdict, check, linearizable};
}

mod history {
    use kvs_check::history::{Operation, Outcome};

    fields! { Operation<String, String> { client, invoked, returned, command, outcome } }
    methods! { Operation<String, String> { answer } }
    variants! { Outcome<String> { Ok, NotApplied, Unknown } }
}

mod model {
    use kvs_check::model::Model;

    trait_items! { Model {
        type State, type Command, type Answer, initial, step, is_read, may_serve, learn, canonical,
        PREFERS_RESPONSE_ORDER,
    } }
}

mod model_counter {
    use kvs_check::model::counter::{Answer, Command, Counter};

    variants! { Command { Get, Add } }
}

mod model_feed {
    use kvs_check::model::feed::{Answer, Command, Feed, State};

    variants! { Answer { Number, Value, Entries, Done } }
    variants! { Command { Add, Get, All, Head, Len, Remove } }
}

mod model_register {
    use kvs_check::model::register::{Answer, Command, Register, When};

    variants! { Answer { Value, Done } }
    variants! { Command { Get, Set, CompareAndSet, Delete } }
    variants! { When { Always, Absent, Present } }
}

mod record {
    use kvs_check::record::{
        Call, Exchange, LINE_BYTES_MAX, Record, RecordError, check, read, write,
    };

    variants! { Call { Register, Counter, Feed } }
    fields! { Exchange<String, String> { command, outcome } }
    fields! { Record { entity, client, invoked, returned, call } }
    methods! { Record { counter, feed, register } }
    variants! { RecordError { Io, TooLong, Malformed, Times, Mixed, .. } }
}

mod search {
    use kvs_check::search::{Limits, linearizable};

    fields! { Limits { steps_max, nodes_max } }
}

mod session {
    use kvs_check::session::{Broken, counter, feed};

    variants! { Broken {
        TwoOrders, TwoAdds, Doubled, Missing, BackAgain, Disordered, WentBack, ..
    } }
}

mod verdict {
    use kvs_check::verdict::{Report, Stuck, Verdict};

    fields! { Report { entity, operations, verdict, .. } }
    fields! { Stuck { placed, next, state } }
    variants! { Verdict { Holds, Violated, Undecided, .. } }
    methods! { Verdict { holds, is_violated } }
}

mod board {
    use kvs_check::board::{Audit, Entry, History, Period, Read, Receipt, Submit};

    fields! { Audit { reads, closed, closings } }
    fields! { Entry { rank, member, score } }
    fields! { History { submits, reads, audits } }
    methods! { History { violations } }
    fields! { Period { kind, number } }
    methods! { Period { ALL_TIME } }
    fields! { Read { invoked, returned, period, entries } }
    fields! { Receipt { rank, scores } }
    fields! { Submit { member, bit } }
}

mod model_unique_writes {
    use kvs_check::model::unique_writes::UniqueWrites;
}
