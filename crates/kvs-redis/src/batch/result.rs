//! The result of a batch, and its encoding between nodes.
//!
//! | result | bytes |
//! |---|---|
//! | committed | the array of the replies, or a null array if a watched key has changed |
//! | failed | the error |

use crate::wire::{Detail, ErrorReply, Response};

/// The array of a batch's replies, or why there are none. The error's code says whether the batch may have been applied.
pub(super) type BatchResult = Result<Response, ErrorReply>;

/// Returns a result as one reply, for a client or for the node that has forwarded the batch.
pub(super) fn into_response(result: BatchResult) -> Response {
    result.unwrap_or_else(Response::from)
}

/// Decodes an owner's reply. Returns `None` if the owner lacks one of the commands.
pub(super) fn decode(reply: Vec<u8>) -> Option<BatchResult> {
    let reply = Response::decode(reply);
    // A script's own error is an element of the array, and is not the error of the reply.
    match reply.error() {
        Some(error) if error.detail() == Detail::Unsupported => None,
        Some(error) => Some(Err(error.clone())),
        None => Some(Ok(reply)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_encoding_of_a_result_is_stable() {
        let cases: [(BatchResult, &str); 2] = [
            (Ok(Response::decode(b"*1\r\n-ERR no\r\n".to_vec())), "*1\r\n-ERR no\r\n"),
            (Err(ErrorReply::new("ERR too slow")), "-ERR too slow\r\n"),
        ];
        for (result, bytes) in cases {
            assert_eq!(format!("{:?}", decode(bytes.into()).unwrap()), format!("{result:?}"));
            assert_eq!(into_response(result).into_bytes(), bytes.as_bytes());
        }
        for unsupported in [
            "-ERR another node has sent an unknown command\r\n",
            "-ERR a forwarded transaction contains a command that this node does not support\r\n",
        ] {
            assert!(decode(unsupported.into()).is_none());
        }
    }
}
