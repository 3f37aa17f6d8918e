//! The ring: who is in it, and how it does.

use std::sync::Arc;

use axum::extract::State;
use kvs::Kvs;
use kvs::cluster::{Change, Layout, Node, ProposeError, Quorum};
use serde::Deserialize;

use crate::frontend::ring_plan::RingPlan;
use crate::http::request::{Given, Parameters, Path, Store};
use crate::http::response::{Answer, Refused, done, json};
use crate::http::router::App;

/// The ring as this node sees it.
pub(in crate::http) async fn status(State(app): State<App>) -> Answer {
    json(app.node.ring().await)
}

/// What a change would move: a node that leaves or gets another place, or another quorum.
pub(in crate::http) async fn plan(Store(kvs): Store, mut parameters: Parameters) -> Answer {
    let (leave, quorum) = (parameters.take("leave"), parameters.parse("quorum")?);
    let place = parameters.take("place");
    let (weight, zone) = (parameters.parse("weight")?, parameters.take("zone"));
    let node = node(&kvs)?;
    let member = |named: String| node.member(&named).map_err(Refused::bad);
    let change = match (leave, quorum, place) {
        (Some(leaving), None, None) => Change::Leave(member(leaving)?),
        (None, Some(quorum), None) => Change::SetQuorum(quorum),
        (None, None, Some(placed)) => {
            node.placing(member(placed)?, weight, zone).map_err(refused)?
        }
        _ => {
            let what = "leave=NODE, quorum=N,W,R, or place=NODE with weight=N or zone=ZONE";
            return Err(Refused::bad(format!("say what is to change: {what}")));
        }
    };
    json(RingPlan::of(node, change).await.map_err(refused)?)
}

/// N, W and R, as in `3,2,2`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(in crate::http) struct Wanted {
    quorum: String,
}

/// Changes the quorum; data moves for it.
pub(in crate::http) async fn set_quorum(
    Store(kvs): Store,
    Given(Wanted { quorum }): Given<Wanted>,
) -> Answer {
    let quorum: Quorum = quorum.parse().map_err(|problem| Refused::bad(format!("{problem}")))?;
    answer(node(&kvs)?.set_quorum(quorum).await)
}

/// How much a member is to hold compared with others, and its zone.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(in crate::http) struct Placed {
    weight: Option<u32>,
    zone: Option<String>,
}

/// Gives a member another weight or zone; data moves for it.
pub(in crate::http) async fn place(
    Store(kvs): Store,
    Path(member): Path<String>,
    Given(Placed { weight, zone }): Given<Placed>,
) -> Answer {
    let node = node(&kvs)?;
    let member = node.member(&member).map_err(Refused::bad)?;
    answer(node.place(member, weight, zone).await)
}

/// Takes a member out: once its data has moved, or at once if it is gone for good.
pub(in crate::http) async fn leave(
    Store(kvs): Store,
    Path(member): Path<String>,
    mut parameters: Parameters,
) -> Answer {
    let (is_gone, accepts_loss) = (parameters.flag("gone")?, parameters.flag("accept_loss")?);
    let node = node(&kvs)?;
    let member = node.member(&member).map_err(Refused::bad)?;
    let changed = match (is_gone, accepts_loss) {
        (true, _) => node.remove(member, accepts_loss).await,
        (false, false) => node.leave(member).await,
        (false, true) => {
            return Err(Refused::bad("accept_loss is for a member that is gone: add gone"));
        }
    };
    answer(changed)
}

/// Stops a change for which data is moving.
pub(in crate::http) async fn cancel(Store(kvs): Store) -> Answer {
    answer(node(&kvs)?.cancel().await)
}

/// Raises the feature level.
pub(in crate::http) async fn upgrade(Store(kvs): Store) -> Answer {
    answer(node(&kvs)?.upgrade().await)
}

fn node(kvs: &Kvs) -> Result<&Node, Refused> {
    kvs.node().ok_or_else(|| Refused::bad("this server has no ring"))
}

fn answer(changed: Result<Arc<Layout>, ProposeError>) -> Answer {
    changed.map_err(refused)?;
    done()
}

fn refused(error: ProposeError) -> Refused {
    Refused::of(&error, error.outcome(), error.is_retryable())
}
