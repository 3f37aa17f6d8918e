//! The bytes of the Redis protocol.
//!
//! [`request`] parses requests, [`reply`] and [`serializer`] encode replies, and [`decode`] reads encoded ones. [`error`] turns
//! errors into replies, and a [`response`] is a finished reply with its errors. [`argument`] and [`float`] interpret the words of
//! a request.

mod argument;
mod decode;
mod error;
pub(crate) mod float;
mod reply;
mod request;
mod response;
mod serializer;

pub(crate) use argument::{QUOTED_BYTES_MAX, is, shown};
pub(crate) use decode::{
    Decoder, Item, elements, is_absent, is_error, only_element, split_line, values,
};
pub(crate) use error::{CommandResult, Detail, ErrorCode, ErrorReply, type_name};
pub(crate) use reply::{Protocol, Reply};
pub(crate) use request::{
    ARGUMENT_OVERHEAD_BYTES, Limits, Parser, ProtocolError, RESERVED_BYTES, Request, decimal,
    inline,
};
pub(crate) use response::Response;

/// The announced Redis version. Clients choose commands by it, and 7.4 would promise TTLs on hash fields.
pub(crate) const REDIS_VERSION: &str = "7.2.0";
