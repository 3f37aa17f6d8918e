//! Prints the demo's output: the load summary, a team's latest matches, a league table and the team's rank.

use std::fmt::Display;

use futures_util::TryStreamExt;
use indicatif::HumanCount;
use kvs::Standing;
use kvs::entities::Executor;
use kvs_frontend::error::{Failure, Result};
use kvs_macros::boxed;
use kvs_terminal::Alignment::{Center, Left, Right};
use kvs_terminal::Output;
use serde::Serialize;

use crate::load::{self, Loaded, Summary};
use crate::model::Match;
use crate::season::Date;
use crate::selection::{Query, Selection};
use crate::standings::{self, Table, Totals};

/// The number of matches to show.
const MATCHES: usize = 10;
/// The number of neighbours to show on each side.
const NEIGHBOURS: usize = 2;

/// A line of `--json` output.
#[derive(Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
enum Line<'a> {
    Load {
        #[serde(flatten)]
        summary: &'a Summary,
        entries_per_second: u64,
    },
    Match {
        date: Date,
        division: &'a str,
        home_team: &'a str,
        away_team: &'a str,
        home_score: Option<u16>,
        away_score: Option<u16>,
    },
    Table(&'a Row<'a>),
    Rank {
        division: &'a str,
        season: String,
        team: &'a str,
        rank: u64,
        teams: usize,
    },
    Neighbour(&'a Row<'a>),
}

/// A row of a league table.
#[derive(Serialize)]
struct Row<'a> {
    division: &'a str,
    season: String,
    rank: u64,
    team: String,
    played: u64,
    #[serde(flatten)]
    totals: Totals,
    difference: i64,
    points: u64,
}

impl<'a> Row<'a> {
    /// Combines a leaderboard standing with the team's totals.
    fn of(standing: Standing<String>, selection: &'a Selection, table: &Table) -> Self {
        let Standing { rank, member: team, score: _ } = standing;
        let Selection { division, season, team: _ } = selection;
        let totals = table.get(&team).copied().unwrap_or_default();
        Self {
            division,
            season: season.to_string(),
            rank,
            team,
            played: totals.played(),
            totals,
            difference: totals.difference(),
            points: totals.points(),
        }
    }
}

/// Prints the summary of a load, and the matches, table and rank that `query` selects.
///
/// # Errors
/// Returns [`Failure::NotFound`] with suggestions for an unknown team, division or season.
#[boxed(local)]
pub async fn report(
    loaded: &Loaded,
    query: &Query,
    entities: &Executor,
    out: &mut Output,
) -> Result {
    summary(&loaded.summary, out)?;
    let selection = Selection::of(query, &loaded.tables, entities).await?;
    show(&selection, entities, out).await
}

/// Prints the load summary.
fn summary(summary: &Summary, out: &mut Output) -> Result {
    let Summary { found, repeated, not_played, loaded, entries, tables, seconds, .. } = *summary;
    // If the duration is zero, the cast saturates: NaN becomes 0 and infinity becomes `u64::MAX`.
    let entries_per_second = (entries as f64 / seconds) as u64;
    if out.is_json() {
        return out.json(&Line::Load { summary, entries_per_second });
    }
    let count = |n: usize| HumanCount(n as u64);
    if loaded == 0 {
        out.plain(format_args!("found {} matches, nothing to load", count(found)))?;
    } else {
        let of_all = if loaded < found { format!(" of {}", count(found)) } else { String::new() };
        out.plain(format_args!(
            "loaded {}{of_all} matches as {} feed entries, and {} tables, in {seconds:.2} s: {} \
             entries per second",
            count(loaded),
            count(entries),
            count(tables),
            HumanCount(entries_per_second),
        ))?;
    }
    if not_played > 0 {
        out.plain(format_args!("unplayed matches (no score): {}", count(not_played)))?;
    }
    if repeated > 0 {
        out.plain(format_args!("duplicate records: {}", count(repeated)))?;
    }
    summary.notes.iter().try_for_each(|note| out.plain(note))
}

/// Prints the matches, table and rank of the selected team.
async fn show(selection: &Selection, entities: &Executor, out: &mut Output) -> Result {
    let Selection { team, division, season } = selection;
    let all = load::matches_of(entities, team).await?;
    let newest = all.get(..MATCHES).unwrap_or(&all);
    let (shown, count) = (newest.len(), all.len());
    heading(out, format_args!("{team}: the newest {shown} of {count} matches"))?;
    matches(newest, out)?;

    let board = entities.leaderboard::<String>(standings::name(division, *season));
    let totals = entities.register::<Table>(standings::totals(division, *season)).get().await?;
    let totals = totals.unwrap_or_default();
    let row = |standing| Row::of(standing, selection, &totals);
    let table_rows: Vec<_> = board.standings().map_ok(row).try_collect().await?;
    heading(out, format_args!("{division} {season}"))?;
    table(&table_rows, out)?;

    let Some(rank) = board.rank(team).await? else {
        let missing = format!("{team:?} is not yet in {division} {season}; load its file again");
        return Err(Failure::not_found(missing));
    };
    let around: Vec<_> = board.around(team, NEIGHBOURS).await?.into_iter().map(row).collect();
    let teams = table_rows.len();
    if out.is_json() {
        let season = season.to_string();
        out.json(&Line::Rank { division, season, team, rank, teams })?;
        let mut neighbours = around.iter().filter(|row| row.team != *team);
        return neighbours.try_for_each(|row| out.json(&Line::Neighbour(row)));
    }
    heading(out, format_args!("{team}: rank {rank} of {teams} in {division} {season}"))?;
    let rows = around.into_iter().map(|Row { rank, team, points, .. }| {
        [rank.to_string(), team, format!("{points} point{}", if points == 1 { "" } else { "s" })]
    });
    out.columns(None, [Right, Left, Right], rows)
}

fn heading(out: &mut Output, text: impl Display) -> Result {
    if out.is_json() { Ok(()) } else { out.plain(format_args!("\n{text}")) }
}

fn matches(matches: &[Match], out: &mut Output) -> Result {
    if out.is_json() {
        return matches.iter().try_for_each(|game| {
            out.json(&Line::Match {
                date: game.date,
                division: &game.division,
                home_team: &game.home_team,
                away_team: &game.away_team,
                home_score: game.score.map(|score| score.home),
                away_score: game.score.map(|score| score.away),
            })
        });
    }
    let rows = matches.iter().map(|game| {
        let score = game.score.map_or("not played".to_owned(), |score| score.to_string());
        [game.date.to_string(), game.home_team.clone(), score, game.away_team.clone()]
    });
    out.columns(None, [Left, Right, Center, Left], rows)
}

fn table(table_rows: &[Row<'_>], out: &mut Output) -> Result {
    if out.is_json() {
        return table_rows.iter().try_for_each(|row| out.json(&Line::Table(row)));
    }
    let header = ["", "team", "played", "won", "drawn", "lost", "goals", "difference", "points"];
    let rows = table_rows.iter().map(|row| {
        let Totals { won, drawn, lost, goals_for, goals_against } = row.totals;
        [
            row.rank.to_string(),
            row.team.clone(),
            row.played.to_string(),
            won.to_string(),
            drawn.to_string(),
            lost.to_string(),
            format!("{goals_for}:{goals_against}"),
            format!("{:+}", row.difference),
            row.points.to_string(),
        ]
    });
    let alignments = [Right, Left, Right, Right, Right, Right, Right, Right, Right];
    out.columns(Some(header), alignments, rows)
}
