//! The definition of a `/v1` route: its handler and its OpenAPI description.

use std::sync::Arc;

use axum::extract::Request;
use axum::handler::Handler;
use axum::http::StatusCode;
use axum::response::Response;
use futures_util::future::BoxFuture;
use kvs_frontend::access::users::Right;

use super::app::App;
use super::audit::Audit;
use super::memory_budget::ResponseBound;
use super::operation::{Operation, Signature};
pub(super) use super::parameter::Parameter;
pub(super) use super::rights::{Needs, PathKey};

/// The paths under `/v1` that belong to no numbered database. Other routes take [`Parameter::DATABASE`] by default.
const WITHOUT_DATABASE: &[&str] = &[
    "archives", "backups", "jobs", "nodes", "records", "ring", "slowlog", "top", "users", "whoami",
];

/// A route, with an example request that a test runs.
pub(super) struct Route {
    /// The HTTP method in lower case, as OpenAPI spells it.
    pub(super) method: &'static str,
    pub(super) path: &'static str,
    /// The operation ID. Generated clients name a function after it, so it must not change after a release.
    pub(super) id: &'static str,
    pub(super) summary: &'static str,
    pub(super) operation: Operation,
    pub(super) accepts: Accepts,
    pub(super) needs: Needs,
    /// Whether [`needs`](Self::needs()) was called.
    has_declared_needs: bool,
    pub(super) key: Option<PathKey>,
    /// Whether running a request twice in a row does the same as running it once.
    pub(super) is_repeatable: bool,
    pub(super) response_bound: ResponseBound,
    pub(super) example: Example,
    pub(super) handler: BoxedHandler,
}

/// The future of a handler.
pub(super) type Responding = BoxFuture<'static, Response>;

/// A handler of any signature.
pub(super) struct BoxedHandler(Box<dyn Fn(Request, App) -> Responding + Send + Sync>);

impl BoxedHandler {
    pub(super) fn new<T: 'static>(handler: impl Handler<T, App, Future = Responding>) -> Self {
        Self(Box::new(move |request, app| handler.clone().call(request, app)))
    }

    pub(super) fn call(&self, request: Request, app: App) -> Responding {
        self.0(request, app)
    }
}

