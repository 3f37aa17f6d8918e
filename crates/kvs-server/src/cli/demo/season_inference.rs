//! Which season a match is of, where its record doesn't say.
//!
//! Most leagues rest in summer, and their seasons begin in July or August. A season that is late ends
//! in July or August itself: what divides the two is the longest pause. A league that plays on through
//! the summer has seasons of one year. So has one whose matches fit fewer seasons then, if no two teams meet
//! twice at one place within a year.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::ops::Bound::{Excluded, Unbounded};

use super::model::Match;
use super::season::{Date, FIRST_MONTH, Season};

/// The month by which all seasons have begun.
const BEGUN_MONTH: u8 = 10;
/// A league that pauses no longer than this in summer plays on.
const PAUSE_DAYS: i32 = 35;

/// The seasons of a division.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Seasons {
    /// Whether they are of one year each.
    are_years: bool,
    /// The last days of seasons that went on after June, by year.
    late: BTreeMap<u16, Date>,
    /// Seasons of two years of which records name only one.
    named_by_one: BTreeMap<Season, Season>,
    /// What they would be otherwise, if the matches would go with that as well.
    pub(crate) or_else: Vec<Season>,
}

impl Seasons {
    /// What a division's matches tell.
    pub(crate) fn of<'a>(matches: impl IntoIterator<Item = &'a Match>) -> Self {
        let mut days = BTreeSet::new();
        let mut named_by_one = BTreeMap::new();
        let (mut meetings, mut meet_again) = (HashSet::new(), false);
        for one in matches {
            match one.season {
                None => {
                    days.insert(one.date);
                    meet_again |= !meetings.insert((one.date.year(), one.teams()));
                }
                Some(season) if season.is_within_year() && season.year() != one.date.year() => {
                    let first = season.year().min(one.date.year());
                    named_by_one.insert(season, Season::from_year(first));
                }
                Some(_) => {}
            }
        }
        Self { named_by_one, ..Self::of_days(&days, meet_again) }
    }

    /// What the days of matches tell whose records don't name a season, and whether two teams meet again at
    /// the same place within a year.
    fn of_days(days: &BTreeSet<Date>, meet_again: bool) -> Self {
        let summers = Self { late: late(days), ..Self::default() };
        let years = Self { are_years: true, ..Self::default() };
        let [seasons, of_years] = [&summers, &years]
            .map(|it| days.iter().map(|day| it.on(*day)).collect::<BTreeSet<_>>());
        let mut pairs = days.iter().zip(days.iter().skip(1));
        let plays_on = pairs.any(|(day, next)| {
            summers.on(*day) != summers.on(*next) && next.days_since(*day) < PAUSE_DAYS
        });
        // The right seasons are those that need the fewest.
        match seasons.len().cmp(&of_years.len()) {
            Ordering::Less => summers,
            _ if plays_on => years,
            Ordering::Equal => summers,
            Ordering::Greater if meet_again => {
                Self { or_else: of_years.into_iter().collect(), ..summers }
            }
            Ordering::Greater => Self { or_else: seasons.into_iter().collect(), ..years },
        }
    }

    /// What tells the season of each of these matches, of whichever division.
    pub(crate) fn of_all(matches: &[Match]) -> impl Fn(&Match) -> Season {
        let mut divisions = HashMap::<_, Vec<_>>::new();
        for one in matches {
            divisions.entry(one.division.clone()).or_default().push(one);
        }
        let seasons = divisions.into_iter().map(|(name, matches)| (name, Self::of(matches)));
        let seasons: HashMap<_, _> = seasons.collect();
        let others = Self::default();
        move |one| seasons.get(&one.division).unwrap_or(&others).season(one)
    }

    /// The season of one of the matches.
    pub(crate) fn season(&self, one: &Match) -> Season {
        let season = one.season.unwrap_or_else(|| self.on(one.date));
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

/// The last days of seasons that went on after June, by year.
fn late(days: &BTreeSet<Date>) -> BTreeMap<u16, Date> {
    let june = days.iter().filter(|day| day.month() + 1 == FIRST_MONTH);
    // Of each year the last one stays.
    let june: BTreeMap<u16, Date> = june.map(|day| (day.year(), *day)).collect();
    let last = june.into_iter().map(|(year, june)| (year, end(june, days)));
    last.filter(|(_, last)| last.month() >= FIRST_MONTH).collect()
}

/// The day before the longest pause of a summer, from the last match in June on.
fn end(june: Date, days: &BTreeSet<Date>) -> Date {
    let (mut end, mut longest) = (june, 0);
    let mut last = june;
    for day in days.range((Excluded(june), Unbounded)) {
        let autumn = Date::new(june.year(), BEGUN_MONTH, 1).unwrap_or(*day);
        let pause = autumn.min(*day).days_since(last);
        if pause > longest {
            (end, longest) = (last, pause);
        }
        if *day >= autumn {
            return end;
        }
        last = *day;
    }
    // Nobody knows how long the pause is that has begun.
    if longest < PAUSE_DAYS { last } else { end }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn matches(days: &[&str]) -> Vec<Match> {
        let one = |(number, day): (usize, &&str)| Match {
            date: day.parse().unwrap(),
            division: "Cup".to_owned(),
            home_team: format!("Reds {number}"),
            away_team: "Blues".to_owned(),
            score: None,
            season: None,
        };
        days.iter().enumerate().map(one).collect()
    }

    fn seasons(days: &[&str]) -> (Vec<String>, bool) {
        seasons_of(&matches(days))
    }

    fn seasons_of(matches: &[Match]) -> (Vec<String>, bool) {
        let seasons = Seasons::of(matches);
        let names = matches.iter().map(|one| seasons.season(one).to_string()).collect();
        (names, !seasons.or_else.is_empty())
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
            // The first match of a new season is known, and no other yet.
            (&["2015-08-01", "2016-06-05", "2016-07-20"], &["2015/16", "2015/16", "2016/17"]),
        ] {
            let expected = expected.iter().map(|season| (*season).to_owned()).collect();
            assert_eq!(seasons(days), (expected, false), "{days:?}");
        }
    }

    #[test]
    fn who_plays_on_in_summer_has_seasons_of_one_year() {
        let days =
            ["2024-04-01", "2024-06-20", "2024-07-10", "2024-08-01", "2024-09-01", "2025-04-01"];
        assert_eq!(seasons(&days).0, ["2024", "2024", "2024", "2024", "2024", "2025"]);
    }

    #[test]
    fn what_days_cannot_tell_is_known() {
        let mut matches = matches(&["2025-03-01", "2025-10-01"]);
        assert_eq!(seasons_of(&matches), (vec!["2025".to_owned(); 2], true));
        // Who meets again at the same place does so in the next season.
        matches[1].home_team = matches[0].home_team.clone();
        let split = ["2024/25", "2025/26"].map(str::to_owned).to_vec();
        assert_eq!(seasons_of(&matches), (split, true));
    }

    #[test]
    fn a_season_that_is_told_counts() {
        let mut matches = matches(&["2025-03-01", "2025-10-01"]);
        let told = Season::within_year(2025);
        matches.iter_mut().for_each(|one| one.season = Some(told));
        let seasons = Seasons::of(&matches);
        assert!(matches.iter().all(|one| seasons.season(one) == told));
        assert!(seasons.or_else.is_empty());
    }
}
