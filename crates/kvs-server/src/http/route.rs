//! A route of `/v1`: what answers, and what the OpenAPI document says of it.

use axum::handler::Handler;
use axum::routing::{MethodRouter, delete, get, post, put};

use super::router::App;

/// A route, with an example that a test goes through.
pub(super) struct Route {
    /// In small letters, as the document has it.
    pub(super) method: &'static str,
    pub(super) path: &'static str,
    pub(super) about: &'static str,
    pub(super) accepts: Accepts,
    pub(super) example: Example,
    /// Whether it moves more than fits into memory.
    pub(super) is_transfer: bool,
    pub(super) handler: MethodRouter<App>,
}

/// What a handler understands. [`validate`](super::validate) refuses everything else.
#[derive(Clone, Copy, Default)]
pub(super) struct Accepts {
    pub(super) parameters: &'static [Parameter],
    /// The parameter that may be given more than once.
    pub(super) repeatable: Option<&'static str>,
    /// Whether the handler of a write evaluates [`preconditions`](super::preconditions).
    pub(super) preconditions: bool,
}

/// What may stand behind the `?`: name, type in JSON, meaning.
pub(super) type Parameter = (&'static str, &'static str, &'static str);

/// A request and what it is answered with.
#[derive(Clone, Copy, Default)]
pub(super) struct Example {
    /// Path and parameters.
    pub(super) url: &'static str,
    pub(super) body: &'static str,
    pub(super) status: u16,
    /// JSON or text; nothing if that is nobody's business.
    pub(super) answer: &'static str,
}

impl Route {
    pub(super) fn get<T: 'static>(
        path: &'static str,
        about: &'static str,
        handler: impl Handler<T, App>,
    ) -> Self {
        Self::new("get", path, about, get(handler), 200)
    }

    pub(super) fn put<T: 'static>(
        path: &'static str,
        about: &'static str,
        handler: impl Handler<T, App>,
    ) -> Self {
        Self::new("put", path, about, put(handler), 204)
    }

    pub(super) fn post<T: 'static>(
        path: &'static str,
        about: &'static str,
        handler: impl Handler<T, App>,
    ) -> Self {
        Self::new("post", path, about, post(handler), 200)
    }

    pub(super) fn delete<T: 'static>(
        path: &'static str,
        about: &'static str,
        handler: impl Handler<T, App>,
    ) -> Self {
        Self::new("delete", path, about, delete(handler), 204)
    }

    fn new(
        method: &'static str,
        path: &'static str,
        about: &'static str,
        handler: MethodRouter<App>,
        status: u16,
    ) -> Self {
        let example = Example { url: path, status, ..Example::default() };
        Self {
            method,
            path,
            about,
            accepts: Accepts::default(),
            example,
            is_transfer: false,
            handler,
        }
    }

    /// The same with these parameters.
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

    /// The same as something that moves more than fits into memory.
    pub(super) fn transfer(self) -> Self {
        Self { is_transfer: true, ..self }
    }

    /// The same with a request as an example.
    pub(super) fn asked(self, url: &'static str) -> Self {
        Self { example: Example { url, ..self.example }, ..self }
    }

    /// The same with the body of that request.
    pub(super) fn sent(self, body: &'static str) -> Self {
        Self { example: Example { body, ..self.example }, ..self }
    }

    /// The same with the answer to that request.
    pub(super) fn answered(self, status: u16, answer: &'static str) -> Self {
        Self { example: Example { status, answer, ..self.example }, ..self }
    }
}
