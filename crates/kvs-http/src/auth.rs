//! Authentication.

use std::convert::Infallible;
use std::sync::Arc;

use axum::extract::FromRequestParts;
use axum::http::StatusCode;
use axum::http::header::{AUTHORIZATION, RETRY_AFTER, WWW_AUTHENTICATE};
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use base64::Engine;
use base64::engine::general_purpose::STANDARD_PAD_INDIFFERENT;
use kvs::Outcome;
use kvs_frontend::access::users::refusals::{NO_USER, Reason};
use kvs_frontend::access::users::{Credentials, DEFAULT, LoginError, User, Users};

use super::audit::{Alias, Requested};
use super::connection::Peer;
use super::operation::{Describe, Operation};
use super::origin;
use super::response::ApiError;

/// Authenticates a request, and adds its [`Caller`]. Only a scrape of a node that doesn't know its users passes without one.
///
/// # Errors
/// Returns the response to a refused request, which it has reported.
pub(super) async fn check(
    users: &Users,
    peer: &Peer,
    requested: &Requested,
    head: &mut Parts,
) -> Result<Option<Arc<User>>, Box<Response>> {
    let refuse = |error: ApiError| {
        let response = error.into_response();
        requested.report_if_refused(users, NO_USER, &response);
        response
    };
    // This comes first, so that a foreign page can't make a browser guess passwords.
    origin::check(head, true).map_err(refuse)?;
    if let Err(error) = users.known().await {
        // Monitoring must see a node that can't join. It has no password, and its metrics name no key or user.
        if head.uri.path() == "/metrics" && origin::check(head, false).is_ok() {
            return Ok(None);
        }
        return Err(ApiError::from_outcome(&error, Outcome::NotApplied, true)
            .into_response()
            .into());
    }
    let header = head.headers.get(AUTHORIZATION);
    let user = match header.and_then(|header| parse_credentials(header.as_bytes())) {
        Some((name, password)) => {
            let credentials = Arc::new(Credentials { name: resolve(users, &name), password });
            let refusal = |user: &str| requested.refusal(Reason::Auth, user);
            let user = tokio::select! {
                biased;
                user = users.log_in(peer.address.ip(), &credentials, refusal) => user,
                () = peer.evicted() => Err(LoginError::Overloaded),
            };
            if !name.is_empty() && name.as_bytes() != credentials.name {
                head.extensions.insert(Alias(name));
            }
            head.extensions.insert(credentials);
            user
        }
        None => users.anonymous().ok_or_else(|| {
            users.refusals().add(requested.refusal(Reason::Auth, NO_USER));
            LoginError::WrongPassword
        }),
    };
    let user = user.map_err(login_failed)?;
    if user.is_anonymous() {
        origin::check(head, false).map_err(refuse)?;
    }
    head.extensions.insert(Caller(user.clone()));
    Ok(Some(user))
}

/// Returns the name to log in with. A name that is not a stored user stands for `default`. If `default` needs no password and
/// there are stored users, it doesn't, because a mistyped or removed user would get full access.
fn resolve(users: &Users, name: &str) -> Vec<u8> {
    let stored = users.list();
    let is_default = stored.get(name.as_bytes()).is_none()
        && (name.is_empty() || stored.is_empty() || users.has_password_file());
    if is_default { DEFAULT } else { name }.into()
}

fn login_failed(error: LoginError) -> Response {
    if error == LoginError::WrongPassword {
        let refused = ApiError::new(StatusCode::UNAUTHORIZED, "the password is missing or wrong");
        return ([(WWW_AUTHENTICATE, "Basic realm=\"kvs\"")], refused).into_response();
    }
    let refused = ApiError::new(StatusCode::TOO_MANY_REQUESTS, error.to_string());
    ([(RETRY_AFTER, "1")], refused).into_response()
}

/// Extracts the user of a request. A request with a read token has a user without rights.
#[derive(Clone)]
pub(super) struct Caller(pub(super) Arc<User>);

impl Caller {
    pub(super) fn of(parts: &Parts) -> Self {
        parts.extensions.get().cloned().unwrap_or_else(|| Self(User::nobody()))
    }
}

impl<S: Sync> FromRequestParts<S> for Caller {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        Ok(Self::of(parts))
    }
}

impl Describe for Caller {
    fn describe(operation: &mut Operation) {
        operation.varies = true;
    }
}

/// Parses the user name and password in an `Authorization` header.
fn parse_credentials(header: &[u8]) -> Option<(String, Vec<u8>)> {
    let space = header.iter().position(|byte| *byte == b' ')?;
    let (scheme, rest) = header.split_at(space);
    let credentials = rest.trim_ascii();
    if scheme.eq_ignore_ascii_case(b"Bearer") {
        Some((String::new(), credentials.to_vec()))
    } else if scheme.eq_ignore_ascii_case(b"Basic") {
        let pair = STANDARD_PAD_INDIFFERENT.decode(credentials).ok()?;
        let colon = pair.iter().position(|byte| *byte == b':')?;
        let (user, password) = pair.split_at(colon);
        Some((String::from_utf8_lossy(user).into_owned(), password.get(1..)?.to_vec()))
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_are_parsed() {
        let cases = [
            ("Bearer secret", Some("secret")),
            ("bearer  secret ", Some("secret")),
            ("Basic YWRtaW46c2VjcmV0", Some("secret")),
            ("Basic YWRtaW46c2VjcmV0cw==", Some("secrets")),
            ("Basic YTpiOmM=", Some("b:c")),
            ("Basic OnM=", Some("s")),
            ("Basic c2VjcmV0", None),
            ("Basic !", None),
            ("Digest secret", None),
            ("secret", None),
            ("", None),
        ];
        for (header, expected) in cases {
            let found = parse_credentials(header.as_bytes()).map(|(_, password)| password);
            assert_eq!(found.as_deref(), expected.map(str::as_bytes), "{header}");
        }
        assert_eq!(parse_credentials(b"Basic YWRtaW46c2VjcmV0").unwrap().0, "admin");
    }
}
