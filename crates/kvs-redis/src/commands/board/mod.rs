//! Boards with declared rules: `BOARD.*`.
//!
//! The columns of a score are returned as strings, because some client libraries round integer replies above 2^53.

pub(super) mod amend;
pub(super) mod league;
pub(super) mod many;

use std::fmt::Display;
use std::str::FromStr;

use kvs::board::{BoardError, Mode, Period, Submission};
use kvs_frontend::access::check_closings;
use kvs_frontend::types::board::query::{self, PageQuery, ScoreRange, View};
use kvs_frontend::types::board::{Board, Declaration, Score, Update, parse, reply};

use super::database_0;
use super::util::args::{Options, args, args_and_options, number, text};
use crate::call::Flag::*;
use crate::call::KeyFlag::*;
use crate::call::{Call, Command, Group, KeySpec, key, run};
use crate::wire::{CommandResult, ErrorReply, Request};

/// The default `LIMIT` of `BOARD.PAGE`.
const PAGE: usize = 10;

fn handle(call: &Call, key: Vec<u8>, period: Option<Period>) -> Board {
    query::board(call.entities(), key, period).with(call.options())
}

fn handle_with(call: &Call, key: Vec<u8>, view: View) -> Board {
    view.board(call.entities(), key).with(call.options())
}

/// `BOARD.DECLARE key COLUMNS columns [option value…]`
async fn declare(call: &mut Call, request: Request) -> CommandResult {
    let ([_, key], mut options) = args_and_options(request, "board.declare")?;
    let mut rules = Declaration::default();
    while !options.is_empty() {
        if options.next_is("COLUMNS") {
            rules.columns = options.parse_with(comma_separated)?;
        } else if options.next_is("TIES") {
            rules.ties = Some(options.parse()?);
        } else if options.next_is("PERIODS") {
            rules.periods = options.parse_with(comma_separated)?;
        } else if options.next_is("ZONE") {
            rules.zone = Some(options.parse()?);
        } else if options.next_is("KEEP") {
            rules.keep = Some(small_number(&mut options)?);
        } else if options.next_is("START") {
            rules.start = Some(options.parse()?);
        } else if options.next_is("CLOSINGS") {
            rules.closings = Some(options.parse()?);
        } else if options.next_is("WINNERS") {
            rules.winners = Some(small_number(&mut options)?);
        } else if options.next_is("LIMIT") {
            rules.limit = Some(number(&options.value()?)?);
        } else {
            league::rule(&mut options, &mut rules.league)?;
        }
    }
    let rules = rules.into_rules().map_err(invalid)?;
    check_closings(&call.user, call.database, &key, &rules)?;
    let is_created = handle(call, key, None).raw().declare(&rules).await?;
    call.reply.count(is_created.into());
    Ok(())
}

/// `BOARD.INFO key`
async fn info(call: &mut Call, request: Request) -> CommandResult {
    let [_, key] = args(request, "board.info")?;
    let info = handle(call, key, None).raw().info().await?;
    call.reply.shared(&info.map(reply::info));
    Ok(())
}

/// `BOARD.SUBMIT key SET|ADD|BEST member score [DATA data] [PERIOD period] [SHARED] [UNRANKED] [ID text]`
async fn submit(call: &mut Call, request: Request) -> CommandResult {
    let ([_, key], mut options) = args_and_options(request, "board.submit")?;
    let mode = options.parse()?;
    submit_one(call, key, mode, options).await
}

/// `BOARD.SET`, `BOARD.ADD` and `BOARD.BEST`, which have their mode in their names.
async fn submit_in_mode(call: &mut Call, request: Request) -> CommandResult {
    let ([name, key], options) = args_and_options(request, "board.submit")?;
    let mode = String::from_utf8_lossy(name.get("BOARD.".len()..).unwrap_or_default())
        .parse()
        .map_err(invalid)?;
    submit_one(call, key, mode, options).await
}

