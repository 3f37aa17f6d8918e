//! The public API of `kvs-client`.

mod root {
    use kvs_client::{
        Address, AddressError, Authority, CONNECTIONS_MAX, ClientError, Connection, Link,
        RemoteEntities, RemoteRecords, Servers,
    };

    fields! { Address { host, port, authority, .. } }
    methods! { Address { secured, user, with_user(_, &str) } }
    fields! { AddressError { text } }
    fields! { Authority(0) }
    variants! { ClientError {
        Nowhere, Unreachable, Password, Refused, Unavailable, Unknown, Lost, Stranger, Answer,
        LevelTooLow, ..
    } }
    methods! { ClientError { is_retryable, is_unknown_command, outcome } }
    methods! { Connection {
        cancel_moving, compact, delete, execute, get, has_level, home_database, keys, leave_ring,
        open, ping, place_member, put, put_lasting, records, remove_member, remove_user,
        reset_clock, ring_plan(_, &[&str]), ring_status, ring_transactions,
        ring_writes(_, &[&str]), scan, search,
        set_quorum, set_user(_, _, &[&str]), strange, time_ms, upgrade_ring, users, write_batch,
        write_batch_lasting,
    } }
    methods! { Connection { backup_status, begin_switch, finish_switch, request_backup, resume_primary, ring_top } }
    methods! { Link { answering_within, connection, move_on, new } }
    methods! { RemoteEntities { new } }
    methods! { RemoteRecords { new } }
    methods! { Servers {
        answering_within, compact, connect, drop_index, drop_index_in, env, has_level,
        keep_snapshot, keys, new, open_one, read_snapshot, ready, records, release_snapshot,
        reserve_guard, reset_clock, ring_status, ring_writes(_, &[&str]), search, search_in,
        take_snapshot,
    } }
}
