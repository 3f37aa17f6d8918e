//! Queries on a board with a league.

use kvs::board::{Cohort, CohortView, ENTRIES_MAX, Period};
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
    }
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
