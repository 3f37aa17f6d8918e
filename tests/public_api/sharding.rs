//! The public API of `kvs-sharding`.

mod root {
    use kvs_sharding::{
        Call, Cause, Config, DEADLINE_MAX, Failure, Handled, Handler, KEEP, LocalSharding,
        PATIENCE, REGION_NAME_BYTES_MAX, Region, SendError, Sharding, StartError, Stateless,
        TEXT_BYTES_MAX, TRIES_MAX, stateless,
    };

    methods! { Call { command, entity, options, remaining } }
    variants! { Cause {
        NotApplied, Busy, NoMajority, Unknown, Deadline, Panicked, UnknownMessage, UnknownRegion,
        Limit, Encode, ReplyTooLarge, Reply, Fenced, ..
    } }
    methods! { Cause { is_retryable, outcome } }
    fields! { Config {
        deadline, callers_max, calls_max, calls_bytes_max, held_bytes_max, mailbox_max, idle_max,
        message_bytes_max, reply_bytes_max, ..
    } }
    variants! { Failure { NotApplied, NoMajority, Unknown, Fenced, .. } }
    methods! { Failure { of_store } }
    variants! { Handled<String> { Now, Later, Failed } }
    trait_items! { Handler {
        type Message, type Reply, type State, activate, handle, only_reads, is_idempotent, keep,
    } }
    methods! { LocalSharding { new, start::<kvs_consistency::EntityHandler> } }
    methods! { Region<String, String> {
        deadline, entities, is_here, name, other_owner, send, send_with,
    } }
    fields! { SendError { region, entity, cause } }
    methods! { SendError { is_retryable, outcome } }
    methods! { Sharding { new, start::<kvs_consistency::EntityHandler> } }
    variants! { StartError { Taken, Name, Config, .. } }
}
