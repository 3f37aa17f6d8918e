//! The cohorts and tiers of a board with a league.

use kvs::board::{BoardInfo, Cohort, CohortView, ENTRIES_MAX, Period, Rules};
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::types::board::{league, query};
use kvs_frontend::types::codec::to_text;
use kvs_terminal::Alignment::{Left, Right};
use kvs_terminal::Output;
use serde_json::Value;

use super::joined;
use crate::cli::args::board::LeagueCommand;
use crate::cli::target::Target;

pub(super) async fn run(command: LeagueCommand, target: &Target, out: &mut Output) -> Result {
    let kvs = target.open().await?;
    let entities = kvs.entities();
    match command {
        LeagueCommand::Cohort { name, member, period } => {
            print_view(query::board(entities, name, period).cohort(&member).await?, out)
        }
        LeagueCommand::Result { name, member, period } => {
            let missing =
                || Failure::not_found(format!("member {member:?} did not play in that period"));
            print_view(
                query::board(entities, name, period).result(&member).await?.ok_or_else(missing)?,
                out,
            )
        }
        LeagueCommand::Results { name, mut period, cursor } => {
            let mut next = Some(cursor);
            while let Some(cursor) = next {
                let page =
                    query::board(entities, &*name, period).results(cursor, ENTRIES_MAX).await?;
                (period, next) = (Some(page.period.id), page.next);
                if out.is_json() {
                    out.json(&league::results(page, false))?;
                } else {
                    page.cohorts
                        .into_iter()
                        .try_for_each(|it| print_cohort(page.period.id, it, out))?;
                }
            }
            Ok(())
        }
        LeagueCommand::SetTier { name, member, tier, id } => {
            let board = query::board(entities, name, None).with(id.options()?);
            let tier_before = board.set_tier(&member, tier).await?;
            out.line(tier_before, &league::TierSet { tier_before })
        }
    }
}

/// Returns the league's lines in `kvs board info`.
pub(super) fn info_fields(info: &BoardInfo) -> Vec<(&'static str, String)> {
    let Some(latest) = describe(&info.rules) else { return Vec::new() };
    match league::open_rules(info).as_ref().and_then(describe) {
        Some(open) => vec![("league", open), ("next period", latest)],
        None => vec![("league", latest)],
    }
}

fn describe(rules: &Rules) -> Option<String> {
    let (mut parts, options) = (vec![rules.league_rules()?.to_string()], rules.league_options());
    parts.extend(options.relegate_inactive.then(|| "relegate inactive".to_owned()));
    parts.extend(options.promote_min.map(|score| format!("promote min {score}")));
    Some(parts.join(", "))
}

fn print_view(view: CohortView<Value>, out: &mut Output) -> Result {
    match view.cohort {
        _ if out.is_json() => out.json(&league::view(view, false)),
        Some(cohort) => print_cohort(view.period.id, cohort, out),
        None => out.plain(format!("{}, tier {}, no seat", view.period.id, view.tier)),
    }
}

fn print_cohort(period: Period, cohort: Cohort<Value>, out: &mut Output) -> Result {
    out.plain(format!("{period}, tier {}, cohort {}", cohort.tier, cohort.number))?;
    let rows = cohort.entries.into_iter().map(|it| {
        [
            it.rank.to_string(),
            to_text(it.member),
            joined(it.score),
            it.movement.to_string(),
            String::from_utf8_lossy(&it.data).into_owned(),
        ]
    });
    out.columns(None, [Right, Left, Right, Left, Left], rows)
}
