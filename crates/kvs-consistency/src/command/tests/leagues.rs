//! The commands for running a league.

use kvs_core::Value;
use kvs_sort::internal::{ClosedEntries, LeagueQuery, Reseating};

use super::*;

#[test]
fn board_commands_have_a_stable_encoding() {
    use BoardCommand::*;

    let (tiers, period) = (|| vec![(OrderedBytes(vec![9]), 2)], board::Period::season(3));
    let (ranks, submissions) = (board::RankStyle::Shared, Vec::new());
    let change = board::Alteration::default().keep(7).cohort(6).tiers(5).promote(4).relegate(2);
    let change = change.relegate_inactive(true).promote_min(None);
    let season: &[u8] = b"\x08season:3";
    let staged = [&[1, 9, 0, 0, 0, 0, 7, 0], season, &[5, 6, 1]].concat();
    let new = Box::new(
        kvs_sort::internal::NewEntries::from_bytes(&[&[1, 1][..], &staged].concat()).unwrap(),
    );
    let closed = ClosedEntries::from_bytes(&[1, 1, 1, 8, 0]).unwrap();
    let step = Reseating::Cohorts { from: 2, unseated: 3 };
    let commands: [(_, &[&[u8]]); 9] = [
        (
            League { period: None, query: LeagueQuery::History, is_after_roll: true },
            &[&[24, 0, 4, 1]],
        ),
        (SubmitBest { period: None, ranks, submissions }, &[&[27, 0, 1, 0]]),
        (SetTiers { tiers: tiers() }, &[&[28, 1, 1, 9, 2]]),
        (
            AlterLeague(Box::new((change, change.league))),
            &[&[29, 1, 7, 0, 1, 6, 1, 5, 1, 4, 1, 2, 1, 1, 1, 0]],
        ),
        (NewClosedEntries { period }, &[&[30], season]),
        (Reseat { new: new.clone(), closed, step }, &[&[31], &staged, &[1, 8, 0, 0, 2, 3]]),
        (SwapClosedEntries { new, closed, len: 2 }, &[&[32], &staged, &[1, 8, 0, 2]]),
        (RestoreHistory(Default::default()), &[&[33, 0, 0]]),
        (RestoreTiersIn { period, tiers: tiers() }, &[&[34], season, &[1, 1, 9, 2]]),
    ];
    for (command, bytes) in commands {
        let command = Command::Board(command);
        assert_eq!(command.to_bytes().unwrap(), [vec![1, 22], bytes.concat()].concat());
    }
}
