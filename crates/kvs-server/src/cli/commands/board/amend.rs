//! Corrections, erasure, and changes to data and rules.

use kvs::CallOptions;
use kvs::board::{Alteration, BoardInfo, Correction, Period, Submission};
use kvs_frontend::error::Result;
use kvs_frontend::message::note;
use kvs_frontend::types::board::{Update, query, reply};
use kvs_terminal::Output;
use serde_json::json;

use super::{no_member, print_updated};
use crate::cli::args::board::{AmendCommand, CorrectionArgs};
use crate::cli::target::Target;

pub(super) async fn run(command: AmendCommand, target: &Target, out: &mut Output) -> Result {
    let kvs = target.open().await?;
    let entities = kvs.entities();
    match command {
        AmendCommand::Correct { name, correction, member, score } => {
            let (update, options) = correction_of(correction)?;
            let board = query::board(entities, name, None).with(options);
            print_updated(board.update(&update, &[Submission::new(member, score)]).await?, out)
        }
        AmendCommand::SetData { name, member, data, period } => {
            match query::board(entities, &*name, period)
                .set_data(&member, data.as_bytes())
                .await?
                .as_slice()
            {
                [] => Err(no_member(&name, &member)),
                periods => print_periods(periods, out),
            }
        }
        AmendCommand::Erase { name, member } => {
            print_periods(&query::board(entities, name, None).erase(&member).await?, out)
        }
        AmendCommand::Alter { name, keep, limit, winners, league } => {
            let mut alteration = Alteration::default();
            (alteration.keep, alteration.limit, alteration.league) = (keep, limit, league.into());
            alteration.winners = winners;
            let board = query::board(entities, name, None).raw();
            // A user who may only write gets no warning.
            let before = board.full_info().await.ok().flatten();
            let altered = board.alter(alteration).await?;
            if let Some(count @ 1..) = before.map(|info| deleted_entries(&info, &alteration)) {
                let warning =
                    format!("warning: entries deleted by the lower keep or limit: {count}");
                note(&warning, out.is_json());
            }
            out.quiet(&json!({ "altered": altered }))
        }
    }
}

/// Counts the entries of a board that lie beyond the new `keep` or `limit`.
fn deleted_entries(board: &BoardInfo, alteration: &Alteration) -> u64 {
    let keep = alteration.keep.map_or(usize::MAX, |keep| keep as usize);
    let limit = alteration.limit.flatten().unwrap_or(u64::MAX);
    let kinds = board.periods.chunk_by(|one, other| one.id.kind() == other.id.kind());
    let deleted = kinds.filter_map(<[_]>::split_first).map(|(open, closed)| {
        let dropped: u64 = closed.iter().skip(keep).map(|period| period.members).sum();
        open.members.saturating_sub(limit) + dropped
    });
    deleted.sum()
}

pub(super) fn correction_of(
    CorrectionArgs { mode, periods, create, id }: CorrectionArgs,
) -> Result<(Update, CallOptions)> {
    Ok((Update::Correct(Correction::new(mode, periods).create(create)), id.options()?))
}

fn print_periods(periods: &[Period], out: &mut Output) -> Result {
    if out.is_json() {
        out.json(&reply::member_periods(periods))
    } else {
        periods.iter().try_for_each(|period| out.plain(period))
    }
}
