//! Extractors for the parts of a request.

use std::borrow::Cow;
use std::fmt::Display;
use std::str::FromStr;

use axum::body::{Body, Bytes};
use axum::extract::{self, FromRequest, FromRequestParts, RawPathParams, Request};
use axum::http::request::Parts;
use axum::http::{StatusCode, Uri};
use futures_util::{FutureExt, TryStreamExt};
use kvs::limits::VALUE_BYTES_MAX;
use kvs::{Database, Eid, Kvs};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::time::timeout;
use utoipa::ToSchema;

use super::app::App;
use super::auth::Caller;
use super::connection::CLIENT_TIMEOUT;
pub(super) use super::idempotency::WriteOptions;
use super::operation::{Content, Describe, Operation};
use super::parameter::{LIMIT_MAX, Parameter};
use super::response::ApiError;

/// The default page size of a list.
pub(super) const LIMIT_DEFAULT: usize = 100;

/// Extracts the store in the request's database, where 0 is the user's home, or responds with 503 while the node is starting.
pub(super) struct Store(pub(super) Kvs);

impl FromRequestParts<App> for Store {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self, ApiError> {
        let database = user_database(parts)?;
        let kvs = app.node.kvs().ok_or_else(ApiError::starting)?;
        Ok(Self(if kvs.selected_database() == database { kvs } else { kvs.database(database) }))
    }
}

impl Describe for Store {}

/// Returns the database that a request names, where 0 is the user's home.
pub(super) fn user_database(head: &Parts) -> Result<Database, ApiError> {
    Ok(Caller::of(head).0.resolve(database(&head.uri)?))
}

/// Returns the `db` parameter.
pub(super) fn database(uri: &Uri) -> Result<Database, ApiError> {
    let name = Parameter::DATABASE.name;
    parameter(uri, name).map_or(Ok(Database::default()), |text| parse(name, &text))
}

/// Returns the names and values of the query parameters. Only escaped text is copied.
pub(super) fn query(uri: &Uri) -> impl Iterator<Item = (Cow<'_, str>, Cow<'_, str>)> {
    form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes())
}

/// Returns the first value of the query parameter `name`.
pub(super) fn parameter<'a>(uri: &'a Uri, name: &str) -> Option<Cow<'a, str>> {
    query(uri).find_map(|(found, value)| (found == name).then_some(value))
}

fn parse<T: FromStr<Err: Display>>(name: &str, text: &str) -> Result<T, ApiError> {
    text.parse().map_err(|problem| ApiError::bad_request(format!("{name}={text}: {problem}")))
}

/// Returns the decoded parameters of the path.
#[expect(clippy::expect_used, reason = "this extractor only copies an extension")]
pub(super) fn path_names(head: &mut Parts) -> Result<RawPathParams, ApiError> {
    let names = RawPathParams::from_request_parts(head, &()).now_or_never();
    names.expect("it never waits").map_err(|problem| ApiError::bad_request(problem.body_text()))
}

/// Returns the first parameter of the path, if there is a valid one.
pub(super) fn path_name(head: &mut Parts) -> Option<String> {
    path_names(head).ok()?.iter().next().map(|(_, name)| name.to_owned())
}

/// Extracts the path parameters, with errors in this API's JSON format.
pub(super) struct Path<T>(pub(super) T);

impl<S: Send + Sync, T: DeserializeOwned + Send> FromRequestParts<S> for Path<T> {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, ApiError> {
        match extract::Path::from_request_parts(parts, state).await {
            Ok(extract::Path(it)) => Ok(Self(it)),
            Err(problem) => Err(ApiError::new(problem.status(), problem.body_text())),
        }
    }
}

/// The type of a path parameter.
pub(super) trait Segment {
    fn schema() -> Value;
}

impl Segment for String {
    fn schema() -> Value {
        json!({ "type": "string", "minLength": 1 })
    }
}

impl Segment for u64 {
    fn schema() -> Value {
        json!({ "type": "integer", "format": "int64", "minimum": 0 })
    }
}

impl Segment for Eid {
    fn schema() -> Value {
        u64::schema()
    }
}

impl<A: Segment> Describe for Path<A> {
    fn describe(operation: &mut Operation) {
        operation.path = vec![A::schema()];
    }
}

impl<A: Segment, B: Segment> Describe for Path<(A, B)> {
    fn describe(operation: &mut Operation) {
        operation.path = vec![A::schema(), B::schema()];
    }
}

/// Extracts the query parameters. [`validate`](super::validate) has already rejected those that the route does not
/// declare.
#[derive(Debug)]
pub(super) struct Parameters(Vec<(String, String)>);

impl<S: Sync> FromRequestParts<S> for Parameters {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, ApiError> {
        Ok(Self::from_uri(&parts.uri))
    }
}

impl Describe for Parameters {}

