//! Tests of the wire format of commands.

mod additions;
mod collections;
mod leagues;

use std::ops::Bound;
use std::time::Duration;

use kvs_collections::Integers;
use kvs_collections::hash::HashCommand;
use kvs_collections::register::{Condition, RegisterCommand};
use kvs_collections::string::{BitField, BitFieldOp, BitRange, Overflow, RangeUnit, StringCommand};
use kvs_collections::zset::{AddCondition, ZRange, ZSetCommand};
use kvs_core::codec::Bytes;
use kvs_core::codec::ordered::OrderedBytes;
use kvs_core::entity::Place;
use kvs_core::entity::expiry::{Expiry, ExpiryCondition};
use kvs_core::entity::outbox::Receipt;
use kvs_feed::{
    Eid, EntryRef, FeedCommand, FeedItem, FeedPosition, FeedRange, FeedStart, Retention,
};
use kvs_sort::board::{self, BoardCommand, Period, Query, RankStyle};
use kvs_sort::table::{
    Column, ColumnType, Digest, Find, Indexes, Replacement, TableCommand, TableKey,
};
use kvs_sort::{LeaderboardCommand, SortedCommand, Standing};
use proptest::prelude::*;
use xxhash_rust::xxh3::xxh3_128;

use super::*;
use crate::protocol::{
    Follower, LeaseCommand, LedgerCommand, Mark, Several, Together, Watched, WholeCommand,
};

