//! The public API of `kvs-rng`.

mod consensus {
    use kvs_rng::consensus::{
        Admission, AdmitAll, Consensus, ConsensusConfig, ConsensusError, ConsensusStatus,
        DEADLINE_MAX, Denial, FetchError, FoundError, Link, LinkError, MESSAGE_BYTES_MAX,
        PROPOSALS_MAX, ProposeError, RecoverError, force_voters, held_layout,
    };

    trait_items! { Admission { admit, admit_moving } }
    methods! { Consensus {
        enter, fetch, found, handle, is_waited_for, join, layout, propose, shutdown, start, status,
        waits_for_disk,
    } }
    fields! { ConsensusConfig {
        heartbeat, election_min, election_max, voter_grace, snapshot_entries,
    } }
    variants! { ConsensusError { Config, Stopped, .. } }
    fields! { ConsensusStatus { leader, voters, learners, term, majority_heard, stopped } }
    variants! { Denial { Refused, NotNow } }
    variants! { FetchError { Call, None, .. } }
    variants! { FoundError { Exists, Members, Consensus, .. } }
    trait_items! { Link { call } }
    variants! { LinkError { NotSent, NoAnswer, .. } }
    variants! { ProposeError {
        Refused, NoLeader, NoMajority, Busy, NotNow, Unknown, Unreachable, Stopped, ..
    } }
    methods! { ProposeError { is_retryable, outcome } }
    variants! { RecoverError { NoLayout, NotMember, Epochs, Store, .. } }
}

mod coordinator {
    use kvs_rng::coordinator::{
        Coordinator, GATHER_TIMEOUT, HEDGE_DELAY, HandleError, Layouts, MessageError, PeerError,
        Peers, ReplayError, Ring, RingError, RingState, TRANSFER_RATE,
    };

    methods! { Coordinator {
        buckets_out_of_reach, buckets_to_recover, compared, comparing, digests_at, estimate_ended,
        handle, hints, id, layout, limit_transfers, new, now_ms, page_at, read, received, receiving,
        records, recovering, replay_to, replaying, replica, scan, seen_up, send, state, write,
    } }
    variants! { HandleError { Method, Message, .. } }
    variants! { ReplayError { Peer, Replica, Hints, Ring, .. } }
    methods! { Ring {
        coordinator, delete_with_token, get_siblings, key_page, keys_after, new, put_with_token,
        records,
    } }
    variants! { RingError {
        Limit, Request, Deadline, NoLayout, LayoutChanged, Saved, Busy, Quorum, Replica, Refused,
        Message, ..
    } }
    methods! { RingError { is_retryable, outcome } }
    variants! { RingState { Unsatisfied, ReadOnly, Effective } }
}

mod coordinator_message {
    use kvs_rng::coordinator::message::{
        DIGESTS, KEYS, MESSAGE_BYTES, MessageError, PAGE, PROBE, READ, ROWS_BUT, SCAN, STORE, SUMS,
        WRITE,
    };

    fields! { MessageError { detail } }
}

mod hash {
    use kvs_rng::hash::{
        BUCKETS_MAX, Bucket, HASH_LENGTH_MAX, HASH_LENGTH_MIN, Hashing, HashingError, group,
    };

    fields! { Bucket(0) }
    methods! { Hashing { bucket, buckets, has_groups, hash_length, new } }
    variants! { HashingError { HashLength, Buckets, Unreachable, .. } }
}

mod hints {
    use kvs_rng::hints::{HINTS_MAX, Hint, Hints};

    fields! { Hint { bucket, key, .. } }
    methods! { Hints { add, counts, dropped, forget, open, page, remove, with_max } }
}

mod identity {
    use kvs_rng::identity::{ClusterId, Incarnation, NodeId};

    methods! { ClusterId { as_bytes, from_bytes, new } }
    fields! { Incarnation(0) }
    methods! { NodeId { as_bytes, from_bytes, new } }
}

mod layout {
    use kvs_rng::layout::{
        Arrivals, Change, Collection, DatabaseState, DatabaseStates, Forecast, Layout, LayoutError,
        Level, Loading, MEMBERS_MAX, Member, NAME_LEN_MAX, Needed, Progress, Prospect, Quorum,
        QuorumError, REPLICAS_MAX, ReplicaSet, Saver, Share, Stage, Table, VIRTUAL_NODES_DEFAULT,
        VIRTUAL_NODES_MAX, WEIGHT_DEFAULT, WEIGHT_MAX,
    };

