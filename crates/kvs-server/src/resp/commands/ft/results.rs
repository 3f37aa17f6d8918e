//! What `FT.SEARCH` answers: the hashes as they are now.

use std::sync::Arc;

use futures_util::{StreamExt, TryStreamExt, stream};
use kvs::search::{Found, HashSchema};
use kvs::{Hash, Raw};

use super::{AT_ONCE, ErrorReply, text};
use crate::resp::client::Call;
use crate::resp::commands::hash::hash;
use crate::resp::commands::util::collect::{REPLY_BYTES_MAX, streamed};
use crate::resp::reply::{Protocol, Reply};

/// Fields of a hash with their values.
pub(super) type Fields = Vec<(Vec<u8>, Vec<u8>)>;

/// Fields, each with its name in the answer.
type Named = Arc<[(Vec<u8>, Vec<u8>)]>;

/// What is to be answered of each hash.
#[derive(Default)]
pub(super) struct Wanted {
    pub(super) has_no_content: bool,
    pub(super) has_scores: bool,
    /// Attributes, and what they are called in the answer; the whole hash unless it is said.
    pub(super) returned: Option<Vec<(String, Vec<u8>)>>,
}

impl Wanted {
    fn has_content(&self) -> bool {
        !self.has_no_content && !self.returned.as_ref().is_some_and(Vec::is_empty)
    }
}

/// `field [AS name] …`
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

/// What is wanted of the hashes that were found. One that has gone meanwhile has no fields.
pub(super) async fn hashes(
    call: &Call,
    schema: &HashSchema,
    found: &Found<()>,
    wanted: &Wanted,
) -> Result<Vec<Fields>, ErrorReply> {
    if !wanted.has_content() {
        return Ok(Vec::new());
    }
    let field = |name: &str| {
        let name = name.strip_prefix('@').unwrap_or(name);
        let known = schema.attributes().iter().find(|attribute| attribute.name() == name);
        known.map_or(name, |attribute| attribute.field()).as_bytes().to_vec()
    };
    let returned = wanted.returned.as_ref().map(|returned| -> Named {
        returned.iter().map(|(field_of, name)| (field(field_of), name.clone())).collect()
    });
    let asked = found.hits.iter().map(|hit| hash(call, hit.key.clone().into()));
    let asked: Vec<_> = asked.collect();
    let read = stream::iter(asked).map(move |hash| read(hash, returned.clone()));
    let (mut read, mut all, mut bytes) = (read.buffered(AT_ONCE), Vec::new(), 0);
    while let Some(fields) = read.try_next().await? {
        bytes += fields.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>();
        if bytes > REPLY_BYTES_MAX {
            let most = all.len();
            return Err(ErrorReply::new(format!(
                "ERR an answer has no room for more than the first {most} hashes; ask for some at a time, with LIMIT"
            )));
        }
        all.push(fields);
    }
    Ok(all)
}

/// The fields of a hash: all, or these under their names.
async fn read(hash: Hash<Raw>, returned: Option<Named>) -> Result<Fields, ErrorReply> {
    let Some(returned) = returned else {
        let size = |(field, Raw(value)): &(Vec<u8>, Raw)| field.len() + value.len();
        let all = streamed(hash.all(), "LIMIT", size).await?;
        return Ok(all.into_iter().map(|(field, Raw(value))| (field, value)).collect());
    };
    let values = hash.get_all(returned.iter().map(|(field, _)| field)).await?;
    let named = returned.iter().map(|(_, name)| name.clone()).zip(values);
    Ok(named.filter_map(|(name, value)| Some((name, value?.0))).collect())
}

/// Writes the answer as RediSearch does.
pub(super) fn reply(reply: &mut Reply, found: &Found<()>, hashes: &[Fields], wanted: &Wanted) {
    let (has_content, has_scores) = (wanted.has_content(), wanted.has_scores);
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
