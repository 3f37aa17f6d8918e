//! RediSearch-compatible indexes of hashes: `FT.*`.
//!
//! An unsupported option is rejected with an error that names it, because ignoring it would change the results.

mod create;
mod info;
mod results;
mod search;

use self::create::create;
use self::info::info;
use self::search::search;
use futures_util::{StreamExt, TryStreamExt, stream};
use kvs::search::{HITS_MAX, HashQuery, HashSchema, Index, IndexSource, SearchError};
use kvs_frontend::access::check_index_source;
use kvs_frontend::access::users::{Denied, Right};
use serde_json::Value;

use super::hash::hash;
use super::util::args::{args, args_and_options, number, text};
use crate::call::Flag::*;
use crate::call::{Call, Command, Group, Needs, run};
use crate::wire::{CommandResult, ErrorReply, Request, shown};

/// Maximum number of hashes that are read or deleted concurrently.
const CONCURRENT_HASHES_MAX: usize = 64;

/// Opens an index of hashes and returns it with its schema, or `None` if it doesn't exist.
async fn index(call: &Call, name: &str) -> Result<Option<(Index<Value>, HashSchema)>, SearchError> {
    let found = async {
        let index = call.kvs().existing_index(name).await?;
        let schema = index.hashes().await?;
        Ok::<_, kvs::Error>(schema.map(|schema| (index, schema)))
    };
    match found.await {
        Err(kvs::Error::Search(SearchError::NoIndex)) => Ok(None),
        Err(kvs::Error::Search(error)) => Err(error),
        Err(_) => Ok(None),
        Ok(found) => Ok(found),
    }
}

/// Checks that the user has `right` to the index `name` of the hashes that `schema` selects.
fn check_rights(call: &Call, right: Right, name: &str, schema: &HashSchema) -> Result<(), Denied> {
    let source = IndexSource::Hashes(schema.prefixes().to_vec());
    check_index_source(&call.user, right, call.database, name, &source)
}

/// Returns whether an index failed to open because it is corrupt, rather than because the store is unavailable.
fn is_corruption(error: &SearchError) -> bool {
    !error.is_retryable() || matches!(error, SearchError::Engine(_))
}

/// Returns the error for a RediSearch feature that is not supported.
fn unsupported(what: &[u8]) -> ErrorReply {
    let what = shown(what).to_uppercase();
    ErrorReply::new(format!("ERR {what} is not supported; nothing was changed"))
}

/// Returns RediSearch's exact error for a missing index, which clients match on.
fn unknown() -> ErrorReply {
    ErrorReply::new("Unknown index name")
}

fn name(word: Vec<u8>) -> Result<String, ErrorReply> {
    text(word, "an index name")
}

/// Parses the length of an argument list.
fn count(word: &[u8]) -> Result<usize, ErrorReply> {
    usize::try_from(number(word)?).map_err(|_large| ErrorReply::integer())
}

/// `FT._LIST`
async fn list(call: &mut Call, _: Request) -> CommandResult {
    let mut found = Vec::new();
    for name in call.kvs().indexes().await? {
        match index(call, &name).await {
            Ok(None) => {}
            Err(error) if !is_corruption(&error) => return Err(error.into()),
            Ok(Some((_, schema))) => {
                found.extend(
                    check_rights(call, Right::Read, &name, &schema).is_ok().then_some(name),
                );
            }
            // A damaged index is listed, so that it can be found and dropped.
            Err(_) => found.extend(call.user.may_all(Right::Read, call.database).then_some(name)),
        }
    }
    call.reply.set(found.len());
    found.iter().for_each(|name| call.reply.bulk(name));
    Ok(())
}

/// `FT.DROPINDEX index [DD]`
async fn drop_index(call: &mut Call, request: Request) -> CommandResult {
    let ([_, name], mut options) = args_and_options(request, "ft.dropindex")?;
    let with_hashes = options.next_is("DD");
    // Some clients send an empty argument in place of `DD`.
    options.next_is("");
    options.end()?;
    let name = self::name(name)?;
    match index(call, &name).await {
        Ok(found) => {
            let (index, schema) = found.ok_or_else(unknown)?;
            check_rights(call, Right::Write, &name, &schema)?;
            let may_write = |it: &String| {
                call.user.may_all_with_prefix(Right::Write, call.database, it.as_bytes())
            };
            if with_hashes && !schema.prefixes().iter().all(may_write) {
                return Err(Denied::Key.into());
            }
            while with_hashes && delete_page(call, &index).await? {}
        }
        Err(error) if !is_corruption(&error) => return Err(error.into()),
        Err(error) if with_hashes => {
            return Err(ErrorReply::new(format!(
                "ERR the index is corrupt, so its hashes can't be listed for deletion; drop it without DD: {error}"
            )));
        }
        Err(_) => call.user.check_all_keys(Right::Write, call.database)?,
    }
    call.kvs().remove_index(&name).await?;
    call.reply.simple("OK");
    Ok(())
}

/// Deletes one page of the indexed hashes. Returns whether the index listed any.
async fn delete_page(call: &Call, index: &Index<Value>) -> Result<bool, ErrorReply> {
    let mut all = HashQuery::new("*");
    all.limit = HITS_MAX;
    let hits = index.search_hashes(all).await?.hits;
    let is_found = !hits.is_empty();
    let hashes: Vec<_> = hits.into_iter().map(|hit| hash(call, hit.key.into())).collect();
    let removed = stream::iter(hashes).map(|hash| async move { hash.clear().await });
    let _: Vec<u64> = removed.buffer_unordered(CONCURRENT_HASHES_MAX).try_collect().await?;
    Ok(is_found)
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "search",
    commands: &[
        Command::new("FT.CREATE", -4, "index [ON HASH] [PREFIX count prefix…] [LANGUAGE language] [STOPWORDS count word…] [SKIPINITIALSCAN] SCHEMA field…",
            "Creates a full-text index of hashes.",
            &[Write, DenyOom, NoMulti, Ordered, TriedOnStandby], &[], run!(create)).needs(Needs::Database),
        Command::new("FT.DROPINDEX", -2, "index [DD]", "Drops an index of hashes. DD also deletes the hashes.",
            &[Write, NoMulti], &[], run!(drop_index)).needs(Needs::Database),
        Command::new("FT.INFO", 2, "index", "Returns the definition and statistics of an index of hashes.",
            &[ReadOnly, NoMulti], &[], run!(info)).needs(Needs::Database),
        Command::new("FT.SEARCH", -3, "index query [NOCONTENT] [VERBATIM] [NOSTOPWORDS] [WITHSCORES] [FILTER field first last] [INKEYS count key…] [INFIELDS count field…] [RETURN count field…] [SORTBY field [ASC|DESC]] [LIMIT offset count] [PARAMS count name value…] [TIMEOUT milliseconds] [DIALECT dialect]",
            "Searches an index of hashes.",
            &[ReadOnly, NoMulti], &[], run!(search)).needs(Needs::Database),
        Command::new("FT._LIST", 1, "", "Returns the names of all indexes of hashes.",
            &[ReadOnly, NoMulti], &[], run!(list)).needs(Needs::Database),
    ],
};
