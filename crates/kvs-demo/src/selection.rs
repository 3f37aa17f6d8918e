//! Selects the team and the league table to show.

use std::collections::{BTreeMap, BTreeSet};

use clap::Args;
use futures_util::TryStreamExt;
use kvs::entities::Executor;
use kvs_frontend::error::{Failure, Result};

use crate::catalog::{Catalog, nearest};
use crate::names::normalize;
use crate::season::Season;
use crate::{load, standings};

/// The default table, if the file has it: the season that Leicester City won.
const DIVISION: &str = "English Premier League";
const SEASON: &str = "2015/16";

/// The flags that select a team and a league table.
#[derive(Debug, Default, Args)]
pub struct Query {
    /// Team to show matches and rank for [default: the league leader]
    #[arg(long)]
    pub team: Option<String>,

    /// Division to show the table for [default: the team's division, or English Premier League]
    #[arg(long)]
    pub division: Option<String>,

    /// Season to show, e.g. 2015/16, 2015-16 or 2015 [default: the latest, or 2015/16]
    #[arg(long)]
    pub season: Option<Season>,
}

/// A team and a league table that contains it.
#[derive(Debug)]
pub(crate) struct Selection {
    pub(crate) team: String,
    pub(crate) division: String,
    pub(crate) season: Season,
}

impl Selection {
    /// Resolves the demo's flags, with defaults for those not given. `of_file` lists the tables of the file's matches.
    ///
    /// # Errors
    /// Returns [`Failure::NotFound`] with suggestions for an unknown team, division or season.
    pub(crate) async fn of(
        query: &Query,
        of_file: &BTreeSet<(Season, String)>,
        entities: &Executor,
    ) -> Result<Self> {
        let (team, division) =
            (query.team.as_deref().map(normalize), query.division.as_deref().map(normalize));
        let query = Query { team, division, season: query.season };
        let catalog = Catalog::of(entities);
        let divisions = catalog.divisions().await?;
        if let Some(division) = &query.division
            && !divisions.contains(division)
        {
            return Err(unknown("division", division, divisions));
        }
        let (division, season) = match &query.team {
            Some(team) => of_team(team, &query, entities).await?,
            None => of_division(&query, of_file, &catalog).await?,
        };
        let team = match query.team {
            Some(team) => team,
            None => leader(&division, season, entities).await?,
        };
        Ok(Self { team, division, season })
    }
}

/// Picks one of a file's tables by `--division` and `--season`, without reading a store.
pub(crate) fn table_in_file(
    query: &Query,
    mut tables: BTreeSet<(Season, String)>,
) -> Result<(String, Season)> {
    if let Some(asked) = query.division.as_deref().map(normalize) {
        let divisions: BTreeSet<_> = tables.iter().map(|(_, name)| name.clone()).collect();
        if !divisions.contains(&asked) {
            return Err(unknown("division", &asked, divisions));
        }
        tables.retain(|(_, division)| *division == asked);
    }
    of_file(query.season, &tables)
}

fn unknown(kind: &str, name: &str, names: impl IntoIterator<Item = String>) -> Failure {
    let nearest = nearest(name, names);
    Failure::not_found(format!("there is no {kind} {name:?}; similar names: {nearest}"))
}

/// Returns the table of the team's latest match that fits `--division` and `--season`.
async fn of_team(team: &str, query: &Query, entities: &Executor) -> Result<(String, Season)> {
    let matches = load::matches_of(entities, team).await?;
    if matches.is_empty() {
        let teams: Vec<String> = Catalog::of(entities).teams.flatten().try_collect().await?;
        return Err(unknown("team", team, teams));
    }
    let mut seasons = BTreeMap::new();
    for division in matches.iter().map(|game| &game.division).collect::<BTreeSet<_>>() {
        seasons.insert(division, load::seasons_of(entities, division).await?);
    }
    // Newest first.
    let tables = matches.iter().filter_map(|game| {
        let season = seasons.get(&game.division)?.season(game);
        Some((game.division.clone(), season))
    });
    let mut tables: Vec<_> = tables.collect();
    tables.dedup();
    let fits = |(division, season): &&(String, Season)| {
        query.division.as_ref().is_none_or(|asked| asked == division)
            && query.season.is_none_or(|asked| asked.means(*season))
    };
    if let Some(table) = tables.iter().find(fits) {
        return Ok(table.clone());
    }
    let asked = [query.division.clone(), query.season.map(|season| season.to_string())];
    let asked: Vec<_> = asked.into_iter().flatten().collect();
    let tables = tables.iter().map(|(division, season)| format!("{division} {season}"));
    let (asked, tables) = (asked.join(" "), tables.collect::<Vec<_>>().join(", "));
    Err(Failure::not_found(format!(
        "{team:?} has no matches in {asked}; it has matches in: {tables}"
    )))
}

/// Returns the table of `--division` in the requested or latest season. Without that flag, picks a table from the file.
async fn of_division(
    query: &Query,
    file: &BTreeSet<(Season, String)>,
    catalog: &Catalog,
) -> Result<(String, Season)> {
    let Some(division) = &query.division else { return of_file(query.season, file) };
    let seasons = catalog.seasons(division).await?;
    let season = match query.season {
        Some(season) => seasons.iter().find(|known| season.means(**known)),
        None => seasons.last(),
    };
    let found = season.map(|season| (division.clone(), *season));
    found.ok_or_else(|| no_season(division, query.season, seasons))
}

/// Returns the default table if the file has it, and otherwise the first table of the latest season.
fn of_file(asked: Option<Season>, file: &BTreeSet<(Season, String)>) -> Result<(String, Season)> {
    let fits = |(season, _): &&(Season, String)| asked.is_none_or(|asked| asked.means(*season));
    let tables: Vec<_> = file.iter().filter(fits).collect();
    let is_favourite = |(season, division): &&&(Season, String)| {
        division == DIVISION && (asked.is_some() || season.to_string() == SEASON)
    };
    let favourite = tables.iter().find(is_favourite);
    let newest = tables.last().map(|(season, _)| season);
    let first_of_newest = tables.iter().find(|(season, _)| Some(season) == newest);
    let found = favourite.or(first_of_newest);
    let found = found.map(|(season, division)| (division.clone(), *season));
    found.ok_or_else(|| {
        let seasons: BTreeSet<_> = file.iter().map(|(season, _)| *season).collect();
        no_season("the file", asked, seasons)
    })
}

fn no_season(
    of: &str,
    season: Option<Season>,
    seasons: impl IntoIterator<Item = Season>,
) -> Failure {
    let season = season.map_or("at all".to_owned(), |season| season.to_string());
    let seasons: Vec<_> = seasons.into_iter().map(|season| season.to_string()).collect();
    let seasons = seasons.join(", ");
    Failure::not_found(format!("{of} has no season {season}; it has: {seasons}"))
}

/// Returns the team at the top of a table.
async fn leader(division: &str, season: Season, entities: &Executor) -> Result<String> {
    let first = entities.leaderboard(standings::name(division, season)).at(1).await?;
    let leader = first.map(|line| line.member);
    leader.ok_or_else(|| Failure::not_found(format!("{division} {season} has no teams")))
}
