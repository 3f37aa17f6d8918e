//! `/v1/ring`: cluster status and membership changes.

use std::sync::Arc;

use axum::extract::State;
use kvs::Kvs;
use kvs::cluster::{Change, Layout, Node, ProposeError, Quorum};
use serde::Deserialize;

use crate::frontend::ring_plan::RingPlan;
use crate::http::request::{JsonBody, Parameters, Path, Store};
use crate::http::response::{ApiError, ApiResult, json, no_content};
use crate::http::router::App;

/// Returns this node's view of the ring.
pub(in crate::http) async fn status(State(app): State<App>) -> ApiResult {
    json(app.node.ring().await)
}

/// Reports how much data a leave, a change of weight or zone, or a quorum change would move.
pub(in crate::http) async fn plan(Store(kvs): Store, mut parameters: Parameters) -> ApiResult {
    let (leave, quorum) = (parameters.take("leave"), parameters.parse("quorum")?);
    let place = parameters.take("place");
    let (weight, zone) = (parameters.parse("weight")?, parameters.take("zone"));
    let node = node(&kvs)?;
    let member = |named: String| node.member(&named).map_err(ApiError::bad_request);
    let change = match (leave, quorum, place) {
        (Some(leaving), None, None) => Change::Leave(member(leaving)?),
        (None, Some(quorum), None) => Change::SetQuorum(quorum),
        (None, None, Some(placed)) => {
            node.placing(member(placed)?, weight, zone).map_err(to_api_error)?
        }
        _ => {
            let what = "leave=NODE, quorum=N,W,R, or place=NODE with weight=N or zone=ZONE";
            return Err(ApiError::bad_request(format!("specify one change: {what}")));
        }
    };
    json(RingPlan::of(node, change).await.map_err(to_api_error)?)
}

/// The body of a quorum change: N, W and R, such as `3,2,2`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(in crate::http) struct QuorumRequest {
    quorum: String,
}

/// Changes the quorum, which starts a rebalance.
pub(in crate::http) async fn set_quorum(
    Store(kvs): Store,
    JsonBody(QuorumRequest { quorum }): JsonBody<QuorumRequest>,
) -> ApiResult {
    let quorum: Quorum =
        quorum.parse().map_err(|problem| ApiError::bad_request(format!("{problem}")))?;
    respond(node(&kvs)?.set_quorum(quorum).await)
}

/// The body of a change to a member's weight or zone.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(in crate::http) struct PlaceRequest {
    weight: Option<u32>,
    zone: Option<String>,
}

/// Changes a member's weight or zone, which starts a rebalance.
pub(in crate::http) async fn place(
    Store(kvs): Store,
    Path(member): Path<String>,
    JsonBody(PlaceRequest { weight, zone }): JsonBody<PlaceRequest>,
) -> ApiResult {
    let node = node(&kvs)?;
    let member = node.member(&member).map_err(ApiError::bad_request)?;
    respond(node.place(member, weight, zone).await)
}

/// Decommissions a member, or removes it immediately if `gone` is set.
pub(in crate::http) async fn leave(
    Store(kvs): Store,
    Path(member): Path<String>,
    mut parameters: Parameters,
) -> ApiResult {
    let (is_gone, accepts_loss) = (parameters.flag("gone")?, parameters.flag("accept_loss")?);
    let node = node(&kvs)?;
    let member = node.member(&member).map_err(ApiError::bad_request)?;
    let changed = match (is_gone, accepts_loss) {
        (true, _) => node.remove(member, accepts_loss).await,
        (false, false) => node.leave(member).await,
        (false, true) => {
            return Err(ApiError::bad_request("accept_loss requires the parameter gone"));
        }
    };
    respond(changed)
}

/// Cancels the rebalance in progress.
pub(in crate::http) async fn cancel(Store(kvs): Store) -> ApiResult {
    respond(node(&kvs)?.cancel().await)
}

/// Raises the feature level.
pub(in crate::http) async fn upgrade(Store(kvs): Store) -> ApiResult {
    respond(node(&kvs)?.upgrade().await)
}

fn node(kvs: &Kvs) -> Result<&Node, ApiError> {
    kvs.node().ok_or_else(|| ApiError::bad_request("this server is not part of a ring"))
}

fn respond(changed: Result<Arc<Layout>, ProposeError>) -> ApiResult {
    changed.map_err(to_api_error)?;
    no_content()
}

fn to_api_error(error: ProposeError) -> ApiError {
    ApiError::from_outcome(&error, error.outcome(), error.is_retryable())
}
