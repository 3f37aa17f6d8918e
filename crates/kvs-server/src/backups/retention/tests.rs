use kvs::archive::shipping::OwnBase;

use super::*;

const DAY_MS: u64 = 86_400_000;

/// Expands words such as `3`, `3h2`, `b3` and `3.pin` to file names. The number is a day of January 1970, `h` adds an hour, and `b`
/// stands for another cluster.
fn names(words: &str) -> Vec<String> {
    let name = |word: &str| {
        let (word, suffix) = word.split_at(word.find('.').unwrap_or(word.len()));
        let (cluster, time) = match word.strip_prefix('b') {
            Some(time) => ("eu-bbbbbbbbbbbb", time),
            None => ("kvs-aaaaaaaaaaaa", word),
        };
        let (day, hour) = time.split_once('h').unwrap_or((time, "0"));
        let dot = if suffix.ends_with(".pin") { "." } else { "" };
        format!("{dot}{cluster}-197001{day:0>2}T{hour:0>2}0000Z.zip{suffix}")
    };
    words.split_whitespace().map(name).collect()
}

/// Describes a continuous backup. Each of the `chains` lists its bases.
fn shipping(chains: &[&str]) -> Retention {
    let base =
        |(index, archive): (usize, String)| OwnBase { archive, is_first_of_chain: index == 0 };
    let bases = chains.iter().flat_map(|chain| names(chain).into_iter().enumerate().map(base));
    Retention { bases: bases.collect(), ..Retention::default() }
}

/// Applies a daily schedule on January 20, whose last good backup is that of January 9.
fn plan(keep: usize, is_full: bool, files: &str, shipping: &Retention) -> Plan {
    let own = &BackupName::parse(&names("20")[0]).unwrap();
    let (last_good_ms, now_ms) = (Some(8 * DAY_MS + 17), 19 * DAY_MS);
    Policy { own, last_good_ms, now_ms, keep, every_ms: DAY_MS, is_full }
        .plan(&names(files), shipping)
}

#[track_caller]
fn check(keep: usize, files: &str, shipping: &Retention, deleted: &str) {
    let expected = Plan { archives: names(deleted), ..Plan::default() };
    assert_eq!(plan(keep, false, files, shipping), expected);
}

#[test]
fn only_own_archives_up_to_the_last_good_one_are_deleted() {
    let files = "3 1 9 2 10 b1 1.keep 10.partial 20.partial b2.partial";
    for (keep, deleted) in [(1, "1 2 3"), (3, "1"), (4, ""), (100, "")] {
        check(keep, files, &shipping(&[]), &format!("{deleted} 10.partial"));
    }
}

#[test]
fn extra_backups_do_not_displace_earlier_days() {
    let files = "1 2 3 3h1 3h2 3h3";
    check(2, files, &shipping(&[]), "1 3h1");
    check(2, files, &shipping(&[files]), "1 3h1");
}

#[test]
fn other_archives_do_not_displace_bases() {
    for (bases, deleted) in [("1 2 3", "1 4"), ("1 2 6", "1 3 4"), ("4 5 6", "1 2 3 4")] {
        check(2, "1 2 3 4 5 6", &shipping(&[bases]), deleted);
    }
}

#[test]
fn a_missing_base_does_not_count_and_stays_for_the_usual_time() {
    check(2, "1 3", &shipping(&["1 2 3"]), "");
    check(2, "1 3 4", &shipping(&["1 2 3 4"]), "1 2");
}

#[test]
fn each_chain_in_the_window_keeps_its_first_base() {
    let shipping = shipping(&["1", "1h1 2", "2h1 2h2 2h3", "2h4 3 3h1"]);
    check(2, "1 1h1 2 2h1 2h2 2h3 2h4 3 3h1", &shipping, "1 1h1 2h2 2h3");
    check(2, "1 1h1 2 2h2 2h3 2h4 3 3h1", &shipping, "1 1h1 2h3");
}

#[test]
fn a_predecessors_archives_count_as_older_ones() {
    let predecessors = vec!["b".repeat(12)];
    check(3, "b1 b2 b3 4 5", &Retention { predecessors, ..shipping(&["b1 b3", "4 5"]) }, "b1 b2");
}

#[test]
fn protected_archives_and_the_other_side_of_a_fork_stay() {
    let (files, own) = ("1 2 3 4 5 6 2.partial", shipping(&["1 2 4"]));
    check(1, files, &Retention { protected: names("1 6"), ..own.clone() }, "2 3 2.partial");
    check(1, files, &Retention { is_forked: true, ..own }, "1 2");
}

#[test]
fn a_pinned_archive_does_not_count_and_stops_being_a_base_at_the_usual_time() {
    check(2, "1 2 3 3.pin 4", &shipping(&[]), "1");
    check(2, "1 2 3 3.pin 4", &shipping(&["1 2 3 4"]), "1");
    let expected = Plan { archives: names("2"), unpublished: names("3"), ..Plan::default() };
    assert_eq!(plan(2, false, "2 3 3.pin 4 5", &shipping(&["2 3 4 5"])), expected);
}

#[test]
fn expired_and_surplus_pins_are_deleted() {
    let (expired, other) = ("1.until-19700120T000000Z.pin", "b1.until-19700102T000000Z.pin");
    let automatic = [2, 3, 4, 5, 6].map(|day| format!("{day}.until-19700121T000000Z.auto.pin"));
    let files = format!("1 2 3 4 5 6 7 {expired} {other} {}", automatic.join(" "));
    let pins = [names(expired), names(&automatic[2])].concat();
    let expected = Plan { archives: names("1 4"), pins, ..Plan::default() };
    assert_eq!(plan(1, false, &files, &shipping(&[])), expected);
}

#[test]
fn a_full_destination_costs_one_archive_at_a_time_down_to_half() {
    let protecting = |words| Retention { protected: names(words), ..shipping(&["1 2 3"]) };
    for (keep, files, shipping, deleted, evicted) in [
        (3, "1 2 3 4", shipping(&[]), "1", ""),
        (3, "2 3 4", shipping(&[]), "2", "2"),
        (3, "3 4", shipping(&[]), "", ""),
        (1, "4", shipping(&[]), "", ""),
        (4, "1 1.pin 2 3 4", shipping(&[]), "2", "2"),
        (4, "1 2 3", shipping(&["1"]), "2", "2"),
        (4, "2 3 4", shipping(&["1 2 3 4"]), "1 2", "2"),
        (4, "1 2 3", protecting("1"), "2", "2"),
        (4, "1 2 3", protecting("1 2"), "", ""),
    ] {
        let expected =
            Plan { archives: names(deleted), evicted: names(evicted).pop(), ..Plan::default() };
        assert_eq!(plan(keep, true, files, &shipping), expected, "{files}");
    }
}
