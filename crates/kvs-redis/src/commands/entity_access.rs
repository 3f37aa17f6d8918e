//! The permission checks for the encoded commands of typed clients.
//!
//! Such a command names entities by their stored names, in any database, and may contain other commands. A write may return
//! data, so it also needs the right to read.

use kvs::entities::{Answer, Command, Entities as _, Names, Place};
use kvs::internal::{ERASURES, TimelineCommand};
use kvs::{CallOptions, Consistency, Database, Files};
use kvs_frontend::access::users::{Denied, Right, User};
use kvs_frontend::access::{self, check_key, idempotency_text, index_in, may_read};

use super::{chunks, entity_rules};
use crate::call::Call;
use crate::wire::{CommandResult, ErrorReply};

/// The name that a client addresses listings to.
const LISTING_NAME: &[u8] = b"names";
/// The types whose rows refer to data outside the entity, so that forged rows could reach it.
const REFERRING_TYPES: [&str; 2] = [Files::TYPE, kvs::board::TYPE];

/// A right that a command needs to the index with this name.
type IndexUse = (Database, String, Right);

/// Returns whether the name in an `ENTITY.EXEC` request is only a placeholder, as in a listing.
pub(crate) fn has_placeholder_name(request: &[Vec<u8>]) -> bool {
    let [_, name, command, ..] = request else { return false };
    Database::split(name).1 == LISTING_NAME
        && matches!(
            Command::from_bytes(command),
            Ok(Command::Names { .. } | Command::Count { .. } | Command::Remnants { .. })
        )
}

/// Checks that the user may send `command` to the entity `name`. Returns it with the user's own idempotency keys, and with the
/// stored id of its upload.
pub(super) async fn authorize(
    call: &Call,
    name: &[u8],
    mut command: Command,
) -> Result<Command, ErrorReply> {
    if name == ERASURES
        && !access::sees_everything(&call.user)
        && access::erasures::limit_command(&call.user, &mut command)?
    {
        return Ok(command);
    }
    entity_rules::check(call, name, &command)?;
    check(call, name, &command).await?;
    match &mut command {
        _ if access::sees_everything(&call.user) => {}
        Command::Directory(step) if call.transaction.is_none() => {
            Box::pin(chunks::bind_upload(call, name, step)).await?;
        }
        command => command.try_for_each_part(name, check_is_no_upload)?,
    }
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
    let (mut indexes, mut copies) = (Vec::new(), Vec::new());
    command.try_for_each_part(name, |name, part| {
        if let Command::Become { other, is_moved } = part
            && (!is_moved || Database::of(&other.0) != Database::of(name))
        {
            copies.push((other.0.clone(), Database::of(name)));
        }
        check_part(&call.user, name, part, &mut indexes)
    })?;
    for (source, target) in copies {
        // The transaction's lease holds the source's lock, and a board's feed never changes.
        call.check_shared_feed(
            &source,
            target,
            CallOptions::default().consistency(Consistency::Eventual),
        )
        .await?;
    }
    Ok(check_indexes(call, indexes).await??)
}

#[cfg(feature = "search")]
async fn check_indexes(call: &Call, uses: Vec<IndexUse>) -> Result<Result<(), Denied>, ErrorReply> {
    for (database, index, right) in uses {
        let kvs = call.server.kvs.database(database);
        if let Err(denied) = access::check_index(&kvs, &call.user, right, &index).await? {
            return Ok(Err(denied));
        }
    }
    Ok(Ok(()))
}

#[cfg(not(feature = "search"))]
async fn check_indexes(_: &Call, _: Vec<IndexUse>) -> Result<Result<(), Denied>, ErrorReply> {
    Ok(Ok(()))
}

/// Returns whether the user has `right` to the directory with this `stored` name.
pub(crate) async fn may_use_directory(
    call: &Call,
    stored: &[u8],
    right: Right,
) -> Result<bool, ErrorReply> {
    let mut indexes = Vec::new();
    Ok(check_name(&call.user, stored, right, true, &mut indexes).is_ok()
        && check_indexes(call, indexes).await?.is_ok())
}

/// Returns the directories of the indexes in `database` that the user may search. They lie outside the user's prefixes.
#[cfg(feature = "search")]
pub(crate) async fn index_directories(
    call: &Call,
    database: Database,
) -> Result<Vec<Vec<u8>>, ErrorReply> {
    let indexes = access::readable_indexes(&call.server.kvs.database(database), &call.user).await?;
    Ok(indexes.iter().map(|index| kvs::search::directory_of(index)).collect())
}

