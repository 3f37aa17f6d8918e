//! Answers: values until they travel or are kept.
//!
//! ```text
//! ┌────────┬────────────────────────────────┐
//! │ tag 01 │ the rest of a typed value      │   done; the type is that of the command's answer
//! ├────────┼────────────┬───────────────────┤
//! │ tag 02 │ version 01 │ postcard WireError│   not done, and why
//! └────────┴────────────┴───────────────────┘
//! ```
//!
//! The answer to a command with an id is kept beside the entity's rows, with a digest of the command:
//!
//! ```text
//! ┌────────┬──────────────────────────────┬────────┐
//! │ tag 03 │ XXH3-64 of the command's bytes│ answer │
//! └────────┴──────────────────────────────┴────────┘
//! ```

use std::borrow::Cow;
use std::fmt;

use kvs_core::codec::Encoded;
use kvs_core::entity::operation::Output;
use kvs_core::{CallOptions, DbaError, Result, Value};
use xxhash_rust::xxh3::xxh3_64;

use crate::registry::{Failure, WireError};

const VALUE: u8 = 0x01;
const FAILED: u8 = 0x02;
const STORED: u8 = 0x03;
const FAILED_VERSION: u8 = 1;

/// The answer to a command: a value, or why there is none.
///
/// Within a process it is the value itself, which [`take`](Self::take) gives. Its bytes are made when it
/// leaves the process, or is kept.
pub struct Answer(Repr);

enum Repr {
    Value(Output),
    Failed(Box<Failure>),
    /// Either of them, as it travels.
    Bytes(Vec<u8>),
}

impl Answer {
    /// The answer that is this value.
    pub(crate) fn value(value: impl Value) -> Self {
        Self(Repr::Value(Output::new(value)))
    }

    /// The answer that the command failed.
    pub fn failed(failure: &Failure) -> Self {
        Self(Repr::Bytes(encode_failure(failure)))
    }

    /// The answer in these bytes, as it came over the network. It is checked as it is read.
    pub fn from_bytes(bytes: Vec<u8>) -> Self {
        Self(Repr::Bytes(bytes))
    }

    /// The answer's bytes.
    pub fn into_bytes(self) -> Vec<u8> {
        match self.0 {
            Repr::Bytes(bytes) => bytes,
            repr => Self(repr).bytes().into_owned(),
        }
    }

    pub(crate) fn bytes(&self) -> Cow<'_, [u8]> {
        match &self.0 {
            Repr::Value(output) => {
                output.bytes().unwrap_or_else(|error| Cow::Owned(encode_failure(&error.into())))
            }
            Repr::Failed(failure) => Cow::Owned(encode_failure(failure)),
            Repr::Bytes(bytes) => Cow::Borrowed(bytes),
        }
    }

    /// What the command gave.
    ///
    /// # Errors
    /// Why it failed, or that this is no answer of this type.
    pub fn read<A: Value>(&self) -> Result<A, Failure> {
        match &*self.bytes() {
            bytes @ [VALUE, ..] => Ok(A::from_bytes(bytes)?),
            bytes => Err(decode_failure(bytes)),
        }
    }

    /// [`read`](Self::read) that takes the value out, and needs no bytes if it never had any.
    ///
    /// # Errors
    /// Those of [`read`](Self::read).
    pub fn take<A: Value>(self) -> Result<A, Failure> {
        match self.0 {
            Repr::Value(output) => Ok(output.take()?),
            Repr::Failed(failure) => Err(*failure),
            repr => Self(repr).read(),
        }
    }

    /// Returns the value without choosing its type.
    pub(crate) fn into_output(self) -> Result<Output, Failure> {
        match self.0 {
            Repr::Value(output) => Ok(output),
            Repr::Failed(failure) => Err(*failure),
            Repr::Bytes(bytes) if bytes.first() == Some(&VALUE) => Ok(Output::encoded(bytes)),
            Repr::Bytes(bytes) => Err(decode_failure(&bytes)),
        }
    }

    /// Creates the reply of a command that succeeded.
    pub(crate) fn from_output(output: Output) -> Self {
        Self(Repr::Value(output))
    }

    /// Why there is no value, if there is none.
    pub fn failure(&self) -> Option<Failure> {
        match &self.0 {
            Repr::Value(_) => None,
            _ => match &*self.bytes() {
                [VALUE, ..] => None,
                bytes => Some(decode_failure(bytes)),
            },
        }
    }
}

impl From<Failure> for Answer {
    fn from(failure: Failure) -> Self {
        Self(Repr::Failed(Box::new(failure)))
    }
}

impl Clone for Answer {
    fn clone(&self) -> Self {
        Self::from_bytes(self.bytes().into_owned())
    }
}

impl fmt::Debug for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Answer").field(&self.bytes()).finish()
    }
}

impl PartialEq for Answer {
    fn eq(&self, other: &Self) -> bool {
        self.bytes() == other.bytes()
    }
}

impl Eq for Answer {}

/// The bytes of a failure.
fn encode_failure(failure: &Failure) -> Vec<u8> {
    let bytes = postcard::to_io(&WireError::from(failure), vec![FAILED, FAILED_VERSION]);
    // Writing to memory doesn't fail; if it did, the reader would refuse what is left.
    bytes.unwrap_or_else(|_| vec![FAILED])
}