    fields! { Arrivals { layout, read, owned, unused } }
    variants! { Change {
        Join, Update, Leave, SetQuorum, Replace, MoveOn, Cancel, Collect, Removed, Remove, Stop,
        Keep, Resume, Renew,
    } }
    variants! { DatabaseState { Open, Following, Moved, Moving, .. } }
    methods! { DatabaseStates { loading, of, with, with_loading } }
    variants! { Loading { All, Prefix, Name, .. } }
    fields! { Collection { buckets, marks, expired_by_ms } }
    methods! { Collection { covers } }
    fields! { Forecast { buckets, copies, members } }
    methods! { Layout {
        all_replicas, any_replica, apply, apply_in_stages, brings, bucket_of, buckets, cluster,
        collectable, collected, collection, copies, decode, digest, encode, forecast, found,
        has_collected, has_log_arrived, has_moved, has_stopped, has_to_read, hashing, is_copied,
        is_holder, is_joiner, is_lost_with(_, _, _, fn(_) -> _), joiners, leaving, level, member,
        members, moved, name, needed_to_copy, needed_to_read, needed_to_receive, needed_to_write,
        needed_without_one, next_steps(_, _, fn(_) -> _, _), progress, quorum, receivers,
        records_since, replica_sets, replicas, replicas_missing, saver, shares, since, stage,
        states, table, version, virtual_nodes, warning, with_level,
    } }
    variants! { LayoutError {
        AlreadyMember, AddressTaken, OtherPlace, UnknownNode, LastNode, Unchanged, Resting, Moving,
        Mixed, Leaving, Joint, Restoring, Collecting, Saving, RestoreUnfinished, NotSaving, SaverName, Outdated, Stage,
        TooManyMembers, Member, ClusterName, VirtualNodes, Level, Hashing, Quorum, Decode, ..
    } }
    methods! { LayoutError { is_passing } }
    methods! { Level { BASE, LATEST, OLDEST_SERVED, V2, V3, V4, V5, number } }
    fields! { Member { id, name, address, zone, weight } }
    methods! { Member { new(_, &str, _) } }
    methods! { Needed { are_met(_, fn(_) -> _), most } }
    fields! { Progress { began, moving, settled } }
    fields! { Prospect { buckets, then, gets } }
    fields! { Quorum { n, w, r } }
    methods! { Quorum { check } }
    variants! { QuorumError {
        Syntax, Replicas, Writes, Reads, ReadsMissWrites, WritesMissWrites, ..
    } }
    fields! { ReplicaSet { nodes, quorum, gone } }
    fields! { Saver { id, name, absent } }
    methods! { Saver { is_full_restore, is_interrupted, is_restore } }
    fields! { Share { primaries, replicas } }
    variants! { Stage { Copying, Joint, Settled } }
    methods! { Table { buckets, copies, lists, moved, nodes, replicas } }
}

mod layout_figures {
    use kvs_rng::layout::figures::{Figures, measure};

    fields! { Figures { nodes, load, primaries, join, leave } }
}

mod log {
    use kvs_rng::log::{
        Arrived, BODY_MAX, CALL, COMMAND_TIMEOUT, COMMANDS_MAX, Entities, Entry, Epoch, FAILS,
        HELD_BYTES_MAX, HOLDS, LogCounters, Logs, NOTIFY, OWNS, Owner, OwnerCallError, Owners,
        Payload, Position, READS_GROUPS, REGION_NAME_MAX, REQUEST, RETAINED_BYTES_MAX,
        RegionHandler, SETTLE, SPACE, SUBSCRIBE, Start, UNCOMMITTED_BYTES_MAX, USED,
        WRITES_BYTES_MAX, Writes,
    };

    fields! { Arrived { owned, unused } }
    fields! { LogCounters {
        commands, rounds, take_overs, reads_confirmed, reads_here, calls, writes, received_bytes,
        replayed_bytes, handoffs, ..
    } }
    methods! { Logs {
        arrived, begin_with_nothing, buckets_catching_up, buckets_in_doubt, buckets_open,
        buckets_out_of_sync, buckets_unserved, catch_up, close, counters, entities, handle,
        has_full_peer, have_owned, held_bytes, hold_if_empty, ignore_transfers, is_failing, is_up,
        layout_changed, limit_retention, limit_transfers, mending, open, open_with, owners,
        rank_bytes, release, retained_bytes, retention_limit, retry_unserved, seen_up, take_part,
    } }
    variants! { Owner { Here, At, Nobody } }
    variants! { OwnerCallError { Peer, NoRegion, Message, .. } }
    trait_items! { Owners { owner, learn, call, on_call, lost, bucket_of, ask } }
    trait_items! { RegionHandler { call } }
    fields! { Start { node, incarnation, may_have_lost, is_sound, read_lease } }
    methods! { Writes { as_bytes, entity, for_each(_, fn(_, _)), from_bytes, group, new, parts } }
}