async fn submit_one(
    call: &mut Call,
    key: Vec<u8>,
    mode: Mode,
    mut options: Options,
) -> CommandResult {
    let mut submission = next_submission(&mut options, false)?;
    let (mut view, mut is_unranked) = (View::default(), false);
    while !options.is_empty() {
        if options.next_is("UNRANKED") {
            is_unranked = true;
        } else if options.next_is("DATA") {
            submission.data = Some(options.value()?);
        } else if !call.take_id(&mut options)? {
            view_option(&mut options, &mut view)?;
        }
    }
    if is_unranked {
        return update(call, key, Update::Submit(mode, view.period), &[submission]).await;
    }
    let results = handle_with(call, key, view).submit(mode, &[submission]).await?;
    call.reply.shared(&results.first().map(|it| reply::submitted(it, false)));
    Ok(())
}

/// `BOARD.MSUBMIT key SET|ADD|BEST [WITHDATA] [PERIOD period] [SHARED] [UNRANKED] [ID text] ENTRIES member score [data]…`
async fn submit_all(call: &mut Call, request: Request) -> CommandResult {
    let ([_, key], mut options) = args_and_options(request, "board.msubmit")?;
    let mode = options.parse()?;
    let (mut has_data, mut is_unranked, mut view) = (false, false, View::default());
    while !options.next_is("ENTRIES") {
        if options.next_is("WITHDATA") {
            has_data = true;
        } else if options.next_is("UNRANKED") {
            is_unranked = true;
        } else if !call.take_id(&mut options)? {
            view_option(&mut options, &mut view)?;
        }
    }
    let submissions = one_or_more(options, |options| next_submission(options, has_data))?;
    if is_unranked {
        return update(call, key, Update::Submit(mode, view.period), &submissions).await;
    }
    let results = handle_with(call, key, view).submit(mode, &submissions).await?;
    call.reply.shared(&Vec::from_iter(results.iter().map(|it| reply::submitted(it, false))));
    Ok(())
}

async fn update(
    call: &mut Call,
    key: Vec<u8>,
    update: Update,
    submissions: &[Submission],
) -> CommandResult {
    let updated = handle(call, key, None).update(&update, submissions).await?;
    call.reply.shared(&reply::updated(updated));
    Ok(())
}

/// `BOARD.REMOVE key member`
async fn remove(call: &mut Call, request: Request) -> CommandResult {
    let [_, key, member] = args(request, "board.remove")?;
    let member = text(member, "a member")?;
    let is_removed = handle(call, key, None).remove(member.as_str()).await?;
    call.reply.count(is_removed.into());
    Ok(())
}

/// `BOARD.CLEAR key`
async fn clear(call: &mut Call, request: Request) -> CommandResult {
    let [_, key] = args(request, "board.clear")?;
    let removed = handle(call, key, None).clear().await?;
    call.reply.count(removed);
    Ok(())
}

/// `BOARD.CLOSE key season`
async fn close(call: &mut Call, request: Request) -> CommandResult {
    let ([_, key], mut options) = args_and_options(request, "board.close")?;
    let season = options.parse_with(parse::season)?;
    let board = handle(call, key, Some(season)).raw();
    // The closing goes to a feed that the request doesn't name.
    if database_0::is_moving_to(&call.server, call.database)
        && call.transaction.is_none()
        && let Some(info) = board.info().await?
    {
        database_0::pull(call.server.clone(), call.database, vec![info.closings]).await?;
    }
    let closed = board.close_season().await?;
    call.reply.shared(&reply::period(&closed));
    Ok(())
}

/// `BOARD.REWIND key [DISCARD]`
async fn rewind(call: &mut Call, request: Request) -> CommandResult {
    let ([_, key], mut options) = args_and_options(request, "board.rewind")?;
    let discard = options.next_is("DISCARD");
    options.end()?;
    let reopened = handle(call, key, None).raw().rewind(discard).await?;
    call.reply.shared(&reply::rewound(&reopened).reopened);
    Ok(())
}

