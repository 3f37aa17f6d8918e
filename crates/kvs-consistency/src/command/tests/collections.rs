//! The commands that release 0.1.1 added, mostly for collections and boards.

use super::*;

#[test]
fn putting_back_has_a_stable_encoding() {
    use kvs_collections::list::{End, ListCommand};
    use kvs_collections::set::SetCommand;

    let item = || Bytes(b"i".to_vec());
    let list = ListCommand::PutBack { end: End::Back, elements: vec![item()] };
    let zset = ZSetCommand::PutBack { members: vec![(item(), 0.5)] };
    let commands: [(_, &[u8]); 3] = [
        (Command::List(list), &[1, 26, 11, 1, 1, 1, b'i']),
        (Command::Set(SetCommand::PutBack { members: vec![item()] }), &[1, 27, 8, 1, 1, b'i']),
        (Command::ZSet(zset), &[1, 23, 13, 1, 1, b'i', 0, 0, 0, 0, 0, 0, 0xE0, 0x3F]),
    ];
    for (command, bytes) in commands {
        assert_eq!(command.to_bytes().unwrap(), bytes);
    }
}

#[test]
fn builds_have_a_stable_encoding() {
    use crate::protocol::BuildCommand::*;

    let (id, byte) = (7, |byte| Bytes(vec![byte]));
    let steps: [(_, &[u8]); 9] = [
        (Begin, &[0]),
        (
            Claim { id, rows: vec![0x90]..vec![0x91], is_exclusive: true },
            &[1, 7, 1, 0x90, 1, 0x91, 1],
        ),
        (Add { id, rows: vec![(byte(8), byte(9))] }, &[2, 7, 1, 1, 8, 1, 9]),
        (Run { id, command: byte(8) }, &[3, 7, 1, 8]),
        (Swap { id, expiry: None }, &[4, 7, 0]),
        (Keep { id }, &[5, 7]),
        (Abort { id }, &[6, 7]),
        (Fence { holder: 7 }, &[7, 7]),
        (Unfence { holder: 7 }, &[8, 7]),
    ];
    for (step, bytes) in steps {
        let command = Command::Build(step);
        assert_eq!(command.to_bytes().unwrap(), [&[1, 28], bytes].concat());
    }
    let record = kvs_core::internal::staging::Staged::garbage(id, vec![0x90]..vec![0x91]);
    assert_eq!(kvs_core::Value::to_bytes(&record).unwrap(), [1, 1, 7, 0, 1, 0x90, 1, 0x91, 1, 0]);
}

#[test]
fn corrections_and_leagues_have_a_stable_encoding() {
    use board::{Alteration, Correction, League, Mode, Movement, PeriodKind};
    use kvs_sort::internal::{LeagueQuery, Placement, Restored};

    let (member, period, is_after_roll) = (|| OrderedBytes(vec![9]), None, true);
    let submission = || board::Submission::new(member(), vec![board::Number::Int(-2)]);
    let league = |query| BoardCommand::League { period, query, is_after_roll };
    let rules = board::Rules::new([board::Column::int("p")])
        .keep(10)
        .period_kinds([PeriodKind::Yearly, PeriodKind::Weekly, PeriodKind::Hourly])
        .start("aug,3,fri,06:09".parse().unwrap())
        .league(League::new(8).tiers(3).promote(2).relegate(1))
        .closings("f");
    let correction = Correction::new(Mode::Best, [Period::HOUR]).create(true);
    let all =
        <board::PeriodInfo as kvs_core::Value>::from_bytes(b"\x01\x01\x03all\x02\x07\0\0").unwrap();
    let placement = Some(Placement { tier: 3, cohort: 4, rank: 5, movement: Some(Movement::Down) });
    let entries = vec![Restored { position: 6, submission: submission(), placement }];
    let queries = vec![Query::Page { rank: 2, limit: 3 }];
    let commands: [(_, &[u8]); _] = [
        (
            BoardCommand::Declare { rules },
            b"\0\x01\x01p\0\0\0\x01\x02\x03UTC\x0A\x02\0\x01\
              \x02\0\x06\x02\x05\x07\x02\x04\x06\x09\x01\x08\x03\x02\x01\x01\x01f",
        ),
        (
            BoardCommand::SubmitUnranked {
                period,
                mode: Mode::Add,
                submissions: vec![submission()],
            },
            &[15, 0, 1, 1, 1, 9, 1, 0, 3, 0],
        ),
        (
            BoardCommand::Correct { correction, submissions: Vec::new() },
            b"\x10\x02\x01\x04hour\x01\0",
        ),
        (BoardCommand::Alter(Alteration::default().keep(5).limit(None)), &[17, 1, 5, 1, 0]),
        (BoardCommand::Trim, &[18]),
        (BoardCommand::SetData { period, member: member(), data: vec![7] }, &[19, 0, 1, 9, 1, 7]),
        (BoardCommand::Erase { member: member() }, &[20, 1, 9]),
        (BoardCommand::Find { member: member(), from: None }, &[21, 1, 9, 0]),
        (BoardCommand::Describe { is_after_roll }, &[22, 1]),
        (
            BoardCommand::ReadAll { period, ranks: RankStyle::Shared, queries, is_after_roll },
            &[23, 0, 1, 1, 0, 2, 3, 1],
        ),
        (league(LeagueQuery::Cohort { member: member() }), &[24, 0, 0, 1, 9, 1]),
        (league(LeagueQuery::Result { member: member() }), &[24, 0, 1, 1, 9, 1]),
        (league(LeagueQuery::Results { cursor: 4, limit: 5 }), &[24, 0, 2, 4, 5, 1]),
        (league(LeagueQuery::Tiers { after: Some(member()) }), &[24, 0, 3, 1, 1, 9, 1]),
        (
            BoardCommand::RestoreEntries { period: Box::new(all), revision: 8, entries },
            b"\x19\x03all\x02\x07\0\0\x08\x01\x06\x01\x09\x01\0\x03\0\x01\x03\x04\x05\x01\x02",
        ),
        (BoardCommand::RestoreTiers { tiers: vec![(member(), 2)] }, &[26, 1, 1, 9, 2]),
    ];
    let commands =
        commands.map(|(command, bytes)| (Command::Board(command), [&[1, 22], bytes].concat()));
    let erase = Command::Leaderboard(LeaderboardCommand::Erase { member: member() });
    for (command, bytes) in commands.into_iter().chain([(erase, vec![1, 3, 12, 1, 9])]) {
        assert_eq!(command.to_bytes().unwrap(), bytes, "{command:?}");
        assert_eq!(Command::from_bytes(&bytes).unwrap(), command);
    }
}
