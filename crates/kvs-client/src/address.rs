//! Server addresses.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use thiserror::Error;

/// A host name or IP address, and a port.
///
/// ```
/// let address: kvs_client::Address = "[::1]:6380".parse()?;
/// assert_eq!((address.host.as_str(), address.port), ("::1", 6380));
/// # Ok::<(), kvs_client::AddressError>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Address {
    /// A host name or IP address. An IPv6 address has no brackets.
    pub host: String,
    /// The port of the Redis protocol.
    pub port: u16,
    /// The certificate authority to trust. If it is set, the connection uses TLS.
    pub authority: Option<Authority>,
    /// A thin pointer, because every error holds an address.
    user: Option<Arc<String>>,
}

/// A certificate authority, as PEM.
#[derive(Clone, PartialEq, Eq)]
pub struct Authority(pub Arc<[u8]>);

impl fmt::Debug for Authority {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Authority")
    }
}

impl Address {
    /// Enables TLS. The server's certificate must be signed by `authority` and be valid for the host.
    #[must_use]
    pub fn secured(self, authority: Authority) -> Self {
        Self { authority: Some(authority), ..self }
    }

    /// Logs in as `user`, with the password that the connection is opened with.
    ///
    /// ```
    /// let address = "10.0.0.1:6380".parse::<kvs_client::Address>()?.with_user("shop");
    /// assert_eq!(address.user(), Some("shop"));
    /// # Ok::<(), kvs_client::AddressError>(())
    /// ```
    #[must_use]
    pub fn with_user(self, user: impl Into<String>) -> Self {
        Self { user: Some(Arc::new(user.into())), ..self }
    }

    /// Returns the user to log in as, or `None` for `default`.
    pub fn user(&self) -> Option<&str> {
        self.user.as_deref().map(String::as_str)
    }
}

/// The error of parsing an [`Address`].
#[derive(Clone, Debug, Error, PartialEq, Eq)]
#[error("{text:?} isn't HOST:PORT, as in 127.0.0.1:6380")]
pub struct AddressError {
    /// The invalid input.
    pub text: String,
}

impl FromStr for Address {
    type Err = AddressError;

    /// Parses `host:port`, `1.2.3.4:port` or `[::1]:port`.
    fn from_str(text: &str) -> Result<Self, AddressError> {
        let wrong = || AddressError { text: text.to_owned() };
        let (host, port) = text.trim().rsplit_once(':').ok_or_else(wrong)?;
        let port = port.parse().ok().filter(|port| *port != 0).ok_or_else(wrong)?;
        let inner = host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
        let host = inner.unwrap_or(host);
        let is_bare_ipv6 = inner.is_none() && host.contains(':');
        if host.is_empty() || is_bare_ipv6 || host.contains(['/', '@', ' ']) {
            return Err(wrong());
        }
        Ok(Self { host: host.to_owned(), port, authority: None, user: None })
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { host, port, .. } = self;
        if host.contains(':') { write!(f, "[{host}]:{port}") } else { write!(f, "{host}:{port}") }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_a_host_and_a_port() {
        for text in ["localhost:6380", "127.0.0.1:1", "[::1]:65535", "node-1.example.org:6380"] {
            let address: Address = text.parse().unwrap();
            assert_eq!(address.to_string(), text);
        }
        for text in
            ["", "localhost", ":6380", "localhost:", "h:0", "h:65536", "::1:1", "redis://h:1"]
        {
            assert!(text.parse::<Address>().is_err(), "{text}");
        }
    }
}
