//! The steps between the router and a handler, in the order in which a request takes them.
//!
//! | step | module | applies to |
//! |---|---|---|
//! | count and time the request | [`request_metrics`] | all paths |
//! | answer a CORS preflight, or check a read token | [`tokens`] | all paths |
//! | check the origin and the password | [`auth`] | all paths but the health checks |
//! | log the request | [`audit`] | administration and writes |
//! | refuse what the route would ignore | [`validate`] | routes |
//! | check the user's rights, and sample the key | [`rights`], [`request_metrics`] | routes |
//! | refuse a write on a standby | [`standby`](super::standby) | writes |
//! | refuse an expired idempotency key | [`idempotency`] | writes |
//! | claim the idempotency key | [`idempotency`] | writes of several steps |
//! | reserve memory | [`memory_budget`](super::memory_budget) | routes other than transfers |
//! | answer from the cache, or share a response | [`max_age`] | reads of one entity |
//!
//! They are plain calls in one future. A layer for each would box a future and clone the layers inside it for every request.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::Request;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};

use super::app::App;
use super::audit::{self, Audit, Requested};
use super::connection::Peer;
use super::idempotency::{self, WriteRoute};
use super::memory_budget::{Cost, ResponseBound};
use super::request_metrics::{self, Histograms, Timer};
use super::response::ApiResult;
use super::route::{Accepts, BoxedHandler, Route};
use super::standby::OnStandby;
use super::tokens::{self, Readable};
use super::{auth, max_age, rights, validate};

/// A handler, and the steps that its requests take.
pub(super) struct Endpoint {
    app: App,
    readable: Readable,
    access: Access,
    handler: BoxedHandler,
    histograms: Histograms,
}

/// Who may use an endpoint.
pub(super) enum Access {
    /// Anyone.
    Public,
    /// Any user.
    Login,
    /// The users that a route of the API allows.
    Route(Steps),
}

/// What the steps need to know about a route.
#[derive(Clone)]
pub(super) struct Steps {
    audit: Option<Audit>,
    accepts: Accepts,
    guard: rights::Guard,
    on_standby: OnStandby,
    is_write: bool,
    write: Option<WriteRoute>,
    is_transfer: bool,
    response_bound: ResponseBound,
    is_cacheable: bool,
}

impl Steps {
    pub(super) fn of(route: &Route) -> Self {
        Self {
            audit: route.audit(),
            accepts: route.accepts.clone(),
            guard: rights::Guard::of(route),
            on_standby: OnStandby::of(route),
            is_write: route.is_write(),
            write: WriteRoute::of(route),
            is_transfer: route.operation.is_transfer,
            response_bound: route.response_bound,
            is_cacheable: route.is_cacheable(),
        }
    }
}

impl Endpoint {
    pub(super) fn new(app: App, readable: Readable, access: Access, handler: BoxedHandler) -> Self {
        Self { app, readable, access, handler, histograms: Histograms::default() }
    }

    /// Takes a request through all steps.
    pub(super) async fn serve(self: Arc<Self>, peer: Peer, request: Request) -> Response {
        let (mut head, body) = request.into_parts();
        let timer = Timer::start(&mut head);
        let response = self.authenticate(&peer, head, body).await;
        timer.record(&self.app.diagnostics, &self.histograms, response.status());
        response
    }

    /// Checks the token or the password, and reports the request if this or a later step refuses it.
    async fn authenticate(self: &Arc<Self>, peer: &Peer, mut head: Parts, body: Body) -> Response {
        let (app, requested) = (&self.app, Requested::of(peer.address, &head));
        if let Some(response) = tokens::preflight(&app.token_keys, &self.readable, &head) {
            return response;
        }
        if let Some(token) = tokens::find(&app.token_keys, &head) {
            let response = match tokens::check_is_read(&self.readable, &head) {
                Ok(()) => tokens::for_any_origin(
                    match Box::pin(tokens::check(app, &token, &mut head)).await {
                        Ok(()) => self.audit(&requested, head, body).await,
                        Err(refused) => refused.into_response(),
                    },
                ),
                Err(refused) => refused.into_response(),
            };
            requested.report_if_refused(&app.users, tokens::USER, &response);
            return response;
        }
        let user = match self.access {
            Access::Public => None,
            _ => match auth::check(&app.users, peer, &requested, &mut head).await {
                Ok(user) => user,
                Err(refused) => return *refused,
            },
        };
        let response = self.audit(&requested, head, body).await;
        if let Some(user) = user {
            requested.report_if_refused(&app.users, user.name(), &response);
        }
        response
    }

    /// Logs a request to a route, whichever later step answers it.
    async fn audit(self: &Arc<Self>, requested: &Requested, head: Parts, body: Body) -> Response {
        let Access::Route(steps) = &self.access else { return self.handle(head, body).await };
        let mut line = steps.audit.and_then(|audit| audit::Line::begin(audit, requested, &head));
        let response = self.check(steps, head, body).await.into_response();
        if let Some(line) = &mut line {
            line.set_status(response.status());
        }
        response
    }

    /// Checks the request and the user's rights, and then runs it once for its idempotency key.
    async fn check(self: &Arc<Self>, steps: &Steps, mut head: Parts, body: Body) -> ApiResult {
        validate::check(&steps.accepts, &head, &body)?;
        rights::check(steps.guard, &mut head)?;
        request_metrics::sample_key(&self.app.diagnostics, steps.guard, &mut head);
        steps.on_standby.check(&self.app, &mut head)?;
        if steps.is_write
            && let Some(now_ms) = idempotency::time_outside_lifetime(&self.app, &head)
        {
            return Err(Box::pin(idempotency::refuse_expired(now_ms, body)).await);
        }
        if let Some(write) = steps.write
            && let Some(claim) = write.claim(&self.app, &mut head).await?
        {
            let (this, steps, claim) = (self.clone(), steps.clone(), Arc::new(claim));
            head.extensions.insert(claim.clone());
            let run = move |body| async move { this.run(&steps, head, body).await.into_response() };
            return idempotency::once(write, self.app.id_window, claim, body, run).await;
        }
        self.run(steps, head, body).await
    }

    /// Runs the handler within the memory budget, unless the cache has its response.
    async fn run(&self, steps: &Steps, head: Parts, body: Body) -> ApiResult {
        if steps.is_transfer {
            return Ok(self.handle(head, body).await);
        }
        let (budget, cost) = (&self.app.budget, Cost::of(steps.response_bound, &head.uri, &body));
        let reservation = budget.reserve(cost).await?;
        let (responses, handle) = (&self.app.responses, |head| self.handle(head, body));
        // A short response costs less to build again, and one without a bound may not fit in the cache.
        let is_page =
            matches!(cost, Cost::Small(_)) && (steps.response_bound)(&head.uri) != Some(0);
        let response = if steps.is_cacheable && max_age::is_given(&head) {
            Box::pin(max_age::cache(responses, head, handle)).await.into_response()
        } else if steps.is_cacheable && is_page {
            Box::pin(max_age::share(responses, head, handle)).await.into_response()
        } else {
            handle(head).await
        };
        budget.charge(response, reservation).await
    }

    fn handle(&self, head: Parts, body: Body) -> impl Future<Output = Response> + use<> {
        self.handler.call(Request::from_parts(head, body), self.app.clone())
    }
}
