//! `RING.QUORUM`, `RING.LEAVE`, `RING.REMOVE`, `RING.PLACE`, `RING.CANCEL`: changes of the ring, for which its data moves.
//! `RING.PLAN` tells how much. `RING.SNAPSHOT` and `RING.WRITES` are for backups.

pub(super) mod rows;

use std::sync::Arc;

use kvs::cluster::{Change, Layout, Node, NodeId, ProposeError, Quorum};
use serde_json::json;

use super::util::args::{Options, args, args_and_options, number, text};
use super::{CommandResult, ErrorReply, is};
use crate::frontend::ring_plan::RingPlan;
use crate::resp::client::Call;
use crate::resp::request::Request;
use crate::resp::store;

/// `RING.QUORUM N,W,R`
pub(super) async fn quorum(call: &mut Call, request: Request) -> CommandResult {
    let [_, quorum] = args(request, "ring.quorum")?;
    let quorum = quorum_of(&quorum)?;
    let changed = node(call)?.set_quorum(quorum).await;
    answer(call, changed)
}

/// `RING.LEAVE node`: by its name or id.
pub(super) async fn leave(call: &mut Call, request: Request) -> CommandResult {
    let [_, member] = args(request, "ring.leave")?;
    let node = node(call)?;
    let changed = node.leave(member_of(node, &member)?).await;
    answer(call, changed)
}

/// `RING.REMOVE node [ACCEPT-LOSS]`
pub(super) async fn remove(call: &mut Call, request: Request) -> CommandResult {
    let ([_, member], mut options) = args_and_options(request, "ring.remove")?;
    let accepts_loss = options.next_is("ACCEPT-LOSS");
    options.end()?;
    let node = node(call)?;
    let changed = node.remove(member_of(node, &member)?, accepts_loss).await;
    answer(call, changed)
}

/// `RING.PLACE node [WEIGHT n] [ZONE zone]`
pub(super) async fn place(call: &mut Call, request: Request) -> CommandResult {
    let ([_, member], options) = args_and_options(request, "ring.place")?;
    let (node, (weight, zone)) = (node(call)?, place_of(options)?);
    let changed = node.place(member_of(node, &member)?, weight, zone).await;
    answer(call, changed)
}

/// `RING.CANCEL`
pub(super) async fn cancel(call: &mut Call, _request: Request) -> CommandResult {
    let changed = node(call)?.cancel().await;
    answer(call, changed)
}

/// `RING.UPGRADE`
pub(super) async fn upgrade(call: &mut Call, _request: Request) -> CommandResult {
    let changed = node(call)?.upgrade().await;
    answer(call, changed)
}

/// `RING.WRITES STOP id who`, `RING.WRITES KEEP id`, `RING.WRITES RESUME id`
pub(super) async fn writes(call: &mut Call, request: Request) -> CommandResult {
    let ([_, step, id], mut options) = args_and_options(request, "ring.writes")?;
    let id = number(&id)?;
    let who = if is(&step, "STOP") { Some(text(options.value()?, "a name")?) } else { None };
    options.end()?;
    let node = node(call)?;
    let done = match who {
        Some(who) => node.stop_writes(id, &who).await,
        None if is(&step, "KEEP") => node.keep_stopped(id).await,
        None if is(&step, "RESUME") => node.resume_writes(id).await,
        None => return Err(ErrorReply::syntax()),
    };
    done.map_err(refused)?;
    call.reply.simple("OK");
    Ok(())
}