mod log_core {
    use kvs_rng::log::core::{
        Action, Changes, Core, Durable, Event, Install, Limits, Message, Rules, Voters,
    };

    variants! { Action<kvs_rng::log::Writes> {
        Send, Persist, Commit, Page, Serving, Deposed, Behind, Outdated, Done, Lost, Confirmed,
    } }
    fields! { Changes<kvs_rng::log::Writes> {
        promised, layout, doubt, install, cut_after, append, commit, trim,
    } }
    methods! { Changes<kvs_rng::log::Writes> { is_empty, keep_head } }
    methods! { Core<kvs_rng::log::Writes> {
        awaits, bound_until, commits_by_writing, confirms_alone, entry, epoch, handle, has_room,
        has_settled, is_alone, log, matched, misses_answers, new, serving, settled, voters,
        wants_tick, with_limits, with_rules, wrote,
    } }
    fields! { Durable<kvs_rng::log::Writes> { promised, layout, doubt, floor, entries, commit } }
    methods! { Durable<kvs_rng::log::Writes> {
        apply, committed, dropped, entries_from, entry, holds, is_empty, position, tail,
    } }
    variants! { Event<kvs_rng::log::Writes> {
        Message, Unanswered, GivenUp, TakeOver, Submit, Confirm, Persisted, StepDown, Tick, Trim,
        Voters, Doubt, NothingLost, Time,
    } }
    fields! { Install { position, page, last } }
    fields! { Limits {
        message_bytes, uncommitted_bytes, reads, held_bytes, trim_entries, trim_bytes, lease,
    } }
    methods! { Limits { DEFAULT } }
    variants! { Message<kvs_rng::log::Writes> {
        Prepare, Promised, Refused, Append, Appended, Mismatch, Fetch, Entries, Gone, Install,
        Installed, Lease, Granted, Leased,
    } }
    methods! { Message<kvs_rng::log::Writes> { epoch, is_request, layout, refused_since } }
    fields! { Rules {
        promises, persisted_answers, persisted_self, highest_tail, epoch_before_length,
        own_entry_first, matching_prev, told_commit, read_rounds, unknown_outcomes,
        joint_majorities, newest_layout, own_layout, stages_committed, joiner_data, doubts, leases,
        leases_outlast_starts, new_identity,
    } }
    methods! { Rules { ALL } }
    fields! { Voters { layout, old, new, learners } }
    methods! { Voters {
        all, iter, joint(_, Vec<_>, Vec<_>), majority(_, fn(_) -> _), new(_, Vec<_>), replicas,
        same_sets, votes,
    } }
}

mod log_core_world {
    use kvs_rng::log::core::world::{
        Bounds, Envelope, History, Node, PROPERTIES, Setting, Step, Value, World, node,
    };

    fields! { Bounds {
        take_overs, submits, confirms, crashes, ticks, step_downs, power_losses, wipes, trims,
        passes,
    } }
    fields! { Envelope { from, to, message } }
    fields! { History { committed, done, confirmed, violation, .. } }
    fields! { Node { core, .. } }
    methods! { Node { rows } }
    fields! { Setting {
        rules, limits, stages, nodes, bounds, prelude, owners, links, informed, faulty,
        writes_at_once, repeats, refusals, pages, first_release,
    } }
    methods! { Setting { new } }
    variants! { Step {
        Deliver, Write, TakeOver, Submit, Confirm, Tick, StepDown, Crash, LosePower, Wipe, Trim,
        Pass, Advance, Learn,
    } }
    fields! { Value(0) }
    fields! { World { nodes, network, history, .. } }
    methods! { World { new, steps, take } }
}

mod log_entry {
    use kvs_rng::log::entry::{Entry, Epoch, Payload, Position};

    fields! { Entry<kvs_rng::log::Writes> { layout, position, prev, payload } }
    methods! { Entry<kvs_rng::log::Writes> { size } }
    fields! { Epoch { counter, node, incarnation } }
    methods! { Epoch { none } }
    trait_items! { Payload { size } }
    fields! { Position { epoch, seq } }
    methods! { Position { new, start } }
}