impl Parameters {
    pub(super) fn from_uri(uri: &Uri) -> Self {
        Self(query(uri).map(|(name, value)| (name.into_owned(), value.into_owned())).collect())
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|(name, _)| name.as_str())
    }

    /// Removes and returns the next value of the parameter `name`.
    pub(super) fn take(&mut self, name: &str) -> Option<String> {
        let index = self.0.iter().position(|(found, _)| found == name)?;
        Some(self.0.remove(index).1)
    }

    /// Removes and returns all values of the parameter `name`.
    pub(super) fn take_all(&mut self, name: &str) -> Vec<String> {
        self.0.extract_if(.., |(found, _)| found == name).map(|(_, value)| value).collect()
    }

    /// Removes and parses the next value of the parameter `name`.
    pub(super) fn parse<T: FromStr<Err: Display>>(
        &mut self,
        name: &str,
    ) -> Result<Option<T>, ApiError> {
        self.take(name).map(|text| parse(name, &text)).transpose()
    }

    /// Reads a boolean parameter. Both `name` and `name=true` mean true.
    pub(super) fn flag(&mut self, name: &str) -> Result<bool, ApiError> {
        match self.take(name).as_deref() {
            None | Some("false") => Ok(false),
            Some("" | "true") => Ok(true),
            Some(other) => {
                Err(ApiError::bad_request(format!("{name}={other}: must be true or false")))
            }
        }
    }

    /// Reads the `db` parameter.
    pub(super) fn database(&mut self) -> Result<Database, ApiError> {
        Ok(self.parse(Parameter::DATABASE.name)?.unwrap_or_default())
    }

    /// Reads the `limit` parameter.
    pub(super) fn limit(&mut self) -> Result<usize, ApiError> {
        self.limit_up_to(LIMIT_MAX)
    }

    /// Reads the `limit` parameter of a route with a lower maximum.
    pub(super) fn limit_up_to(&mut self, max: usize) -> Result<usize, ApiError> {
        match self.parse("limit")?.unwrap_or(LIMIT_DEFAULT) {
            limit if limit <= max => Ok(limit),
            limit => Err(ApiError::bad_request(format!("limit={limit}: the maximum is {max}"))),
        }
    }
}

/// Extracts the entire body, up to the size of the largest value.
pub(super) struct FullBody(pub(super) Bytes);

impl FromRequest<App> for FullBody {
    type Rejection = ApiError;

    async fn from_request(request: Request, _: &App) -> Result<Self, ApiError> {
        let timed_out = |_| {
            ApiError::new(
                StatusCode::REQUEST_TIMEOUT,
                "the body did not arrive in time; nothing was done",
            )
        };
        timeout(CLIENT_TIMEOUT, read_all(request.into_body())).await.map_err(timed_out)?.map(Self)
    }
}

/// Reads a body to its end, which completes the digest for an idempotency key. One that arrives in one piece is not copied.
async fn read_all(body: Body) -> Result<Bytes, ApiError> {
    let failed = |error| {
        ApiError::bad_request(format!("cannot read the request body: {error}; nothing was done"))
    };
    let (mut chunks, mut earlier, mut last) = (body.into_data_stream(), Vec::new(), Bytes::new());
    while let Some(chunk) = chunks.try_next().await.map_err(failed)? {
        if earlier.len() + last.len() + chunk.len() > VALUE_BYTES_MAX {
            let problem = format!("the body exceeds {VALUE_BYTES_MAX} bytes; nothing was done");
            return Err(ApiError::new(StatusCode::PAYLOAD_TOO_LARGE, problem));
        }
        // A list of tiny chunks would take many times the body's size.
        earlier.extend_from_slice(&last);
        last = chunk;
    }
    Ok(if earlier.is_empty() { last } else { [&earlier[..], &last[..]].concat().into() })
}

impl Describe for FullBody {
    fn describe(operation: &mut Operation) {
        Body::describe(operation);
    }
}

impl Describe for Body {
    fn describe(operation: &mut Operation) {
        operation.body = Some(Content::binary(Content::BYTES));
    }
}

impl FullBody {
    /// Returns the body as a string. `what` names the value in the error for invalid UTF-8.
    pub(super) fn text(self, what: &str) -> Result<String, ApiError> {
        let binary =
            |_| ApiError::bad_request(format!("{what} must be valid UTF-8; nothing was done"));
        String::from_utf8(self.0.into()).map_err(binary)
    }
}

/// Extracts a JSON body, regardless of the `Content-Type` header.
pub(super) struct JsonBody<T>(pub(super) T);

impl<T: DeserializeOwned> FromRequest<App> for JsonBody<T> {
    type Rejection = ApiError;

    async fn from_request(request: Request, app: &App) -> Result<Self, ApiError> {
        let FullBody(bytes) = FullBody::from_request(request, app).await?;
        serde_json::from_slice(&bytes).map(Self).map_err(|problem| {
            ApiError::bad_request(format!("invalid request body: {problem}; nothing was done"))
        })
    }
}

impl<T: ToSchema> Describe for JsonBody<T> {
    fn describe(operation: &mut Operation) {
        operation.body = Some(operation.json::<T>());
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::sync::Arc;

    use futures_util::stream;

    use super::*;

    #[tokio::test]
    async fn the_chunks_of_a_body_are_released_as_they_arrive() {
        let content: Arc<[u8]> = (0..100).collect();
        let chunks = (0..100).map(move |at| {
            assert!(Arc::strong_count(&content) <= 2, "earlier chunks are still held");
            Ok::<_, Infallible>(Bytes::from_owner(content.clone()).slice(at..=at))
        });
        let body = read_all(Body::from_stream(stream::iter(chunks))).await;
        assert!(body.is_ok_and(|body| body.into_iter().eq(0..100)));
    }
}