/// `RING.SNAPSHOT TAKE`, `RING.SNAPSHOT READ id cursor`, `RING.SNAPSHOT KEEP id`, `RING.SNAPSHOT RELEASE id`
pub(super) async fn snapshot(call: &mut Call, request: Request) -> CommandResult {
    let ([_, step], mut options) = args_and_options(request, "ring.snapshot")?;
    if is(&step, "TAKE") {
        options.end()?;
        match node(call)?.take_snapshot().await? {
            Some(id) => call.reply.bulk(id.to_string()),
            None => call.reply.null(),
        }
        return Ok(());
    }
    let id = number(&options.value()?)?;
    let cursor = if is(&step, "READ") { Some(options.value()?) } else { None };
    options.end()?;
    let node = node(call)?;
    match cursor {
        Some(cursor) => {
            let page = node.read_snapshot(id, &cursor).await?;
            call.reply.array(3);
            match page.next {
                Some(next) => call.reply.bulk(next),
                None => call.reply.null(),
            }
            call.reply.integer(page.bucket.into());
            call.reply.array(2 * page.rows.len());
            for row in page.rows {
                call.reply.bulk(row.key);
                call.reply.bulk(row.value);
            }
            return Ok(());
        }
        None if is(&step, "KEEP") => node.keep_snapshot(id).await,
        None if is(&step, "RELEASE") => node.release_snapshot(id).await,
        None => return Err(ErrorReply::syntax()),
    }
    call.reply.simple("OK");
    Ok(())
}

/// `RING.PLAN LEAVE node`, `RING.PLAN QUORUM N,W,R`, `RING.PLAN PLACE node [WEIGHT n] [ZONE zone]`: the same JSON as `GET /v1/ring/plan` on the admin port.
pub(super) async fn plan(call: &mut Call, request: Request) -> CommandResult {
    let node = node(call)?;
    let ([_, change, what], options) = args_and_options(request, "ring.plan")?;
    let change = if is(&change, "PLACE") {
        let (weight, zone) = place_of(options)?;
        node.placing(member_of(node, &what)?, weight, zone).map_err(refused)?
    } else {
        options.end()?;
        if is(&change, "LEAVE") {
            Change::Leave(member_of(node, &what)?)
        } else if is(&change, "QUORUM") {
            Change::SetQuorum(quorum_of(&what)?)
        } else {
            return Err(ErrorReply::new(
                "ERR syntax error: LEAVE node, QUORUM n,w,r, or PLACE node [WEIGHT n] [ZONE zone]",
            ));
        }
    };
    let plan = RingPlan::of(node, change).await.map_err(refused)?;
    call.reply.bulk(json!(plan).to_string());
    Ok(())
}

fn quorum_of(text: &[u8]) -> Result<Quorum, ErrorReply> {
    let quorum = String::from_utf8_lossy(text).parse();
    quorum.map_err(|problem| ErrorReply::new(format!("ERR {problem}")))
}

fn member_of(node: &Node, named: &[u8]) -> Result<NodeId, ErrorReply> {
    let member = node.member(&String::from_utf8_lossy(named));
    member.map_err(|problem| ErrorReply::new(format!("ERR {problem}")))
}

/// The weight and the zone that a member is to have.
fn place_of(mut options: Options) -> Result<(Option<u32>, Option<String>), ErrorReply> {
    let (mut weight, mut zone) = (None, None);
    while !options.is_empty() {
        if options.next_is("WEIGHT") {
            let wanted = number(&options.value()?)?;
            weight = Some(u32::try_from(wanted).map_err(|_too_large| ErrorReply::integer())?);
        } else if options.next_is("ZONE") {
            zone = Some(text(options.value()?, "a zone")?);
        } else {
            return Err(ErrorReply::syntax());
        }
    }
    Ok((weight, zone))
}

fn node(call: &Call) -> Result<&Node, ErrorReply> {
    call.server.kvs.node().ok_or_else(|| ErrorReply::new("ERR this server has no ring"))
}

fn answer(call: &mut Call, changed: Result<Arc<Layout>, ProposeError>) -> CommandResult {
    changed.map_err(refused)?;
    call.reply.simple("OK");
    Ok(())
}

fn refused(error: ProposeError) -> ErrorReply {
    ErrorReply(store::error_text(&error, error.outcome(), error.is_retryable()))
}

/// `RING.COMPACT`: of this node alone. Others are served meanwhile.
pub(super) async fn compact(call: &mut Call, _: Request) -> CommandResult {
    call.server.kvs.compact().await.map_err(|error| match error {
        kvs::Error::Dba(error) => error.into(),
        error => ErrorReply(format!("ERR {error}")),
    })?;
    call.reply.simple("OK");
    Ok(())
}
