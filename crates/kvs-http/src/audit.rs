//! Logs administration, refused requests and, if the log's filter selects them, data writes.

use std::net::SocketAddr;

use axum::http::request::Parts;
use axum::http::{Method, StatusCode, Uri};
use axum::response::Response;
use kvs_frontend::access::AUDIT_WRITES_TARGET;
use kvs_frontend::access::users::Users;
use kvs_frontend::access::users::refusals::{Context, Reason, Refusal};
use tracing::Level;

use super::auth::Caller;

/// The maximum number of characters of a user name, and of a refused request's path.
const TEXT_CHARS_MAX: usize = 128;

/// Why the requests to a route are logged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Audit {
    Administration,
    DataWrite,
}

/// The user name that a request gave with the password of a password file, which works under any name.
#[derive(Clone)]
pub(super) struct Alias(pub(super) String);

/// Marks a response whose refusal the Redis port has reported already.
#[derive(Clone)]
pub(super) struct Reported;

/// What the log says about a request, apart from its user.
pub(super) struct Requested {
    from: SocketAddr,
    method: Method,
    uri: Uri,
}

impl Requested {
    pub(super) fn of(from: SocketAddr, head: &Parts) -> Self {
        Self { from, method: head.method.clone(), uri: head.uri.clone() }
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
            _ if response.extensions().get::<Reported>().is_some() => return,
            StatusCode::UNAUTHORIZED => Reason::Auth,
            StatusCode::FORBIDDEN => Reason::Command,
            _ => return,
        };
        users.refusals().add(self.refusal(reason, user));
    }
}

/// A line of the log. It is written on drop, because hyper drops the handler when a client disconnects, and the change may
/// still be applied.
pub(super) struct Line<'a> {
    audit: Audit,
    user: String,
    request: &'a Requested,
    status: Option<StatusCode>,
}

impl<'a> Line<'a> {
    /// Returns `None` for a data write, unless those are logged.
    pub(super) fn begin(audit: Audit, request: &'a Requested, head: &Parts) -> Option<Self> {
        if audit == Audit::DataWrite
            && !tracing::enabled!(target: AUDIT_WRITES_TARGET, Level::DEBUG)
        {
            return None;
        }
        let Caller(user) = Caller::of(head);
        let name = head.extensions.get().map_or(user.name(), |Alias(name)| name.as_str());
        Some(Self {
            audit,
            user: name.chars().take(TEXT_CHARS_MAX).collect(),
            request,
            status: None,
        })
    }

    pub(super) fn set_status(&mut self, status: StatusCode) {
        self.status = Some(status);
    }
}

impl Drop for Line<'_> {
    fn drop(&mut self) {
        let Requested { from, method, uri } = self.request;
        // The target and the level of an event must be constants.
        macro_rules! log {
            ($target:expr, $level:expr) => {
                tracing::event!(
                    target: $target,
                    $level,
                    // A string is quoted, so it can't imitate other fields.
                    user = self.user.as_str(),
                    %from,
                    %method,
                    path = %uri.path(),
                    query = uri.query(),
                    status = self.status.map(|status| status.as_u16()),
                    outcome = self.status.is_none().then_some("unknown: the connection closed first"),
                    "audited request",
                )
            };
        }
        match self.audit {
            Audit::Administration => log!("kvs::http::audit", Level::INFO),
            Audit::DataWrite => log!(AUDIT_WRITES_TARGET, Level::DEBUG),
        }
    }
}