/// Returns one command of each kind with its bytes, which must never change.
fn fixture() -> Vec<(Command, Vec<u8>)> {
    let (eid, limit) = (Eid(300), 16);
    let entry = || Bytes(vec![1, 1, 7]);
    let key = || OrderedBytes(vec![0, 9]);
    let feed = Command::Feed;
    let sorted = Command::Sorted;
    let board = Command::Leaderboard;
    let register = Command::Register;
    let table = Command::Table;
    let hash = Command::Hash;
    let ledger = Command::Ledger;
    let whole = Command::Whole;
    let field = || Bytes(vec![b'f']);
    let yes = || TableKey::new(&true).unwrap();
    let half = [0, 0, 0, 0, 0, 0, 0xE0, 0x3F];
    vec![
        (Command::TypeOf, vec![1, 0]),
        (feed(FeedCommand::Add { entry: entry() }), vec![1, 1, 0, 3, 1, 1, 7]),
        (feed(FeedCommand::Remove { eid }), vec![1, 1, 1, 0xAC, 2]),
        (feed(FeedCommand::RemoveAfter { eid }), vec![1, 1, 2, 0xAC, 2]),
        (feed(FeedCommand::Clear), vec![1, 1, 3]),
        (feed(FeedCommand::Cleanup), vec![1, 1, 4]),
        (feed(FeedCommand::Get { eid }), vec![1, 1, 5, 0xAC, 2]),
        (feed(FeedCommand::Page { from: Some(eid), limit }), vec![1, 1, 6, 1, 0xAC, 2, 16]),
        (feed(FeedCommand::Prev { eid }), vec![1, 1, 7, 0xAC, 2]),
        (feed(FeedCommand::Len), vec![1, 1, 8]),
        (
            feed(FeedCommand::AddAll { entries: vec![entry(), entry()] }),
            vec![1, 1, 9, 2, 3, 1, 1, 7, 3, 1, 1, 7],
        ),
        (feed(FeedCommand::Newer { eid, limit }), vec![1, 1, 10, 0xAC, 2, 16]),
        (sorted(SortedCommand::Insert { element: key() }), vec![1, 2, 0, 2, 0, 9]),
        (sorted(SortedCommand::Remove { element: key() }), vec![1, 2, 1, 2, 0, 9]),
        (sorted(SortedCommand::Clear), vec![1, 2, 2]),
        (sorted(SortedCommand::Cleanup), vec![1, 2, 3]),
        (sorted(SortedCommand::Contains { element: key() }), vec![1, 2, 4, 2, 0, 9]),
        (
            sorted(SortedCommand::Page {
                start: Bound::Unbounded,
                end: Bound::Excluded(key()),
                descending: true,
                limit,
            }),
            vec![1, 2, 5, 0, 2, 2, 0, 9, 1, 16],
        ),
        (sorted(SortedCommand::Len), vec![1, 2, 6]),
        (sorted(SortedCommand::InsertAll { elements: vec![key()] }), vec![1, 2, 7, 1, 2, 0, 9]),
        (
            board(LeaderboardCommand::Set { member: key(), score: 0.5 }),
            [&[1, 3, 0, 2, 0, 9][..], &half].concat(),
        ),
        (
            board(LeaderboardCommand::Add { member: key(), delta: 0.5 }),
            [&[1, 3, 1, 2, 0, 9][..], &half].concat(),
        ),
        (board(LeaderboardCommand::Remove { member: key() }), vec![1, 3, 2, 2, 0, 9]),
        (board(LeaderboardCommand::Clear), vec![1, 3, 3]),
        (board(LeaderboardCommand::Cleanup), vec![1, 3, 4]),
        (board(LeaderboardCommand::Score { member: key() }), vec![1, 3, 5, 2, 0, 9]),
        (board(LeaderboardCommand::Rank { member: key() }), vec![1, 3, 6, 2, 0, 9]),
        (board(LeaderboardCommand::Around { member: key(), n: 5 }), vec![1, 3, 7, 2, 0, 9, 5]),
        (board(LeaderboardCommand::From { rank: 300, limit }), vec![1, 3, 8, 0xAC, 2, 16]),
        (
            board(LeaderboardCommand::Below {
                line: Standing { rank: 1, member: key(), score: 0.5 },
                limit,
            }),
            [&[1, 3, 9, 1, 2, 0, 9][..], &half, &[16]].concat(),
        ),
        (board(LeaderboardCommand::Len), vec![1, 3, 10]),
        (
            board(LeaderboardCommand::SetAll { scores: vec![(key(), 0.5)] }),
            [&[1, 3, 11, 1, 2, 0, 9][..], &half].concat(),
        ),
        (register(RegisterCommand::Get), vec![1, 4, 0]),
        (register(RegisterCommand::Exists), vec![1, 4, 1]),
        (
            register(RegisterCommand::Set {
                value: entry(),
                condition: Condition::IfAbsent,
                returning: true,
            }),
            vec![1, 4, 2, 3, 1, 1, 7, 1, 1],
        ),
        (register(RegisterCommand::Delete { returning: false }), vec![1, 4, 3, 0]),
        (
            register(RegisterCommand::CompareAndSet { expected: None, new: Some(entry()) }),
            vec![1, 4, 4, 0, 1, 3, 1, 1, 7],
        ),
        (
            register(RegisterCommand::Increment { by: -2, integers: Integers::Decimal }),
            vec![1, 4, 5, 3, 1],
        ),
        (
            register(RegisterCommand::SetUntil {
                value: entry(),
                condition: Condition::Always,
                returning: false,
                expiry: Expiry::After(Duration::new(300, 5)),
            }),
            vec![1, 4, 6, 3, 1, 1, 7, 0, 0, 2, 0xAC, 2, 5],
        ),
        (
            register(RegisterCommand::Expire {
                expiry: Expiry::AtMs(300),
                condition: ExpiryCondition::IfEarlier,
                returning: true,
            }),
            vec![1, 4, 7, 3, 0xAC, 2, 4, 1],
        ),
        (register(RegisterCommand::Lifetime), vec![1, 4, 8]),
        (Command::Hold, vec![1, 6]),
        (Command::At { moment: 300, query: Bytes(vec![1, 1, 8]) }, vec![1, 7, 0xAC, 2, 3, 1, 1, 8]),
        (Command::Vacate { kind: "set".to_owned() }, vec![1, 8, 3, b's', b'e', b't']),
        (Command::Watch, vec![1, 9]),
        (
            Command::Together(Together {
                names: vec![Bytes(vec![5])],
                unchanged: vec![(Bytes(vec![5]), Watched { number: 300, exists: true })],
                commands: vec![(Bytes(vec![5]), Bytes(vec![1, 0]))],
                is_last: true,
            }),
            vec![1, 10, 1, 1, 5, 1, 1, 5, 0xAC, 2, 1, 1, 1, 5, 2, 1, 0, 1],
        ),
        (Command::Become { other: Bytes(vec![5]), is_moved: true }, vec![1, 11, 1, 5, 1]),
        (
            Command::Names {
                prefix: Bytes(vec![7]),
                place: Place { part: 300, after: vec![8, 9] },
                limit,
            },
            vec![1, 12, 1, 7, 0xAC, 2, 2, 8, 9, 16],
        ),
        (
            table(TableCommand::DeclareOutdated {
                indexes: Indexes::new().unique(["a"]).key(["b"]),
            }),
            vec![1, 13, 0, 1, 1, b'b', 1, 1, 1, b'a', 1],
        ),
        (
            table(TableCommand::Put { records: vec![(yes(), entry())] }),
            vec![1, 13, 1, 1, 2, 1, 1, 3, 1, 1, 7],
        ),
        (table(TableCommand::Delete { keys: vec![yes()] }), vec![1, 13, 2, 1, 2, 1, 1]),
        (table(TableCommand::Clear), vec![1, 13, 3]),
        (table(TableCommand::Cleanup), vec![1, 13, 4]),
        (table(TableCommand::Get { key: yes() }), vec![1, 13, 5, 2, 1, 1]),
        (
            table(TableCommand::Find {
                find: Find::by(["a"])
                    .equal(&true)
                    .and_then(|find| find.range(..true))
                    .unwrap()
                    .after(Bytes(vec![9]))
                    .limit(limit),
                or_digits: true,
            }),
            vec![1, 13, 6, 1, 1, b'a', 2, 1, 1, 0, 2, 2, 1, 1, 1, 1, 9, 0, 16, 1],
        ),
        (table(TableCommand::Info), vec![1, 13, 7]),
        (table(TableCommand::Build), vec![1, 13, 8]),
        (
            table(TableCommand::DropIndex { fields: vec!["a".to_owned()] }),
            vec![1, 13, 9, 1, 1, b'a'],
        ),
        (table(TableCommand::Check { after: Some(Bytes(vec![9])) }), vec![1, 13, 10, 1, 1, 9]),
        (table(TableCommand::Older { version: 300, after: None }), vec![1, 13, 11, 0xAC, 2, 0]),
        (
            table(TableCommand::Replace {
                records: vec![Replacement {
                    key: yes(),
                    unchanged: Digest::of(&entry()),
                    record: entry(),
                }],
            }),
            [&[1, 13, 12, 1, 2, 1, 1][..], &xxh3_128(&[1, 1, 7]).to_be_bytes(), &[3, 1, 1, 7]]
                .concat(),
        ),
        (
            Command::Several(Several {
                is_query: true,
                commands: vec![(Bytes(vec![5]), Bytes(vec![1, 0]))],
            }),
            vec![1, 14, 1, 1, 1, 5, 2, 1, 0],
        ),
        (
            table(TableCommand::Follow { index: "i".to_owned(), from: 300 }),
            vec![1, 13, 13, 1, b'i', 0xAC, 2],
        ),
        (table(TableCommand::Unfollow { index: "i".to_owned() }), vec![1, 13, 14, 1, b'i']),
        (table(TableCommand::Changes { index: "i".to_owned() }), vec![1, 13, 15, 1, b'i']),
        (
            table(TableCommand::Seen {
                index: "i".to_owned(),
                number: 300,
                moment: 5,
                last: yes(),
            }),
            vec![1, 13, 16, 1, b'i', 0xAC, 2, 5, 2, 1, 1],
        ),
        (table(TableCommand::Columns), vec![1, 13, 17]),
        (
            table(TableCommand::DeclareColumns {
                types: [("a".to_owned(), Column::declared(ColumnType::Date))].into(),
            }),
            vec![1, 13, 18, 1, 1, b'a', 3, 1, 0, 0, 0, 0],
        ),
        (hash(HashCommand::Get { fields: vec![field()] }), vec![1, 15, 0, 1, 1, b'f']),
        (
            hash(HashCommand::Page { from: 300, limit, with_values: true }),
            vec![1, 15, 1, 0xAC, 2, 16, 1],
        ),
        (hash(HashCommand::Len), vec![1, 15, 2]),
        (
            hash(HashCommand::Put { fields: vec![(field(), entry())] }),
            vec![1, 15, 3, 1, 1, b'f', 3, 1, 1, 7],
        ),
        (hash(HashCommand::Delete { fields: vec![field()] }), vec![1, 15, 4, 1, 1, b'f']),
        (
            hash(HashCommand::CompareAndSet { field: field(), expected: None, new: Some(entry()) }),
            vec![1, 15, 5, 1, b'f', 0, 1, 3, 1, 1, 7],
        ),
        (
            hash(HashCommand::Increment { field: field(), by: -2, integers: Integers::Encoded }),
            vec![1, 15, 6, 1, b'f', 3, 0],
        ),
        (hash(HashCommand::Clear { reserved: 0 }), vec![1, 15, 7, 0]),
        (
            hash(HashCommand::Expire {
                expiry: Expiry::AtMs(300),
                condition: ExpiryCondition::IfNone,
            }),
            vec![1, 15, 8, 3, 0xAC, 2, 1],
        ),
        (hash(HashCommand::Lifetime), vec![1, 15, 9]),
        (
            ledger(LedgerCommand::Follow {
                follower: Follower { index: "i".to_owned(), number: 300, prefixes: vec![field()] },
                place: Some(Place { part: 300, after: vec![7] }),
            }),
            vec![1, 16, 0, 1, b'i', 0xAC, 2, 1, 1, b'f', 1, 0xAC, 2, 1, 7],
        ),
        (ledger(LedgerCommand::Unfollow { index: "i".to_owned() }), vec![1, 16, 1, 1, b'i']),
        (ledger(LedgerCommand::Marked { number: 300 }), vec![1, 16, 2, 0xAC, 2]),
        (
            ledger(LedgerCommand::Seen {
                number: 300,
                marks: vec![Mark { stamp: 300, name: field() }],
            }),
            vec![1, 16, 3, 0xAC, 2, 1, 0xAC, 2, 1, b'f'],
        ),
        (whole(WholeCommand::Read { after: Some(field()) }), vec![1, 17, 0, 1, 1, b'f']),
        (whole(WholeCommand::Clear), vec![1, 17, 1]),
        (
            whole(WholeCommand::Write { rows: vec![(field(), entry())] }),
            vec![1, 17, 2, 1, 1, b'f', 3, 1, 1, 7],
        ),
        (
            whole(WholeCommand::Put { rows: vec![(field(), entry())] }),
            vec![1, 17, 3, 1, 1, b'f', 3, 1, 1, 7],
        ),
        (whole(WholeCommand::Begin { load: Some(300) }), vec![1, 17, 4, 1, 0xAC, 2]),
        (
            whole(WholeCommand::Add { load: 300, rows: vec![(field(), entry())] }),
            vec![1, 17, 5, 0xAC, 2, 1, 1, b'f', 3, 1, 1, 7],
        ),
        (
            whole(WholeCommand::Replace { rows: vec![(field(), entry())] }),
            vec![1, 17, 6, 1, 1, b'f', 3, 1, 1, 7],
        ),
        (Command::Lease(LeaseCommand::Acquire(Together::default())), vec![1, 18, 0, 0, 0, 0, 0]),
        (
            Command::Lease(LeaseCommand::Step { id: 300, step: Together::default() }),
            vec![1, 18, 1, 0xAC, 2, 0, 0, 0, 0],
        ),
        (Command::Lease(LeaseCommand::Release { id: 300 }), vec![1, 18, 2, 0xAC, 2]),
        (Command::Count { place: Place { part: 300, after: vec![8] } }, vec![1, 19, 0xAC, 2, 1, 8]),
        (Command::Flush, vec![1, 20]),
        (Command::Key(KeyCommand::Delete), vec![1, 21, 0]),
        (
            Command::Key(KeyCommand::Expire {
                kind: Some("f".to_owned()),
                expiry: Expiry::AtMs(300),
                condition: ExpiryCondition::IfAny,
            }),
            vec![1, 21, 1, 1, 1, b'f', 3, 0xAC, 2, 2],
        ),
        (Command::Key(KeyCommand::Lifetime { kind: None }), vec![1, 21, 2, 0]),
        (
            Command::Key(KeyCommand::Overwrite {
                header: field(),
                must_exist: true,
                expiry: Expiry::Kept,
            }),
            vec![1, 21, 3, 1, b'f', 1, 1],
        ),
    ]
}

