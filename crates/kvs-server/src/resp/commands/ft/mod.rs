//! RediSearch's commands, for indexes of hashes: `FT.*`.
//!
//! What isn't supported is refused by name, as a program would get other answers than it expects.

mod create;
mod info;
mod results;
mod search;

use std::time::Duration;

use futures_util::{StreamExt, TryStreamExt, stream};
use kvs::search::{HITS_MAX, HashQuery, HashSchema, Index, SearchError};
use serde_json::Value;

use super::hash::hash;
use super::util::args::{args, args_and_options, number, text};
use super::{CommandResult, ErrorReply, Request, shown};
use crate::resp::client::Call;

pub(super) use create::create;
pub(super) use info::info;
pub(super) use search::search;

/// How many hashes are read or removed at the same time.
const AT_ONCE: usize = 64;
/// How long hashes that were removed may still be found.
const LAG: Duration = Duration::from_millis(100);

/// An index of hashes, and what it is; `None` if there is none of this name.
async fn index(call: &Call, name: &str) -> Result<Option<(Index<Value>, HashSchema)>, SearchError> {
    let found = async {
        let index = call.server.kvs.existing_index(name).await?;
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

/// Whether an index failed to open because of what is stored, and not because the store is unavailable.
fn is_damage(error: &SearchError) -> bool {
    !error.is_retryable() || matches!(error, SearchError::Engine(_))
}

/// The error for `what`, which RediSearch has and this server doesn't.
fn unsupported(what: &[u8]) -> ErrorReply {
    let what = shown(what).to_uppercase();
    ErrorReply::new(format!("ERR {what} is not supported here. Nothing was done"))
}

/// As RediSearch has it: programs look for this text.
fn unknown() -> ErrorReply {
    ErrorReply::new("Unknown index name")
}

fn name(word: Vec<u8>) -> Result<String, ErrorReply> {
    text(word, "the name of an index")
}

/// How many words follow.
fn count(word: &[u8]) -> Result<usize, ErrorReply> {
    usize::try_from(number(word)?).map_err(|_large| ErrorReply::integer())
}

/// `FT._LIST`
pub(super) async fn list(call: &mut Call, _: Request) -> CommandResult {
    let mut found = Vec::new();
    for name in call.server.kvs.indexes().await? {
        match index(call, &name).await {
            Ok(None) => {}
            Err(error) if !is_damage(&error) => return Err(error.into()),
            // A damaged index is listed, so that it can be found and dropped.
            Ok(Some(_)) | Err(_) => found.push(name),
        }
    }
    call.reply.set(found.len());
    found.iter().for_each(|name| call.reply.bulk(name));
    Ok(())
}

/// `FT.DROPINDEX index [DD]`
pub(super) async fn drop_index(call: &mut Call, request: Request) -> CommandResult {
    let ([_, name], mut options) = args_and_options(request, "ft.dropindex")?;
    let with_hashes = options.next_is("DD");
    // Some clients send an empty word if they don't mean `DD`.
    options.next_is("");
    options.end()?;
    let name = self::name(name)?;
    match index(call, &name).await {
        Ok(found) => {
            let (index, _) = found.ok_or_else(unknown)?;
            while with_hashes && remove_some(call, &index).await? {}
        }
        Err(error) if !is_damage(&error) => return Err(error.into()),
        Err(error) if with_hashes => {
            return Err(ErrorReply::new(format!(
                "ERR the index is damaged, so it can't tell which hashes to delete; drop it without DD: {error}"
            )));
        }
        Err(_) => {}
    }
    call.server.kvs.remove_index(&name).await?;
    call.reply.simple("OK");
    Ok(())
}

/// Removes hashes that an index finds; tells whether it found any.
async fn remove_some(call: &Call, index: &Index<Value>) -> Result<bool, ErrorReply> {
    let mut all = HashQuery::new("*");
    all.limit = HITS_MAX;
    let hits = index.search_hashes(all).await?.hits;
    let is_found = !hits.is_empty();
    let hashes: Vec<_> = hits.into_iter().map(|hit| hash(call, hit.key.into())).collect();
    let removed = stream::iter(hashes).map(|hash| async move { hash.clear().await });
    let removed: Vec<u64> = removed.buffer_unordered(AT_ONCE).try_collect().await?;
    if is_found && removed.iter().all(|fields| *fields == 0) {
        // On a cluster the index hears of it a little later.
        tokio::time::sleep(LAG).await;
    }
    Ok(is_found)
}
