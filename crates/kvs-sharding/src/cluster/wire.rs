//! The wire format of forwarded messages.
//!
//! ```text
//! request   ┌──────┬───────────────────────────────────────┬─────────────────────┐
//!           │ 0x01 │ entity, command id, time left in ms   │ the message's bytes │
//!           └──────┴───────────────────────────────────────┴─────────────────────┘
//! response  ┌──────┬──────┬───────────────────┐
//!           │ 0x01 │ 0x00 │ the reply's bytes │
//!           └──────┴──────┴───────────────────┘
//!           ┌──────┬──────┬──────────────────────────────┐
//!           │ 0x01 │ 0x01 │ cause, owner if it knows one │
//!           └──────┴──────┴──────────────────────────────┘
//! ```
//! The first byte is the version. The header and the refusal are encoded with postcard. Messages and replies carry
//! their own version ([`Value`](kvs_core::Value)).

use std::time::Duration;

use kvs_core::internal::binary;
use kvs_rng::identity::NodeId;
use serde::{Deserialize, Serialize};

use crate::error::Cause;

const VERSION: u8 = 1;
const REPLY: u8 = 0;
const REFUSED: u8 = 1;

/// A forwarded message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Request<'a> {
    pub(super) header: Header,
    pub(super) message: &'a [u8],
}

/// The metadata in front of the message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Header {
    pub(super) entity: Vec<u8>,
    pub(super) command: Option<[u8; 16]>,
    pub(super) remaining_ms: u64,
}

impl Header {
    pub(super) fn remaining(&self) -> Duration {
        Duration::from_millis(self.remaining_ms)
    }
}

/// The response of the node that a message was forwarded to.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Response {
    /// The encoded reply.
    Reply(Vec<u8>),
    /// The message produced no reply.
    Refused(Refused),
}

/// The reason for a refusal, and the owner to redirect to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Refused {
    pub(super) cause: Cause,
    pub(super) owner: Option<NodeId>,
}

impl<'a> Request<'a> {
    pub(super) fn to_bytes(&self) -> Result<Vec<u8>, String> {
        let mut bytes = Vec::with_capacity(64 + self.header.entity.len() + self.message.len());
        bytes.push(VERSION);
        binary::write(&self.header, &mut bytes).map_err(|error| error.to_string())?;
        bytes.extend_from_slice(self.message);
        Ok(bytes)
    }

    pub(super) fn from_bytes(bytes: &'a [u8]) -> Result<Self, String> {
        let rest = versioned(bytes)?;
        let (header, message) = binary::take(rest).map_err(|error| format!("request: {error}"))?;
        Ok(Self { header, message })
    }
}

impl Response {
    pub(super) fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = vec![VERSION];
        match self {
            Self::Reply(reply) => {
                bytes.push(REPLY);
                bytes.extend_from_slice(reply);
            }
            Self::Refused(refused) => {
                bytes.push(REFUSED);
                // A failure leaves a truncated response, which the receiver rejects.
                let _ = binary::write(refused, &mut bytes);
            }
        }
        bytes
    }

    pub(super) fn from_bytes(bytes: &[u8]) -> Result<Self, String> {
        match versioned(bytes)? {
            [REPLY, reply @ ..] => Ok(Self::Reply(reply.to_vec())),
            [REFUSED, rest @ ..] => match binary::take(rest) {
                Ok((refused, [])) => Ok(Self::Refused(refused)),
                Ok((_, rest)) => Err(format!("response: {} bytes are left over", rest.len())),
                Err(error) => Err(format!("response: {error}")),
            },
            [tag, ..] => Err(format!("response: unknown tag {tag:#04x}")),
            [] => Err("response: truncated".to_owned()),
        }
    }
}

fn versioned(bytes: &[u8]) -> Result<&[u8], String> {
    match bytes {
        [VERSION, rest @ ..] => Ok(rest),
        [version, ..] => Err(format!("version {version}, but this node supports {VERSION}")),
        [] => Err("the message is empty".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn requests_round_trip(
            entity: Vec<u8>, command: Option<[u8; 16]>, remaining_ms: u64, message: Vec<u8>,
        ) {
            let header = Header { entity, command, remaining_ms };
            let request = Request { header, message: &message };
            let bytes = request.to_bytes().unwrap();
            prop_assert_eq!(Request::from_bytes(&bytes).unwrap(), request);
        }

        #[test]
        fn decoding_never_panics(bytes: Vec<u8>) {
            let _ = Request::from_bytes(&bytes);
            if let Ok(response) = Response::from_bytes(&bytes) {
                prop_assert_eq!(Response::from_bytes(&response.to_bytes()).unwrap(), response);
            }
        }
    }

    #[test]
    fn the_wire_format_is_stable() {
        let header = Header { entity: b"e".to_vec(), command: Some([7; 16]), remaining_ms: 300 };
        let request = Request { header, message: b"m" }.to_bytes().unwrap();
        let mut expected = vec![1, 1, b'e', 1];
        expected.extend([7; 16]);
        expected.extend([0xAC, 0x02, b'm']);
        assert_eq!(request, expected);

        assert_eq!(Response::Reply(b"r".to_vec()).to_bytes(), [1, 0, b'r']);
        let refused = |cause| Response::Refused(Refused { cause, owner: None }).to_bytes();
        let text = || "x".to_owned();
        let causes = [
            (Cause::NotApplied { reason: text() }, vec![0, 1, b'x']),
            (Cause::Busy { reason: text() }, vec![1, 1, b'x']),
            (Cause::NoMajority { reason: text() }, vec![2, 1, b'x']),
            (Cause::Unknown { reason: text() }, vec![3, 1, b'x']),
            (Cause::Deadline, vec![4]),
            (Cause::Panicked { message: text() }, vec![5, 1, b'x']),
            (Cause::UnknownMessage { detail: text() }, vec![6, 1, b'x']),
            (Cause::UnknownRegion { at: text() }, vec![7, 1, b'x']),
            (Cause::Limit { what: text(), found: 2, limit: 1 }, vec![8, 1, b'x', 2, 1]),
            (Cause::Encode { detail: text() }, vec![9, 1, b'x']),
            (Cause::ReplyTooLarge { found: 2, limit: 1 }, vec![10, 2, 1]),
            (Cause::Reply { detail: text() }, vec![11, 1, b'x']),
            (Cause::Fenced, vec![12]),
        ];
        for (cause, bytes) in causes {
            let expected: Vec<u8> = [1, 1].into_iter().chain(bytes).chain([0]).collect();
            assert_eq!(refused(cause), expected);
        }
    }

    #[test]
    fn malformed_input_is_rejected() {
        let response = |bytes: &[u8]| Response::from_bytes(bytes).unwrap_err();
        assert!(response(&[]).contains("empty"));
        assert!(response(&[2, 0]).contains("version 2"));
        assert!(response(&[1]).contains("truncated"));
        assert!(response(&[1, 9]).contains("unknown tag"));
        assert!(response(&[1, 1, 4, 0, 0]).contains("left over"));
        assert!(Request::from_bytes(&[2]).unwrap_err().contains("version 2"));
    }
}