/// `BOARD.GET key member [PERIOD period] [SHARED]`
async fn get(call: &mut Call, request: Request) -> CommandResult {
    let (board, member) = member_query(call, request)?;
    let mut entry = board.among(&[member]).await?.entries.pop();
    if let Some(entry) = &mut entry {
        entry.list_rank = entry.rank;
    }
    call.reply.shared(&entry.map(|it| reply::entry(it, false)));
    Ok(())
}

/// `BOARD.RANK key member [PERIOD period] [SHARED]`
async fn rank(call: &mut Call, request: Request) -> CommandResult {
    let (board, member) = member_query(call, request)?;
    call.reply.shared(&board.rank(&member).await?);
    Ok(())
}

fn member_query(call: &Call, request: Request) -> Result<(Board, String), ErrorReply> {
    let ([_, key, member], mut options) = args_and_options(request, "board.get")?;
    let (member, mut view) = (text(member, "a member")?, View::default());
    while !options.is_empty() {
        view_option(&mut options, &mut view)?;
    }
    Ok((handle_with(call, key, view), member))
}

/// `BOARD.TOP key [n]`, followed by the options of `BOARD.PAGE`.
async fn top(call: &mut Call, mut request: Request) -> CommandResult {
    if request.get(2).is_some_and(|n| number(n).is_ok()) {
        request.insert(2, b"LIMIT".to_vec());
    }
    page(call, request).await
}

/// `BOARD.PAGE key [FROM position] [LIMIT n] [MIN score] [MAX score] [PERCENT percent] [PERIOD period] [SHARED]`
async fn page(call: &mut Call, request: Request) -> CommandResult {
    let ([_, key], mut options) = args_and_options(request, "board.page")?;
    let (mut view, mut range) = (View::default(), ScoreRange::default());
    let (mut from, mut limit, mut percent) = (1, PAGE, None);
    while !options.is_empty() {
        if options.next_is("FROM") {
            from = number(&options.value()?)?;
        } else if options.next_is("LIMIT") {
            limit = count_value(&mut options)?;
        } else if options.next_is("PERCENT") {
            percent = Some(options.parse()?);
        } else if !range_option(&mut options, &mut range)? {
            view_option(&mut options, &mut view)?;
        }
    }
    let query = PageQuery::new(range, percent, from, limit).map_err(invalid)?;
    let (page, next) = query.read(&handle_with(call, key, view)).await?;
    call.reply.shared(&reply::page(page, next, false));
    Ok(())
}

/// `BOARD.COUNT key [MIN score] [MAX score] [PERIOD period]`
async fn count(call: &mut Call, request: Request) -> CommandResult {
    let ([_, key], mut options) = args_and_options(request, "board.count")?;
    let (mut period, mut range) = (None, ScoreRange::default());
    while !options.is_empty() {
        if options.next_is("PERIOD") {
            period = Some(options.parse()?);
        } else if !range_option(&mut options, &mut range)? {
            return Err(ErrorReply::syntax());
        }
    }
    let count = range.count(&handle(call, key, period)).await?;
    call.reply.count(count);
    Ok(())
}

/// `BOARD.AROUND key member [COUNT n] [FILL] [PERIOD period] [SHARED]`
async fn around(call: &mut Call, request: Request) -> CommandResult {
    let ([_, key, member], mut options) = args_and_options(request, "board.around")?;
    let member = text(member, "a member")?;
    let (mut view, mut n, mut fill) = (View::default(), query::AROUND, false);
    while !options.is_empty() {
        if options.next_is("COUNT") {
            n = count_value(&mut options)?;
        } else if options.next_is("FILL") {
            fill = true;
        } else {
            view_option(&mut options, &mut view)?;
        }
    }
    let page = handle_with(call, key, view).around(&member, n, fill).await?;
    call.reply.shared(&reply::page(page, None, false));
    Ok(())
}

/// `BOARD.AMONG key [PERIOD period] [SHARED] MEMBERS member…`
async fn among(call: &mut Call, request: Request) -> CommandResult {
    let ([_, key], mut options) = args_and_options(request, "board.among")?;
    let mut view = View::default();
    while !options.next_is("MEMBERS") {
        view_option(&mut options, &mut view)?;
    }
    let members = one_or_more(options, |options| text(options.value()?, "a member"))?;
    let page = handle_with(call, key, view).among(&members).await?;
    call.reply.shared(&reply::page(page, None, false));
    Ok(())
}