mod membership {
    use kvs_rng::membership::{
        Advert, Config, Counters, GossipKey, Members, Membership, MembershipError, Seen, State,
        Timing,
    };

    fields! { Advert { layout_version, layout_digest } }
    fields! { Config { node, incarnation, cluster, keys, bind, advertise, seeds, timing } }
    methods! { Config { new } }
    fields! { Counters {
        received, sent, unsent, foreign, malformed, misaddressed, impostors, crowded, renewals,
        faults, ..
    } }
    methods! { GossipKey { derive } }
    methods! { Membership {
        add_seeds, address, advertise, bound_address, counters, is_up, leave, members, start,
        subscribe,
    } }
    variants! { MembershipError { Config, Bind, .. } }
    fields! { Seen { address, incarnation, state, advert } }
    variants! { State { Up, Suspect } }
    fields! { Timing {
        probe_period, probe_timeout, suspicion, gossip_period, announce_period, retry_period,
        seed_period, advert_period, ..
    } }
}

mod node {
    use kvs_rng::node::{
        COLLECTION, CollectionPace, DiskStatus, Exposed, MemberStatus, Node, NodeConfig, NodeError,
        READ_LEASE, RELAY, Release, RingState, SCRUB_INTERVAL, Status, StopBlocker, StoppedNode,
        Unready,
    };

    use kvs_rng::node::{ClusterKeyError, KeyFingerprint, KeyFingerprints};

    use kvs_rng::node::{OverdueTransaction, TransactionReport};

    fields! { OverdueTransaction { id, age, home, has_majority, down, endangered, has_all_intents, names, .. } }
    fields! { TransactionReport { intents, oldest_age, overdue, outcomes, unanswered, .. } }
    methods! { Node { local_transactions, transactions } }
    variants! { ClusterKeyError { Invalid, Unprotected, NotAccepted, StillInUse, .. } }
    fields! { KeyFingerprints { sending, alternates, .. } }
    methods! { Node {
        can_serve, cluster_keys, has_level, reaches_entities, reset_clock, resume_time,
        set_cluster_keys, trust_own_clock, upgrade_to,
    } }
    fields! { CollectionPace { every, rows } }
    fields! { DiskStatus {
        stall, has_stepped_down, oldest_read, oldest_write, oldest_sync, last_sync_age, damage,
        is_repair_blocked, damaged_buckets, unreadable, damage_found, rebuilds, waits_for,
        is_scrub_pending, scrubs, scrubbed_bytes, scrubbed_at_ms, scrub_error, ..
    } }
    fields! { Exposed { address } }
    methods! { Exposed { check } }
    fields! { MemberStatus {
        id, name, address, zone, weight, state, incarnation, votes, is_leaving, share, hints, ..
    } }
    methods! { Node {
        abort_restore, accept_loss, address, cancel, compact, disk, disks, entities, env, failed,
        forecast, id, keep_snapshot, keep_stopped, layout, leave, logs, member, owners, place,
        placing, problems, read_snapshot, ready, release_snapshot, releases, remove, resume_writes,
        ring, scrub, set_loading, set_quorum, set_states, shutdown, snapshots_held, start, status,
        stop_blockers, stop_writes, store, stored_level, take_snapshot, traffic, upgrade,
        voter_warning,
    } }
    fields! { NodeConfig {
        durable, network, env, name, cluster_name, listen, advertise, join, quorum,
        allow_weak_quorum, hashing, virtual_nodes, level, zone, weight, resolver, gather_timeout,
        keep_alive, read_lease, transfer_rate, collections, log_limits, allow_unprotected, security,
        gossip_keys, boot_id, timing, consensus, disk_patience, saver_silence, log_retention,
        version, bootstrap, replace_by_name, scrub_interval, ..
    } }
    methods! { NodeConfig { new(&str, _), protect, protect_with } }
    variants! { NodeError {
        Store, Embedded, NoNode, LostIdentity, LostAlone, Entering, Recover, Exposed, ReadLease,
        OtherCluster, MixedFolder, Removed, Differs, Quorum, Layout, Transport, Membership,
        Consensus, Found, Refused, JoinsItself, RunsElsewhere, Join, Update, SkipsRelease,
        FormerCluster, ..
    } }
    fields! { Release { version, level, .. } }
    fields! { Status {
        node, cluster, cluster_name, layout_version, layout_digest, level, quorum, warning, buckets,
        has_groups, state, leader, condition, buckets_to_recover, logs_in_doubt, moving, moving_for,
        moving_waits_for, saver, members, unavailable_buckets, voter_warning, zone_warning, ..
    } }
    variants! { StopBlocker {
        Unreachable, Recovering, Logs, Hints, Rebalancing, NoRedundancy, Level, DiskStalled,
        DiskDamaged, ..
    } }
    methods! { StoppedNode { force_voters, id, layout, open } }
    variants! { Unready {
        Store, Consensus, ConsensusWaits, Left, Apart, CutOff, OldFolder, LostWrites, Recovering,
        CatchingUp, Changing, Ring, Entities, Minority, Upgrading, DiskStalled, DiskDamaged,
        AwaitsCopies, ..
    } }
}

