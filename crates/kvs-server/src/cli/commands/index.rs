//! `kvs index` and `kvs search`: full-text indexes of JSON documents.

use kvs::search::{Hit, Index, SearchError, Verified};
use kvs::{JsonRecord, Kvs, Table};
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::message;
use kvs_frontend::parse::index_fields::{Kind, fields};
use kvs_frontend::types::search_request::SearchRequest;
use kvs_terminal::Output;
use kvs_terminal::progress;
use kvs_transfer::coverage::Indexed;
use serde_json::{Value, json};

use super::index_put;
use super::table::report_gaps;
use crate::cli::args::{IndexCommand, SearchArgs};
use crate::cli::target::Target;

pub(crate) async fn run(command: IndexCommand, target: &Target, out: &mut Output) -> Result {
    match command {
        IndexCommand::Create { name, text, keyword, integer, number, table } => {
            let declared = [
                (Kind::Text, text),
                (Kind::Keyword, keyword),
                (Kind::Integer, integer),
                (Kind::Number, number),
            ];
            let declared = declared
                .into_iter()
                .flat_map(|(kind, fields)| fields.into_iter().map(move |field| (kind, field)));
            let fields = fields(declared).map_err(Failure::Refused)?;
            let kvs = target.open_or_create().await?;
            match table {
                Some(table) => {
                    kvs.index_of_table::<Value>(&name, &fields, &table).await?;
                    let table = kvs.entities().existing_table(&*table);
                    report_gaps(&table, Indexed::of_search(&name, &fields), out).await?;
                }
                None => drop(kvs.index::<Value>(&name, &fields).await?),
            }
            out.quiet(&json!({ "index": name }))
        }
        IndexCommand::Put { name, path, key, replace, read } => {
            index_put::run(&name, &path, key, replace, read.into(), target, out).await
        }
        IndexCommand::List => {
            for name in target.open().await?.indexes().await? {
                out.line(&name, &json!({ "index": name }))?;
            }
            Ok(())
        }
        IndexCommand::Verify { name } => {
            let Verified { documents, files, bytes, mended, .. } =
                index(target, &name).await?.verify().await.map_err(kvs::Error::from)?;
            let plain = format!(
                "documents\t{documents}\nfiles\t{files}\nbytes\t{bytes}\nmended\t{}",
                mended.len()
            );
            out.line(plain, &json!({ "documents": documents, "files": files, "bytes": bytes, "mended": mended }))
        }
        IndexCommand::Status { name } => {
            let kvs = target.open().await?;
            let index = existing::<Value>(&kvs, &name).await?;
            let documents = index.len().await.map_err(kvs::Error::from)?;
            let fields = index.fields().await.map_err(kvs::Error::from)?;
            let table = index.table().await.map_err(kvs::Error::from)?;
            let analysis = index.analysis().await.map_err(kvs::Error::from)?;
            if analysis == Some(1) && !out.is_json() {
                let note = "the index uses the text analysis of an earlier release; `kvs index rebuild` updates it";
                message::note(note, false);
            }
            let records = match &table {
                Some(table) => {
                    let table: Table<Value, JsonRecord> = kvs.entities().existing_table(&**table);
                    Some(table.len().await?)
                }
                None => None,
            };
            let source = table.as_ref().zip(records);
            let source =
                source.map(|(table, records)| format!("\ntable\t{table}\nrecords\t{records}"));
            let skipped = index.skipped().await.map_err(kvs::Error::from)?;
            let left_out =
                if skipped > 0 { format!("\nskipped\t{skipped}") } else { String::new() };
            out.line(
                format_args!(
                    "documents\t{documents}\nfields\t{fields}{}{left_out}",
                    source.unwrap_or_default()
                ),
                &json!({ "documents": documents, "fields": fields, "table": table, "records": records, "skipped": skipped, "analysis": analysis }),
            )
        }
        IndexCommand::Rebuild { name } => {
            let spinner = progress::spinner(out.is_json(), "rebuilding");
            let kvs = target.open().await?;
            let rebuilt =
                existing::<Value>(&kvs, &name).await?.rebuild().await.map_err(kvs::Error::from)?;
            kvs.shutdown().await;
            drop(spinner);
            let plain = if rebuilt { "rebuilt" } else { "already up to date" };
            out.line(plain, &json!({ "index": name, "rebuilt": rebuilt }))
        }
        IndexCommand::Drop { name } => {
            if !target.open().await?.remove_index(&name).await? {
                return Err(Failure::not_found(format!("there is no index {name:?}")));
            }
            out.quiet(&json!({ "dropped": name }))
        }
    }
}

pub(crate) async fn search(args: SearchArgs, target: &Target, out: &mut Output) -> Result {
    let highlight = args.highlight;
    let request = SearchRequest {
        query: args.query,
        is_text: args.text,
        weights: args.weight,
        tie_break: args.tie_break,
        filter: args.filter,
        is_fresh: args.fresh,
        limit: Some(args.limit),
        offset: args.offset,
        sort: args.sort,
        is_descending: args.descending,
        counts: args.count,
        highlights: highlight,
    };
    let found = request.on(&index(target, &args.name).await?).await.map_err(kvs::Error::from)?;
    out.line(format_args!("{} found", found.total), &json!({ "total": found.total }))?;
    for Hit { key, record, score, highlights, .. } in found.hits {
        let mut line = json!({ "key": key, "record": record, "score": score });
        if highlight {
            let snippets =
                highlights.iter().map(|(field, part)| (field.clone(), part.html().into()));
            let snippets = Value::Object(snippets.collect());
            line.as_object_mut().map(|line| line.insert("highlights".to_owned(), snippets));
        }
        out.line(format_args!("{key}\t{record}"), &line)?;
        if !out.is_json() {
            for (field, part) in highlights {
                out.plain(format_args!("\t{field}: {}", part.marked("[", "]")))?;
            }
        }
    }
    for (field, keywords) in found.counts {
        for (keyword, documents) in keywords {
            let line = json!({ "field": field, "keyword": keyword, "documents": documents });
            out.line(format_args!("{documents}\t{field}\t{keyword}"), &line)?;
        }
    }
    Ok(())
}

async fn index(target: &Target, name: &str) -> Result<Index<Value>> {
    existing(&target.open().await?, name).await
}

pub(super) async fn existing<T>(kvs: &Kvs, name: &str) -> Result<Index<T>> {
    match kvs.existing_index(name).await {
        Err(kvs::Error::Search(SearchError::NoIndex)) => Err(Failure::not_found(format!(
            "there is no index {name:?}: create it with `kvs index create`, or see `kvs index list`"
        ))),
        index => Ok(index?),
    }
}