/// Like [`fixture`], for the commands on parts of a string.
fn string_fixture() -> [(Command, Vec<u8>); 7] {
    let string = |command| Command::Register(RegisterCommand::String(command));
    let (one, field) = (|| Bytes(vec![b'1']), BitField::signed(300, 5).unwrap());
    let ops = [
        BitFieldOp::Get,
        BitFieldOp::Set(-2, Overflow::Saturate),
        BitFieldOp::Increment(1, Overflow::Fail),
    ];
    let range = BitRange { start: 1, end: Some(-1), unit: RangeUnit::Bit };
    [
        (string(StringCommand::Append(one())), vec![1, 4, 9, 0, 1, b'1']),
        (string(StringCommand::SetRange { offset: 7, bytes: one() }), vec![1, 4, 9, 1, 7, 1, b'1']),
        (string(StringCommand::IncrementFloat(one())), vec![1, 4, 9, 2, 1, b'1']),
        (
            string(StringCommand::BitFields(ops.map(|op| (field, op)).into())),
            vec![1, 4, 9, 3, 3, 0xAC, 2, 5, 1, 0, 0xAC, 2, 5, 1, 1, 3, 1, 0xAC, 2, 5, 1, 2, 2, 2],
        ),
        (string(StringCommand::BitCount(range)), vec![1, 4, 9, 4, 2, 1, 1, 1]),
        (
            string(StringCommand::BitPosition(true, BitRange::default())),
            vec![1, 4, 9, 5, 1, 0, 0, 0],
        ),
        (
            Command::Hash(HashCommand::IncrementFloat { field: Bytes(vec![b'f']), by: one() }),
            vec![1, 15, 10, 1, b'f', 1, b'1'],
        ),
    ]
}