mod peers {
    use kvs_rng::peers::{Layouts, PeerError, Peers};

    trait_items! { Layouts { current, fetch_newer, has_level, is_open } }
    fields! { PeerError { sent, reason } }
    trait_items! { Peers { call, is_up, protocol, check_supports_transactions } }
}

mod replica {
    use std::future::Ready as Done;

    use kvs_rng::replica::{
        Agreement, Condition, DOTS_RESERVED, EncodedItem, Estimate, Fence, Found, Item, LEAVES,
        LastWrite, Leaves, PAGE_BYTES_MAX, Part, Replica, ReplicaError, Stay, Stored, Write,
        boot_id, ended_synced,
    };

    variants! { Agreement { Same, Outdated, Behind } }
    methods! { Agreement { of } }
    variants! { Condition { Clean, Recovering, CatchingUp, OldFolder } }
    fields! { EncodedItem { key, versions } }
    fields! { Estimate { rows, ended, minters } }
    methods! { Fence { change, stay, unchanged::<(), Done<()>>(_, _, fn() -> _) } }
    fields! { Found<String> { found, next } }
    fields! { Item { key, versions } }
    fields! { LastWrite { counter, bucket, key } }
    methods! { Leaves { differing, sum, sums, total } }
    fields! { Part { leaves, after, upto } }
    methods! { Replica {
        begin_with_nothing, buckets_held, check_last_write, clock, close, collect, compared,
        condition, digests, estimate_ended, fence, forget, found_old_folder, get, has_found_loss,
        hold_if_empty, is_empty, is_failing, is_joining, is_whole, joined, keys, last_write_of,
        leaf, mark, may_mint, mint, mint_unsynced, node, note_compared, open, page, recovered,
        recovered_all, rehash, release, remove_collected, row_digests, rows_but, scan, set_joining,
        settle, store, store_and_tell, sum, sync_all, synced, try_writing,
    } }
    variants! { ReplicaError {
        Limit, ClockAhead, OldFolder, Recovering, Joining, Held, Closed, NotBegun, Store, ..
    } }
    methods! { ReplicaError { is_of_this_node, is_retryable, outcome } }
    fields! { Stored { is_changed, more } }
    fields! { Write { clustering, value, expires_at_ms, seen } }
    methods! { Write { delete(&str), put(&str, &str) } }
}

mod transport {
    use kvs_rng::transport::{
        CALLS_IN_FLIGHT_MAX, CallError, Channel, Config, ConfigError, ConnectError, Door, Fault,
        HANDSHAKES_MAX, PROTOCOL, Peer, PeerCounters, REQUEST_BYTES_IN_FLIGHT_MAX, Reason,
        Security, Service, StartError, Target, Transport, UNSENT_BYTES_MAX,
    };

    variants! { CallError { NotSent, Lost, Fault, .. } }
    methods! { CallError { was_sent } }
    fields! { Config {
        listen, advertise, node, incarnation, cluster_name, cluster, protocols, features, security,
        connections_max, requests_in_flight_max, connect_timeout, handshake_timeout, keep_alive,
        back_off_min, back_off_max, door, ..
    } }
    methods! { Config { new(_, _, &str, _) } }
    variants! { ConnectError { Timeout, Io, Handshake, Broken, .. } }
    trait_items! { Door { let_in, turned_away } }
    fields! { Fault { code, message } }
    methods! { Fault { ANSWER_TOO_LARGE, MESSAGE_MAX, PANICKED, RESERVED, new(_, &str) } }
    fields! { PeerCounters { frames_in, frames_out, bytes_in, bytes_out, errors } }
    variants! { Reason {
        Unreachable, WrongNode, Busy, TooLarge, Deadline, Ended, Declined, ShuttingDown, ..
    } }
    trait_items! { Service { call } }
    variants! { StartError { Config, Listen, .. } }
    fields! { Target { id, address } }
    methods! { Transport {
        call, close, counters, has_failed, local_address, look, peer, set_cluster, set_protocol_min,
        shutdown, start,
    } }
}

