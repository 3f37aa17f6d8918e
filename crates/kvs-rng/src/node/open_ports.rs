//! Prevents listening on a non-loopback address without authentication.

use std::net::SocketAddr;

use thiserror::Error;

use super::config::NodeConfig;
use crate::transport::Security;

/// A port would be reachable from other machines without authentication, so it was not opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("{address} can be reached from other machines without authentication")]
pub struct Exposed {
    /// The listen address.
    pub address: SocketAddr,
}

impl Exposed {
    /// Checks that `address` is protected, or is a loopback address.
    ///
    /// # Errors
    /// [`Exposed`].
    pub fn check(address: SocketAddr, is_protected: bool) -> Result<(), Self> {
        if is_protected || address.ip().to_canonical().is_loopback() {
            return Ok(());
        }
        Err(Self { address })
    }
}

/// Checks the address for traffic between nodes. TLS protects only TCP, so gossip still needs a key.
pub(super) fn check(config: &NodeConfig) -> Result<(), Exposed> {
    let is_protected =
        !matches!(config.security, Security::Plain) && !config.gossip_keys.is_empty();
    Exposed::check(config.listen, is_protected || config.allow_unprotected)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_non_loopback_address_needs_a_key_or_an_override() {
        let config = |listen: &str| NodeConfig::new("node", listen.parse().unwrap());
        for here in ["127.0.0.1:1", "127.9.9.9:1", "[::1]:1", "[::ffff:127.0.0.1]:1"] {
            assert_eq!(check(&config(here)), Ok(()), "{here}");
        }
        for open in ["0.0.0.0:1", "192.0.2.1:1", "[::]:1", "[::ffff:192.0.2.1]:1"] {
            let mut config = config(open);
            assert_eq!(check(&config), Err(Exposed { address: config.listen }));
            let keyed = &mut config.clone();
            keyed.protect(b"a key that is long enough, 32 bytes").unwrap();
            assert_eq!(check(keyed), Ok(()));
            // Both TCP and gossip must be protected.
            keyed.gossip_keys.clear();
            assert!(check(keyed).is_err());
            config.allow_unprotected = true;
            assert_eq!(check(&config), Ok(()));
        }
    }
}
