//! The subcommands of `CLIENT` for [client-side caching](crate::state::tracking).

use std::collections::BTreeSet;

use kvs::DbaError;
use kvs::limits::{PARTITION_BYTES_MAX, at_most};
use kvs_frontend::port::RedisStrings;

use crate::call::{Client, ordering};
use crate::state::tracking::{Mode, Table, Tracker};
use crate::wire::{CommandResult, ErrorReply, Protocol, is, shown};

/// The maximum number of one client's prefixes.
const PREFIXES_MAX: usize = 1_000;

fn refuse<T>(problem: &str) -> Result<T, ErrorReply> {
    Err(ErrorReply::new(format!("ERR {problem}")))
}

/// `CLIENT TRACKING ON|OFF [BCAST] [PREFIX prefix …] [OPTIN|OPTOUT] [NOLOOP]`
pub(super) fn set(client: &mut Client, switch: &[u8], options: &[Vec<u8>]) -> CommandResult {
    let (mut flags, mut prefixes, mut words) = ([false; 4], BTreeSet::new(), options.iter());
    while let Some(word) = words.next() {
        let mut named = ["BCAST", "OPTIN", "OPTOUT", "NOLOOP"].into_iter().zip(&mut flags);
        if let Some((_, flag)) = named.find(|(name, _)| is(word, name)) {
            *flag = true;
        } else if is(word, "REDIRECT") {
            return refuse(
                "CLIENT TRACKING with REDIRECT is not supported; send HELLO 3 to get invalidations on this connection",
            );
        } else {
            let prefix =
                words.next().filter(|_| is(word, "PREFIX")).ok_or_else(ErrorReply::syntax)?;
            at_most("bytes in a prefix", prefix.len(), PARTITION_BYTES_MAX)
                .map_err(DbaError::from)?;
            prefixes.insert(prefix.clone());
        }
    }
    let [modes @ .., is_noloop] = flags;
    if is(switch, "OFF") {
        client.tracker = None;
    } else if is(switch, "ON") {
        let mode = match modes {
            [false, ..] if !prefixes.is_empty() => {
                refuse("PREFIX option requires BCAST mode to be enabled")?
            }
            [false, false, false] => Mode::Default,
            [true, false, false] => Mode::Broadcast,
            [false, true, false] => Mode::OptIn,
            [false, false, true] => Mode::OptOut,
            [true, ..] => refuse("OPTIN and OPTOUT are not compatible with BCAST")?,
            _ => refuse("You can't use both OPTIN and OPTOUT")?,
        };
        enable(client, mode, prefixes)?.is_noloop = is_noloop;
    } else {
        return Err(ErrorReply::syntax());
    }
    client.reply.simple("OK");
    Ok(())
}

/// Returns whether a client may change its mode while tracking is on.
fn may_switch(from: Mode, to: Mode) -> bool {
    let modes = [from, to];
    from == to || modes.contains(&Mode::Default) && !modes.contains(&Mode::Broadcast)
}

fn enable(
    client: &mut Client,
    mode: Mode,
    mut prefixes: BTreeSet<Vec<u8>>,
) -> Result<&mut Tracker, ErrorReply> {
    let server = &client.server;
    if server.strings == RedisStrings::Ring {
        return Err(ordering::unavailable("CLIENT TRACKING"));
    }
    if client.reply.protocol != Protocol::Resp3 {
        return refuse("CLIENT TRACKING needs RESP3; send HELLO 3 first");
    }
    if client.tracker.as_ref().is_some_and(|it| !may_switch(it.mode, mode)) {
        return refuse(
            "You can't switch the tracking mode before disabling tracking for this client",
        );
    }
    let all =
        BTreeSet::from_iter(client.tracker.iter().flat_map(|it| &it.prefixes).chain(&prefixes));
    at_most("prefixes of a client", all.len(), PREFIXES_MAX).map_err(DbaError::from)?;
    if let Some((short, long)) =
        all.iter().zip(all.iter().skip(1)).find(|(short, long)| long.starts_with(short))
    {
        return refuse(&format!(
            "Prefix '{}' overlaps with the prefix '{}' of the same client",
            shown(long),
            shown(short)
        ));
    }
    if mode == Mode::Broadcast && prefixes.is_empty() {
        prefixes.insert(Vec::new());
    }
    match &mut client.tracker {
        Some(tracker) => {
            tracker.is_exception &= tracker.mode == mode;
            tracker.mode = mode;
            tracker.add_prefixes(prefixes).map(|()| tracker)
        }
        none => {
            let mut tracker = Tracker::new(
                Table::shared(&server.messaging.tracking, &server.kvs),
                client.info.clone(),
                &client.account,
                mode,
            );
            tracker.add_prefixes(prefixes).map(|()| none.insert(tracker))
        }
    }
}

/// `CLIENT CACHING YES|NO`
pub(super) fn caching(client: &mut Client, answer: &[u8]) -> CommandResult {
    let forms = [("YES", Mode::OptIn, "OPTIN"), ("NO", Mode::OptOut, "OPTOUT")];
    let (answer, mode, option) =
        forms.into_iter().find(|it| is(answer, it.0)).ok_or_else(ErrorReply::syntax)?;
    let Some(tracker) = client.tracker.as_mut().filter(|it| it.mode == mode) else {
        return refuse(&format!(
            "CLIENT CACHING {answer} is only valid when tracking is enabled in {option} mode."
        ));
    };
    tracker.is_exception = true;
    client.reply.simple("OK");
    Ok(())
}

/// `CLIENT GETREDIR`
pub(super) fn redirection(client: &mut Client) {
    client.reply.integer(if client.tracker.is_some() { 0 } else { -1 });
}

/// `CLIENT TRACKINGINFO`
pub(super) fn info(client: &mut Client) {
    let flags = client.tracker.as_ref().map_or(vec!["off"], |tracker| {
        let mode: &[_] = match (tracker.mode, tracker.is_exception) {
            (Mode::Default, _) => &["on"],
            (Mode::Broadcast, _) => &["on", "bcast"],
            (Mode::OptIn, false) => &["on", "optin"],
            (Mode::OptIn, true) => &["on", "optin", "caching-yes"],
            (Mode::OptOut, false) => &["on", "optout"],
            (Mode::OptOut, true) => &["on", "optout", "caching-no"],
        };
        mode.iter().copied().chain(tracker.is_noloop.then_some("noloop")).collect()
    });
    client.reply.map(3);
    client.reply.bulk("flags");
    client.reply.set(flags.len());
    flags.into_iter().for_each(|flag| client.reply.bulk(flag));
    client.reply.bulk("redirect");
    redirection(client);
    client.reply.bulk("prefixes");
    client.reply.strings(Vec::from_iter(client.tracker.iter().flat_map(|it| &it.prefixes)));
}
