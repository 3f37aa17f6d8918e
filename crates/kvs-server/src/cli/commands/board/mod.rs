//! `kvs board`: leaderboards with declared columns, periods and tie rules.

mod amend;
mod league;
mod many;

use std::path::Path;

use kvs::board::{
    BoardError, BoardInfo, Mode, Page, PeriodInfo, Start, Submission, Submitted, Updated,
};
use kvs::limits::VALUE_BYTES_MAX;
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::types::board::parse::JsonSubmission;
use kvs_frontend::types::board::query::{self, PageQuery, ScoreRange, View};
use kvs_frontend::types::board::{self, Score, Update, reply};
use kvs_frontend::types::codec::to_text;
use kvs_terminal::Alignment::{Left, Right};
use kvs_terminal::{Output, or_dash};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::cli::args::board::{BoardCommand, Declaration, Submit, SubmitOptions};
use crate::cli::input;
use crate::cli::target::Target;

pub(crate) async fn run(command: BoardCommand, target: &Target, out: &mut Output) -> Result {
    match command {
        BoardCommand::Declare(declaration) => declare(declaration, target, out).await,
        BoardCommand::League(command) => league::run(command, target, out).await,
        BoardCommand::Amend(command) => amend::run(command, target, out).await,
        BoardCommand::Many(command) => many::run(command, target, out).await,
        BoardCommand::Info { name } => {
            let board = query::board(target.open().await?.entities(), &*name, None);
            let undeclared = || Failure::not_found(format!("board {name:?} is not declared"));
            print_info(board.raw().info().await?.ok_or_else(undeclared)?, out)
        }
        BoardCommand::Set(args) => submit_one(Mode::Set, args, target, out).await,
        BoardCommand::Add(args) => submit_one(Mode::Add, args, target, out).await,
        BoardCommand::Best(args) => submit_one(Mode::Best, args, target, out).await,
        BoardCommand::Submit { name, mode, file, options } => {
            submit(name, mode, read_lines::<JsonSubmission, _>(&file)?, options, target, out).await
        }
        BoardCommand::Top { name, n, from, percent, range, view } => {
            let query = PageQuery::new(range.into(), percent, from, n);
            let query = query.map_err(|problem| Failure::Usage(problem.to_owned()))?;
            let board = View::from(view).board(target.open().await?.entities(), &*name);
            let (page, _next) = query.read(&board).await.map_err(reading(&name))?;
            print_page(page, false, out)
        }
        BoardCommand::Count { name, range, period } => {
            let board = query::board(target.open().await?.entities(), name, period);
            let count = ScoreRange::from(range).count(&board).await?;
            out.line(count, &json!({ "count": count }))
        }
        BoardCommand::Get { name, member, view } => {
            let board = View::from(view).board(target.open().await?.entities(), &*name);
            let page = board.around(&member, 0, false).await.map_err(reading(&name))?;
            print_page(containing(page, &name, &member)?, false, out)
        }
        BoardCommand::Rank { name, member, view } => {
            let board = View::from(view).board(target.open().await?.entities(), &*name);
            let rank = board.rank(&member).await?.ok_or_else(|| no_member(&name, &member))?;
            out.line(rank, &json!({ "rank": rank }))
        }
        BoardCommand::Around { name, member, n, fill, view } => {
            let board = View::from(view).board(target.open().await?.entities(), &*name);
            let page = board.around(&member, n, fill).await.map_err(reading(&name))?;
            print_page(containing(page, &name, &member)?, false, out)
        }
        BoardCommand::Among { name, members, view } => {
            let board = View::from(view).board(target.open().await?.entities(), &*name);
            print_page(board.among(&members).await.map_err(reading(&name))?, true, out)
        }
        BoardCommand::Remove { name, member } => {
            let board = query::board(target.open().await?.entities(), &*name, None);
            match board.remove(member.as_str()).await? {
                true => out.quiet(&json!({ "removed": member })),
                false => Err(no_member(&name, &member)),
            }
        }
        BoardCommand::Clear { name } => {
            let board = query::board(target.open().await?.entities(), name, None);
            let removed = board.clear().await?;
            out.line(removed, &json!({ "removed": removed }))
        }
        BoardCommand::Close { name, season } => {
            let board = query::board(target.open().await?.entities(), name, Some(season));
            out.quiet(&reply::period(&board.raw().close_season().await?))
        }
        BoardCommand::Rewind { name, discard } => {
            let board = query::board(target.open().await?.entities(), name, None);
            let reopened = board.raw().rewind(discard).await?;
            let ids: Vec<_> = reopened.iter().map(|period| period.id).collect();
            let text = match ids.is_empty() {
                true => "no open period is later than the store's time".to_owned(),
                false => format!("reopened {}", joined(&ids)),
            };
            out.line(text, &reply::rewound(&reopened))
        }
    }
}

