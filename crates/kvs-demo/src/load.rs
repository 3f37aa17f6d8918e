//! Loads a file of matches into feeds and league tables.
//!
//! Loading is idempotent, and the feeds are its only record of progress. Each feed is read first, and only missing
//! matches are added, oldest first. So a repeated load changes nothing, an interrupted load resumes, and another file
//! adds only its new matches.
//!
//! When a match gets a new or corrected score, the new entry is added before the old one is removed. A crash in between
//! leaves both, so the newest entry of a match wins and older ones are removed on the next load. A rescheduled match is
//! removed first, so a crash can leave it missing until the file is loaded again. Entries of other types are left
//! untouched.
//!
//! League tables are recomputed from all matches of a division and overwritten, which is also idempotent.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet, hash_map};

use futures_util::{StreamExt, TryFutureExt, TryStreamExt, stream};
use indicatif::ProgressBar;
use kvs::entities::Executor;
use kvs::{DbaError, Eid, Entry, Feed, Raw, Result, Value, Versioned};
use kvs_frontend::error::Failure;
use kvs_macros::boxed;
use kvs_terminal::progress::{self, Unit};
use serde::Serialize;

use crate::catalog::Catalog;
use crate::league_board::LeagueBoard;
use crate::matches::Matches;
use crate::model::{Match, MatchId};
use crate::names::normalize;
use crate::season::Season;
use crate::season_inference::Seasons;
use crate::standings::{self, Table};
use crate::warnings;

/// The number of feeds that are filled concurrently.
const FEEDS_AT_ONCE: usize = 16;
/// The number of entries that are added in one write, which a node syncs.
const ENTRIES_AT_ONCE: usize = 200;
/// A match is an entry in the feeds of its division and of both teams.
const ENTRIES_PER_MATCH: usize = 3;
/// How often a feed is read before the load gives up.
const READ_ATTEMPTS_MAX: usize = 3;

/// The statistics of a load.
#[derive(Debug, Serialize)]
pub(crate) struct Summary {
    /// Matches in the file.
    pub(crate) found: usize,
    /// Duplicate records in the file.
    pub(crate) repeated: usize,
    /// Matches in the file without a score.
    pub(crate) not_played: usize,
    /// Matches that were new, or had a new score.
    pub(crate) loaded: usize,
    /// Entries added to feeds.
    pub(crate) entries: usize,
    /// League tables that were recomputed.
    pub(crate) tables: usize,
    /// Notes for the user on how ambiguous input was interpreted.
    pub(crate) notes: Vec<String>,
    /// The duration of the load.
    pub(crate) seconds: f64,
}

/// The result of a load.
pub struct Loaded {
    pub(crate) summary: Summary,
    /// The league tables that the file's matches belong to.
    pub(crate) tables: BTreeSet<(Season, String)>,
}

impl Loaded {
    /// Returns the number of matches that were new, or had a new score.
    pub fn new_matches(&self) -> usize {
        self.summary.loaded
    }
}

/// Loads the matches of a file that are not in the store yet.
#[boxed(local)]
pub async fn load(
    entities: &Executor,
    file: &Matches,
    no_progress: bool,
) -> Result<Loaded, Failure> {
    let entries = (ENTRIES_PER_MATCH * file.matches.len()) as u64;
    let bar = progress::bar(no_progress, "loading", Unit::Entries, Some(entries));
    let loader = Loader { entities, catalog: Catalog::of(entities), bar: &bar };
    let outcome = loader.load(file).await?;
    let summary = Summary {
        found: file.matches.len(),
        repeated: file.repeated,
        not_played: file.matches.iter().filter(|game| game.score.is_none()).count(),
        loaded: outcome.added.iter().collect::<HashSet<_>>().len(),
        entries: outcome.added.len(),
        tables: outcome.tables,
        notes: file.notes.iter().cloned().chain(outcome.notes).collect(),
        seconds: bar.elapsed().as_secs_f64(),
    };
    Ok(Loaded { summary, tables: outcome.of_file })
}

/// A match and its index in the file.
type Incoming<'a> = (usize, &'a Match);

struct Loader<'a> {
    entities: &'a Executor,
    catalog: Catalog,
    bar: &'a ProgressBar,
}

/// The result of loading one division, or all of them.
#[derive(Default)]
struct Outcome {
    /// For each added entry, the index of its match in the file.
    added: Vec<usize>,
    /// The number of league tables that were recomputed.
    tables: usize,
    /// The league tables that the file's matches belong to.
    of_file: BTreeSet<(Season, String)>,
    /// Notes for the user.
    notes: Vec<String>,
}

