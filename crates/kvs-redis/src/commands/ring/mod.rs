//! Ring administration: status, membership and placement changes, upgrades, compaction, scrubs, and the steps of a backup.
//!
//! - `backups`: scheduled backups, and the switch to a standby.

mod backups;
pub(crate) mod database;
pub(super) mod rows;

use std::sync::Arc;

use kvs::cluster::{Change, Layout, Node, NodeId, ProposeError, QuorumSetting};
use kvs_frontend::status::disk::ScrubReport;
use kvs_frontend::status::owned_buckets::OwnedBuckets;
use kvs_frontend::status::ring_plan::RingPlan;
use kvs_frontend::status::transactions::TransactionList;
use serde_json::json;

use super::util::args::{Options, args, args_and_options, number, text};
use crate::call::Flag::*;
use crate::call::{Audit, Call, Command, Group, Needs, run};
use crate::wire::{CommandResult, ErrorReply, Request, is};

/// `RING.QUORUM N,W,R|AUTO`
async fn quorum(call: &mut Call, request: Request) -> CommandResult {
    let [_, quorum] = args(request, "ring.quorum")?;
    let quorum = parse_quorum(&quorum)?;
    let changed = node(call)?.choose_quorum(quorum).await;
    reply_ok(call, changed)
}

/// `RING.LEAVE node`, where `node` is a name or an id.
async fn leave(call: &mut Call, request: Request) -> CommandResult {
    let [_, member] = args(request, "ring.leave")?;
    let node = node(call)?;
    let changed = node.leave(find_member(node, &member)?).await;
    reply_ok(call, changed)
}

/// `RING.REMOVE node [ACCEPT-LOSS]`
async fn remove(call: &mut Call, request: Request) -> CommandResult {
    let ([_, member], mut options) = args_and_options(request, "ring.remove")?;
    let accepts_loss = options.next_is("ACCEPT-LOSS");
    options.end()?;
    let node = node(call)?;
    let changed = node.remove(find_member(node, &member)?, accepts_loss).await;
    reply_ok(call, changed)
}

/// `RING.PLACE node [WEIGHT n] [ZONE zone]`
async fn place(call: &mut Call, request: Request) -> CommandResult {
    let ([_, member], options) = args_and_options(request, "ring.place")?;
    let (node, (weight, zone)) = (node(call)?, placement_options(options)?);
    let changed = node.place(find_member(node, &member)?, weight, zone).await;
    reply_ok(call, changed)
}

/// `RING.CANCEL`
async fn cancel(call: &mut Call, _request: Request) -> CommandResult {
    let changed = node(call)?.cancel().await;
    reply_ok(call, changed)
}

/// `RING.WRITES STOP id who`, `RING.WRITES KEEP id`, `RING.WRITES RESUME id`
async fn writes(call: &mut Call, request: Request) -> CommandResult {
    let ([_, step, id], mut options) = args_and_options(request, "ring.writes")?;
    let id = number(&id)?;
    let holder = if is(&step, "STOP") { Some(text(options.value()?, "a name")?) } else { None };
    options.end()?;
    let node = node(call)?;
    let done = match holder {
        Some(holder) => node.stop_writes(id, &holder).await,
        None if is(&step, "KEEP") => node.keep_stopped(id).await,
        None if is(&step, "RESUME") => node.resume_writes(id).await,
        None => return Err(ErrorReply::syntax()),
    };
    done.map_err(propose_error)?;
    call.reply.simple("OK");
    Ok(())
}

/// `RING.RESTORE request`
async fn restore(call: &mut Call, request: Request) -> CommandResult {
    let [_, request] = args(request, "ring.restore")?;
    let reply = call.server.kvs.answer_restore(&request).await?;
    call.reply.bulk(reply);
    Ok(())
}

