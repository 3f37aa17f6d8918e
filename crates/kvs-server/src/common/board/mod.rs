//! The parts of boards that the command line, the Redis port and HTTP share.
//!
//! - [`parse`]: scores, bounds and submissions, from text and JSON. [`query`]: selects periods and entries.
//! - [`reply`]: the fields of each reply, independent of the protocol.

pub(crate) mod parse;
pub(crate) mod query;
pub(crate) mod reply;

use kvs::board::{BoardError, Mode, Number, Submission, Submitted};
use kvs::{Board, DbaError};

use super::limits;

/// One number per column.
pub(crate) type Score = Vec<Number>;

/// Submits scores atomically, and returns a result for each.
pub(crate) async fn submit(
    board: &Board,
    mode: Mode,
    submissions: Vec<Submission<String, Score>>,
) -> Result<Vec<Submitted<Score>>, BoardError> {
    let member_bytes = match submissions.as_slice() {
        [only] => Some(only.member.len()),
        _ => None,
    };
    board.submit_all(mode, submissions).await.map_err(|error| match (error, member_bytes) {
        (BoardError::Dba(error @ DbaError::Limit(_)), Some(bytes)) => {
            BoardError::Dba(limits::for_string(bytes)(error))
        }
        (error, _) => error,
    })
}
