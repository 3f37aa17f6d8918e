//! `/v1/ring`: cluster status, membership changes and scrubs.

use std::sync::Arc;

use axum::extract::State;
use kvs::Kvs;
use kvs::cluster::{Change, Layout, Node, ProposeError, QuorumSetting};
use kvs_frontend::status::disk::ScrubReport;
use kvs_frontend::status::owned_buckets::OwnedBuckets;
use kvs_frontend::status::ring_plan::RingPlan;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::schemas::{RingView, Shaped};
use crate::app::App;
use crate::request::{JsonBody, Parameters, Path, Store};
use crate::response::{ApiError, ApiResult, Json, NoContent};
use crate::route::{Needs, Parameter, Route};

/// Returns this node's view of the ring.
async fn status(State(app): State<App>) -> ApiResult<Json<Shaped<RingView>>> {
    Ok(Json(app.node.ring().await.into()))
}

/// Returns the keys that clients should send to this node.
async fn owned(Store(kvs): Store) -> ApiResult<Json<OwnedBuckets>> {
    Ok(Json(OwnedBuckets::of(kvs.node(), kvs.selected_database()).await))
}

/// Reports how much data a join, a leave, a change of weight or zone, or a quorum change would move.
async fn plan(Store(kvs): Store, mut parameters: Parameters) -> ApiResult<Json<RingPlan>> {
    let (leave, quorum) = (parameters.take("leave"), parameters.parse::<QuorumSetting>("quorum")?);
    let place = parameters.take("place");
    let (weight, zone) = (parameters.parse("weight")?, parameters.take("zone"));
    let node = node(&kvs)?;
    let member = |named: String| node.member(&named).map_err(ApiError::bad_request);
    let change = match (leave, quorum, place) {
        (None, None, None) if parameters.flag("join")? => RingPlan::join(weight, zone),
        (Some(leaving), None, None) => Change::Leave(member(leaving)?),
        (None, Some(quorum), None) => quorum.into(),
        (None, None, Some(placed)) => {
            node.placing(member(placed)?, weight, zone).map_err(to_api_error)?
        }
        _ => {
            let what = "join, leave=NODE, quorum=N,W,R, or place=NODE with weight=N or zone=ZONE";
            return Err(ApiError::bad_request(format!("specify one change: {what}")));
        }
    };
    RingPlan::of(node, change).await.map(Json).map_err(to_api_error)
}

/// The body of a quorum change: N, W and R, such as `3,2,2`.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct QuorumRequest {
    quorum: String,
}

/// Changes the quorum, which starts a rebalance.
async fn set_quorum(
    Store(kvs): Store,
    JsonBody(QuorumRequest { quorum }): JsonBody<QuorumRequest>,
) -> ApiResult<NoContent> {
    let quorum: QuorumSetting =
        quorum.parse().map_err(|problem| ApiError::bad_request(format!("{problem}")))?;
    respond(node(&kvs)?.choose_quorum(quorum).await)
}

/// The body of a change to a member's weight or zone.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct PlaceRequest {
    #[schema(minimum = 1, maximum = 1000)]
    weight: Option<u32>,
    zone: Option<String>,
}

/// Changes a member's weight or zone, which starts a rebalance.
async fn place(
    Store(kvs): Store,
    Path(member): Path<String>,
    JsonBody(PlaceRequest { weight, zone }): JsonBody<PlaceRequest>,
) -> ApiResult<NoContent> {
    let node = node(&kvs)?;
    let member = node.member(&member).map_err(ApiError::bad_request)?;
    respond(node.place(member, weight, zone).await)
}

