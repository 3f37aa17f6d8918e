//! Geospatial indexes: the `GEO*` commands, on sorted sets whose scores are geohashes.
//!
//! A search reads several ranges of scores, so it runs in a transaction on the key's owner. A member that moves concurrently
//! is therefore neither missed nor found twice.

mod area;
mod geohash;
mod query;
mod scan;

use kvs::DbaError;
use kvs::collections::zset::AddCondition;
use kvs::limits::LimitError;

use self::geohash::Point;
use self::query::{Query, SearchOptions, parse_point, parse_unit};
use self::scan::{Match, Scan};
use super::{Members, combine, zset};
use crate::call::Flag::*;
use crate::call::KeyFlag::*;
use crate::call::{Call, Command, Group, KeySpec, key, run};
use crate::commands::util::algebra::Work;
use crate::commands::util::args::args_and_values;
use crate::commands::util::large::{self, Built, run_any_size};
use crate::wire::{CommandResult, ErrorReply, Reply, Request, is};

fn write_position(reply: &mut Reply, point: Point) {
    reply.array(2);
    for degrees in [point.longitude, point.latitude] {
        reply.double_text(format!("{degrees:.17}").trim_end_matches('0').trim_end_matches('.'));
    }
}

fn write_distance(reply: &mut Reply, distance: f64) {
    reply.bulk_display(format_args!("{distance:.4}"));
}

fn write_match(reply: &mut Reply, found: Match, options: &SearchOptions) {
    if options.extra_values() > 0 {
        reply.array(1 + options.extra_values());
    }
    reply.bulk(found.member);
    if options.with_distance {
        write_distance(reply, found.distance);
    }
    if options.with_hash {
        reply.integer(found.score as i64);
    }
    if options.with_position {
        write_position(reply, Point::of_score(found.score));
    }
}

/// `GEOADD key [NX|XX] [CH] longitude latitude member [longitude latitude member …]`
async fn geoadd(call: &mut Call, request: Request) -> CommandResult {
    let ([_, key], words) = args_and_values(request, "geoadd")?;
    let (condition, counts_moves, members) = parse_additions(&words)?;
    let added = zset(call, key).add_if(members, condition).await?;
    if added.new + added.updated > 0 {
        call.events().changed("zadd");
    }
    call.reply.count(added.new + if counts_moves { added.updated } else { 0 });
    Ok(())
}

/// Returns the condition of a `GEOADD`, whether it has `CH`, and its members.
fn parse_additions(words: &[Vec<u8>]) -> Result<(AddCondition, bool, Members), ErrorReply> {
    let names = ["NX", "XX", "CH"];
    let count = words.iter().take_while(|word| names.iter().any(|name| is(word, name))).count();
    let (options, words) = words.split_at(count);
    let [nx, xx, ch] = names.map(|name| options.iter().any(|word| is(word, name)));
    let (triples, rest) = words.as_chunks::<3>();
    if (nx && xx) || triples.is_empty() || !rest.is_empty() {
        return Err(ErrorReply::syntax());
    }
    let mut members = Members::with_capacity(triples.len());
    for [longitude, latitude, member] in triples {
        members.push((member.clone(), parse_point(longitude, latitude)?.score()));
    }
    Ok((AddCondition { may_insert: !xx, may_raise: !nx, may_lower: !nx }, ch, members))
}

/// Returns the position of each member that exists.
async fn positions(
    call: &Call,
    key: Vec<u8>,
    members: Vec<Vec<u8>>,
) -> Result<Vec<Option<Point>>, DbaError> {
    let scores = zset(call, key).scores(members).await?;
    Ok(scores.into_iter().map(|score| score.map(Point::of_score)).collect())
}