/// Like [`fixture`], for declared boards.
fn board_fixture() -> Vec<(Command, Vec<u8>)> {
    let (member, period, ranks) = (|| OrderedBytes(vec![9]), None, RankStyle::Shared);
    let read = |query| BoardCommand::Read { period, ranks, query, is_after_roll: false };
    let rules = board::Rules::new([board::Column::float("p").low_first()]).keep(10).limit(5);
    let score = || vec![board::Number::Int(-2)];
    let submissions = vec![board::Submission::new(member(), score()).data("d")];
    let (min, max) = (Bound::Included(score()), Bound::Unbounded);
    let restored =
        <board::PeriodInfo as kvs_core::Value>::from_bytes(b"\x01\x01\x03all\x02\x07\0\0").unwrap();
    let commands: [(_, &[u8]); _] = [
        (
            BoardCommand::Restore { period: restored, position: 4, submissions: Vec::new() },
            b"\x0B\x03all\x02\x07\0\0\x04\0",
        ),
        (BoardCommand::Declare { rules }, b"\0\x01\x01p\x01\x01\0\x01\0\x03UTC\x0A\x01\x05"),
        (
            BoardCommand::Submit { period, mode: board::Mode::Best, ranks, submissions },
            &[1, 0, 2, 1, 1, 1, 9, 1, 0, 3, 1, 1, b'd'],
        ),
        (BoardCommand::Remove { period, member: member() }, &[2, 0, 1, 9]),
        (BoardCommand::Clear { period: Some(Period::DAY) }, b"\x03\x01\x03day"),
        (BoardCommand::CloseSeason { period: Period::season(3) }, b"\x04\x08season:3"),
        (BoardCommand::Roll, &[5]),
        (BoardCommand::Rewind { discard: true }, &[12, 1]),
        (BoardCommand::ConfirmOpen { periods: vec![Period::DAY] }, b"\x0A\x01\x03day"),
        (BoardCommand::Cleanup, &[6]),
        (BoardCommand::Outbox(Some(Receipt::Refused([b'i'; 16]))), b"\x07\x01\x01iiiiiiiiiiiiiiii"),
        (BoardCommand::Info { is_after_roll: true }, &[8, 1]),
        (read(Query::Page { rank: 2, limit: 3 }), &[9, 0, 1, 0, 2, 3, 0]),
        (
            read(Query::Around { member: member(), n: 3, is_filled: true }),
            &[9, 0, 1, 1, 1, 9, 3, 1, 0],
        ),
        (read(Query::Among { members: vec![member()] }), &[9, 0, 1, 2, 1, 1, 9, 0]),
        (
            read(Query::Range { min, max, offset: 2, limit: 3 }),
            &[9, 0, 1, 3, 1, 1, 0, 3, 0, 2, 3, 0],
        ),
        (
            read(Query::TopPercent { percent: 0.5, offset: 2, limit: 3 }),
            &[9, 0, 1, 4, 0, 0, 0, 0, 0, 0, 0xE0, 0x3F, 2, 3, 0],
        ),
    ];
    commands.map(|(command, bytes)| (Command::Board(command), [&[1, 22], bytes].concat())).into()
}

