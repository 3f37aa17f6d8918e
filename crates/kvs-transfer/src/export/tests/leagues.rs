//! Altered leagues, the option `tier`, and replacements of closed periods.

use kvs::board::Alteration;

use super::*;

type Xp = kvs::Board<String, i64>;

fn rules() -> Rules {
    Rules::default().periods([Cycle::Season]).league(League::new(2).tiers(3).promote(1))
}

/// Gives each member one point, and closes the season.
async fn play(board: &Xp, members: &str) {
    for member in members.split_whitespace() {
        board.add(member, 1).data(member).await.unwrap();
    }
    board.close_season().await.unwrap();
}

async fn tiers(board: &Xp, members: &str) -> Vec<u32> {
    let mut tiers = Vec::new();
    for member in members.split(' ') {
        tiers.push(board.cohort(member).await.unwrap().tier);
    }
    tiers
}

fn with_tier() -> ImportOptions {
    ImportOptions { tier: Some("division".to_owned()), ..ImportOptions::default() }
}

fn replacing(period: Period) -> ImportOptions {
    ImportOptions { replace: true, period: Some(period), ..ImportOptions::default() }
}

#[tokio::test]
async fn the_copy_of_an_altered_league_has_the_same_future() {
    const ALL: &str = "ann bob cat dan eve idle new";
    for keep in [1, 10] {
        let kvs = Kvs::memory();
        let board: Xp = kvs.board("b", &rules().keep(keep)).await.unwrap();
        board.set_tier("idle", 3).await.unwrap();
        board
            .alter(Alteration::default().cohort(3).tiers(5).relegate_inactive(true))
            .await
            .unwrap();
        play(&board, "ann bob cat dan eve").await;
        play(&board, "ann bob cat dan eve").await;
        let corrected = "member,score\nann,1\ncat,7\ndan,2\neve,3\n";
        read(&kvs, "b", corrected, replacing(Period::season(2))).await.unwrap();
        assert_eq!(board.set_tier("ann", 1).await.unwrap(), 3);
        board.set_tier("new", 5).await.unwrap();
        board.add("cat", 1).await.unwrap();
        board.alter(Alteration::default().cohort(4).promote_min(Some(2.into()))).await.unwrap();
        assert_eq!(tiers(&board, ALL).await, [1, 2, 2, 1, 2, 2, 5]);

        let stores = copies(&kvs, "b").await;
        let copies: Vec<Xp> = stores.iter().map(|it| it.existing_board("b")).collect();
        for copy in &copies {
            assert_eq!(copy.info().await.unwrap(), board.info().await.unwrap());
        }
        for members in ["ann eve", "ann bob bob dan idle", "", ""] {
            let cohorts = board.results(0, 100).await.unwrap().cohorts;
            for copy in &copies {
                assert_eq!(tiers(copy, ALL).await, tiers(&board, ALL).await, "keep {keep}");
                assert_eq!(copy.results(0, 100).await.unwrap().cohorts, cohorts, "keep {keep}");
                play(copy, members).await;
            }
            play(&board, members).await;
        }
    }
}

#[tokio::test]
async fn the_export_of_an_unaltered_board_has_no_league_history() {
    for rules in [Rules::default().periods([Cycle::Season]), rules()] {
        let kvs = Kvs::memory();
        play(&kvs.board("b", &rules).await.unwrap(), "ann bob").await;
        let text = write(&kvs, &all("b"), Format::JsonLines).await;
        for field in ["league_history", "league_options", "current_tier"] {
            assert!(!text.contains(field), "{text}");
        }
    }
}

