//! The result of a batch, and its encoding between nodes.
//!
//! | result | bytes |
//! |---|---|
//! | committed | the array of the replies, or a null array if a watched key has changed |
//! | a postponed command in that array | `-POSTPONED` |
//! | [`BatchError::Failed`] | the error |
//! | [`BatchError::Split`] | `-SPLIT index error`, where the error may be empty |

use kvs::DbaError;

use crate::call::Server;
use crate::wire::{ErrorCode, ErrorReply, Reply, Response};

/// The code of a [`BatchError::Split`]. Clients never see it.
const SPLIT: &str = "SPLIT ";
/// The reply to each pipelined command that is left for the next batch. A command's own error would split the batch.
const POSTPONED: &str = "POSTPONED";
/// The reply of an earlier release to a batch with a command that it lacks. It has changed nothing.
pub(super) const UNKNOWN_TO_OWNER: &[u8] = b"-ERR another node has sent an unknown command\r\n";

/// The array of a batch's replies, or why there are none.
pub(crate) type BatchResult = Result<Response, BatchError>;

#[derive(Debug)]
pub(crate) enum BatchError {
    /// The transaction has failed. The error's code says whether it may have been applied.
    Failed(ErrorReply),
    /// Nothing was applied, because the pipelined command with this `index` must leave the batch. A script that was
    /// stopped has its final `error`, and any other command must run individually.
    Split { index: usize, error: Option<ErrorReply> },
}

impl BatchError {
    /// Counts the `error` of a batch. That happens on the node where the batch has failed.
    pub(super) fn counted(server: &Server, error: ErrorReply) -> Self {
        server.stats.count_error(error.text());
        Self::Failed(error)
    }

    fn into_reply(self) -> ErrorReply {
        match self {
            Self::Failed(error) => error,
            Self::Split { index, error } => {
                let error = error.as_ref().map_or("", ErrorReply::text);
                ErrorReply::new(format!("{SPLIT}{index} {error}"))
            }
        }
    }

    fn from_reply(error: ErrorReply) -> Self {
        let split = error.text().trim_end().strip_prefix(SPLIT).and_then(|split| {
            let (index, error) = split.split_once(' ').unwrap_or((split, ""));
            let error = (!error.is_empty()).then(|| ErrorReply::new(error));
            Some(Self::Split { index: index.parse().ok()?, error })
        });
        split.unwrap_or(Self::Failed(error))
    }
}

impl From<ErrorReply> for BatchError {
    fn from(error: ErrorReply) -> Self {
        Self::Failed(error)
    }
}

impl From<DbaError> for BatchError {
    fn from(error: DbaError) -> Self {
        Self::Failed(error.into())
    }
}

/// Returns a result as one reply, for a client or for the node that has forwarded the batch.
pub(super) fn into_response(result: BatchResult) -> Response {
    result.unwrap_or_else(|error| error.into_reply().into())
}

/// Decodes an owner's reply. Returns `None` if the owner lacks one of the commands.
pub(super) fn decode(reply: Vec<u8>) -> Option<BatchResult> {
    let reply = (reply != UNKNOWN_TO_OWNER).then(|| Response::decode(reply))?;
    Some(match reply.error() {
        Some(error) => Err(BatchError::from_reply(error.clone())),
        None => Ok(reply),
    })
}

/// Writes the replies of the last `count` commands of a pipelined batch, which don't run.
pub(super) fn postpone(reply: &mut Reply, count: usize) {
    for _ in 0..count {
        reply.append_response(ErrorReply::new(POSTPONED).into());
    }
}

/// Returns the replies of the first commands in a pipelined batch of `count`. The others were postponed. Returns `None` if
/// `replies` is invalid.
pub(crate) fn pipelined_replies(replies: Response, count: usize) -> Option<Vec<Response>> {
    let mut replies = replies.into_elements();
    let is_valid = replies.len() == count;
    replies.retain(|reply| reply.error().is_none_or(|it| it.code() != ErrorCode::Postponed));
    is_valid.then_some(replies)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_encoding_of_a_result_is_stable() {
        let error = || ErrorReply::new("ERR too slow");
        let cases: [(BatchResult, &str); 4] = [
            (Ok(Response::decode(b"*1\r\n-ERR no\r\n".to_vec())), "*1\r\n-ERR no\r\n"),
            (Err(error().into()), "-ERR too slow\r\n"),
            (Err(BatchError::Split { index: 3, error: None }), "-SPLIT 3 \r\n"),
            (
                Err(BatchError::Split { index: 0, error: Some(error()) }),
                "-SPLIT 0 ERR too slow\r\n",
            ),
        ];
        for (result, bytes) in cases {
            assert_eq!(format!("{:?}", decode(bytes.into()).unwrap()), format!("{result:?}"));
            assert_eq!(into_response(result).into_bytes(), bytes.as_bytes());
        }
        assert!(decode(UNKNOWN_TO_OWNER.to_vec()).is_none());
    }

    #[test]
    fn postponed_commands_have_no_replies() {
        let mut reply = Reply::default();
        reply.array(3);
        reply.integer(1);
        postpone(&mut reply, 2);
        let (local, bytes) = (reply.finish(), b"*3\r\n:1\r\n-POSTPONED\r\n-POSTPONED\r\n");
        assert_eq!(local.to_vec(), bytes);
        for replies in [local, Response::decode(bytes.to_vec())] {
            assert!(pipelined_replies(replies.clone(), 2).is_none());
            let replies = pipelined_replies(replies, 3).unwrap().into_iter();
            assert_eq!(Vec::from_iter(replies.map(Response::into_bytes)), [b":1\r\n"]);
        }
    }
}
