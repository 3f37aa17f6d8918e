//! Checks the password of a client, on either port.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use kvs::env::blocking;
use tokio::time::{sleep_until, timeout};

use super::cache::Users;
use super::guesses::Attempt;
use super::password::Digest;
use super::refusals::Refusal;
use super::user::{DEFAULT, User};

/// How long a login waits to have its slow hash computed.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(20);
/// Stands for a name that no user has, because people type passwords there by mistake.
const UNKNOWN_USER: &str = "(unknown)";

/// A user name and its password.
pub struct Credentials {
    pub name: Vec<u8>,
    pub password: Vec<u8>,
}

/// Why a login failed. After all but [`WrongPassword`](Self::WrongPassword), it may succeed later.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LoginError {
    /// Also for a user that is disabled or doesn't exist.
    #[error("wrong password")]
    WrongPassword,
    #[error(
        "the password was not checked, because this address has sent too many wrong ones for the user; retry later"
    )]
    TooManyGuesses,
    #[error("the password was not checked, because too many logins are waiting; retry later")]
    Overloaded,
}

impl Users {
    /// Returns the user with these credentials. A failure is logged as `refusal` describes it, and is returned after a
    /// [delay](super::guesses).
    pub async fn log_in(
        &self,
        from: IpAddr,
        credentials: &Credentials,
        refusal: impl FnOnce(&str) -> Refusal,
    ) -> Result<Arc<User>, LoginError> {
        let (guesses, name) = (&self.0.guesses, credentials.name.as_slice());
        let attempt = guesses.begin(from, name, &credentials.password);
        let error = match self.verify(&attempt, credentials).await {
            Ok(Some(user)) => {
                guesses.accept(&attempt);
                return Ok(user);
            }
            Ok(None) => {
                guesses.charge(&attempt);
                LoginError::WrongPassword
            }
            Err(error) => error,
        };
        let list = self.list();
        let not_stored = if name == DEFAULT.as_bytes() { DEFAULT } else { UNKNOWN_USER };
        let name = list.get(name).map_or(not_stored, |user| user.name());
        self.refusals().add_login(refusal(name), error);
        drop(list);
        sleep_until(guesses.schedule_reply(&attempt)).await;
        Err(error)
    }

    /// Like [`authenticate`](Self::authenticate), but computes the slow hashes that it would leave out.
    async fn verify(
        &self,
        attempt: &Attempt,
        Credentials { name, password }: &Credentials,
    ) -> Result<Option<Arc<User>>, LoginError> {
        if !self.0.guesses.admits(attempt) {
            return Err(LoginError::TooManyGuesses);
        }
        let mut permit = None;
        loop {
            // This comes first, because another login may verify the password at any time.
            let unverified = self.list().get(name).cloned().filter(|user| {
                user.is_enabled && user.passwords.iter().any(|hash| hash.digest().is_none())
            });
            let user = match (self.authenticate(name, password), unverified) {
                (None, Some(user)) => user,
                (found, _) => return Ok(found),
            };
            let Some(permit) = permit.take() else {
                let acquired = self.0.hash_queue.acquire(self.0.guesses.is_suspect(attempt));
                let acquired = timeout(QUEUE_TIMEOUT, acquired).await;
                permit = Some(acquired.or(Err(LoginError::Overloaded))?);
                continue;
            };
            let digest = Digest::of(password);
            blocking(move || {
                let _permit = permit;
                user.passwords.iter().rev().any(|hash| hash.matches(&digest))
            })
            .await;
            return Ok(self.authenticate(name, password));
        }
    }
}