/// Consumes a member, its score and possibly its data.
fn next_submission(
    options: &mut Options,
    has_data: bool,
) -> Result<Submission<String, Score>, ErrorReply> {
    let (member, score) = (text(options.value()?, "a member")?, options.parse_with(parse::score)?);
    Ok(Submission { member, score, data: has_data.then(|| options.value()).transpose()? })
}

/// Consumes all remaining arguments as items.
fn one_or_more<T>(
    mut options: Options,
    item: impl Fn(&mut Options) -> Result<T, ErrorReply>,
) -> Result<Vec<T>, ErrorReply> {
    let mut items = Vec::new();
    while items.is_empty() || !options.is_empty() {
        items.push(item(&mut options)?);
    }
    Ok(items)
}

/// Consumes `[PERIOD period]` at the end of a request.
fn last_period(mut options: Options) -> Result<Option<Period>, ErrorReply> {
    let period = options.next_is("PERIOD").then(|| options.parse()).transpose()?;
    options.end().map(|()| period)
}

fn small_number(options: &mut Options) -> Result<u32, ErrorReply> {
    number(&options.value()?)?.try_into().map_err(|_too_large| ErrorReply::integer())
}

/// Consumes `PERIOD period` or `SHARED`. Anything else is a syntax error.
fn view_option(options: &mut Options, view: &mut View) -> CommandResult {
    if options.next_is("PERIOD") {
        view.period = Some(options.parse()?);
    } else if options.next_is("SHARED") {
        view.shared = true;
    } else {
        return Err(ErrorReply::syntax());
    }
    Ok(())
}

/// Consumes `MIN score` or `MAX score`, and returns whether one of them was next.
fn range_option(options: &mut Options, range: &mut ScoreRange) -> Result<bool, ErrorReply> {
    if options.next_is("MIN") {
        range.min = Some(options.parse_with(parse::min)?);
    } else if options.next_is("MAX") {
        range.max = Some(options.parse_with(parse::max)?);
    } else {
        return Ok(false);
    }
    Ok(true)
}

/// Consumes a number of entries. The board checks it against its own limit.
fn count_value(options: &mut Options) -> Result<usize, ErrorReply> {
    Ok(number(&options.value()?)?.try_into().unwrap_or(usize::MAX))
}

fn comma_separated<T: FromStr>(text: &str) -> Result<Vec<T>, T::Err> {
    text.split(',').map(str::parse).collect()
}

fn invalid(problem: impl Display) -> ErrorReply {
    ErrorReply::new(format!("ERR {problem}"))
}

impl From<BoardError> for ErrorReply {
    fn from(error: BoardError) -> Self {
        match error {
            BoardError::Dba(error) => error.into(),
            error => invalid(error),
        }
    }
}

