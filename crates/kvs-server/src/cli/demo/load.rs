//! From a file of matches to feeds and tables.
//!
//! The feeds themselves say what is loaded. Of each feed that the file is about, what is there is
//! read first, and only what isn't is added, the oldest match first. So loading again changes
//! nothing; a load that was killed goes on where it ended; and another file adds what it knows more.
//!
//! A match that has been played meanwhile, or whose score was put right, is added once more as it is now,
//! and then the older entry is removed. Between the two a crash leaves both: so of several entries of one
//! match the newest counts, and the others are removed when they are seen. A match that has moved to another
//! day is removed first: a crash leaves it out until the file is loaded again. Entries that are no matches
//! stay where they are.
//!
//! Tables are counted from all matches of a division, old and new, and set. Setting what is already
//! so changes nothing either.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet, hash_map};

use futures_util::{StreamExt, TryFutureExt, TryStreamExt, stream};
use indicatif::ProgressBar;
use kvs::entities::Executor;
use kvs::{Eid, Entry, Feed, Raw, Result, Value, Versioned};
use serde::Serialize;

use super::catalog::Catalog;
use super::file::{Matches, tidy};
use super::model::{Match, MatchId};
use super::season::Season;
use super::season_inference::Seasons;
use super::standings::{self, Table};
use super::warnings;
use crate::cli::progress::{self, Unit};
use crate::common::error::Failure;

/// How many feeds are filled at once. They don't wait for each other.
const FEEDS_AT_ONCE: usize = 16;
/// A match is an entry in the feeds of its division and of both teams.
const ENTRIES_PER_MATCH: usize = 3;

/// What loading has done.
#[derive(Debug, Serialize)]
pub(crate) struct Summary {
    /// Matches in the file.
    pub(crate) found: usize,
    /// Records that told again what another one had told.
    pub(crate) repeated: usize,
    /// Matches in the file without a score.
    pub(crate) not_played: usize,
    /// Matches that were new, or had a new score.
    pub(crate) loaded: usize,
    /// Entries added to feeds.
    pub(crate) entries: usize,
    /// Tables that are counted.
    pub(crate) tables: usize,
    /// What the file left open, and how it was taken.
    pub(crate) notes: Vec<String>,
    /// How long it took.
    pub(crate) seconds: f64,
}

/// What is loaded.
pub(crate) struct Loaded {
    pub(crate) summary: Summary,
    /// The tables that the matches of the file are in.
    pub(crate) tables: BTreeSet<(Season, String)>,
}

/// Loads the matches of a file, except what is there.
pub(crate) async fn load(
    entities: &Executor,
    file: &Matches,
    no_progress: bool,
) -> Result<Loaded, Failure> {
    let entries = (ENTRIES_PER_MATCH * file.matches.len()) as u64;
    let bar = progress::bar(no_progress, "loading", Unit::Entries, Some(entries));
    let loader = Loader { entities, catalog: Catalog::of(entities), bar: &bar };
    let done = loader.load(file).await?;
    let summary = Summary {
        found: file.matches.len(),
        repeated: file.repeated,
        not_played: file.matches.iter().filter(|one| one.score.is_none()).count(),
        loaded: done.added.iter().collect::<HashSet<_>>().len(),
        entries: done.added.len(),
        tables: done.tables,
        notes: file.notes.iter().cloned().chain(done.notes).collect(),
        seconds: bar.elapsed().as_secs_f64(),
    };
    Ok(Loaded { summary, tables: done.of_file })
}

/// A match by its place in the file, and what it says.
type Wanted<'a> = (usize, &'a Match);

struct Loader<'a> {
    entities: &'a Executor,
    catalog: Catalog,
    bar: &'a ProgressBar,
}

/// What was done for a division, or for all.
#[derive(Default)]
struct Done {
    /// For each entry that was added, the place of its match in the file.
    added: Vec<usize>,
    /// How many tables were counted.
    tables: usize,
    /// Those that the matches of the file are in.
    of_file: BTreeSet<(Season, String)>,
    /// What is to be said.
    notes: Vec<String>,
}

