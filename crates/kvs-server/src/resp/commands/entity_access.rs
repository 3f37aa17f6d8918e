//! The permission checks for the encoded commands of typed clients.
//!
//! Such a command names entities by their stored names, in any database, and may contain other commands. A write may return
//! data, so it also needs the right to read.

use kvs::entities::{Answer, Bytes, Command, Entities as _, KeyCommand, Names, Place};
use kvs::timeline::{TimelineCommand, TimelineCursor};
use kvs::{CallOptions, Database, Files, Lifetime};

use super::{CommandResult, ErrorReply};
use crate::common::timeline::redact_marker;
use crate::frontend::access::{self, check_key, idempotency_text, index_in, may_read};
use crate::frontend::users::{Denied, Right, User};
use crate::resp::client::Call;

/// The names whose TTL a client asks for, only to find out the feature level.
const PROBED_NAMES: [&[u8]; 2] = [b"databases", b"import"];
/// The name that a client addresses listings to.
const LISTING_NAME: &[u8] = b"names";
/// The types whose rows refer to data outside the entity, so that forged rows could reach it.
const REFERRING_TYPES: [&str; 2] = [Files::TYPE, kvs::board::TYPE];

/// A right that a command needs to the index with this name.
type IndexUse = (Database, String, Right);

/// Returns whether the name in an `ENTITY.EXEC` request is only a placeholder, as in a listing or a feature level probe.
pub(crate) fn has_placeholder_name(request: &[Vec<u8>]) -> bool {
    let [_, name, command, ..] = request else { return false };
    let (key, decode) = (Database::split(name).1, || Command::from_bytes(command));
    if key == LISTING_NAME {
        return matches!(decode(), Ok(Command::Names { .. } | Command::Count { .. }));
    }
    PROBED_NAMES.contains(&key)
        && matches!(decode(), Ok(Command::Key(KeyCommand::Lifetime { kind: None })))
}

/// Checks that the user may send `command` to the entity `name`, and returns it with the user's own idempotency keys.
pub(super) async fn authorize(
    call: &Call,
    name: &[u8],
    command: Command,
) -> Result<Command, ErrorReply> {
    check(call, name, &command).await?;
    if !call.user.is_stored() {
        return Ok(command);
    }
    Ok(command.map_idempotency_keys(|text| idempotency_text(&call.user, text))?)
}

async fn check(call: &Call, name: &[u8], command: &Command) -> CommandResult {
    if call.user.is_admin() {
        return Ok(());
    }
    if call.user.is_read_only_password() {
        return command.try_for_each_part(name, check_hides_users);
    }
    let mut indexes = Vec::new();
    command
        .try_for_each_part(name, |name, part| check_part(&call.user, name, part, &mut indexes))?;
    #[cfg(feature = "search")]
    for (database, index, right) in indexes {
        let kvs = call.server.kvs.database(database);
        access::check_index(&kvs, &call.user, right, &index).await??;
    }
    Ok(())
}

/// Refuses a command on the stored users, who have password hashes. A listing's name only selects the database.
fn check_hides_users(stored: &[u8], part: &Command) -> CommandResult {
    let is_listing = matches!(part, Command::Names { .. } | Command::Count { .. });
    if stored == kvs::USERS && !is_listing { Err(Denied::Admin.into()) } else { Ok(()) }
}

/// Checks a command on one entity. If that stores an index, the check is added to `indexes` instead.
fn check_part(
    user: &User,
    stored: &[u8],
    part: &Command,
    indexes: &mut Vec<IndexUse>,
) -> CommandResult {
    let (database, key) = Database::split(stored);
    let right = if part.is_query() { Right::Read } else { Right::Write };
    match part {
        Command::Names { .. } | Command::Flush | Command::Ledger(_) => user.check_admin()?,
        Command::Count { .. } => return Ok(user.check_all_keys(Right::Read, database)?),
        Command::Directory(_) if right == Right::Write => check_chunk_writes(user)?,
        Command::Timeline(TimelineCommand::Follow { feeds }) => {
            feeds.iter().try_for_each(|feed| check_key(user, Right::Read, database, &feed.0))?;
        }
        _ => {}
    }
    if part.raw_header_types()?.iter().any(|kind| REFERRING_TYPES.contains(&kind.as_str())) {
        user.check_admin()?;
    }
    let as_key =
        [Right::Read, right].into_iter().try_for_each(|it| check_key(user, it, database, key));
    match index_in(key) {
        Some(index)
            if as_key.is_err() || matches!(part, Command::Directory(_) | Command::Whole(_)) =>
        {
            indexes.push((database, index.to_owned(), right));
            Ok(())
        }
        _ => Ok(as_key?),
    }
}

