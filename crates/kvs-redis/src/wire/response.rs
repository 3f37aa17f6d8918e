//! A finished reply, and the decoding of one that arrives as bytes.
//!
//! A reply that is made on this node keeps its errors as values. Between nodes and in storage, a reply is only RESP, which
//! has no field for an error's [`Detail`]. [`Response::decode`] is the only code that recovers one from the text.

use std::ops::Deref;

use kvs::entities::Bytes;
use kvs::internal::FENCED;
use kvs_frontend::access::users::refusals::Reason;
use serde::{Deserialize, Serialize};

use super::decode::{Decoder, Item, elements, is_error, only_element};
use super::error::{Detail, ErrorCode, ErrorReply, TIMED_OUT, UNKNOWN_COMMAND, UNSUPPORTED};

/// The encoded reply to a command or a transaction. It is serialized as its bytes.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(from = "Bytes", into = "Bytes")]
pub(crate) struct Response {
    pub(super) bytes: Vec<u8>,
    /// The error that `bytes` encode, or those among a transaction's replies, in order.
    pub(super) errors: Vec<ErrorReply>,
}

impl Response {
    /// Decodes a reply that another node has sent, or that was stored for an idempotency key.
    pub(crate) fn decode(bytes: Vec<u8>) -> Self {
        let replies = std::iter::once(bytes.as_slice()).chain(elements(&bytes));
        let errors = replies.filter_map(error_text).map(decode_error).collect();
        Self { bytes, errors }
    }

    /// Wraps the encoded value that a script has returned. If that is an error, `typed` converts its text.
    pub(crate) fn from_script(bytes: Vec<u8>, typed: impl FnOnce(String) -> ErrorReply) -> Self {
        let error = error_text(&bytes).map(typed);
        Self { bytes, errors: Vec::from_iter(error) }
    }

    /// Returns the error if the reply as a whole is one.
    pub(crate) fn error(&self) -> Option<&ErrorReply> {
        self.errors.first().filter(|_| is_error(&self.bytes))
    }

    /// Returns the reply's own error, or those of a transaction's commands.
    pub(crate) fn errors(&self) -> &[ErrorReply] {
        &self.errors
    }

    /// Returns the reply to the only command of a transaction. Any other reply is returned unchanged.
    pub(crate) fn only_element(self) -> Self {
        Self { bytes: only_element(self.bytes), errors: self.errors }
    }

    /// Marks the reply as that of a script, so that the server doesn't take its error for one of its own.
    pub(crate) fn of_script(mut self) -> Self {
        self.errors.iter_mut().for_each(ErrorReply::unclassify);
        self
    }

    pub(crate) fn into_bytes(self) -> Vec<u8> {
        self.bytes
    }
}

impl Deref for Response {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.bytes
    }
}

impl From<Bytes> for Response {
    fn from(Bytes(bytes): Bytes) -> Self {
        Self::decode(bytes)
    }
}

impl From<Response> for Bytes {
    fn from(response: Response) -> Self {
        Self(response.bytes)
    }
}

fn error_text(reply: &[u8]) -> Option<String> {
    let Item::Error(text) = Decoder(reply).next()? else { return None };
    Some(String::from_utf8_lossy(text).into_owned())
}

/// Recognizes the wording that every release uses, and that therefore must not change.
fn decode_error(text: String) -> ErrorReply {
    let reason = |message: &str| match message.strip_prefix("No permissions to access ") {
        Some(object) if object.starts_with("a key") => Reason::Key,
        Some(object) if object.starts_with("a channel") => Reason::Channel,
        Some(object) if object.starts_with("database") => Reason::Database,
        _ => Reason::Command,
    };
    let (prefix, cause) = text.split_at(text.find(": ").map_or(0, |colon| colon + 2));
    let decoded = ErrorReply::with_cause(prefix, cause);
    let error = text.trim_start_matches("EXECABORT Transaction discarded because of: ");
    let detail = if let Some(message) = error.strip_prefix("NOPERM ") {
        Detail::Refused(reason(message))
    } else if let Some(message) = error.strip_prefix("ERR ACL failure in script: ") {
        Detail::RefusedInScript(reason(message))
    } else if error.contains("was already used for a different command") {
        Detail::KeyReused
    } else if [UNSUPPORTED, UNKNOWN_COMMAND].contains(&error) {
        Detail::Unsupported
    } else if error.starts_with("ERR the transaction's replies exceed") {
        Detail::RepliesTooLarge
    } else if error.starts_with(TIMED_OUT) {
        Detail::RanTooLong
    } else if decoded.code() == ErrorCode::Unavailable && error.contains(FENCED) {
        Detail::Fenced
    } else if decoded.prefix() == "ERR"
        && [", the limit is ", "exceeds the size of a transaction"]
            .iter()
            .any(|it| error.contains(it))
    {
        Detail::TooLarge
    } else {
        Detail::None
    };
    decoded.with_detail(detail)
}

impl ErrorReply {
    /// Returns the error `text` of a script. Lua keeps only the text of an error, so this looks for the latest `refusal`
    /// of a command in it. No other detail follows from what a script returns.
    pub(crate) fn from_script(text: String, refusal: Option<Self>) -> Self {
        let passed_on = refusal.filter(|it| text.contains(it.text()));
        Self::new(text).with_detail(passed_on.map(|it| it.detail()).unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use kvs::{DbaError, Outcome};
    use kvs_frontend::access::users::{Denied, Right};

    use super::*;
    use crate::wire::Reply;

    #[test]
    fn decoding_recovers_what_each_error_says() {
        let reused = DbaError::CommandReused { id: "7".to_owned(), name: "n".to_owned() };
        let mut errors: Vec<ErrorReply> = vec![
            reused.into(),
            DbaError::from(kvs::limits::at_most("rows", 2, 1).unwrap_err()).into(),
            kvs_transfer::rdb::PayloadError::TooLarge.into(),
            ErrorReply::read_only(),
            ErrorReply::unsupported(),
            ErrorReply::ran_too_long(std::time::Duration::from_secs(2)),
        ];
        for denied in [
            Denied::Key,
            Denied::AllKeys,
            Denied::Channel,
            Denied::Database,
            Denied::Admin,
            Denied::Right(Right::Write),
        ] {
            errors.push(ErrorReply::refused_in_script(&denied));
            errors.push(ErrorReply::from(denied.clone()).discarding_transaction());
            errors.push(denied.into());
        }
        let decoded = |error: &ErrorReply| {
            Response::decode(Response::from(error.clone()).into_bytes()).error().unwrap().clone()
        };
        for error in errors {
            assert_ne!(error.detail(), Detail::None, "{error:?}");
            assert_eq!(decoded(&error).detail(), error.detail(), "{error:?}");
        }
        for outcome in [Outcome::NotApplied, Outcome::Unknown] {
            let error = ErrorReply::with_outcome(&"put: no quorum", outcome, true);
            assert_eq!(error.cause(), "put: no quorum");
            assert_eq!(decoded(&error), error);
        }
    }

    #[test]
    fn a_local_error_keeps_its_detail_whatever_its_text() {
        let refused = ErrorReply::new("ERR no").with_detail(Detail::Refused(Reason::Key));
        let mut reply = Reply::default();
        reply.array(3);
        reply.integer(1);
        reply.append_response(refused.clone().into());
        reply.append_response(Response::from_script(b"-NOPERM no\r\n".to_vec(), ErrorReply::new));
        let transaction = reply.finish();
        assert_eq!(transaction.error(), None);
        assert_eq!(transaction.errors(), [refused, ErrorReply::new("NOPERM no")]);
    }
}