impl Loader<'_> {
    async fn load(&self, file: &Matches) -> Result<Done, Failure> {
        let mut divisions = BTreeMap::<&str, Vec<Wanted<'_>>>::new();
        let mut teams = BTreeMap::<&str, Vec<Wanted<'_>>>::new();
        for wanted in file.matches.iter().enumerate() {
            divisions.entry(&wanted.1.division).or_default().push(wanted);
            for team in wanted.1.teams() {
                teams.entry(team).or_default().push(wanted);
            }
        }
        let mut done = Done::default();

        let filling = divisions.iter().map(|(name, wanted)| {
            self.division(name, wanted).map_err(|error| stopped(name, error))
        });
        let mut filling = stream::iter(filling).buffer_unordered(FEEDS_AT_ONCE);
        while let Some(more) = filling.try_next().await? {
            done.added.extend(more.added);
            done.tables += more.tables;
            done.of_file.extend(more.of_file);
            done.notes.extend(more.notes);
        }
        let filling = teams
            .iter()
            .map(|(name, wanted)| self.team(name, wanted).map_err(|error| stopped(name, error)));
        let mut filling = stream::iter(filling).buffer_unordered(FEEDS_AT_ONCE);
        while let Some(added) = filling.try_next().await? {
            done.added.extend(added);
        }
        let divisions =
            self.catalog.divisions().await.map_err(|error| stopped("divisions", error))?;
        done.notes.extend(warnings::alike("divisions", divisions.iter().map(String::as_str)));
        Ok(done)
    }

    async fn team(&self, team: &str, wanted: &[Wanted<'_>]) -> Result<Vec<usize>> {
        let filled = self.fill(&team_feed(self.entities, team), wanted).await?;
        self.catalog.teams.insert(&team.to_owned()).await?;
        Ok(filled.added)
    }

    async fn division(&self, division: &str, wanted: &[Wanted<'_>]) -> Result<Done> {
        let filled = self.fill(&division_feed(self.entities, division), wanted).await?;
        let seasons = Seasons::of(&filled.matches);
        let tables = standings::tables(&filled.matches, &seasons);
        for season in self.catalog.seasons(division).await? {
            if !tables.contains_key(&season) {
                self.set(division, season, &Table::new()).await?;
                self.catalog.tables.remove(&(division.to_owned(), season)).await?;
            }
        }
        for (season, table) in &tables {
            self.set(division, *season, table).await?;
            self.catalog.tables.insert(&(division.to_owned(), *season)).await?;
        }
        let told: HashSet<_> = wanted.iter().map(|(_, one)| one.id()).collect();
        let notes = [
            warnings::moved(&filled.moved),
            warnings::again(&filled.new, &told, &filled.matches, &seasons),
            warnings::seasons(division, &seasons),
            warnings::alike(division, filled.matches.iter().flat_map(Match::teams)),
        ];
        let of_file = wanted.iter().map(|(_, one)| (seasons.season(one), division.to_owned()));
        Ok(Done {
            added: filled.added,
            tables: tables.len(),
            of_file: of_file.collect(),
            notes: notes.into_iter().flatten().collect(),
        })
    }

    /// Sets a table, and takes out of it who isn't there any more.
    async fn set(&self, division: &str, season: Season, table: &Table) -> Result<()> {
        let register = self.entities.register::<Table>(standings::totals(division, season));
        let board = self.entities.leaderboard(standings::name(division, season));
        let before = register.get().await?;
        for gone in before.iter().flat_map(Table::keys).filter(|team| !table.contains_key(*team)) {
            board.remove(gone).await?;
        }
        if table.is_empty() {
            register.delete().await?;
        } else if before.as_ref() != Some(table) {
            register.set(table).await?;
        }
        for (team, totals) in table {
            board.set(team, totals.score()).await?;
        }
        Ok(())
    }

    /// Adds the matches that are not in a feed, and removes entries that a newer one replaces.
    async fn fill(&self, feed: &MatchFeed, wanted: &[Wanted<'_>]) -> Result<Filled> {
        let Stored { mut newest, mut replaced, respelled } = stored(feed).await?;
        let Moves { moved, outdated } = Moves::of(&newest, wanted);
        for [old, _] in &moved {
            if let Some(Entry { eid, .. }) = newest.remove(&old.id()) {
                feed.remove(eid).await?;
            }
        }
        let (mut added, mut new_ones) = (Vec::new(), HashSet::new());
        for (index, wanted) in wanted {
            let id = wanted.id();
            let old = newest.get(&id).map(|old| &old.value);
            let new = old.map_or_else(|| (*wanted).clone(), |old| wanted.over(old));
            let is_there = old == Some(&new) && !respelled.contains(&id);
            if !is_there && !outdated.contains(&id) {
                let eid = feed.add(&Raw(Versioned(new.clone()).to_bytes()?)).await?;
                match newest.insert(id.clone(), Entry { eid, value: new }) {
                    Some(old) => replaced.push(old.eid),
                    None => drop(new_ones.insert(id)),
                }
                added.push(*index);
            }
            self.bar.inc(1);
        }
        for eid in replaced {
            feed.remove(eid).await?;
        }
        let mut matches: Vec<_> = newest.into_values().map(|entry| entry.value).collect();
        matches.sort_by(|a, b| a.when().cmp(&b.when()));
        Ok(Filled { matches, added, new: new_ones, moved })
    }
}

/// What stopped the loading of a division's or team's matches.
fn stopped(name: &str, source: kvs::Error) -> Failure {
    Failure::Interrupted { work: format!("loading {name:?}"), source }
}

/// A feed that has all matches.
struct Filled {
    /// All of them, the oldest first.
    matches: Vec<Match>,
    /// The places in the file of those that were added.
    added: Vec<usize>,
    /// Those of them that had no entry before.
    new: HashSet<MatchId>,
    /// Those that have moved to another day: as they were, and as they are.
    moved: Vec<[Match; 2]>,
}

/// Matches that a file has on another day than a feed.
#[derive(Default)]
struct Moves {
    /// As the feed has them, and as the file does, which is newer.
    moved: Vec<[Match; 2]>,
    /// Those of the file, if the feed knows more: the file is older.
    outdated: HashSet<MatchId>,
}

impl Moves {
    fn of(newest: &HashMap<MatchId, Entry<Match>>, wanted: &[Wanted<'_>]) -> Self {
        let told: HashSet<_> = wanted.iter().map(|(_, one)| one.id()).collect();
        let mut by_teams = HashMap::<_, Vec<&Match>>::new();
        for old in newest.iter().filter(|(id, _)| !told.contains(id)).map(|(_, old)| &old.value) {
            by_teams.entry((old.division.as_str(), old.teams())).or_default().push(old);
        }
        let mut moves = Self::default();
        // A match whose day is stored has not moved there.
        for (_, new) in wanted.iter().filter(|(_, new)| !newest.contains_key(&new.id())) {
            let same_teams = by_teams.get_mut(&(new.division.as_str(), new.teams()));
            let Some(others) = same_teams else { continue };
            let moved = others.iter().enumerate().filter(|(_, old)| old.has_moved_to(new));
            let nearest = moved.min_by_key(|(_, old)| new.date.days_since(old.date).abs());
            let Some((at, _)) = nearest else { continue };
            let old = others.swap_remove(at);
            if new.score.is_none() && old.score.is_some() {
                moves.outdated.insert(new.id());
            } else {
                moves.moved.push([old.clone(), (*new).clone()]);
            }
        }
        moves.moved.sort_by(|[a, _], [b, _]| a.when().cmp(&b.when()));
        moves
    }
}

/// What a feed holds.
struct Stored {
    /// The newest entry of each match.
    newest: HashMap<MatchId, Entry<Match>>,
    /// The other entries.
    replaced: Vec<Eid>,
    /// Matches whose names are stored in another spelling.
    respelled: HashSet<MatchId>,
}

async fn stored(feed: &MatchFeed) -> Result<Stored> {
    let mut stored =
        Stored { newest: HashMap::new(), replaced: Vec::new(), respelled: HashSet::new() };
    let mut entries = feed.all(None);
    while let Some(Entry { eid, value: Raw(bytes) }) = entries.try_next().await? {
        // Anybody may add to a feed, whatever it is.
        let Ok(Versioned(one)) = Versioned::<Match>::from_bytes(&bytes) else { continue };
        let value = one.with_names(tidy);
        let id = value.id();
        match stored.newest.entry(id.clone()) {
            hash_map::Entry::Vacant(newest) => {
                if value != one {
                    stored.respelled.insert(id);
                }
                newest.insert(Entry { eid, value });
            }
            hash_map::Entry::Occupied(_) => stored.replaced.push(eid),
        }
    }
    Ok(stored)
}

/// A feed of matches, whose other entries can be read too.
type MatchFeed = Feed<Raw>;

fn team_feed(entities: &Executor, team: &str) -> MatchFeed {
    entities.feed(format!("team/{team}"))
}

fn division_feed(entities: &Executor, division: &str) -> MatchFeed {
    entities.feed(format!("division/{division}"))
}

/// All matches of a team, the newest first.
///
/// The feed has that order already, unless an older file was loaded after a newer one.
pub(crate) async fn matches_of(entities: &Executor, team: &str) -> Result<Vec<Match>> {
    let newest = stored(&team_feed(entities, team)).await?.newest;
    let mut entries: Vec<_> = newest.into_values().collect();
    entries.sort_by_key(|entry| std::cmp::Reverse((entry.value.date, entry.eid)));
    Ok(entries.into_iter().map(|entry| entry.value).collect())
}

/// The seasons of a division.
pub(crate) async fn seasons_of(entities: &Executor, division: &str) -> Result<Seasons> {
    let newest = stored(&division_feed(entities, division)).await?.newest;
    Ok(Seasons::of(newest.values().map(|entry| &entry.value)))
}

#[cfg(test)]
mod tests {
    use kvs::Kvs;

    use super::super::model::{MatchV1, Score};
    use super::*;

    fn one(date: &str, teams: [&str; 2], score: Option<[u16; 2]>) -> Match {
        Match {
            date: date.parse().unwrap(),
            division: "Cup".to_owned(),
            home_team: teams[0].to_owned(),
            away_team: teams[1].to_owned(),
            score: score.map(|[home, away]| Score { home, away }),
            season: None,
        }
    }

    fn table(kvs: &Kvs, season: &str) -> Vec<(String, u64)> {
        let season = season.parse().unwrap();
        let totals = kvs.register::<Table>(standings::totals("Cup", season));
        let table = futures_util::FutureExt::now_or_never(totals.get()).unwrap().unwrap();
        table.iter().flatten().map(|(team, totals)| (team.clone(), totals.points())).collect()
    }

    #[tokio::test]
    async fn what_an_older_release_has_stored_is_known() {
        let kvs = Kvs::memory();
        let matches = vec![
            one("2020-06-20", ["Ant FC", "Bee"], Some([1, 0])),
            one("2020-07-19", ["Bee", "Ant FC"], Some([1, 1])),
        ];
        let feeds = ["division/Cup", "team/Ant FC", "team/Bee"];
        for feed in feeds {
            for one in &matches {
                kvs.feed::<MatchV1>(feed).add(&MatchV1::of(one)).await.unwrap();
            }
            // One in another spelling.
            let spelled = one("2020-03-01", ["Ant\u{a0}FC", "Bee"], Some([3, 0]));
            kvs.feed::<MatchV1>(feed).add(&MatchV1::of(&spelled)).await.unwrap();
        }
        // July was of the next season then, whatever the league.
        let catalog = Catalog::of(kvs.entities());
        for (season, team) in [("2019/20", "Ant\u{a0}FC"), ("2020/21", "Bee")] {
            let season: Season = season.parse().unwrap();
            let totals = Table::from([(team.to_owned(), Default::default())]);
            kvs.register(standings::totals("Cup", season)).set(&totals).await.unwrap();
            let board = kvs.leaderboard(standings::name("Cup", season));
            board.set(&team.to_owned(), 1.0).await.unwrap();
            catalog.tables.insert(&("Cup".to_owned(), season)).await.unwrap();
        }

        let file = Matches { matches, repeated: 0, notes: Vec::new() };
        let loaded = load(kvs.entities(), &file, true).await.unwrap();
        assert_eq!((loaded.summary.loaded, loaded.summary.tables), (0, 1));
        for feed in feeds {
            assert_eq!(kvs.feed::<Raw>(feed).len().await.unwrap(), 3, "{feed}");
        }
        assert_eq!(table(&kvs, "2019/20"), [("Ant FC".to_owned(), 7), ("Bee".to_owned(), 1)]);
        let seasons = catalog.seasons("Cup").await.unwrap();
        assert_eq!(seasons.iter().map(Season::to_string).collect::<Vec<_>>(), ["2019/20"]);
        for (season, teams) in [("2019/20", 2), ("2020/21", 0)] {
            let board = kvs.leaderboard::<String>(standings::name("Cup", season.parse().unwrap()));
            assert_eq!(board.len().await.unwrap(), teams, "{season}");
        }
    }
}
