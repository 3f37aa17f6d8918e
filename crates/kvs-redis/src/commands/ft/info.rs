//! `FT.INFO`: an index's definition and statistics.

use kvs::search::{Attribute, HashQuery};
use kvs_frontend::access::users::Right;

use super::{CommandResult, Request, args, index, name, unknown};
use crate::call::Call;
use crate::wire::{Protocol, Reply};

/// Statistics that only RediSearch has. They are reported as 0, because some clients locate the other fields by
/// position.
const REDISEARCH_STATS: [&str; 11] = [
    "inverted_sz_mb",
    "vector_index_sz_mb",
    "total_inverted_index_blocks",
    "offset_vectors_sz_mb",
    "doc_table_size_mb",
    "sortable_values_size_mb",
    "key_table_size_mb",
    "records_per_doc_avg",
    "bytes_per_record_avg",
    "offsets_per_term_avg",
    "offset_bits_per_record_avg",
];
/// RediSearch's garbage collector and cursor statistics, also reported as 0.
const GC_STATS: [&str; 7] = [
    "bytes_collected",
    "total_ms_run",
    "total_cycles",
    "average_cycle_time_ms",
    "last_run_time_ms",
    "gc_numeric_trees_missed",
    "gc_blocks_denied",
];
const CURSOR_STATS: [&str; 4] = ["global_idle", "global_total", "index_capacity", "index_total"];

/// `FT.INFO index`
pub(super) async fn info(call: &mut Call, request: Request) -> CommandResult {
    let [_, name] = args(request, "ft.info")?;
    let name = self::name(name)?;
    let (index, schema) = index(call, &name).await?.ok_or_else(unknown)?;
    super::check_rights(call, Right::Read, &name, &schema)?;
    let mut all = HashQuery::new("*");
    all.limit = 0;
    let (documents, skipped) = (index.search_hashes(all).await?.total, index.skipped().await?);
    let reply = &mut call.reply;
    reply.map(13 + REDISEARCH_STATS.len());
    reply.bulk("index_name");
    reply.bulk(&name);
    reply.bulk("index_options");
    reply.array(0);
    reply.bulk("index_definition");
    reply.map(3);
    reply.bulk("key_type");
    reply.bulk("HASH");
    reply.bulk("prefixes");
    reply.array(schema.prefixes().len());
    schema.prefixes().iter().for_each(|prefix| reply.bulk(prefix));
    reply.bulk("default_score");
    reply.bulk("1");
    reply.bulk("attributes");
    reply.array(schema.attributes().len());
    schema.attributes().iter().for_each(|attribute| reply_attribute(reply, attribute));
    reply.bulk("num_docs");
    reply.count(documents);
    zeros(reply, &["max_doc_id", "num_terms", "num_records"]);
    zeros(reply, &REDISEARCH_STATS);
    reply.bulk("hash_indexing_failures");
    reply.count(skipped);
    zeros(reply, &["indexing"]);
    reply.bulk("percent_indexed");
    reply.bulk("1");
    for (name, stats) in [("gc_stats", &GC_STATS[..]), ("cursor_stats", &CURSOR_STATS)] {
        reply.bulk(name);
        reply.map(stats.len());
        zeros(reply, stats);
    }
    Ok(())
}

fn zeros(reply: &mut Reply, stats: &[&str]) {
    for stat in stats {
        reply.bulk(stat);
        reply.count(0);
    }
}

fn reply_attribute(reply: &mut Reply, attribute: &Attribute) {
    let mut pairs = vec![
        ("identifier", attribute.field().to_owned()),
        ("attribute", attribute.name().to_owned()),
        ("type", attribute.kind_name().to_owned()),
    ];
    pairs.extend(attribute.options());
    let flags = attribute.flags();
    match reply.protocol {
        Protocol::Resp2 => reply.array(pairs.len() * 2 + flags.len()),
        Protocol::Resp3 => reply.map(pairs.len() + 1),
    }
    for (name, value) in pairs {
        reply.bulk(name);
        reply.bulk(value);
    }
    if reply.protocol == Protocol::Resp3 {
        reply.bulk("flags");
        reply.array(flags.len());
    }
    flags.iter().for_each(|flag| reply.bulk(flag));
}
