//! What each route needs of its user, and the check of it.
//!
//! HTTP has no commands, so a user needs a whole right: read, write or admin. A route that declares nothing needs an admin.

use axum::http::StatusCode;
use axum::http::request::Parts;
use kvs::Database;
use kvs_frontend::access::token::Grant;
use kvs_frontend::access::users::{Denied, Right, User};
use kvs_frontend::access::{check_directory, check_key};

use super::auth::Caller;
use super::parameter::Parameter;
use super::request::{path_names, user_database};
use super::response::ApiError;
use super::route::Route;

/// What the first parameter of a route's path names, if that is the only key that the route uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PathKey {
    Entity,
    /// An entity whose writes return scores and ranks, so they need the read right too.
    Ranking,
    /// A directory of files.
    Directory,
    /// A record, which is always in database 0.
    Record,
}

/// What a user needs for a route, apart from the request's database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Needs {
    /// Nothing. The route reveals no data, or its handler makes all checks.
    Login,
    /// The read right. The handler checks or filters the names.
    Read,
    /// The write right. The handler checks the names.
    Write,
    /// This right, also to the key in the first path parameter.
    Key(Right),
    /// An admin, or the read-only password.
    Inspect,
    Admin,
}

/// The part of a route that [`check`] needs.
#[derive(Clone, Copy)]
pub(super) struct Guard {
    pub(super) needs: Needs,
    is_get: bool,
    key: Option<PathKey>,
    pub(super) has_database: bool,
}

impl Guard {
    pub(super) fn of(route: &Route) -> Self {
        let mut parameters = route.accepts.parameters.iter();
        Self {
            needs: route.needs,
            is_get: route.method == "get",
            key: route.key,
            has_database: parameters.any(|it| it.name == Parameter::DATABASE.name),
        }
    }

    fn check(self, user: &User, database: Database, name: &[u8]) -> Result<(), Denied> {
        if self.has_database {
            user.check_database(database)?;
        }
        match self.needs {
            Needs::Login => Ok(()),
            Needs::Read => user.check_right(Right::Read),
            Needs::Write => user.check_right(Right::Write),
            Needs::Key(right) => {
                user.check_right(right)?;
                match self.key {
                    Some(PathKey::Directory) => check_directory(user, right, database, name),
                    Some(PathKey::Record) => check_key(user, right, Database::ZERO, name),
                    Some(PathKey::Ranking) => [Right::Read, right]
                        .into_iter()
                        .try_for_each(|right| check_key(user, right, database, name)),
                    Some(PathKey::Entity) | None => check_key(user, right, database, name),
                }
            }
            Needs::Inspect if user.is_read_only_password() => Ok(()),
            Needs::Inspect | Needs::Admin => {
                user.has_admin_right().then_some(()).ok_or(Denied::Admin)
            }
        }
    }
}

/// Refuses a request unless its user has what the route needs.
pub(super) fn check(guard: Guard, head: &mut Parts) -> Result<(), ApiError> {
    let Caller(user) = Caller::of(head);
    // `tokens::check` has authorized a request with a grant.
    if user.is_unrestricted() || head.extensions.get::<Grant>().is_some() {
        return Ok(());
    }
    let is_read = guard.is_get || matches!(guard.needs, Needs::Login | Needs::Read);
    if user.is_read_only_password() && !is_read {
        let refused = "this password is read-only; nothing was done";
        return Err(ApiError::new(StatusCode::FORBIDDEN, refused));
    }
    let (database, names) = (user_database(head)?, path_names(head)?);
    let name = names.iter().next().map_or("", |(_, name)| name);
    guard.check(&user, database, name.as_bytes()).map_err(forbidden)
}

/// Converts a refusal into a response with the status 403.
pub(super) fn forbidden(denied: Denied) -> ApiError {
    ApiError::new(StatusCode::FORBIDDEN, format!("{denied}; nothing was done"))
}

/// Refuses the request unless `user` may search the index `name`, or with [`Right::Write`], change it.
#[cfg(feature = "search")]
pub(super) async fn check_index(
    kvs: &kvs::Kvs,
    user: &User,
    right: Right,
    name: &str,
) -> Result<(), ApiError> {
    kvs_frontend::access::check_index(kvs, user, right, name).await?.map_err(forbidden)
}
