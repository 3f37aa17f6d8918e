//! `kvs dump pin` and `kvs dump unpin`.

use kvs::env::Env;
use kvs_frontend::error::Result;
use kvs_terminal::Output;
use kvs_transfer::location::name::timestamp;
use serde_json::json;

use crate::cli::args::pins::{PinArgs, ScheduledArchiveArgs};

/// The start of the year 9999. A pin's name has no space for a much later time.
const UNTIL_MS_MAX: u64 = 253_370_764_800_000;

pub(super) async fn pin(args: PinArgs, out: &mut Output) -> Result {
    let ScheduledArchiveArgs { location, s3 } = args.archive;
    let until_ms = args.period.map(|period| {
        let period_ms = u64::try_from(period.0.as_millis()).unwrap_or(u64::MAX);
        let until_ms = Env::system().clock.now_ms().saturating_add(period_ms);
        // A pin stores whole seconds.
        until_ms.min(UNTIL_MS_MAX).next_multiple_of(1_000)
    });
    location.pin(until_ms, &s3.options()).await?;
    let until = until_ms.map(|ms| timestamp(ms).to_string());
    out.line(
        format!("pinned {location} until {}", until.as_deref().unwrap_or("it is unpinned")),
        &json!({ "location": location.to_string(), "pinned": true, "until_ms": until_ms }),
    )
}

pub(super) async fn unpin(args: ScheduledArchiveArgs, out: &mut Output) -> Result {
    let ScheduledArchiveArgs { location, s3 } = args;
    location.unpin(&s3.options()).await?;
    out.line(
        format!("unpinned {location}; retention may now delete it"),
        &json!({ "location": location.to_string(), "pinned": false }),
    )
}