impl Loader<'_> {
    async fn load(&self, file: &Matches) -> Result<Outcome, Failure> {
        let mut divisions = BTreeMap::<&str, Vec<Incoming<'_>>>::new();
        let mut teams = BTreeMap::<&str, Vec<Incoming<'_>>>::new();
        for incoming in file.matches.iter().enumerate() {
            divisions.entry(&incoming.1.division).or_default().push(incoming);
            for team in incoming.1.teams() {
                teams.entry(team).or_default().push(incoming);
            }
        }
        let mut outcome = Outcome::default();

        let filling = divisions.iter().map(|(name, incoming)| {
            self.division(name, incoming).map_err(|error| interrupted(name, error))
        });
        let mut filling = stream::iter(filling).buffer_unordered(FEEDS_AT_ONCE);
        while let Some(more) = filling.try_next().await? {
            outcome.added.extend(more.added);
            outcome.tables += more.tables;
            outcome.of_file.extend(more.of_file);
            outcome.notes.extend(more.notes);
        }
        let filling = teams.iter().map(|(name, incoming)| {
            self.team(name, incoming).map_err(|error| interrupted(name, error))
        });
        let mut filling = stream::iter(filling).buffer_unordered(FEEDS_AT_ONCE);
        while let Some(added) = filling.try_next().await? {
            outcome.added.extend(added);
        }
        let divisions =
            self.catalog.divisions().await.map_err(|error| interrupted("divisions", error))?;
        outcome.notes.extend(warnings::alike("divisions", divisions.iter().map(String::as_str)));
        Ok(outcome)
    }

    async fn team(&self, team: &str, incoming: &[Incoming<'_>]) -> Result<Vec<usize>> {
        let filled = self.fill(&team_feed(self.entities, team), incoming).await?;
        self.catalog.teams.insert(&team.to_owned()).await?;
        Ok(filled.added)
    }

    async fn division(&self, division: &str, incoming: &[Incoming<'_>]) -> Result<Outcome> {
        let filled = self.fill(&division_feed(self.entities, division), incoming).await?;
        let seasons = Seasons::of(&filled.matches);
        let tables = standings::tables(&filled.matches, &seasons);
        for season in self.catalog.seasons(division).await? {
            if !tables.contains_key(&season) {
                self.set(division, season, &Table::new()).await?;
                self.catalog.remove_table(division, season).await?;
            }
        }
        for (season, table) in &tables {
            self.set(division, *season, table).await?;
            self.catalog.add_table(division, *season).await?;
        }
        let listed: HashSet<_> = incoming.iter().map(|(_, game)| game.id()).collect();
        let notes = [
            warnings::moved(&filled.moved),
            warnings::again(&filled.new, &listed, &filled.matches, &seasons),
            warnings::seasons(division, &seasons),
            warnings::alike(division, filled.matches.iter().flat_map(Match::teams)),
        ];
        let of_file = incoming.iter().map(|(_, game)| (seasons.season(game), division.to_owned()));
        Ok(Outcome {
            added: filled.added,
            tables: tables.len(),
            of_file: of_file.collect(),
            notes: notes.into_iter().flatten().collect(),
        })
    }

    /// Overwrites a league table, removing teams that are no longer in it.
    async fn set(&self, division: &str, season: Season, table: &Table) -> Result<()> {
        let register = self.entities.register::<Table>(standings::totals(division, season));
        let board = LeagueBoard::new(self.entities, standings::name(division, season));
        let before = register.get().await?;
        for gone in before.iter().flat_map(Table::keys).filter(|team| !table.contains_key(*team)) {
            board.remove(gone).await?;
        }
        if table.is_empty() {
            register.delete().await?;
        } else if before.as_ref() != Some(table) {
            register.set(table).await?;
        }
        board.write(table).await
    }

    /// Adds the matches that are not in a feed, and removes entries that a newer one replaces.
    async fn fill(&self, feed: &MatchFeed, incoming: &[Incoming<'_>]) -> Result<Filled> {
        let Stored { mut newest, mut replaced, respelled } = stored(feed).await?;
        let Moves { moved, outdated } = Moves::of(&newest, incoming);
        for [old, _] in &moved {
            if let Some(Entry { eid, .. }) = newest.remove(&old.id()) {
                feed.raw.remove(eid).await?;
            }
        }
        let mut missing = Vec::new();
        for (index, incoming) in incoming {
            let id = incoming.id();
            let old = newest.get(&id).map(|old| &old.value);
            let new = old.map_or_else(|| (*incoming).clone(), |old| incoming.merged_with(old));
            let is_stored = old == Some(&new) && !respelled.contains(&id);
            if !is_stored && !outdated.contains(&id) {
                missing.push((*index, new));
            }
        }
        // A team that plays itself has the match twice.
        missing.dedup_by_key(|(index, _)| *index);
        self.bar.inc((incoming.len() - missing.len()) as u64);
        let mut new_ones = HashSet::new();
        for batch in missing.chunks(ENTRIES_AT_ONCE) {
            let eids = feed.add_all(batch.iter().map(|(_, game)| game.clone()).collect()).await?;
            for ((_, game), eid) in batch.iter().zip(eids) {
                match newest.insert(game.id(), Entry { eid, value: game.clone() }) {
                    Some(old) => replaced.push(old.eid),
                    None => drop(new_ones.insert(game.id())),
                }
            }
            self.bar.inc(batch.len() as u64);
        }
        let added = missing.into_iter().map(|(index, _)| index).collect();
        for eid in replaced {
            feed.raw.remove(eid).await?;
        }
        let mut matches: Vec<_> = newest.into_values().map(|entry| entry.value).collect();
        matches.sort_by(|a, b| a.sort_key().cmp(&b.sort_key()));
        Ok(Filled { matches, added, new: new_ones, moved })
    }
}

/// Wraps an error that interrupted the load of a division or a team.
fn interrupted(name: &str, source: kvs::Error) -> Failure {
    Failure::Interrupted { work: format!("loading {name:?}"), source: Box::new(source) }
}

/// The result of filling a feed.
struct Filled {
    /// All matches in the feed, oldest first.
    matches: Vec<Match>,
    /// The file indexes of the added matches.
    added: Vec<usize>,
    /// The added matches that had no previous entry.
    new: HashSet<MatchId>,
    /// The rescheduled matches, as old and new pairs.
    moved: Vec<[Match; 2]>,
}

/// Matches whose date in the file differs from their date in the feed.
#[derive(Default)]
struct Moves {
    /// Pairs of the feed's version and the file's newer version.
    moved: Vec<[Match; 2]>,
    /// Matches for which the file is out of date: it has no score, but the feed has one.
    outdated: HashSet<MatchId>,
}

impl Moves {
    fn of(newest: &HashMap<MatchId, Entry<Match>>, incoming: &[Incoming<'_>]) -> Self {
        let listed: HashSet<_> = incoming.iter().map(|(_, game)| game.id()).collect();
        let mut by_teams = HashMap::<_, Vec<&Match>>::new();
        for old in newest.iter().filter(|(id, _)| !listed.contains(id)).map(|(_, old)| &old.value) {
            by_teams.entry((old.division.as_str(), old.teams())).or_default().push(old);
        }
        let mut moves = Self::default();
        // A match that is already stored under this date has not been rescheduled.
        for (_, new) in incoming.iter().filter(|(_, new)| !newest.contains_key(&new.id())) {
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
        moves.moved.sort_by(|[a, _], [b, _]| a.sort_key().cmp(&b.sort_key()));
        moves
    }
}

/// The contents of a feed.
struct Stored {
    /// The newest entry of each match.
    newest: HashMap<MatchId, Entry<Match>>,
    /// Older entries that a newer one supersedes.
    replaced: Vec<Eid>,
    /// Matches whose names are stored in a non-normalized spelling.
    respelled: HashSet<MatchId>,
}

/// Reads a feed. If its owner changes, as it does after a rolling restart, the read fails and must start again.
async fn stored(feed: &MatchFeed) -> Result<Stored> {
    for _ in 1..READ_ATTEMPTS_MAX {
        match read(feed).await {
            // Retryable errors have been retried already.
            Err(kvs::Error::Dba(DbaError::Ring { is_retryable: false, .. })) => {}
            result => return result,
        }
    }
    read(feed).await
}

async fn read(feed: &MatchFeed) -> Result<Stored> {
    let mut stored =
        Stored { newest: HashMap::new(), replaced: Vec::new(), respelled: HashSet::new() };
    let mut entries = feed.raw.all(None);
    while let Some(Entry { eid, value: Raw(bytes) }) = entries.try_next().await? {
        // Skip entries of other types, which any client may have added.
        let Ok(Versioned(game)) = Versioned::<Match>::from_bytes(&bytes) else { continue };
        let value = game.with_names(normalize);
        let id = value.id();
        match stored.newest.entry(id.clone()) {
            hash_map::Entry::Vacant(newest) => {
                if value != game {
                    stored.respelled.insert(id);
                }
                newest.insert(Entry { eid, value });
            }
            hash_map::Entry::Occupied(_) => stored.replaced.push(eid),
        }
    }
    Ok(stored)
}

/// A feed of matches, which a client may have created with another type.
struct MatchFeed {
    matches: Feed<Versioned<Match>>,
    /// The feed as raw bytes, for skipping entries of other types.
    raw: Feed<Raw>,
}

impl MatchFeed {
    fn new(entities: &Executor, name: &str) -> Self {
        Self { matches: entities.feed(name), raw: entities.feed(name) }
    }

    async fn add_all(&self, games: Vec<Match>) -> Result<Vec<Eid>> {
        let games = Vec::from_iter(games.into_iter().map(Versioned));
        Ok(match self.matches.add_all(&games).await {
            Err(DbaError::TypeMismatch { .. }) => {
                let raw = games.iter().map(|game| game.to_bytes().map(Raw));
                let raw: Vec<_> = raw.collect::<Result<_, DbaError>>()?;
                self.raw.add_all(&raw).await?
            }
            added => added?,
        })
    }
}

fn team_feed(entities: &Executor, team: &str) -> MatchFeed {
    MatchFeed::new(entities, &format!("team/{team}"))
}

fn division_feed(entities: &Executor, division: &str) -> MatchFeed {
    MatchFeed::new(entities, &format!("division/{division}"))
}

/// Returns all matches of a team, newest first.
///
/// The feed has that order already, unless an older file was loaded after a newer one.
pub(crate) async fn matches_of(entities: &Executor, team: &str) -> Result<Vec<Match>> {
    let newest = stored(&team_feed(entities, team)).await?.newest;
    let mut entries: Vec<_> = newest.into_values().collect();
    entries.sort_by_key(|entry| std::cmp::Reverse((entry.value.date, entry.eid)));
    Ok(entries.into_iter().map(|entry| entry.value).collect())
}

/// Infers the seasons of a division from its stored matches.
pub(crate) async fn seasons_of(entities: &Executor, division: &str) -> Result<Seasons> {
    let newest = stored(&division_feed(entities, division)).await?.newest;
    Ok(Seasons::of(newest.values().map(|entry| &entry.value)))
}

#[cfg(test)]
mod tests {
    use kvs::Kvs;

    use super::*;
    use crate::model::MatchV1;

    fn table(kvs: &Kvs, season: &str) -> Vec<(String, u64)> {
        let season = season.parse().unwrap();
        let totals = kvs.register::<Table>(standings::totals("Cup", season));
        let table = futures_util::FutureExt::now_or_never(totals.get()).unwrap().unwrap();
        table.iter().flatten().map(|(team, totals)| (team.clone(), totals.points())).collect()
    }

    #[tokio::test]
    async fn data_of_an_older_release_is_recognized() {
        let kvs = Kvs::memory();
        let matches = vec![
            Match::in_cup("2020-06-20", ["Ant FC", "Bee"], Some([1, 0])),
            Match::in_cup("2020-07-19", ["Bee", "Ant FC"], Some([1, 1])),
        ];
        let feeds = ["division/Cup", "team/Ant FC", "team/Bee"];
        for feed in feeds {
            for game in &matches {
                kvs.feed::<MatchV1>(feed).add(&MatchV1::of(game)).await.unwrap();
            }
            // One match with a non-normalized team name.
            let spelled = Match::in_cup("2020-03-01", ["Ant\u{a0}FC", "Bee"], Some([3, 0]));
            kvs.feed::<MatchV1>(feed).add(&MatchV1::of(&spelled)).await.unwrap();
        }
        // That release always started a new season in July.
        let catalog = Catalog::of(kvs.entities());
        for (season, team) in [("2019/20", "Ant\u{a0}FC"), ("2020/21", "Bee")] {
            let season: Season = season.parse().unwrap();
            let totals = Table::from([(team.to_owned(), Default::default())]);
            kvs.register(standings::totals("Cup", season)).set(&totals).await.unwrap();
            let board = kvs.leaderboard(standings::name("Cup", season));
            board.set(&team.to_owned(), 1.0).await.unwrap();
            catalog.add_table("Cup", season).await.unwrap();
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