/// Like [`fixture`], for Redis sorted sets.
fn zset_fixture() -> [(Command, Vec<u8>); 13] {
    let (member, is_reversed) = (|| Bytes(vec![b'm']), true);
    let condition = AddCondition { may_lower: false, ..AddCondition::default() };
    let range = ZRange::Lex(Bound::Included(member()), Bound::Unbounded);
    let commands: [(_, &[u8]); 13] = [
        (ZSetCommand::Len, &[0]),
        (ZSetCommand::Scores { members: vec![member()] }, &[1, 1, 1, b'm']),
        (ZSetCommand::Rank { member: member(), is_reversed }, &[2, 1, b'm', 1]),
        (
            ZSetCommand::Count { range: ZRange::scores(..0.5) },
            &[3, 1, 0, 2, 0, 0, 0, 0, 0, 0, 0xE0, 0x3F],
        ),
        (
            ZSetCommand::Range { range, is_reversed, offset: 300, limit: 16 },
            &[4, 2, 1, 1, b'm', 0, 1, 0xAC, 2, 16],
        ),
        (ZSetCommand::Scan { from: 300, limit: 16 }, &[5, 0xAC, 2, 16]),
        (ZSetCommand::Sample { count: 16, is_distinct: true }, &[6, 16, 1]),
        (
            ZSetCommand::Add { members: vec![(member(), 0.5)], condition },
            &[7, 1, 1, b'm', 0, 0, 0, 0, 0, 0, 0xE0, 0x3F, 1, 1, 0],
        ),
        (
            ZSetCommand::Increment { member: member(), by: 0.5, condition },
            &[8, 1, b'm', 0, 0, 0, 0, 0, 0, 0xE0, 0x3F, 1, 1, 0],
        ),
        (ZSetCommand::Remove { members: vec![member()] }, &[9, 1, 1, b'm']),
        (ZSetCommand::RemoveRange { range: ZRange::ALL }, &[10, 0, 0, 1]),
        (ZSetCommand::RemoveRest { rest: (member(), member()) }, &[11, 1, b'm', 1, b'm']),
        (ZSetCommand::Pop { count: 16, is_reversed }, &[12, 16, 1]),
    ];
    commands.map(|(command, bytes)| (Command::ZSet(command), [&[1, 23], bytes].concat()))
}