/// Checks that the user may write files as a typed client does, chunk by chunk.
///
/// A chunk is addressed by a random id, which only the readers of its directory learn. Any of them could change the chunk.
pub(super) fn check_chunk_writes(user: &User) -> Result<(), Denied> {
    if user.may_write_all_it_reads() && user.patterns(Right::Write).next().is_some() {
        return Ok(());
    }
    Err(Denied::Command(
        "No permissions to write files directly, because this user has read-only keys; use FILE.PUT or HTTP"
            .to_owned(),
    ))
}

/// Checks and runs a command. Listings leave out what the user may not read.
pub(super) async fn run(
    call: &Call,
    name: &[u8],
    command: Command,
    options: &CallOptions,
) -> Result<Answer, ErrorReply> {
    let (user, (database, key)) = (&*call.user, Database::split(name));
    match &command {
        Command::Names { prefix, place, limit } if !access::sees_everything(user) => {
            return Ok(Answer::value(names(call, database, &prefix.0, place, *limit).await?));
        }
        Command::Key(KeyCommand::Lifetime { kind: None })
            if PROBED_NAMES.contains(&key) && !may_read(user, database, key) =>
        {
            // Stored users exist only at feature level 2.
            return Ok(Answer::value(None::<Lifetime>));
        }
        _ => {}
    }
    let command = authorize(call, name, command).await?;
    let answer = call.entities().execute(&name.into(), command.to_bytes()?, options).await?;
    if matches!(command, Command::Timeline(TimelineCommand::Following))
        && let Ok(mut feeds) = answer.read::<Vec<Bytes>>()
    {
        feeds.retain(|feed| may_read(user, database, &feed.0));
        return Ok(Answer::value(feeds));
    }
    if matches!(command, Command::Timeline(TimelineCommand::Marker))
        && let Ok(marker) = answer.read::<Option<TimelineCursor>>()
    {
        return Ok(Answer::value(redact_marker(marker, |feed| may_read(user, database, feed))));
    }
    // An online backup reads every name that is listed.
    if user.is_read_only_password()
        && matches!(command, Command::Names { .. })
        && let Ok(mut page) = answer.read::<Names>()
    {
        page.names.retain(|found| found.name != kvs::USERS);
        return Ok(Answer::value(page));
    }
    Ok(answer)
}

/// Returns a page of the readable names in `database`. The arguments and the page have stored names.
async fn names(
    call: &Call,
    database: Database,
    prefix: &[u8],
    place: &Place,
    limit: u32,
) -> Result<Names, ErrorReply> {
    call.user.check_database(database)?;
    let prefix = Database::split(prefix).1;
    let place = Place { part: place.part, after: Database::split(&place.after).1.to_vec() };
    let entities = call.server.database(database);
    let mut page = access::names_from(entities, &call.user, prefix, place, limit).await?;
    // A client lists indexes by their directories, which lie outside the user's prefixes.
    #[cfg(feature = "search")]
    if index_in(prefix) == Some("") && access::prefixes(&call.user, prefix).is_empty() {
        let indexes =
            access::readable_indexes(&call.server.kvs.database(database), &call.user).await?;
        page.names.extend(indexes.iter().map(|index| kvs::EntityName {
            name: [prefix, index.as_bytes()].concat(),
            kind: Files::TYPE.to_owned(),
        }));
    }
    page.names.iter_mut().for_each(|found| found.name = database.qualify(&found.name));
    if let Some(next) = &mut page.next {
        next.after = database.qualify(&next.after);
    }
    Ok(page)
}