async fn declare(declaration: Declaration, target: &Target, out: &mut Output) -> Result {
    let Declaration {
        name,
        columns,
        ties,
        periods,
        zone,
        keep,
        limit,
        start,
        closings,
        winners,
        league,
    } = declaration;
    let league = league.into();
    let rules = board::Declaration {
        columns,
        ties,
        periods,
        zone,
        keep,
        limit,
        start,
        closings,
        winners,
        league,
    }
    .into_rules()
    .map_err(|problem| Failure::Usage(problem.to_owned()))?;
    let board = query::board(target.open_or_create().await?.entities(), name, None);
    out.quiet(&json!({ "created": board.raw().declare(&rules).await? }))
}

async fn submit_one(mode: Mode, args: Submit, target: &Target, out: &mut Output) -> Result {
    let Submit { name, member, score, data, options } = args;
    let submission = Submission { member, score, data: data.map(String::into_bytes) };
    submit(name, mode, vec![submission], options, target, out).await
}

/// Submits scores, and prints each member's rank and stored score.
async fn submit(
    name: String,
    mode: Mode,
    submissions: Vec<Submission<String, Score>>,
    SubmitOptions { view, unranked, id }: SubmitOptions,
    target: &Target,
    out: &mut Output,
) -> Result {
    let options = id.options()?;
    let board = View::from(view).board(target.open().await?.entities(), name).with(options);
    if unranked {
        return print_updated(board.update(&Update::Submit(mode, None), &submissions).await?, out);
    }
    let members: Vec<_> = submissions.iter().map(|entry| entry.member.clone()).collect();
    let results = board.submit(mode, &submissions).await?;
    if out.is_json() {
        return results.iter().try_for_each(|result| out.json(&reply::submitted(result, false)));
    }
    let rows = members.into_iter().zip(&results).map(|(member, result)| {
        let effect = change(result) + &displaced(result);
        [or_dash(result.rank), member, or_dash(result.score.as_ref().map(joined)), effect]
    });
    out.columns(None, [Right, Left, Right, Left], rows)
}

/// Describes the effect of a submit on the member's entry.
fn change(result: &Submitted<Score>) -> String {
    match (result.rank, result.rank_before) {
        (None, _) => "outside the size limit".to_owned(),
        _ if !result.is_changed => "unchanged".to_owned(),
        (_, None) => "new".to_owned(),
        (_, Some(before)) => format!("was rank {before}"),
    }
}

/// Describes the data that `best` has displaced in each period.
fn displaced(result: &Submitted<Score>) -> String {
    let in_period = |it: &Submitted<Score>| {
        let data = String::from_utf8_lossy(it.displaced.as_ref()?);
        let warning = if it.keep_displaced { " (a closed period may still use it)" } else { "" };
        Some(format!(", displaced {data:?} in {}{warning}", it.period.id))
    };
    std::iter::once(result).chain(&result.other_periods).filter_map(in_period).collect()
}

fn print_updated(updated: Updated, out: &mut Output) -> Result {
    if out.is_json() {
        return out.json(&reply::updated(updated));
    }
    let rows = updated.periods.iter().map(|(period, revision)| {
        [period.id.to_string(), period.members.to_string(), revision.to_string()]
    });
    out.columns(Some(["period", "members", "revision"]), [Left, Right, Right], rows)
}

