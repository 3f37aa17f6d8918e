//! Logs the requests that change something or download all data, and those that are refused.

use std::net::SocketAddr;

use axum::extract::{ConnectInfo, Request};
use axum::http::{Method, StatusCode, Uri};
use axum::middleware::Next;
use axum::response::Response;
use kvs_frontend::access::users::Users;
use kvs_frontend::access::users::refusals::{Context, Reason, Refusal};

use super::auth::Caller;

/// The maximum number of characters of a user name, and of a refused request's path.
const TEXT_CHARS_MAX: usize = 128;

/// The user name that a request gave with the password of a password file, which works under any name.
#[derive(Clone)]
pub(super) struct Alias(pub(super) String);

/// Middleware that logs each request.
pub(super) async fn record(
    Caller(user): Caller,
    ConnectInfo(from): ConnectInfo<SocketAddr>,
    request: Request,
    next: Next,
) -> Response {
    let name = request.extensions().get().map_or(user.name(), |Alias(name)| name.as_str());
    let user = name.chars().take(TEXT_CHARS_MAX).collect();
    let mut line = Line { user, request: Requested::of(from, &request), status: None };
    let response = next.run(request).await;
    line.set_status(response.status());
    response
}

/// What the log says about a request, apart from its user.
pub(super) struct Requested {
    from: SocketAddr,
    method: Method,
    uri: Uri,
}

impl Requested {
    pub(super) fn of(from: SocketAddr, request: &Request) -> Self {
        Self { from, method: request.method().clone(), uri: request.uri().clone() }
    }

    /// Describes a refusal of this request. The query is left out, because it may hold a token.
    pub(super) fn refusal(&self, reason: Reason, user: &str) -> Refusal {
        let Self { from, method, uri } = self;
        Refusal {
            reason,
            context: Context::Http,
            object: format!("{:.16} {:.TEXT_CHARS_MAX$}", method.as_str(), uri.path()),
            user: user.to_owned(),
            from: Some(*from),
            client_info: format!("addr={from} user={user}"),
        }
    }

    /// Reports the request of `user` if `response` refuses it.
    pub(super) fn report_if_refused(&self, users: &Users, user: &str, response: &Response) {
        let reason = match response.status() {
            StatusCode::UNAUTHORIZED => Reason::Auth,
            StatusCode::FORBIDDEN => Reason::Command,
            _ => return,
        };
        users.refusals().add(self.refusal(reason, user));
    }
}

/// A line of the log. It is written on drop, because hyper drops the handler when a client disconnects, and the change may
/// still be applied.
struct Line {
    user: String,
    request: Requested,
    status: Option<StatusCode>,
}

impl Line {
    fn set_status(&mut self, status: StatusCode) {
        self.status = Some(status);
    }
}

impl Drop for Line {
    fn drop(&mut self) {
        let Requested { from, method, uri } = &self.request;
        tracing::info!(
            target: "kvs::http::audit",
            // A string is quoted, so it can't imitate other fields.
            user = self.user.as_str(),
            %from,
            %method,
            path = %uri.path(),
            query = uri.query(),
            status = self.status.map(|status| status.as_u16()),
            outcome = self.status.is_none().then_some("unknown: the connection closed first"),
            "audited request",
        );
    }
}
