//! The state that the ports of one node share.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use kvs::cluster::Exposed;
use kvs::env::Background;
use kvs::{IdempotencyKey, Kvs};
use tokio::time::sleep;

use super::command_line::CommandLineSlot;
use crate::access::users::Users;
use crate::parse::id_window::IdWindow;
use crate::status::Startup;
use crate::status::diagnostics::Diagnostics;
use crate::{Security, ServeError};

/// What the ports of one node share. It exists before the store is open. Clones refer to the same state.
#[derive(Clone)]
pub struct Shared {
    pub security: Security,
    pub users: Users,
    pub node: Arc<Startup>,
    pub diagnostics: Arc<Diagnostics>,
    pub command_line: CommandLineSlot,
}

impl Shared {
    /// Checks that `security` protects ports at `addresses`, and reads the copy of the users in `users_dir`.
    pub async fn new(
        security: Security,
        addresses: &[SocketAddr],
        users_dir: Option<&Path>,
    ) -> Result<Self, ServeError> {
        let (full, read_only) = (&security.passwords.full, &security.passwords.read_only);
        for (option, password) in [("password", full), ("read_password", read_only)] {
            let is_valid = password.as_ref().is_none_or(|it| !it.as_bytes().is_empty());
            ServeError::ensure(is_valid, option, "must not be empty")?;
        }
        ServeError::ensure(
            full.is_some() || read_only.is_none(),
            "read_password",
            "requires a password, without which every client has full access",
        )?;
        let is_private = security.tls.is_enabled() || security.is_network_trusted;
        for &address in addresses {
            Exposed::check(address, full.is_some()).or(Err(ServeError::Unprotected { address }))?;
            Exposed::check(address, is_private).or(Err(ServeError::Unencrypted { address }))?;
        }
        Ok(Self {
            users: Users::open(security.passwords.clone(), users_dir).await,
            security,
            node: Arc::default(),
            diagnostics: Arc::default(),
            command_line: CommandLineSlot::default(),
        })
    }

    /// Keeps the users up to date until the result is dropped. Call this before clients can reach `kvs`.
    pub async fn follow_users(&self, kvs: &Kvs) -> Result<Background, ServeError> {
        if kvs.is_client() {
            return Err(ServeError::RemoteStore);
        }
        Ok(self.users.follow(kvs).await)
    }

    /// Updates the diagnostics and reports them to other nodes, until the result is dropped. A Redis port does both itself.
    pub fn run_diagnostics(&self, kvs: &Kvs) -> Background {
        let (diagnostics, peers) = (self.diagnostics.clone(), self.diagnostics.serve_peers(kvs));
        Background::run(async move {
            let _peers = peers;
            loop {
                diagnostics.tick(0, 0);
                sleep(Duration::from_secs(1)).await;
            }
        })
    }
}

/// Validates the option `id_window` of a port.
pub fn id_window(window: Duration) -> Result<IdWindow, ServeError> {
    let is_valid = (Duration::from_millis(1)..=IdempotencyKey::WINDOW_MAX).contains(&window);
    ServeError::ensure(is_valid, "id_window", "must be from 1 millisecond to 30 days")?;
    Ok(IdWindow(window))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// This opens no port.
    #[tokio::test]
    async fn a_password_beyond_loopback_needs_tls_or_a_trusted_network() {
        let check = async |security: Security, address: &str| {
            Shared::new(security, &[address.parse().unwrap()], None).await.map(drop)
        };
        let password = || Security::default().password("secret");
        assert!(check(password(), "127.0.0.1:1").await.is_ok());
        for open in ["0.0.0.0:1", "[::]:1"] {
            assert!(matches!(check(password(), open).await, Err(ServeError::Unencrypted { .. })));
            assert!(check(password().trusted_network(), open).await.is_ok());
            let without_password = check(Security::default().trusted_network(), open).await;
            assert!(matches!(without_password, Err(ServeError::Unprotected { .. })));
        }
    }
}
