//! The rights of users on the Redis port.

mod every_command;
mod files;
#[cfg(feature = "search")]
mod indexes;
mod sessions;
mod typed_clients;
mod undeclared_keys;

use kvs_frontend::access::users::Users;

use super::blocking::listening;
use super::*;

/// The rules of an application with a prefix of its own.
const APP: &str = "~app:* &app:* +@all";
const NO_KEY: &str = "-NOPERM No permissions to access a key\r\n";
const NO_DATABASE: &str = "-NOPERM No permissions to access database\r\n";

/// A server without a password file, so that a client that doesn't log in is an admin.
struct Fixture {
    server: Arc<Server>,
    listening: Listening,
}

impl Fixture {
    async fn start() -> Self {
        Self::on(Kvs::memory()).await
    }

    async fn on(kvs: Kvs) -> Self {
        let (server, listening) = listening(entity_server(kvs)).await;
        Self { server, listening }
    }

    fn users(&self) -> &Users {
        &self.server.users
    }

    /// Creates a user with the password `pw`, or replaces its rights.
    fn set(&self, name: &str, rules: &str) {
        self.users().set_for_test(name, &format!("reset on >pw {rules}"));
    }

    async fn admin(&self) -> Raw {
        Raw::connect(&self.listening).await.with_node_protocol().await
    }

    async fn log_in(&self, name: &str) -> Raw {
        let mut raw = self.admin().await;
        raw.assert_reply(format!("AUTH {name} pw\r\n"), "+OK\r\n").await;
        raw
    }

    /// Creates a user and logs in.
    async fn user(&self, name: &str, rules: &str) -> Raw {
        self.set(name, rules);
        self.log_in(name).await
    }
}