/// This build has no indexes.
#[cfg(not(feature = "search"))]
pub(crate) async fn index_directories(_: &Call, _: Database) -> Result<Vec<Vec<u8>>, ErrorReply> {
    Ok(Vec::new())
}

/// Refuses a step of an upload inside a batch or a transaction, where it isn't [bound](chunks::bind_upload) to its directory.
fn check_is_no_upload(_: &[u8], part: &Command) -> CommandResult {
    match part {
        Command::Directory(step) if step.clone().upload_mut().is_some() => Err(chunks::immutable()),
        _ => Ok(()),
    }
}

/// Refuses a command on the stored users, who have password hashes. A listing's name only selects the database.
fn check_hides_users(stored: &[u8], part: &Command) -> CommandResult {
    let is_listing = matches!(part, Command::Names { .. } | Command::Count { .. });
    if stored == kvs::internal::USERS && !is_listing { Err(Denied::Admin.into()) } else { Ok(()) }
}

/// Checks a command on one entity. If that stores an index, the check is added to `indexes` instead.
fn check_part(
    user: &User,
    stored: &[u8],
    part: &Command,
    indexes: &mut Vec<IndexUse>,
) -> CommandResult {
    // An import reads where database 0 is.
    if stored == kvs::internal::RedisSettings::NAME
        && matches!(part, Command::Register(_))
        && part.is_query()
    {
        return Ok(());
    }
    let database = Database::of(stored);
    let right = if part.is_query() { Right::Read } else { Right::Write };
    match part {
        Command::Names { .. } | Command::Remnants { .. } | Command::Flush | Command::Ledger(_) => {
            user.check_admin()?
        }
        // A name has the replies of all users.
        Command::Replies(_) => user.check_admin()?,
        Command::Count { .. } => return Ok(user.check_all_keys(Right::Read, database)?),
        Command::Timeline(TimelineCommand::Follow { feeds }) => {
            feeds.iter().try_for_each(|feed| check_key(user, Right::Read, database, &feed.0))?;
        }
        _ => {}
    }
    if part.raw_header_types()?.iter().any(|kind| REFERRING_TYPES.contains(&kind.as_str())) {
        user.check_admin()?;
    }
    let uses_files = matches!(part, Command::Directory(_) | Command::Whole(_) | Command::Build(_));
    Ok(check_name(user, stored, right, uses_files, indexes)?)
}

/// Checks a right to one entity, or adds the check to `indexes`. The files of an index always need the right to that index.
fn check_name(
    user: &User,
    stored: &[u8],
    right: Right,
    uses_files: bool,
    indexes: &mut Vec<IndexUse>,
) -> Result<(), Denied> {
    let (database, key) = Database::split(stored);
    let as_key =
        [Right::Read, right].into_iter().try_for_each(|it| check_key(user, it, database, key));
    match index_in(key) {
        Some(index) if as_key.is_err() || uses_files => {
            indexes.push((database, index.to_owned(), right));
            Ok(())
        }
        _ => as_key,
    }
}

/// Returns the reply of the entity `name` to an [authorized](authorize) command, without the feeds that the user may not read.
pub(super) fn redact(user: &User, name: &[u8], command: &Command, answer: Answer) -> Answer {
    if access::sees_everything(user) {
        return answer;
    }
    if name == ERASURES {
        let limited = access::erasures::limit_reply(user, command, answer);
        return limited.unwrap_or_else(|error| Answer::failed(&error.into()));
    }
    let is_visible = |timeline: &[u8], feed: &[u8]| may_read(user, Database::of(timeline), feed);
    command.redact_feeds(name, answer, &is_visible)
}

/// Checks and runs a command. Listings leave out what the user may not read.
pub(super) async fn run(
    call: &Call,
    name: &[u8],
    command: Command,
    options: &CallOptions,
) -> Result<Answer, ErrorReply> {
    let user = &*call.user;
    if let Command::Names { prefix, place, limit } = &command
        && !access::sees_everything(user)
    {
        let database = Database::of(name);
        return Ok(Answer::value(names(call, database, &prefix.0, place, *limit).await?));
    }
    let command = authorize(call, name, command).await?;
    let answer =
        call.reporting_entities().execute(&name.into(), command.to_bytes()?, options).await?;
    if let Command::Directory(query) = &command
        && let Ok(found) = answer.read()
    {
        call.server.caches.chunk_hints.add(name, query.runs_in(&found));
    }
    // An online backup reads every name that is listed.
    if user.is_read_only_password()
        && matches!(command, Command::Names { .. })
        && let Ok(mut page) = answer.read::<Names>()
    {
        page.names.retain(|found| found.name != kvs::internal::USERS);
        return Ok(Answer::value(page));
    }
    Ok(redact(user, name, &command, answer))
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