#[tokio::test]
async fn a_closed_period_is_replaced_by_its_own_export_with_the_same_ties() {
    let period = Period::season(1);
    for rules in [rules(), Rules::default().periods([Cycle::Season])] {
        for ties in [Ties::First, Ties::Last] {
            let kvs = Kvs::memory();
            let board: Xp = kvs.board("b", &rules.clone().ties(ties)).await.unwrap();
            // The order of the ties differs from that of the cohorts.
            play(&board, "ann bob cat dan cat ann dan bob").await;
            let selection = Selection { period: Some(period), ..all("b") };
            for (format, revision) in [(Format::Csv, 1), (Format::JsonLines, 2)] {
                let text = write(&kvs, &selection, format).await;
                assert_eq!(read(&kvs, "b", &text, replacing(period)).await.unwrap(), 4);
                assert_eq!(write(&kvs, &selection, format).await, text);
                assert_eq!(board.period(period).top(0).await.unwrap().revision, revision);
            }
        }
    }
}

#[tokio::test]
async fn tiers_are_imported_with_or_without_scores() {
    let kvs = Kvs::memory();
    let board: Xp = kvs.board("b", &rules()).await.unwrap();
    let rows = Vec::from_iter((0..2_500).map(|n| format!("{n:04},{}\n", n % 3 + 1))).concat();
    read(&kvs, "b", &format!("member,Division\n{rows}"), with_tier()).await.unwrap();
    read(&kvs, "b", r#"[{"member":"cat","division":3.0}]"#, with_tier()).await.unwrap();
    assert_eq!(tiers(&board, "0001 2498 cat").await, [2, 3, 3]);
    assert_eq!(board.len().await.unwrap(), 0);

    read(&kvs, "b", "member,division,score\nann,2,5\nbob,2,7\n", with_tier()).await.unwrap();
    let view = board.cohort("ann").await.unwrap();
    assert_eq!((view.tier, view.rank), (2, Some(2)));

    let overflow = format!("member,division,score\nann,3,{}\n", i64::MAX);
    let adding = ImportOptions { mode: Some(Mode::Add), ..with_tier() };
    let error = read(&kvs, "b", &overflow, adding).await.unwrap_err().to_string();
    assert!(error.contains("line 2") && error.contains("no record was imported"), "{error}");
    assert_eq!(board.cohort("ann").await.unwrap().tier, 2);
}

#[tokio::test]
async fn a_bad_file_of_tiers_changes_nothing() {
    let kvs = Kvs::memory();
    let board: Xp = kvs.board("b", &rules()).await.unwrap();
    board.alter(Alteration::default().tiers(4)).await.unwrap();
    kvs.board::<String, i64>("plain", &Rules::default()).await.unwrap();
    let refused = async |name: &str, text: &str, options: ImportOptions, problem: &str| {
        let error = read(&kvs, name, text, options).await.unwrap_err().to_string();
        assert!(error.contains(problem), "{text}: {error}");
    };
    let good = "member,division\nann,2\n";
    for tier in ["0", "4", "-1", "1.5", "gold", ""] {
        refused("b", &format!("{good}bob,{tier}\n"), with_tier(), "line 3").await;
    }
    refused("b", "member,division,score\nann,2,1\nbob,2,1.5\n", with_tier(), "line 3").await;
    refused("b", "member,tier\nann,2\n", with_tier(), "the columns division").await;
    refused("b", good, ImportOptions { replace: true, ..with_tier() }, "exclude").await;
    refused("b", &write(&kvs, &all("b"), Format::Csv).await, with_tier(), "`bare`").await;
    refused("plain", good, with_tier(), "no league").await;
    assert_eq!(tiers(&board, "ann").await, [1]);
}

#[tokio::test]
async fn a_closed_period_is_replaced_only_if_the_options_name_it() {
    let kvs = Kvs::memory();
    let board: Xp = kvs.board("b", &rules()).await.unwrap();
    board.add("ann", 1).await.unwrap();
    let text = write(&kvs, &all("b"), Format::Csv).await;
    play(&board, "bob").await;
    let options = ImportOptions { replace: true, ..ImportOptions::default() };
    let error = read(&kvs, "b", &text, options).await.unwrap_err().to_string();
    assert!(error.contains("season:1 is closed"), "{error}");
}
