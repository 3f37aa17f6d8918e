//! `FT.SEARCH`: parses and runs a query.

use std::time::Duration;

use kvs::search::{HashQuery, HashSchema, Index, SearchError};
use kvs_frontend::access::users::Right;
use serde_json::Value;
use tokio::time::timeout;

use super::results::{self, Projection};
use super::{
    CommandResult, ErrorReply, Request, args_and_options, count, index, name, text, unsupported,
};
use crate::call::Call;
use crate::commands::util::args::{Options, number};
use crate::wire::Reply;

/// `FT.SEARCH index query [option…]`
pub(super) async fn search(call: &mut Call, request: Request) -> CommandResult {
    let ([_, name, query], mut options) = args_and_options(request, "ft.search")?;
    let name = self::name(name)?;
    let Some((index, schema)) = index(call, &name).await? else {
        return Err(ErrorReply::new(format!("{name}: no such index")));
    };
    super::check_rights(call, Right::Read, &name, &schema)?;
    let query = HashQuery::new(text(query, "a query")?);
    let SearchArgs { query, projection, time } = parse(query, &mut options)?;
    let future = execute(call, &index, &schema, query, &projection);
    call.reply = match time {
        None => future.await?,
        Some(time) => timeout(time, future)
            .await
            .map_err(|_elapsed| ErrorReply::new("ERR the query exceeded its TIMEOUT"))??,
    };
    Ok(())
}

async fn execute(
    call: &Call,
    index: &Index<Value>,
    schema: &HashSchema,
    query: HashQuery,
    projection: &Projection,
) -> Result<Reply, ErrorReply> {
    let found = index.search_hashes(query).await.map_err(|error| match error {
        // RediSearch uses this prefix.
        SearchError::Query { .. } => ErrorReply::new(format!("Syntax error: {error}")),
        error => error.into(),
    })?;
    results::reply(call, schema, &found, projection).await
}

/// The parsed arguments.
struct SearchArgs {
    query: HashQuery,
    projection: Projection,
    time: Option<Duration>,
}

fn parse(mut query: HashQuery, options: &mut Options) -> Result<SearchArgs, ErrorReply> {
    let (mut projection, mut time) = (Projection::default(), None);
    while !options.is_empty() {
        if options.next_is("NOCONTENT") {
            projection.has_no_content = true;
        } else if options.next_is("WITHSCORES") {
            projection.has_scores = true;
        } else if options.next_is("VERBATIM") {
            query.is_verbatim = true;
        } else if options.next_is("NOSTOPWORDS") {
            query.wants_stop_words = true;
        } else if options.next_is("FILTER") {
            let [name, first, last] = [(); 3].map(|()| text(options.value()?, "a range"));
            query.ranges.push((name?, first?, last?));
        } else if options.next_is("INKEYS") {
            query.names = Some(texts(options)?);
        } else if options.next_is("INFIELDS") {
            query.attributes = texts(options)?;
        } else if options.next_is("RETURN") {
            let count = count(&options.value()?)?;
            let words = (0..count).map(|_| options.value()).collect::<Result<Vec<_>, _>>()?;
            projection.returned = Some(results::returned(words)?);
        } else if options.next_is("SORTBY") {
            query.sort = Some(text(options.value()?, "an attribute")?);
            query.is_descending = options.next_is("DESC");
            options.next_is("ASC");
            options.next_is("WITHCOUNT");
        } else if options.next_is("LIMIT") {
            (query.offset, query.limit) = (options.limit()?, options.limit()?);
        } else if options.next_is("PARAMS") {
            let words = texts(options)?;
            let (pairs, rest) = words.as_chunks::<2>();
            if !rest.is_empty() {
                return Err(ErrorReply::new("ERR PARAMS requires name-value pairs"));
            }
            query.parameters = pairs.iter().cloned().map(|[name, value]| (name, value)).collect();
        } else if options.next_is("TIMEOUT") {
            let ms = number(&options.value()?)?;
            time = (ms > 0).then(|| Duration::from_millis(ms));
        } else if options.next_is("DIALECT") {
            // Every query is parsed as dialect 2, the only one that RediSearch has not deprecated.
            if !(1..=4).contains(&number(&options.value()?)?) {
                return Err(ErrorReply::new("ERR DIALECT must be between 1 and 4"));
            }
        } else if options.next_is("SCORER") {
            let scorer = options.value()?;
            if !scorer.eq_ignore_ascii_case(b"BM25") && !scorer.eq_ignore_ascii_case(b"BM25STD") {
                return Err(unsupported(&[b"SCORER ", &scorer[..]].concat()));
            }
        } else {
            return Err(unsupported(&options.value()?));
        }
    }
    Ok(SearchArgs { query, projection, time })
}

/// Parses `count word…`.
fn texts(options: &mut Options) -> Result<Vec<String>, ErrorReply> {
    let count = count(&options.value()?)?;
    (0..count).map(|_| text(options.value()?, "an option's argument")).collect()
}