/// `GEOPOS key [member …]`
async fn geopos(call: &mut Call, request: Request) -> CommandResult {
    let ([_, key], members) = args_and_values(request, "geopos")?;
    let points = positions(call, key, members).await?;
    call.reply.array(points.len());
    for point in points {
        match point {
            Some(point) => write_position(&mut call.reply, point),
            None => call.reply.null_array(),
        }
    }
    Ok(())
}

/// `GEOHASH key [member …]`
async fn geohash(call: &mut Call, request: Request) -> CommandResult {
    let ([_, key], members) = args_and_values(request, "geohash")?;
    let points = positions(call, key, members).await?;
    call.reply.array(points.len());
    points.into_iter().for_each(|point| call.reply.bulk_or_null(point.map(Point::geohash)));
    Ok(())
}

/// `GEODIST key member member [M|KM|FT|MI]`
async fn geodist(call: &mut Call, request: Request) -> CommandResult {
    let ([_, key, from, to], rest) = args_and_values(request, "geodist")?;
    let unit_meters = match rest.as_slice() {
        [] => 1.0,
        [unit] => parse_unit(unit)?,
        _ => return Err(ErrorReply::syntax()),
    };
    let points = positions(call, key, vec![from, to]).await?;
    match points.as_slice() {
        [Some(from), Some(to)] => {
            write_distance(&mut call.reply, from.meters_to(*to) / unit_meters)
        }
        _ => call.reply.null(),
    }
    Ok(())
}

/// `GEOSEARCH`, `GEOSEARCHSTORE`, `GEORADIUS`, `GEORADIUSBYMEMBER`, and the `_RO` forms of the last two
async fn search(call: &mut Call, request: Request) -> CommandResult {
    let event = store_event(&request);
    let query = Query::parse(call, request).await?;
    let matches = Scan::new(&query, Work::default()).select().await;
    if let Some(destination) = query.options.destination.clone() {
        let members = to_store(matches?, &query.options);
        return combine::store(call, destination, members, event).await;
    }
    let matches = matches.map_err(too_large)?;
    call.reply.array(matches.len());
    matches.into_iter().for_each(|found| write_match(&mut call.reply, found, &query.options));
    Ok(())
}

/// Converts the error of a search that stores nothing. It avoids the wording that other nodes take for
/// [`TooLarge`](crate::wire::Detail::TooLarge).
fn too_large(error: DbaError) -> ErrorReply {
    match error {
        DbaError::Limit(LimitError { what, limit, .. }) => ErrorReply::limit(format!(
            "ERR the {what} exceeds {limit}; search a smaller area, or use COUNT with ANY"
        )),
        error => error.into(),
    }
}

fn store_event(request: &Request) -> &'static str {
    let is_search = request.first().is_some_and(|name| is(name, "GEOSEARCHSTORE"));
    if is_search { "geosearchstore" } else { "georadiusstore" }
}

fn to_store(matches: Vec<Match>, options: &SearchOptions) -> Members {
    let scored =
        |it: Match| (it.member, if options.stores_distance { it.distance } else { it.score });
    matches.into_iter().map(scored).collect()
}

/// Stores a result of any size. Only the nearest or farthest `COUNT` members have to fit into memory.
async fn search_large(call: &mut Call, request: Request) -> Built {
    let query = Query::parse(call, request.clone()).await?;
    let options = &query.options;
    let Some(destination) = options.destination.clone() else {
        return search(call, request).await.map(|()| None);
    };
    large::check_destination(call, &destination).await?;
    let mut new = zset(call, &*destination).forced_replacement().await?;
    let mut scan = Scan::new(&query, Work::unlimited());
    if options.count.is_some() && !options.takes_any {
        for member in to_store(scan.select().await?, options) {
            new.add(member).await?;
        }
    } else {
        while let Some(page) = scan.next_page().await? {
            for member in to_store(page, options) {
                new.add(member).await?;
            }
        }
    }
    let (build, count) = new.into_build().await?;
    call.events_of(&destination).storing(store_event(&request), count).await;
    call.reply.count(count);
    Ok(Some(build.into()))
}