/// The parameters and preconditions that a handler accepts. [`validate`](super::validate) rejects all others.
#[derive(Clone)]
pub(super) struct Accepts {
    pub(super) parameters: Arc<[Parameter]>,
    /// Whether the handler of a write evaluates [`preconditions`](super::preconditions).
    pub(super) preconditions: bool,
}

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
    pub(super) fn get<T: 'static, A>(
        path: &'static str,
        id: &'static str,
        summary: &'static str,
        handler: impl Handler<T, App, Future = Responding> + Signature<A>,
    ) -> Self {
        Self::new("get", path, id, summary, handler.operation(), BoxedHandler::new(handler))
    }

    pub(super) fn put<T: 'static, A>(
        path: &'static str,
        id: &'static str,
        summary: &'static str,
        handler: impl Handler<T, App, Future = Responding> + Signature<A>,
    ) -> Self {
        Self::new("put", path, id, summary, handler.operation(), BoxedHandler::new(handler))
    }

    pub(super) fn post<T: 'static, A>(
        path: &'static str,
        id: &'static str,
        summary: &'static str,
        handler: impl Handler<T, App, Future = Responding> + Signature<A>,
    ) -> Self {
        Self::new("post", path, id, summary, handler.operation(), BoxedHandler::new(handler))
    }

    pub(super) fn delete<T: 'static, A>(
        path: &'static str,
        id: &'static str,
        summary: &'static str,
        handler: impl Handler<T, App, Future = Responding> + Signature<A>,
    ) -> Self {
        Self::new("delete", path, id, summary, handler.operation(), BoxedHandler::new(handler))
    }

    fn new(
        method: &'static str,
        path: &'static str,
        id: &'static str,
        summary: &'static str,
        operation: Operation,
        handler: BoxedHandler,
    ) -> Self {
        let status = operation.responses.first().map_or(200, |usual| usual.status.as_u16());
        let example = Example { url: path, status, ..Example::default() };
        let database = (!WITHOUT_DATABASE.contains(&resource(path))).then_some(Parameter::DATABASE);
        let accepts = Accepts {
            parameters: database.into_iter().collect(),
            preconditions: operation.is_conditional,
        };
        Self {
            method,
            path,
            id,
            summary,
            operation,
            accepts,
            needs: Needs::Admin,
            has_declared_needs: false,
            key: None,
            is_repeatable: method != "post",
            response_bound: |_| None,
            example,
            handler,
        }
    }

    /// Returns whether the route may change something. A `POST` that needs only the right to read doesn't.
    pub(super) fn is_write(&self) -> bool {
        self.method != "get" && !matches!(self.needs, Needs::Read | Needs::Key(Right::Read))
    }

    /// Declares what a user needs. By default that is an admin, or the right to the route's [key](Self::keyed).
    pub(super) fn needs(self, needs: Needs) -> Self {
        Self { needs, has_declared_needs: true, ..self }
    }

    /// Declares that the first path parameter is the only key that the route uses. A `GET` then needs the read right to
    /// that key, or a read token that covers it. Other methods need the write right.
    pub(super) fn keyed(self, key: PathKey) -> Self {
        let right = if self.method == "get" { Right::Read } else { Right::Write };
        let needs = if self.has_declared_needs { self.needs } else { Needs::Key(right) };
        let route = Self { needs, key: Some(key), ..self };
        if route.is_cacheable() { route.with_max_age() } else { route }
    }

    /// Returns whether the route reads one entity, and gives all permitted users the same response.
    pub(super) fn is_cacheable(&self) -> bool {
        let Operation { is_transfer, is_conditional, varies, .. } = self.operation;
        self.method == "get"
            && matches!(self.key, Some(PathKey::Entity | PathKey::Ranking))
            && !(is_transfer || is_conditional || varies)
    }

    /// Declares what [`max_age`](super::max_age) adds. The parameter comes last, so that generated clients keep their signatures.
    fn with_max_age(mut self) -> Self {
        self.accepts.parameters =
            [&*self.accepts.parameters, &[Parameter::MAX_AGE]].concat().into();
        self.operation
            .headers
            .push(("If-None-Match", "with `max_age`: only if the response has another ETag"));
        self.operation.respond(StatusCode::NOT_MODIFIED, &[], &[]);
        self
    }

    /// Declares that a `POST` is safe to repeat after an unknown outcome.
    pub(super) fn repeatable(self) -> Self {
        Self { is_repeatable: true, ..self }
    }

    /// Declares that the response is short, and that the handler holds no stored values while it waits. A request with a small
    /// body then needs no [slot](super::memory_budget).
    pub(super) fn small(self) -> Self {
        self.bounded(|_| Some(0))
    }

    /// Like [`small`](Self::small), for a response whose size depends on the URL.
    pub(super) fn bounded(self, response_bound: ResponseBound) -> Self {
        Self { response_bound, ..self }
    }

    /// Declares query parameters.
    pub(super) fn with(mut self, parameters: &[Parameter]) -> Self {
        self.accepts.parameters = [parameters, &*self.accepts.parameters].concat().into();
        self
    }

    /// Removes [`Parameter::DATABASE`], which the other routes of this resource take.
    pub(super) fn without_database(mut self) -> Self {
        let parameters = self.accepts.parameters.iter().copied();
        self.accepts.parameters =
            parameters.filter(|it| it.name != Parameter::DATABASE.name).collect();
        self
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

    /// Returns why the requests to this route are [logged](super::audit), if they are.
    pub(super) fn audit(&self) -> Option<Audit> {
        match self.id {
            // The command line logs its own commands, because only some of them change something.
            "run_command" => None,
            "get_archive" => Some(Audit::Administration),
            _ if self.needs == Needs::Admin => Some(Audit::Administration),
            _ => self.is_write().then_some(Audit::DataWrite),
        }
    }
}

/// Returns the segment of `path` that follows `/v1`.
pub(super) fn resource(path: &str) -> &str {
    path.split('/').nth(2).unwrap_or_default()
}
