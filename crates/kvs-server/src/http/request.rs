//! Reading requests.

use std::fmt::Display;
use std::str::FromStr;

use axum::body::Bytes;
use axum::extract::{self, FromRequest, FromRequestParts, Query, Request};
use axum::http::request::Parts;
use axum::http::{StatusCode, Uri};
use kvs::Kvs;
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use super::connection::CLIENT_TIMEOUT;
use super::response::Refused;
use super::router::App;

/// How many items a list has unless it is said.
const LIMIT: usize = 100;
/// Most items that can be asked for at a time.
const LIMIT_MAX: usize = 10_000;

/// The store, once the node serves.
pub(super) struct Store(pub(super) Kvs);

impl FromRequestParts<App> for Store {
    type Rejection = Refused;

    async fn from_request_parts(_: &mut Parts, app: &App) -> Result<Self, Refused> {
        let starting =
            || Refused::new(StatusCode::SERVICE_UNAVAILABLE, "the node is starting: see /readyz");
        app.node.kvs().map(Self).ok_or_else(starting)
    }
}

/// What stands in the path of a request.
pub(super) struct Path<T>(pub(super) T);

impl<S: Send + Sync, T: DeserializeOwned + Send> FromRequestParts<S> for Path<T> {
    type Rejection = Refused;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Refused> {
        match extract::Path::from_request_parts(parts, state).await {
            Ok(extract::Path(it)) => Ok(Self(it)),
            Err(problem) => Err(Refused::new(problem.status(), problem.body_text())),
        }
    }
}

/// The parameters behind the `?`. The router has [refused](super::validate) those that the route does not declare.
pub(super) struct Parameters(Vec<(String, String)>);

impl<S: Sync> FromRequestParts<S> for Parameters {
    type Rejection = Refused;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Refused> {
        Self::of(&parts.uri)
    }
}

impl Parameters {
    pub(super) fn of(uri: &Uri) -> Result<Self, Refused> {
        match Query::try_from_uri(uri) {
            Ok(Query(parameters)) => Ok(Self(parameters)),
            Err(problem) => Err(Refused::bad(problem.body_text())),
        }
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|(name, _)| name.as_str())
    }

    /// The next value of a parameter.
    pub(super) fn take(&mut self, name: &str) -> Option<String> {
        let place = self.0.iter().position(|(found, _)| found == name)?;
        Some(self.0.remove(place).1)
    }

    /// The same as something else than a text.
    pub(super) fn parse<T: FromStr<Err: Display>>(
        &mut self,
        name: &str,
    ) -> Result<Option<T>, Refused> {
        let Some(text) = self.take(name) else { return Ok(None) };
        let value = text.parse();
        value.map(Some).map_err(|problem| Refused::bad(format!("{name}={text}: {problem}")))
    }

    /// Whether something is wanted: `name`, `name=true`.
    pub(super) fn flag(&mut self, name: &str) -> Result<bool, Refused> {
        match self.take(name).as_deref() {
            None | Some("false") => Ok(false),
            Some("" | "true") => Ok(true),
            Some(other) => Err(Refused::bad(format!("{name}={other}: it is true or false"))),
        }
    }

    /// How many items are wanted at most.
    pub(super) fn limit(&mut self) -> Result<usize, Refused> {
        match self.parse("limit")?.unwrap_or(LIMIT) {
            limit if limit <= LIMIT_MAX => Ok(limit),
            limit => Err(Refused::bad(format!("limit={limit}: the most is {LIMIT_MAX}"))),
        }
    }
}

/// A whole body, as far as the route takes so much.
pub(super) struct Whole(pub(super) Bytes);

impl FromRequest<App> for Whole {
    type Rejection = Refused;

    async fn from_request(request: Request, app: &App) -> Result<Self, Refused> {
        let late = |_| {
            Refused::new(
                StatusCode::REQUEST_TIMEOUT,
                "the body did not arrive in time; nothing was done",
            )
        };
        match timeout(CLIENT_TIMEOUT, Bytes::from_request(request, app)).await.map_err(late)? {
            Ok(bytes) => Ok(Self(bytes)),
            Err(problem) => Err(Refused::new(problem.status(), problem.body_text())),
        }
    }
}

impl Whole {
    /// The body as a text.
    pub(super) fn text(self, what: &str) -> Result<String, Refused> {
        let binary = |_| Refused::bad(format!("{what} has to be text in UTF-8; nothing was done"));
        String::from_utf8(self.0.into()).map_err(binary)
    }
}

/// A body that is JSON of this type, whatever the request calls it.
pub(super) struct Given<T>(pub(super) T);

impl<T: DeserializeOwned> FromRequest<App> for Given<T> {
    type Rejection = Refused;

    async fn from_request(request: Request, app: &App) -> Result<Self, Refused> {
        let Whole(bytes) = Whole::from_request(request, app).await?;
        serde_json::from_slice(&bytes).map(Self).map_err(|problem| {
            Refused::bad(format!("the body isn't as it has to be: {problem}; nothing was done"))
        })
    }
}