fn list_fixture() -> [(Command, Vec<u8>); 11] {
    use kvs_collections::list::{End, ListCommand, Search};

    let (element, end) = (|| Bytes(b"e".to_vec()), End::Back);
    let search = Search { from: end, skip: 2, count: 3, within: 300 };
    let commands: [(_, &[u8]); 11] = [
        (ListCommand::Len, &[0]),
        (ListCommand::Range { first: 1, last: -1 }, &[1, 2, 1]),
        (ListCommand::Page { from: 300, limit: 16 }, &[2, 0xAC, 2, 16]),
        (ListCommand::Find { element: element(), search }, &[3, 1, b'e', 1, 2, 3, 0xAC, 2]),
        (
            ListCommand::Push { end, elements: vec![element()], must_exist: false },
            &[4, 1, 1, 1, b'e', 0],
        ),
        (ListCommand::Pop { end: End::Front, count: 16 }, &[5, 0, 16]),
        (ListCommand::Set { index: -1, element: element() }, &[6, 1, 1, b'e']),
        (
            ListCommand::Insert { pivot: Bytes(b"p".to_vec()), side: end, element: element() },
            &[7, 1, b'p', 1, 1, b'e'],
        ),
        (ListCommand::Remove { element: element(), from: end, count: 16 }, &[8, 1, b'e', 1, 16]),
        (ListCommand::Trim { first: 1, last: -1 }, &[9, 2, 1]),
        (ListCommand::Cleanup, &[10]),
    ];
    commands.map(|(command, bytes)| (Command::List(command), [&[1, 26], bytes].concat()))
}

fn set_fixture() -> [(Command, Vec<u8>); 8] {
    use kvs_collections::set::SetCommand;

    let members = || vec![Bytes(b"m".to_vec())];
    let commands: [(_, &[u8]); 8] = [
        (SetCommand::Len, &[0]),
        (SetCommand::Contains { members: members() }, &[1, 1, 1, b'm']),
        (SetCommand::Members, &[2]),
        (SetCommand::Scan { from: 300, limit: 16 }, &[3, 0xAC, 2, 16]),
        (SetCommand::Sample { count: 16, is_distinct: true }, &[4, 16, 1]),
        (SetCommand::Add { members: members() }, &[5, 1, 1, b'm']),
        (SetCommand::Remove { members: members() }, &[6, 1, 1, b'm']),
        (SetCommand::Pop { count: 16 }, &[7, 16]),
    ];
    commands.map(|(command, bytes)| (Command::Set(command), [&[1, 27], bytes].concat()))
}

