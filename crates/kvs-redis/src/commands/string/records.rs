//! `SET` with `redis_strings = ring`, where strings are records.

use crate::call::{Call, ordering};
use crate::commands::keyspace::expiry;
use crate::commands::ring::rows;
use crate::commands::util::args::args_and_options;
use crate::wire::{CommandResult, Request, is};

/// `SET key value [EX seconds|PX milliseconds|EXAT time|PXAT time]`
pub(crate) async fn set(call: &mut Call, request: Request) -> CommandResult {
    let needing_order = request.iter().skip(3).find_map(|option| needs_order(option));
    if let Some(option) = needing_order {
        return Err(ordering::unavailable(&format!("SET with {option}")));
    }
    let ([_, key, value], mut options) = args_and_options(request, "set")?;
    let expiry = expiry::option(&mut options, "set")?;
    options.end()?;
    rows::put_until(call, key, None, value, expiry).await?;
    super::report_set(call, expiry.unwrap_or_default());
    Ok(())
}

/// Returns the name of a `SET` option if it depends on the current value.
fn needs_order(option: &[u8]) -> Option<&'static str> {
    ["NX", "XX", "GET", "IFEQ", "IFNE", "KEEPTTL"].into_iter().find(|word| is(option, word))
}
