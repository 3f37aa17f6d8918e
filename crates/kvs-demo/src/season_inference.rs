//! Infers the season of a match whose record does not name one.
//!
//! Most leagues have a summer break and start a new season in July or August. A delayed season may itself end in those
//! months, so the longest gap between matches marks the boundary. A league uses calendar-year seasons if it plays
//! through the summer. It also does if calendar years give fewer seasons and no two teams meet twice at the same ground
//! within a year.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::ops::Bound::{Excluded, Unbounded};

use crate::model::Match;
use crate::season::{Date, FIRST_MONTH, Season};

/// The month by which every new season has started.
const STARTED_BY_MONTH: u8 = 10;
/// The shortest gap that counts as a summer break.
const BREAK_DAYS_MIN: i32 = 35;

/// The inferred season boundaries of a division.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Seasons {
    /// Whether seasons are calendar years.
    are_years: bool,
    /// By year, the last match day of a season that continued after June.
    late: BTreeMap<u16, Date>,
    /// Maps a season that records name by a single year to the two-year season that it really is.
    named_by_one: BTreeMap<Season, Season>,
    /// The seasons under the other interpretation, if the dates fit both.
    pub(crate) alternative: Vec<Season>,
}

impl Seasons {
    /// Infers the seasons from a division's matches.
    pub(crate) fn of<'a>(matches: impl IntoIterator<Item = &'a Match>) -> Self {
        let mut days = BTreeSet::new();
        let mut named_by_one = BTreeMap::new();
        let (mut meetings, mut meet_again) = (HashSet::new(), false);
        for game in matches {
            match game.season {
                None => {
                    days.insert(game.date);
                    meet_again |= !meetings.insert((game.date.year(), game.teams()));
                }
                Some(season) if season.is_within_year() && season.year() != game.date.year() => {
                    let first = season.year().min(game.date.year());
                    named_by_one.insert(season, Season::from_year(first));
                }
                Some(_) => {}
            }
        }
        Self { named_by_one, ..Self::of_days(&days, meet_again) }
    }

    /// Infers the seasons from the dates of matches without a season. `meet_again` is whether two teams meet twice at
    /// the same ground within a year.
    fn of_days(days: &BTreeSet<Date>, meet_again: bool) -> Self {
        let summers = Self { late: late(days), ..Self::default() };
        let years = Self { are_years: true, ..Self::default() };
        let [seasons, of_years] = [&summers, &years]
            .map(|it| days.iter().map(|day| it.on(*day)).collect::<BTreeSet<_>>());
        let mut pairs = days.iter().zip(days.iter().skip(1));
        let plays_all_summer = pairs.any(|(day, next)| {
            summers.on(*day) != summers.on(*next) && next.days_since(*day) < BREAK_DAYS_MIN
        });
        // Prefer the interpretation with fewer seasons.
        match seasons.len().cmp(&of_years.len()) {
            Ordering::Less => summers,
            _ if plays_all_summer => years,
            Ordering::Equal => summers,
            Ordering::Greater if meet_again => {
                Self { alternative: of_years.into_iter().collect(), ..summers }
            }
            Ordering::Greater => Self { alternative: seasons.into_iter().collect(), ..years },
        }
    }

    /// Returns a function that gives the season of any of `matches`, which may be from several divisions.
    pub fn of_all(matches: &[Match]) -> impl Fn(&Match) -> Season + use<> {
        let mut divisions = HashMap::<_, Vec<_>>::new();
        for game in matches {
            divisions.entry(game.division.clone()).or_default().push(game);
        }
        let seasons = divisions.into_iter().map(|(name, matches)| (name, Self::of(matches)));
        let seasons: HashMap<_, _> = seasons.collect();
        let others = Self::default();
        move |game| seasons.get(&game.division).unwrap_or(&others).season(game)
    }

    /// Returns the season of a match.
    pub(crate) fn season(&self, game: &Match) -> Season {
        let season = game.season.unwrap_or_else(|| self.on(game.date));
        self.named_by_one.get(&season).copied().unwrap_or(season)
    }

    fn on(&self, day: Date) -> Season {
        let year = day.year();
        if self.are_years {
            return Season::within_year(year);
        }
        match self.late.get(&year) {
            Some(last) if day <= *last => Season::from_year(year.saturating_sub(1)),
            _ => day.season(),
        }
    }
}

