//! `FT.SEARCH`: what is asked of an index.

use std::time::Duration;

use kvs::search::{Found, HashQuery, HashSchema, Index, SearchError};
use serde_json::Value;
use tokio::time::timeout;

use super::results::{self, Wanted};
use super::{
    CommandResult, ErrorReply, Request, args_and_options, count, index, name, text, unsupported,
};
use crate::resp::client::Call;
use crate::resp::commands::util::args::{Options, number};

/// `FT.SEARCH index query [option…]`
pub(in super::super) async fn search(call: &mut Call, request: Request) -> CommandResult {
    let ([_, name, query], mut options) = args_and_options(request, "ft.search")?;
    let name = self::name(name)?;
    let Some((index, schema)) = index(call, &name).await? else {
        return Err(ErrorReply::new(format!("{name}: no such index")));
    };
    let query = HashQuery::new(text(query, "a query")?);
    let Asked { query, wanted, time } = read(query, &mut options)?;
    let future = answer(call, &index, &schema, query, &wanted);
    let (found, hashes) = match time {
        None => future.await?,
        Some(time) => timeout(time, future).await.map_err(|_elapsed| {
            ErrorReply::new("ERR the query took longer than its TIMEOUT; there is no answer")
        })??,
    };
    results::reply(&mut call.reply, &found, &hashes, &wanted);
    Ok(())
}

async fn answer(
    call: &Call,
    index: &Index<Value>,
    schema: &HashSchema,
    query: HashQuery,
    wanted: &Wanted,
) -> Result<(Found<()>, Vec<results::Fields>), ErrorReply> {
    let found = index.search_hashes(query).await.map_err(|error| match error {
        // As RediSearch begins it.
        SearchError::Query { .. } => ErrorReply::new(format!("Syntax error: {error}")),
        error => error.into(),
    })?;
    let hashes = results::hashes(call, schema, &found, wanted).await?;
    Ok((found, hashes))
}

/// What the options say.
struct Asked {
    query: HashQuery,
    wanted: Wanted,
    time: Option<Duration>,
}

fn read(mut query: HashQuery, options: &mut Options) -> Result<Asked, ErrorReply> {
    let (mut wanted, mut time) = (Wanted::default(), None);
    while !options.is_empty() {
        if options.next_is("NOCONTENT") {
            wanted.has_no_content = true;
        } else if options.next_is("WITHSCORES") {
            wanted.has_scores = true;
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
            wanted.returned = Some(results::returned(words)?);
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
                return Err(ErrorReply::new("ERR PARAMS takes names, each with a value"));
            }
            query.parameters = pairs.iter().cloned().map(|[name, value]| (name, value)).collect();
        } else if options.next_is("TIMEOUT") {
            let ms = number(&options.value()?)?;
            time = (ms > 0).then(|| Duration::from_millis(ms));
        } else if options.next_is("DIALECT") {
            // All of them are read as 2, the one that goes on.
            if !(1..=4).contains(&number(&options.value()?)?) {
                return Err(ErrorReply::new("ERR a DIALECT is a number from 1 to 4"));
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
    Ok(Asked { query, wanted, time })
}

/// `count word…`
fn texts(options: &mut Options) -> Result<Vec<String>, ErrorReply> {
    let count = count(&options.value()?)?;
    (0..count).map(|_| text(options.value()?, "a word behind an option")).collect()
}