const SOURCE: KeySpec = key(1, &[RO, Access]);

/// Returns the spec of the key after `keyword`, in a command whose options start at the argument `first_option`.
const fn stored_by(keyword: &'static str, first_option: usize) -> KeySpec {
    KeySpec::after_keyword(keyword, first_option, &[OW, Update])
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "geo",
    commands: &[
        Command::new("GEOADD", -5, "key [NX|XX] [CH] longitude latitude member [longitude latitude member…]",
            "Sets positions atomically and returns how many members are new.",
            &[Write, DenyOom, Ordered], &[key(1, &[RW, Update])], run!(geoadd)),
        Command::new("GEODIST", -4, "key member1 member2 [M|KM|FT|MI]", "Returns the distance between two members.",
            &[ReadOnly, Ordered], &[SOURCE], run!(geodist)),
        Command::new("GEOHASH", -2, "key [member…]", "Returns the positions of members as geohash strings.",
            &[ReadOnly, Ordered], &[SOURCE], run!(geohash)),
        Command::new("GEOPOS", -2, "key [member…]", "Returns the longitudes and latitudes of members.",
            &[ReadOnly, Ordered], &[SOURCE], run!(geopos)),
        Command::new("GEORADIUS", -6,
            "key longitude latitude radius unit [WITHCOORD] [WITHDIST] [WITHHASH] [COUNT count [ANY]] [ASC|DESC] [STORE key|STOREDIST key]",
            "Returns or stores the members near a position.", &[Write, DenyOom, Ordered, OwnTransactions, TriedOnStandby],
            &[SOURCE, stored_by("STORE", 6), stored_by("STOREDIST", 6)], run_any_size!(search, search_large)),
        Command::new("GEORADIUS_RO", -6,
            "key longitude latitude radius unit [WITHCOORD] [WITHDIST] [WITHHASH] [COUNT count [ANY]] [ASC|DESC]",
            "Returns the members near a position.", &[ReadOnly, Ordered, Atomic], &[SOURCE], run!(search)),
        Command::new("GEORADIUSBYMEMBER", -5,
            "key member radius unit [WITHCOORD] [WITHDIST] [WITHHASH] [COUNT count [ANY]] [ASC|DESC] [STORE key|STOREDIST key]",
            "Returns or stores the members near a member.", &[Write, DenyOom, Ordered, OwnTransactions, TriedOnStandby],
            &[SOURCE, stored_by("STORE", 5), stored_by("STOREDIST", 5)], run_any_size!(search, search_large)),
        Command::new("GEORADIUSBYMEMBER_RO", -5,
            "key member radius unit [WITHCOORD] [WITHDIST] [WITHHASH] [COUNT count [ANY]] [ASC|DESC]",
            "Returns the members near a member.", &[ReadOnly, Ordered, Atomic], &[SOURCE], run!(search)),
        Command::new("GEOSEARCH", -7,
            "key [FROMMEMBER member|FROMLONLAT longitude latitude] [BYRADIUS radius unit|BYBOX width height unit] \
             [ASC|DESC] [COUNT count [ANY]] [WITHCOORD] [WITHDIST] [WITHHASH]",
            "Returns the members in a circle or box. Needs a FROM and a BY option.",
            &[ReadOnly, Ordered, Atomic], &[SOURCE], run!(search)),
        Command::new("GEOSEARCHSTORE", -8,
            "destination source [FROMMEMBER member|FROMLONLAT longitude latitude] [BYRADIUS radius unit|BYBOX width height unit] \
             [ASC|DESC] [COUNT count [ANY]] [STOREDIST]",
            "Stores the members in a circle or box. Needs a FROM and a BY option.", &[Write, DenyOom, Ordered, OwnTransactions],
            &[key(1, &[OW, Update]), key(2, &[RO, Access])], run_any_size!(search, search_large)),
    ],
};