/// `RING.SNAPSHOT TAKE`, `RING.SNAPSHOT READ id cursor`, `RING.SNAPSHOT KEEP id`, `RING.SNAPSHOT RELEASE id`
async fn snapshot(call: &mut Call, request: Request) -> CommandResult {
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

/// `RING.PLAN JOIN`, `RING.PLAN LEAVE node`, `RING.PLAN QUORUM N,W,R`, `RING.PLAN PLACE node [WEIGHT n] [ZONE zone]`: the same JSON as
/// `GET /v1/ring/plan` on the HTTP port.
async fn plan(call: &mut Call, request: Request) -> CommandResult {
    let node = node(call)?;
    let ([_, change], mut options) = args_and_options(request, "ring.plan")?;
    let target = if is(&change, "JOIN") {
        Vec::new()
    } else {
        options.value().or(Err(ErrorReply::arity("ring.plan")))?
    };
    let change = if is(&change, "JOIN") {
        let (weight, zone) = placement_options(options)?;
        RingPlan::join(weight, zone)
    } else if is(&change, "PLACE") {
        let (weight, zone) = placement_options(options)?;
        node.placing(find_member(node, &target)?, weight, zone).map_err(propose_error)?
    } else {
        options.end()?;
        if is(&change, "LEAVE") {
            Change::Leave(find_member(node, &target)?)
        } else if is(&change, "QUORUM") {
            parse_quorum(&target)?.into()
        } else {
            return Err(ErrorReply::new(
                "ERR syntax error: JOIN, LEAVE node, QUORUM n,w,r, or PLACE node [WEIGHT n] [ZONE zone]",
            ));
        }
    };
    let plan = RingPlan::of(node, change).await.map_err(propose_error)?;
    call.reply.bulk(json!(plan).to_string());
    Ok(())
}

fn parse_quorum(text: &[u8]) -> Result<QuorumSetting, ErrorReply> {
    let quorum = String::from_utf8_lossy(text).parse();
    quorum.map_err(|error| ErrorReply::new(format!("ERR {error}")))
}

fn find_member(node: &Node, named: &[u8]) -> Result<NodeId, ErrorReply> {
    let member = node.member(&String::from_utf8_lossy(named));
    member.map_err(|error| ErrorReply::new(format!("ERR {error}")))
}

/// Parses the `WEIGHT` and `ZONE` options.
fn placement_options(mut options: Options) -> Result<(Option<u32>, Option<String>), ErrorReply> {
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

fn reply_ok(call: &mut Call, changed: Result<Arc<Layout>, ProposeError>) -> CommandResult {
    changed.map_err(propose_error)?;
    call.reply.simple("OK");
    Ok(())
}

fn propose_error(error: ProposeError) -> ErrorReply {
    ErrorReply::with_outcome(&error, error.outcome(), error.is_retryable())
}

/// `RING.COMPACT`. Compacts only this node, which keeps serving requests.
async fn compact(call: &mut Call, _: Request) -> CommandResult {
    call.server.kvs.compact().await.map_err(|error| match error {
        kvs::Error::Dba(error) => error.into(),
        error => ErrorReply::new(format!("ERR {error}")),
    })?;
    call.reply.simple("OK");
    Ok(())
}

/// `RING.RESETCLOCK`
async fn reset_clock(call: &mut Call, _: Request) -> CommandResult {
    let nodes = node(call)?.reset_clock().await;
    call.reply.count(nodes as u64);
    Ok(())
}

/// `RING.SCRUB [STATUS|ACCEPT-LOSS]`: the same JSON as `/v1/ring/scrub` on the HTTP port.
async fn scrub(call: &mut Call, request: Request) -> CommandResult {
    let ([_], mut options) = args_and_options(request, "ring.scrub")?;
    let accepts_loss = options.next_is("ACCEPT-LOSS");
    let starts = !accepts_loss && !options.next_is("STATUS");
    options.end()?;
    let node = node(call)?;
    if accepts_loss {
        node.accept_loss().await?;
    }
    let disks = if starts { node.scrub().await } else { node.disks().await };
    let report = ScrubReport::new(node, &disks);
    call.reply.bulk(json!(report).to_string());
    Ok(())
}

/// `RING.STATUS`: the same JSON as `GET /v1/ring` on the HTTP port.
async fn status(call: &mut Call, _: Request) -> CommandResult {
    let status = call.server.node.ring().await;
    call.reply.bulk(status.to_string());
    Ok(())
}

/// `RING.TRANSACTIONS`
async fn transactions(call: &mut Call, _: Request) -> CommandResult {
    let list = TransactionList::of(node(call)?).await;
    call.reply.bulk(json!(list).to_string());
    Ok(())
}

/// `RING.OWNED`: the same JSON as `GET /v1/ring/owned` on the HTTP port.
async fn owned(call: &mut Call, _: Request) -> CommandResult {
    let home = call.user.home_or(call.server.database_0());
    let owned = OwnedBuckets::of(call.server.kvs.node(), home).await;
    call.reply.bulk(json!(owned).to_string());
    Ok(())
}

/// Audits the steps of a backup, except for its heartbeats.
fn audit_backup(request: &Request) -> Audit {
    match request.get(1) {
        Some(step) if is(step, "KEEP") => Audit::Never,
        Some(step) if is(step, "READ") => Audit::Repeated("READ"),
        _ => Audit::Always,
    }
}

fn audit_scrub(request: &Request) -> Audit {
    match request.get(1) {
        Some(step) if is(step, "STATUS") => Audit::Never,
        _ => Audit::Always,
    }
}

fn audit_restore(request: &Request) -> Audit {
    let step = request.get(1).and_then(|request| kvs::Kvs::restore_step(request));
    step.map_or(Audit::Repeated("write"), Audit::Step)
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "ring",
    commands: &[
        Command::new("RING.BACKUPNOW", 1, "", "Requests a scheduled backup now. Returns the time of the request, in Unix milliseconds.",
            &[Admin, NoScript, NoMulti], &[], run!(backups::request_backup)),
        Command::new("RING.BACKUPS", 1, "", "Returns the status of backups and of a standby, as JSON.",
            &[Admin, NoScript, NoMulti, ReturnsText], &[], run!(backups::status)).audit(|_| Audit::Never),
        Command::new("RING.CANCEL", 1, "", "Cancels the current rebalance.",
            &[Admin, NoScript, NoMulti], &[], run!(cancel)),
        Command::new("RING.COMPACT", 1, "", "Reclaims the disk space of deleted data on this node.",
            &[Admin, NoScript, NoMulti], &[], run!(compact)),
        Command::new("RING.LEAVE", 2, "node", "Decommissions a node once its data has moved to the others.",
            &[Admin, NoScript, NoMulti], &[], run!(leave)),
        Command::new("RING.OWNED", 1, "", "Returns the buckets and databases that this node owns, as JSON.",
            &[Loading, Stale, NoMulti, ReturnsText], &[], run!(owned)).needs(Needs::Login),
        Command::new("RING.PLACE", -2, "node [WEIGHT n] [ZONE zone]",
            "Changes a node's weight or zone, and starts a rebalance.",
            &[Admin, NoScript, NoMulti], &[], run!(place)),
        Command::new("RING.PLAN", -2, "JOIN [WEIGHT n] [ZONE zone]|LEAVE node|QUORUM n,w,r|PLACE node [WEIGHT n] [ZONE zone]",
            "Returns the data that a change would move, as JSON, without applying it.",
            &[ReadOnly, NoMulti, OnlyDatabase0, TypedClient, ReturnsText], &[], run!(plan)).needs(Needs::Admin).audit(|_| Audit::Never),
        Command::new("RING.PROMOTE", -1, "[LATEST|UNTIL ms|FORCE] [CHAIN n] [REHEARSAL|STOPPED]",
            "Promotes a standby. Returns the result as JSON, or nil while it is in progress.",
            &[Admin, NoScript, NoMulti, ReturnsText], &[], run!(backups::promote)),
        Command::new("RING.QUORUM", 2, "n,w,r", "Changes the replication factor and quorums, and starts a rebalance. With AUTO instead of the numbers, they follow the members.",
            &[Admin, NoScript, NoMulti], &[], run!(quorum)),
        Command::new("RING.REMOVE", -2, "node [ACCEPT-LOSS]", "Removes a permanently lost node immediately.",
            &[Admin, NoScript, NoMulti], &[], run!(remove)),
        Command::new("RING.RESETCLOCK", 1, "", "Lets the ring's time go back to that of the system clocks.",
            &[Admin, NoScript, NoMulti], &[], run!(reset_clock)),
        Command::new("RING.RESTORE", 2, "request", "Executes an encoded step of a restore that replaces the cluster's data.",
            &[Write, Admin, NoScript, NoMulti, OnlyDatabase0, TypedClient, Encoded], &[], run!(restore)).audit(audit_restore),
        Command::new("RING.RESUME", -1, "[FORCE]",
            "Makes a primary accept writes again after a switch or a promotion. Returns 0 if its writes were not stopped.",
            &[Admin, NoScript, NoMulti], &[], run!(backups::resume)),
        Command::new("RING.SCRUB", -1, "[STATUS|ACCEPT-LOSS]",
            "Starts a scrub on all members, reports on it, or deletes what a node without replicas can't read. Returns JSON.",
            &[Admin, NoScript, NoMulti, ReturnsText], &[], run!(scrub)).audit(audit_scrub),
        Command::new("RING.SNAPSHOT", -2, "TAKE|READ id cursor|KEEP id|RELEASE id",
            "Takes and reads a point-in-time snapshot for a backup.",
            &[Write, Admin, NoMulti, OnlyDatabase0, TypedClient, Encoded], &[], run!(snapshot)).audit(audit_backup),
        Command::new("RING.STATUS", 1, "", "Returns the state of the ring and its members, as JSON.",
            &[Loading, Stale, NoMulti, ReturnsText], &[], run!(status)).needs(Needs::Login),
        Command::new("RING.SWITCH", -2, "standby-id [PROMOTED]",
            "Stops a primary's writes for a switch to a standby, and ships the last ones. Returns a time that includes them all. PROMOTED tells the primary that the switch is complete.",
            &[Admin, NoScript, NoMulti], &[], run!(backups::switch)),
        Command::new("RING.TRANSACTIONS", 1, "", "Returns the transactions that have locked keys for over a second, as JSON.",
            &[Admin, NoScript, NoMulti, ReturnsText], &[], run!(transactions)),
        Command::new("RING.WRITES", -2, "STOP id client|KEEP id|RESUME id",
            "Blocks and unblocks all writes in the cluster during a backup.",
            &[Write, Admin, NoMulti, OnlyDatabase0, TypedClient], &[], run!(writes)).audit(audit_backup),
    ],
};