/// What bytes say that are no value.
fn decode_failure(bytes: &[u8]) -> Failure {
    match bytes {
        [FAILED, FAILED_VERSION, body @ ..] => match postcard::take_from_bytes::<WireError>(body) {
            Ok((failed, [])) => failed.into_failure(),
            Ok((_, rest)) => invalid(format!("{} bytes are left over", rest.len())).into(),
            Err(error) => invalid(error).into(),
        },
        [FAILED, version, ..] => invalid(format!("it has version {version}")).into(),
        [tag, ..] => invalid(format!("unknown tag {tag:#04x}")).into(),
        [] => invalid("it is empty").into(),
    }
}

fn invalid(detail: impl ToString) -> DbaError {
    DbaError::decode("reply", detail)
}

/// An answer as it is kept: with the digest of its command.
pub(crate) struct StoredReply {
    digest: Option<u64>,
    pub(crate) answer: Answer,
}

impl StoredReply {
    pub(crate) fn new(digest: u64, answer: Answer) -> Self {
        Self { digest: Some(digest), answer }
    }

    /// The answer to the command on the entity `name` with this digest, and the id in `options`.
    ///
    /// # Errors
    /// [`CommandReused`](DbaError::CommandReused) if the id was another command's.
    pub(crate) fn reply_to(
        self,
        name: &[u8],
        digest: u64,
        options: &CallOptions,
    ) -> Result<Answer> {
        match options.command {
            Some(id) if !self.matches(digest) => {
                let name = name.escape_ascii().to_string();
                Err(DbaError::CommandReused { id: id.to_string(), name })
            }
            _ => Ok(self.answer),
        }
    }

    /// Whether it may be the answer to the command with this digest. Of answers that were kept
    /// without one it isn't known.
    fn matches(&self, digest: u64) -> bool {
        self.digest.is_none_or(|kept| kept == digest)
    }
}

/// The digest of a command's bytes.
pub(crate) fn digest(command: &[u8]) -> u64 {
    xxh3_64(command)
}

impl Value for StoredReply {
    fn encode_into(&self, out: &mut Vec<u8>) -> Result<()> {
        if let Some(digest) = self.digest {
            out.push(STORED);
            out.extend_from_slice(&digest.to_be_bytes());
        }
        out.extend_from_slice(&self.answer.bytes());
        Ok(())
    }

    fn from_bytes(bytes: &[u8]) -> Result<Self> {
        let [STORED, rest @ ..] = bytes else {
            // A command that was run without this crate keeps the value alone.
            let Encoded(value) = Encoded::from_bytes(bytes)?;
            return Ok(Self { digest: None, answer: Answer::from_bytes(value) });
        };
        let Some((digest, answer)) = rest.split_first_chunk() else {
            return Err(DbaError::decode("stored reply", "it is truncated"));
        };
        let digest = Some(u64::from_be_bytes(*digest));
        Ok(Self { digest, answer: Answer::from_bytes(answer.to_vec()) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_replies_are_rejected() {
        for (bytes, expected) in [
            (vec![], "empty"),
            (vec![9], "unknown tag 0x09"),
            (vec![FAILED, 9, 0], "version 9"),
            (vec![FAILED, 1, 200], "can't be decoded"),
            (vec![VALUE, 1, 7, 7], "left over"),
        ] {
            let error = Answer::from_bytes(bytes).read::<u8>().unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
        let limit = DbaError::Deadline { operation: "add" }.into();
        let failed = Answer::failed(&limit);
        assert_eq!(failed.failure().map(|failure| failure.is_retryable()), Some(true));
        assert!(Answer::from_bytes(vec![VALUE, 1, 7]).failure().is_none());
    }

    #[test]
    fn encoded_and_unencoded_replies_are_equal() {
        let value = || Answer::value(Some(7_u8));
        let travelled = Answer::from_bytes(value().into_bytes());
        assert_eq!(value(), travelled);
        assert!(value().failure().is_none());
        for answer in [value(), travelled] {
            assert_eq!(answer.read::<Option<u8>>().unwrap(), Some(7));
            assert_eq!(answer.clone().take::<(u8, u8)>().unwrap(), (1, 7), "by another type");
            assert_eq!(answer.take::<Option<u8>>().unwrap(), Some(7));
        }
        let late = || Failure::from(DbaError::Deadline { operation: "add" });
        assert_eq!(Answer::from(late()), Answer::failed(&late()));
        let taken = Answer::from(late()).take::<u8>().unwrap_err();
        assert!(matches!(taken, Failure::Dba(DbaError::Deadline { operation: "add" })));
    }

    #[test]
    fn a_stored_reply_has_the_digest_of_its_command() {
        let answer = Answer::value(7_u8);
        let kept = StoredReply::new(8, answer.clone()).to_bytes().unwrap();
        assert_eq!(kept, [3, 0, 0, 0, 0, 0, 0, 0, 8, 1, 1, 7]);
        let kept = StoredReply::from_bytes(&kept).unwrap();
        assert!(kept.matches(8) && !kept.matches(9));
        assert_eq!(kept.answer, answer);

        let plain = StoredReply::from_bytes(&[1, 1, 7]).unwrap();
        assert!(plain.matches(8) && plain.matches(9));
        assert_eq!(plain.answer, answer);
        assert!(StoredReply::from_bytes(&[3, 0, 0]).is_err());
    }
}