/// Decommissions a member, or removes it immediately if `gone` is set.
async fn leave(
    Store(kvs): Store,
    Path(member): Path<String>,
    mut parameters: Parameters,
) -> ApiResult<NoContent> {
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
async fn cancel(Store(kvs): Store) -> ApiResult<NoContent> {
    respond(node(&kvs)?.cancel().await)
}

/// The result of resetting the ring's time.
#[derive(Serialize, ToSchema)]
struct ClockReset {
    /// The number of nodes that were reached.
    nodes: usize,
}

/// Lets the ring's time go back.
async fn reset_clock(Store(kvs): Store) -> ApiResult<Json<ClockReset>> {
    Ok(Json(ClockReset { nodes: node(&kvs)?.reset_clock().await }))
}

/// Starts a scrub on all members.
async fn start_scrub(Store(kvs): Store) -> ApiResult<Json<ScrubReport>> {
    let node = node(&kvs)?;
    Ok(Json(ScrubReport::new(node, &node.scrub().await)))
}

/// Reports on the scrubs. The report names keys of all databases.
async fn scrub_status(Store(kvs): Store) -> ApiResult<Json<ScrubReport>> {
    let node = node(&kvs)?;
    Ok(Json(ScrubReport::new(node, &node.disks().await)))
}

/// Deletes what this node can't read.
async fn accept_loss(Store(kvs): Store) -> ApiResult<NoContent> {
    node(&kvs)?.accept_loss().await?;
    Ok(NoContent)
}

fn node(kvs: &Kvs) -> Result<&Node, ApiError> {
    kvs.node().ok_or_else(|| ApiError::bad_request("this server is not part of a ring"))
}

fn respond(changed: Result<Arc<Layout>, ProposeError>) -> ApiResult<NoContent> {
    changed.map_err(to_api_error)?;
    Ok(NoContent)
}

fn to_api_error(error: ProposeError) -> ApiError {
    ApiError::from_outcome(&error, error.outcome(), error.is_retryable())
}

/// Returns the routes. A test runs their examples in this order.
pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::put(
            "/v1/ring/quorum",
            "set_quorum",
            "Changes the quorum N,W,R and rebalances data to the new replica count",
            set_quorum,
        )
        .example_body(r#"{"quorum":"3,2,2"}"#),
        Route::delete(
            "/v1/ring/members/{member}",
            "remove_member",
            "Decommissions a member, given by name or ID, after moving its data to the other nodes",
            leave,
        )
        .with(&[
            Parameter::flag("gone", "the member is permanently lost: remove it immediately and rebuild its replicas"),
            Parameter::flag("accept_loss", "confirms that data held only by this member may be lost"),
        ])
        .example_url("/v1/ring/members/n3"),
        Route::put(
            "/v1/ring/members/{member}",
            "update_member",
            "Changes a member's weight or zone and rebalances data",
            place,
        )
        .example_url("/v1/ring/members/n2")
        .example_body(r#"{"weight":200,"zone":"cellar"}"#),
        Route::delete("/v1/ring/moving", "cancel_rebalance", "Cancels the rebalance in progress", cancel),
        Route::post("/v1/ring/reset-clock", "reset_clock", "Lets the ring's time go back to that of the system clocks", reset_clock)
            .example_response(200, r#"{"nodes":1}"#),
        Route::post("/v1/ring/scrub", "start_scrub", "Makes every member verify its data now, without waiting for the result", start_scrub),
        Route::get("/v1/ring/scrub", "get_scrub", "Returns the progress of each member's scrub, and names the data that it can't read", scrub_status)
            .needs(Needs::Admin),
        Route::post("/v1/ring/accept-loss", "accept_loss", "Deletes the damaged keys and records of this node, which must have no replicas", accept_loss),
        Route::get(
            "/v1/ring/plan",
            "plan_ring_change",
            "Dry run: reports how much data a join, a leave, a change of weight or zone, or a quorum change would move",
            plan,
        )
            .needs(Needs::Inspect)
        .with(&[
            Parameter::flag("join", "plans the join of a new node"),
            Parameter::string("leave", "name or ID of the member to decommission"),
            Parameter::string("quorum", "the new quorum N,W,R, e.g. 3,2,2"),
            Parameter::string("place", "name or ID of the member whose weight or zone changes"),
            Parameter::integer("weight", "the member's new weight; a node's default is 100").range(1, 1_000),
            Parameter::string("zone", "the member's new zone"),
        ])
        .example_url("/v1/ring/plan?leave=n3")
        .example_response(200, r#"{"moving":683,"buckets":1024,"copies":683,"bytes":71303168,"members":[{"name":"n1","id":"550e8400-e29b-41d4-a716-446655440000","buckets":683,"then":1024,"gets":341}]}"#),
        Route::get("/v1/ring/owned", "get_owned_buckets", "Returns the buckets and databases that this node owns, for clients that route", owned)
            .needs(Needs::Login),
        Route::get("/v1/ring", "get_ring", "Returns this node's view of the ring and its members", status)
            .needs(Needs::Login),
    ]
}
