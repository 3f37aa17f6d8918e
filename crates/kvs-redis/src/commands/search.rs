//! Full-text indexes: `SEARCH.*`.
//!
//! Documents are JSON objects, and are returned exactly as they were written.

use kvs::search::{Found, Hit, Index, IndexSource, Request as Search, SearchError, Verified};
use kvs::{Database, Kvs, Value as _};
use kvs_frontend::access::users::Right;
use kvs_frontend::access::{check_index, check_index_source, readable_indexes};
use kvs_frontend::parse::index_fields::{Kind, fields};
use kvs_frontend::types::search_request::SearchRequest;
use serde_json::value::RawValue;

use super::util::args::{args, args_and_options, text};
use crate::call::Flag::*;
use crate::call::access::first_argument;
use crate::call::{Call, Command, Group, Needs, run};
use crate::wire::{CommandResult, ErrorReply, Reply, Request, shown};

/// A document as unparsed JSON.
type Document = Box<RawValue>;

impl From<SearchError> for ErrorReply {
    fn from(error: SearchError) -> Self {
        kvs::Error::from(error).into()
    }
}

/// Opens an index that the user has `right` to.
async fn index(call: &Call, right: Right, name: Vec<u8>) -> Result<Index<Document>, ErrorReply> {
    let (kvs, name) = (call.kvs(), self::name(name)?);
    check_index(&kvs, &call.user, right, &name).await??;
    Ok(kvs.existing_index(&name).await?)
}

fn name(word: Vec<u8>) -> Result<String, ErrorReply> {
    text(word, "an index name")
}

/// Returns an index's database and name. A typed client sends the stored name instead of selecting a database.
fn locate(call: &Call, word: &[u8]) -> Result<(Kvs, String), ErrorReply> {
    let (database, word) = Database::split(word);
    let database = if database.is_zero() { call.database } else { database };
    Ok((call.server.kvs.database(database), name(word.to_vec())?))
}

/// `SEARCH.CREATE index [TEXT field] [KEYWORD field] [INTEGER field] [NUMBER field] … [TABLE table]`
async fn create(call: &mut Call, request: Request) -> CommandResult {
    let ([_, name], mut options) = args_and_options(request, "search.create")?;
    let (mut declared, mut table) = (Vec::new(), None);
    while !options.is_empty() {
        if table.is_none() && options.next_is("TABLE") {
            table = Some(text(options.value()?, "a table name")?);
            continue;
        }
        let kinds = [
            ("TEXT", Kind::Text),
            ("KEYWORD", Kind::Keyword),
            ("INTEGER", Kind::Integer),
            ("NUMBER", Kind::Number),
        ];
        let kind = kinds.into_iter().find(|(word, _)| options.next_is(word));
        let (_, kind) = kind.ok_or_else(ErrorReply::syntax)?;
        declared.push((kind, text(options.value()?, "a field")?));
    }
    let fields = fields(declared).map_err(|problem| ErrorReply::new(format!("ERR {problem}")))?;
    let (kvs, name) = (call.kvs(), self::name(name)?);
    let source = table.clone().map_or(IndexSource::Documents, IndexSource::Table);
    check_index_source(&call.user, Right::Write, call.database, &name, &source)?;
    let created = match table {
        Some(table) => kvs.index_of_table::<Document>(&name, &fields, &table).await.map(|_| ()),
        None => kvs.index::<Document>(&name, &fields).await.map(|_| ()),
    };
    // This error describes the existing index.
    if matches!(created, Err(kvs::Error::Search(SearchError::OtherFields { .. }))) {
        check_index(&kvs, &call.user, Right::Read, &name).await??;
    }
    created?;
    call.reply.simple("OK");
    Ok(())
}

/// `SEARCH.PUT index key document [key document…]`
async fn put(call: &mut Call, request: Request) -> CommandResult {
    let ([_, name], mut arguments) = args_and_options(request, "search.put")?;
    let mut documents = Vec::new();
    while !arguments.is_empty() {
        let (key, document) = (text(arguments.value()?, "a key")?, arguments.value()?);
        let document: Document = serde_json::from_slice(&document).map_err(|error| {
            let document = shown(&document);
            ErrorReply::new(format!(
                "ERR {document} is not valid JSON: {error}; nothing was changed"
            ))
        })?;
        documents.push((key, document));
    }
    let count = documents.len() as u64;
    index(call, Right::Write, name).await?.put(documents).await?;
    call.reply.count(count);
    Ok(())
}

/// `SEARCH.DELETE index key…`
async fn delete(call: &mut Call, request: Request) -> CommandResult {
    let ([_, name], mut arguments) = args_and_options(request, "search.delete")?;
    let mut keys = Vec::new();
    while !arguments.is_empty() {
        keys.push(text(arguments.value()?, "a key")?);
    }
    index(call, Right::Write, name).await?.delete(keys).await?;
    call.reply.simple("OK");
    Ok(())
}

