//! Full-text indexes: `SEARCH.*`.
//!
//! Documents are JSON objects, given back as they were put.

use kvs::Value as _;
use kvs::search::{Found, Hit, Index, Request as Search, SearchError, Verified};
use serde_json::value::RawValue;

use super::util::args::{args, args_and_options, text};
use super::{CommandResult, ErrorReply, Request, shown};
use crate::common::index_fields::{Kind, fields};
use crate::resp::client::Call;
use crate::resp::reply::Reply;
use crate::resp::store;

/// A document as it is.
type Document = Box<RawValue>;

impl From<SearchError> for ErrorReply {
    fn from(error: SearchError) -> Self {
        Self::new(store::error_text(&error, error.outcome(), error.is_retryable()))
    }
}

async fn index(call: &Call, name: Vec<u8>) -> Result<Index<Document>, ErrorReply> {
    Ok(call.server.kvs.existing_index(&self::name(name)?).await?)
}

fn name(word: Vec<u8>) -> Result<String, ErrorReply> {
    text(word, "the name of an index")
}

/// `SEARCH.CREATE index [TEXT field] [KEYWORD field] [INTEGER field] [NUMBER field] … [TABLE table]`
pub(super) async fn create(call: &mut Call, request: Request) -> CommandResult {
    let ([_, name], mut options) = args_and_options(request, "search.create")?;
    let (mut said, mut table) = (Vec::new(), None);
    while !options.is_empty() {
        if table.is_none() && options.next_is("TABLE") {
            table = Some(text(options.value()?, "the name of a table")?);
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
        said.push((kind, text(options.value()?, "a field")?));
    }
    let fields = fields(said).map_err(|problem| ErrorReply::new(format!("ERR {problem}")))?;
    let (kvs, name) = (&call.server.kvs, self::name(name)?);
    match table {
        Some(table) => kvs.index_of_table::<Document>(&name, &fields, &table).await?,
        None => kvs.index(&name, &fields).await?,
    };
    call.reply.simple("OK");
    Ok(())
}

/// `SEARCH.PUT index key document [key document…]`
pub(super) async fn put(call: &mut Call, request: Request) -> CommandResult {
    let ([_, name], mut words) = args_and_options(request, "search.put")?;
    let mut documents = Vec::new();
    while !words.is_empty() {
        let (key, document) = (text(words.value()?, "a key")?, words.value()?);
        let document: Document = serde_json::from_slice(&document).map_err(|error| {
            let document = shown(&document);
            ErrorReply::new(format!("ERR {document} is no JSON: {error}. Nothing was done"))
        })?;
        documents.push((key, document));
    }
    let count = documents.len() as u64;
    index(call, name).await?.put(documents).await?;
    call.reply.count(count);
    Ok(())
}

/// `SEARCH.DELETE index key…`
pub(super) async fn delete(call: &mut Call, request: Request) -> CommandResult {
    let ([_, name], mut words) = args_and_options(request, "search.delete")?;
    let mut keys = Vec::new();
    while !words.is_empty() {
        keys.push(text(words.value()?, "a key")?);
    }
    index(call, name).await?.delete(keys).await?;
    call.reply.simple("OK");
    Ok(())
}

/// `SEARCH.QUERY index query [LIMIT n] [OFFSET n] [SORT field [DESC]] [COUNT field] [HIGHLIGHT]`
pub(super) async fn query(call: &mut Call, request: Request) -> CommandResult {
    let ([_, name, query], mut options) = args_and_options(request, "search.query")?;
    let mut search = index(call, name).await?.search(text(query, "a query")?);
    let (mut counts, mut highlights) = (false, false);
    while !options.is_empty() {
        search = if options.next_is("LIMIT") {
            search.limit(options.limit()?)
        } else if options.next_is("OFFSET") {
            search.offset(options.limit()?)
        } else if options.next_is("SORT") {
            let field = text(options.value()?, "a field")?;
            if options.next_is("DESC") { search.sort_descending(field) } else { search.sort(field) }
        } else if options.next_is("COUNT") {
            counts = true;
            search.count(text(options.value()?, "a field")?)
        } else if options.next_is("HIGHLIGHT") {
            highlights = true;
            search.highlight()
        } else {
            return Err(ErrorReply::syntax());
        };
    }
    let Found { total, hits, counts: counted, .. } = search.await?;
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
pub(super) async fn info(call: &mut Call, request: Request) -> CommandResult {
    let [_, name] = args(request, "search.info")?;
    let index = index(call, name).await?;
    let (documents, fields) = (index.len().await?, index.fields().await?);
    call.reply.map(2);
    call.reply.bulk("documents");
    call.reply.count(documents);
    call.reply.bulk("fields");
    call.reply.bulk(fields.to_string());
    Ok(())
}

/// `SEARCH.LIST`
pub(super) async fn list(call: &mut Call, _: Request) -> CommandResult {
    let names = call.server.kvs.indexes().await?;
    call.reply.array(names.len());
    names.iter().for_each(|name| call.reply.bulk(name));
    Ok(())
}

/// `SEARCH.VERIFY index`
pub(super) async fn verify(call: &mut Call, request: Request) -> CommandResult {
    let [_, name] = args(request, "search.verify")?;
    let Verified { documents, files, bytes, mended, .. } =
        index(call, name).await?.verify().await?;
    call.reply.map(4);
    let numbers = [("documents", documents), ("files", files), ("bytes", bytes)];
    for (name, number) in numbers.into_iter().chain([("mended", mended.len() as u64)]) {
        call.reply.bulk(name);
        call.reply.count(number);
    }
    Ok(())
}

/// `SEARCH.DROP index`
pub(super) async fn drop(call: &mut Call, request: Request) -> CommandResult {
    let [_, name] = args(request, "search.drop")?;
    let existed = call.server.kvs.remove_index(&self::name(name)?).await?;
    call.reply.integer(existed.into());
    Ok(())
}

/// `SEARCH.EXEC index request`, as typed clients send it.
pub(super) async fn exec(call: &mut Call, request: Request) -> CommandResult {
    let [_, name, request] = args(request, "search.exec")?;
    let request = Search::from_bytes(&request)?;
    let answer = call.server.kvs.answer_search(&self::name(name)?, request).await;
    match answer.retryable() {
        // Clients try that again, here or elsewhere.
        Some(error) => Err(error.into()),
        None => {
            call.reply.bulk(answer.to_bytes()?);
            Ok(())
        }
    }
}
