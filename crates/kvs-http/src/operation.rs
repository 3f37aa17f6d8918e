//! Derives the description of a route from its handler's signature.
//!
//! Each extractor and each response type implements [`Describe`]. A handler with any other type in its signature can't become
//! a route, so the OpenAPI document can't drift from the code.

use axum::Extension;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use serde_json::{Value, json};
use utoipa::ToSchema;
use utoipa::openapi::{Ref, RefOr, Schema};

/// What a handler takes and returns.
#[derive(Default)]
pub(super) struct Operation {
    /// The schemas of the path parameters, in order.
    pub(super) path: Vec<Value>,
    pub(super) headers: Vec<Header>,
    pub(super) body: Option<Content>,
    /// The responses other than errors. The first is the usual one.
    pub(super) responses: Vec<Success>,
    /// The named schemas that the others refer to.
    pub(super) schemas: Vec<(String, RefOr<Schema>)>,
    /// Whether the request or response body is streamed instead of buffered.
    pub(super) is_transfer: bool,
    /// Whether the handler evaluates [`preconditions`](super::preconditions).
    pub(super) is_conditional: bool,
    /// Whether the response may depend on more than the URL, for example on the user.
    pub(super) varies: bool,
    /// Whether the handler itself honours the [idempotency key](super::idempotency).
    pub(super) handles_key: bool,
    /// Whether the handler writes [only while it holds the key's claim](super::idempotency::fenced).
    pub(super) is_fenced: bool,
}

/// The name and description of a header.
pub(super) type Header = (&'static str, &'static str);

/// A response other than an error.
pub(super) struct Success {
    pub(super) status: StatusCode,
    /// The possible bodies.
    pub(super) content: Vec<Content>,
    pub(super) headers: Vec<Header>,
}

/// The media type and schema of a body.
#[derive(Clone)]
pub(super) struct Content {
    pub(super) media_type: &'static str,
    pub(super) schema: Value,
}

impl Content {
    pub(super) const JSON: &str = "application/json";
    pub(super) const BYTES: &str = "application/octet-stream";

    pub(super) fn text(media_type: &'static str) -> Self {
        Self { media_type, schema: json!({ "type": "string" }) }
    }

    pub(super) fn binary(media_type: &'static str) -> Self {
        Self { media_type, schema: json!({ "type": "string", "format": "binary" }) }
    }
}

impl Operation {
    /// Registers the schemas of `T`, and returns a JSON body of that type.
    pub(super) fn json<T: ToSchema>(&mut self) -> Content {
        self.schemas.push((T::name().into_owned(), T::schema()));
        T::schemas(&mut self.schemas);
        Content { media_type: Content::JSON, schema: json!(Ref::from_schema_name(T::name())) }
    }

    /// Adds a response.
    pub(super) fn respond(&mut self, status: StatusCode, content: &[Content], headers: &[Header]) {
        let (content, headers) = (content.to_vec(), headers.to_vec());
        self.responses.push(Success { status, content, headers });
    }

    /// Adds a response with a JSON body.
    pub(super) fn respond_json<T: ToSchema>(&mut self, status: StatusCode) {
        let content = self.json::<T>();
        self.respond(status, &[content], &[]);
    }
}

/// An extractor or a response type.
pub(super) trait Describe {
    /// Adds what the type takes from a request, or puts into a response. By default, that is nothing.
    fn describe(_operation: &mut Operation) {}
}

impl<T> Describe for State<T> {}

impl<T> Describe for Extension<T> {}

impl Describe for HeaderMap {
    fn describe(operation: &mut Operation) {
        operation.varies = true;
    }
}

/// All routes share one error response.
impl<T: Describe, E> Describe for Result<T, E> {
    fn describe(operation: &mut Operation) {
        T::describe(operation);
    }
}

/// An async function whose arguments and result implement [`Describe`].
pub(super) trait Signature<Arguments> {
    fn operation(&self) -> Operation;
}

macro_rules! signature {
    ($($argument:ident)*) => {
        impl<Function, Returned, $($argument: Describe),*> Signature<($($argument,)*)> for Function
        where
            Function: FnOnce($($argument),*) -> Returned,
            Returned: Future<Output: Describe>,
        {
            fn operation(&self) -> Operation {
                let mut operation = Operation::default();
                $($argument::describe(&mut operation);)*
                <Returned::Output as Describe>::describe(&mut operation);
                operation
            }
        }
    };
}

signature!();
signature!(A);
signature!(A B);
signature!(A B C);
signature!(A B C D);
signature!(A B C D E);
signature!(A B C D E F);
signature!(A B C D E F G);
signature!(A B C D E F G H);