/// `SEARCH.QUERY index query [TEXT [WEIGHT field weight] … [TIEBREAK field]] [FILTER query] [FRESH] [LIMIT n] [OFFSET n]
/// [SORT field [DESC]] [COUNT field] [HIGHLIGHT]`
async fn query(call: &mut Call, request: Request) -> CommandResult {
    let ([_, name, query], mut options) = args_and_options(request, "search.query")?;
    let mut search = SearchRequest::default();
    while !options.is_empty() {
        if options.next_is("TEXT") {
            search.is_text = true;
        } else if options.next_is("WEIGHT") {
            let field = text(options.value()?, "a field")?;
            let weight = text(options.value()?, "a weight")?.parse().ok();
            let weight = weight.ok_or_else(|| ErrorReply::new("ERR a weight must be a number"))?;
            search.weights.push((field, weight));
        } else if options.next_is("TIEBREAK") {
            search.tie_break = Some(text(options.value()?, "a field")?);
        } else if options.next_is("FILTER") {
            search.filter = Some(text(options.value()?, "a query")?);
        } else if options.next_is("FRESH") {
            search.is_fresh = true;
        } else if options.next_is("LIMIT") {
            search.limit = Some(options.limit()?);
        } else if options.next_is("OFFSET") {
            search.offset = options.limit()?;
        } else if options.next_is("SORT") {
            search.sort = Some(text(options.value()?, "a field")?);
            search.is_descending = options.next_is("DESC");
        } else if options.next_is("COUNT") {
            search.counts.push(text(options.value()?, "a field")?);
        } else if options.next_is("HIGHLIGHT") {
            search.highlights = true;
        } else {
            return Err(ErrorReply::syntax());
        }
    }
    search.query = match search.is_text {
        true => String::from_utf8_lossy(&query).into_owned(),
        false => text(query, "a query")?,
    };
    let (counts, highlights) = (!search.counts.is_empty(), search.highlights);
    let search = search.on(&index(call, Right::Read, name.clone()).await?);
    let Found { total, hits, counts: counted, .. } = search.await?;
    // The index may have been replaced by one with another source since the first check.
    check_index(&call.kvs(), &call.user, Right::Read, &self::name(name)?).await??;
    let reply = &mut call.reply;
    reply.map(if counts { 3 } else { 2 });
    reply.bulk("total");
    reply.count(total);
    reply.bulk("hits");
    reply.array(hits.len());
    hits.iter().for_each(|hit| reply_hit(reply, hit, highlights));
    if counts {
        reply.bulk("counts");
        reply.map(counted.len());
        for (field, keywords) in counted {
            reply.bulk(field);
            reply.map(keywords.len());
            for (keyword, documents) in keywords {
                reply.bulk(keyword);
                reply.count(documents);
            }
        }
    }
    Ok(())
}

fn reply_hit(reply: &mut Reply, hit: &Hit<Document>, highlights: bool) {
    reply.map(if highlights { 4 } else { 3 });
    reply.bulk("key");
    reply.bulk(&hit.key);
    reply.bulk("document");
    reply.bulk(hit.record.get());
    reply.bulk("score");
    reply.bulk(hit.score.to_string());
    if highlights {
        reply.bulk("highlights");
        reply.map(hit.highlights.len());
        for (field, part) in &hit.highlights {
            reply.bulk(field);
            reply.bulk(part.html());
        }
    }
}

/// `SEARCH.INFO index`
async fn info(call: &mut Call, request: Request) -> CommandResult {
    let [_, name] = args(request, "search.info")?;
    let index = index(call, Right::Read, name).await?;
    let (documents, fields) = (index.len().await?, index.fields().await?);
    let skipped = index.skipped().await?;
    call.reply.map(3);
    call.reply.bulk("documents");
    call.reply.count(documents);
    call.reply.bulk("fields");
    call.reply.bulk(fields.to_string());
    call.reply.bulk("skipped");
    call.reply.count(skipped);
    Ok(())
}

/// `SEARCH.LIST`
async fn list(call: &mut Call, _: Request) -> CommandResult {
    let names = readable_indexes(&call.kvs(), &call.user).await?;
    call.reply.strings(names.iter());
    Ok(())
}

/// `SEARCH.VERIFY index`
async fn verify(call: &mut Call, request: Request) -> CommandResult {
    let [_, name] = args(request, "search.verify")?;
    let Verified { documents, files, bytes, mended, .. } =
        index(call, Right::Read, name).await?.verify().await?;
    call.reply.map(4);
    let numbers = [("documents", documents), ("files", files), ("bytes", bytes)];
    for (name, number) in numbers.into_iter().chain([("mended", mended.len() as u64)]) {
        call.reply.bulk(name);
        call.reply.count(number);
    }
    Ok(())
}