const fn in_mode(name: &'static str, summary: &'static str) -> Command {
    const KEYS: &[KeySpec] = &[key(1, &[RW, Access, Update])];
    let syntax = "key member score [DATA data] [PERIOD period] [SHARED] [UNRANKED] [ID text]";
    Command::new(name, -4, syntax, summary, &[Write, DenyOom], KEYS, run!(submit_in_mode))
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "board",
    commands: &[
        in_mode("BOARD.ADD", "Adds to a member's score, like BOARD.SUBMIT."),
        Command::new("BOARD.AMONG", -4, "key [PERIOD period] [SHARED] MEMBERS member…",
            "Ranks the given members, in the board and among each other.",
            &[ReadOnly], &[key(1, &[RO, Access])], run!(among)),
        Command::new("BOARD.AROUND", -3, "key member [COUNT n] [FILL] [PERIOD period] [SHARED]",
            "Returns a member and its neighbours in the ranking.",
            &[ReadOnly], &[key(1, &[RO, Access])], run!(around)),
        in_mode("BOARD.BEST", "Keeps the better score, like BOARD.SUBMIT."),
        Command::new("BOARD.CLEAR", 2, "key", "Removes all members from the open periods.",
            &[Write], &[key(1, &[RW, Delete])], run!(clear)),
        // It reports the closing to another entity, which must not happen before the commit.
        Command::new("BOARD.CLOSE", 3, "key season", "Closes a season and opens the next one.",
            &[Write, NotPipelined], &[key(1, &[RW, Access, Update])], run!(close)),
        Command::new("BOARD.COUNT", -2, "key [MIN score] [MAX score] [PERIOD period]",
            "Returns the number of members, optionally within a range of scores.",
            &[ReadOnly, Fast], &[key(1, &[RO])], run!(count)),
        Command::new("BOARD.DECLARE", -4,
            "key COLUMNS columns [TIES rule] [PERIODS periods] [ZONE zone] [START start] [KEEP n] [LIMIT n] [CLOSINGS feed] [WINNERS n] [COHORT n] [TIERS n] [PROMOTE n] [RELEGATE n] [RELEGATEINACTIVE YES|NO] [PROMOTEMIN score]",
            "Declares a board's columns, tie rule, periods and size limit.",
            &[Write, DenyOom, TriedOnStandby], &[key(1, &[RW, Insert])], run!(declare)),
        Command::new("BOARD.GET", -3, "key member [PERIOD period] [SHARED]", "Returns a member's rank, score and data.",
            &[ReadOnly, Fast], &[key(1, &[RO, Access])], run!(get)),
        Command::new("BOARD.INFO", 2, "key", "Returns a board's rules and readable periods.",
            &[ReadOnly], &[key(1, &[RO, Access])], run!(info)),
        Command::new("BOARD.LEN", -2, "key [PERIOD period]", "Returns the number of members.",
            &[ReadOnly, Fast, ReturnsLength], &[key(1, &[RO])], run!(count)),
        Command::new("BOARD.MSUBMIT", -6, "key mode [WITHDATA] [PERIOD period] [SHARED] [UNRANKED] [ID text] ENTRIES member score [data] [member score [data]…]",
            "Submits the scores of several members atomically. The mode is SET, ADD or BEST.",
            &[Write, DenyOom], &[key(1, &[RW, Access, Update])], run!(submit_all)),
        Command::new("BOARD.PAGE", -2, "key [FROM position] [LIMIT n] [MIN score] [MAX score] [PERCENT percent] [PERIOD period] [SHARED]",
            "Returns a page of the ranking, of a range of scores, or of the top percent.",
            &[ReadOnly], &[key(1, &[RO, Access])], run!(page)),
        Command::new("BOARD.RANK", -3, "key member [PERIOD period] [SHARED]", "Returns a member's rank; 1 is the best.",
            &[ReadOnly, Fast], &[key(1, &[RO, Access])], run!(rank)),
        Command::new("BOARD.REMOVE", 3, "key member", "Removes a member from the open periods.",
            &[Write], &[key(1, &[RW, Delete])], run!(remove)),
        Command::new("BOARD.REWIND", -2, "key [DISCARD]", "Brings a board back from future periods that a wrong clock has opened.",
            &[Write], &[key(1, &[RW, Access, Delete])], run!(rewind)),
        in_mode("BOARD.SET", "Replaces a member's score, like BOARD.SUBMIT."),
        Command::new("BOARD.SUBMIT", -5, "key mode member score [DATA data] [PERIOD period] [SHARED] [UNRANKED] [ID text]",
            "Submits a member's score and returns its rank before and after. The mode is SET, ADD or BEST.",
            &[Write, DenyOom], &[key(1, &[RW, Access, Update])], run!(submit)),
        Command::new("BOARD.TOP", -2, "key [n] [PERIOD period] [SHARED]", "Returns the best entries, like BOARD.PAGE.",
            &[ReadOnly], &[key(1, &[RO, Access])], run!(top)),
    ],
};
