//! Replies to commands, and their encoding.
//!
//! ```text
//! ┌────────┬────────────────────────────────┐
//! │ tag 01 │ the rest of a typed value      │   success; the command defines the type
//! ├────────┼────────────┬───────────────────┤
//! │ tag 02 │ version 01 │ postcard WireError│   failure
//! └────────┴────────────┴───────────────────┘
//! ```
//!
//! The reply to a command with an id is stored beside the entity's rows, with a digest of the command:
//!
//! ```text
//! ┌────────┬──────────────────────────────┬────────┐
//! │ tag 03 │ XXH3-64 of the command's bytes│ reply  │
//! └────────┴──────────────────────────────┴────────┘
//! ```

use std::borrow::Cow;
use std::fmt;

use kvs_core::codec::Encoded;
use kvs_core::entity::operation::Output;
use kvs_core::internal::binary;
use kvs_core::{CallOptions, DbaError, Outcome, Result, Value};
use xxhash_rust::xxh3::xxh3_64;

use crate::registry::{Failure, WireError, typed};

const VALUE: u8 = 0x01;
const FAILED: u8 = 0x02;
const STORED: u8 = 0x03;
const FAILED_VERSION: u8 = 1;

/// The reply to a command: a value or a [`Failure`].
///
/// Within a process it holds the value itself, which [`take`](Self::take) returns. It is encoded only when it leaves
/// the process or is stored.
pub struct Answer(Repr);

enum Repr {
    Value(Output),
    Failed(Box<Failure>),
    /// An encoded value or failure.
    Bytes(Vec<u8>),
}

impl Answer {
    /// Creates a reply from a value.
    ///
    /// ```
    /// assert_eq!(kvs_consistency::Answer::value(7_u8).take::<u8>().unwrap(), 7);
    /// ```
    pub fn value(value: impl Value) -> Self {
        Self(Repr::Value(Output::new(value)))
    }

    /// Creates the reply of a command that failed.
    pub fn failed(failure: &Failure) -> Self {
        Self(Repr::Bytes(encode_failure(failure)))
    }

    /// Wraps an encoded reply, such as one from the network. The bytes are validated when they are read.
    pub fn from_bytes(bytes: Vec<u8>) -> Self {
        Self(Repr::Bytes(bytes))
    }

    /// Returns the encoded reply.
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

    /// Decodes the value.
    ///
    /// # Errors
    /// The command's failure, or a decode error if the value is not an `A`.
    pub fn read<A: Value>(&self) -> Result<A, Failure> {
        match &*self.bytes() {
            bytes @ [VALUE, ..] => Ok(A::from_bytes(bytes)?),
            bytes => Err(decode_failure(bytes)),
        }
    }

    /// Like [`read`](Self::read), but consumes the reply and avoids encoding a value that is still in memory.
    ///
    /// # Errors
    /// See [`read`](Self::read).
    pub fn take<A: Value>(self) -> Result<A, Failure> {
        match self.0 {
            Repr::Value(output) => Ok(output.take()?),
            Repr::Failed(failure) => Err(*failure),
            repr => Self(repr).read(),
        }
    }

    /// Creates the reply of a command that succeeded.
    pub(crate) fn from_output(output: Output) -> Self {
        Self(Repr::Value(output))
    }

    /// Like [`failed`](Self::failed), but keeps the type of a [persistent refusal](WireError::of_refusal).
    pub(crate) fn refused(error: DbaError) -> Self {
        Self(Repr::Bytes(encode_error(&WireError::of_refusal(error))))
    }

    /// Returns the error of a node that has rejected the command because of its own state, such as a full disk.
    /// It says nothing about earlier attempts, because the node may no longer be the owner.
    pub(crate) fn rejection(&self) -> Option<DbaError> {
        let failure = self.failure().filter(|it| !it.is_refusal() && !it.is_conflict())?;
        // On the wire, these errors lose their own variants.
        let is_about_node = failure.is_retryable()
            || matches!(
                failure,
                Failure::Dba(DbaError::Unsupported { .. } | DbaError::Ring { .. })
            );
        (is_about_node && failure.outcome() == Outcome::NotApplied).then(|| failure.into())
    }

    /// Applies `change` to the failure, if the command failed.
    pub(crate) fn map_failure(self, change: impl FnOnce(&mut Failure)) -> Self {
        let mut failure = match self.0 {
            Repr::Failed(failure) => *failure,
            Repr::Bytes(bytes) if bytes.first() == Some(&FAILED) => decode_failure(&bytes),
            repr => return Self(repr),
        };
        change(&mut failure);
        failure.into()
    }

    /// Returns the failure, if the command failed.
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

/// Encodes a failure.
fn encode_failure(failure: &Failure) -> Vec<u8> {
    encode_error(&WireError::from(failure))
}

fn encode_error(error: &WireError) -> Vec<u8> {
    let bytes = binary::append(error, vec![FAILED, FAILED_VERSION]);
    // Writing to a `Vec` doesn't fail. If it did, the reader would reject the truncated reply.
    bytes.unwrap_or_else(|_| vec![FAILED])
}

/// Decodes a reply that is not a value.
fn decode_failure(bytes: &[u8]) -> Failure {
    match bytes {
        [FAILED, FAILED_VERSION, body @ ..] => match binary::take::<WireError>(body) {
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

/// A reply stored for deduplication, with the digest of its command.
pub(crate) struct StoredReply {
    digest: Option<u64>,
    pub(crate) answer: Answer,
}

impl StoredReply {
    pub(crate) fn new(digest: u64, answer: Answer) -> Self {
        Self { digest: Some(digest), answer }
    }

    /// Returns the reply, after checking that it belongs to the command with this digest.
    ///
    /// # Errors
    /// [`CommandReused`](DbaError::CommandReused) if the id in `options` was used for a different command.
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

    /// Returns whether the reply may belong to the command with this digest. A reply stored without a digest matches
    /// any.
    fn matches(&self, digest: u64) -> bool {
        self.digest.is_none_or(|kept| kept == digest)
    }
}

/// Returns the digest of an encoded command. It ignores the claim, which a retry may lack.
pub(crate) fn digest(command: &[u8]) -> u64 {
    xxh3_64(typed::split(command).1)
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
            // A command that was run without this crate stores only its value.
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
    fn a_blocked_write_says_nothing_about_earlier_attempts() {
        for (error, is_rejection) in [
            (DbaError::WritesBlocked { by: "node 1".into() }, true),
            (DbaError::ReplicasFull { nodes: vec!["node 1".into()] }, true),
            (DbaError::Changed { name: "cup".into() }, false),
        ] {
            let reply = Answer::from_bytes(Answer::failed(&error.into()).into_bytes());
            assert_eq!(reply.rejection().is_some(), is_rejection, "{reply:?}");
        }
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
