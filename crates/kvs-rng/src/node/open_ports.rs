//! Ports that whoever reaches this machine could use.

use std::net::SocketAddr;

use thiserror::Error;

use super::config::NodeConfig;
use crate::transport::Security;

/// A port is open to other machines, and nothing protects it. It was not opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("{address} can be reached from other machines, and nothing protects it")]
pub struct Exposed {
    /// Where it was to be.
    pub address: SocketAddr,
}

impl Exposed {
    /// Refuses to listen at `address` without protection, unless only this machine reaches it.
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

/// The same for where a node listens for others. Certificates protect streams; gossip needs the key all the
/// same.
pub(super) fn check(config: &NodeConfig) -> Result<(), Exposed> {
    let is_protected =
        !matches!(config.security, Security::Plain) && !config.gossip_keys.is_empty();
    Exposed::check(config.listen, is_protected || config.allow_unprotected)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_key_or_a_word_opens_a_node_to_others() {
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
            // Streams and gossip: one of them is not enough.
            keyed.gossip_keys.clear();
            assert!(check(keyed).is_err());
            config.allow_unprotected = true;
            assert_eq!(check(&config), Ok(()));
        }
    }
}