/// Returns, by year, the last match day of each season that continued after June.
fn late(days: &BTreeSet<Date>) -> BTreeMap<u16, Date> {
    let june = days.iter().filter(|day| day.month() + 1 == FIRST_MONTH);
    // Keeps the last June date of each year.
    let june: BTreeMap<u16, Date> = june.map(|day| (day.year(), *day)).collect();
    let last = june.into_iter().map(|(year, june)| (year, end(june, days)));
    last.filter(|(_, last)| last.month() >= FIRST_MONTH).collect()
}

/// Returns the match day before the longest gap of the summer, starting from the last match in June.
fn end(june: Date, days: &BTreeSet<Date>) -> Date {
    let (mut end, mut longest) = (june, 0);
    let mut last = june;
    for day in days.range((Excluded(june), Unbounded)) {
        let autumn = Date::new(june.year(), STARTED_BY_MONTH, 1).unwrap_or(*day);
        let pause = autumn.min(*day).days_since(last);
        if pause > longest {
            (end, longest) = (last, pause);
        }
        if *day >= autumn {
            return end;
        }
        last = *day;
    }
    // The data ends during the summer, so the length of the final gap is unknown.
    if longest < BREAK_DAYS_MIN { last } else { end }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn matches(days: &[&str]) -> Vec<Match> {
        let game = |(number, day): (usize, &&str)| {
            Match::in_cup(day, [format!("Reds {number}").as_str(), "Blues"], None)
        };
        days.iter().enumerate().map(game).collect()
    }

    fn seasons(days: &[&str]) -> (Vec<String>, bool) {
        seasons_of(&matches(days))
    }

    fn seasons_of(matches: &[Match]) -> (Vec<String>, bool) {
        let seasons = Seasons::of(matches);
        let names = matches.iter().map(|game| seasons.season(game).to_string()).collect();
        (names, !seasons.alternative.is_empty())
    }

    #[test]
    fn a_season_begins_after_the_summer_pause() {
        for (days, expected) in [
            (&["2015-07-01", "2016-01-01", "2016-06-30"][..], &["2015/16"; 3][..]),
            (&["2000-03-01"], &["1999/00"]),
            (&["0001-01-01"], &["0000/01"]),
            (&["2020-07-19"], &["2020/21"]),
            (&["2020-06-20", "2020-07-19"], &["2019/20"; 2]),
            (
                &["2020-06-20", "2020-07-19", "2020-09-20", "2021-05-10"],
                &["2019/20", "2019/20", "2020/21", "2020/21"],
            ),
            (
                &[
                    "2019-08-10",
                    "2020-06-20",
                    "2020-07-26",
                    "2020-08-02",
                    "2020-09-19",
                    "2020-10-01",
                ],
                &["2019/20", "2019/20", "2019/20", "2019/20", "2020/21", "2020/21"],
            ),
            // The data contains only the first match of the new season.
            (&["2015-08-01", "2016-06-05", "2016-07-20"], &["2015/16", "2015/16", "2016/17"]),
        ] {
            let expected = expected.iter().map(|season| (*season).to_owned()).collect();
            assert_eq!(seasons(days), (expected, false), "{days:?}");
        }
    }

    #[test]
    fn playing_through_summer_implies_calendar_years() {
        let days =
            ["2024-04-01", "2024-06-20", "2024-07-10", "2024-08-01", "2024-09-01", "2025-04-01"];
        assert_eq!(seasons(&days).0, ["2024", "2024", "2024", "2024", "2024", "2025"]);
    }

    #[test]
    fn ambiguous_dates_are_flagged() {
        let mut matches = matches(&["2025-03-01", "2025-10-01"]);
        assert_eq!(seasons_of(&matches), (vec!["2025".to_owned(); 2], true));
        // A repeated fixture implies a new season.
        matches[1].home_team = matches[0].home_team.clone();
        let split = ["2024/25", "2025/26"].map(str::to_owned).to_vec();
        assert_eq!(seasons_of(&matches), (split, true));
    }

    #[test]
    fn an_explicit_season_wins() {
        let mut matches = matches(&["2025-03-01", "2025-10-01"]);
        let listed = Season::within_year(2025);
        matches.iter_mut().for_each(|game| game.season = Some(listed));
        let seasons = Seasons::of(&matches);
        assert!(matches.iter().all(|game| seasons.season(game) == listed));
        assert!(seasons.alternative.is_empty());
    }
}
