//! The user of a connection: logging in and out, and following changes to its rights.

use std::mem;
use std::sync::Arc;

use kvs::IdempotencyKey;
use kvs_frontend::access::idempotency_text;
use kvs_frontend::access::users::refusals::{Context, Reason, Refusal};
use kvs_frontend::access::users::{Credentials, LoginError, User};

use super::access;
use super::client::Client;
use super::context::Call;
use super::server::Server;
use super::spec::Command;
use crate::wire::ErrorReply;

impl Client {
    /// Verifies the password of the next request, and waits out the delay after a wrong one. The request's handler can't wait,
    /// so it only looks up the result.
    pub(crate) async fn verify_password(&mut self, command: &Command, credentials: Credentials) {
        let (users, from) = (self.server.users.clone(), self.info.from.ip());
        let client = &mut *self;
        let refusal = move |user: &str| Refusal {
            user: user.to_owned(),
            ..client.refusal(command, Reason::Auth, command.name.to_owned())
        };
        self.next_error = match users.log_in(from, &credentials, refusal).await {
            Ok(_) | Err(LoginError::WrongPassword) => None,
            Err(error) => Some(ErrorReply::new(format!("UNAVAILABLE not applied: {error}"))),
        };
    }

    /// Describes a refusal of this client's `command`.
    pub(crate) fn refusal(&self, command: &Command, reason: Reason, object: String) -> Refusal {
        self.info.activity().command = command.name;
        let is_multi = self.transaction.is_some() || command.name == "EXEC";
        Refusal {
            reason,
            context: if is_multi { Context::Multi } else { Context::TopLevel },
            object,
            user: self.user.name().to_owned(),
            from: Some(self.info.from),
            client_info: self.description(),
        }
    }

    /// Returns the client's line in `CLIENT LIST`, for a refusal.
    pub(crate) fn description(&self) -> String {
        self.info.line(self.server.env.clock.monotonic()).trim_end().to_owned()
    }

    /// Continues as `user`, who has authenticated.
    pub(crate) fn log_in(&mut self, user: Arc<User>) {
        // The user may have changed since it was looked up.
        (self.authenticated, self.users_version) = (true, None);
        self.set_user(user);
    }

    /// Continues as a client that hasn't authenticated, which may have rights of its own.
    pub(crate) fn log_in_anonymously(&mut self) {
        match self.server.users.anonymous() {
            Some(user) => self.log_in(user),
            None => self.log_out(),
        }
    }

    fn log_out(&mut self) {
        self.authenticated = false;
        self.set_user(User::nobody());
    }

    /// Replaces the user. A connection in the previous user's database 0 moves to that of the new one.
    fn set_user(&mut self, user: Arc<User>) {
        let is_at_home = self.database == self.user.home() || self.follows_ring();
        self.info.activity().user = Some(user.clone());
        self.user = user;
        if is_at_home {
            self.database = self.home();
        }
        self.show_database();
    }

    /// Applies changes to the users. If there are none, it costs one atomic load.
    ///
    /// The connection closes if its user was removed or disabled, or has lost its password or a subscribed channel.
    pub(crate) fn refresh_user(&mut self) {
        let version = Some(self.server.users.version());
        if mem::replace(&mut self.users_version, version) == version || !self.authenticated {
            return;
        }
        let may_stay =
            |user: &Arc<User>| self.subscriber.as_ref().is_none_or(|it| it.is_permitted(user));
        match self.server.users.current(&self.user).filter(may_stay) {
            Some(user) => self.set_user(user),
            None => {
                self.log_out();
                self.closing = true;
            }
        }
    }
}

impl Call {
    /// Waits until the user may no longer run this blocking command, and returns the error.
    pub(crate) async fn revoked(&self) -> ErrorReply {
        let users = &self.server.users;
        let mut changes = users.changes();
        loop {
            let Some(user) = users.current(&self.user) else {
                return ErrorReply::new(
                    "NOAUTH the user was removed or disabled, or its password was replaced",
                );
            };
            if let Some((command, request)) = self.blocking_request.as_deref()
                && let Err(denied) = access::check(&user, self.database, command, request)
            {
                return denied.into();
            }
            // The channel can't close, because the server holds its sender.
            let _ = changes.changed().await;
        }
    }
}

impl Server {
    /// Returns the idempotency key that `user` means by `text`.
    pub(crate) fn idempotency_key(
        &self,
        user: &User,
        text: &[u8],
    ) -> Result<IdempotencyKey, ErrorReply> {
        Ok(self.id_window.key(idempotency_text(user, text))?)
    }
}
