//! The reply to `FT.SEARCH`, with the current contents of the matching hashes.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures_util::{StreamExt, TryStreamExt, stream};
use kvs::search::{Found, HashSchema};
use kvs::{Hash, Raw};

use super::{CONCURRENT_HASHES_MAX, ErrorReply, text};
use crate::call::Call;
use crate::commands::hash::hash;
use crate::commands::util::collect::{REPLY_BYTES_MAX, streamed};
use crate::wire::{Protocol, Reply};

/// The maximum number of fields of `RETURN` that are read at once, unless one hash has more.
const CONCURRENT_FIELDS_MAX: usize = 1 << 16;

/// The field-value pairs of a hash.
type Fields = Vec<(Vec<u8>, Vec<u8>)>;

/// The parts of each hit that the reply includes.
#[derive(Default)]
pub(super) struct Projection {
    pub(super) has_no_content: bool,
    pub(super) has_scores: bool,
    /// The attributes of `RETURN` with their aliases. `None` returns the whole hash.
    pub(super) returned: Option<Vec<(String, Vec<u8>)>>,
}

impl Projection {
    fn has_content(&self) -> bool {
        !self.has_no_content && !self.returned.as_ref().is_some_and(Vec::is_empty)
    }
}

/// Parses `field [AS name] …`.
pub(super) fn returned(words: Vec<Vec<u8>>) -> Result<Vec<(String, Vec<u8>)>, ErrorReply> {
    let (mut returned, mut words) = (Vec::new(), words.into_iter().peekable());
    while let Some(word) = words.next() {
        let mut name = word.clone();
        if words.next_if(|next| next.eq_ignore_ascii_case(b"AS")).is_some() {
            name = words.next().ok_or_else(ErrorReply::syntax)?;
        }
        returned.push((text(word, "a field")?, name));
    }
    Ok(returned)
}

/// Builds the reply in RediSearch's format. A hash that was deleted after the search has no fields.
pub(super) async fn reply(
    call: &Call,
    schema: &HashSchema,
    found: &Found<()>,
    projection: &Projection,
) -> Result<Reply, ErrorReply> {
    let (has_content, has_scores) = (projection.has_content(), projection.has_scores);
    let returned = projection.returned.as_deref().map(|returned| Returned::new(schema, returned));
    let hits = found.hits.iter().filter(|_| has_content);
    let handles = Vec::from_iter(hits.map(|hit| hash(call, hit.key.clone().into())));
    let wanted = returned.as_ref().map(|returned| returned.fields.clone());
    let fields = wanted.as_ref().map_or(1, |wanted| wanted.len().max(1));
    let hashes = stream::iter(handles).map(move |hash| read(hash, wanted.clone()));
    let mut hashes =
        hashes.buffered((CONCURRENT_FIELDS_MAX / fields).clamp(1, CONCURRENT_HASHES_MAX));

    let mut reply = Reply::new(call.reply.protocol);
    let is_resp3 = reply.protocol == Protocol::Resp3;
    let parts = 1 + usize::from(has_content) + usize::from(has_scores);
    // RESP3 has maps where RESP2 has only their values.
    let label = |reply: &mut Reply, name: &str| is_resp3.then(|| reply.bulk(name));
    if is_resp3 {
        reply.map(5);
        reply.bulk("attributes");
        reply.array(0);
        reply.bulk("format");
        reply.bulk("STRING");
        reply.bulk("total_results");
        reply.count(found.total);
        reply.bulk("results");
        reply.array(found.hits.len());
    } else {
        reply.array(1 + found.hits.len() * parts);
        reply.count(found.total);
    }
    let mut bytes = 0;
    for (count, hit) in found.hits.iter().enumerate() {
        if is_resp3 {
            reply.map(1 + parts);
        }
        label(&mut reply, "id");
        reply.bulk(&hit.key);
        if has_scores {
            label(&mut reply, "score");
            reply.double(hit.score.into());
        }
        if let Some(fields) = hashes.try_next().await? {
            label(&mut reply, "extra_attributes");
            bytes += write_fields(&mut reply, &fields, returned.as_ref());
        }
        if is_resp3 {
            reply.bulk("values");
            reply.array(0);
        }
        if bytes > REPLY_BYTES_MAX {
            return Err(ErrorReply::new(format!(
                "ERR the reply is too large: only the first {count} hashes would fit; use LIMIT to read them in pages"
            )));
        }
        reply.check()?;
    }
    if is_resp3 {
        reply.bulk("warning");
        reply.array(0);
    }
    Ok(reply)
}

/// The fields that `RETURN` names.
struct Returned<'a> {
    /// Each field once, because a repeated one would be read repeatedly.
    fields: Arc<BTreeSet<Vec<u8>>>,
    /// The fields in the order of the reply, with their aliases.
    aliases: Vec<(&'a [u8], &'a [u8])>,
}

impl<'a> Returned<'a> {
    fn new(schema: &'a HashSchema, returned: &'a [(String, Vec<u8>)]) -> Self {
        let field = |name: &'a str| {
            let name = name.strip_prefix('@').unwrap_or(name);
            let known = schema.attributes().iter().find(|attribute| attribute.name() == name);
            known.map_or(name, |attribute| attribute.field()).as_bytes()
        };
        let aliases =
            Vec::from_iter(returned.iter().map(|(name, alias)| (field(name), &alias[..])));
        let fields = aliases.iter().map(|(field, _)| field.to_vec()).collect();
        Self { fields: Arc::new(fields), aliases }
    }
}

/// Reads a whole hash, or only the `wanted` fields, in their order.
async fn read(
    hash: Hash<Raw>,
    wanted: Option<Arc<BTreeSet<Vec<u8>>>>,
) -> Result<Fields, ErrorReply> {
    let Some(wanted) = wanted else {
        let size = |(field, Raw(value)): &(Vec<u8>, Raw)| field.len() + value.len();
        let all = streamed(hash.all(), "LIMIT", size).await?;
        return Ok(all.into_iter().map(|(field, Raw(value))| (field, value)).collect());
    };
    let values = hash.get_all(wanted.iter()).await?;
    let fields = wanted.iter().zip(values);
    Ok(fields.filter_map(|(field, value)| value.map(|Raw(it)| (field.clone(), it))).collect())
}

/// Writes the fields of a hit, and returns the size of their names and values.
fn write_fields(reply: &mut Reply, fields: &Fields, returned: Option<&Returned<'_>>) -> usize {
    let value_of = |wanted: &[u8]| {
        let index = fields.binary_search_by(|(field, _)| field[..].cmp(wanted)).ok()?;
        fields.get(index).map(|(_, value)| &value[..])
    };
    let named: Vec<(&[u8], &[u8])> = match returned {
        Some(Returned { aliases, .. }) => {
            aliases.iter().filter_map(|(field, alias)| Some((*alias, value_of(field)?))).collect()
        }
        None => fields.iter().map(|(field, value)| (&field[..], &value[..])).collect(),
    };
    reply.map(named.len());
    for (name, value) in &named {
        reply.bulk(name);
        reply.bulk(value);
    }
    named.iter().map(|(name, value)| name.len() + value.len()).sum()
}