mod transport_frame {
    use kvs_rng::transport::frame::{
        Decoder, FRAME_MAX, Frame, FrameError, HANDSHAKE_FRAME_MAX, HEADER, Kind,
    };

    methods! { Decoder { is_between_frames, new, set_limit, take } }
    fields! { Frame { kind, id, code, body } }
    methods! { Frame { bare, encode, encode_header, wire_len } }
    variants! { FrameError { Length, Kind, Unexpected, Truncated, Silent, Io, .. } }
    variants! { Kind { Hello, Accept, Refuse, Request, Answer, Fault, Decline, Ping, GoAway } }
}

mod transport_handshake {
    use kvs_rng::transport::handshake::{
        CLUSTER_NAME_MAX, Cause, Channel, HandshakeError, Hello, Peer, REFUSAL_MAX, Refusal,
    };

    variants! { Cause { ClusterName, Cluster, Protocol, Itself, Copy, OldFolder, Other, .. } }
    variants! { Channel { Control, Bulk } }
    variants! { HandshakeError { Refused, RefusedByPeer, Secure, NotANode, Ended, Timeout, .. } }
    fields! { Hello {
        protocol_min, protocol_max, features, cluster_name, cluster, node, incarnation, address,
        channel,
    } }
    methods! { Hello { decode } }
    fields! { Peer { node, incarnation, address, cluster, protocol, features, channel, .. } }
    fields! { Refusal { cause, reason } }
}

mod transport_secure {
    use kvs_rng::transport::secure::{SecureError, Security};

    variants! { SecureError { KeyDiffers, NoKey, OtherPort, Tls, Ended, .. } }
    variants! { Security { Plain, Noise, Tls, .. } }
    methods! { Security { connecting, listening } }
}

mod transport_secure_noise {
    use kvs_rng::transport::secure::noise::{ClusterKeys, KEY_MIN, KEYS_MAX, KeyError};

    methods! { ClusterKeys { new::<String>(Vec<_>) } }
    variants! { KeyError { Count, Short, .. } }
}

mod transport_secure_tls {
    use kvs_rng::transport::secure::tls::{CertificateError, Certificates, SERVER_NAME};

    fields! { CertificateError { what, problem } }
    methods! { Certificates { from_pem, reload } }
}

mod version {
    use kvs_rng::version::{
        AHEAD_MAX, CausalToken, ClockAhead, Dot, HybridClock, LastWriteWins, MINTERS_MAX, Merge,
        NODES_MAX, Read, Resolved, Resolver, SIBLINGS_BYTES_MAX, SIBLINGS_MAX, SIBLINGS_READ_MAX,
        Sibling, Timestamp, VectorError, VersionVector, Versions, WriteError,
    };

    methods! { CausalToken { as_bytes, from_bytes(&str), new, seen } }
    fields! { ClockAhead { stamp, ahead_ms, limit_ms } }
    fields! { Dot { node, counter } }
    methods! { Dot { new } }
    methods! { HybridClock { check, new, now, observe } }
    methods! { Merge<fn(&kvs::Key, &[&[u8]]) -> Vec<u8>> { new } }
    fields! { Read { values, token } }
    variants! { Resolved { Absent, Sibling, Merged } }
    methods! { Resolved { into_value, live, value } }
    trait_items! { Resolver { resolve } }
    fields! { Sibling { dot, timestamp, expires_at_ms, value } }
    methods! { Sibling { is_tombstone, live_value, new(_, _, &str), tombstone, value_len } }
    methods! { Timestamp { from_bits, from_ms, logical, ms, next, to_bits } }
    variants! { VectorError { Limit, Entry, .. } }
    methods! { VersionVector { add, counter, covers, descends, is_empty, iter, join, len } }
    methods! { Versions {
        context, decode, descends, digest, encode, encode_into, encoded_len, has_ended, has_seen,
        into_parts, into_read, is_deleted, is_empty, is_full, join, live, siblings, write,
    } }
    variants! { WriteError { Limit, DotUsed, .. } }
}
