//! The reply to `FT.SEARCH`, with the current contents of the matching hashes.

use std::sync::Arc;

use futures_util::{StreamExt, TryStreamExt, stream};
use kvs::search::{Found, HashSchema};
use kvs::{Hash, Raw};

use super::{CONCURRENT_HASHES_MAX, ErrorReply, text};
use crate::resp::client::Call;
use crate::resp::commands::hash::hash;
use crate::resp::commands::util::collect::{REPLY_BYTES_MAX, streamed};
use crate::resp::reply::{Protocol, Reply};

/// The field-value pairs of a hash.
pub(super) type Fields = Vec<(Vec<u8>, Vec<u8>)>;

/// Field names, each with its alias in the reply.
type Aliases = Arc<[(Vec<u8>, Vec<u8>)]>;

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

/// Reads the requested fields of each hit. A hash that was deleted after the search has no fields.
pub(super) async fn hashes(
    call: &Call,
    schema: &HashSchema,
    found: &Found<()>,
    projection: &Projection,
) -> Result<Vec<Fields>, ErrorReply> {
    if !projection.has_content() {
        return Ok(Vec::new());
    }
    let field = |name: &str| {
        let name = name.strip_prefix('@').unwrap_or(name);
        let known = schema.attributes().iter().find(|attribute| attribute.name() == name);
        known.map_or(name, |attribute| attribute.field()).as_bytes().to_vec()
    };
    let returned = projection.returned.as_ref().map(|returned| -> Aliases {
        returned.iter().map(|(field_of, name)| (field(field_of), name.clone())).collect()
    });
    let handles = found.hits.iter().map(|hit| hash(call, hit.key.clone().into()));
    let handles: Vec<_> = handles.collect();
    let read = stream::iter(handles).map(move |hash| read(hash, returned.clone()));
    let (mut read, mut all, mut bytes) = (read.buffered(CONCURRENT_HASHES_MAX), Vec::new(), 0);
    while let Some(fields) = read.try_next().await? {
        bytes += fields.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>();
        if bytes > REPLY_BYTES_MAX {
            let count = all.len();
            return Err(ErrorReply::new(format!(
                "ERR the reply is too large: only the first {count} hashes would fit; use LIMIT to read them in pages"
            )));
        }
        all.push(fields);
    }
    Ok(all)
}

/// Reads a whole hash, or only the `returned` fields under their aliases.
async fn read(hash: Hash<Raw>, returned: Option<Aliases>) -> Result<Fields, ErrorReply> {
    let Some(returned) = returned else {
        let size = |(field, Raw(value)): &(Vec<u8>, Raw)| field.len() + value.len();
        let all = streamed(hash.all(), "LIMIT", size).await?;
        return Ok(all.into_iter().map(|(field, Raw(value))| (field, value)).collect());
    };
    let values = hash.get_all(returned.iter().map(|(field, _)| field)).await?;
    let named = returned.iter().map(|(_, name)| name.clone()).zip(values);
    Ok(named.filter_map(|(name, value)| Some((name, value?.0))).collect())
}

/// Writes the reply in RediSearch's format.
pub(super) fn reply(
    reply: &mut Reply,
    found: &Found<()>,
    hashes: &[Fields],
    projection: &Projection,
) {
    let (has_content, has_scores) = (projection.has_content(), projection.has_scores);
    if reply.protocol == Protocol::Resp2 {
        let parts = 1 + usize::from(has_content) + usize::from(has_scores);
        reply.array(1 + found.hits.len() * parts);
        reply.count(found.total);
        for (n, hit) in found.hits.iter().enumerate() {
            reply.bulk(&hit.key);
            if has_scores {
                reply.double(hit.score.into());
            }
            if has_content {
                reply_fields(reply, hashes.get(n));
            }
        }
        return;
    }
    reply.map(5);
    reply.bulk("attributes");
    reply.array(0);
    reply.bulk("format");
    reply.bulk("STRING");
    reply.bulk("total_results");
    reply.count(found.total);
    reply.bulk("results");
    reply.array(found.hits.len());
    for (n, hit) in found.hits.iter().enumerate() {
        reply.map(2 + usize::from(has_content) + usize::from(has_scores));
        reply.bulk("id");
        reply.bulk(&hit.key);
        if has_scores {
            reply.bulk("score");
            reply.double(hit.score.into());
        }
        if has_content {
            reply.bulk("extra_attributes");
            reply_fields(reply, hashes.get(n));
        }
        reply.bulk("values");
        reply.array(0);
    }
    reply.bulk("warning");
    reply.array(0);
}

fn reply_fields(reply: &mut Reply, fields: Option<&Fields>) {
    let fields = fields.map(Vec::as_slice).unwrap_or_default();
    reply.map(fields.len());
    for (name, value) in fields {
        reply.bulk(name);
        reply.bulk(value);
    }
}
