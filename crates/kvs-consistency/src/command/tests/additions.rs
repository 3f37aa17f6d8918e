//! The commands for exact indexes, winners, and the outboxes of deleted entities.

use super::*;

#[test]
fn table_commands_have_a_stable_encoding() {
    for (command, bytes) in [
        (TableCommand::Declare { indexes: Indexes::new() }, &[19, 0, 0][..]),
        (TableCommand::OutdatedIndexes, &[20]),
        (TableCommand::CanonicalKey { key: TableKey::new(&true).unwrap() }, &[21, 2, 1, 1]),
        (TableCommand::CheckColumns { types: [].into(), after: None }, &[22, 0, 0]),
    ] {
        let command = Command::Table(command);
        assert_eq!(command.to_bytes().unwrap(), [&[1, 13], bytes].concat());
    }
}

#[test]
fn the_listing_of_remnants_has_a_stable_encoding() {
    let (command, bytes) = (Command::Remnants { place: Place::part(3) }, [1, 30, 3, 0]);
    assert_eq!(command.to_bytes().unwrap(), bytes);
    assert!(Command::is_listing(&bytes) && command.is_query());
}

#[test]
fn the_winners_of_a_board_have_a_stable_encoding() {
    let change = board::Alteration::default().keep(7);
    let alter = BoardCommand::AlterWinners(Box::new((change, change.league, 3)));
    let rules = board::Rules::new([]).keep(10).periods([]).zone("").winners(3);
    for (command, bytes) in [
        (alter, &[35, 1, 7, 0, 0, 0, 0, 0, 0, 0, 3][..]),
        (BoardCommand::Declare { rules }, &[0, 0, 0, 0, 0, 10, 2, 0, 2, 0, 0, 2, 0, 3]),
    ] {
        let command = Command::Board(command);
        assert_eq!(command.to_bytes().unwrap(), [&[1, 22], bytes].concat());
    }
}

#[test]
fn retiring_a_build_has_a_stable_encoding() {
    let command = Command::Build(crate::protocol::BuildCommand::Retire {
        id: 7,
        deleted_ms: 8,
        replaces: true,
    });
    assert_eq!(command.to_bytes().unwrap(), [1, 28, 9, 7, 8, 1]);
}
