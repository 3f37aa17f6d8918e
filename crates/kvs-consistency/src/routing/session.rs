//! The wire format of a command that belongs to a session, and of its reply.
//!
//! ```text
//!            ┌──────┬─────────────┐             ┌──────┬──────────────┬───────────────────┬────────────┐
//! message    │  02  │ the command │   reply     │  04  │ length (u32) │ the session       │ the reply  │
//!            └──────┴─────────────┘             └──────┴──────────────┴───────────────────┴────────────┘
//! ```
//!
//! The session in the reply covers exactly what the command read and wrote.

use kvs_core::{DbaError, Result, Session};

use crate::reply::Answer;

const IN_SESSION: u8 = 0x02;
const SEEN: u8 = 0x04;

/// Wraps an encoded command to say that it belongs to a session.
pub(crate) fn message(mut command: Vec<u8>) -> Vec<u8> {
    command.insert(0, IN_SESSION);
    command
}

/// Unwraps a message. If it belongs to a session, also returns an empty session to record the command's position in.
pub(crate) fn command(message: &[u8]) -> (&[u8], Option<Session>) {
    match message {
        [IN_SESSION, command @ ..] => (command, Some(Session::new())),
        command => (command, None),
    }
}

/// Encodes a reply together with the session's new position.
pub(crate) fn reply(answer: Answer, seen: Option<&Session>) -> Vec<u8> {
    let answer = answer.into_bytes();
    // The reply is still correct without the session.
    let Some(seen) = seen.and_then(|seen| seen.to_bytes().ok()) else { return answer };
    let length = u32::try_from(seen.len()).unwrap_or(u32::MAX);
    [&[SEEN][..], &length.to_be_bytes(), &seen, &answer].concat()
}

/// Decodes a reply, and advances `session` to the position in it.
pub(crate) fn answer(reply: Vec<u8>, session: Option<&Session>) -> Result<Answer> {
    let [SEEN, rest @ ..] = reply.as_slice() else { return Ok(Answer::from_bytes(reply)) };
    let truncated = || DbaError::decode("reply", "it is truncated");
    let (length, rest) = rest.split_first_chunk().ok_or_else(truncated)?;
    let length = usize::try_from(u32::from_be_bytes(*length)).unwrap_or(usize::MAX);
    let (seen, answer) = rest.split_at_checked(length).ok_or_else(truncated)?;
    let seen = Session::from_bytes(seen)?;
    if let Some(session) = session {
        session.join(&seen);
    }
    Ok(Answer::from_bytes(answer.to_vec()))
}

#[cfg(test)]
mod tests {
    use kvs_core::session::Reached;

    use super::*;

    #[test]
    fn a_reply_advances_the_session() {
        let (bytes, session) = (message(vec![1, 0]), Session::new());
        assert_eq!(bytes, [2, 1, 0]);
        let (inner, seen) = command(&bytes);
        assert_eq!(inner, [1, 0]);
        let seen = seen.unwrap();
        seen.advance(7, b"p");
        let bytes = reply(Answer::from_bytes(vec![1, 1, 9]), Some(&seen));
        assert_eq!(bytes, [4, 0, 0, 0, 6, 1, 1, 7, 1, b'p', 0, 1, 1, 9]);
        let answered = answer(bytes.clone(), Some(&session)).unwrap();
        assert_eq!(answered.read::<u8>().unwrap(), 9);
        assert_eq!(session.reached(7), Reached::Position(b"p".to_vec()));
        for cut in 1..11 {
            assert!(answer(bytes[..cut].to_vec(), None).is_err(), "cut to {cut}");
        }
    }

    #[test]
    fn without_a_session_nothing_is_added() {
        let (inner, seen) = command(&[1, 0]);
        assert!(inner == [1, 0] && seen.is_none());
        let bytes = reply(Answer::from_bytes(vec![1, 1, 9]), None);
        assert_eq!(bytes, [1, 1, 9]);
        assert_eq!(answer(bytes, None).unwrap().read::<u8>().unwrap(), 9);
    }
}
