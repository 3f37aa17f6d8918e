//! The passwords, certificate and token keys of a node's ports.

use crate::ServeError;
use crate::access::auth::Passwords;
use crate::access::tls::Tls;
use crate::access::token::TokenKeys;

/// How the Redis and HTTP ports authenticate clients and encrypt traffic.
///
/// The default has no password and no TLS. A port opens beyond loopback only with a password, and with either TLS or a
/// [trusted network](Self::trusted_network).
///
/// ```
/// # use kvs_frontend::Security;
/// let security = Security::default().password("for admins").read_password("for dashboards");
/// assert!(security.token_keys(&["too short"]).is_err());
/// ```
#[derive(Clone, Default)]
pub struct Security {
    #[doc(hidden)]
    pub passwords: Passwords,
    #[doc(hidden)]
    pub tls: Tls,
    #[doc(hidden)]
    pub token_keys: TokenKeys,
    /// Whether [`trusted_network`](Self::trusted_network) is set.
    pub is_network_trusted: bool,
}

impl Security {
    /// Sets the password of the user `default`, which has all rights.
    #[must_use]
    pub fn password(mut self, password: &str) -> Self {
        self.passwords.full = Some(password.into());
        self
    }

    /// Sets a second password, which grants read-only access. It requires a [`password`](Self::password).
    #[must_use]
    pub fn read_password(mut self, password: &str) -> Self {
        self.passwords.read_only = Some(password.into());
        self
    }

    /// Enables TLS, with a certificate chain and its private key in PEM format.
    ///
    /// # Errors
    /// Fails if either is malformed, or if the key does not match the certificate.
    pub fn tls(self, chain: impl AsRef<[u8]>, key: impl AsRef<[u8]>) -> Result<Self, ServeError> {
        let tls = Tls::from_pem(chain.as_ref(), key.as_ref()).map_err(ServeError::Certificate)?;
        Ok(Self { tls, ..self })
    }

    /// Lets ports open beyond loopback without TLS. Passwords and data then cross the network in clear text.
    ///
    /// ```
    /// # use kvs_frontend::Security;
    /// let behind_a_tls_proxy = Security::default().password("for admins").trusted_network();
    /// ```
    #[must_use]
    pub fn trusted_network(self) -> Self {
        Self { is_network_trusted: true, ..self }
    }

    /// Makes the HTTP port accept the read tokens that one of `keys` has signed. A second key allows a rotation.
    ///
    /// `jsonwebtoken` has one cryptography provider per process. If none is set, this installs one that supports only
    /// HS256, so a program that uses that crate itself should install its own first.
    ///
    /// # Errors
    /// Rejects more than two keys, and a key that is shorter than 32 bytes.
    pub fn token_keys(self, keys: &[&str]) -> Result<Self, ServeError> {
        let token_keys = TokenKeys::parse(&keys.join("\n")).or(Err(ServeError::InvalidOption {
            option: "token_keys",
            problem: "must be at most two keys, of at least 32 bytes each",
        }))?;
        Ok(Self { token_keys, ..self })
    }
}
