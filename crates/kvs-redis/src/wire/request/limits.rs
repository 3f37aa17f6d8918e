//! Size limits of a single request.

use kvs::limits::VALUE_BYTES_MAX;

/// Bytes that a connection may always hold.
pub(crate) const RESERVED_BYTES: usize = 64 << 10;
/// Maximum length of an inline request.
pub(crate) const INLINE_BYTES_MAX: usize = 64 << 10;
/// Maximum length of an array or bulk string header.
pub(crate) const HEADER_BYTES_MAX: usize = 64;
/// The approximate memory overhead of an argument, which counts toward the request's size.
pub(crate) const ARGUMENT_OVERHEAD_BYTES: usize = 32;

/// The limits of one request. A client that exceeds one gets an error and is disconnected, because the parser can't
/// find the start of its next request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    /// Maximum number of arguments, counting the command name.
    pub(crate) arguments: usize,
    /// Maximum length of an argument.
    pub(crate) argument_bytes: usize,
    /// Maximum total size of the arguments, including [`ARGUMENT_OVERHEAD_BYTES`] for each.
    pub(crate) request_bytes: usize,
    /// Whether these limits apply to unauthenticated clients, which get different error messages.
    pub(crate) before_auth: bool,
}

impl Limits {
    /// The limits for authenticated clients. A slightly oversized value passes, so that the store can reject it with a
    /// precise error and the connection stays open.
    pub(crate) const FULL: Self = Self {
        arguments: 1 << 20,
        argument_bytes: VALUE_BYTES_MAX + (64 << 10),
        request_bytes: 32 << 20,
        before_auth: false,
    };

    /// The limits before authentication: enough for `HELLO 3 AUTH user password SETNAME name`, and within the
    /// connection's memory reserve.
    pub(crate) const BEFORE_AUTH: Self = Self {
        arguments: 10,
        argument_bytes: 16 << 10,
        request_bytes: RESERVED_BYTES,
        before_auth: true,
    };
}
