//! The status of backups, a backup on request, and the commands that move the writes between a primary and its standby.

use kvs::archive::shipping::{PromoteOptions, Shipper, ShippingError, Until};
use kvs_frontend::message::one_line;
use kvs_frontend::status::backups::{self, Backups, RequestError};
use serde_json::json;

use super::propose_error;
use crate::call::Call;
use crate::commands::util::args::{args_and_options, number, text};
use crate::wire::{CommandResult, ErrorReply, Request};

/// The number of hex digits in the short form of a cluster's id.
const SHORT_ID_DIGITS: usize = 12;

/// `RING.BACKUPS`: the same JSON as `GET /v1/backups` on the HTTP port.
pub(super) async fn status(call: &mut Call, _: Request) -> CommandResult {
    let status = backups::status(&*call.server.node).await;
    call.reply.bulk(json!(status).to_string());
    Ok(())
}

/// `RING.BACKUPNOW`
pub(super) async fn request_backup(call: &mut Call, _: Request) -> CommandResult {
    let requested = match call.server.node.backups() {
        Some(backups) => backups.request().await,
        None => Err(RequestError::NoSchedule),
    };
    let requested_ms = requested.map_err(|error| match error {
        RequestError::Store(error) => error.into(),
        error => ErrorReply::new(format!("ERR {error}")),
    })?;
    call.reply.count(requested_ms);
    Ok(())
}

/// `RING.PROMOTE [LATEST|UNTIL ms|FORCE] [CHAIN n] [REHEARSAL|STOPPED]`
pub(super) async fn promote(call: &mut Call, request: Request) -> CommandResult {
    let ([_], mut options) = args_and_options(request, "ring.promote")?;
    let (until, is_forced) = if options.next_is("LATEST") {
        (Some(Until::Latest), false)
    } else if options.next_is("UNTIL") {
        (Some(Until::Time(number(&options.value()?)?)), false)
    } else {
        (None, options.next_is("FORCE"))
    };
    let chain = match !is_forced && options.next_is("CHAIN") {
        true => Some(number(&options.value()?)?),
        false => None,
    };
    let is_rehearsal = options.next_is("REHEARSAL");
    let is_primary_stopped = !is_rehearsal && options.next_is("STOPPED");
    options.end()?;
    let standby = call.server.node.backups().and_then(Backups::standby);
    let standby = standby.ok_or_else(|| ErrorReply::new("ERR this server runs no standby"))?;
    let options = PromoteOptions { until, chain, is_forced, is_rehearsal, is_primary_stopped };
    match standby.promote(options).await.map_err(shipping_error)? {
        Some(promotion) => call.reply.bulk(json!(promotion).to_string()),
        None => call.reply.null(),
    }
    Ok(())
}

/// `RING.SWITCH standby-id [PROMOTED]`. The writes may be stopped even after an error.
pub(super) async fn switch(call: &mut Call, request: Request) -> CommandResult {
    let ([_, standby], mut options) = args_and_options(request, "ring.switch")?;
    let is_promoted = options.next_is("PROMOTED");
    options.end()?;
    let standby = text(standby, "a cluster's id")?.replace('-', "");
    if standby.len() < SHORT_ID_DIGITS || !standby.bytes().all(|it| it.is_ascii_hexdigit()) {
        return Err(ErrorReply::new("ERR that is not a cluster's id; RING.STATUS shows it"));
    }
    if is_promoted {
        shipper(call)?.note_promotion(&standby).await.map_err(shipping_error)?;
        call.reply.simple("OK");
        return Ok(());
    }
    let until_ms = shipper(call)?.stop_writes(&standby).await.map_err(shipping_error)?;
    call.reply.count(until_ms);
    Ok(())
}

/// `RING.RESUME [FORCE]`
pub(super) async fn resume(call: &mut Call, request: Request) -> CommandResult {
    let ([_], mut options) = args_and_options(request, "ring.resume")?;
    let is_forced = options.next_is("FORCE");
    options.end()?;
    let is_resumed = shipper(call)?.resume_writes(is_forced).await.map_err(shipping_error)?;
    call.reply.count(u64::from(is_resumed));
    Ok(())
}

fn shipper(call: &Call) -> Result<&Shipper, ErrorReply> {
    let shipper = call.server.node.backups().and_then(Backups::shipper);
    shipper.ok_or_else(|| ErrorReply::new("ERR this server has no continuous backup"))
}

fn shipping_error(error: ShippingError) -> ErrorReply {
    match error {
        ShippingError::Layout(error) => propose_error(error),
        ShippingError::Store(kvs::Error::Dba(error)) => error.into(),
        error => ErrorReply::new(format!("ERR {}", one_line(&error))),
    }
}