/// `SEARCH.REBUILD index`
async fn rebuild(call: &mut Call, request: Request) -> CommandResult {
    let [_, name] = args(request, "search.rebuild")?;
    let rebuilt = index(call, Right::Write, name).await?.rebuild().await?;
    call.reply.integer(rebuilt.into());
    Ok(())
}

/// `SEARCH.DROP index`
async fn drop(call: &mut Call, request: Request) -> CommandResult {
    let [_, name] = args(request, "search.drop")?;
    let (kvs, name) = locate(call, &name)?;
    check_index(&kvs, &call.user, Right::Write, &name).await??;
    let existed = kvs.remove_index(&name).await?;
    call.reply.integer(existed.into());
    Ok(())
}

/// `SEARCH.EXEC index request`: an encoded request from a typed client.
async fn exec(call: &mut Call, request: Request) -> CommandResult {
    let [_, name, request] = args(request, "search.exec")?;
    let request = Search::from_bytes(&request)?;
    let (kvs, name) = locate(call, &name)?;
    let right = if request.is_query() { Right::Read } else { Right::Write };
    check_index(&kvs, &call.user, right, &name).await??;
    let response = kvs.answer_search(&name, request).await;
    if right == Right::Read {
        // The index may have been replaced by one with another source since the first check.
        check_index(&kvs, &call.user, right, &name).await??;
    }
    match response.retryable() {
        // An error reply makes the client retry, possibly on another node.
        Some(error) => Err(error.into()),
        None => {
            call.reply.bulk(response.to_bytes()?);
            Ok(())
        }
    }
}

/// Returns whether the encoded request of a `SEARCH.EXEC` request only reads.
fn is_query(request: &Request) -> bool {
    request
        .get(2)
        .is_some_and(|bytes| Search::from_bytes(bytes).is_ok_and(|search| search.is_query()))
}

/// The database that [`locate`] finds.
const LOCATED: Needs = Needs::Custom(|user, selected, request| {
    let database = Database::of(first_argument(request));
    user.check_database(if database.is_zero() { selected } else { database })
});

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "search",
    commands: &[
        Command::new("SEARCH.CREATE", -2, "index [TEXT field|KEYWORD field|INTEGER field|NUMBER field…] [TABLE table]",
            "Creates a full-text index of JSON documents.",
            &[Write, DenyOom, NoMulti, NeverMoved, TypedClient, TriedOnStandby], &[], run!(create)).needs(Needs::Database),
        Command::new("SEARCH.DELETE", -3, "index key…", "Deletes documents from an index.",
            &[Write, NoMulti, NeverMoved, TypedClient], &[], run!(delete)).needs(Needs::Database),
        Command::new("SEARCH.DROP", 2, "index", "Drops an index and its documents.",
            &[Write, NoMulti, NeverMoved, TypedClient], &[], run!(drop)).needs(LOCATED),
        Command::new("SEARCH.EXEC", 3, "index request", "Executes an encoded search request from a typed client.",
            &[Write, DenyOom, NoMulti, NeverMoved, TypedClient, Encoded], &[], run!(exec)).read_only_if(is_query).needs(LOCATED),
        Command::new("SEARCH.INFO", 2, "index", "Returns an index's document count and fields.",
            &[ReadOnly, NoMulti, NeverMoved, TypedClient], &[], run!(info)).needs(Needs::Database),
        Command::new("SEARCH.LIST", 1, "", "Returns the names of all indexes.",
            &[ReadOnly, NoMulti, NeverMoved, TypedClient], &[], run!(list)).needs(Needs::Database),
        Command::new("SEARCH.PUT", -4, "index key document [key document…]", "Adds or replaces documents in an index.",
            &[Write, DenyOom, NoMulti, NeverMoved, TypedClient], &[], run!(put)).needs(Needs::Database),
        Command::new("SEARCH.QUERY", -3, "index query [TEXT [WEIGHT field weight] [TIEBREAK field]] [FILTER query] [FRESH] [LIMIT n] [OFFSET n] [SORT field [DESC]] [COUNT field] [HIGHLIGHT]",
            "Searches an index.",
            &[ReadOnly, NoMulti, NeverMoved, TypedClient], &[], run!(query)).needs(Needs::Database),
        Command::new("SEARCH.REBUILD", 2, "index", "Moves an index to the newest text analysis.",
            &[Write, DenyOom, NoMulti, NeverMoved, TypedClient], &[], run!(rebuild)).needs(Needs::Database),
        Command::new("SEARCH.VERIFY", 2, "index", "Verifies an index's files, and repairs this node's copy.",
            &[ReadOnly, NoMulti, NeverMoved, TypedClient], &[], run!(verify)).needs(Needs::Database),
    ],
};