/// Reads a file of JSON lines of the type `J`.
fn read_lines<J: DeserializeOwned + Into<T>, T>(file: &Path) -> Result<Vec<T>> {
    let bytes = input::bytes(file, VALUE_BYTES_MAX as u64)?;
    let lines = serde_json::Deserializer::from_slice(&bytes).into_iter::<J>();
    let invalid = |problem| Failure::Refused(format!("{}: {problem}", file.display()));
    lines.map(|line| line.map(Into::into).map_err(invalid)).collect()
}

/// Returns `page`, the result of a lookup of `member`, unless it is empty.
fn containing(page: Page<Value, Score>, name: &str, member: &str) -> Result<Page<Value, Score>> {
    if page.entries.is_empty() { Err(no_member(name, member)) } else { Ok(page) }
}

fn no_member(name: &str, member: &str) -> Failure {
    Failure::not_found(format!("board {name:?} has no member {member:?}"))
}

/// Returns a converter for the error of a read, which may have met members of another type.
fn reading(name: &str) -> impl FnOnce(BoardError) -> Failure {
    Failure::reading("board", name)
}

/// Prints entries under the names of their columns. `with_list_rank` adds each entry's rank within the page's list.
fn print_page(page: Page<Value, Score>, with_list_rank: bool, out: &mut Output) -> Result {
    if out.is_json() {
        return page
            .entries
            .into_iter()
            .try_for_each(|entry| out.json(&reply::entry(entry, false)));
    }
    let with_data = page.entries.iter().any(|entry| !entry.data.is_empty());
    let mut columns = Vec::from_iter(with_list_rank.then_some(("list", Right)));
    columns.extend([("rank", Right), ("member", Left)]);
    columns.extend(page.columns.iter().map(|name| (name.as_str(), Right)));
    columns.extend(with_data.then_some(("data", Left)));
    let (header, alignments): (Vec<_>, Vec<_>) =
        columns.into_iter().map(|(title, alignment)| (title.to_owned(), alignment)).unzip();
    let rows = page.entries.into_iter().map(|entry| {
        let mut row = Vec::from_iter(with_list_rank.then(|| entry.list_rank.to_string()));
        row.extend([entry.rank.to_string(), to_text(entry.member)]);
        row.extend(entry.score.iter().map(ToString::to_string));
        row.extend(with_data.then(|| String::from_utf8_lossy(&entry.data).into_owned()));
        row
    });
    out.table(Some(header), &alignments, rows)
}

fn print_info(info: BoardInfo, out: &mut Output) -> Result {
    if out.is_json() {
        return out.json(&reply::info(info));
    }
    let rules = &info.rules;
    let fields = [
        ("columns", joined(&rules.columns)),
        ("ties", rules.ties.to_string()),
        ("periods", joined(rules.kinds())),
        ("zone", rules.zone.clone()),
        ("keep", rules.kept_periods().map_or("all".to_owned(), |keep| keep.to_string())),
        ("limit", rules.limit.map_or("none".to_owned(), |limit| limit.to_string())),
        ("closings", String::from_utf8_lossy(&info.closings).into_owned()),
    ];
    let start = Some(rules.period_start())
        .filter(|it| *it != Start::default())
        .map(|it| ("start", it.to_string()));
    let winners =
        Some(rules.winner_count()).filter(|it| *it > 0).map(|it| ("winners", it.to_string()));
    let fields = fields.into_iter().chain(winners).chain(start).chain(league::info_fields(&info));
    out.columns(None, [Left, Left], fields.map(|(name, value)| [name.to_owned(), value]))?;
    out.plain("")?;
    let rows = info.periods.iter().zip(&info.revisions).map(|(period, revision)| {
        let revised = if *revision > 0 { format!(", revision {revision}") } else { String::new() };
        [period.id.to_string(), period.members.to_string(), state(period) + &revised]
    });
    out.columns(Some(["period", "members", "state"]), [Left, Right, Left], rows)
}

fn state(period: &PeriodInfo) -> String {
    let end =
        period.ends_ms.and_then(|ms| jiff::Timestamp::from_millisecond(ms.try_into().ok()?).ok());
    match end {
        _ if period.is_closed => "closed".to_owned(),
        Some(end) => format!("open until {end}"),
        None => "open".to_owned(),
    }
}

/// Joins `items` with commas, as the arguments of `kvs board` spell a list.
fn joined<T: ToString>(items: impl IntoIterator<Item = T>) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(",")
}