fn timeline_fixture() -> [(Command, Vec<u8>); 5] {
    use kvs_feed::timeline::{TimelineCommand, TimelineCursor};

    let feeds = || vec![Bytes(b"f".to_vec())];
    let cursor = TimelineCursor::new(300, "f", kvs_feed::Eid(2));
    let commands: [(TimelineCommand, &[u8]); 5] = [
        (TimelineCommand::Following, &[0]),
        (TimelineCommand::Marker, &[1]),
        (TimelineCommand::Follow { feeds: feeds() }, &[2, 1, 1, b'f']),
        (TimelineCommand::Unfollow { feeds: feeds() }, &[3, 1, 1, b'f']),
        (TimelineCommand::Mark { cursor }, &[4, 0xAC, 2, 1, b'f', 2]),
    ];
    commands.map(|(command, bytes)| (Command::Timeline(command), [&[1, 24], bytes].concat()))
}

fn stream_fixture() -> [(Command, Vec<u8>); 25] {
    use kvs_collections::stream::{GroupCommand as G, StreamCommand as S, *};

    let (id, text) = (StreamId::new(4, 5), || Bytes(vec![b't']));
    let (ids, after, entries_read) = (|| vec![id], Some(id), Some(6));
    let group = |command| S::Group { name: text(), command };
    let trim = Some(Trim::exact(Keep::Newest(9)));
    let time = Some(DeliveryTime::AtMs(3));
    let options = || {
        Box::new(ClaimOptions { min_idle_ms: 2, time, is_id_only: true, ..ClaimOptions::default() })
    };
    let filter = Box::new(PendingFilter { end: id, limit: 9, ..PendingFilter::default() });
    let entry = PendingEntry { id, consumer: text(), delivered_ms: 3, deliveries: 2 };
    let commands: [(_, &[u8]); 25] = [
        (S::Info, &[0]),
        (S::Range { start: id, end: id, is_reversed: true, limit: 9 }, &[1, 4, 5, 4, 5, 1, 9]),
        (
            S::Add { id: NewId::AtMs(4), fields: vec![(text(), text())], may_create: true, trim },
            &[2, 1, 4, 1, 1, b't', 1, b't', 1, 1, 0, 9, 0, 0],
        ),
        (S::Trim(Trim::approximate(Keep::From(id))), &[3, 1, 4, 5, 1, 1, 0x90, 0x4E]),
        (S::Delete { ids: ids() }, &[4, 1, 4, 5]),
        (
            S::SetLastId { last_id: id, entries_added: Some(6), max_deleted_id: None },
            &[5, 4, 5, 1, 6, 0],
        ),
        (S::Groups, &[6]),
        (
            S::CreateGroup { name: text(), after, entries_read, may_create: false },
            &[7, 1, b't', 1, 4, 5, 1, 6, 0],
        ),
        (S::DestroyGroup { name: text() }, &[8, 1, b't']),
        (group(G::HasUnread), &[9, 1, b't', 0]),
        (group(G::Consumers), &[9, 1, b't', 1]),
        (group(G::Activity), &[9, 1, b't', 12]),
        (group(G::PendingSummary), &[9, 1, b't', 2]),
        (group(G::Pending(filter)), &[9, 1, b't', 3, 0, 0, 4, 5, 0, 0, 9]),
        (
            group(G::Deliver { consumer: text(), limit: 9, needs_ack: true }),
            &[9, 1, b't', 4, 1, b't', 9, 1],
        ),
        (
            group(G::Redeliver { consumer: text(), after: id, limit: 9 }),
            &[9, 1, b't', 5, 1, b't', 4, 5, 9],
        ),
        (group(G::Acknowledge { ids: ids() }), &[9, 1, b't', 6, 1, 4, 5]),
        (
            group(G::Claim { consumer: text(), ids: ids(), options: options() }),
            &[9, 1, b't', 7, 1, b't', 1, 4, 5, 2, 1, 1, 3, 0, 0, 1, 0, 0],
        ),
        (
            group(G::AutoClaim { consumer: text(), start: id, limit: 9, options: options() }),
            &[9, 1, b't', 8, 1, b't', 4, 5, 9, 2, 1, 1, 3, 0, 0, 1, 0, 0],
        ),
        (group(G::Seek { after, entries_read }), &[9, 1, b't', 9, 1, 4, 5, 1, 6]),
        (group(G::CreateConsumer { consumer: text() }), &[9, 1, b't', 10, 1, b't']),
        (group(G::DeleteConsumer { consumer: text() }), &[9, 1, b't', 11, 1, b't']),
        (S::Dump(DumpCursor::default()), &[10, 0, 0, 0]),
        (
            S::Restore { items: vec![StreamItem::Pending { group: text(), entry }] },
            &[11, 1, 4, 1, b't', 4, 5, 1, b't', 3, 2],
        ),
        (S::Cleanup, &[12]),
    ];
    commands.map(|(command, bytes)| (Command::Stream(command), [&[1, 25], bytes].concat()))
}

