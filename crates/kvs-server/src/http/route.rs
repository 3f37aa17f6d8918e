//! The definition of a `/v1` route: its handler and its OpenAPI description.

use axum::handler::Handler;
use axum::routing::{MethodRouter, delete, get, post, put};

use super::router::App;

/// The parameter that selects a database.
pub(super) const DATABASE: Parameter = ("db", "integer", "the database, from 0 to 15; default 0");
/// The paths under `/v1` that belong to no numbered database. All other routes take [`DATABASE`].
const WITHOUT_DATABASE: [&str; 4] = ["archives", "jobs", "records", "ring"];

/// A route, with an example request that a test runs.
pub(super) struct Route {
    /// The HTTP method in lower case, as OpenAPI spells it.
    pub(super) method: &'static str,
    pub(super) path: &'static str,
    pub(super) summary: &'static str,
    pub(super) accepts: Accepts,
    pub(super) example: Example,
    /// Whether the request or response body is streamed instead of buffered.
    pub(super) is_transfer: bool,
    pub(super) handler: MethodRouter<App>,
}

/// The parameters and preconditions that a handler accepts. [`validate`](super::validate) rejects all others.
#[derive(Clone, Copy, Default)]
pub(super) struct Accepts {
    parameters: &'static [Parameter],
    /// The parameter that may be given more than once.
    pub(super) repeatable: Option<&'static str>,
    /// Whether the handler of a write evaluates [`preconditions`](super::preconditions).
    pub(super) preconditions: bool,
    /// Whether the handler of a write takes [`WriteOptions`](super::request::WriteOptions).
    pub(super) idempotency_key: bool,
    /// Whether the route takes [`DATABASE`], which [`Store`](super::request::Store) applies.
    database: bool,
}

impl Accepts {
    /// Iterates over all query parameters.
    pub(super) fn parameters(self) -> impl Iterator<Item = Parameter> {
        self.parameters.iter().copied().chain(self.database.then_some(DATABASE))
    }
}

/// A query parameter: name, JSON type and description.
pub(super) type Parameter = (&'static str, &'static str, &'static str);

/// An example request and its expected response.
#[derive(Clone, Copy, Default)]
pub(super) struct Example {
    /// The path and query string.
    pub(super) url: &'static str,
    pub(super) body: &'static str,
    pub(super) status: u16,
    /// The response body as JSON or text; empty if it is not documented.
    pub(super) response: &'static str,
}

impl Route {
    pub(super) fn get<T: 'static>(
        path: &'static str,
        summary: &'static str,
        handler: impl Handler<T, App>,
    ) -> Self {
        Self::new("get", path, summary, get(handler), 200)
    }

    pub(super) fn put<T: 'static>(
        path: &'static str,
        summary: &'static str,
        handler: impl Handler<T, App>,
    ) -> Self {
        Self::new("put", path, summary, put(handler), 204)
    }

    pub(super) fn post<T: 'static>(
        path: &'static str,
        summary: &'static str,
        handler: impl Handler<T, App>,
    ) -> Self {
        Self::new("post", path, summary, post(handler), 200)
    }

    pub(super) fn delete<T: 'static>(
        path: &'static str,
        summary: &'static str,
        handler: impl Handler<T, App>,
    ) -> Self {
        Self::new("delete", path, summary, delete(handler), 204)
    }

    fn new(
        method: &'static str,
        path: &'static str,
        summary: &'static str,
        handler: MethodRouter<App>,
        status: u16,
    ) -> Self {
        let example = Example { url: path, status, ..Example::default() };
        let database = path.split('/').nth(2).is_some_and(|it| !WITHOUT_DATABASE.contains(&it));
        Self {
            method,
            path,
            summary,
            accepts: Accepts { database, ..Accepts::default() },
            example,
            is_transfer: false,
            handler,
        }
    }

    /// Declares the query parameters.
    pub(super) fn with(self, parameters: &'static [Parameter]) -> Self {
        Self { accepts: Accepts { parameters, ..self.accepts }, ..self }
    }

    /// Allows the parameter `name` more than once.
    pub(super) fn repeatable(self, name: &'static str) -> Self {
        Self { accepts: Accepts { repeatable: Some(name), ..self.accepts }, ..self }
    }

    /// Marks a write whose handler evaluates preconditions.
    pub(super) fn conditional(self) -> Self {
        Self { accepts: Accepts { preconditions: true, ..self.accepts }, ..self }
    }

    /// Marks a write whose handler honours `Idempotency-Key`.
    pub(super) fn idempotent(self) -> Self {
        Self { accepts: Accepts { idempotency_key: true, ..self.accepts }, ..self }
    }

    /// Marks a route that streams its request or response body.
    pub(super) fn transfer(self) -> Self {
        Self { is_transfer: true, ..self }
    }

    /// Sets the URL of the example request.
    pub(super) fn example_url(self, url: &'static str) -> Self {
        Self { example: Example { url, ..self.example }, ..self }
    }

    /// Sets the body of the example request.
    pub(super) fn example_body(self, body: &'static str) -> Self {
        Self { example: Example { body, ..self.example }, ..self }
    }

    /// Sets the expected response to the example request.
    pub(super) fn example_response(self, status: u16, response: &'static str) -> Self {
        Self { example: Example { status, response, ..self.example }, ..self }
    }
}