/// The commands for a feed's keys, edits and retention.
fn feed_fixture() -> [(Command, Vec<u8>); 12] {
    let (entry, key) = (|| Bytes(vec![1, 1, 7]), || "k".to_owned());
    let retention = Retention::default().max_entries(3).max_age(std::time::Duration::from_secs(9));
    let item = FeedItem { eid: Eid(4), time_ms: Some(5), key: None, revision: 2, value: entry() };
    let range = FeedRange::default().since_ms(5).starting_at(Eid(4)).oldest_first();
    let start = FeedStart::After(FeedPosition { epoch: 9, added: 4, logged: 2, trimmed: 1 });
    let (entries, if_head) = (vec![(Some(key()), entry())], Some(Eid(4)));
    let commands: [(_, &[u8]); 12] = [
        (FeedCommand::AddWith { entries, if_head }, &[11, 1, 1, 1, b'k', 3, 1, 1, 7, 1, 4]),
        (FeedCommand::Put { key: key(), entry: entry() }, &[12, 1, b'k', 3, 1, 1, 7]),
        (FeedCommand::Edit { target: Eid(4).into(), entry: entry() }, &[13, 0, 4, 3, 1, 1, 7]),
        (FeedCommand::RemoveItem { target: EntryRef::Key(key()) }, &[14, 1, 1, b'k']),
        (FeedCommand::SetRetention { retention }, &[15, 1, 3, 1, 9, 0]),
        (
            FeedCommand::Restore { items: vec![item], head: Eid(6) },
            &[16, 1, 4, 1, 5, 0, 2, 3, 1, 1, 7, 6],
        ),
        (FeedCommand::Item { target: Eid(4).into() }, &[17, 0, 4]),
        (
            FeedCommand::Read { range, limit: 16, with_values: true },
            &[18, 1, 5, 0, 0, 1, 4, 1, 16, 1],
        ),
        (FeedCommand::Count { range: FeedRange::default(), cap: 8 }, &[19, 0, 0, 0, 0, 8]),
        (FeedCommand::Info, &[20]),
        (FeedCommand::Changes { start, limit: 16 }, &[21, 3, 9, 4, 2, 1, 16]),
        (FeedCommand::Newest, &[22]),
    ];
    commands.map(|(command, bytes)| (Command::Feed(command), [&[1, 1], bytes].concat()))
}

#[test]
fn wire_format_is_stable() {
    for (command, bytes) in fixture()
        .into_iter()
        .chain(string_fixture())
        .chain(board_fixture())
        .chain(zset_fixture())
        .chain(stream_fixture())
        .chain(list_fixture())
        .chain(set_fixture())
        .chain(timeline_fixture())
        .chain(feed_fixture())
    {
        assert_eq!(command.to_bytes().unwrap(), bytes, "{command:?}");
        assert_eq!(Command::from_bytes(&bytes).unwrap(), command);
        let is_listing = matches!(command, Command::Names { .. } | Command::Count { .. });
        assert_eq!(Command::is_listing(&bytes), is_listing);
        assert_eq!(Command::is_lease(&bytes), matches!(command, Command::Lease(_)));
        command.check().unwrap();
        for cut in 0..bytes.len() {
            assert!(Command::from_bytes(&bytes[..cut]).is_err(), "{command:?} cut to {cut}");
        }
        let longer = [&bytes[..], &[0]].concat();
        assert!(Command::from_bytes(&longer).is_err(), "{command:?} and more");
    }
}

proptest! {
    /// Decoding never panics, and a decoded command can be encoded again.
    #[test]
    fn arbitrary_bytes_decode_or_fail(
        kind in 0..32_u8, bytes in prop::collection::vec(any::<u8>(), 0..40),
    ) {
        let bytes = [&[VERSION, kind][..], &bytes].concat();
        if let Ok(command) = Command::from_bytes(&bytes) {
            let written = command.to_bytes().unwrap();
            let again = Command::from_bytes(&written).unwrap();
            // Compare bytes, because NaN is not equal to itself.
            prop_assert_eq!(again.to_bytes().unwrap(), written);
        }
    }
}
